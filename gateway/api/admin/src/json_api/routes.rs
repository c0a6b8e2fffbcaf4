//! The routes of the JSON API, and who may call them. Each handler describes its route, and a test compares the two.

use std::sync::Arc;

use axum::routing::{MethodRouter, any, delete, get, post, put};
use axum::{Extension, Router, middleware};
use cairn_identity::OperatorAction;
use http::Request;

use super::{
    accounts, anonymous, archive, backup, bucket_snapshots, caller, catalog, change_log,
    claim_mappings, clock, cluster, codings, commit, complete_backups, compression, cors,
    description, disks, imports, jobs, keys, limits, load, lost, nodes, objects, personal_keys,
    receipts, release, repair, replication, replication_targets, reset, restore, sites, space,
    storage_classes, targets, trace, usage, users, witness,
};
use crate::gzip;
use crate::state::AdminState;

/// A method of a path.
#[derive(Clone, Copy, Debug)]
pub struct ApiRoute {
    /// The name of the method in lower case.
    pub method: &'static str,
    /// The path, with its parameters in braces.
    pub path: &'static str,
    /// Who may call it.
    pub access: RouteAccess,
}

/// Who may call a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteAccess {
    /// Everybody, without an access key.
    Public,
    /// Every caller. The handler decides by its policies.
    Policies,
    /// As `Policies`. With this action, a caller also reaches what belongs to other accounts or to the cluster.
    PoliciesOr(OperatorAction),
    /// Only callers with this action. The admission checks it before the handler sees the request.
    Operator(OperatorAction),
}

impl RouteAccess {
    /// Returns the entry of the route that a request has reached.
    pub(super) fn of<B>(request: &Request<B>) -> Option<Self> {
        request.extensions().get().copied()
    }

    /// Returns whether the route accepts bearer tokens with the scope `status`. Only GET routes have these actions.
    pub(super) fn reads_status(self) -> bool {
        matches!(
            self.action(),
            Some(OperatorAction::ReadCluster | OperatorAction::ReadUsage)
        )
    }

    /// Returns the operator action of the route.
    #[must_use]
    pub fn action(self) -> Option<OperatorAction> {
        match self {
            Self::Public | Self::Policies => None,
            Self::PoliciesOr(action) | Self::Operator(action) => Some(action),
        }
    }
}

type Handler = MethodRouter<Arc<AdminState>>;

/// Tells the requests of a handler the entry of their route.
fn with_access(handler: Handler, access: RouteAccess) -> Handler {
    handler.route_layer(Extension(access))
}

macro_rules! access {
    ([$kind:ident $(($action:ident))?]) => {
        RouteAccess::$kind$((OperatorAction::$action))?
    };
}

macro_rules! routes {
    ($($method:ident $path:literal $access:tt $($handler:path)?;)*) => {
        /// All routes of the JSON API.
        pub const ROUTES: &[ApiRoute] = &[$(ApiRoute {
            method: stringify!($method),
            path: $path,
            access: access!($access),
        },)*];

        fn handlers() -> Router<Arc<AdminState>> {
            Router::new()$($(.route($path, with_access($method($handler), access!($access))))?)*
        }
    };
}

routes! {
    get "/v1/openapi.json" [Public] description::show;
    get "/v1/caller" [Policies] caller::show;
    get "/v1/caller/buckets" [Policies] caller::buckets;
    post "/v1/permissions" [Policies] caller::permissions;
    // An operation that changes an account needs `ControlAccounts` in addition.
    post "/v1/iam/{operation}" [PoliciesOr(ReadAccounts)] accounts::carry_out_own;
    post "/v1/accounts/{account}/{operation}" [Operator(ReadAccounts)] accounts::carry_out;
    get "/v1/users" [Operator(ReadAccounts)] users::list;
    post "/v1/users" [Operator(ControlAccounts)] users::add;
    delete "/v1/users/{access_key}" [Operator(ControlAccounts)] users::remove;
    get "/v1/claim-mappings" [Operator(ReadAccounts)] claim_mappings::list;
    put "/v1/claim-mappings" [Operator(ControlAdministrators)] claim_mappings::set;
    delete "/v1/claim-mappings" [Operator(ControlAdministrators)] claim_mappings::remove;
    get "/v1/personal-keys" [PoliciesOr(ReadAccounts)] personal_keys::list;
    post "/v1/personal-keys" [Policies] personal_keys::create;
    delete "/v1/personal-keys/{access_key}" [PoliciesOr(ControlAccounts)] personal_keys::remove;
    post "/v1/revocations" [Operator(ControlAdministrators)] personal_keys::revoke;
    get "/v1/keys" [Operator(ReadKmsKeys)] keys::list;
    post "/v1/keys" [Operator(ManageKmsKeys)] keys::create;
    get "/v1/keys/{*id}" [Operator(ReadKmsKeys)] keys::show;
    post "/v1/keys/{*id}" [Operator(ManageKmsKeys)] keys::change;
    get "/v1/limits/{account}" [Operator(ReadUsage)] limits::show;
    put "/v1/limits/{account}" [Operator(ManageQuotas)] limits::set;
    get "/v1/catalog" [Policies] catalog::search;
    get "/v1/buckets" [Operator(ReadUsage)] usage::buckets;
    get "/v1/buckets/{bucket}/usage" [PoliciesOr(ReadUsage)] usage::bucket;
    get "/v1/buckets/{bucket}/anonymous-access" [Policies] anonymous::show;
    get "/v1/buckets/{bucket}/notification-targets" [Policies] targets::list;
    post "/v1/buckets/{bucket}/commit" [Policies] commit::commit;
    post "/v1/buckets/{bucket}/restore-version" [Policies] objects::restore_version;
    post "/v1/buckets/{bucket}/metadata" [Policies] objects::edit_metadata;
    // `ReadCluster` would let the tokens of monitoring systems find out which keys exist.
    get "/v1/buckets/{bucket}/placement" [Operator(ManageCluster)] objects::placement;
    post "/v1/buckets/{bucket}/archive" [Policies] archive::download;
    get "/v1/buckets/{bucket}/compression" [Operator(ReadUsage)] compression::show;
    put "/v1/buckets/{bucket}/compression" [Operator(ManageBuckets)] compression::set;
    get "/v1/space" [Operator(ReadUsage)] space::show;
    get "/v1/savings" [Operator(ReadUsage)] compression::savings;
    put "/v1/buckets/{bucket}/quota" [Operator(ManageQuotas)] usage::limit_bucket;
    post "/v1/buckets/{bucket}/restore" [Operator(ManageBuckets)] restore::restore;
    get "/v1/buckets/{bucket}/replication" [PoliciesOr(ReadReplication)] replication::bucket;
    get "/v1/buckets/{bucket}/replication/failures" [PoliciesOr(ReadReplication)] replication::failures;
    get "/v1/buckets/{bucket}/replication/differences" [PoliciesOr(ReadReplication)] replication::differences;
    post "/v1/buckets/{bucket}/replication/repair" [PoliciesOr(ManageReplication)] replication::repair;
    post "/v1/buckets/{bucket}/replication/retry" [PoliciesOr(ManageReplication)] replication::retry;
    post "/v1/buckets/{bucket}/replication/existing" [PoliciesOr(ManageReplication)] replication::copy_existing;
    get "/v1/buckets/{bucket}/snapshots" [Policies] bucket_snapshots::list;
    put "/v1/buckets/{bucket}/snapshots/{name}" [Policies] bucket_snapshots::create;
    get "/v1/buckets/{bucket}/snapshots/{name}/diff" [Policies] bucket_snapshots::diff;
    post "/v1/buckets/{bucket}/snapshots/{name}/fork" [Policies] bucket_snapshots::fork;
    delete "/v1/buckets/{bucket}/snapshots/{name}" [Policies] bucket_snapshots::remove;
    put "/v1/buckets/{bucket}/snapshot-schedule" [Policies] bucket_snapshots::put_default_schedule;
    delete "/v1/buckets/{bucket}/snapshot-schedule" [Policies] bucket_snapshots::remove_default_schedule;
    put "/v1/buckets/{bucket}/snapshot-schedules/{name}" [Policies] bucket_snapshots::put_schedule;
    delete "/v1/buckets/{bucket}/snapshot-schedules/{name}" [Policies] bucket_snapshots::remove_schedule;
    get "/v1/replication" [Operator(ReadReplication)] replication::all;
    get "/v1/replication/targets" [Operator(ReadReplication)] replication_targets::list;
    put "/v1/replication/targets/{name}" [Operator(ControlReplication)] replication_targets::put;
    delete "/v1/replication/targets/{name}" [Operator(ControlReplication)] replication_targets::remove;
    get "/v1/replication/keys" [Operator(ReadReplication)] replication_targets::keys;
    put "/v1/replication/keys/{access_key}" [Operator(ControlReplication)] replication_targets::mark;
    delete "/v1/replication/keys/{access_key}" [Operator(ControlReplication)] replication_targets::unmark;
    get "/v1/sites" [Operator(ReadReplication)] sites::list;
    put "/v1/sites/{name}" [Operator(ManageReplication)] sites::relocate;
    delete "/v1/sites/{name}" [Operator(ControlSites)] sites::remove;
    post "/v1/sites/{name}/repair" [Operator(ManageReplication)] sites::repair;
    post "/v1/site/token" [Operator(ControlSites)] sites::token;
    post "/v1/site/join" [Operator(ControlSites)] sites::join;
    put "/v1/site/bandwidth" [Operator(ManageReplication)] sites::limit;
    put "/v1/site/defaults" [Operator(ControlSites)] sites::change_defaults;
    post "/v1/site/join-check" [Operator(ControlSites)] sites::check_join;
    post "/v1/site/leave" [Operator(ControlSites)] sites::leave;
    post "/v1/site/share" [Operator(ControlSites)] sites::share;
    get "/v1/buckets/{bucket}/digest" [PoliciesOr(ReadReplication)] sites::digest;
    get "/v1/buckets/{bucket}/differences/{site}" [PoliciesOr(ReadReplication)] sites::differences;
    get "/v1/buckets/{bucket}/conflicts" [PoliciesOr(ReadReplication)] sites::conflicts;
    get "/v1/buckets/{bucket}/site-options" [PoliciesOr(ReadReplication)] sites::options;
    put "/v1/buckets/{bucket}/site-options" [PoliciesOr(ManageReplication)] sites::change_options;
    put "/v1/buckets/{bucket}/receipts" [Policies] receipts::enable;
    get "/v1/buckets/{bucket}/receipts" [Policies] receipts::show;
    post "/v1/buckets/{bucket}/receipts/erase" [Policies] receipts::erase;
    post "/v1/buckets/{bucket}/receipts/resume" [Policies] receipts::resume;
    delete "/v1/buckets/{bucket}/receipts" [Policies] receipts::disable;
    put "/v1/cluster/receipts" [Operator(ManageReceipts)] receipts::enable_of_cluster;
    get "/v1/cluster/receipts" [Operator(ReadReceipts)] receipts::show_of_cluster;
    post "/v1/cluster/receipts/resume" [Operator(ManageReceipts)] receipts::resume_of_cluster;
    delete "/v1/cluster/receipts" [Operator(ManageReceipts)] receipts::disable_of_cluster;
    get "/v1/receipts" [PoliciesOr(ReadReceipts)] receipts::prove;
    get "/v1/receipts/logs" [Operator(ReadReceipts)] receipts::list;
    put "/v1/receipts/witnesses" [Operator(ManageReceipts)] witness::choose;
    get "/v1/receipts/witnesses" [Operator(ReadReceipts)] witness::chosen;
    put "/v1/witness" [Operator(ManageReceipts)] witness::enable;
    post "/v1/witness/logs" [Operator(ManageReceipts)] witness::trust;
    get "/v1/witness" [Operator(ReadReceipts)] witness::show;
    post "/v1/witness/add-checkpoint" [Public] witness::cosign;
    get "/v1/witness/{origin}/checkpoint" [Public] witness::checkpoint;
    get "/v1/accounts" [Operator(ReadUsage)] usage::accounts;
    get "/v1/accounts/{account}/usage" [Operator(ReadUsage)] usage::account;
    put "/v1/accounts/{account}/quota" [Operator(ManageQuotas)] usage::limit_account;
    delete "/v1/accounts/{account}/leases" [Operator(ManageQuotas)] usage::end_leases;
    get "/v1/jobs" [PoliciesOr(ReadJobs)] jobs::list;
    post "/v1/jobs" [Policies] jobs::submit;
    post "/v1/dry-runs" [Policies] jobs::dry_run;
    get "/v1/jobs/{name}" [PoliciesOr(ReadJobs)] jobs::show;
    get "/v1/jobs/{name}/failures" [PoliciesOr(ReadJobs)] jobs::failures;
    post "/v1/jobs/{name}/{change}" [PoliciesOr(ManageJobs)] jobs::steer;
    post "/v1/import/buckets" [Operator(ControlImports)] imports::buckets;
    get "/v1/import/iam/{account}" [Operator(ControlAccounts)] imports::removed_iam;
    post "/v1/import/iam/{account}" [Operator(ControlAccounts)] imports::record_iam;
    get "/v1/import/omissions" [Operator(ControlImports)] imports::omissions;
    post "/v1/import/omissions" [Operator(ControlImports)] imports::record_omissions;
    post "/v1/import/omissions/accept" [Operator(ControlImports)] imports::accept_omissions;
    // The gateway adds the handlers of the change feed, which also serves S3 and takes over sockets.
    get "/v1/changes" [PoliciesOr(ReadChanges)];
    get "/v1/stream" [PoliciesOr(ReadChanges)];
    // It also adds that of the tunnels of other sites, which prove their identity inside the tunnel.
    get "/v1/site/tunnel" [Public];
    get "/v1/cluster" [Operator(ReadCluster)] cluster::show;
    get "/v1/status" [Operator(ReadCluster)] cluster::status;
    get "/v1/load" [Operator(ReadCluster)] load::show;
    get "/v1/trace" [Operator(TraceRequests)] trace::follow;
    get "/v1/backup" [Operator(ControlBackups)] backup::read;
    get "/v1/backup/checkpoint" [Operator(ControlBackups)] backup::read_checkpoint;
    get "/v1/backups" [Operator(ReadCluster)] complete_backups::show;
    post "/v1/backups" [Operator(ControlBackups)] complete_backups::create;
    post "/v1/backups/prune" [Operator(ControlBackups)] complete_backups::prune;
    put "/v1/backups/schedule" [Operator(ControlBackups)] complete_backups::put_schedule;
    delete "/v1/backups/schedule" [Operator(ControlBackups)] complete_backups::remove_schedule;
    delete "/v1/backups/target" [Operator(ControlBackups)] complete_backups::forget;
    get "/v1/storage-classes" [Operator(ReadCluster)] storage_classes::list;
    put "/v1/storage-classes/{name}" [Operator(ManageCluster)] storage_classes::set;
    delete "/v1/storage-classes/{name}" [Operator(ManageCluster)] storage_classes::reset;
    get "/v1/codings" [Operator(ReadCluster)] codings::list;
    put "/v1/codings/{class}" [Operator(ManageCluster)] codings::set;
    put "/v1/disks/{id}/kind" [Operator(ManageCluster)] disks::set_kind;
    post "/v1/disks/{id}/leave" [Operator(ManageCluster)] disks::leave;
    post "/v1/disks/{id}/stay" [Operator(ManageCluster)] disks::stay;
    delete "/v1/disks/{id}" [Operator(ManageCluster)] disks::remove;
    delete "/v1/nodes/{id}" [Operator(ManageCluster)] nodes::remove;
    post "/v1/nodes/{id}/lost" [Operator(ManageCluster)] nodes::lose;
    get "/v1/nodes/{id}/ok-to-stop" [Operator(ReadCluster)] nodes::check_stop;
    put "/v1/nodes/{id}/maintenance" [Operator(ManageCluster)] repair::begin_maintenance;
    delete "/v1/nodes/{id}/maintenance" [Operator(ManageCluster)] repair::end_maintenance;
    get "/v1/repair" [Operator(ReadCluster)] repair::show;
    put "/v1/repair" [Operator(ManageCluster)] repair::change;
    get "/v1/lost" [Operator(ReadCluster)] lost::list;
    get "/v1/change-log" [Operator(ReadCluster)] change_log::show;
    put "/v1/change-log" [Operator(ManageCluster)] change_log::limit;
    get "/v1/cors" [Operator(ReadCluster)] cors::show;
    put "/v1/cors" [Operator(ManageCluster)] cors::set;
    get "/v1/clock" [Operator(ReadCluster)] clock::show;
    post "/v1/clock/accept" [Operator(ManageCluster)] clock::accept;
    get "/v1/restore/release" [Operator(ReadCluster)] release::show;
    post "/v1/restore/release" [Operator(ManageCluster)] release::release;
    post "/v1/dev/reset" [Operator(ManageCluster)] reset::reset;
}

/// Creates the router of the JSON API, without the change feed. A request for an archive needs the extension
/// [`OwnGateway`](crate::OwnGateway).
pub fn router<S>(state: Arc<AdminState>) -> Router<S> {
    let all = handlers().route("/v1/{*rest}", any(super::not_found));
    all.route_layer(middleware::from_fn(gzip::json_documents))
        .with_state(state)
}

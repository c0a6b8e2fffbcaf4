//! The routes of the JSON API. `openapi.json` describes each of them, and a test compares the two.

use std::sync::Arc;

use axum::Router;
use axum::routing::{any, delete, get, post, put};

use super::{
    accounts, backup, bucket_snapshots, caller, catalog, change_log, clock, cluster, codings,
    commit, complete_backups, compression, description, disks, imports, jobs, keys, limits, load,
    lost, nodes, receipts, release, repair, replication, replication_targets, restore, sites,
    storage_classes, targets, usage, users, witness,
};
use crate::state::AdminState;

/// A method of a path.
#[derive(Clone, Copy, Debug)]
pub struct ApiRoute {
    /// The name of the method in lower case.
    pub method: &'static str,
    /// The path, with its parameters in braces.
    pub path: &'static str,
}

macro_rules! routes {
    ($($method:ident $path:literal $($handler:path)?;)*) => {
        /// All routes of the JSON API.
        pub const ROUTES: &[ApiRoute] = &[$(ApiRoute {
            method: stringify!($method),
            path: $path,
        },)*];

        fn handlers() -> Router<Arc<AdminState>> {
            Router::new()$($(.route($path, $method($handler)))?)*
        }
    };
}

routes! {
    get "/v1/openapi.json" description::show;
    get "/v1/caller" caller::show;
    post "/v1/permissions" caller::permissions;
    post "/v1/iam/{operation}" accounts::carry_out_own;
    post "/v1/accounts/{account}/{operation}" accounts::carry_out;
    get "/v1/users" users::list;
    post "/v1/users" users::add;
    delete "/v1/users/{access_key}" users::remove;
    get "/v1/keys" keys::list;
    post "/v1/keys" keys::create;
    get "/v1/keys/{*id}" keys::show;
    post "/v1/keys/{*id}" keys::change;
    get "/v1/limits/{account}" limits::show;
    put "/v1/limits/{account}" limits::set;
    get "/v1/catalog" catalog::search;
    get "/v1/buckets" usage::buckets;
    get "/v1/buckets/{bucket}/usage" usage::bucket;
    get "/v1/buckets/{bucket}/notification-targets" targets::list;
    post "/v1/buckets/{bucket}/commit" commit::commit;
    get "/v1/buckets/{bucket}/compression" compression::show;
    put "/v1/buckets/{bucket}/compression" compression::set;
    get "/v1/savings" compression::savings;
    put "/v1/buckets/{bucket}/quota" usage::limit_bucket;
    post "/v1/buckets/{bucket}/restore" restore::restore;
    get "/v1/buckets/{bucket}/replication" replication::bucket;
    get "/v1/buckets/{bucket}/replication/failures" replication::failures;
    get "/v1/buckets/{bucket}/replication/differences" replication::differences;
    post "/v1/buckets/{bucket}/replication/repair" replication::repair;
    post "/v1/buckets/{bucket}/replication/retry" replication::retry;
    post "/v1/buckets/{bucket}/replication/existing" replication::copy_existing;
    get "/v1/buckets/{bucket}/snapshots" bucket_snapshots::list;
    put "/v1/buckets/{bucket}/snapshots/{name}" bucket_snapshots::create;
    get "/v1/buckets/{bucket}/snapshots/{name}/diff" bucket_snapshots::diff;
    post "/v1/buckets/{bucket}/snapshots/{name}/fork" bucket_snapshots::fork;
    delete "/v1/buckets/{bucket}/snapshots/{name}" bucket_snapshots::remove;
    put "/v1/buckets/{bucket}/snapshot-schedule" bucket_snapshots::put_schedule;
    delete "/v1/buckets/{bucket}/snapshot-schedule" bucket_snapshots::remove_schedule;
    get "/v1/replication" replication::all;
    get "/v1/replication/targets" replication_targets::list;
    put "/v1/replication/targets/{name}" replication_targets::put;
    delete "/v1/replication/targets/{name}" replication_targets::remove;
    get "/v1/replication/keys" replication_targets::keys;
    put "/v1/replication/keys/{access_key}" replication_targets::mark;
    delete "/v1/replication/keys/{access_key}" replication_targets::unmark;
    get "/v1/sites" sites::list;
    put "/v1/sites/{name}" sites::relocate;
    delete "/v1/sites/{name}" sites::remove;
    post "/v1/sites/{name}/repair" sites::repair;
    post "/v1/site/token" sites::token;
    post "/v1/site/join" sites::join;
    put "/v1/site/bandwidth" sites::limit;
    put "/v1/site/defaults" sites::change_defaults;
    post "/v1/site/join-check" sites::check_join;
    post "/v1/site/leave" sites::leave;
    post "/v1/site/share" sites::share;
    get "/v1/buckets/{bucket}/digest" sites::digest;
    get "/v1/buckets/{bucket}/differences/{site}" sites::differences;
    get "/v1/buckets/{bucket}/conflicts" sites::conflicts;
    get "/v1/buckets/{bucket}/site-options" sites::options;
    put "/v1/buckets/{bucket}/site-options" sites::change_options;
    put "/v1/buckets/{bucket}/receipts" receipts::enable;
    get "/v1/buckets/{bucket}/receipts" receipts::show;
    post "/v1/buckets/{bucket}/receipts/erase" receipts::erase;
    post "/v1/buckets/{bucket}/receipts/resume" receipts::resume;
    delete "/v1/buckets/{bucket}/receipts" receipts::disable;
    put "/v1/cluster/receipts" receipts::enable;
    get "/v1/cluster/receipts" receipts::show;
    post "/v1/cluster/receipts/resume" receipts::resume;
    delete "/v1/cluster/receipts" receipts::disable;
    get "/v1/receipts" receipts::prove;
    get "/v1/receipts/logs" receipts::list;
    put "/v1/receipts/witnesses" witness::choose;
    get "/v1/receipts/witnesses" witness::chosen;
    put "/v1/witness" witness::enable;
    post "/v1/witness/logs" witness::trust;
    get "/v1/witness" witness::show;
    post "/v1/witness/add-checkpoint" witness::cosign;
    get "/v1/witness/{origin}/checkpoint" witness::checkpoint;
    get "/v1/accounts" usage::accounts;
    get "/v1/accounts/{account}/usage" usage::account;
    put "/v1/accounts/{account}/quota" usage::limit_account;
    get "/v1/jobs" jobs::list;
    post "/v1/jobs" jobs::submit;
    get "/v1/jobs/{name}" jobs::show;
    get "/v1/jobs/{name}/failures" jobs::failures;
    post "/v1/jobs/{name}/{change}" jobs::steer;
    post "/v1/import/buckets" imports::buckets;
    // The gateway adds the handlers of the change feed, which also serves S3 and takes over sockets.
    get "/v1/changes";
    get "/v1/stream";
    // It also adds that of the tunnels of other sites.
    get "/v1/site/tunnel";
    get "/v1/cluster" cluster::show;
    get "/v1/load" load::show;
    get "/v1/backup" backup::read;
    get "/v1/backup/checkpoint" backup::read_checkpoint;
    get "/v1/backups" complete_backups::show;
    post "/v1/backups" complete_backups::create;
    post "/v1/backups/prune" complete_backups::prune;
    put "/v1/backups/schedule" complete_backups::put_schedule;
    delete "/v1/backups/schedule" complete_backups::remove_schedule;
    delete "/v1/backups/target" complete_backups::forget;
    get "/v1/storage-classes" storage_classes::list;
    put "/v1/storage-classes/{name}" storage_classes::set;
    delete "/v1/storage-classes/{name}" storage_classes::reset;
    get "/v1/codings" codings::list;
    put "/v1/codings/{class}" codings::set;
    put "/v1/disks/{id}/kind" disks::set_kind;
    post "/v1/disks/{id}/leave" disks::leave;
    post "/v1/disks/{id}/stay" disks::stay;
    delete "/v1/disks/{id}" disks::remove;
    delete "/v1/nodes/{id}" nodes::remove;
    post "/v1/nodes/{id}/lost" nodes::lose;
    get "/v1/nodes/{id}/ok-to-stop" nodes::check_stop;
    put "/v1/nodes/{id}/maintenance" repair::begin_maintenance;
    delete "/v1/nodes/{id}/maintenance" repair::end_maintenance;
    get "/v1/repair" repair::show;
    put "/v1/repair" repair::change;
    get "/v1/lost" lost::list;
    get "/v1/change-log" change_log::show;
    put "/v1/change-log" change_log::limit;
    get "/v1/clock" clock::show;
    post "/v1/clock/accept" clock::accept;
    get "/v1/restore/release" release::show;
    post "/v1/restore/release" release::release;
}

/// Creates the router of the JSON API, without the change feed.
pub fn router<S>(state: Arc<AdminState>) -> Router<S> {
    let all = handlers().route("/v1/{*rest}", any(super::not_found));
    all.with_state(state)
}

//! The list of all handlers, and the router that calls them.

use std::sync::Arc;

use axum::body::Body;
use axum::routing::any;
use axum::{Router, middleware};
use cairn_api::description::openapi;
use cairn_api::routes;

use super::handler::{
    Handler, RawResponse, json, public, raw_response, streamed, streamed_with_body,
};
use super::{
    accounts, anonymous, archive, backup, bucket_snapshots, caller, catalog, change_log,
    claim_mappings, clock, cluster, codings, commit, complete_backups, compression, cors, disks,
    imports, jobs, keys, limits, load, lost, nodes, objects, personal_keys, purge, receipts,
    release, repair, replication, replication_targets, reset, restore, sites, space,
    storage_classes, targets, trace, usage, users, witness,
};
use crate::api_error::ApiError;
use crate::gzip;
use crate::state::AdminState;

/// Creates the router of the JSON API, without the change feed and the tunnels of sites. A request for an archive needs the
/// extension [`OwnGateway`](crate::OwnGateway).
pub fn router<S>(state: Arc<AdminState>) -> Router<S> {
    let mut router = Router::new().route("/v1/{*rest}", any(async || ApiError::not_found()));
    for handler in handlers() {
        router = router.route(handler.route.path, handler.into_router());
    }
    router
        .route_layer(middleware::from_fn(gzip::json_documents))
        .with_state(state)
}

async fn describe(_: Arc<AdminState>, _: routes::Describe, _: Body) -> RawResponse {
    Ok(raw_response("application/json", openapi()))
}

#[expect(clippy::too_many_lines, reason = "a list")]
fn handlers() -> Vec<Handler> {
    vec![
        public(describe),
        json(caller::show),
        json(caller::buckets),
        json(caller::permissions),
        json(accounts::carry_out_own),
        json(accounts::carry_out),
        json(users::list),
        json(users::add),
        json(users::remove),
        json(claim_mappings::list),
        json(claim_mappings::set),
        json(claim_mappings::remove),
        json(personal_keys::list),
        json(personal_keys::create),
        json(personal_keys::remove),
        json(personal_keys::revoke),
        json(keys::list),
        json(keys::create),
        json(keys::show),
        json(keys::change),
        json(keys::rotate_master_key),
        json(limits::show),
        json(limits::set),
        json(catalog::search),
        json(usage::buckets),
        json(usage::bucket),
        json(anonymous::show),
        json(targets::list),
        json(commit::commit),
        json(objects::restore_version),
        json(objects::edit_metadata),
        json(objects::placement),
        streamed_with_body(archive::download),
        json(compression::show),
        json(compression::set),
        json(space::show),
        json(purge::step),
        json(compression::savings),
        json(usage::limit_bucket),
        json(restore::restore),
        json(replication::bucket),
        json(replication::failures),
        json(replication::differences),
        json(replication::repair),
        json(replication::retry),
        json(replication::copy_existing),
        json(bucket_snapshots::list),
        json(bucket_snapshots::create),
        json(bucket_snapshots::diff),
        json(bucket_snapshots::fork),
        json(bucket_snapshots::remove),
        json(bucket_snapshots::put_default_schedule),
        json(bucket_snapshots::remove_default_schedule),
        json(bucket_snapshots::put_schedule),
        json(bucket_snapshots::remove_schedule),
        json(replication::all),
        json(replication_targets::list),
        json(replication_targets::put),
        json(replication_targets::remove),
        json(replication_targets::keys),
        json(replication_targets::mark),
        json(replication_targets::unmark),
        json(sites::list),
        json(sites::relocate),
        json(sites::remove),
        json(sites::repair),
        json(sites::token),
        json(sites::list_tokens),
        json(sites::revoke_tokens),
        json(sites::join),
        json(sites::limit),
        json(sites::change_defaults),
        json(sites::check_join),
        json(sites::leave),
        json(sites::share),
        json(sites::digest),
        json(sites::differences),
        json(sites::conflicts),
        json(sites::options),
        json(sites::change_options),
        json(receipts::enable),
        json(receipts::show),
        json(receipts::erase),
        json(receipts::resume),
        json(receipts::disable),
        json(receipts::enable_of_cluster),
        json(receipts::show_of_cluster),
        json(receipts::resume_of_cluster),
        json(receipts::disable_of_cluster),
        streamed(receipts::prove).checking_target(receipts::check_query),
        json(receipts::list),
        json(witness::choose),
        json(witness::chosen),
        json(witness::enable),
        json(witness::trust),
        json(witness::show),
        public(witness::cosign),
        public(witness::checkpoint),
        json(usage::accounts),
        json(usage::account),
        json(usage::limit_account),
        json(usage::end_leases),
        json(jobs::list),
        json(jobs::submit),
        json(jobs::dry_run),
        json(jobs::show),
        streamed(jobs::failures),
        json(jobs::steer).checking_target(jobs::check_change),
        json(imports::buckets),
        json(imports::removed_iam),
        json(imports::record_iam),
        json(imports::omissions),
        json(imports::record_omissions),
        json(imports::accept_omissions),
        json(cluster::show),
        json(cluster::status),
        json(load::show),
        streamed(trace::follow),
        streamed(backup::read),
        streamed(backup::read_checkpoint),
        json(complete_backups::show),
        json(complete_backups::create),
        json(complete_backups::prune),
        json(complete_backups::put_schedule),
        json(complete_backups::remove_schedule),
        json(complete_backups::forget),
        json(storage_classes::list),
        json(storage_classes::set),
        json(storage_classes::reset),
        json(codings::list),
        json(codings::set),
        json(disks::set_kind),
        json(disks::leave),
        json(disks::stay),
        json(disks::remove),
        json(nodes::remove),
        json(nodes::lose),
        json(nodes::check_stop),
        json(repair::begin_maintenance),
        json(repair::end_maintenance),
        json(repair::show),
        json(repair::change),
        json(lost::list),
        json(change_log::show),
        json(change_log::limit),
        json(cors::show),
        json(cors::set),
        json(clock::show),
        json(clock::accept),
        json(release::show),
        json(release::release),
        json(reset::reset),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The gateway adds their handlers. The change feed also serves S3 and takes over sockets, and other sites prove their
    /// identity inside the tunnel.
    const OF_THE_GATEWAY: [&str; 3] = ["Changes", "Stream", "SiteTunnel"];

    #[test]
    fn each_route_has_one_handler() {
        let handlers = handlers().into_iter().map(|handler| handler.route.name);
        let mut handled: Vec<_> = handlers.chain(OF_THE_GATEWAY).collect();
        let mut declared: Vec<_> = routes::all().map(|route| route.name).collect();
        handled.sort_unstable();
        declared.sort_unstable();
        assert_eq!(handled, declared);
    }
}

//! `/v1/restore/release`: what a store that was restored from a complete backup holds back, and its release.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::backups::RestoreRelease;
use cairn_jobs::JobStatus;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, release))]
pub(super) struct Description;

/// Shows what a restored store holds back until its release
#[utoipa::path(
    get, path = "/v1/restore/release", operation_id = "getRestoreRelease", tag = "cluster",
    responses((status = 200, body = RestoreRelease))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(&gateway).await
}

/// Releases a store that was restored from a complete backup
///
/// The original store must be gone. Repeating the request changes nothing.
#[utoipa::path(
    post, path = "/v1/restore/release", operation_id = "releaseRestore", tag = "cluster",
    responses((status = 200, body = RestoreRelease))
)]
pub(crate) async fn release(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    super::require_empty(&document)?;
    if gateway.service.path.views.is_unreleased().await? {
        // The restore has read the backup with a key that the operator has supplied.
        gateway.backups.record_key_copy().await?;
        gateway.service.cluster().release_restore().await?;
    }
    answer(&gateway).await
}

async fn answer(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    let clock = gateway.service.cluster().cluster_clock().await?;
    let mut held = RestoreRelease {
        unreleased: gateway.service.path.views.is_unreleased().await?,
        time: clock.time.to_iso8601(),
        ..RestoreRelease::default()
    };
    if held.unreleased {
        let jobs = gateway.jobs.list_all().await?.into_iter();
        let waiting = jobs.filter(|job| job.status == JobStatus::Waiting && job.kind != "system");
        held.jobs = waiting.map(|job| job.name).collect();
        let peers = gateway.exchange.report().await?.peers.into_iter();
        held.sites = peers.map(|peer| peer.site.name).collect();
        let targets = gateway.replicator.targets().await?.into_iter();
        let named = targets.map(|target| format!("{} ({})", target.name, target.url));
        held.replication_targets = named.collect();
        held.notification_targets = gateway.notifications.arns();
        held.backup_targets = gateway.backups.scheduled_targets().await?;
    }
    reply(StatusCode::OK, &held)
}

//! `/v1/restore/release`: what a store that was restored from a complete backup holds back, and its release.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_jobs::JobStatus;
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use serde::Serialize;

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// What the release starts. The lists are empty in a store that is not waiting for it.
#[derive(Debug, Default, Serialize)]
struct HeldBack {
    unreleased: bool,
    /// The time by which ages are measured.
    time: String,
    jobs: Vec<String>,
    sites: Vec<String>,
    replication_targets: Vec<String>,
    notification_targets: Vec<String>,
}

/// `GET /v1/restore/release`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(&gateway).await
}

/// `POST /v1/restore/release`
pub(crate) async fn release(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    if !document.is_empty() {
        return Err(ApiError::invalid("this request takes no document"));
    }
    if gateway.service.path.views.is_unreleased().await? {
        gateway.service.cluster().release_restore().await?;
    }
    answer(&gateway).await
}

async fn answer(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    let clock = gateway.service.cluster().cluster_clock().await?;
    let mut held = HeldBack {
        unreleased: gateway.service.path.views.is_unreleased().await?,
        time: clock.time.to_iso8601(),
        ..HeldBack::default()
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
    }
    Ok(json::answer(StatusCode::OK, &serde_json::json!(held)))
}

//! `/v1/clock`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::cluster::Clock;
use cairn_service::cluster::ClockInfo;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply, require_empty};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, accept))]
pub(super) struct Description;

/// Shows the store's time
#[utoipa::path(
    get, path = "/v1/clock", operation_id = "clock", tag = "cluster",
    responses((status = 200, body = Clock))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    answer(gateway.service.cluster().cluster_clock().await?)
}

/// Accepts the store's time after a jump
#[utoipa::path(
    post, path = "/v1/clock/accept", operation_id = "acceptClock", tag = "cluster",
    responses((status = 200, body = Clock))
)]
pub(crate) async fn accept(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    require_empty(&admit(&gateway, request).await?)?;
    answer(gateway.service.cluster().accept_clock().await?)
}

fn answer(clock: ClockInfo) -> Result<Response<Body>, ApiError> {
    let clock = Clock {
        time: clock.time.to_iso8601(),
        suspended: clock.is_suspended,
        refuses_writes: clock.refuses_writes,
        notice: clock.notice,
    };
    reply(StatusCode::OK, &clock)
}

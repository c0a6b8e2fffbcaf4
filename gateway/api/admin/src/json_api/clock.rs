//! `/v1/clock`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_requests::json;
use cairn_service::cluster::ClockInfo;
use http::{Request, Response, StatusCode};
use serde_json::json;

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// `GET /v1/clock`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    Ok(answer(&gateway.service.cluster().cluster_clock().await?))
}

/// `POST /v1/clock/accept`
pub(crate) async fn accept(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    if !admit(&gateway, request).await?.is_empty() {
        return Err(ApiError::invalid("this request takes no document"));
    }
    Ok(answer(&gateway.service.cluster().accept_clock().await?))
}

fn answer(clock: &ClockInfo) -> Response<Body> {
    let clock = json!({
        "time": clock.time.to_iso8601(),
        "suspended": clock.is_suspended,
        "refuses_writes": clock.refuses_writes,
        "notice": clock.notice,
    });
    json::answer(StatusCode::OK, &clock)
}

//! `/v1/change-log`: how much the change log has and keeps.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_requests::json;
use cairn_service::cluster::{ChangeLogInfo, KeepChanges};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// New limits. An absent one stays as it is.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Limits {
    keep_changes: Option<u64>,
    keep_seconds: Option<u64>,
}

/// `GET /v1/change-log`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    Ok(answer(gateway.service.cluster().change_log().await?))
}

/// `PUT /v1/change-log`
pub(crate) async fn limit(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let limits: Limits =
        json::read(&document, "limits of the change log").map_err(ApiError::invalid)?;
    let keep = KeepChanges {
        changes: limits.keep_changes,
        seconds: limits.keep_seconds,
    };
    Ok(answer(gateway.service.cluster().keep_changes(keep).await?))
}

fn answer(log: ChangeLogInfo) -> Response<Body> {
    let log = json!({
        "changes": log.changes,
        "oldest": log.oldest.map(|oldest| oldest.to_iso8601()),
        "keep_changes": log.keep_changes,
        "keep_seconds": log.keep_seconds,
    });
    json::answer(StatusCode::OK, &log)
}

//! `POST /v1/import/buckets`: lists the buckets of another store. Jobs import them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_jobs::OtherStore;
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use serde_json::json;

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

/// `POST /v1/import/buckets`
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let other: OtherStore = json::read(&document, "another store").map_err(ApiError::invalid)?;
    let views = &gateway.service.path.views;
    views.require_released("imports nothing").await?;
    let buckets = gateway.import.buckets(&other).await?;
    Ok(json::answer(StatusCode::OK, &json!({ "buckets": buckets })))
}

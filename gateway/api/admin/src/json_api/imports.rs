//! `POST /v1/import/buckets`: lists the buckets of another store. Jobs import them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::imports::{OtherBuckets, OtherStore};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(buckets))]
pub(super) struct Description;

/// Lists the buckets of another store, which can be imported
#[utoipa::path(
    post, path = "/v1/import/buckets", operation_id = "otherBuckets", tag = "jobs",
    request_body = OtherStore,
    responses((status = 200, body = OtherBuckets))
)]
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let other: OtherStore = json::read(&document, "another store").map_err(ApiError::invalid)?;
    let views = &gateway.service.path.views;
    views.require_released("imports nothing").await?;
    let buckets = gateway.import.buckets(&gateway.service, &other).await?;
    reply(StatusCode::OK, &buckets)
}

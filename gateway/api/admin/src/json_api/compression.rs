//! `/v1/buckets/{bucket}/compression` and `/v1/savings`. Only the operator sees them, because stored lengths tell
//! something about contents.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::compression::{BucketCompression, CompressionSetting, Savings};
use cairn_jobs::CompressionControl;
use cairn_requests::json;
use cairn_s3::BucketName;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, set, savings))]
pub(super) struct Description;

async fn describe(gateway: &AdminState, bucket: &BucketName) -> Result<Response<Body>, ApiError> {
    let state = CompressionControl(&gateway.jobs)
        .compression(bucket)
        .await?;
    reply(StatusCode::OK, &state)
}

/// Shows the compression of a bucket
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/compression", operation_id = "getBucketCompression", tag = "usage",
    responses((status = 200, body = BucketCompression))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    describe(&gateway, &BucketName::parse(&bucket)?).await
}

/// Turns the compression of a bucket on or off
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/compression", operation_id = "setBucketCompression", tag = "usage",
    request_body(content = CompressionSetting, example = json!({"enabled": true})),
    responses((status = 200, body = BucketCompression))
)]
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let CompressionSetting { enabled } =
        json::read(&document, "a setting of compression").map_err(ApiError::invalid)?;
    let bucket = BucketName::parse(&bucket)?;
    CompressionControl(&gateway.jobs)
        .set_compression(&bucket, enabled)
        .await?;
    describe(&gateway, &bucket).await
}

/// Shows what compression and deduplication save
#[utoipa::path(
    get, path = "/v1/savings", operation_id = "getSavings", tag = "usage",
    responses((status = 200, body = Savings))
)]
pub(crate) async fn savings(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let savings = CompressionControl(&gateway.jobs).savings().await?;
    reply(StatusCode::OK, &savings)
}

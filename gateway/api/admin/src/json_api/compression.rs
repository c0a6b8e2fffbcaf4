//! `/v1/buckets/{bucket}/compression` and `/v1/savings`. Only the operator sees them, because stored lengths tell
//! something about contents.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_jobs::CompressionControl;
use cairn_requests::json;
use cairn_s3::BucketName;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Setting {
    enabled: bool,
}

async fn describe(gateway: &AdminState, bucket: &BucketName) -> Result<Response<Body>, ApiError> {
    let state = CompressionControl(&gateway.jobs)
        .compression(bucket)
        .await?;
    Ok(json::answer(StatusCode::OK, &json!(state)))
}

/// `GET /v1/buckets/{bucket}/compression`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    describe(&gateway, &BucketName::parse(&bucket)?).await
}

/// `PUT /v1/buckets/{bucket}/compression`
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let Setting { enabled } =
        json::read(&document, "a setting of compression").map_err(ApiError::invalid)?;
    let bucket = BucketName::parse(&bucket)?;
    CompressionControl(&gateway.jobs)
        .set_compression(&bucket, enabled)
        .await?;
    describe(&gateway, &bucket).await
}

/// `GET /v1/savings`
pub(crate) async fn savings(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let savings = CompressionControl(&gateway.jobs).savings().await?;
    Ok(json::answer(StatusCode::OK, &json!(savings)))
}

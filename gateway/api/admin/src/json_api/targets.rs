//! `GET /v1/buckets/{bucket}/notification-targets`: where notifications of a bucket can be sent.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_requests::{Caller, Client, json};
use cairn_s3::{BucketName, Head};
use cairn_service::access::{BucketAction, BucketRequest};
use http::{Request, Response, StatusCode};
use serde_json::json;

use crate::api_error::ApiError;
use crate::state::AdminState;

/// Callers that may set up notifications see the targets.
const ACTION: BucketAction = BucketAction::PutBucketNotification;

/// `GET /v1/buckets/{bucket}/notification-targets`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let client = Client::of(&parts.extensions);
    let head = Head::new(parts.method, &parts.uri, parts.headers)?;
    let caller = Caller::signed(&gateway.authenticator, head, client).await?;
    let bucket = BucketName::parse(&bucket)?;
    let request = BucketRequest::new(&caller.origin, &bucket);
    gateway.service.authorize(&request, ACTION).await?;
    let arns = gateway.notifications.arns();
    Ok(json::answer(StatusCode::OK, &json!({ "targets": arns })))
}

//! `GET /v1/buckets/{bucket}/notification-targets`: where notifications of a bucket can be sent.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::notifications::NotificationTargets;
use cairn_requests::{Caller, Client};
use cairn_s3::{BucketName, Head};
use cairn_service::access::{BucketAction, BucketRequest};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::reply;
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list))]
pub(super) struct Description;

/// Callers that may set up notifications see the targets.
const ACTION: BucketAction = BucketAction::PutBucketNotification;

/// Lists the targets to which a bucket can send notifications
///
/// Policies must allow `s3:PutBucketNotification`.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/notification-targets", operation_id = "notificationTargets", tag = "usage",
    responses((status = 200, body = NotificationTargets))
)]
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
    let targets = gateway.notifications.arns();
    reply(StatusCode::OK, &NotificationTargets { targets })
}

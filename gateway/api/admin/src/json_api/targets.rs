//! `GET /v1/buckets/{bucket}/notification-targets`: where notifications of a bucket can be sent.

use cairn_api::notifications::NotificationTargets;
use cairn_api::routes;
use cairn_s3::BucketName;
use cairn_service::access::{BucketAction, BucketRequest};

use super::call::Call;
use crate::api_error::ApiResult;

/// Callers that may set up notifications see the targets.
const ACTION: BucketAction = BucketAction::PutBucketNotification;

pub(super) async fn list(
    call: Call<routes::NotificationTargets>,
) -> ApiResult<NotificationTargets> {
    let bucket = BucketName::parse(&call.route.bucket)?;
    let request = BucketRequest::new(&call.origin, &bucket);
    call.service.authorize(&request, ACTION).await?;
    let targets = call.notifications.arns();
    Ok(NotificationTargets { targets })
}

//! `/v1/buckets/{bucket}/compression` and `/v1/savings`. Only the operator sees them, because stored lengths tell
//! something about contents.

use cairn_api::compression::{BucketCompression, CompressionSetting, Savings};
use cairn_api::routes;
use cairn_jobs::CompressionControl;
use cairn_s3::BucketName;

use super::call::Call;
use crate::api_error::ApiResult;
use crate::state::AdminState;

async fn describe(gateway: &AdminState, bucket: &BucketName) -> ApiResult<BucketCompression> {
    Ok(CompressionControl(&gateway.jobs)
        .compression(bucket)
        .await?)
}

pub(super) async fn show(call: Call<routes::GetBucketCompression>) -> ApiResult<BucketCompression> {
    describe(&call, &BucketName::parse(&call.route.bucket)?).await
}

pub(super) async fn set(call: Call<routes::SetBucketCompression>) -> ApiResult<BucketCompression> {
    let CompressionSetting { enabled } = call.document("a setting of compression")?;
    let bucket = BucketName::parse(&call.route.bucket)?;
    CompressionControl(&call.jobs)
        .set_compression(&bucket, enabled)
        .await?;
    describe(&call, &bucket).await
}

pub(super) async fn savings(call: Call<routes::GetSavings>) -> ApiResult<Savings> {
    Ok(CompressionControl(&call.jobs).savings().await?)
}

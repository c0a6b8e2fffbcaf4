//! `DELETE /bucket`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::delete_bucket::DeleteBucketOutput;

use crate::call::Call;

pub(super) async fn delete(call: &Call) -> Result<Response, S3Error> {
    call.service().delete_bucket(call.permit()?).await?;
    Ok(DeleteBucketOutput.into_response())
}

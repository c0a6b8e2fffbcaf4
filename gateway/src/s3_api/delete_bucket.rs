//! `DELETE /bucket`

use cairn_s3::api::Response;
use cairn_s3::api::delete_bucket::DeleteBucketOutput;
use cairn_s3::{Code, S3Error, minio};

use crate::call::Call;

pub(super) async fn delete(call: &Call) -> Result<Response, S3Error> {
    let is_forced = minio::is_forced(&call.head)?;
    match call.service().delete_bucket(call.permit()?).await {
        Ok(()) => Ok(DeleteBucketOutput.into_response()),
        Err(refused) if is_forced && refused.code() == Code::BucketNotEmpty => {
            let reason = refused.message();
            let message =
                format!("Forced deletion (x-minio-force-delete) is not implemented. {reason}");
            Err(S3Error::because(Code::NotImplemented, message))
        }
        Err(refused) => Err(refused),
    }
}

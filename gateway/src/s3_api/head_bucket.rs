//! `HEAD /bucket`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::head_bucket::HeadBucketOutput;

use crate::call::Call;

pub(super) fn head(call: &Call) -> Result<Response, S3Error> {
    let bucket = call.permit()?.bucket();
    let output = HeadBucketOutput {
        region: call.service().region_of(bucket).to_owned(),
        bucket: bucket.name.clone(),
    };
    Ok(output.into_response())
}

//! `GET /bucket?location`

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::get_bucket_location::GetBucketLocationOutput;

use crate::call::Call;

pub(super) fn get(call: &Call) -> Result<Response, S3Error> {
    let location = call.service().bucket_location(call.permit()?).to_owned();
    Ok(GetBucketLocationOutput { location }.into_response())
}

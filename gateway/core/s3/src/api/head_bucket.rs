//! `HEAD /bucket`

use http::StatusCode;

use super::Response;
use super::reply;

/// Returns the ARN of a bucket.
pub(super) fn arn(bucket: &str) -> String {
    format!("arn:aws:s3:::{bucket}")
}

/// Adds the region of the bucket to a response. Listings of objects have it too.
#[must_use]
pub fn with_region(mut response: Response, region: &str) -> Response {
    reply::set(response.headers_mut(), "x-amz-bucket-region", region);
    response
}

/// Output of `HeadBucket`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeadBucketOutput {
    /// The name of the bucket.
    pub bucket: String,
    /// The region of the bucket.
    pub region: String,
}

impl HeadBucketOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let mut response = reply::empty(StatusCode::OK);
        let headers = response.headers_mut();
        reply::set(headers, "x-amz-bucket-arn", &arn(&self.bucket));
        reply::set(headers, "x-amz-access-point-alias", "false");
        with_region(response, &self.region)
    }
}

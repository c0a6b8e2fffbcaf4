//! `PUT /bucket/key`

use http::StatusCode;

use super::Response;
use super::reply;
use crate::conditions::WriteConditions;
use crate::digest::ObjectChecksum;
use crate::error::S3Error;
use crate::head::{FromHead, Head};
use crate::object_headers::ObjectHeaders;

/// Input of `PutObject`, without the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutObject {
    /// The headers to store with the object.
    pub headers: ObjectHeaders,
    /// The conditions under which the object is written.
    pub conditions: WriteConditions,
}

impl PutObject {
    /// Parses the request head.
    ///
    /// # Errors
    /// `MetadataTooLarge` or `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        Ok(Self {
            headers: ObjectHeaders::from_head(head)?,
            conditions: WriteConditions::from_head(head)?,
        })
    }
}

/// Output of `PutObject`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutObjectOutput {
    /// The ETag, without quotes.
    pub etag: String,
    /// The stored checksum.
    pub checksum: Option<ObjectChecksum>,
    /// The version ID, in a bucket with versions.
    pub version_id: Option<String>,
}

impl PutObjectOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let mut response = reply::empty(StatusCode::OK);
        let headers = response.headers_mut();
        reply::set_written(
            headers,
            &self.etag,
            self.checksum.as_ref(),
            self.version_id.as_deref(),
        );
        response
    }
}

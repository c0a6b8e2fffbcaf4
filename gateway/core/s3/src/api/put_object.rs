//! `PUT /bucket/key`

use http::StatusCode;

use super::Response;
use super::{lifecycle, reply};
use crate::conditions::WriteConditions;
use crate::encryption;
use crate::error::S3Error;
use crate::head::{FromHead, Head};
use crate::object_headers::ObjectHeaders;
use crate::results::PutOutput;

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

/// Renders the response.
pub fn render(written: &PutOutput) -> Response {
    let mut response = reply::empty(StatusCode::OK);
    let headers = response.headers_mut();
    reply::set_written(
        headers,
        &written.etag,
        &written.checksum,
        written.version_id,
    );
    lifecycle::show_expiry(written.expiry.as_deref(), headers);
    encryption::described(response, written.encryption.as_ref())
}

//! `GET /bucket/key?part&partNumber&uploadId`

use http::header::{
    ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, HeaderValue, RANGE,
};
use http::{Response, StatusCode};

use super::get_object::checksum_mode;
use super::reply;
use super::upload_part::UploadPart;
use crate::encryption;
use crate::error::S3Error;
use crate::head::Head;
use crate::object_headers::DEFAULT_CONTENT_TYPE;
use crate::range::{ByteRange, Span};
use crate::results::PartInfo;

/// Input of `GetPart`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetPart {
    /// The ID of the upload.
    pub upload_id: String,
    /// The part number, 1 to 10,000.
    pub part_number: u32,
    /// The requested range of the bytes of the part.
    pub range: Option<ByteRange>,
    /// Whether the response includes the stored checksum.
    pub checksum_mode: bool,
}

impl GetPart {
    /// Parses the request head.
    ///
    /// # Errors
    /// As [`UploadPart::from_head`].
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let UploadPart {
            upload_id,
            part_number,
        } = UploadPart::from_head(head)?;
        Ok(Self {
            upload_id,
            part_number,
            range: head.header(RANGE.as_str())?.and_then(ByteRange::parse),
            checksum_mode: checksum_mode(head)?,
        })
    }
}

/// Renders the status, 200 or 206, and all headers. The caller adds the body.
pub fn render_head(part: &PartInfo) -> Response<()> {
    let mut response = Response::new(());
    let headers = response.headers_mut();
    let length = part.span.map_or(part.size, Span::length);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(DEFAULT_CONTENT_TYPE));
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
    let status = if part.is_completed {
        "COMPLETED"
    } else {
        "IN_PROGRESS"
    };
    reply::set(headers, "x-amz-multipart-upload-status", status);
    if let Some(etag) = &part.etag {
        reply::set_etag(headers, etag);
    }
    if let Some(checksum) = &part.checksum {
        let name = checksum.algorithm().header();
        reply::set(headers, name, &checksum.to_base64());
    }
    reply::set_version(headers, part.version_id);
    if let Some(span) = part.span {
        reply::set(headers, CONTENT_RANGE.as_str(), &span.content_range());
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    encryption::described(response, part.encryption.as_ref())
}

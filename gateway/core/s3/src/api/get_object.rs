//! `GET /bucket/key` and `HEAD /bucket/key`, which share their input and their response headers.

use http::header::{
    ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, HeaderMap, HeaderValue, LAST_MODIFIED, RANGE,
};
use http::{Response, StatusCode};

use super::reply;
use super::upload_part::part_number;
use crate::conditions::{IfRange, ReadConditions};
use crate::dates::Timestamp;
use crate::digest::ObjectChecksum;
use crate::error::{Code, S3Error};
use crate::head::{FromHead, Head};
use crate::object_headers::{self, ObjectHeaders, Overrides};
use crate::range::{ByteRange, Span};

/// Input of `GetObject` and `HeadObject`, without the version. The gateway needs that before, to find the
/// object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetObject {
    /// The requested part of a multipart object, 1 to 10,000. A request has a part or a range,
    /// never both.
    pub part_number: Option<u32>,
    /// The requested range of bytes.
    pub range: Option<ByteRange>,
    /// The object to which the range applies. If the object has changed since, the whole object is
    /// sent.
    pub if_range: Option<IfRange>,
    /// The conditions under which the object is sent.
    pub conditions: ReadConditions,
    /// Response headers that replace the stored ones.
    pub overrides: Overrides,
    /// Whether the response includes the stored checksum.
    pub checksum_mode: bool,
}

impl GetObject {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidRequest` for a range together with a part number, and `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let range = head.header(RANGE.as_str())?.and_then(ByteRange::parse);
        let part_number = part_number(head)?;
        if part_number.is_some() && range.is_some() {
            let message = "Cannot specify both Range header and partNumber query parameter";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        Ok(Self {
            part_number,
            range,
            if_range: FromHead::from_head(head)?,
            conditions: ReadConditions::from_head(head)?,
            overrides: Overrides::from_query(head.query())?,
            checksum_mode: checksum_mode(head)?,
        })
    }
}

/// Returns whether the request asks for the stored checksum.
pub(super) fn checksum_mode(head: &Head) -> Result<bool, S3Error> {
    let mode = head.header("x-amz-checksum-mode")?;
    Ok(mode.is_some_and(|mode| mode.eq_ignore_ascii_case("ENABLED")))
}

/// Everything that a response contains about an object, except its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectOutput {
    /// The stored headers.
    pub headers: ObjectHeaders,
    /// The response headers that replace the stored ones.
    pub overrides: Overrides,
    /// The ETag, without quotes.
    pub etag: String,
    /// The time at which the object was written.
    pub last_modified: Timestamp,
    /// The length of the whole object.
    pub size: u64,
    /// The range that is sent. With a range, the status is 206.
    pub span: Option<Span>,
    /// The checksum, if the response includes it.
    pub checksum: Option<ObjectChecksum>,
    /// The number of parts, if a part of a multipart object was requested.
    pub parts_count: Option<u32>,
    /// The version ID, in a bucket with versions.
    pub version_id: Option<String>,
}

impl ObjectOutput {
    /// Returns the length of the body.
    #[must_use]
    pub fn content_length(&self) -> u64 {
        self.span.map_or(self.size, Span::length)
    }

    /// Renders the status, 200 or 206, and all headers. The caller adds the body.
    #[must_use]
    pub fn into_head(self) -> Response<()> {
        let mut response = Response::new(());
        let headers = response.headers_mut();
        headers.reserve(reply::OBJECT_HEADERS);
        object_headers::write(&self.headers, &self.overrides, headers);
        self.write_validators(headers);
        headers.insert(ACCEPT_RANGES, const { HeaderValue::from_static("bytes") });
        headers.insert(CONTENT_LENGTH, HeaderValue::from(self.content_length()));
        if let Some(checksum) = &self.checksum {
            reply::set_checksum(headers, checksum);
        }
        if let Some(count) = self.parts_count {
            reply::set(headers, "x-amz-mp-parts-count", &count.to_string());
        }
        if let Some(span) = self.span {
            reply::set(headers, CONTENT_RANGE.as_str(), &span.content_range());
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        response
    }

    /// Renders a response with the status 304, which has only the validators.
    #[must_use]
    pub fn into_not_modified(self) -> Response<()> {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        self.write_validators(response.headers_mut());
        response
    }

    fn write_validators(&self, headers: &mut HeaderMap) {
        reply::set_etag(headers, &self.etag);
        if let Ok(date) = HeaderValue::from_bytes(&self.last_modified.http_date_bytes()) {
            headers.insert(LAST_MODIFIED, date);
        }
        reply::set_version(headers, self.version_id.as_deref());
    }
}

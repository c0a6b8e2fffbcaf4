//! `GET /bucket/key` and `HEAD /bucket/key`, which share their input and their response headers.

use http::header::{
    ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, HeaderMap, HeaderValue, LAST_MODIFIED, RANGE,
};
use http::{Response, StatusCode};

use super::upload_part::part_number;
use super::{lifecycle, reply};
use crate::conditions::{IfRange, ReadConditions};
use crate::encryption;
use crate::error::{Code, S3Error};
use crate::head::{FromHead, Head};
use crate::object_headers::{self, Overrides};
use crate::range::{ByteRange, Span};
use crate::results::ObjectInfo;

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

/// Renders the status, 200, 206 or 304, and all headers. `overrides` replace the stored headers. The caller adds the body.
pub fn render_head(object: &ObjectInfo, overrides: &Overrides) -> Response<()> {
    let mut response = Response::new(());
    if object.not_modified {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        write_validators(object, response.headers_mut());
        return response;
    }
    if object.span.is_some() {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    let headers = response.headers_mut();
    headers.reserve(reply::OBJECT_HEADERS);
    object_headers::write(&object.headers, overrides, headers);
    write_validators(object, headers);
    headers.insert(ACCEPT_RANGES, const { HeaderValue::from_static("bytes") });
    let length = object.span.map_or(object.size, Span::length);
    headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
    if let Some(checksum) = &object.checksum {
        reply::set_checksum(headers, checksum);
    }
    if let Some(count) = object.parts_count {
        reply::set(headers, "x-amz-mp-parts-count", &count.to_string());
    }
    if let Some(span) = object.span {
        reply::set(headers, CONTENT_RANGE.as_str(), &span.content_range());
    }
    if let Some(salt) = &object.digest_salt {
        reply::set(headers, "x-cairn-digest-salt", &hex::encode(**salt));
    }
    lifecycle::show_expiry(object.expiry.as_deref(), headers);
    encryption::described(response, object.encryption.as_deref())
}

fn write_validators(object: &ObjectInfo, headers: &mut HeaderMap) {
    reply::set_etag(headers, &object.etag);
    if let Ok(date) = HeaderValue::from_bytes(&object.last_modified.http_date_bytes()) {
        headers.insert(LAST_MODIFIED, date);
    }
    reply::set_version(headers, object.version_id);
}

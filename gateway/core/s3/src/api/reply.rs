//! Functions that build responses.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue};
use http::{Response, StatusCode};

use crate::VersionId;
use crate::digest::ObjectChecksum;

/// The capacity for the headers of a response about an object. Most have eight or nine, and a map begins with six.
pub(super) const OBJECT_HEADERS: usize = 12;
const CHECKSUM_TYPE: HeaderName = HeaderName::from_static("x-amz-checksum-type");

/// Builds a response with the status 200 and an XML document.
pub(super) fn xml(document: Bytes) -> Response<Bytes> {
    let mut response = Response::new(document);
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    response
}

/// Builds a response with the status 200 and a JSON document.
pub(super) fn json(document: String) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(document));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// Builds a response without a body.
pub(super) fn empty(status: StatusCode) -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = status;
    response
}

/// Sets a header. A value that is not allowed in a header is omitted.
pub(super) fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        headers.insert(HeaderName::from_static(name), value);
    }
}

/// Sets `ETag` and adds the quotes.
pub(super) fn set_etag(headers: &mut HeaderMap, etag: &str) {
    if let Ok(value) = HeaderValue::try_from(quoted(etag)) {
        headers.insert(ETAG, value);
    }
}

/// Sets the headers for the checksum and its type.
pub(super) fn set_checksum(headers: &mut HeaderMap, checksum: &ObjectChecksum) {
    set(
        headers,
        checksum.checksum.algorithm().header(),
        &checksum.to_text(),
    );
    headers.insert(
        CHECKSUM_TYPE,
        HeaderValue::from_static(checksum.kind.name()),
    );
}

/// Sets the headers that describe an object which was just written.
pub(super) fn set_written(
    headers: &mut HeaderMap,
    etag: &str,
    checksum: &ObjectChecksum,
    version_id: Option<VersionId>,
) {
    headers.reserve(OBJECT_HEADERS);
    set_etag(headers, etag);
    set_checksum(headers, checksum);
    set_version(headers, version_id);
}

/// Sets the header for the version ID, which an object has in a bucket with versions.
pub(super) fn set_version(headers: &mut HeaderMap, version_id: Option<VersionId>) {
    if let Some(version) = version_id {
        set(headers, "x-amz-version-id", &version.to_string());
    }
}

/// Adds the quotes that an ETag has in responses.
pub(super) fn quoted(etag: &str) -> String {
    ["\"", etag, "\""].concat()
}

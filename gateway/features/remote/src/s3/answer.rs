//! What the headers of an answer say.

use cairn_model::limits::MIB;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG, HeaderMap, LAST_MODIFIED};

/// The longest document that describes the parts or the annotations of an object.
const DOCUMENT_LEN_MAX: u64 = 4 * MIB;

/// Returns whether an answer is a document, and not an object, which some stores send if they do not know a parameter.
#[must_use]
pub fn is_document(headers: &HeaderMap) -> bool {
    let kind = headers
        .get(CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    let is_short = length(headers).is_none_or(|length| length <= DOCUMENT_LEN_MAX);
    is_short && kind.is_some_and(|kind| kind.contains("xml"))
}

/// Returns whether an answer describes an object, which the page of a proxy and an error with the status 200 do not.
pub(super) fn describes_object(headers: &HeaderMap) -> bool {
    headers.contains_key(ETAG) || headers.contains_key(LAST_MODIFIED)
}

pub(super) fn text<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()
}

/// Returns the length that an answer announces.
#[must_use]
pub fn length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Returns the ETag of an answer, without quotes.
#[must_use]
pub fn etag(headers: &HeaderMap) -> Option<&str> {
    let etag = headers.get(ETAG)?.to_str().ok()?;
    Some(etag.trim_matches('"'))
}

/// Returns the number in a header.
#[must_use]
pub fn number(headers: &HeaderMap, name: &str) -> Option<u32> {
    headers.get(name)?.to_str().ok()?.trim().parse().ok()
}

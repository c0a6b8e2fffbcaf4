//! `GET /bucket`

use super::reply;
use super::{Entry, ListRequest, Response};
use crate::error::S3Error;
use crate::head::Head;
use crate::xml::write;

/// Input of `ListObjects`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjects {
    /// The prefix, the delimiter and the page size.
    pub request: ListRequest,
    /// The key or common prefix after which the list begins. It is empty for the first page.
    pub marker: String,
}

impl ListObjects {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        Ok(Self {
            request: ListRequest::from_head(head, "max-keys")?,
            marker: head.query().get("marker").unwrap_or("").to_owned(),
        })
    }
}

/// Output of `ListObjects`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjectsOutput<'a> {
    /// The name of the bucket.
    pub bucket: String,
    /// The request.
    pub input: ListObjects,
    /// The objects, sorted by key, with their owners.
    pub contents: Vec<Entry<'a>>,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The last key or common prefix of this page, if another page follows.
    pub next_marker: Option<String>,
}

impl ListObjectsOutput<'_> {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let request = &self.input.request;
        reply::xml(write::document("ListBucketResult", |xml| {
            xml.text("Name", &self.bucket);
            // AWS does not encode the prefix in this operation, and clients do not decode it.
            xml.text("Prefix", &request.plain_or_shown(&request.prefix));
            xml.text("Marker", &request.shown(&self.input.marker));
            // AWS sends this element only with a delimiter. Without one, the last key of the page
            // is the marker.
            if let Some(next) = self
                .next_marker
                .as_ref()
                .filter(|_| request.delimiter.is_some())
            {
                xml.text("NextMarker", &request.shown(next));
            }
            xml.number("MaxKeys", u64::from(request.max_keys));
            request.write_delimiter(xml);
            request.write_encoding(xml);
            xml.flag("IsTruncated", self.next_marker.is_some());
            Entry::reserve(self.contents.len(), xml);
            for entry in &self.contents {
                entry.write("Contents", request, xml, |_| {});
            }
            request.write_common_prefixes(&self.common_prefixes, xml);
        }))
    }
}

//! `GET /bucket?list-type=2`

use super::reply;
use super::{ContinuationToken, Entry, ListRequest, Response};
use crate::error::S3Error;
use crate::head::Head;
use crate::xml::write;

/// Input of `ListObjectsV2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjectsV2 {
    /// The prefix, the delimiter and the page size.
    pub request: ListRequest,
    /// The end of the previous page. It takes precedence over `start_after`.
    pub continuation: Option<ContinuationToken>,
    /// The token as the client sent it, even if it is empty.
    pub continuation_text: Option<String>,
    /// The key after which the list begins.
    pub start_after: Option<String>,
    /// Whether the response includes the owners.
    pub fetch_owner: bool,
}

impl ListObjectsV2 {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let query = head.query();
        let fetch_owner = match query.non_empty("fetch-owner") {
            None => false,
            Some(text) if text.eq_ignore_ascii_case("true") => true,
            Some(text) if text.eq_ignore_ascii_case("false") => false,
            Some(text) => {
                let message = "Argument fetch-owner must be true or false";
                return Err(S3Error::argument("fetch-owner", text, message));
            }
        };
        Ok(Self {
            request: ListRequest::from_head(head, "max-keys")?,
            continuation: ContinuationToken::from_query(query)?,
            continuation_text: query.get("continuation-token").map(str::to_owned),
            start_after: query.get("start-after").map(str::to_owned),
            fetch_owner,
        })
    }
}

/// Output of `ListObjectsV2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjectsV2Output<'a> {
    /// The name of the bucket.
    pub bucket: String,
    /// The request.
    pub input: ListObjectsV2,
    /// The objects, sorted by key. They have owners if `fetch_owner` is set.
    pub contents: Vec<Entry<'a>>,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The start of the next page, if there is one.
    pub next: Option<ContinuationToken>,
}

impl ListObjectsV2Output<'_> {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let request = &self.input.request;
        let count = self.contents.len() + self.common_prefixes.len();
        reply::xml(write::document("ListBucketResult", |xml| {
            xml.text("Name", &self.bucket);
            xml.text("Prefix", &request.shown(&request.prefix));
            xml.optional("ContinuationToken", self.input.continuation_text.as_deref());
            let next = self.next.as_ref().map(ContinuationToken::to_text);
            xml.optional("NextContinuationToken", next.as_deref());
            if let Some(start) = &self.input.start_after {
                xml.text("StartAfter", &request.shown(start));
            }
            xml.number("KeyCount", count as u64);
            xml.number("MaxKeys", u64::from(request.max_keys));
            request.write_delimiter(xml);
            request.write_encoding(xml);
            xml.flag("IsTruncated", self.next.is_some());
            Entry::reserve(self.contents.len(), xml);
            for entry in &self.contents {
                entry.write("Contents", request, xml, |_| {});
            }
            request.write_common_prefixes(&self.common_prefixes, xml);
        }))
    }
}

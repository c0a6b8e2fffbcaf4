//! Parts of a multipart upload.

use crate::digest::Checksum;

/// A part that a client lists when it completes an upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedPart {
    /// The part number, 1 to 10,000. Numbers are ascending.
    pub number: u32,
    /// The ETag, without quotes.
    pub etag: String,
    /// The checksum that the part must have.
    pub checksum: Option<Checksum>,
}

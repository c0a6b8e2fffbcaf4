//! `GET /bucket/key?uploadId`

use cairn_model::limits::LIST_KEYS_MAX;

use super::reply;
use super::upload_part::upload_id;
use super::{Owner, Response};
use crate::digest::MultipartChecksum;
use crate::error::S3Error;
use crate::head::Head;
use crate::results::ListedPart;
use crate::xml::write;

/// Input of `ListParts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListParts {
    /// The ID of the upload.
    pub upload_id: String,
    /// The part number after which the list begins.
    pub part_number_marker: u32,
    /// The maximum number of parts in the response, 0 to 1,000.
    pub max_parts: u32,
}

impl ListParts {
    /// Parses the request head.
    ///
    /// # Errors
    /// `NoSuchUpload` or `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let query = head.query();
        Ok(Self {
            upload_id: upload_id(head)?,
            part_number_marker: query.integer("part-number-marker")?.unwrap_or(0),
            max_parts: query
                .integer("max-parts")?
                .unwrap_or(LIST_KEYS_MAX)
                .min(LIST_KEYS_MAX),
        })
    }
}

/// Output of `ListParts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPartsOutput {
    /// The name of the bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The request.
    pub input: ListParts,
    /// The parts, sorted by number.
    pub parts: Vec<ListedPart>,
    /// Whether more parts follow.
    pub is_truncated: bool,
    /// The account that created the upload.
    pub initiator: Owner,
    /// The account that will own the object.
    pub owner: Owner,
    /// The storage class of the future object.
    pub storage_class: String,
    /// The checksum settings of the upload.
    pub checksum: MultipartChecksum,
}

impl ListPartsOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        reply::xml(write::document("ListPartsResult", |xml| {
            xml.text("Bucket", &self.bucket);
            xml.text("Key", &self.key);
            xml.text("UploadId", &self.input.upload_id);
            xml.owner("Initiator", &self.initiator);
            xml.owner("Owner", &self.owner);
            xml.text("StorageClass", &self.storage_class);
            xml.number("PartNumberMarker", u64::from(self.input.part_number_marker));
            let last = self
                .parts
                .last()
                .map_or(self.input.part_number_marker, |part| part.number);
            xml.number("NextPartNumberMarker", u64::from(last));
            xml.number("MaxParts", u64::from(self.input.max_parts));
            xml.flag("IsTruncated", self.is_truncated);
            if self.checksum.is_explicit() {
                xml.text("ChecksumAlgorithm", self.checksum.algorithm().name());
                xml.text("ChecksumType", self.checksum.kind().name());
            }
            for part in &self.parts {
                xml.nest("Part", |xml| {
                    xml.number("PartNumber", u64::from(part.number));
                    xml.date("LastModified", part.last_modified);
                    xml.quoted("ETag", &part.etag);
                    xml.number("Size", part.size);
                    if let Some(checksum) = &part.checksum
                        && self.checksum.is_explicit()
                    {
                        xml.text(checksum.algorithm().element(), &checksum.to_base64());
                    }
                });
            }
        }))
    }
}

//! `GET /bucket?uploads`

use super::reply;
use super::{ListRequest, Owner, Response};
use crate::dates::Timestamp;
use crate::digest::MultipartChecksum;
use crate::error::S3Error;
use crate::head::Head;
use crate::xml::write;

/// Input of `ListMultipartUploads`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListMultipartUploads {
    /// The prefix, the delimiter and the page size.
    pub request: ListRequest,
    /// The key after which the list begins. It is empty for the first page.
    pub key_marker: String,
    /// The upload after which the list begins within the uploads for `key_marker`. It is ignored
    /// without a key marker, as on AWS.
    pub upload_id_marker: Option<String>,
}

impl ListMultipartUploads {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let query = head.query();
        let key_marker = query.get("key-marker").unwrap_or("").to_owned();
        let marker = query
            .non_empty("upload-id-marker")
            .filter(|_| !key_marker.is_empty());
        Ok(Self {
            request: ListRequest::from_head(head, "max-uploads")?,
            upload_id_marker: marker.map(str::to_owned),
            key_marker,
        })
    }
}

/// An upload in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadEntry {
    /// The key of the upload.
    pub key: String,
    /// The ID of the upload.
    pub upload_id: String,
    /// The account that created the upload.
    pub initiator: Owner,
    /// The account that will own the object.
    pub owner: Owner,
    /// The storage class of the future object.
    pub storage_class: String,
    /// The time at which the upload was created.
    pub initiated: Timestamp,
    /// The checksum settings of the upload.
    pub checksum: MultipartChecksum,
}

/// Output of `ListMultipartUploads`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListMultipartUploadsOutput {
    /// The name of the bucket.
    pub bucket: String,
    /// The request.
    pub input: ListMultipartUploads,
    /// The uploads, sorted by key and then by creation time.
    pub uploads: Vec<UploadEntry>,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The key (or common prefix) and the upload after which the next page begins, if there is one.
    pub next: Option<(String, String)>,
}

impl ListMultipartUploadsOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let request = &self.input.request;
        reply::xml(write::document("ListMultipartUploadsResult", |xml| {
            xml.text("Bucket", &self.bucket);
            xml.text("KeyMarker", &request.shown(&self.input.key_marker));
            xml.text(
                "UploadIdMarker",
                self.input.upload_id_marker.as_deref().unwrap_or(""),
            );
            // AWS sends the markers also if there is no other page.
            let last = self.uploads.last();
            let last = last.map(|last| (last.key.as_str(), last.upload_id.as_str()));
            let next = self.next.as_ref();
            let next = next.map(|(key, upload)| (key.as_str(), upload.as_str()));
            let (key, upload) = next.or(last).unwrap_or_default();
            xml.text("NextKeyMarker", &request.shown(key));
            xml.text("NextUploadIdMarker", upload);
            let prefix = Some(request.prefix.as_str()).filter(|prefix| !prefix.is_empty());
            xml.optional(
                "Prefix",
                prefix.map(|prefix| request.shown(prefix)).as_deref(),
            );
            request.write_delimiter(xml);
            request.write_encoding(xml);
            xml.number("MaxUploads", u64::from(request.max_keys));
            xml.flag("IsTruncated", self.next.is_some());
            for upload in &self.uploads {
                xml.nest("Upload", |xml| {
                    xml.text("Key", &request.shown(&upload.key));
                    xml.text("UploadId", &upload.upload_id);
                    xml.owner("Initiator", &upload.initiator);
                    xml.owner("Owner", &upload.owner);
                    xml.text("StorageClass", &upload.storage_class);
                    xml.date("Initiated", upload.initiated);
                    if upload.checksum.is_explicit() {
                        xml.text("ChecksumAlgorithm", upload.checksum.algorithm().name());
                        xml.text("ChecksumType", upload.checksum.kind().name());
                    }
                });
            }
            request.write_common_prefixes(&self.common_prefixes, xml);
        }))
    }
}

//! Describes one object, for `cairn stat`.

use cairn_objects::{Timestamp, VersionId, encoded_words};
use serde::Serialize;

use crate::attributes::{
    self, CONTENT_TYPE, CUSTOMER_ALGORITHM, ENCRYPTION, KMS_KEY, METADATA, STORAGE_CLASS, TAG_COUNT,
};
use crate::catalog::commit_time;
use crate::{HeaderList, ObjectName, Result, TransferError, TransferRun};

/// The beginnings of further headers that describe the object, and not the response.
const OF_OBJECT: [&str; 6] = [
    "x-amz-checksum-",
    "x-amz-expiration",
    "x-amz-object-lock-",
    "x-amz-replication-status",
    "x-amz-restore",
    TAG_COUNT,
];

/// What the store says about an object.
#[derive(Debug, Serialize)]
pub struct ObjectStatus {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The length in bytes.
    pub size: u64,
    /// When it was written. For a version, this is the time that selects it in a read of the past.
    pub modified: Option<String>,
    /// The `Last-Modified` of S3, if that lies before the second of `modified`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_modified: Option<String>,
    /// The ETag, without quotes.
    pub etag: String,
    /// The content type.
    pub content_type: Option<String>,
    /// The storage class.
    pub storage_class: String,
    /// The version, if the bucket has versions.
    pub version_id: Option<String>,
    /// `AES256`, `aws:kms` or `SSE-C`.
    pub encryption: Option<String>,
    /// The KMS key.
    pub kms_key_id: Option<String>,
    /// The user metadata.
    pub metadata: HeaderList,
    /// The other headers of the object, such as `cache-control`, checksums and locks.
    pub headers: HeaderList,
}

/// Decodes a value that is not ASCII, which S3 sends as an encoded-word. S3 has already decoded any other value.
fn plain_text(value: &str) -> String {
    encoded_words::meaning(value)
        .filter(|_| encoded_words::decoded(value).is_none())
        .unwrap_or_else(|| value.to_owned())
}

impl TransferRun<'_> {
    /// Describes an object without reading its content.
    ///
    /// # Errors
    /// There is no such object, or the store has refused or not answered.
    pub fn status_of(&self, object: &ObjectName) -> Result<ObjectStatus> {
        let head = self
            .head(object)
            .map_err(|error| TransferError::new(object, error))?;
        let mut headers = head.headers;
        let metadata = headers.iter().filter_map(|(name, value)| {
            Some((name.strip_prefix(METADATA)?.to_owned(), plain_text(value)))
        });
        let metadata = metadata.collect();
        let version_id = headers.remove("x-amz-version-id");
        let written = headers
            .get("last-modified")
            .and_then(|text| Timestamp::from_http_date(text))
            .map(|time| VersionId::with_fraction(time, version_id.as_deref()));
        let committed = commit_time(version_id.as_deref());
        // The null version has no time in its ID, and no read of the past accepts the time of a commit in a live import.
        let looked_up = version_id
            .as_deref()
            .filter(|_| committed != written)
            .and_then(|id| self.store.selecting_time(object, id));
        let selecting = looked_up.or(committed);
        let modified = match (selecting, &version_id) {
            // A time without a fraction stands for the end of its second, and so includes the write.
            (None, Some(_)) => written.map(|time| time.to_iso8601().replace(".000Z", "Z")),
            (Some(_), _) | (None, None) => selecting.or(written).map(Timestamp::to_iso8601),
        };
        let of_customer = headers
            .contains_key(CUSTOMER_ALGORITHM)
            .then(|| "SSE-C".to_owned());
        Ok(ObjectStatus {
            bucket: object.bucket.clone(),
            key: object.key.clone(),
            size: head.size,
            modified,
            last_modified: written
                .filter(|written| {
                    selecting.is_some_and(|time| time.whole_second() != written.whole_second())
                })
                .map(Timestamp::to_iso8601),
            etag: head.etag,
            content_type: headers.remove(CONTENT_TYPE),
            storage_class: headers
                .remove(STORAGE_CLASS)
                .unwrap_or_else(|| "STANDARD".to_owned()),
            version_id,
            encryption: headers.remove(ENCRYPTION).or(of_customer),
            kms_key_id: headers.remove(KMS_KEY),
            metadata,
            headers: headers
                .into_iter()
                .filter(|(name, _)| {
                    attributes::DESCRIPTIONS.contains(&name.as_str())
                        || OF_OBJECT.iter().any(|start| name.starts_with(start))
                })
                .collect(),
        })
    }
}

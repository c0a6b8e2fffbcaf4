//! The results of a search in the catalog.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An object, a version or a delete marker that matches. The search decides which optional fields it has.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CatalogEntry {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The length in bytes.
    pub size: u64,
    /// When it was written. With `versions` or `as_of`, this is the time that selects the version in a read of the past or a
    /// restore.
    #[schema(format = DateTime)]
    pub modified: String,
    /// The `Last-Modified` of S3, with `versions` or `as_of`. Filters and the order use this time. It is earlier than
    /// `modified` if the version was imported or renamed, or written before versioning was enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_modified: Option<String>,
    /// The time that selects the object in a read of the past or a restore. It is present without `versions` and `as_of`, if
    /// the bucket has versioning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub as_of: Option<String>,
    /// The ETag. A delete marker has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
    /// The storage class. A delete marker has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// The version, with `versions` or `as_of`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_id: Option<String>,
    /// Whether it is the current version, with `versions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest: Option<bool>,
    /// Whether it is a delete marker, with `versions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_marker: Option<bool>,
    /// The content type, with `details`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The user metadata, with `details`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<BTreeMap<String, String>>,
    /// The tags, with `details`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<BTreeMap<String, String>>,
    /// The SHA-256 of the content in hexadecimal, with `details` and if the store knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
}

/// The sum of the matches with a prefix.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CatalogFolder {
    /// The bucket.
    pub bucket: String,
    /// The prefix.
    pub prefix: String,
    /// The number of matches.
    pub count: u64,
    /// Their length.
    pub bytes: u64,
}

/// What one request of a search has found.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CatalogPage {
    /// The next matches.
    pub entries: Vec<CatalogEntry>,
    /// The next folders, with `group`.
    pub folders: Vec<CatalogFolder>,
    /// The number of all matches so far, if the search counts.
    #[schema(required)]
    pub total_count: Option<u64>,
    /// Their length.
    #[schema(required)]
    pub total_bytes: Option<u64>,
    /// The objects that this request has looked at.
    pub scanned: u64,
    /// Buckets of which only the imported objects were searched.
    pub importing: Vec<String>,
    /// Buckets of the account that were not searched, because the caller may not list them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub denied: Vec<String>,
    /// With `unencrypted`, the buckets that have open multipart uploads without encryption under the prefix, or too many
    /// uploads to check. Their parts are on the disks, but are no entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unencrypted_uploads: Vec<String>,
    /// Whether the totals are final, and the page is full or the last one.
    pub complete: bool,
    /// Continues the search. It is null at the end.
    #[schema(required)]
    pub token: Option<String>,
}

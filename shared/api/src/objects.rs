//! Requests about one object that S3 has no operation for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Makes a copy of a version the current object.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct VersionRestore {
    /// The key.
    pub key: String,
    /// The version to copy.
    pub version_id: String,
    /// The ID that the newest version or delete marker must have. This needs versioning to be enabled.
    pub if_latest: Option<String>,
}

/// Changes the metadata of the current object. Whatever is omitted stays.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MetadataEdit {
    /// The key.
    pub key: String,
    /// The ETag that the object must have.
    pub if_match: Option<String>,
    /// The new content type. An empty string removes it.
    pub content_type: Option<String>,
    /// The user metadata to set, without `x-amz-meta-`.
    #[serde(default)]
    pub set: BTreeMap<String, String>,
    /// The names of the user metadata to remove, unless `set` has them.
    #[serde(default)]
    pub remove: Vec<String>,
}

/// Where the metadata places the shards of an object. The disks are not read.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ObjectPlacement {
    /// The number of distinct chunks. A small object has none, because it is stored in the metadata.
    pub chunks: u64,
    /// Whether the object is so large that only its beginning is covered.
    pub truncated: bool,
    /// The erasure-coding schemes of the chunks, such as `4+2`.
    pub codings: Vec<String>,
    /// The number of shards that are recorded as missing.
    pub missing_shards: u64,
    /// The disks with the other shards. A shard that is being moved counts for its old disk.
    pub disks: Vec<DiskShards>,
}

/// The shards of an object on one disk.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DiskShards {
    /// The ID of the disk, as in `/v1/cluster`.
    pub disk: String,
    /// The number of shards.
    pub shards: u64,
}

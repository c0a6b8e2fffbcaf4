//! The compression of buckets, and the space that the store saves.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Turns the compression of a bucket on or off.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompressionSetting {
    /// Whether the chunks of the bucket are compressed.
    pub enabled: bool,
}

/// The compression of a bucket. The counts begin when compression is turned on, and include chunks that were deleted later.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BucketCompression {
    /// The name of the bucket.
    pub bucket: String,
    /// Whether compression is on.
    pub enabled: bool,
    /// Whether the job has yet to look at objects that were there before.
    pub scanning: bool,
    /// Why the job makes no progress.
    pub problem: Option<String>,
    /// The original length of the compressed chunks.
    pub bytes_before: u64,
    /// Their stored length.
    pub bytes_after: u64,
    /// The chunks that were skipped because they could not be read.
    pub unreadable_chunks: u64,
}

/// The savings of a store. All lengths are without parity.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Savings {
    /// The length of all versions.
    pub object_bytes: u64,
    /// A lower bound of the bytes that need no chunks of their own.
    pub saved_by_deduplication: u64,
    /// By how much the chunks that exist now were shortened.
    pub saved_by_compression: u64,
    /// The buckets for which compression is on, by name.
    pub buckets: Vec<BucketCompression>,
}

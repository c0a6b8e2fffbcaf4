//! `0x66` (bucket, key, version) -> a version whose chunks may have another coding than its storage class.

use cairn_model::RowVersion;

use super::Present;
use super::encoding::key_kind;

/// A version that waits for the coding of its storage class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecodingKey {
    /// Bucket id.
    pub bucket: u64,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The version.
    pub version: RowVersion,
}

key_kind!(0x66: RecodingKey { bucket: Fixed, key: Escaped, version: Fixed } => Present);

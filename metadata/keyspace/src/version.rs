//! `0x35` (bucket, key, inverted version) -> an older version or a delete marker. `0x36` (bucket,
//! key) -> the null version of the key, if that has a `0x35` row.
//!
//! The newest version has a `0x30` row. There is none if the newest version is a delete marker, so
//! a listing of objects reads no markers and no older versions.

use bytes::Bytes;
use cairn_model::RowVersion;

use super::encoding::key_kind;
use super::object::ObjectRow;
use super::{KeyKind, rows_of_key, rows_of_keys_with};

/// The key of an older version or a delete marker. The versions of a key are in order, the newest
/// first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionKey {
    /// Bucket id.
    pub bucket: u64,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The version, as in the row.
    pub version: RowVersion,
}

impl VersionKey {
    /// The start of all versions of one key.
    #[must_use]
    pub fn versions_of(bucket: u64, key: &[u8]) -> Vec<u8> {
        rows_of_key(Self::PREFIX, bucket, key)
    }

    /// The start of all versions of the keys of a bucket that begin with `prefix`.
    #[must_use]
    pub fn keys_with(bucket: u64, prefix: &[u8]) -> Vec<u8> {
        rows_of_keys_with(Self::PREFIX, bucket, prefix)
    }
}

key_kind!(0x35: VersionKey { bucket: Fixed, key: Escaped, version: Inverted } => ObjectRow);

/// The key under which the null version is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NullVersionKey {
    /// Bucket id.
    pub bucket: u64,
    /// The S3 key.
    pub key: Vec<u8>,
}

/// Names the null version, which is an older version or a delete marker.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct NullVersionRow {
    /// The encoded [`RowVersion`].
    #[prost(bytes = "bytes", tag = "1")]
    pub version: Bytes,
}

key_kind!(0x36: NullVersionKey { bucket: Fixed, key: Escaped } => NullVersionRow);

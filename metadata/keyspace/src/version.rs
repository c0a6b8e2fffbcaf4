//! `0x35` (bucket, key, inverted version) -> an older version or a delete marker. `0x36` (bucket,
//! key) -> the null version of the key, if that has a `0x35` row.
//!
//! The newest version has a `0x30` row. There is none if the newest version is a delete marker, so
//! a listing of objects reads no markers and no older versions.

use bytes::Bytes;
use cairn_model::RowVersion;

use super::object::ObjectRow;
use super::{KeyKind, read_escaped, read_u64, rows_of_key, rows_of_keys_with, write_escaped};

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

impl KeyKind for VersionKey {
    const PREFIX: u8 = 0x35;
    type Row = ObjectRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.bucket.to_be_bytes());
        write_escaped(&self.key, out);
        out.extend(self.version.to_bytes().map(|byte| !byte));
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (bucket, rest) = read_u64(fields)?;
        let (key, rest) = read_escaped(rest)?;
        let inverted = <[u8; RowVersion::LEN]>::try_from(rest).ok()?;
        let version = RowVersion::from_bytes(&inverted.map(|byte| !byte))?;
        Some(Self {
            bucket,
            key,
            version,
        })
    }
}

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

impl KeyKind for NullVersionKey {
    const PREFIX: u8 = 0x36;
    type Row = NullVersionRow;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.bucket.to_be_bytes());
        write_escaped(&self.key, out);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (bucket, rest) = read_u64(fields)?;
        let (key, rest) = read_escaped(rest)?;
        rest.is_empty().then_some(Self { bucket, key })
    }
}

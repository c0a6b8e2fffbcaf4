//! `0x26` the snapshots of buckets, `0x27` their tombstones at sites.

use bytes::Bytes;
use cairn_wire::metadata::{BucketSnapshot, BucketSnapshotId};

use super::encoding::key_kind;
use super::{KeyKind, rows_of_key, rows_of_keys_with};

/// A snapshot of a bucket. Two sites can give one name to different snapshots, so the key contains the stamp.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BucketSnapshotKey {
    /// The bucket.
    pub bucket: u64,
    /// The name of the snapshot.
    pub name: String,
    /// The row version of its creation (12 bytes).
    pub stamp: Bytes,
}

impl BucketSnapshotKey {
    /// The key of a row.
    #[must_use]
    pub fn of(bucket: u64, row: &BucketSnapshot) -> Self {
        Self {
            bucket,
            name: row.name.clone(),
            stamp: row.stamp.clone(),
        }
    }

    /// The key of the snapshot that a message names.
    #[must_use]
    pub fn of_id(bucket: u64, id: &BucketSnapshotId) -> Self {
        Self {
            bucket,
            name: id.name.clone(),
            stamp: id.stamp.clone(),
        }
    }

    /// The start of the keys of all snapshots of a bucket.
    #[must_use]
    pub fn keys_of(bucket: u64) -> Vec<u8> {
        rows_of_keys_with(Self::PREFIX, bucket, b"")
    }

    /// The start of the keys of the snapshots with one name.
    #[must_use]
    pub fn keys_named(bucket: u64, name: &str) -> Vec<u8> {
        rows_of_key(Self::PREFIX, bucket, name.as_bytes())
    }
}

key_kind!(0x26: BucketSnapshotKey { bucket: Fixed, name: Escaped, stamp: Rest } => BucketSnapshot);

/// The stamp of a deleted snapshot. Its tombstone can outlive the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketSnapshotTombstoneKey(pub Bytes);

key_kind!(0x27: BucketSnapshotTombstoneKey(Rest) => BucketSnapshot);

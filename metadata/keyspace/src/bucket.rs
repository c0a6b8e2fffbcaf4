//! `0x20` bucket name -> id, `0x21` id -> bucket, `0x22` deleted buckets that still have uploads,
//! `0x23` the settings of buckets.

use bytes::Bytes;
use cairn_wire::metadata::Bucket;

use super::encoding::key_kind;
use super::{KeyKind, Present};

/// A bucket's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketNameKey(pub String);

/// The id behind a name.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct BucketNameRow {
    /// Never reused.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

key_kind!(0x20: BucketNameKey(Rest) => BucketNameRow);

/// A bucket's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BucketKey(pub u64);

key_kind!(0x21: BucketKey(Fixed) => Bucket);

/// A deleted bucket with uploads that are not aborted yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeadBucketKey(pub u64);

key_kind!(0x22: DeadBucketKey(Fixed) => Present);

/// A setting of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BucketSettingKey {
    /// The bucket.
    pub bucket: u64,
    /// The kind of setting.
    pub kind: u8,
}

/// The document of a setting. Only gateways read it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct BucketSettingRow {
    /// JSON, or nothing if the setting was deleted.
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
    /// The row version of the last change (12 bytes), or nothing below feature level 8.
    #[prost(bytes = "bytes", tag = "2")]
    pub stamp: Bytes,
    /// In the setting of a live import, the periods in which the bucket has had this setting. The oldest period is first.
    #[prost(message, repeated, tag = "3")]
    pub imports: Vec<ImportPeriod>,
}

/// A period in which clients saw objects that had no rows yet.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ImportPeriod {
    /// The first moment of the period.
    #[prost(uint64, tag = "1")]
    pub began_ms: u64,
    /// The first moment after the period, unless the import is unfinished.
    #[prost(uint64, optional, tag = "2")]
    pub ended_ms: Option<u64>,
}

impl BucketSettingRow {
    /// The time of the last change, if the stamp has a time.
    #[must_use]
    pub fn changed_ms(&self) -> Option<u64> {
        Some(
            cairn_model::RowVersion::from_bytes(&self.stamp)?
                .timed()?
                .time_ms,
        )
    }
}

impl BucketSettingKey {
    /// The setting that a bucket has during a live import.
    #[must_use]
    pub const fn of_import(bucket: u64) -> Self {
        Self { bucket, kind: 14 }
    }

    /// The start of all keys of a bucket's settings.
    #[must_use]
    pub fn keys_of(bucket: u64) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        prefix.extend_from_slice(&bucket.to_be_bytes());
        prefix
    }
}

key_kind!(0x23: BucketSettingKey { bucket: Fixed, kind: Fixed } => BucketSettingRow);

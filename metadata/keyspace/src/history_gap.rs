//! `0x39` (bucket, slot) -> the periods of the past that may lack a removed version. `0x3a` -> how far these rows cover
//! the removals from before feature level 28.

use bytes::Bytes;

use super::KeyKind;
use super::encoding::key_kind;

/// A share of the gaps of a bucket. The first folder in an S3 key determines its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryGapsKey {
    /// Bucket id.
    pub bucket: u64,
    /// The number of the slot.
    pub slot: u32,
}

/// The row whose gaps apply to every bucket. No bucket has the ID 0.
pub const STORE_GAPS: HistoryGapsKey = HistoryGapsKey { bucket: 0, slot: 0 };

impl HistoryGapsKey {
    /// The start of all slots of a bucket.
    #[must_use]
    pub fn slots_of(bucket: u64) -> Vec<u8> {
        [&[Self::PREFIX][..], &bucket.to_be_bytes()].concat()
    }
}

/// The gaps of one slot.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct HistoryGapsRow {
    /// No gap contains another gap.
    #[prost(message, repeated, tag = "1")]
    pub gaps: Vec<HistoryGap>,
}

/// A period in which a key, or any key in a folder, may have had a current version that is gone.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct HistoryGap {
    /// A hash for each component of the key or folder. An empty path stands for all keys of the slot.
    #[prost(fixed32, repeated, tag = "1")]
    pub path: Vec<u32>,
    /// The first millisecond of the period.
    #[prost(uint64, tag = "2")]
    pub from_ms: u64,
    /// The first millisecond after the period.
    #[prost(uint64, tag = "3")]
    pub until_ms: u64,
}

key_kind!(0x39: HistoryGapsKey { bucket: Fixed, slot: Fixed } => HistoryGapsRow);

/// The key of the only [`HistorySeedRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistorySeedKey;

/// What an upgraded store knows about earlier removals. There is no row if the store knows all of them.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct HistorySeedRow {
    /// The position of the last change that was read, or nothing at the start.
    #[prost(bytes = "bytes", tag = "1")]
    pub read: Bytes,
    /// The position of the last change before the upgrade, or nothing once it has been read.
    #[prost(bytes = "bytes", tag = "2")]
    pub last: Bytes,
    /// When the store reached feature level 28.
    #[prost(uint64, tag = "3")]
    pub upgraded_ms: u64,
    /// The change log had lost the changes up to this time.
    #[prost(uint64, tag = "4")]
    pub trimmed_ms: u64,
}

impl HistorySeedRow {
    /// Whether changes remain to be read.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        !self.last.is_empty()
    }

    /// The time from which the gaps of all buckets are known.
    #[must_use]
    pub fn known_from_ms(&self) -> u64 {
        if self.is_pending() {
            self.upgraded_ms
        } else {
            self.trimmed_ms
        }
    }
}

key_kind!(0x3a: HistorySeedKey => HistorySeedRow);

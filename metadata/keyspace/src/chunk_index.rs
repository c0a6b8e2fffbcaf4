//! Rows that follow from the chunk rows, so that moves and the state of a repair need not read all of those. They are
//! written in the same entry as the row of a chunk.
//!
//! - `0x58` (incarnation, chunk): one for each chunk row. Disks list their shards in the same order, and the key alone
//!   gives the partition.
//! - `0x59` (pool, partition, coding, missing shards, suspect) -> the number and the size of such live chunks.
//! - `0x5a` -> how far the chunks of an older store have been added to both.

use bytes::Bytes;
use cairn_model::frame_index::FrameIndex;
use cairn_model::{ChunkId, Coding, Incarnation};

use super::chunk::{ChunkKey, ChunkRow, ChunkState};
use super::encoding::key_kind;
use super::{KeyKind, Present};

/// A chunk, found by its current incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IncarnationKey {
    /// The incarnation. Two chunks share one only if a backup was restored twice.
    pub incarnation: Incarnation,
    /// The chunk.
    pub chunk: ChunkId,
}

impl IncarnationKey {
    /// The key for a chunk row, or `None` if the row is malformed.
    #[must_use]
    pub fn of(chunk: ChunkId, row: &ChunkRow) -> Option<Self> {
        let incarnation = Incarnation::from_bytes(&row.incarnation)?;
        Some(Self { incarnation, chunk })
    }

    /// A position before all keys of an incarnation, and after those of earlier ones.
    #[must_use]
    pub fn before(incarnation: Incarnation) -> Vec<u8> {
        [&[Self::PREFIX][..], &incarnation.to_bytes()].concat()
    }
}

key_kind!(0x58: IncarnationKey { incarnation: Fixed, chunk: Fixed } => Present);

/// The live chunks of a partition that have the same protection, whichever disks fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TotalKey {
    /// The pool of the partition.
    pub pool: u8,
    /// The partition.
    pub partition: u32,
    /// The number of data shards.
    pub data: u8,
    /// The number of parity shards.
    pub parity: u8,
    /// Bit n is set if the rows list shard n as missing.
    pub missing: u32,
    /// How many of the missing shards were found on other disks.
    pub elsewhere: u8,
    /// Whether the chunks are suspect.
    pub suspect: bool,
}

/// The number and the size of some chunks.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct TotalRow {
    /// Their number.
    #[prost(uint64, tag = "1")]
    pub chunks: u64,
    /// The sum of their lengths.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// The sum of the lengths of one shard of each.
    #[prost(uint64, tag = "3")]
    pub shard_bytes: u64,
    /// By how much compression has shortened them.
    #[prost(uint64, tag = "4")]
    pub saved_bytes: u64,
}

impl TotalRow {
    /// The total of one chunk.
    #[must_use]
    pub fn of_one(coding: Coding, frames: FrameIndex<'_>) -> Self {
        Self {
            chunks: 1,
            bytes: frames.length,
            shard_bytes: coding.shard_len(frames.stored_len()),
            saved_bytes: frames.length.saturating_sub(frames.stored_len()),
        }
    }

    /// The total with the chunks of `other`.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            chunks: self.chunks.saturating_add(other.chunks),
            bytes: self.bytes.saturating_add(other.bytes),
            shard_bytes: self.shard_bytes.saturating_add(other.shard_bytes),
            saved_bytes: self.saved_bytes.saturating_add(other.saved_bytes),
        }
    }

    /// The total without the chunks of `other`. No decision about deletion depends on a total, so a wrong one does not
    /// stop the voter. The metadata audit reports it.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self {
            chunks: self.chunks.saturating_sub(other.chunks),
            bytes: self.bytes.saturating_sub(other.bytes),
            shard_bytes: self.shard_bytes.saturating_sub(other.shard_bytes),
            saved_bytes: self.saved_bytes.saturating_sub(other.saved_bytes),
        }
    }
}

/// A total together with its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkTotal {
    /// What the chunks have in common.
    pub key: TotalKey,
    /// Their number and size.
    pub row: TotalRow,
}

impl ChunkTotal {
    /// What one chunk adds to the totals if there are `2^bits` partitions. Only a live chunk adds anything.
    #[must_use]
    pub fn of(chunk: &ChunkRow, bits: u32) -> Option<Self> {
        if chunk.state() != ChunkState::Live {
            return None;
        }
        let coding = chunk.coding?.read()?;
        let (data, parity, ..) = coding.parts();
        let shards = chunk.missing.iter().map(|missing| missing.shard);
        let bits_of_shards = shards.filter_map(|shard| 1_u32.checked_shl(shard));
        let found = chunk.missing.iter().filter(|one| !one.found.is_empty());
        let incarnation = Incarnation::from_bytes(&chunk.incarnation)?;
        let key = TotalKey {
            pool: incarnation.pool(),
            partition: incarnation.partition_number(bits),
            data,
            parity,
            missing: bits_of_shards.fold(0, |all, bit| all | bit),
            elsewhere: u8::try_from(found.count()).ok()?,
            suspect: chunk.suspect,
        };
        let row = TotalRow::of_one(coding, chunk.frames());
        Some(Self { key, row })
    }
}

key_kind!(0x59: TotalKey {
    pool: Fixed,
    partition: Fixed,
    missing: Fixed,
    data: Fixed,
    parity: Fixed,
    elsewhere: Fixed,
    suspect: Fixed,
} => TotalRow);

/// The key of [`IndexingRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexingKey;

/// How far the chunks of an older store have been indexed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct IndexingRow {
    /// The encoded [`ChunkKey`] up to which they are. Empty at first.
    #[prost(bytes = "bytes", tag = "1")]
    pub reached: Bytes,
}

impl IndexingRow {
    /// Whether a chunk is in the index and in the totals, if it has a row.
    #[must_use]
    pub fn covers(&self, chunk: ChunkId) -> bool {
        ChunkKey(chunk).encode() <= self.reached
    }
}

key_kind!(0x5a: IndexingKey => IndexingRow);

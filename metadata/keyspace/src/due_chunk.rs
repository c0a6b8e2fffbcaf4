//! The chunks that are *due*: they lack the coding of a storage class that uses them, although their own coding is not
//! given up. The totals of the partitions cannot show that. These rows follow from the chunk rows, and are written in the
//! same entry.
//!
//! - `0x5f` (incarnation, chunk): one for each such chunk.
//! - `0x63` (class, the key of a total) -> the part of that total which waits for the coding of the class.

use cairn_model::ChunkId;

use super::Present;
use super::chunk::{ChunkRow, ChunkState};
use super::chunk_index::{ChunkTotal, IncarnationKey, TotalKey, TotalRow};
use super::encoding::key_kind;

/// A chunk that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueChunkKey(pub IncarnationKey);

impl DueChunkKey {
    /// The key for a chunk row, if the chunk is live and due.
    #[must_use]
    pub fn of(chunk: ChunkId, row: &ChunkRow) -> Option<Self> {
        if row.due_class.is_empty() || row.state() != ChunkState::Live {
            return None;
        }
        IncarnationKey::of(chunk, row).map(Self)
    }
}

key_kind!(0x5f: DueChunkKey(Nested) => Present);

/// The chunks of a total that wait for the same class.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueTotalKey {
    /// The storage class.
    pub class: String,
    /// The total that counts these chunks too.
    pub total: TotalKey,
}

impl DueTotalKey {
    /// What one chunk adds to these totals if there are `2^bits` partitions.
    #[must_use]
    pub fn of(chunk: &ChunkRow, bits: u32) -> Option<(Self, TotalRow)> {
        if chunk.due_class.is_empty() {
            return None;
        }
        let ChunkTotal { key: total, row } = ChunkTotal::of(chunk, bits)?;
        let class = chunk.due_class.clone();
        Some((Self { class, total }, row))
    }
}

key_kind!(0x63: DueTotalKey { class: Escaped, total: Nested } => TotalRow);

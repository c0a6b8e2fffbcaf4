//! The chunks that are *due*: they lack the coding of a storage class that uses them, although their own coding is not
//! given up. The totals of the partitions cannot show that. These rows follow from the chunk rows, and are written in the
//! same entry.
//!
//! - `0x5f` (incarnation, chunk): one for each such chunk.
//! - `0x63` (class, the key of a total) -> the part of that total which waits for the coding of the class.

use cairn_model::ChunkId;

use super::chunk::{ChunkRow, ChunkState};
use super::chunk_index::{ChunkTotal, IncarnationKey, TotalKey, TotalRow};
use super::{KeyKind, Present, read_escaped, write_escaped};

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

impl KeyKind for DueChunkKey {
    const PREFIX: u8 = 0x5f;
    type Row = Present;

    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        IncarnationKey::read(fields).map(Self)
    }
}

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

impl KeyKind for DueTotalKey {
    const PREFIX: u8 = 0x63;
    type Row = TotalRow;

    fn write(&self, out: &mut Vec<u8>) {
        write_escaped(self.class.as_bytes(), out);
        self.total.write(out);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (class, rest) = read_escaped(fields)?;
        Some(Self {
            class: String::from_utf8(class).ok()?,
            total: TotalKey::read(rest)?,
        })
    }
}

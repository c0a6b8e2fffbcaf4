//! An index of the chunks that need a repair. All keys follow from the row of a chunk and are
//! written in the same entry as the row.
//!
//! - `0x55` (shards to spare, chunk): one for each chunk that is suspect or misses shards. Chunks
//!   that can lose the fewest further shards come first.
//! - `0x56` (shard, place, chunk): one for each missing shard. A move looks here before it ends.
//! - `0x57` (disk, chunk): one for each disk that a missing shard names. The removal of a disk
//!   looks here.

use std::collections::BTreeSet;
use std::ops::Bound;

use cairn_model::{ChunkId, Incarnation};

use super::chunk::{ChunkRow, ChunkState};
use super::encoding::key_kind;
use super::{KeyKind, Present};

/// A chunk that needs a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RepairKey {
    /// How many more shards the chunk can lose. A suspect chunk counts as if one more were missing.
    pub spare: u8,
    /// The chunk.
    pub chunk: ChunkId,
}

/// A missing shard, found by its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissingSlotKey {
    /// The number of the shard, which is also that of its slot.
    pub shard: u8,
    /// The upper 32 bits of the placement hash. They determine the partition, however many there
    /// are.
    pub place: u32,
    /// The chunk.
    pub chunk: ChunkId,
}

/// A missing shard, found by a disk that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissingDiskKey {
    /// The disk where the shard belongs, or where it was found.
    pub disk: [u8; 16],
    /// The chunk.
    pub chunk: ChunkId,
}

/// A key of the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MissingKey {
    /// `0x55`
    Chunk(RepairKey),
    /// `0x56`
    Slot(MissingSlotKey),
    /// `0x57`
    Disk(MissingDiskKey),
}

/// The index keys of a chunk. Only a Live chunk has any, since others are not repaired.
#[must_use]
pub fn index_keys(chunk: ChunkId, row: &ChunkRow) -> BTreeSet<MissingKey> {
    let mut keys = BTreeSet::new();
    if row.state() != ChunkState::Live || (row.missing.is_empty() && !row.suspect) {
        return keys;
    }
    let parity = row.coding.map_or(0, |coding| coding.parity);
    let missing = u32::try_from(row.missing.len()).unwrap_or(u32::MAX);
    let missing = missing.saturating_add(u32::from(row.suspect));
    let spare = u8::try_from(parity.saturating_sub(missing)).unwrap_or(u8::MAX);
    keys.insert(MissingKey::Chunk(RepairKey { spare, chunk }));
    let place = Incarnation::from_bytes(&row.incarnation).map(|stamp| stamp.partition(32));
    for missing in &row.missing {
        if let (Ok(shard), Some(place)) = (u8::try_from(missing.shard), place) {
            keys.insert(MissingKey::Slot(MissingSlotKey {
                shard,
                place,
                chunk,
            }));
        }
        for disk in [&missing.disk, &missing.found] {
            if let Ok(disk) = disk.as_ref().try_into() {
                keys.insert(MissingKey::Disk(MissingDiskKey { disk, chunk }));
            }
        }
    }
    keys
}

impl MissingSlotKey {
    /// The range of keys for one slot of a partition, of which there are `2^bits`. It has the keys of the
    /// partitions with the same place in other pools too.
    #[must_use]
    pub fn of(partition: u32, bits: u32, shard: u8) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
        let key = |place: u32| {
            let mut key = vec![Self::PREFIX, shard];
            key.extend_from_slice(&place.to_be_bytes());
            key
        };
        let partition = cairn_model::incarnation::index_of(partition);
        let shift = 32 - bits.clamp(1, 32);
        let from = Bound::Included(key(partition << shift));
        let next = (partition + 1).checked_mul(1 << shift);
        let to = match (next, shard.checked_add(1)) {
            (Some(next), _) => Bound::Excluded(key(next)),
            (None, Some(shard)) => Bound::Excluded(vec![Self::PREFIX, shard]),
            (None, None) => Bound::Excluded(vec![Self::PREFIX + 1]),
        };
        (from, to)
    }
}

impl MissingDiskKey {
    /// The start of all keys of a disk.
    #[must_use]
    pub fn of(disk: &[u8]) -> Vec<u8> {
        [&[Self::PREFIX], disk].concat()
    }
}

key_kind!(0x55: RepairKey { spare: Fixed, chunk: Fixed } => Present);

key_kind!(0x56: MissingSlotKey { shard: Fixed, place: Fixed, chunk: Fixed } => Present);

key_kind!(0x57: MissingDiskKey { disk: Fixed, chunk: Fixed } => Present);

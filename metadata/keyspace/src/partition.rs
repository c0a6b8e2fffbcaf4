//! `0x04` partition -> the disks of its slots, and the disks on which they were written before.

use bytes::Bytes;

use super::encoding::key_kind;

/// The [number](cairn_model::incarnation::partition_number) of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionKey(pub u32);

/// One row of the partition table.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PartitionRow {
    /// Rises with every change of the row.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The disk of each slot (16 bytes).
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub current: Vec<Bytes>,
    /// The disk to which each slot moves, or nothing if it does not move.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub next: Vec<Bytes>,
    /// For each moving slot, the newest session when its move began. Missing entries are 0.
    #[prost(uint64, repeated, tag = "4")]
    pub gates: Vec<u64>,
    /// The disks on which slots were written before, the oldest first.
    #[prost(message, repeated, tag = "5")]
    pub past: Vec<PastDisk>,
    /// The first epoch for which `past` is complete.
    #[prost(uint64, tag = "6")]
    pub told_from: u64,
    /// How far the moves have come, for those slots of which the leader has said so.
    #[prost(message, repeated, tag = "7")]
    pub progress: Vec<SlotProgress>,
    /// The disks from which the shards of a slot may be deleted, because the slot has left them.
    #[prost(message, repeated, tag = "8")]
    pub releases: Vec<ReleasedDisk>,
}

/// How far the shards of a moving slot have been copied.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SlotProgress {
    /// The slot.
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    /// An incarnation (16 bytes). The shards of all earlier ones are on the next disk.
    #[prost(bytes = "bytes", tag = "2")]
    pub position: Bytes,
    /// The bytes of these shards.
    #[prost(uint64, tag = "3")]
    pub copied: u64,
}

/// A disk that still has shards of a slot which has left it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReleasedDisk {
    /// The slot.
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    /// The disk (16 bytes).
    #[prost(bytes = "bytes", tag = "2")]
    pub disk: Bytes,
    /// The epoch of the row when the release began.
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
}

/// A disk on which a slot was written before.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PastDisk {
    /// The first epoch at which the slot was written on another disk.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The slot.
    #[prost(uint32, tag = "2")]
    pub slot: u32,
    /// The disk (16 bytes).
    #[prost(bytes = "bytes", tag = "3")]
    pub disk: Bytes,
    /// The entry is kept until this session and all older ones have ended. It is the newest session
    /// when the slot's disk changed or, after a move, when the move ended.
    #[prost(uint64, tag = "4")]
    pub session: u64,
}

impl PartitionRow {
    /// The disk the slot is moving to.
    #[must_use]
    pub fn next_of(&self, slot: usize) -> Option<&Bytes> {
        self.next.get(slot).filter(|disk| !disk.is_empty())
    }

    /// The disk on which new shards of a slot are written.
    #[must_use]
    pub fn write_disk(&self, slot: usize) -> Option<&Bytes> {
        self.next_of(slot).or_else(|| self.current.get(slot))
    }

    /// The disk on which a slot was written at an epoch, or `None` if the row no longer tells.
    #[must_use]
    pub fn write_disk_at(&self, slot: usize, epoch: u64) -> Option<&Bytes> {
        if !(self.told_from.max(1)..=self.epoch).contains(&epoch) {
            return None;
        }
        let left = self
            .past
            .iter()
            .find(|past| past.epoch > epoch && usize::try_from(past.slot) == Ok(slot));
        left.map(|past| &past.disk)
            .or_else(|| self.write_disk(slot))
    }

    /// The newest session when the move of a slot began.
    #[must_use]
    pub fn gate(&self, slot: usize) -> u64 {
        self.gates.get(slot).copied().unwrap_or(0)
    }

    /// Every disk of a slot, and every disk to which one moves.
    pub fn disks(&self) -> impl Iterator<Item = &Bytes> {
        let next = self.next.iter().filter(|disk| !disk.is_empty());
        self.current.iter().chain(next)
    }
}

key_kind!(0x04: PartitionKey(Fixed) => PartitionRow);

//! The interface for stray shards: those that are on another disk than their slot, because it has moved.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{DiskId, Incarnation, limits};

use crate::{ShardError, ShardFound};

/// The slot that one disk has in each partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskSlots {
    /// The pools whose tables follow each other in `slots`.
    pub(crate) pools: Bytes,
    pub(crate) slots: Bytes,
}

impl DiskSlots {
    const NONE: u8 = u8::MAX;

    /// Takes one item for each partition of pool 0. `None` if their number is not that of a partition table.
    pub fn new(slots: impl IntoIterator<Item = Option<u8>>) -> Option<Self> {
        Self::of_pools(vec![0], slots)
    }

    /// As [`DiskSlots::new`], for the tables of several pools.
    pub fn of_pools(pools: Vec<u8>, slots: impl IntoIterator<Item = Option<u8>>) -> Option<Self> {
        let bytes = slots.into_iter().map(|slot| slot.unwrap_or(Self::NONE));
        Self::from_bytes(pools.into(), bytes.collect())
    }

    pub(crate) fn from_bytes(mut pools: Bytes, slots: Bytes) -> Option<Self> {
        if pools.is_empty() {
            pools = Bytes::from_static(&[0]);
        }
        let partitions = slots.len() / pools.len();
        let is_valid = slots.len().is_multiple_of(pools.len())
            && partitions.is_power_of_two()
            && (2..=1 << limits::PARTITION_BITS_MAX).contains(&partitions);
        is_valid.then_some(Self { pools, slots })
    }

    /// Whether this shard belongs on the disk. One of an unknown pool is no stray: it is an orphan, or its pool is new.
    #[must_use]
    pub fn has(&self, incarnation: Incarnation, shard: u8) -> bool {
        let partitions = self.slots.len() / self.pools.len();
        let mut tables = self.pools.iter().zip(self.slots.chunks(partitions));
        let Some((_, table)) = tables.find(|(pool, _)| **pool == incarnation.pool()) else {
            return true;
        };
        let index = usize::try_from(incarnation.partition(partitions.ilog2()));
        index.is_ok_and(|index| table.get(index) == Some(&shard))
    }
}

/// Some of the stray shards of a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StrayPage {
    /// At most `limits::RPC_STRAYS_MAX` shards. There may be none although more follow.
    pub shards: Vec<ShardFound>,
    /// The position after which the next page begins. `None` at the end of the disk.
    pub next: Option<(Incarnation, u8)>,
}

/// A shard that a committed release names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReleasedShard {
    /// The shard.
    pub shard: ShardFound,
    /// The epoch that the row of its partition had when the caller read the release there.
    pub epoch: u64,
}

/// Frees the room of moved slots on the disks of one node. Only the metadata leader uses this.
#[boxed]
pub trait ShardRelease: Send + Sync + std::fmt::Debug {
    /// Lists the shards after `after` that are not in `slots`, ordered by (incarnation, shard).
    ///
    /// # Errors
    /// `NotMine`, `Failed`, `Unavailable`.
    async fn strays(
        &self,
        disk: DiskId,
        slots: DiskSlots,
        after: Option<(Incarnation, u8)>,
    ) -> Result<StrayPage, ShardError>;

    /// Returns those of at most `limits::RPC_STRAYS_MAX` shards that the disk has.
    ///
    /// # Errors
    /// `NotMine`, `Failed`, `Unavailable`.
    async fn find(
        &self,
        disk: DiskId,
        shards: Vec<ShardFound>,
    ) -> Result<Vec<ShardFound>, ShardError>;

    /// Durably deletes at most `limits::RPC_STRAYS_MAX` shards, and no others of their incarnations.
    ///
    /// # Errors
    /// Nothing is deleted unless the node knows exactly this generation and these epochs:
    /// `StaleEpoch` if it has heard of a newer row, and `Unavailable` if it has yet to read the
    /// rows. For other errors see [`ShardService::delete`](crate::ShardService::delete).
    async fn release(
        &self,
        disk: DiskId,
        generation: u16,
        shards: Vec<ReleasedShard>,
    ) -> Result<(), ShardError>;
}

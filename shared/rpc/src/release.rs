//! The interface for stray shards: those that are on another disk than their slot, because it has moved.

use async_trait::async_trait;
use bytes::Bytes;
use cairn_model::{DiskId, Incarnation, limits};

use crate::{ShardError, ShardFound};

/// The slot that one disk has in each partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskSlots(Bytes);

impl DiskSlots {
    const NONE: u8 = u8::MAX;

    /// Takes one item for each partition. `None` if their number is not that of a partition table.
    pub fn new(slots: impl IntoIterator<Item = Option<u8>>) -> Option<Self> {
        let bytes = slots.into_iter().map(|slot| slot.unwrap_or(Self::NONE));
        Self::from_bytes(bytes.collect())
    }

    pub(crate) fn from_bytes(bytes: Bytes) -> Option<Self> {
        let partitions = 2..=1 << limits::PARTITION_BITS_MAX;
        let is_valid = bytes.len().is_power_of_two() && partitions.contains(&bytes.len());
        is_valid.then_some(Self(bytes))
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        self.0.clone()
    }

    /// Whether this shard belongs on the disk.
    #[must_use]
    pub fn has(&self, incarnation: Incarnation, shard: u8) -> bool {
        let partition = incarnation.partition(self.0.len().ilog2());
        let slot = usize::try_from(partition)
            .ok()
            .and_then(|at| self.0.get(at));
        slot == Some(&shard)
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
#[async_trait]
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

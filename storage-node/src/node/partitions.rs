//! The part of the partition table that a node needs: the epoch of each partition, and which of the
//! node's own disks its row names.
//!
//! ```text
//!   caller's epoch     older than the known one ─► StaleEpoch; the caller refreshes its view
//!                      the same                 ─► served; writes only on a disk that the row names
//!                      newer, or row unknown    ─► served; the node requests an update
//! ```
//!
//! The table is kept in memory only. A node that has just started accepts any epoch. That is safe,
//! because the metadata checks the epoch of each chunk when it is committed.

use std::collections::BTreeMap;
use std::sync::RwLock;

use cairn_model::incarnation::{index_of, partition_number, pool_of};
use cairn_model::{DiskId, Incarnation, limits};
use cairn_rpc::{ReleasedShard, ShardError};
use cairn_world::{read_lock, write_lock};
use tokio::sync::Notify;

/// Rows of the partition table, all or some, as one metadata response returned them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionUpdate {
    /// The generation of the cluster. A restore from a backup increments it and may set epochs
    /// back.
    pub generation: u16,
    /// The binary logarithm of the number of partitions.
    pub bits: u32,
    /// The rows.
    pub rows: Vec<RowUpdate>,
}

/// One row of the partition table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowUpdate {
    /// The [number](partition_number) of the partition.
    pub partition: u32,
    /// The epoch of the row.
    pub epoch: u64,
    /// All disks that the row names as current or next.
    pub disks: Vec<DiskId>,
}

/// Whether a call reads or writes a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

#[derive(Clone, Debug, Default)]
struct Row {
    epoch: u64,
    /// The node's own disks among those that the row names.
    own: Vec<DiskId>,
}

#[derive(Debug, Default)]
struct Known {
    generation: u16,
    /// 0 while the table is unknown.
    bits: u32,
    /// By the numbers of the partitions. The rows of a dropped pool stay: if its number is used again, the epochs are higher.
    rows: BTreeMap<u32, Row>,
    /// The highest epoch of a call that was newer than the node's row.
    wanted: Option<u64>,
}

impl Known {
    fn row(&self, incarnation: Incarnation) -> Option<&Row> {
        if self.bits == 0 {
            return None;
        }
        self.rows.get(&incarnation.partition_number(self.bits))
    }

    /// Grows the table to `2^bits` partitions. The row of a partition is copied to all partitions
    /// into which it is split.
    fn widen(&mut self, bits: u32) {
        let more = bits - self.bits;
        for (number, row) in std::mem::take(&mut self.rows) {
            let first = partition_number(pool_of(number), index_of(number) << more);
            let children = first..first + (1 << more);
            self.rows.extend(children.map(|child| (child, row.clone())));
        }
        self.bits = bits;
    }
}

/// The partition table as far as the node knows it.
#[derive(Debug)]
pub(super) struct Partitions {
    known: RwLock<Known>,
    update_needed: Notify,
}

impl Default for Partitions {
    /// An empty table, which requests an update at once.
    fn default() -> Self {
        let known = Known {
            wanted: Some(0),
            ..Known::default()
        };
        let update_needed = Notify::new();
        update_needed.notify_one();
        Self {
            known: RwLock::new(known),
            update_needed,
        }
    }
}

impl Partitions {
    /// Applies an update. Rows that are older than the known ones are ignored. Any earlier request
    /// for an update counts as answered.
    pub(super) fn learn(
        &self,
        update: &PartitionUpdate,
        is_own: impl Fn(DiskId) -> bool,
    ) -> Result<(), ShardError> {
        let in_bounds = (1..=limits::PARTITION_BITS_MAX).contains(&update.bits);
        if !in_bounds
            || update
                .rows
                .iter()
                .any(|row| index_of(row.partition) >> update.bits > 0)
        {
            return Err(ShardError::Refused("the partition table is invalid"));
        }
        let mut known = write_lock(&self.known);
        if update.generation > known.generation {
            *known = Known {
                generation: update.generation,
                ..Known::default()
            };
        }
        known.wanted = None;
        if update.generation < known.generation || update.bits < known.bits {
            return Ok(());
        }
        if update.bits > known.bits {
            known.widen(update.bits);
        }
        for row in &update.rows {
            if known
                .rows
                .get(&row.partition)
                .is_none_or(|known| known.epoch <= row.epoch)
            {
                let own = row.disks.iter().copied().filter(|disk| is_own(*disk));
                let learned = Row {
                    epoch: row.epoch,
                    own: own.collect(),
                };
                known.rows.insert(row.partition, learned);
            }
        }
        Ok(())
    }

    /// Checks whether a call with this epoch may use one of the node's disks.
    pub(super) fn check(
        &self,
        disk: DiskId,
        incarnation: Incarnation,
        epoch: u64,
        access: Access,
    ) -> Result<(), ShardError> {
        let known = read_lock(&self.known);
        let newer = match known.row(incarnation) {
            Some(row) if epoch < row.epoch => {
                let current = row.epoch;
                return Err(ShardError::StaleEpoch { current });
            }
            Some(row) if epoch == row.epoch => {
                if access == Access::Write && !row.own.contains(&disk) {
                    return Err(ShardError::Refused(
                        "the partition is not placed on this disk",
                    ));
                }
                return Ok(());
            }
            _ => known.wanted.is_none_or(|wanted| wanted < epoch),
        };
        drop(known);
        if newer {
            self.want(epoch);
        }
        Ok(())
    }

    /// Checks that the rows of these shards are the ones in which the caller has seen their releases. `ordered` is the
    /// highest epoch at which a rebuild has been ordered: a row that has changed since the last update may have any
    /// epoch up to that.
    pub(super) fn check_release(
        &self,
        generation: u16,
        shards: &[ReleasedShard],
        ordered: u64,
    ) -> Result<(), ShardError> {
        let known = read_lock(&self.known);
        let newest = known.rows.values().map(|row| row.epoch).max();
        let mut is_behind = known.generation != generation || newest < Some(ordered);
        for one in shards {
            match known.row(one.shard.incarnation).map(|row| row.epoch) {
                Some(current) if current > one.epoch => {
                    return Err(ShardError::StaleEpoch { current });
                }
                current => is_behind |= current != Some(one.epoch),
            }
        }
        drop(known);
        if is_behind {
            self.want(ordered);
            let why = "the node has yet to read the partition table";
            return Err(ShardError::Unavailable(why.to_owned()));
        }
        Ok(())
    }

    pub(super) fn want(&self, epoch: u64) {
        let mut known = write_lock(&self.known);
        known.wanted = known.wanted.max(Some(epoch));
        self.update_needed.notify_one();
    }

    /// Returns the highest epoch that a caller has used since the last update and that the node
    /// does not know, or `None` if no update is needed.
    pub(super) fn wanted(&self) -> Option<u64> {
        let known = read_lock(&self.known);
        known.wanted
    }

    /// Waits until an update is needed.
    pub(super) async fn until_needed(&self) -> u64 {
        loop {
            // Registered before the check, so that a request in between is not missed.
            let notified = self.update_needed.notified();
            if let Some(epoch) = self.wanted() {
                return epoch;
            }
            notified.await;
        }
    }
}

#[cfg(test)]
mod tests;

//! The partition table. It says which disk holds which shard of a chunk.

use std::collections::BTreeSet;

use cairn_model::{DiskId, Incarnation, limits};

use crate::plan::Move;

/// The place of one shard for all chunks of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Slot {
    /// The disk that holds the shard.
    pub current: DiskId,
    /// The disk that the shard is moving to.
    pub next: Option<DiskId>,
}

impl Slot {
    /// A slot without a move.
    #[must_use]
    pub fn at(current: DiskId) -> Self {
        Self {
            current,
            next: None,
        }
    }

    /// The disk for new shards. During a move that is only `next`. Otherwise the pass that allows
    /// the cut-over could miss them.
    #[must_use]
    pub fn write_disk(self) -> DiskId {
        self.next.unwrap_or(self.current)
    }

    /// The disks that can hold a shard. During a move these are both disks, beginning with the
    /// older one. Deletes go to all of them.
    pub fn read_disks(self) -> impl Iterator<Item = DiskId> {
        std::iter::once(self.current).chain(self.next)
    }
}

/// One partition, with a slot per shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRow {
    /// The epoch of the table when this row last changed.
    pub epoch: u64,
    /// Slot i holds shard i. Copies (k = 1) use the first m + 1 slots.
    pub slots: Vec<Slot>,
}

impl PartitionRow {
    /// All disks of the row, including targets of moves.
    pub fn disks(&self) -> impl Iterator<Item = DiskId> {
        self.slots.iter().flat_map(|slot| slot.read_disks())
    }
}

/// A table, or a change to one, that breaks its rules. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// The number of bits is not between 1 and [`limits::PARTITION_BITS_MAX`], or there is not one
    /// row per partition.
    #[error("{rows} rows do not match 2^{bits} partitions, or the number of bits is out of bounds")]
    Rows {
        /// Number of rows given.
        rows: usize,
        /// Number of bits given.
        bits: u32,
    },
    /// A row has no slots, too many, or not as many as the others.
    #[error("partition {0} has an invalid number of slots")]
    Slots(u32),
    /// A row has the same disk twice. That disk would hold two shards of a chunk.
    #[error("partition {0} has the same disk twice")]
    Repeated(u32),
    /// The table has no such partition or slot.
    #[error("partition {0} has no slot {1}")]
    NoSuchSlot(u32, u8),
    /// The slot is not on the disk where the move begins, is moving already, or is not moving.
    #[error("slot {1} of partition {0} is not in the state that this change requires")]
    State(u32, u8),
}

/// All partitions of a pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionTable {
    epoch: u64,
    bits: u32,
    slots: usize,
    rows: Vec<PartitionRow>,
}

impl PartitionTable {
    /// A table with `2^bits` rows. Its epoch is the highest of `epoch` and the epochs of the rows.
    ///
    /// # Errors
    /// `Rows`, `Slots` or `Repeated`.
    pub fn new(epoch: u64, bits: u32, rows: Vec<PartitionRow>) -> Result<Self, TableError> {
        let in_bounds = (1..=limits::PARTITION_BITS_MAX).contains(&bits);
        if !in_bounds || rows.len() != 1 << bits {
            let rows = rows.len();
            return Err(TableError::Rows { rows, bits });
        }
        let slots = rows.first().map_or(0, |row| row.slots.len());
        for (partition, row) in (0..).zip(&rows) {
            if slots == 0 || slots > limits::SHARDS_MAX as usize || row.slots.len() != slots {
                return Err(TableError::Slots(partition));
            }
            check_distinct(partition, row)?;
        }
        let newest = rows.iter().map(|row| row.epoch).max();
        Ok(Self {
            epoch: epoch.max(newest.unwrap_or(0)),
            bits,
            slots,
            rows,
        })
    }

    /// The epoch of the table. It rises with each change.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The binary logarithm of the number of partitions.
    #[must_use]
    pub fn bits(&self) -> u32 {
        self.bits
    }

    /// Number of slots in each row (k + m of the pool's widest coding).
    #[must_use]
    pub fn slots(&self) -> usize {
        self.slots
    }

    /// The rows in the order of their partitions.
    #[must_use]
    pub fn rows(&self) -> &[PartitionRow] {
        &self.rows
    }

    /// The row of a partition, or `None` if there is no such partition.
    #[must_use]
    pub fn row(&self, partition: u32) -> Option<&PartitionRow> {
        self.rows.get(usize::try_from(partition).ok()?)
    }

    /// The partition of an incarnation, and its row.
    ///
    /// # Panics
    /// Never. A table has a row for each value of its bits.
    #[must_use]
    pub fn row_of(&self, incarnation: Incarnation) -> (u32, &PartitionRow) {
        let partition = incarnation.partition(self.bits);
        let row = self.row(partition);
        (
            partition,
            row.expect("the table has a row for each value of its bits"),
        )
    }

    /// Begins a move by setting the slot's `next`.
    ///
    /// # Errors
    /// `NoSuchSlot`. `State` if the slot is moving or is not on `from`. `Repeated` if the row
    /// already has `to`.
    pub fn begin(&mut self, step: &Move) -> Result<(), TableError> {
        let (partition, slot) = (step.partition, step.slot);
        self.change(partition, slot, |found| {
            let at_rest = *found == Slot::at(step.from);
            at_rest.then_some(Slot {
                current: step.from,
                next: Some(step.to),
            })
        })
    }

    /// Ends a move. `next` becomes `current`. The caller must first have verified all shards of the
    /// partition on `next`.
    ///
    /// # Errors
    /// `NoSuchSlot`. `State` if the slot is not moving.
    pub fn cut_over(&mut self, partition: u32, slot: u8) -> Result<(), TableError> {
        self.change(partition, slot, |found| found.next.map(Slot::at))
    }

    /// Abandons a move because `next` has been declared lost. Shards written only there are lost
    /// with it, and a pass over the partition must restore them on `current`.
    ///
    /// # Errors
    /// `NoSuchSlot`. `State` if the slot is not moving.
    pub fn abandon(&mut self, partition: u32, slot: u8) -> Result<(), TableError> {
        self.change(partition, slot, |found| {
            found.next.map(|_| Slot::at(found.current))
        })
    }

    fn change(
        &mut self,
        partition: u32,
        slot: u8,
        to: impl FnOnce(&Slot) -> Option<Slot>,
    ) -> Result<(), TableError> {
        let missing = TableError::NoSuchSlot(partition, slot);
        let place = usize::try_from(partition).map_err(|_| missing)?;
        let row = self.rows.get_mut(place).ok_or(missing)?;
        let mut changed = row.clone();
        let found = (changed.slots.get_mut(usize::from(slot))).ok_or(missing)?;
        *found = to(found).ok_or(TableError::State(partition, slot))?;
        check_distinct(partition, &changed)?;
        self.epoch += 1;
        changed.epoch = self.epoch;
        *row = changed;
        Ok(())
    }
}

fn check_distinct(partition: u32, row: &PartitionRow) -> Result<(), TableError> {
    let mut seen = BTreeSet::new();
    if row.disks().all(|disk| seen.insert(disk)) {
        Ok(())
    } else {
        Err(TableError::Repeated(partition))
    }
}

#[cfg(test)]
mod tests;

//! A change of the index and its effects on the ledger.

use cairn_model::{ChunkId, Incarnation};
use cairn_store::{Batch, StoreError, View};

use super::rows::{self, Entry, SegmentRow, StateRow, TombstoneRow};
use super::scrub::{self, ScrubRow};
use crate::format::Tombstone;
use crate::volume::ledger::Place;
use crate::volume::txn::Txn;

/// The effect of a change on a segment's counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// A record became live.
    Live(Place),
    /// A record that was not live was recorded as dead.
    Garbage(Place),
    /// A live record became dead.
    Dead(Entry),
    /// A tombstone in this segment is needed.
    TombstoneKept(u64),
    /// A tombstone in this segment is no longer needed.
    TombstoneDropped(u64),
}

/// A change in progress.
pub(crate) struct Edit {
    txn: Txn,
    effects: Vec<Effect>,
}

impl Edit {
    pub(super) fn new(view: Box<dyn View>) -> Self {
        Self {
            txn: Txn::new(view),
            effects: Vec::new(),
        }
    }

    pub(super) fn into_parts(self) -> (Batch, Vec<Effect>) {
        (self.txn.batch, self.effects)
    }

    /// Returns the live record of a shard.
    pub(crate) fn live(
        &self,
        incarnation: Incarnation,
        shard: u8,
    ) -> Result<Option<Entry>, StoreError> {
        let key = rows::live_key(incarnation, shard);
        let value = self.txn.get(&key)?;
        value.map(|value| rows::entry(&key, &value)).transpose()
    }

    /// Returns all live records of an incarnation.
    pub(crate) fn live_of(&self, incarnation: Incarnation) -> Result<Vec<Entry>, StoreError> {
        self.entries(rows::LIVE, incarnation)
    }

    /// Returns all dead records of an incarnation.
    pub(crate) fn dead_of(&self, incarnation: Incarnation) -> Result<Vec<Entry>, StoreError> {
        self.entries(rows::DEAD, incarnation)
    }

    fn entries(&self, kind: u8, incarnation: Incarnation) -> Result<Vec<Entry>, StoreError> {
        let found = self
            .txn
            .rows(&rows::incarnation_prefix(kind, incarnation))?;
        found
            .iter()
            .map(|(key, value)| rows::entry(key, value))
            .collect()
    }

    /// Returns the newest tombstone of an incarnation.
    pub(crate) fn tombstone(
        &self,
        incarnation: Incarnation,
        chunk: ChunkId,
    ) -> Result<Option<TombstoneRow>, StoreError> {
        let key = rows::tombstone_key(incarnation, chunk);
        let value = self.txn.get(&key)?;
        value.map(|value| rows::tombstone(&key, &value)).transpose()
    }

    /// Makes `entry` the live record of its shard. A former record of the shard is dead then.
    pub(crate) fn land(&mut self, entry: &Entry) -> Result<(), StoreError> {
        let shape = &entry.shape;
        if let Some(former) = self.live(shape.incarnation, shape.shard)?
            && former.place != entry.place
        {
            self.make_dead(&former);
        }
        // A place must not be both live and dead, because dead records are punched.
        self.txn.batch.delete(rows::dead_key(entry));
        self.txn.batch.put(
            rows::live_key(shape.incarnation, shape.shard),
            rows::entry_value(entry),
        );
        self.effects.push(Effect::Live(entry.place));
        Ok(())
    }

    /// Records that `entry` is on disk but dead.
    pub(crate) fn add_dead(&mut self, entry: &Entry) -> Result<(), StoreError> {
        let shape = &entry.shape;
        let live = self.live(shape.incarnation, shape.shard)?;
        if live.is_some_and(|live| live.place == entry.place) {
            self.make_dead(entry);
            return Ok(());
        }
        self.txn
            .batch
            .put(rows::dead_key(entry), rows::entry_value(entry));
        self.effects.push(Effect::Garbage(entry.place));
        Ok(())
    }

    /// Records that `entry` is on disk but not live yet. Its space stays reserved.
    pub(crate) fn hold(&mut self, entry: &Entry) {
        self.txn
            .batch
            .put(rows::dead_key(entry), rows::entry_value(entry));
    }

    fn make_dead(&mut self, entry: &Entry) {
        let shape = &entry.shape;
        self.txn
            .batch
            .delete(rows::live_key(shape.incarnation, shape.shard));
        self.txn
            .batch
            .put(rows::dead_key(entry), rows::entry_value(entry));
        self.effects.push(Effect::Dead(*entry));
    }

    /// Applies a durable tombstone in `segment`: older records of the incarnation are dead.
    pub(crate) fn delete(&mut self, tombstone: &Tombstone, segment: u64) -> Result<(), StoreError> {
        for entry in self.live_of(tombstone.incarnation)? {
            if entry.chunk == tombstone.chunk && entry.sequence < tombstone.sequence {
                self.make_dead(&entry);
            }
        }
        let former = self.tombstone(tombstone.incarnation, tombstone.chunk)?;
        if let Some(former) = former {
            if former.sequence > tombstone.sequence {
                return Ok(());
            }
            self.effects.push(Effect::TombstoneDropped(former.segment));
        }
        let row = TombstoneRow {
            incarnation: tombstone.incarnation,
            chunk: tombstone.chunk,
            sequence: tombstone.sequence,
            segment,
        };
        self.txn.batch.put(
            rows::tombstone_key(row.incarnation, row.chunk),
            rows::tombstone_value(&row),
        );
        self.effects.push(Effect::TombstoneKept(segment));
        Ok(())
    }

    /// Removes a dead record after its content is durably gone.
    pub(crate) fn remove_dead(&mut self, entry: &Entry) {
        self.txn.batch.delete(rows::dead_key(entry));
    }

    /// Removes a tombstone that is no longer needed.
    pub(crate) fn remove_tombstone(&mut self, row: &TombstoneRow) {
        self.txn
            .batch
            .delete(rows::tombstone_key(row.incarnation, row.chunk));
        self.effects.push(Effect::TombstoneDropped(row.segment));
    }

    /// Removes the tombstones of an incarnation if it has no dead records left.
    pub(crate) fn remove_unneeded_tombstones(
        &mut self,
        incarnation: Incarnation,
    ) -> Result<(), StoreError> {
        if !self.dead_of(incarnation)?.is_empty() {
            return Ok(());
        }
        let found = self
            .txn
            .rows(&rows::incarnation_prefix(rows::TOMBSTONE, incarnation))?;
        for (key, value) in &found {
            let row = rows::tombstone(key, value)?;
            self.remove_tombstone(&row);
        }
        Ok(())
    }

    pub(crate) fn put_segment(&mut self, number: u64, row: &SegmentRow) {
        self.txn
            .batch
            .put(rows::segment_key(number), rows::segment_value(row));
    }

    pub(crate) fn remove_segment_row(&mut self, number: u64) {
        self.txn.batch.delete(rows::segment_key(number));
    }

    /// Adds a record to the queue of the scrub.
    pub(crate) fn enqueue(&mut self, entry: &Entry) {
        self.txn
            .batch
            .put(scrub::queued_key(entry), rows::entry_value(entry));
    }

    /// Removes a record from the queue of the scrub.
    pub(crate) fn dequeue(&mut self, entry: &Entry) {
        self.txn.batch.delete(scrub::queued_key(entry));
    }

    pub(crate) fn put_scrub(&mut self, row: &ScrubRow) {
        self.txn
            .batch
            .put(scrub::POSITION_KEY, scrub::position_value(row));
    }

    pub(crate) fn put_state(&mut self, row: &StateRow) {
        self.txn.batch.put(rows::STATE_KEY, rows::state_value(row));
    }
}

//! The index of a disk maps (incarnation, shard) to the place of a record. It is a cache in an
//! ordered store and is rebuilt from the segments if it is missing, outdated or damaged.
//!
//! ```text
//!  m                                    state: disk, clean?, next segment, next sequence
//!  s segment                            a sealed segment with complete rows
//!  r incarnation shard                  the live record
//!  d incarnation shard segment unit     a record that is on disk but not live
//!  t incarnation chunk                  the newest tombstone, for as long as a `d` row needs it
//!  p                                    the position of the scrub
//!  q segment unit r incarnation shard   a record that the scrub has yet to verify in this pass
//!  0xff                                 the stamp of the last commit, if the index has a mirror
//! ```
//!
//! After a crash, the store may lack the batches that were committed after it was last persisted.
//! The rows of a segment are committed before its `s` row, so if the `s` row exists, the others do
//! too.

mod edit;
mod rows;
mod scrub;

use std::ops::Bound;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::Incarnation;
use cairn_store::{Batch, OrderedStore, StoreError, prefix_end};
use cairn_world::{Fault, is_shortage, lock};

pub(crate) use edit::{Edit, Effect};
pub(crate) use rows::{Entry, SegmentRow, StateRow, TombstoneRow};
pub(crate) use scrub::{ScrubRow, ScrubStage};

use crate::activity::{Activity, Operation, Running};
use crate::tuning::{CLEAR_ROWS, INDEX_VERIFIED_LEN};

/// A long scan counts as one operation for each of this many rows, so that it does not look like a hang.
const ROWS_PER_OPERATION: u64 = 64;

/// Opens the store of an index. The index is a cache: if its store cannot be opened or cleared, it
/// is discarded and rebuilt from the segments.
pub trait IndexEngine: Send + Sync {
    /// Opens the store, or creates it if it does not exist.
    ///
    /// # Errors
    /// If the store is damaged or in use.
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError>;

    /// Opens a temporary copy of the store, for a disk that is read-only.
    ///
    /// # Errors
    /// The engine cannot make a copy.
    fn open_copy(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        Err(std::io::Error::from(std::io::ErrorKind::ReadOnlyFilesystem).into())
    }

    /// Removes the store, so that the next [`IndexEngine::open`] creates an empty one. It is only
    /// called while the disk is locked and the store is closed.
    ///
    /// # Errors
    /// If the store cannot be removed.
    fn discard(&self) -> Result<(), StoreError>;

    /// Tests whether the SSD of a mirror is mounted. An open store outlives its directory.
    fn check_present(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Does one step of the upkeep of a mirror. Returns the pause before the next step, or `None` without a mirror.
    fn tend(&self, _now: Duration) -> Option<Duration> {
        None
    }

    /// The fault of a mirror that is not in use. This does no I/O.
    fn fault(&self) -> Option<Fault> {
        None
    }
}

/// A store that the caller has opened and owns.
impl<S: OrderedStore + Clone> IndexEngine for S {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        Ok(Arc::new(self.clone()))
    }

    fn discard(&self) -> Result<(), StoreError> {
        Err(StoreError::Failed(
            "the store belongs to the caller and cannot be removed".into(),
        ))
    }
}

/// The index of one disk. Changes are serialised; reads are possible at any time.
pub(crate) struct Index {
    store: Arc<dyn OrderedStore>,
    changes: Mutex<()>,
    activity: Option<Arc<Activity>>,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Index")
    }
}

impl Index {
    pub(crate) fn new(store: Arc<dyn OrderedStore>) -> Self {
        Self {
            store,
            changes: Mutex::new(()),
            activity: None,
        }
    }

    /// Records the operations of the index with those of its disk.
    pub(crate) fn watched_by(self, activity: &Arc<Activity>) -> Self {
        Self {
            activity: Some(Arc::clone(activity)),
            ..self
        }
    }

    fn begin(&self) -> Option<Running<'_>> {
        Some(self.activity.as_ref()?.begin(Operation::Index))
    }

    /// Returns the live record of a shard.
    pub(crate) fn locate(
        &self,
        incarnation: Incarnation,
        shard: u8,
    ) -> Result<Option<Entry>, StoreError> {
        let _running = self.begin();
        let key = rows::live_key(incarnation, shard);
        let value = self.store.view().get(&key)?;
        value.map(|value| rows::entry(&key, &value)).transpose()
    }

    /// Whether the disk has a record of this incarnation, live or not, that no tombstone covers
    /// yet.
    pub(crate) fn needs_tombstone(
        &self,
        incarnation: Incarnation,
        chunk: cairn_model::ChunkId,
    ) -> Result<bool, StoreError> {
        let _running = self.begin();
        let edit = self.look();
        let mut found = edit.live_of(incarnation)?;
        found.extend(edit.dead_of(incarnation)?);
        let shadowed = edit
            .tombstone(incarnation, chunk)?
            .map_or(0, |row| row.sequence);
        Ok(found
            .iter()
            .any(|entry| entry.chunk == chunk && entry.sequence >= shadowed))
    }

    /// The sequence of a tombstone that deletes these shards of an incarnation and keeps its others. `None` if the disk
    /// has none of them, or if it keeps an older shard, which every such tombstone would delete too.
    pub(crate) fn sequence_to_release(
        &self,
        incarnation: Incarnation,
        chunk: cairn_model::ChunkId,
        shards: &[u8],
    ) -> Result<Option<u64>, StoreError> {
        let _running = self.begin();
        let look = self.look();
        let mut live = look.live_of(incarnation)?;
        live.retain(|entry| entry.chunk == chunk);
        let is_released =
            |entry: &Entry| entry.chunk == chunk && shards.contains(&entry.shape.shard);
        if !live.iter().any(is_released) {
            return Ok(None);
        }
        // A scan of the segments would find the dead records again.
        let dead = look.dead_of(incarnation)?;
        let released = live.iter().chain(&dead).filter(|entry| is_released(entry));
        let sequence = released.map(|entry| entry.sequence.saturating_add(1)).max();
        // The record of a rebuild is among the dead ones until it is read back, and may become live at any moment.
        let covered = look
            .tombstone(incarnation, chunk)?
            .map_or(0, |row| row.sequence);
        let is_kept = |entry: &&Entry| {
            entry.chunk == chunk && !is_released(entry) && entry.sequence >= covered
        };
        let mut kept = live.iter().chain(&dead).filter(is_kept);
        Ok(sequence.filter(|sequence| kept.all(|entry| entry.sequence >= *sequence)))
    }

    /// Returns a snapshot for reading several rows consistently.
    pub(crate) fn look(&self) -> Edit {
        Edit::new(self.store.view())
    }

    /// Returns the state row.
    pub(crate) fn state(&self) -> Result<Option<StateRow>, StoreError> {
        let value = self.store.view().get(rows::STATE_KEY)?;
        Ok(value.and_then(|value| rows::state(&value)))
    }

    /// Returns the row of a segment if it is sealed.
    pub(crate) fn segment(&self, number: u64) -> Result<Option<SegmentRow>, StoreError> {
        let key = rows::segment_key(number);
        let value = self.store.view().get(&key)?;
        Ok(value.and_then(|value| Some(rows::segment(&key, &value)?.1)))
    }

    /// Verifies the files of the index, so that damage leads to a rebuild now and not to a failure of the disk later. A
    /// large index is verified only after a crash or a failure, when the recovery reads all its rows anyway.
    pub(crate) fn verify(&self) -> Result<(), StoreError> {
        let tables = self.store.tables();
        let len = tables.iter().map(|table| table.size());
        let len = len.sum::<std::io::Result<u64>>()?;
        if len > INDEX_VERIFIED_LEN && self.state()?.is_some_and(|state| state.clean) {
            return Ok(());
        }
        for table in tables {
            let _running = self.begin();
            table.verify()?;
        }
        Ok(())
    }

    /// Returns the rows of all sealed segments.
    pub(crate) fn segments(&self) -> Result<Vec<(u64, SegmentRow)>, StoreError> {
        let mut found = Vec::new();
        self.each(rows::SEGMENT, &[], |key, value| {
            found.extend(rows::segment(key, value));
            Ok(true)
        })?;
        Ok(found)
    }

    /// Passes the live records after `after` to `visit`, in order, until it returns false.
    pub(crate) fn each_live(
        &self,
        after: Option<(Incarnation, u8)>,
        mut visit: impl FnMut(Entry) -> bool,
    ) -> Result<(), StoreError> {
        let from = after.map(|(incarnation, shard)| rows::live_key(incarnation, shard));
        let from = from.unwrap_or_default();
        self.each(rows::LIVE, &from, |key, value| {
            Ok(visit(rows::entry(key, value)?))
        })
    }

    /// Passes all dead records to `visit`.
    pub(crate) fn each_dead(&self, mut visit: impl FnMut(Entry)) -> Result<(), StoreError> {
        self.each(rows::DEAD, &[], |key, value| {
            visit(rows::entry(key, value)?);
            Ok(true)
        })
    }

    /// Returns up to `limit` dead records that follow `after` in the index.
    pub(crate) fn dead_after(
        &self,
        after: Option<&Entry>,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let from = after.map(rows::dead_key).unwrap_or_default();
        let mut found = Vec::new();
        self.each(rows::DEAD, &from, |key, value| {
            found.push(rows::entry(key, value)?);
            Ok(found.len() < limit)
        })?;
        Ok(found)
    }

    /// Passes all tombstone rows to `visit`.
    pub(crate) fn each_tombstone(
        &self,
        mut visit: impl FnMut(TombstoneRow),
    ) -> Result<(), StoreError> {
        self.each(rows::TOMBSTONE, &[], |key, value| {
            visit(rows::tombstone(key, value)?);
            Ok(true)
        })
    }

    fn each(
        &self,
        kind: u8,
        after: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let prefix = [kind];
        let from = if after.is_empty() {
            Bound::Included(&prefix[..])
        } else {
            Bound::Excluded(after)
        };
        let end = prefix_end(&prefix);
        let view = self.store.view();
        let mut _running = self.begin();
        for (count, row) in (1_u64..).zip(view.scan(from, end.as_ref().map(Vec::as_slice))) {
            if count.is_multiple_of(ROWS_PER_OPERATION) {
                _running = self.begin();
            }
            let (key, value) = row?;
            if !visit(&key, &value)? {
                break;
            }
        }
        Ok(())
    }

    /// Carries out one atomic change. Returns its effects on the segments' counts.
    pub(crate) fn edit(
        &self,
        change: impl FnOnce(&mut Edit) -> Result<(), StoreError>,
    ) -> Result<Vec<Effect>, StoreError> {
        self.edit_or_fail(change)
    }

    /// Like [`Index::edit`], for changes that can also fail for other reasons than an error of the
    /// index.
    pub(crate) fn edit_or_fail<E: From<StoreError>>(
        &self,
        change: impl FnOnce(&mut Edit) -> Result<(), E>,
    ) -> Result<Vec<Effect>, E> {
        let _lock = lock(&self.changes);
        let _running = self.begin();
        let mut edit = Edit::new(self.store.view());
        change(&mut edit)?;
        let (batch, effects) = edit.into_parts();
        if !batch.changes.is_empty() {
            self.store.commit(&batch)?;
        }
        Ok(effects)
    }

    /// Makes all changes so far durable. Returns false if a shortage prevents that. The store then tries again by
    /// itself, and until it succeeds, a start finds the changes in the segments, as after a crash.
    pub(crate) fn persist(&self) -> Result<bool, StoreError> {
        let _running = self.begin();
        match self.store.persist() {
            Err(error) if is_shortage(&error) => Ok(false),
            persisted => persisted.map(|()| true),
        }
    }

    /// Deletes all rows, in bounded batches.
    pub(crate) fn clear(&self) -> Result<(), StoreError> {
        let _lock = lock(&self.changes);
        loop {
            let mut batch = Batch::default();
            let view = self.store.view();
            for row in view
                .scan(Bound::Unbounded, Bound::Unbounded)
                .take(CLEAR_ROWS)
            {
                batch.delete(row?.0.to_vec());
            }
            if batch.changes.is_empty() {
                return self.persist().map(drop);
            }
            self.store.commit(&batch)?;
        }
    }
}

#[cfg(test)]
mod tests;

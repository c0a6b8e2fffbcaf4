//! Caches the rows that were read last. It works on top of any engine.
//!
//! ```text
//!   key ── hash ──> slot:  the number of the last commit that has changed a key of this slot
//!                          one row, as it is after that commit
//! ```
//!
//! A commit writes its number into the slots of its keys before the engine gets it. A view knows how many commits had
//! ended before it was opened, and uses only slots whose last commit is among them. It sees that commit, and no later one
//! has touched the slot, so the row in the slot is the one that the engine would return.

use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_world::lock;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    Batch, Change, OldFiles, OrderedStore, Scan, See, StoreError, StoreImage, StoredTable, View,
};

/// The number of slots. Together they hold at most 40 MiB.
const SLOTS: usize = 8_192;
/// The longest key and value of a cached row. It suffices for the bytes of an object that are stored in the metadata.
const ROW_LEN_MAX: usize = 5 << 10;

/// An engine with a cache of rows.
pub struct CachedRows {
    engine: Arc<dyn OrderedStore>,
    slots: Arc<Slots>,
    /// The number of commits that have succeeded.
    commits: AtomicU64,
    /// Held during a commit, so that there is only one at a time.
    committing: Mutex<()>,
}

struct Slots(Box<[Mutex<Slot>]>);

#[derive(Default)]
struct Slot {
    /// The number of the last commit that has changed a key of this slot, or is about to.
    changed: u64,
    row: Option<(Box<[u8]>, Bytes)>,
}

fn fits(key: &[u8], value: &[u8]) -> bool {
    key.len() + value.len() <= ROW_LEN_MAX
}

impl Slots {
    fn of(&self, key: &[u8]) -> Option<&Mutex<Slot>> {
        let index = xxh3_64(key).checked_rem(self.0.len() as u64)?;
        self.0.get(usize::try_from(index).ok()?)
    }

    /// Notes that commit `number` changes a key. A cached row gets the new value, because it is likely to be read again.
    fn change(&self, number: u64, key: &[u8], change: &Change) {
        let Some(mut slot) = self.of(key).map(lock) else {
            return;
        };
        slot.changed = number;
        let Some((_, cached)) = slot.row.as_mut().filter(|(cached, _)| **cached == *key) else {
            return;
        };
        match change {
            Change::Put(value) if fits(key, value) => *cached = value.clone(),
            Change::Put(_) | Change::Delete => slot.row = None,
        }
    }
}

impl CachedRows {
    /// Adds a cache to an engine. All commits must go through it.
    #[must_use]
    pub fn new(engine: Arc<dyn OrderedStore>) -> Self {
        Self::with_slots(engine, SLOTS)
    }

    /// Like [`CachedRows::new`], with fewer slots if their rows could take more than `bytes`.
    #[must_use]
    pub fn within(engine: Arc<dyn OrderedStore>, bytes: usize) -> Self {
        Self::with_slots(engine, (bytes / ROW_LEN_MAX).clamp(1, SLOTS))
    }

    fn with_slots(engine: Arc<dyn OrderedStore>, slots: usize) -> Self {
        Self {
            engine,
            slots: Arc::new(Slots((0..slots).map(|_| Mutex::default()).collect())),
            commits: AtomicU64::new(0),
            committing: Mutex::default(),
        }
    }
}

impl OrderedStore for CachedRows {
    fn view(&self) -> Box<dyn View> {
        // The view of the engine must be opened afterwards, so that it sees these commits.
        let commits = self.commits.load(Ordering::Acquire);
        Box::new(CachedView {
            view: self.engine.view(),
            commits,
            slots: Arc::clone(&self.slots),
        })
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        let _alone = lock(&self.committing);
        let number = self.commits.load(Ordering::Acquire) + 1;
        for (key, change) in &batch.changes {
            self.slots.change(number, key, change);
        }
        if let Err(error) = self.engine.commit(batch) {
            // Only the engine knows which of the rows it has changed.
            for key in batch.changes.keys() {
                self.slots.change(number, key, &Change::Delete);
            }
            return Err(error);
        }
        self.commits.store(number, Ordering::Release);
        Ok(())
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.engine.persist()
    }

    fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        self.engine.saved_view()
    }

    fn rewrite(&self, kind: u8) -> Result<OldFiles, StoreError> {
        self.engine.rewrite(kind)
    }

    fn export(&self) -> Result<StoreImage, StoreError> {
        self.engine.export()
    }

    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        self.engine.tables()
    }

    fn exceeds_cache(&self) -> bool {
        self.engine.exceeds_cache()
    }
}

/// A view of the engine, and the number of commits that it sees at least.
struct CachedView {
    view: Box<dyn View>,
    commits: u64,
    slots: Arc<Slots>,
}

impl View for CachedView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let slot = self.slots.of(key);
        let usable = || slot.map(lock).filter(|slot| slot.changed <= self.commits);
        if let Some(slot) = usable()
            && let Some((cached, value)) = &slot.row
            && **cached == *key
        {
            return Ok(Some(value.clone()));
        }
        let value = self.view.get(key)?;
        if let Some(value) = value.as_ref().filter(|value| fits(key, value))
            && let Some(mut slot) = usable()
        {
            slot.row = Some((key.into(), value.clone()));
        }
        Ok(value)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.view.scan(from, to)
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        see: &mut See<'_>,
    ) -> Result<(), StoreError> {
        self.view.visit(from, to, see)
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.view.scan_back(from, to)
    }
}

#[cfg(test)]
mod tests;

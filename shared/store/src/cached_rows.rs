//! Caches the rows that were read last, and the keys that had no row. It works on top of any engine.
//!
//! ```text
//!   key ── hash ──> slot:  the number of the last commit that has changed a key of this slot
//!                          up to four rows, as they are after that commit
//! ```
//!
//! A commit writes its number into the slots of its keys before the engine gets it. A view knows how many commits had
//! ended before it was opened, and uses only slots whose last commit is among them. It sees that commit, and no later one
//! has touched the slot, so the rows in the slot are those that the engine would return.
//!
//! With a single row in each slot, rows would evict each other long before the cache is full: a tenth of the reads would
//! miss when a quarter of it is in use.

use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_world::lock;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    Batch, Change, OldFiles, OrderedStore, RewritePace, Scan, See, StoreError, StoreImage,
    StoredTable, View,
};

/// The number of slots. Together they hold at most 40 MiB.
const SLOTS: usize = 2_048;
/// The rows of one slot.
const WAYS: usize = 4;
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
    /// The number of accesses so far.
    uses: u64,
    rows: [Option<CachedRow>; WAYS],
}

struct CachedRow {
    hash: u64,
    /// The number of the last access to this row.
    used: u64,
    key: Box<[u8]>,
    /// `None` if the key has no row.
    value: Option<Bytes>,
}

/// A key with its hash, which tells most keys apart without reading them.
#[derive(Clone, Copy)]
struct HashedKey<'a> {
    hash: u64,
    key: &'a [u8],
}

impl<'a> HashedKey<'a> {
    fn of(key: &'a [u8]) -> Self {
        let hash = xxh3_64(key);
        Self { hash, key }
    }

    fn names(self, row: &CachedRow) -> bool {
        row.hash == self.hash && *row.key == *self.key
    }
}

fn fits(key: &[u8], value: &[u8]) -> bool {
    key.len() + value.len() <= ROW_LEN_MAX
}

impl Slot {
    fn get(&mut self, key: HashedKey<'_>) -> Option<&CachedRow> {
        let row = self.rows.iter_mut().flatten().find(|row| key.names(row))?;
        self.uses += 1;
        row.used = self.uses;
        Some(row)
    }

    /// Adds a row in a free place, or instead of the least recently used row.
    fn add(&mut self, key: HashedKey<'_>, value: Option<Bytes>) {
        // Another reader may have added the row since this one looked.
        if self.rows.iter().flatten().any(|row| key.names(row)) {
            return;
        }
        self.uses += 1;
        let places = self.rows.iter_mut();
        if let Some(place) = places.min_by_key(|place| place.as_ref().map(|row| row.used)) {
            *place = Some(CachedRow {
                hash: key.hash,
                used: self.uses,
                key: key.key.into(),
                value,
            });
        }
    }
}

impl Slots {
    fn of(&self, key: HashedKey<'_>) -> Option<&Mutex<Slot>> {
        // This maps the hash evenly onto the slots, without a division.
        let index = (u128::from(key.hash) * self.0.len() as u128) >> u64::BITS;
        self.0.get(usize::try_from(index).ok()?)
    }

    /// Notes that commit `number` changes a key. A cached row gets the new value, because it is likely to be read again.
    /// A new row is not cached, so that uploads do not evict the rows of readers.
    fn change(&self, number: u64, key: &[u8], change: &Change) {
        let hashed = HashedKey::of(key);
        let Some(mut slot) = self.of(hashed).map(lock) else {
            return;
        };
        slot.changed = number;
        for place in &mut slot.rows {
            let Some(row) = place.as_mut().filter(|row| hashed.names(row)) else {
                continue;
            };
            match change {
                Change::Put(value) if row.value.is_some() && fits(key, value) => {
                    row.value = Some(value.clone());
                }
                Change::Put(_) | Change::Delete => *place = None,
            }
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
        Self::with_slots(engine, (bytes / (WAYS * ROW_LEN_MAX)).min(SLOTS))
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

    fn rewrite(&self, pace: &Arc<RewritePace>) -> Result<OldFiles, StoreError> {
        self.engine.rewrite(pace)
    }

    fn export(&self) -> Result<StoreImage, StoreError> {
        self.engine.export()
    }

    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        self.engine.tables()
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
        let hashed = HashedKey::of(key);
        let slot = self.slots.of(hashed);
        let usable = || slot.map(lock).filter(|slot| slot.changed <= self.commits);
        if let Some(mut slot) = usable()
            && let Some(row) = slot.get(hashed)
        {
            return Ok(row.value.clone());
        }
        let value = self.view.get(key)?;
        if fits(key, value.as_deref().unwrap_or_default())
            && let Some(mut slot) = usable()
        {
            slot.add(hashed, value.clone());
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

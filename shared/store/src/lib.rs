//! An ordered key-value store behind one small trait.
//!
//! [`lsm_engine`] is the engine of the product, and [`memory`] that of the simulation, with
//! explicit persist points. The tests also have an engine on sled, an independent implementation to
//! compare with. All engines pass the same suite.
//!
//! Each engine guarantees:
//!
//! - A [`Batch`] is applied completely or not at all.
//! - A view shows the state at one point in time.
//! - After [`OrderedStore::persist`] has returned, all earlier commits survive a crash.
//! - A crash can lose later commits, but only as a suffix: if a batch is lost, all batches after it
//!   are lost too.
//!
//! Keys have 1 to [`KEY_LEN_MAX`] bytes. A batch with an invalid key is rejected as a whole, and a
//! read of an invalid key finds nothing. An invalid key can be the bound of a range, where only its
//! order counts. A range with inverted bounds is empty.

pub mod access;
mod bounds;
mod cached_rows;
mod image;
pub mod lsm_engine;
pub mod memory;
mod overlay;
mod rewrite_pace;
#[cfg(test)]
mod sled_engine;
#[cfg(test)]
mod suite;

pub use cached_rows::CachedRows;
pub use image::{ImageSource, StoreImage, StoredTable, TableSum};
pub use lsm_engine::{LsmSettings, LsmStore};
pub use memory::MemoryStore;
pub use overlay::BatchOverlay;
pub use rewrite_pace::RewritePace;

use bytes::Bytes;
use cairn_world::ErrorMessage;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// The longest key in bytes. The shortest has 1.
pub const KEY_LEN_MAX: usize = u16::MAX as usize;
/// The longest value in bytes.
pub const VALUE_LEN_MAX: usize = u32::MAX as usize;

/// An error of a store. The caller must stop using the store, unless a [shortage](cairn_world::is_shortage) has
/// caused it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// The stored data is damaged, or the engine has failed.
    #[error("ordered store: {0}")]
    Failed(#[source] ErrorMessage),
    /// The files are inaccessible at present. That says nothing about their contents, so the store
    /// must not be discarded because of it.
    #[error("ordered store: {0}")]
    Inaccessible(#[source] ErrorMessage),
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> Self {
        // On a full disk, a store may be unable to open because it needs space for that. This error
        // lets the caller create the store again, which frees the space of the old one.
        let is_full = matches!(
            error.kind(),
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
        );
        if is_full || access::is_damage(&error) {
            Self::Failed(ErrorMessage::of(&error))
        } else {
            Self::Inaccessible(ErrorMessage::of(&error))
        }
    }
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets the value.
    Put(Bytes),
    /// Removes the key.
    Delete,
}

/// Changes that become visible and durable together. The keys are unique and sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The changes by key.
    pub changes: std::collections::BTreeMap<Vec<u8>, Change>,
}

impl Batch {
    /// Sets `key`.
    pub fn put(&mut self, key: impl Into<Vec<u8>>, value: impl Into<Bytes>) {
        self.changes.insert(key.into(), Change::Put(value.into()));
    }

    /// Removes `key`.
    pub fn delete(&mut self, key: impl Into<Vec<u8>>) {
        self.changes.insert(key.into(), Change::Delete);
    }

    /// Rejects changes that some engine cannot store, so that all engines reject them.
    fn check(&self) -> Result<(), StoreError> {
        for (key, change) in &self.changes {
            if key.is_empty() || key.len() > KEY_LEN_MAX {
                return Err(StoreError::Failed(
                    format!("a key cannot have {} bytes", key.len()).into(),
                ));
            }
            if matches!(change, Change::Put(value) if value.len() > VALUE_LEN_MAX) {
                return Err(StoreError::Failed("a value is longer than 4 GiB".into()));
            }
        }
        Ok(())
    }
}

/// A key and its value.
pub type Row = (Bytes, Bytes);

/// A scan in progress.
pub type Scan<'a> = Box<dyn Iterator<Item = Result<Row, StoreError>> + Send + 'a>;

/// A callback that sees a key and its value without a copy. It can end the visit.
pub type See<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// Reads at one point in time.
pub trait View: Send + Sync {
    /// The value of `key`.
    ///
    /// # Errors
    /// The errors of the engine. See [`StoreError`].
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// The rows between two bounds in ascending order. The scan is lazy, so a caller that stops
    /// early does not pay for the rest.
    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_>;

    /// Calls `see` for each row that [`View::scan`] would return, until `see` ends the visit. The
    /// rows are not copied, which helps callers that look at many rows and keep few.
    ///
    /// # Errors
    /// The errors of the engine. See [`StoreError`].
    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        see: &mut See<'_>,
    ) -> Result<(), StoreError> {
        for row in self.scan(from, to) {
            let (key, value) = row?;
            if see(&key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the rows that [`View::scan`] returns, in descending order.
    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_>;
}

/// The store.
pub trait OrderedStore: Send + Sync + 'static {
    /// A view of all commits so far. It should be short-lived.
    fn view(&self) -> Box<dyn View>;

    /// Applies a batch. It is visible when this returns and durable after the next
    /// [`OrderedStore::persist`].
    ///
    /// # Errors
    /// The errors of the engine. See [`StoreError`].
    fn commit(&self, batch: &Batch) -> Result<(), StoreError>;

    /// Makes all commits so far durable.
    ///
    /// # Errors
    /// The errors of the engine. See [`StoreError`].
    fn persist(&self) -> Result<(), StoreError>;

    /// Persists the store and returns a view of the persisted state that can stay open for hours.
    /// While a view from [`OrderedStore::view`] is open, an engine can keep all later commits in
    /// memory.
    ///
    /// # Errors
    /// The errors of the engine. See [`StoreError`].
    fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        let view = self.view();
        self.persist()?;
        Ok(view)
    }

    /// Writes the rows again, so that no file contains values that were replaced or removed before
    /// the call. This takes as long as reading and writing all rows. `pace` applies to all but short
    /// merges.
    ///
    /// # Errors
    /// The errors of the engine. They are permanent, except if a view stays open for too long, or
    /// if the rewrite is cancelled.
    fn rewrite(&self, _pace: &Arc<RewritePace>) -> Result<OldFiles, StoreError> {
        Ok(OldFiles::default())
    }

    /// Persists the store and returns an image of the persisted state.
    ///
    /// # Errors
    /// The errors of the engine. See [`StoreError`].
    fn export(&self) -> Result<StoreImage, StoreError> {
        memory::export(self.saved_view()?)
    }

    /// The tables that the store has now. An engine without files has none.
    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        Vec::new()
    }
}

/// Files that a store has replaced. They stay as long as views use them.
#[derive(Clone, Debug, Default)]
pub struct OldFiles(Vec<std::path::PathBuf>);

impl OldFiles {
    /// Whether all of them are removed.
    #[must_use]
    pub fn are_gone(&self) -> bool {
        !self.0.iter().any(|file| file.exists())
    }
}

/// The bound just after all keys that start with `prefix`, or `Unbounded` if there is no such
/// bound.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Bound<Vec<u8>> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Bound::Excluded(end);
        }
    }
    Bound::Unbounded
}

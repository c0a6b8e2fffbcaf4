//! A transaction over an ordered store that reads its own uncommitted changes.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use cairn_store::{Batch, Change, StoreError, View, prefix_end};
use cairn_world::{SHORTAGE_PAUSE, is_shortage};

/// A batch of changes on top of a snapshot.
pub(crate) struct Txn {
    view: Box<dyn View>,
    pub(crate) batch: Batch,
}

impl Txn {
    pub(crate) fn new(view: Box<dyn View>) -> Self {
        Self {
            view,
            batch: Batch::default(),
        }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.batch.changes.get(key) {
            Some(Change::Put(value)) => Ok(Some(value.clone())),
            Some(Change::Delete) => Ok(None),
            None => after_shortage(|| self.view.get(key)),
        }
    }

    /// Returns all rows with a key that starts with `prefix`. Use it only where there are few.
    pub(crate) fn rows(&self, prefix: &[u8]) -> Result<BTreeMap<Vec<u8>, Bytes>, StoreError> {
        let end = prefix_end(prefix);
        let end = end.as_ref().map(Vec::as_slice);
        let mut rows: BTreeMap<Vec<u8>, Bytes> = after_shortage(|| {
            let stored = self.view.scan(Bound::Included(prefix), end);
            stored
                .map(|row| row.map(|(key, value)| (key.to_vec(), value)))
                .collect()
        })?;
        let changed = self
            .batch
            .changes
            .range::<[u8], _>((Bound::Included(prefix), end));
        for (key, change) in changed {
            match change {
                Change::Put(value) => rows.insert(key.clone(), value.clone()),
                Change::Delete => rows.remove(key),
            };
        }
        Ok(rows)
    }
}

/// Repeats a read until the store can open its tables. A transaction records what is in the segments already, so to give it
/// up would fail the disk. It runs on a thread of the disk, which may wait.
fn after_shortage<T>(read: impl Fn() -> Result<T, StoreError>) -> Result<T, StoreError> {
    loop {
        match read() {
            Err(error) if is_shortage(&error) => std::thread::sleep(SHORTAGE_PAUSE),
            done => return done,
        }
    }
}

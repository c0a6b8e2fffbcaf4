//! The places of the records that clients have read lately.
//!
//! With them, a read of bytes that are in the page cache needs neither the index, which may have to
//! wait for the disk, nor a reader thread. An outdated place does no harm: a record proves which
//! shard it is, and if it does not, the index is asked.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use cairn_model::Incarnation;
use cairn_world::lock;

use super::index::Entry;
use crate::tuning::RECENT_RECORDS;

type Places = BTreeMap<(Incarnation, u8), Entry>;

/// A bounded table of records. When the newer half is full, it replaces the older half.
#[derive(Debug, Default)]
pub(super) struct Recent(Mutex<Halves>);

#[derive(Debug, Default)]
struct Halves {
    newer: Places,
    older: Places,
}

impl Halves {
    fn add(&mut self, entry: Entry) {
        if self.newer.len() >= RECENT_RECORDS {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(key(&entry), entry);
    }
}

fn key(entry: &Entry) -> (Incarnation, u8) {
    (entry.shape.incarnation, entry.shape.shard)
}

impl Recent {
    fn halves(&self) -> MutexGuard<'_, Halves> {
        lock(&self.0)
    }

    pub(super) fn get(&self, incarnation: Incarnation, shard: u8) -> Option<Entry> {
        let key = (incarnation, shard);
        let mut halves = self.halves();
        if let Some(entry) = halves.newer.get(&key) {
            return Some(*entry);
        }
        let entry = halves.older.remove(&key)?;
        halves.add(entry);
        Some(entry)
    }

    /// Adds a record. The caller must then remove it if it is no longer live. Without this, the
    /// change that replaced or deleted the record could have looked for it too early.
    pub(super) fn add(&self, entry: &Entry) {
        self.halves().add(*entry);
    }

    /// Forgets the record of a shard, which is no longer live.
    pub(super) fn remove(&self, entry: &Entry) {
        let mut halves = self.halves();
        halves.newer.remove(&key(entry));
        halves.older.remove(&key(entry));
    }
}

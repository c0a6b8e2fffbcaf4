//! The places of the records that clients have read lately.
//!
//! With them, a read of bytes that are in the page cache needs neither the index, which may have to
//! wait for the disk, nor a reader thread. An outdated place does no harm: a record proves which
//! shard it is, and if it does not, the index is asked.
//!
//! The table also counts the cells that were read, which tells a popular record from one that is downloaded once, and
//! remembers whether the page cache had the cells.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use cairn_model::Incarnation;
use cairn_world::lock;

use super::index::Entry;

type Places = BTreeMap<(Incarnation, u8), Known>;

/// The hits after which a record counts as cached again. The first hit may only find what the miss has loaded.
const HITS_AFTER_MISS: u8 = 2;

/// Whether the page cache had the cells of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    Hit,
    Miss,
}

/// A record that was read lately.
#[derive(Clone, Copy, Debug)]
pub(super) struct Known {
    pub(super) entry: Entry,
    cells_read: u64,
    hits_needed: u8,
}

impl Known {
    /// Whether clients have read more than one download would. The steps of a download can share a few cells.
    pub(super) fn is_popular(&self) -> bool {
        self.cells_read > self.entry.shape.cells() * 3 / 2
    }

    /// Whether the page cache has recently lacked cells of the record.
    pub(super) fn is_cold(&self) -> bool {
        self.hits_needed > 0
    }
}

/// A bounded table of records. When the newer half is full, it replaces the older half.
#[derive(Debug)]
pub(super) struct Recent(Mutex<Halves>);

#[derive(Debug, Default)]
struct Halves {
    newer: Places,
    older: Places,
    half_len: usize,
}

impl Halves {
    fn add(&mut self, known: Known) {
        if self.newer.len() >= self.half_len {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(key(&known.entry), known);
    }
}

fn key(entry: &Entry) -> (Incarnation, u8) {
    (entry.shape.incarnation, entry.shape.shard)
}

impl Recent {
    pub(super) fn new(records: usize) -> Self {
        Self(Mutex::new(Halves {
            half_len: records / 2,
            ..Halves::default()
        }))
    }

    fn halves(&self) -> MutexGuard<'_, Halves> {
        lock(&self.0)
    }

    /// Returns the record of a shard, and counts `cells` as read.
    pub(super) fn get(&self, incarnation: Incarnation, shard: u8, cells: u32) -> Option<Known> {
        let key = (incarnation, shard);
        let mut halves = self.halves();
        if let Some(known) = halves.newer.get_mut(&key) {
            known.cells_read = known.cells_read.saturating_add(cells.into());
            return Some(*known);
        }
        let mut known = halves.older.remove(&key)?;
        known.cells_read = known.cells_read.saturating_add(cells.into());
        halves.add(known);
        Some(known)
    }

    /// Adds a record. The caller must then remove it if it is no longer live. Without this, the
    /// change that replaced or deleted the record could have looked for it too early.
    pub(super) fn add(&self, entry: &Entry, cells: u32) {
        self.halves().add(Known {
            entry: *entry,
            cells_read: cells.into(),
            hits_needed: 0,
        });
    }

    /// Records the result of a lookup in the page cache.
    pub(super) fn note(&self, entry: &Entry, lookup: Lookup) {
        if let Some(known) = self.halves().newer.get_mut(&key(entry)) {
            known.hits_needed = match lookup {
                Lookup::Hit => known.hits_needed.saturating_sub(1),
                Lookup::Miss => HITS_AFTER_MISS,
            };
        }
    }

    /// Forgets the record of a shard, which is no longer live.
    pub(super) fn remove(&self, entry: &Entry) {
        let mut halves = self.halves();
        halves.newer.remove(&key(entry));
        halves.older.remove(&key(entry));
    }
}

//! The places of the records that clients have read lately.
//!
//! With them, a read of bytes that are in the page cache needs neither the index, which may have to
//! wait for the disk, nor a reader thread. An outdated place does no harm: a record proves which
//! shard it is, and if it does not, the index is asked.
//!
//! The table also counts the cells that were read directly, which tells a popular record from one that is downloaded
//! once, and remembers whether the page cache had the cells.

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
    /// How many more cells may bypass the page cache. A download that needs more repeats an earlier one.
    pub(super) direct_cells: u64,
    hits_needed: u8,
}

impl Known {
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

    /// Returns the record of a shard.
    pub(super) fn get(&self, incarnation: Incarnation, shard: u8) -> Option<Known> {
        let key = (incarnation, shard);
        let mut halves = self.halves();
        if let Some(known) = halves.newer.get(&key) {
            return Some(*known);
        }
        let known = halves.older.remove(&key)?;
        halves.add(known);
        Some(known)
    }

    /// Adds a record. The caller must then remove it if it is no longer live. Without this, the
    /// change that replaced or deleted the record could have looked for it too early.
    pub(super) fn add(&self, entry: &Entry) {
        let cells = entry.shape.cells();
        self.halves().add(Known {
            entry: *entry,
            // The windows and the ranges of one download can share their outer cells.
            direct_cells: cells + cells / 32 + 2,
            hits_needed: 0,
        });
    }

    /// Lowers the number of cells that may bypass the page cache.
    pub(super) fn spend_direct(&self, entry: &Entry, cells: u64) {
        if let Some(known) = self.halves().newer.get_mut(&key(entry)) {
            known.direct_cells = known.direct_cells.saturating_sub(cells);
        }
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

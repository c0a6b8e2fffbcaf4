//! The cell tables of the chunks that were read lately. A range of such a chunk needs one disk access less.
//!
//! A table is found by its digest, so it cannot become outdated. Readers check it against the chunk row like a table
//! from a disk, because a bit that flips here would make intact shards look damaged.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use cairn_erasure::CellTable;
use cairn_world::lock;

/// The memory of an entry besides its table.
const ENTRY_LEN: u64 = 96;

type Digest = [u8; CellTable::DIGEST_LEN];

/// A bounded cache. When the newer half is full, it replaces the older half.
#[derive(Debug)]
pub(crate) struct TableCache {
    half_len: u64,
    halves: Mutex<Halves>,
}

#[derive(Debug, Default)]
struct Halves {
    newer: BTreeMap<Digest, Arc<[u32]>>,
    newer_len: u64,
    older: BTreeMap<Digest, Arc<[u32]>>,
}

impl TableCache {
    /// Creates a cache of at most this many bytes.
    pub(crate) fn new(len: u64) -> Self {
        Self {
            half_len: len / 2,
            halves: Mutex::default(),
        }
    }

    pub(crate) fn get(&self, digest: &Digest) -> Option<Arc<[u32]>> {
        let mut halves = lock(&self.halves);
        if let Some(entries) = halves.newer.get(digest) {
            return Some(Arc::clone(entries));
        }
        let entries = halves.older.remove(digest)?;
        drop(halves);
        self.add(*digest, &entries);
        Some(entries)
    }

    pub(crate) fn add(&self, digest: Digest, entries: &Arc<[u32]>) {
        let len = ENTRY_LEN + 4 * entries.len() as u64;
        if len > self.half_len {
            return;
        }
        let mut halves = lock(&self.halves);
        let mut evicted = BTreeMap::new();
        if halves.newer_len + len > self.half_len {
            let newer = std::mem::take(&mut halves.newer);
            evicted = std::mem::replace(&mut halves.older, newer);
            halves.newer_len = 0;
        }
        if halves.newer.insert(digest, Arc::clone(entries)).is_none() {
            halves.newer_len += len;
        }
        // Other readers do not wait while the evicted tables are freed.
        drop(halves);
        drop(evicted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_stays_within_its_memory_and_keeps_a_table_in_use() {
        let cache = TableCache::new(20_000);
        let entries: Arc<[u32]> = vec![7; 256].into();
        for number in 0..=255 {
            cache.add([number; 16], &entries);
            assert!(cache.get(&[0; 16]).is_some());
            assert!((Arc::strong_count(&entries) - 1) * 1_024 <= 20_000);
        }
    }
}

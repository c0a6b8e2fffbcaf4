//! The cell tables of the chunks that were read lately. A range of such a chunk needs one disk access less.
//!
//! A table is found by its digest, so it cannot become outdated. Readers check it against the chunk row like a table
//! from a disk, because a bit that flips here would make intact shards look damaged.

use std::sync::Arc;

use cairn_erasure::CellTable;
use cairn_world::WeightedCache;

/// The memory of an entry besides its table.
const ENTRY_LEN: usize = 160;
/// The expected memory of a table.
const USUAL_LEN: u64 = 4 << 10;

type Digest = [u8; CellTable::DIGEST_LEN];

/// A bounded cache.
#[derive(Debug)]
pub(crate) struct TableCache(WeightedCache<Digest, Arc<[u32]>>);

impl TableCache {
    /// Creates a cache of at most this many bytes.
    pub(crate) fn new(len: u64) -> Self {
        Self(WeightedCache::new(len, USUAL_LEN))
    }

    pub(crate) fn get(&self, digest: &Digest) -> Option<Arc<[u32]>> {
        self.0.get(digest)
    }

    pub(crate) fn add(&self, digest: Digest, entries: &Arc<[u32]>) {
        let len = ENTRY_LEN + 4 * entries.len();
        self.0.insert(digest, Arc::clone(entries), len);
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

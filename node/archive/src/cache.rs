//! Keeps what was read lately from the immutable files of a target.

use std::hash::Hash;

use cairn_world::WeightedCache;

/// The most bytes in a cache.
const CACHE_LEN: u64 = 32 << 20;
/// The expected length of an entry.
const USUAL_LEN: u64 = 16 << 10;

pub(crate) fn read_cache<K: Eq + Hash, V: Clone>() -> WeightedCache<K, V> {
    WeightedCache::new(CACHE_LEN, USUAL_LEN)
}

//! A cache with a bounded weight, whose evictions are the same in every run of a simulation.

use std::borrow::Borrow;
use std::hash::{BuildHasherDefault, DefaultHasher, Hash};

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

/// Keeps the entries that are used most, up to a total weight. An entry above three quarters of that weight is not kept.
#[derive(Debug)]
pub struct WeightedCache<K, V>(Cache<K, (V, u64), GivenWeight, BuildHasherDefault<DefaultHasher>>);

#[derive(Clone)]
struct GivenWeight;

impl<K, V> Weighter<K, (V, u64)> for GivenWeight {
    fn weight(&self, _: &K, (_, weight): &(V, u64)) -> u64 {
        // An entry without weight would never be evicted.
        (*weight).max(1)
    }
}

impl<K: Eq + Hash, V: Clone> WeightedCache<K, V> {
    /// Creates a cache. `usual_weight` is the expected weight of an entry.
    #[must_use]
    pub fn new(capacity: u64, usual_weight: u64) -> Self {
        let options = OptionsBuilder::new()
            // By default, the number of shards depends on the machine.
            .shards(1)
            .hot_allocation(0.75)
            .weight_capacity(capacity)
            .estimated_items_capacity((capacity / usual_weight) as usize)
            .build()
            .expect("both capacities are set");
        let (hasher, lifecycle) = (BuildHasherDefault::new(), DefaultLifecycle::default());
        Self(Cache::with_options(options, GivenWeight, hasher, lifecycle))
    }

    /// Returns a copy of the value of a key.
    pub fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key).map(|(value, _)| value)
    }

    /// Adds or replaces an entry.
    pub fn insert(&self, key: K, value: V, weight: usize) {
        self.0.insert(key, (value, weight as u64));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_caches_keep_the_same_entries_within_their_capacity() {
        let kept = || {
            let cache = WeightedCache::new(1_000, 10);
            for step in 0..5_000_u32 {
                let key = step * step % 701;
                if cache.get(&key).is_none() {
                    cache.insert(key, (), 10);
                }
            }
            let keys = (0..701).filter(|key| cache.get(key).is_some());
            keys.collect::<Vec<u32>>()
        };
        assert_eq!(kept(), kept());
        // At most 100 entries fit. The exact number depends on the version of the library.
        assert_eq!(kept().len(), 98);
    }

    #[test]
    fn a_heavy_entry_displaces_the_others_unless_it_is_too_heavy() {
        for (weight, is_kept) in [(750, true), (1_001, false)] {
            let cache = WeightedCache::new(1_000, 10);
            (0..200).for_each(|key| cache.insert(key, (), 10));
            cache.insert(200, (), weight);
            assert_eq!(cache.get(&200).is_some(), is_kept, "{weight}");
        }
    }
}

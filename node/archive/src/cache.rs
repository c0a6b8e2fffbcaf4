//! Keeps what was read lately from the immutable files of a target.

use std::collections::BTreeMap;

/// The bytes in each of the two generations of a cache.
const GENERATION_LEN: usize = 16 << 20;

/// A value stays until it has been unused for a whole generation.
#[derive(Debug)]
pub(crate) struct ReadCache<K, V> {
    young: BTreeMap<K, (V, usize)>,
    old: BTreeMap<K, (V, usize)>,
    young_len: usize,
}

impl<K: Ord, V: Clone> ReadCache<K, V> {
    pub(crate) fn new() -> Self {
        Self {
            young: BTreeMap::new(),
            old: BTreeMap::new(),
            young_len: 0,
        }
    }

    pub(crate) fn get(&mut self, key: &K) -> Option<V> {
        if let Some((key, (value, len))) = self.old.remove_entry(key) {
            self.insert(key, value, len);
        }
        self.young.get(key).map(|(value, _)| value.clone())
    }

    pub(crate) fn insert(&mut self, key: K, value: V, len: usize) {
        if self.young_len + len > GENERATION_LEN {
            self.old = std::mem::take(&mut self.young);
            self.young_len = 0;
        }
        self.young_len += len;
        self.young.insert(key, (value, len));
    }
}

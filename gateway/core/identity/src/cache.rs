//! Caches rows of the metadata by name, for one second after they were read.
//!
//! The rows of users and buckets may therefore be outdated by a second. Keys below a KMS key are cached for longer.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use cairn_rpc::read_index::{self, SharedRows};
use cairn_world::lock;

use crate::tuning;

/// Reads a user or a bucket after a cache miss, with the read index of the request if that is recent. `read` must take the
/// age of its row from [`read_index::age_from`].
pub fn after_miss<F: Future>(now: Duration, read: F) -> impl Future<Output = F::Output> {
    let earliest = now.saturating_sub(tuning::CACHED_FOR / 2);
    read_index::share(SharedRows::Cached, earliest, read)
}

/// A cache of rows of one kind.
#[derive(Debug)]
pub struct Cache<T> {
    /// The rows by name, with the time at which the query began.
    read: Mutex<BTreeMap<String, (Duration, T)>>,
    /// How long a row is used.
    lasts: Duration,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self::lasting(tuning::CACHED_FOR)
    }
}

impl<T> Cache<T> {
    /// Creates a cache with rows that expire after this time.
    pub fn lasting(lasts: Duration) -> Self {
        Self {
            read: Mutex::default(),
            lasts,
        }
    }
}

impl<T: Clone> Cache<T> {
    fn read(&self) -> MutexGuard<'_, BTreeMap<String, (Duration, T)>> {
        lock(&self.read)
    }

    /// Returns the row if its query began recently enough.
    pub fn get(&self, name: &str, now: Duration) -> Option<T> {
        let all = self.read();
        let (begun, row) = all.get(name)?;
        (now.saturating_sub(*begun) < self.lasts).then(|| row.clone())
    }

    /// Stores the result of a query that began at `begun`. A row that was not found is removed from
    /// the cache.
    pub fn put(&self, name: &str, begun: Duration, found: Option<&T>) {
        let mut all = self.read();
        if all.get(name).is_some_and(|(later, _)| *later > begun) {
            return;
        }
        if all.len() >= tuning::CACHED_ROWS {
            all.clear();
        }
        match found {
            Some(row) => all.insert(name.to_owned(), (begun, row.clone())),
            None => all.remove(name),
        };
    }

    /// Removes all rows from the cache.
    pub fn clear(&self) {
        self.read().clear();
    }

    /// Removes a row from the cache, because it was changed or deleted.
    pub fn remove(&self, name: &str) {
        self.read().remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_cached_for_a_second_from_when_reading_began() {
        let cache = Cache::default();
        let at = |share: u32| Duration::from_secs(9) + tuning::CACHED_FOR * share / 4;
        assert_eq!(cache.get("a", at(0)), None);
        cache.put("a", at(0), Some(&1));
        assert_eq!(cache.get("a", at(3)), Some(1));
        assert_eq!(cache.get("b", at(3)), None);
        assert_eq!(cache.get("a", at(4)), None);
        cache.put("a", at(4), Some(&2));
        assert_eq!(cache.get("a", at(7)), Some(2));
        cache.put("a", at(3), Some(&1));
        assert_eq!(cache.get("a", at(7)), Some(2), "a slow read is older");
        cache.put("a", at(5), None);
        assert_eq!(cache.get("a", at(5)), None);
    }

    #[test]
    fn it_is_bounded_and_removes_rows() {
        let cache = Cache::default();
        for number in 0..tuning::CACHED_ROWS * 2 + 1 {
            cache.put(&number.to_string(), Duration::ZERO, Some(&number));
            assert!(cache.read().len() <= tuning::CACHED_ROWS);
        }
        let last = (tuning::CACHED_ROWS * 2).to_string();
        assert!(cache.get(&last, Duration::ZERO).is_some());
        cache.remove(&last);
        assert_eq!(cache.get(&last, Duration::ZERO), None);
        cache.put("a", Duration::ZERO, Some(&1));
        cache.clear();
        assert_eq!(cache.get("a", Duration::ZERO), None);
    }
}

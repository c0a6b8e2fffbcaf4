//! What is known about the few disks that have a problem. Every read and every new chunk consults it.

use std::collections::BTreeMap;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_model::DiskId;
use cairn_world::{read_lock, write_lock};

/// A map that rarely changes. Lookups share its lock, and take none while the map is empty.
#[derive(Debug)]
pub(super) struct SparseMap<V> {
    has_entries: AtomicBool,
    entries: RwLock<BTreeMap<DiskId, V>>,
}

impl<V: Copy> SparseMap<V> {
    pub(super) fn new() -> Self {
        Self {
            has_entries: AtomicBool::new(false),
            entries: RwLock::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_entries.load(Ordering::Acquire)
    }

    pub(super) fn get(&self, disk: DiskId) -> Option<V> {
        if self.is_empty() {
            return None;
        }
        read_lock(&self.entries).get(&disk).copied()
    }

    pub(super) fn any(&self, matches: impl Fn(DiskId, V) -> bool) -> bool {
        if self.is_empty() {
            return false;
        }
        let entries = read_lock(&self.entries);
        entries.iter().any(|(disk, value)| matches(*disk, *value))
    }

    /// Removes the entry of a disk if it matches.
    pub(super) fn remove_if(&self, disk: DiskId, matches: impl Fn(V) -> bool) {
        if self.get(disk).is_some_and(&matches) {
            self.edit(|entries| entries.retain(|one, value| *one != disk || !matches(*value)));
        }
    }

    pub(super) fn edit<T>(&self, edit: impl FnOnce(&mut BTreeMap<DiskId, V>) -> T) -> T {
        let mut entries = write_lock(&self.entries);
        let outcome = edit(&mut entries);
        self.has_entries
            .store(!entries.is_empty(), Ordering::Release);
        outcome
    }

    /// Runs `work`, which would never end if it took the lock.
    #[cfg(test)]
    pub(super) fn while_locked<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entries = write_lock(&self.entries);
        work()
    }
}

//! The changes that were read and are not dealt with yet.
//!
//! Different keys are copied at the same time, and the changes of one key in their order. The position stays before the
//! oldest open change, so a long object holds it back, but does not hold up the keys behind it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::{ChangeEvent, ChangeRecord, Reading};

/// A position in the change log, with the totals of the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogMark {
    pub(crate) position: Bytes,
    pub(crate) changes: u64,
    pub(crate) written: u64,
}

impl LogMark {
    pub(crate) fn of(reading: &Reading) -> Self {
        Self {
            position: reading.position.clone(),
            changes: reading.changes,
            written: reading.written,
        }
    }
}

/// Returns whether a change writes an object.
pub(crate) fn is_write(change: &ChangeRecord) -> bool {
    use ChangeEvent::{ObjectCopied, ObjectPosted, ObjectPut, UploadCompleted};
    matches!(
        change.event(),
        ObjectPut | ObjectPosted | ObjectCopied | UploadCompleted
    )
}

/// Returns whether a change can cause a request to a destination.
pub(crate) fn is_sent(change: &ChangeRecord) -> bool {
    use ChangeEvent::{AclChanged, LockChanged, MarkerCreated, TagsChanged, TagsRemoved};
    is_write(change)
        || matches!(
            change.event(),
            MarkerCreated | TagsChanged | TagsRemoved | AclChanged | LockChanged
        )
}

/// Why a key has to be looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyWork {
    /// The positions of its changes, from the oldest on.
    pub(super) changes: Vec<Bytes>,
    /// The versions that changes or failures name, with the store that has made all of these changes.
    pub(super) named: BTreeMap<Bytes, Option<String>>,
    /// Those of them that these changes have created.
    pub(super) created: BTreeSet<Bytes>,
    /// Whether a pass has reached the key.
    pub(super) is_walked: bool,
    /// Whether a failure of the key is repeated.
    pub(super) is_retried: bool,
}

impl KeyWork {
    fn name(&mut self, version: &Bytes, origin: Option<&String>) {
        let known = self
            .named
            .entry(version.clone())
            .or_insert_with(|| origin.cloned());
        if known.as_ref() != origin {
            *known = None;
        }
    }
}

/// A change that is not dealt with, and the place before it.
#[derive(Debug)]
struct OpenChange {
    before: LogMark,
    change: Arc<ChangeRecord>,
}

#[derive(Debug, Default)]
pub(super) struct ChangeWindow {
    /// The place after the last change that was read.
    read: LogMark,
    /// The open changes by their positions.
    open: BTreeMap<Bytes, OpenChange>,
    waiting: BTreeMap<Bytes, KeyWork>,
    running: BTreeMap<Bytes, KeyWork>,
    /// The keys that have begun to wait and do not run, in this order.
    ready: Vec<Bytes>,
    /// The keys that wait for another attempt.
    troubled: BTreeSet<Bytes>,
}

impl ChangeWindow {
    pub(super) fn at(read: LogMark) -> Self {
        Self {
            read,
            ..Self::default()
        }
    }

    pub(super) fn read(&self) -> &LogMark {
        &self.read
    }

    /// Returns the place up to which all changes are dealt with.
    pub(super) fn done(&self) -> &LogMark {
        match self.open.values().next() {
            Some(oldest) if !planted(Bug::PositionBeforeReplica) => &oldest.before,
            _ => &self.read,
        }
    }

    pub(super) fn open_changes(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }

    /// Returns the number of keys with a failure that is being repeated.
    pub(super) fn retries(&self) -> usize {
        let all = self.waiting.values().chain(self.running.values());
        all.filter(|work| work.is_retried).count()
    }

    fn work(&mut self, key: &Bytes) -> &mut KeyWork {
        if !self.waiting.contains_key(key) && !self.running.contains_key(key) {
            self.ready.push(key.clone());
        }
        self.waiting.entry(key.clone()).or_default()
    }

    /// Adds the next change of the bucket. `is_selected` tells whether a rule may be about its key.
    pub(super) fn add(&mut self, change: Arc<ChangeRecord>, is_selected: bool) {
        let after = LogMark {
            position: change.position.clone(),
            changes: change.changes,
            written: change.written,
        };
        let before = std::mem::replace(&mut self.read, after);
        // A deletion can leave a row behind, whatever the rules are now.
        let is_deletion = matches!(
            change.event(),
            ChangeEvent::ObjectDeleted | ChangeEvent::LifecycleDeleted
        );
        if is_deletion || is_selected && is_sent(&change) {
            let work = self.work(&change.key);
            work.changes.push(change.position.clone());
            if is_write(&change) || change.event() == ChangeEvent::MarkerCreated {
                work.created.insert(change.version.clone());
            }
            work.name(&change.version, change.replica_of.as_ref());
            self.open
                .insert(change.position.clone(), OpenChange { before, change });
        }
    }

    /// Adds a key that a pass has reached.
    pub(super) fn walk(&mut self, key: &Bytes) {
        self.work(key).is_walked = true;
    }

    /// Notes that no work so far belongs to the current pass.
    pub(super) fn forget_walk(&mut self) {
        let all = self.waiting.values_mut().chain(self.running.values_mut());
        all.for_each(|work| work.is_walked = false);
    }

    /// Adds a version that has failed.
    pub(super) fn retry(&mut self, key: &Bytes, version: &Bytes) {
        let work = self.work(key);
        work.is_retried = true;
        work.name(version, None);
    }

    /// Returns the keys whose work can begin now.
    pub(super) fn start(&mut self) -> Vec<(Bytes, KeyWork)> {
        let mut started = Vec::new();
        for key in std::mem::take(&mut self.ready) {
            if let Some(work) = self.waiting.remove(&key) {
                self.running.insert(key.clone(), work.clone());
                started.push((key, work));
            }
        }
        started
    }

    /// Notes that a key waits for another attempt.
    pub(super) fn trouble(&mut self, key: Bytes) {
        self.troubled.insert(key);
    }

    pub(super) fn has_trouble(&self) -> bool {
        !self.troubled.is_empty()
    }

    /// Closes the changes of the work that ran for a key, and returns it.
    pub(super) fn finish(&mut self, key: &Bytes) -> KeyWork {
        let work = self.running.remove(key).unwrap_or_default();
        for position in &work.changes {
            self.open.remove(position);
        }
        self.troubled.remove(key);
        if self.waiting.contains_key(key) {
            self.ready.push(key.clone());
        }
        work
    }

    /// Returns the open changes after a position that were made before a time.
    pub(super) fn overdue(
        &self,
        after: &Bytes,
        before_ms: u64,
    ) -> impl Iterator<Item = &ChangeRecord> {
        let later = self
            .open
            .range::<Bytes, _>((Bound::Excluded(after), Bound::Unbounded));
        let later = later.map(|(_, open)| open.change.as_ref());
        later.take_while(move |change| change.time_ms < before_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(number: u8, key: &'static str) -> ChangeRecord {
        ChangeRecord {
            event: ChangeEvent::ObjectPut.into(),
            position: vec![number].into(),
            version: vec![number].into(),
            changes: number.into(),
            time_ms: number.into(),
            key: key.into(),
            ..ChangeRecord::default()
        }
    }

    fn started(window: &mut ChangeWindow) -> Vec<(Bytes, usize)> {
        let started = window.start().into_iter();
        started
            .map(|(key, work)| (key, work.changes.len()))
            .collect()
    }

    #[test]
    fn the_position_stays_before_the_oldest_open_change() {
        let mut window = ChangeWindow::default();
        for (number, key) in [(1, "a"), (2, "long"), (3, "b")] {
            window.add(change(number, key).into(), true);
        }
        window.add(change(4, "elsewhere").into(), false);
        assert_eq!(started(&mut window).len(), 3);
        window.finish(&"b".into());
        assert_eq!(window.done().changes, 0);
        window.finish(&"a".into());
        assert_eq!(window.done().changes, 1);
        let overdue: Vec<_> = window
            .overdue(&Bytes::new(), 9)
            .map(|one| one.changes)
            .collect();
        assert_eq!(overdue, [2]);
        window.finish(&"long".into());
        assert_eq!((window.done().changes, window.is_empty()), (4, true));
    }

    #[test]
    fn a_key_has_one_task_at_a_time() {
        let mut window = ChangeWindow::default();
        window.add(change(1, "a").into(), true);
        assert_eq!(started(&mut window), [("a".into(), 1)]);
        window.add(change(2, "a").into(), true);
        window.add(change(3, "a").into(), true);
        window.walk(&"a".into());
        assert_eq!(started(&mut window), []);
        assert!(!window.finish(&"a".into()).is_walked);
        assert_eq!(started(&mut window), [("a".into(), 2)]);
        assert!(window.finish(&"a".into()).is_walked);
    }

    #[test]
    fn a_change_of_a_client_among_those_of_another_store_is_not_an_echo() {
        let mut work = KeyWork::default();
        let version = Bytes::from_static(b"1");
        let far = "far".to_owned();
        work.name(&version, Some(&far));
        assert_eq!(work.named[&version].as_ref(), Some(&far));
        work.name(&version, None);
        work.name(&version, Some(&far));
        assert_eq!(work.named[&version], None);
    }
}

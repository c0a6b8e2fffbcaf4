//! The changes that were read and are not dealt with yet.
//!
//! Different keys are copied at the same time, and the changes of one key in their order. The position stays before the
//! oldest open change, so a long object holds it back, but does not hold up the keys behind it.
//!
//! A delete marker stays here, with the later changes of its key, while an earlier write of any key is open. Tasks never
//! wait for each other, so the oldest open change can always begin.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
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

/// Returns whether a client has created a delete marker with a change.
pub(super) fn is_marker(change: &ChangeRecord) -> bool {
    change.event() == ChangeEvent::MarkerCreated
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

/// What becomes of a delete marker that follows no open write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeletionGate {
    /// It may be sent.
    Open,
    /// It is listed as waiting, because a version has failed or a pass is under way.
    Closed,
    /// It stays in the window until the failures are searched.
    Undecided,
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
    /// Those of them that another site has brought.
    pub(super) received: BTreeSet<Bytes>,
    /// The delete markers that may be sent.
    pub(super) cleared: BTreeSet<Bytes>,
    /// The versions that the later changes of the key create, which have stayed in the window.
    pub(super) withheld: BTreeSet<Bytes>,
    /// Whether a pass has reached the key.
    pub(super) is_walked: bool,
    /// Whether a failure of the key is repeated.
    pub(super) is_retried: bool,
}

impl KeyWork {
    fn add(&mut self, change: &ChangeRecord) {
        self.changes.push(change.position.clone());
        if creates_version(change) {
            self.created.insert(change.version.clone());
            if change.sender != 0 {
                self.received.insert(change.version.clone());
            }
        }
        if is_marker(change) {
            self.cleared.insert(change.version.clone());
        }
        self.name(&change.version, change.replica_of.as_ref());
    }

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

fn creates_version(change: &ChangeRecord) -> bool {
    is_write(change) || is_marker(change)
}

/// What no task of a key has got yet.
#[derive(Debug, Default)]
struct QueuedWork {
    changes: VecDeque<Arc<ChangeRecord>>,
    /// The reasons besides the changes.
    other: KeyWork,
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
    /// The positions of those for which later delete markers wait.
    writes: BTreeSet<Bytes>,
    /// The keys whose next change is a delete marker that has to wait, by its position.
    blocked: BTreeMap<Bytes, Bytes>,
    waiting: BTreeMap<Bytes, QueuedWork>,
    running: BTreeMap<Bytes, KeyWork>,
    /// The keys whose work may be able to begin, in this order.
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
        let waiting = self.waiting.values().map(|queued| &queued.other);
        let all = waiting.chain(self.running.values());
        all.filter(|work| work.is_retried).count()
    }

    /// Returns whether a delete marker waits here.
    pub(super) fn has_blocked_markers(&self) -> bool {
        !self.blocked.is_empty()
    }

    fn follows_open_write(&self, position: &Bytes) -> bool {
        self.writes.first().is_some_and(|write| write <= position)
    }

    /// Returns whether all writes up to a place are read and dealt with.
    pub(super) fn has_settled(&self, mark: &LogMark) -> bool {
        self.read.changes >= mark.changes && !self.follows_open_write(&mark.position)
    }

    fn is_due(&self, marker: &Bytes, gate: DeletionGate) -> bool {
        gate != DeletionGate::Undecided && !self.follows_open_write(marker)
    }

    fn queue(&mut self, key: &Bytes) -> &mut QueuedWork {
        self.ready.push(key.clone());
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
            let queued = self.queue(&change.key);
            queued.changes.push_back(Arc::clone(&change));
            // New tags can make a rule select a version, so they count too.
            if !is_deletion && !is_marker(&change) {
                self.writes.insert(change.position.clone());
            }
            self.open
                .insert(change.position.clone(), OpenChange { before, change });
        }
    }

    /// Adds a key that a pass has reached.
    pub(super) fn walk(&mut self, key: &Bytes) {
        self.queue(key).other.is_walked = true;
    }

    /// Notes that no work so far belongs to the current pass.
    pub(super) fn forget_walk(&mut self) {
        let waiting = self.waiting.values_mut().map(|queued| &mut queued.other);
        let all = waiting.chain(self.running.values_mut());
        all.for_each(|work| work.is_walked = false);
    }

    /// Adds a version that has failed.
    pub(super) fn retry(&mut self, key: &Bytes, version: &Bytes) {
        let work = &mut self.queue(key).other;
        work.is_retried = true;
        work.name(version, None);
    }

    /// Adds a delete marker that is listed as waiting, and whose earlier writes are dealt with.
    pub(super) fn release(&mut self, key: &Bytes, version: &Bytes) {
        self.retry(key, version);
        self.queue(key).other.cleared.insert(version.clone());
    }

    /// Takes the work of a key up to the first delete marker that has to wait.
    fn take_work(&mut self, key: &Bytes, gate: DeletionGate) -> Option<KeyWork> {
        let mut queued = self.waiting.remove(key)?;
        let mut work = std::mem::take(&mut queued.other);
        while let Some(change) = queued.changes.front()
            && (!is_marker(change) || self.is_due(&change.position, gate))
        {
            work.add(change);
            queued.changes.pop_front();
        }
        let has_work = work != KeyWork::default();
        if has_work {
            let withheld = queued.changes.iter().filter(|one| creates_version(one));
            work.withheld = withheld.map(|one| one.version.clone()).collect();
        }
        if gate != DeletionGate::Open {
            work.cleared.clear();
        }
        if let Some(marker) = queued.changes.front() {
            self.blocked.insert(marker.position.clone(), key.clone());
            self.waiting.insert(key.clone(), queued);
        }
        has_work.then_some(work)
    }

    /// Returns the keys whose work can begin now.
    pub(super) fn start(&mut self, gate: DeletionGate) -> Vec<(Bytes, KeyWork)> {
        while let Some(marker) = self.blocked.keys().next()
            && self.is_due(marker, gate)
        {
            let first = self.blocked.pop_first();
            self.ready.extend(first.map(|(_, key)| key));
        }
        let mut started = Vec::new();
        for key in std::mem::take(&mut self.ready) {
            if !self.running.contains_key(&key)
                && let Some(work) = self.take_work(&key, gate)
            {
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
            self.writes.remove(position);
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
        let started = window.start(DeletionGate::Open).into_iter();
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
    fn a_marker_waits_for_earlier_writes_only_and_takes_its_key_along() {
        let marker = |number, key| ChangeRecord {
            event: ChangeEvent::MarkerCreated.into(),
            ..change(number, key)
        };
        let mut window = ChangeWindow::default();
        for one in [
            change(1, "a"),
            change(2, "b"),
            marker(3, "a"),
            marker(4, "b"),
            change(5, "a"),
            change(6, "later"),
        ] {
            window.add(one.into(), true);
        }
        assert_eq!(started(&mut window).len(), 3);
        window.finish(&"a".into());
        assert_eq!(started(&mut window), []);
        window.finish(&"b".into());
        assert_eq!(window.start(DeletionGate::Undecided), []);
        assert_eq!(started(&mut window), [("a".into(), 2), ("b".into(), 1)]);
        assert!(!window.has_blocked_markers());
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

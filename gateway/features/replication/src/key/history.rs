//! The replica rows of one key, and the changes that a task makes to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use cairn_service::replication::is_waiting_deletion;
use cairn_wire::metadata::{
    Replica, ReplicaChange, ReplicaDetails, ReplicaFailure, ReplicasAnswer,
};

use crate::fault::REPLICA_MISSING;

/// What a new replica adds to the numbers of its rule.
#[derive(Debug, Default)]
struct CountedCopy {
    rule: String,
    length: u64,
}

/// What a destination has of a key.
#[derive(Debug, Default)]
pub(super) struct KeyHistory {
    key: Bytes,
    /// The newest rows, by their versions.
    rows: BTreeMap<Bytes, Replica>,
    /// The oldest row that was read.
    read_until: Bytes,
    /// Whether all rows were read.
    is_complete: bool,
    /// The version that this task has made the current one in the destination.
    written: Option<Bytes>,
    /// The rows to store. A version that was copied now has its rule and its length.
    changed: BTreeMap<Bytes, Option<CountedCopy>>,
    /// The versions that are sent for the second time.
    repeated: BTreeSet<Bytes>,
}

fn is_copied(row: &Replica) -> bool {
    !row.target_version.is_empty()
}

impl KeyHistory {
    pub(super) fn new(key: Bytes) -> Self {
        Self {
            key,
            ..Self::default()
        }
    }

    /// Returns the version after which the next page begins, unless the rows from `oldest` on and the last replica are known.
    pub(super) fn next_page(&self, oldest: &Bytes) -> Option<Bytes> {
        let has_begun = !self.read_until.is_empty();
        let has_enough = has_begun && self.read_until <= oldest && self.last().is_some();
        (!self.is_complete && !has_enough).then(|| self.read_until.clone())
    }

    pub(super) fn add_page(&mut self, page: ReplicasAnswer) {
        self.is_complete = !page.truncated;
        for row in page.replicas {
            self.read_until = row.version.clone();
            self.rows.entry(row.version.clone()).or_insert(row);
        }
    }

    pub(super) fn row(&self, version: &Bytes) -> Option<&Replica> {
        self.rows.get(version)
    }

    /// Returns the row of a version if the destination has it.
    pub(super) fn replica(&self, version: &Bytes) -> Option<&Replica> {
        self.row(version).filter(|row| is_copied(row))
    }

    /// Returns the row of the newest version that the destination has.
    pub(super) fn last(&self) -> Option<&Replica> {
        self.rows.values().rev().find(|row| is_copied(row))
    }

    /// Returns the row of the replica that was written last.
    pub(super) fn written_last(&self) -> Option<&Replica> {
        let written = self
            .written
            .as_ref()
            .and_then(|version| self.replica(version));
        written.or_else(|| self.last())
    }

    /// Returns whether an older version is the current one in the destination.
    pub(super) fn is_out_of_order(&self) -> bool {
        let last = self.last().map(|last| &last.version);
        self.written.is_some() && self.written.as_ref() < last
    }

    /// Returns whether a version in the destination is a known replica.
    pub(super) fn claims(&self, id: &str) -> bool {
        self.rows.values().any(|row| row.target_version == id)
    }

    /// Returns the IDs of all known replicas.
    pub(super) fn claimed(&self) -> BTreeSet<&str> {
        self.rows
            .values()
            .map(|row| row.target_version.as_str())
            .collect()
    }

    pub(super) fn versions_after(&self, position: &Bytes) -> Vec<Bytes> {
        let newer = self
            .rows
            .range::<Bytes, _>((Bound::Excluded(position), Bound::Unbounded));
        newer.map(|(version, _)| version.clone()).collect()
    }

    /// Returns the failed versions to try again, from the oldest on: those that are named, and those after the last replica.
    pub(super) fn repeatable(&self, named: &BTreeSet<Bytes>) -> Vec<Bytes> {
        let last = self.last().map(|last| &last.version);
        let is_repeatable = |row: &&Replica| {
            let has_failed = row.failure.as_ref().is_some_and(|one| !one.is_permanent);
            has_failed
                && !is_copied(row)
                && (named.contains(&row.version) || Some(&row.version) > last)
        };
        let rows = self.rows.values().filter(is_repeatable);
        rows.map(|row| row.version.clone()).collect()
    }

    /// Returns the row of a version for a change, which will be stored.
    fn change(&mut self, version: &Bytes) -> &mut Replica {
        self.changed.entry(version.clone()).or_default();
        self.rows.entry(version.clone()).or_insert_with(|| Replica {
            key: self.key.clone(),
            version: version.clone(),
            ..Replica::default()
        })
    }

    pub(super) fn remove(&mut self, version: &Bytes) {
        if self.rows.remove(version).is_some() {
            self.changed.entry(version.clone()).or_default();
        }
    }

    /// Notes that a replica is the current version in the destination. Returns whether it is the first one of its version.
    pub(super) fn arrived(
        &mut self,
        version: &Bytes,
        id: String,
        details: ReplicaDetails,
        rule: &str,
        length: u64,
    ) -> bool {
        let is_first = self.replica(version).is_none() && !self.repeated.contains(version);
        let stale = self.last().filter(|last| last.is_source_deleted);
        if let Some(stale) = stale
            .map(|last| last.version.clone())
            .filter(|stale| stale < version)
        {
            self.remove(&stale);
        }
        let row = self.change(version);
        row.target_version = id;
        row.details = Some(details);
        row.upload = String::new();
        row.failure = None;
        row.is_original = false;
        if is_first {
            self.changed.insert(
                version.clone(),
                Some(CountedCopy {
                    rule: rule.to_owned(),
                    length,
                }),
            );
        }
        self.written = Some(version.clone());
        is_first
    }

    /// Notes that a version is itself the replica of a version in the destination.
    pub(super) fn found_original(&mut self, version: &Bytes, id: String, details: ReplicaDetails) {
        let row = self.change(version);
        row.target_version = id;
        row.details = Some(details);
        row.failure = None;
        row.is_original = true;
        // The order of the two stores can differ. Sending the replica back would not mend that.
        self.written = None;
    }

    /// Notes the details that a replica has now, and that it has no failure.
    pub(super) fn followed(&mut self, version: &Bytes, details: ReplicaDetails) {
        let is_same =
            |row: &Replica| row.details.unwrap_or_default() == details && row.failure.is_none();
        if !self.row(version).is_some_and(is_same) {
            let row = self.change(version);
            row.details = Some(details);
            row.failure = None;
        }
    }

    /// Notes the unfinished upload of a version, or that there is none. Returns the change, which is to be stored at once.
    pub(super) fn uploads(&mut self, version: &Bytes, upload: &str) -> ReplicaChange {
        let row = self.change(version);
        upload.clone_into(&mut row.upload);
        ReplicaChange {
            replica: Some(row.clone()),
            ..ReplicaChange::default()
        }
    }

    /// Lists a version as failed. Returns whether it was not listed before.
    pub(super) fn fail(&mut self, version: &Bytes, failure: ReplicaFailure) -> bool {
        let row = self.row(version).filter(|row| !is_waiting_deletion(row));
        let known = row.and_then(|row| row.failure.as_ref());
        let is_new = known.is_none();
        if !(failure.is_permanent && known.is_some_and(|known| known.is_permanent)) {
            self.change(version).failure = Some(failure);
        }
        is_new
    }

    /// Lists a delete marker as waiting, unless it is listed so already.
    pub(super) fn wait(&mut self, version: &Bytes, reason: ReplicaFailure) {
        if !self.row(version).is_some_and(is_waiting_deletion) {
            self.change(version).failure = Some(reason);
        }
    }

    /// Returns whether a version is sent again because an older one has hidden it.
    pub(super) fn is_repeated(&self, version: &Bytes) -> bool {
        self.repeated.contains(version)
    }

    /// Notes that the destination lacks a version.
    pub(super) fn lost(&mut self, version: &Bytes, failure: ReplicaFailure) {
        let row = self.change(version);
        row.target_version.clear();
        row.details = None;
        row.failure = Some(failure);
    }

    pub(super) fn is_lost(&self, version: &Bytes) -> bool {
        let failure = self.row(version).and_then(|row| row.failure.as_ref());
        failure.is_some_and(|failure| failure.code == REPLICA_MISSING)
    }

    /// Notes which version is the newest one in the destination. If it is no known replica, nothing counts as hidden.
    pub(super) fn found_on_top(&mut self, id: &str) {
        let row = self.rows.values().find(|row| row.target_version == id);
        self.written = row.map(|row| row.version.clone());
    }

    /// Accepts the order that the versions have in the destination.
    pub(super) fn accept_order(&mut self) {
        self.written = None;
    }

    /// Drops everything about a version but its replica.
    pub(super) fn give_up(&mut self, version: &Bytes) {
        match self.replica(version) {
            Some(row) if row.failure.is_some() => self.change(version).failure = None,
            Some(_) => {}
            None => self.remove(version),
        }
    }

    /// Drops the row of a deleted version. That of the last replica stays, because it decides about the next delete marker.
    pub(super) fn source_deleted(&mut self, version: &Bytes) {
        match self.last().filter(|last| last.version == version) {
            Some(last) if last.is_source_deleted => {}
            Some(_) => self.change(version).is_source_deleted = true,
            None => self.remove(version),
        }
    }

    /// Drops the rows of all replicas, after the last version of the key was deleted.
    pub(super) fn drop_replicas(&mut self) {
        for version in self.versions_after(&Bytes::new()) {
            if self.replica(&version).is_some() {
                self.remove(&version);
            }
        }
    }

    /// Returns the newest version if an older one hides it in the destination. It counts as missing from now on.
    pub(super) fn take_hidden(&mut self) -> Option<Bytes> {
        if !self.is_out_of_order() {
            return None;
        }
        let hidden = self.last()?.version.clone();
        self.change(&hidden).target_version.clear();
        self.repeated.insert(hidden.clone());
        Some(hidden)
    }

    /// Returns the rows that have changed since the last call, from the oldest version on.
    pub(super) fn take_changes(&mut self) -> Vec<ReplicaChange> {
        let change = |(version, copied): (Bytes, Option<CountedCopy>)| {
            let CountedCopy { rule, length } = copied.unwrap_or_default();
            let row = self.rows.get(&version).cloned();
            ReplicaChange {
                removed: row.is_none(),
                replica: row.or_else(|| {
                    Some(Replica {
                        key: self.key.clone(),
                        version,
                        ..Replica::default()
                    })
                }),
                rule,
                length,
            }
        };
        std::mem::take(&mut self.changed)
            .into_iter()
            .map(change)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(number: u8) -> Bytes {
        vec![number].into()
    }

    fn arrive(history: &mut KeyHistory, number: u8) -> bool {
        history.arrived(
            &version(number),
            format!("id{number}"),
            ReplicaDetails::default(),
            "rule",
            7,
        )
    }

    fn fail(history: &mut KeyHistory, number: u8, is_permanent: bool) -> bool {
        let failure = ReplicaFailure {
            is_permanent,
            ..ReplicaFailure::default()
        };
        history.fail(&version(number), failure)
    }

    #[test]
    fn a_version_that_arrives_late_hides_the_newest_one_until_that_is_sent_again() {
        let mut history = KeyHistory::default();
        assert!(arrive(&mut history, 3));
        assert_eq!(history.take_hidden(), None);
        history.take_changes();
        assert!(arrive(&mut history, 1));
        assert!(history.is_out_of_order());
        assert_eq!(history.written_last().unwrap().target_version, "id1");
        assert_eq!(history.take_hidden(), Some(version(3)));
        assert!(!arrive(&mut history, 3), "it is counted once");
        assert!(!history.is_out_of_order());
        let counted: Vec<u64> = history
            .take_changes()
            .iter()
            .map(|one| one.length)
            .collect();
        assert_eq!(counted, [7, 0]);
    }

    #[test]
    fn the_row_of_the_last_replica_outlives_its_source_until_another_one_arrives() {
        let mut history = KeyHistory::default();
        for number in [1, 2] {
            arrive(&mut history, number);
        }
        for number in [1, 2] {
            history.source_deleted(&version(number));
        }
        assert_eq!(history.versions_after(&Bytes::new()), [version(2)]);
        arrive(&mut history, 3);
        let removed: Vec<bool> = history
            .take_changes()
            .iter()
            .map(|one| one.removed)
            .collect();
        assert_eq!(removed, [true, true, false]);
    }

    #[test]
    fn failures_after_the_last_replica_are_repeated_before_a_newer_version() {
        let mut history = KeyHistory::default();
        assert!(fail(&mut history, 1, false));
        assert!(!fail(&mut history, 1, false), "it is listed already");
        arrive(&mut history, 2);
        fail(&mut history, 3, false);
        fail(&mut history, 4, true);
        assert_eq!(history.repeatable(&BTreeSet::new()), [version(3)]);
        let named = [1, 4].map(version).into();
        assert_eq!(history.repeatable(&named), [1, 3].map(version));
    }
}

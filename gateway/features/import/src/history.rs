//! Compares the versions of a key in both stores. Nothing here does I/O.
//!
//! Cairn orders versions by their commits, so none can be put between others later. In the place of a version that cannot
//! be copied stands a delete marker with its time:
//!
//! ```text
//!   there   1   2   3        1   2   3
//!   here    1   x   3        1   x   x
//!               │                └───┴── they are waiting: the next import tries both again
//!               └── it is lost: each import lists the failure again
//! ```
//!
//! An older version can therefore never pass for the object.
//!
//! Times only identify versions. Which of two stores wrote later decides nothing, because their clocks differ.

use cairn_s3::client::StoredVersion;
use cairn_s3::results::ListedVersion;
use cairn_s3::{Timestamp, VersionId};

use super::plan::md5;

/// A source whose clock is further ahead than this refuses Cairn's signatures.
const SOURCE_AHEAD_MAX_MS: u64 = 15 * 60 * 1_000;

/// Who has written a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provenance {
    Client,
    /// An import, of a version with this time in the source.
    Import(Timestamp),
    /// An import below feature level 27, which may have stored the present instead of a time in the future.
    ClampedImport,
}

/// A version that the bucket of the import has already.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Held {
    pub(super) id: VersionId,
    /// The time that clients see, or that of a rename.
    pub(super) modified: Timestamp,
    pub(super) provenance: Provenance,
    pub(super) length: u64,
    pub(super) etag: String,
    /// Whether the ETag tells nothing about the bytes.
    pub(super) hides_md5: bool,
    pub(super) is_delete_marker: bool,
}

impl Held {
    pub(super) fn of(listed: &ListedVersion<'_>) -> Self {
        Self {
            id: listed.version_id,
            modified: listed.written,
            provenance: match listed.source_time {
                Some(time) => Provenance::Import(time),
                None if listed.is_imported => Provenance::ClampedImport,
                None => Provenance::Client,
            },
            length: listed.object.size,
            etag: listed.object.etag.to_owned(),
            hides_md5: listed.hides_md5,
            is_delete_marker: listed.is_delete_marker,
        }
    }

    pub(super) fn is_imported(&self) -> bool {
        self.provenance != Provenance::Client
    }

    /// Returns whether this version has the time of a version in the source, or may have lost that time by clamping.
    fn has_time_of(&self, there: &StoredVersion) -> bool {
        // Rows cannot store the time zero.
        let there_ms = there.modified.millis().max(1);
        match self.provenance {
            Provenance::Import(time) => time.millis() == there_ms,
            Provenance::Client => self.modified.millis() == there_ms,
            Provenance::ClampedImport => match there_ms.checked_sub(self.modified.millis()) {
                None => false,
                Some(0) => true,
                Some(_) if self.is_delete_marker => true,
                // No row of a multipart object shows that it was clamped, so a later upload of the same file would match too.
                Some(lost_ms) => {
                    self.etag == there.etag
                        && (!self.etag.contains('-') || lost_ms <= SOURCE_AHEAD_MAX_MS)
                }
            },
        }
    }
}

/// A delete marker in the place of a version that could not be copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StandIn {
    pub(super) id: VersionId,
    /// The position of the version among those of the other store.
    pub(super) at: usize,
    /// Whether the marker directly follows an object, which would appear in reads of the past without the marker.
    pub(super) hides_object: bool,
}

/// What the versions of a key have in common in both stores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    /// How many versions, from the oldest on, need no transfer.
    pub(super) done: usize,
    /// Whether the newest version here was imported, and the other store no longer has it.
    pub(super) is_newest_withdrawn: bool,
    /// The positions of the versions that are missing and stay so, because the newest version here is a client's.
    pub(super) hidden: Vec<usize>,
    stand_ins: Vec<StandIn>,
    /// The positions here of the versions of the other store.
    present: Vec<Option<usize>>,
}

impl History {
    /// Compares two lists that begin with the oldest version.
    pub(super) fn new(there: &[StoredVersion], here: &[Held]) -> Self {
        let mut history = Self {
            present: vec![None; there.len()],
            ..Self::default()
        };
        let mut previous = None;
        for (place, version) in here.iter().enumerate() {
            let is_known = history.add(there, place, version, previous);
            history.is_newest_withdrawn = !is_known && version.is_imported();
            previous = Some(version);
        }
        if here.last().is_some_and(|newest| !newest.is_imported()) {
            history.hidden = history.absent(history.done).collect();
            history.done = there.len();
        }
        history
    }

    /// Adds the next version that is here, with its place. Returns whether the other store knows it.
    fn add(
        &mut self,
        there: &[StoredVersion],
        place: usize,
        version: &Held,
        previous: Option<&Held>,
    ) -> bool {
        let rest = there.get(self.done..).unwrap_or_default();
        if let Some(at) = rest.iter().position(|one| is_same(one, version)) {
            let at = self.done + at;
            if let Some(present) = self.present.get_mut(at) {
                *present = Some(place);
            }
            self.done = at + 1;
            return true;
        }
        let is_free = |at: usize| {
            !self.is_present(at) && self.stand_ins.iter().all(|stand_in| stand_in.at != at)
        };
        let mut missing = there.iter().enumerate().filter(|(at, _)| is_free(*at));
        let found = missing.find(|(_, one)| stands_for(version, one));
        let found = found.map(|(at, _)| at);
        self.stand_ins.extend(found.map(|at| StandIn {
            id: version.id,
            at,
            hides_object: previous.is_some_and(|held| !held.is_delete_marker),
        }));
        found.is_some()
    }

    /// Returns the positions, from `first` on, of the versions for which no delete marker stands.
    pub(super) fn absent(&self, first: usize) -> impl Iterator<Item = usize> {
        (first..self.present.len()).filter(|at| self.stand_ins.iter().all(|one| one.at != *at))
    }

    /// Returns whether the version at this position there is here.
    pub(super) fn is_present(&self, at: usize) -> bool {
        self.present.get(at).is_some_and(Option::is_some)
    }

    /// Returns the positions of the versions that both stores have: those there and here.
    pub(super) fn common(&self) -> impl Iterator<Item = (usize, usize)> {
        let all = self.present.iter().enumerate();
        all.filter_map(|(at, place)| Some((at, (*place)?)))
    }

    /// Returns the positions of the versions that cannot be copied any more, because newer ones are here.
    pub(super) fn lost(&self) -> Vec<usize> {
        let places = self.stand_ins.iter().map(|stand_in| stand_in.at);
        let mut lost: Vec<usize> = places
            .filter(|at| *at < self.done && !self.is_present(*at))
            .collect();
        lost.sort_unstable();
        lost
    }

    /// Returns the delete markers for versions that are to be transferred.
    pub(super) fn waiting(&self) -> Vec<StandIn> {
        let all = self.stand_ins.iter().copied();
        all.filter(|stand_in| stand_in.at >= self.done).collect()
    }

    /// Returns the delete markers for versions that have arrived since, if reads of the past do not need them.
    pub(super) fn outdated(&self) -> Vec<StandIn> {
        let all = self.stand_ins.iter().copied();
        all.filter(|stand_in| self.is_present(stand_in.at) && !stand_in.hides_object)
            .collect()
    }
}

/// Returns whether a delete marker here stands for a version there.
fn stands_for(here: &Held, there: &StoredVersion) -> bool {
    here.is_imported()
        && here.is_delete_marker
        && !there.is_delete_marker
        && here.has_time_of(there)
}

fn is_same(there: &StoredVersion, here: &Held) -> bool {
    // An object without a version ID can be replaced within the resolution of its time.
    let may_differ = there.version_id.is_none() && !here.hides_md5;
    let may_differ = may_differ && is_md5(&there.etag) && is_md5(&here.etag);
    is_alike(there, here) && (!may_differ || there.etag == here.etag)
}

/// Returns whether a version has the time and the length of the one here. The ETags can differ.
pub(super) fn is_alike(there: &StoredVersion, here: &Held) -> bool {
    here.has_time_of(there)
        && there.length == here.length
        && there.is_delete_marker == here.is_delete_marker
}

/// Returns whether only the ETags say that a version differs from that here. They do not if the other store has encrypted
/// the object.
pub(super) fn differs_in_etag(there: &StoredVersion, here: &Held) -> bool {
    is_alike(there, here) && !is_same(there, here)
}

fn is_md5(etag: &str) -> bool {
    md5(etag).is_some()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const OLD: &str = "0123456789abcdef0123456789abcdef";
    pub(crate) const NEW: &str = "1123456789abcdef0123456789abcdef";

    pub(crate) fn there(millis: u64, etag: &str, id: Option<&str>) -> StoredVersion {
        StoredVersion {
            key: "a".into(),
            version_id: id.map(str::to_owned),
            modified: Timestamp::from_millis(millis),
            etag: etag.into(),
            length: 5,
            is_delete_marker: false,
            may_be_archived: false,
        }
    }

    pub(crate) fn here(millis: u64, etag: &str) -> Held {
        Held {
            id: VersionId::Null,
            provenance: Provenance::Import(Timestamp::from_millis(millis)),
            modified: Timestamp::from_millis(millis),
            length: 5,
            etag: etag.into(),
            hides_md5: false,
            is_delete_marker: false,
        }
    }

    pub(crate) fn client(millis: u64, etag: &str) -> Held {
        Held {
            provenance: Provenance::Client,
            ..here(millis, etag)
        }
    }

    fn clamped(held: Held) -> Held {
        Held {
            provenance: Provenance::ClampedImport,
            ..held
        }
    }

    fn marker(millis: u64) -> Held {
        Held {
            length: 0,
            is_delete_marker: true,
            ..here(millis, "")
        }
    }

    /// Returns how many versions need no transfer, or `None` if the key is left alone.
    fn transferred(there: &[StoredVersion], here: &[Held]) -> Option<usize> {
        let history = History::new(there, here);
        history.hidden.is_empty().then_some(history.done)
    }

    #[test]
    fn only_missing_versions_are_transferred() {
        let versions = [1, 2, 2, 3].map(|time| there(time, OLD, Some("v")));
        for (held, expected) in [
            (vec![], Some(0)),
            (vec![1], Some(1)),
            // Two versions can have the same time.
            (vec![1, 2], Some(2)),
            (vec![1, 2, 2], Some(3)),
            (vec![1, 2, 2, 3], Some(4)),
            // The store has removed the oldest version since.
            (vec![0, 1, 2], Some(2)),
            // The store has removed a version that was newer than all others.
            (vec![1, 2, 9], Some(2)),
        ] {
            let held: Vec<Held> = held.into_iter().map(|time| here(time, OLD)).collect();
            assert_eq!(transferred(&versions, &held), expected, "{held:?}");
        }
    }

    #[test]
    fn a_version_of_a_client_is_left_alone_whatever_its_time() {
        let versions = [10, 20].map(|time| there(time, OLD, Some("v")));
        for time in [1, 15, 20, 99] {
            let deletion = Held {
                provenance: Provenance::Client,
                ..marker(time)
            };
            let upload = Held {
                length: 6,
                ..client(time, NEW)
            };
            for newest in [upload, deletion] {
                let history = History::new(&versions, &[here(10, OLD), newest]);
                assert_eq!((history.done, history.hidden), (2, vec![1]), "{time}");
            }
        }
    }

    #[test]
    fn a_clamped_version_is_recognised_by_its_content() {
        const PARTS: &str = "0123456789abcdef0123456789abcdef-2";
        const LATE_MS: u64 = 6 + SOURCE_AHEAD_MAX_MS;
        for (there_ms, there_etag, here_etag, done) in [
            (LATE_MS, OLD, OLD, 1),
            (9, NEW, OLD, 0),
            (4, OLD, OLD, 0),
            (9, PARTS, PARTS, 1),
            (LATE_MS, PARTS, PARTS, 0),
        ] {
            let listed = [there(there_ms, there_etag, Some("v"))];
            let found = transferred(&listed, &[clamped(here(5, here_etag))]);
            assert_eq!(found, Some(done), "{there_ms} {there_etag}");
        }
        let versions = [7, 8].map(|time| there(time, OLD, Some("v")));
        let history = History::new(&versions, &[here(1, OLD), marker(2)].map(clamped));
        assert_eq!((history.done, history.waiting().len()), (1, 1));
    }

    #[test]
    fn an_object_that_was_replaced_there_is_transferred_again() {
        let held = [here(5, OLD)];
        assert_eq!(transferred(&[there(5, OLD, None)], &held), Some(1));
        assert_eq!(transferred(&[there(6, NEW, None)], &held), Some(0));
        assert_eq!(transferred(&[there(5, NEW, None)], &held), Some(0));
        assert!(differs_in_etag(&there(5, NEW, None), &held[0]));
        assert!(!differs_in_etag(&there(6, NEW, None), &held[0]));
        let encrypted = Held {
            hides_md5: true,
            ..here(5, NEW)
        };
        assert_eq!(transferred(&[there(5, OLD, None)], &[encrypted]), Some(1));
    }

    #[test]
    fn a_version_that_could_not_be_copied_is_tried_again_unless_newer_ones_are_here() {
        let versions = [1, 2, 3].map(|time| there(time, OLD, Some("v")));
        // The versions here, how many need no transfer, and those that are lost, waiting, and here since.
        for (held, done, lost, waiting, outdated) in [
            (vec![marker(1)], 0, vec![], vec![0], vec![]),
            (vec![here(1, OLD), marker(2)], 1, vec![], vec![1], vec![]),
            (
                vec![here(1, OLD), marker(2), marker(3)],
                1,
                vec![],
                vec![1, 2],
                vec![],
            ),
            (
                vec![here(1, OLD), marker(2), here(3, OLD)],
                3,
                vec![1],
                vec![],
                vec![],
            ),
            (vec![marker(1), here(2, OLD)], 2, vec![0], vec![], vec![]),
            // The removal of the marker was interrupted.
            (vec![marker(1), here(1, OLD)], 1, vec![], vec![], vec![0]),
            // This marker has hidden the first version.
            (
                vec![here(1, OLD), marker(2), here(2, OLD)],
                2,
                vec![],
                vec![],
                vec![],
            ),
            // An application has written here since.
            (vec![marker(1), client(9, OLD)], 3, vec![0], vec![], vec![]),
        ] {
            let history = History::new(&versions, &held);
            let places = |all: Vec<StandIn>| all.iter().map(|one| one.at).collect::<Vec<_>>();
            let found = (
                history.done,
                history.lost(),
                places(history.waiting()),
                places(history.outdated()),
            );
            assert_eq!(found, (done, lost, waiting, outdated), "{held:?}");
        }
    }

    #[test]
    fn a_copied_delete_marker_stands_for_nothing() {
        let deleted = StoredVersion {
            length: 0,
            is_delete_marker: true,
            ..there(2, "", Some("m"))
        };
        let versions = [there(1, OLD, Some("v")), deleted];
        let history = History::new(&versions, &[here(1, OLD), marker(2)]);
        assert_eq!((history.done, history.lost()), (2, vec![]));
        assert!(history.waiting().is_empty() && history.hidden.is_empty());
    }
}

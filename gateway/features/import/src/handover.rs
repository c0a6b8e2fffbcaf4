//! Tells a conflict from an ordinary write, when a client's version hides versions of the source. Nothing here does I/O.
//!
//! A client that replaces an imported object supersedes that object. The same write is a conflict if the source has a version
//! that no import had offered to clients by then. The clocks of two stores cannot be compared, so a bucket records pairs of
//! times, and each time is compared only with times of its own store.

use cairn_s3::client::StoredVersion;
use cairn_s3::{Code, S3Error, Timestamp};
use serde::{Deserialize, Serialize};

use crate::history::Held;
use crate::record::SourceId;

/// The moment from which clients of Cairn could see what a source had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Handover {
    /// The digest of the source and of the prefix of the import.
    scope: String,
    prefix_len: usize,
    /// The moment by Cairn's clock.
    here_ms: u64,
    /// The source's versions up to this time were imported, by the source's clock.
    source_ms: u64,
    /// Since when clients can have deleted copies of these versions without a trace. `None` at the start of a live import, during
    /// which every deletion leaves a marker.
    copied_ms: Option<u64>,
    /// Later versions up to this time of the source may have been copied too.
    #[serde(default)]
    listed_ms: u64,
    /// When the job was submitted, if it has not finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unfinished_job_ms: Option<u64>,
}

const NEVER: Timestamp = Timestamp::from_millis(u64::MAX);

impl Handover {
    pub(crate) fn new(source: &SourceId, prefix: &str, here: Timestamp, source_ms: u64) -> Self {
        Self {
            scope: source.digest_with(prefix),
            prefix_len: prefix.len(),
            here_ms: here.millis(),
            source_ms,
            copied_ms: None,
            listed_ms: 0,
            unfinished_job_ms: None,
        }
    }

    /// Marks the handover at the end of an import whose latest listed version has this time.
    pub(crate) fn after_copying(self, listed_ms: u64) -> Self {
        Self {
            copied_ms: Some(self.here_ms),
            listed_ms,
            ..self
        }
    }

    /// Stands for an import that may not finish. No write supersedes its versions, and only a deletion that the change log still
    /// has counts.
    pub(crate) fn unfinished(
        source: &SourceId,
        prefix: &str,
        job: Timestamp,
        source_ms: u64,
    ) -> Self {
        Self {
            unfinished_job_ms: Some(job.millis()),
            ..Self::new(source, prefix, NEVER, source_ms).after_copying(u64::MAX)
        }
    }

    /// Stands for an import by a release without handovers.
    pub(crate) fn unrecorded(source: &SourceId) -> Self {
        Self::unfinished(source, "", Timestamp::from_millis(0), 0)
    }

    fn precedes(&self, write: &Held, source: &SourceId, version: &StoredVersion) -> bool {
        self.here_ms < write.modified.millis()
            && version.modified.millis() <= self.source_ms
            && self.has_key_of(source, version)
    }

    fn has_key_of(&self, source: &SourceId, version: &StoredVersion) -> bool {
        let prefix = version.key.get(..self.prefix_len);
        prefix.is_some_and(|prefix| source.digest_with(prefix) == self.scope)
    }
}

/// The handovers of a bucket, from the oldest to the newest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Handovers(Vec<Handover>);

impl Handovers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, mut new: Handover) {
        // A finished import has seen whatever the unfinished imports have copied.
        if new.copied_ms.is_some() && new.unfinished_job_ms.is_none() {
            let is_ended =
                |old: &mut Handover| old.scope == new.scope && old.unfinished_job_ms.is_some();
            let ended = self
                .0
                .extract_if(.., is_ended)
                .filter_map(|old| old.copied_ms);
            new.copied_ms = ended.chain(new.copied_ms).min();
        }
        let is_covered = self.0.iter().any(|old| {
            old.scope == new.scope
                && old.here_ms <= new.here_ms
                && old.source_ms >= new.source_ms
                && old.listed_ms >= new.listed_ms
                && old.copied_ms.is_some() >= new.copied_ms.is_some()
        });
        if !is_covered {
            self.0.push(new);
        }
    }

    /// Notes that the unfinished imports of a prefix copy nothing after `now`.
    pub(crate) fn cancel(&mut self, source: &SourceId, prefix: &str, now: Timestamp) {
        let scope = source.digest_with(prefix);
        for one in self.0.iter_mut().filter(|one| one.scope == scope) {
            one.copied_ms = one.copied_ms.map(|ms| ms.min(now.millis()));
        }
    }

    /// Forgets the second oldest handover, if there is one. That can turn an ordinary write into a conflict, but hides none.
    pub(crate) fn shorten(&mut self) -> Option<Handover> {
        let forgotten = (self.0.len() > 1).then(|| self.0.remove(1))?;
        let mut later = self.0.iter_mut().skip(1);
        if let Some(next) = later.find(|next| next.scope == forgotten.scope) {
            next.copied_ms = next.copied_ms.into_iter().chain(forgotten.copied_ms).min();
        }
        Some(forgotten)
    }

    /// Returns the end of the first import that has tried to copy a version, apart from the job that was submitted at `ignored`.
    /// The end is in the future if only a deletion in the change log counts.
    pub(crate) fn copied_at(
        &self,
        source: &SourceId,
        version: &StoredVersion,
        ignored: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let is_ignored =
            |one: &Handover| ignored.is_some_and(|job| one.unfinished_job_ms == Some(job.millis()));
        let others = self
            .0
            .iter()
            .filter(|one| !is_ignored(one) && one.has_key_of(source, version));
        let ends = others.filter_map(|one| match version.modified.millis() {
            ms if ms <= one.source_ms => one.copied_ms.map(Timestamp::from_millis),
            ms => (ms <= one.listed_ms).then_some(NEVER),
        });
        ends.min()
    }

    /// Returns the end of the first import from any source.
    pub(crate) fn first_copied_at(&self) -> Option<Timestamp> {
        self.0
            .iter()
            .filter_map(|one| one.copied_ms)
            .min()
            .map(Timestamp::from_millis)
    }

    /// Returns the conflict of a key whose newest versions in Cairn are a client's. `hidden` are the versions of the source that
    /// Cairn lacks. Both lists begin with the oldest version.
    pub(crate) fn conflict(
        &self,
        source: &SourceId,
        hidden: &[&StoredVersion],
        here: &[Held],
    ) -> Option<S3Error> {
        let writes = here.iter().rev().take_while(|held| !held.is_imported());
        let first_write = writes.last()?;
        // Two deletions agree. Two objects with the same bytes can still have different metadata.
        if let ([only], Some(newest)) = (hidden, here.last())
            && only.is_delete_marker
            && newest.is_delete_marker
        {
            return None;
        }
        let unseen = hidden.iter().rev().find(|version| {
            !(self.0.iter()).any(|handover| handover.precedes(first_write, source, version))
        })?;
        let message = format!(
            "A client has written or deleted this key in Cairn, so the source's version of {} was not imported. To take the \
             source's version, delete the client's versions with `cairn rm --version-id`, and repeat the import with \
             --restore-deleted and this key as --prefix.",
            unseen.modified.to_iso8601()
        );
        Some(S3Error::because(Code::OperationAborted, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::tests::{NEW, OLD, client, there};

    const HANDED_OVER_MS: u64 = 500;
    const LATER_MS: u64 = HANDED_OVER_MS + 1;
    /// The source's clock is far ahead.
    const SEEN_MS: u64 = 9_000;

    fn source(url: &str) -> SourceId {
        SourceId::new(url, "photos")
    }

    fn handover(url: &str, prefix: &str, here_ms: u64, source_ms: u64) -> Handover {
        let here = Timestamp::from_millis(here_ms);
        Handover::new(&source(url), prefix, here, source_ms)
    }

    #[test]
    fn a_write_supersedes_only_what_was_handed_over_before() {
        for (case, url, prefix, written_ms, there_ms, etag, is_conflict) in [
            ("seen", "s", "", LATER_MS, SEEN_MS, OLD, false),
            ("seen in a prefix", "s", "a", LATER_MS, 1, OLD, false),
            ("written before", "s", "", HANDED_OVER_MS, 1, OLD, true),
            ("changed there", "s", "", u64::MAX, SEEN_MS + 1, OLD, true),
            ("the same bytes", "s", "", 1, SEEN_MS + 1, NEW, true),
            ("another prefix", "s", "b", LATER_MS, 1, OLD, true),
            ("another source", "t", "", LATER_MS, 1, OLD, true),
        ] {
            let mut handovers = Handovers::default();
            handovers.add(handover(url, prefix, HANDED_OVER_MS, SEEN_MS));
            let hidden = there(there_ms, etag, None);
            let conflict = handovers.conflict(&source("s"), &[&hidden], &[client(written_ms, NEW)]);
            assert_eq!(conflict.is_some(), is_conflict, "{case}");
        }
    }

    #[test]
    fn a_version_can_have_been_deleted_since_the_end_of_its_first_import() {
        let mut handovers = Handovers::default();
        let copied_at = |handovers: &Handovers, there_ms| {
            let time = handovers.copied_at(&source("s"), &there(there_ms, OLD, None), None);
            time.map(Timestamp::millis)
        };
        handovers.add(handover("s", "", 1, SEEN_MS));
        assert_eq!(copied_at(&handovers, SEEN_MS), None);
        for step in 0..3 {
            handovers.add(handover("s", "", LATER_MS + step, SEEN_MS + step).after_copying(0));
        }
        assert_eq!(copied_at(&handovers, SEEN_MS + 1), Some(LATER_MS + 1));
        assert_eq!(copied_at(&handovers, SEEN_MS + 3), None);
        while handovers.0.len() > 2 {
            handovers.shorten();
        }
        assert_eq!(copied_at(&handovers, SEEN_MS), Some(LATER_MS));
    }

    #[test]
    fn an_unfinished_import_counts_until_another_import_has_finished() {
        let (job, cancelled) = (
            Timestamp::from_millis(1),
            Timestamp::from_millis(HANDED_OVER_MS),
        );
        let copied_at = |handovers: &Handovers, ignored| {
            [SEEN_MS, SEEN_MS + 1, SEEN_MS + 2]
                .map(|ms| handovers.copied_at(&source("s"), &there(ms, OLD, None), ignored))
        };
        let mut handovers = Handovers::default();
        handovers.add(Handover::unfinished(&source("s"), "", job, SEEN_MS));
        assert_eq!(copied_at(&handovers, Some(job)), [None; 3]);
        assert_eq!(copied_at(&handovers, None), [Some(NEVER); 3]);
        handovers.cancel(&source("s"), "", cancelled);
        handovers.add(handover("s", "", LATER_MS, SEEN_MS).after_copying(SEEN_MS + 1));
        assert_eq!(
            copied_at(&handovers, None),
            [Some(cancelled), Some(NEVER), None]
        );
    }

    #[test]
    fn later_imports_end_no_conflict() {
        let mut handovers = Handovers::default();
        for step in 0..100 {
            handovers.add(handover("s", "", HANDED_OVER_MS + step, SEEN_MS + step));
        }
        assert!(handovers.shorten().is_some());
        let here = [client(LATER_MS, NEW), client(u64::MAX, NEW)];
        for (there_ms, is_conflict) in [(SEEN_MS, false), (SEEN_MS + 1, true)] {
            let conflict = handovers.conflict(&source("s"), &[&there(there_ms, OLD, None)], &here);
            assert_eq!(conflict.is_some(), is_conflict, "{there_ms}");
        }
    }
}

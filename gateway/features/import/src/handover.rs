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
}

impl Handover {
    pub(crate) fn new(source: &SourceId, prefix: &str, here: Timestamp, source_ms: u64) -> Self {
        Self {
            scope: source.digest_with(prefix),
            prefix_len: prefix.len(),
            here_ms: here.millis(),
            source_ms,
            copied_ms: None,
        }
    }

    /// Marks the handover at the end of an import.
    pub(crate) fn after_copying(self) -> Self {
        Self {
            copied_ms: Some(self.here_ms),
            ..self
        }
    }

    /// Stands for an import by a release without handovers. No write supersedes its versions, and only a deletion that the change
    /// log still has counts.
    pub(crate) fn unrecorded(source: &SourceId) -> Self {
        Self::new(source, "", Timestamp::from_millis(u64::MAX), u64::MAX).after_copying()
    }

    fn precedes(&self, write: &Held, source: &SourceId, version: &StoredVersion) -> bool {
        self.here_ms < write.modified.millis() && self.covers(source, version)
    }

    fn covers(&self, source: &SourceId, version: &StoredVersion) -> bool {
        let prefix = version.key.get(..self.prefix_len);
        version.modified.millis() <= self.source_ms
            && prefix.is_some_and(|prefix| source.digest_with(prefix) == self.scope)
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

    pub(crate) fn add(&mut self, new: Handover) {
        let is_covered = self.0.iter().any(|old| {
            old.scope == new.scope
                && old.here_ms <= new.here_ms
                && old.source_ms >= new.source_ms
                && old.copied_ms.is_some() >= new.copied_ms.is_some()
        });
        if !is_covered {
            self.0.push(new);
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

    /// Returns the end of the first import that has tried to copy a version.
    pub(crate) fn copied_at(
        &self,
        source: &SourceId,
        version: &StoredVersion,
    ) -> Option<Timestamp> {
        let covering = self.0.iter().filter(|one| one.covers(source, version));
        covering
            .filter_map(|one| one.copied_ms)
            .min()
            .map(Timestamp::from_millis)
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
            let time = handovers.copied_at(&source("s"), &there(there_ms, OLD, None));
            time.map(Timestamp::millis)
        };
        handovers.add(handover("s", "", 1, SEEN_MS));
        assert_eq!(copied_at(&handovers, SEEN_MS), None);
        for step in 0..3 {
            handovers.add(handover("s", "", LATER_MS + step, SEEN_MS + step).after_copying());
        }
        assert_eq!(copied_at(&handovers, SEEN_MS + 1), Some(LATER_MS + 1));
        assert_eq!(copied_at(&handovers, SEEN_MS + 3), None);
        while handovers.0.len() > 2 {
            handovers.shorten();
        }
        assert_eq!(copied_at(&handovers, SEEN_MS), Some(LATER_MS));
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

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
}

impl Handover {
    pub(crate) fn new(source: &SourceId, prefix: &str, here: Timestamp, source_ms: u64) -> Self {
        Self {
            scope: source.digest_with(prefix),
            prefix_len: prefix.len(),
            here_ms: here.millis(),
            source_ms,
        }
    }

    fn precedes(&self, write: &Held, source: &SourceId, version: &StoredVersion) -> bool {
        let prefix = version.key.get(..self.prefix_len);
        self.here_ms < write.modified.millis()
            && version.modified.millis() <= self.source_ms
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
            old.scope == new.scope && old.here_ms <= new.here_ms && old.source_ms >= new.source_ms
        });
        if !is_covered {
            self.0.push(new);
        }
    }

    /// Forgets the second oldest handover, if there is one. That can turn an ordinary write into a conflict, but hides none.
    pub(crate) fn shorten(&mut self) -> Option<Handover> {
        (self.0.len() > 1).then(|| self.0.remove(1))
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
             source's version, delete the client's versions with `cairn rm --version-id`, and repeat the import.",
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

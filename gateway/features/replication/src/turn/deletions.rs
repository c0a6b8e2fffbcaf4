//! Decides when delete markers may be sent.
//!
//! A program deletes an object after it has stored the data under another key. A marker therefore waits for earlier writes.
//! The window covers the writes that are under way. A failed write or a pass can last much longer and must not stop the
//! position, so the marker is then listed among the failures as waiting, and is released from there.

use bytes::Bytes;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_objects::S3Error;
use cairn_service::replication::is_waiting_deletion;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;

use super::DestinationTurn;
use super::window::{DeletionGate, LogMark};
use crate::progress::{BlockingVersion, LogPosition, StoredProgress};
use crate::rows::{self, DestinationSnapshot};
use crate::tuning;

/// The search for a failed version for which delete markers have to wait.
#[derive(Debug)]
pub(super) enum FailureSearch {
    /// This version is checked first.
    Suspect(BlockingVersion),
    /// The failures after this one are not checked yet.
    After(Box<wire::Replica>),
    /// The progress names such a version.
    Found,
    /// There is none.
    Clear,
}

/// The release of the delete markers that are listed as waiting.
#[derive(Debug)]
pub(super) struct MarkerRelease {
    /// The row after which the next page begins, unless the last one was read.
    next: Option<wire::Replica>,
    /// The markers of the last page.
    markers: Vec<wire::Replica>,
    /// The end of the log after that page was read. The place of a marker in the log is not known, but it is not later.
    end: LogMark,
}

/// Describes a row if its version has failed and has no replica.
fn unsent(row: &wire::Replica) -> Option<BlockingVersion> {
    let failure = row.failure.as_ref()?;
    if is_waiting_deletion(row) || !row.target_version.is_empty() {
        return None;
    }
    let stored = |bytes: &Bytes| LogPosition {
        bytes: bytes.clone(),
    };
    Some(BlockingVersion {
        key: stored(&row.key),
        version: stored(&row.version),
        code: failure.code.clone(),
    })
}

impl FailureSearch {
    /// Begins the search of a turn.
    pub(super) fn new(snapshot: &DestinationSnapshot, progress: &mut StoredProgress) -> Self {
        if snapshot.failures() == 0 {
            progress.blocking = None;
            return Self::Clear;
        }
        match &progress.blocking {
            Some(known) => Self::Suspect(known.clone()),
            None => Self::After(Box::default()),
        }
    }

    /// Takes account of a row that is about to be stored.
    pub(super) fn note(&mut self, change: &wire::ReplicaChange, progress: &mut StoredProgress) {
        let Some(row) = &change.replica else {
            return;
        };
        let outdated = progress.blocking.take_if(|one| one.key.bytes == row.key);
        if progress.blocking.is_none()
            && let Some(suspect) = outdated.or_else(|| unsent(row))
        {
            *self = Self::Suspect(suspect);
        }
    }
}

impl DestinationTurn<'_> {
    pub(super) fn deletion_gate(&self) -> DeletionGate {
        match self.search {
            _ if self.progress.open_pass().is_some() => DeletionGate::Closed,
            FailureSearch::Found => DeletionGate::Closed,
            FailureSearch::Suspect(_) | FailureSearch::After(_) => DeletionGate::Undecided,
            FailureSearch::Clear => DeletionGate::Open,
        }
    }

    /// Returns whether delete markers are listed as waiting, and may have no reason any more.
    pub(super) fn may_release(&self) -> bool {
        self.snapshot.waiting_deletions() != 0 && self.deletion_gate() != DeletionGate::Closed
    }

    /// Begins to release the waiting delete markers, if that is due.
    pub(super) fn plan_release(&mut self) {
        if self.release.is_none() && self.may_release() {
            self.release = Some(MarkerRelease {
                next: Some(wire::Replica::default()),
                markers: Vec::new(),
                end: LogMark::default(),
            });
        }
    }

    /// Does the next step for the delete markers that wait.
    pub(super) async fn feed_deletions(&mut self) -> Result<(), S3Error> {
        let is_asked = self.window.has_blocked_markers() || self.release.is_some();
        match self.deletion_gate() {
            DeletionGate::Open => self.feed_release().await?,
            DeletionGate::Closed => self.release = None,
            DeletionGate::Undecided if is_asked => self.search = self.continue_search().await?,
            DeletionGate::Undecided => {}
        }
        Ok(())
    }

    async fn continue_search(&mut self) -> Result<FailureSearch, S3Error> {
        let last = match &self.search {
            FailureSearch::Suspect(suspect) => {
                self.progress.blocking = self.confirm(suspect).await?;
                if self.progress.blocking.is_some() {
                    return Ok(FailureSearch::Found);
                }
                wire::Replica::default()
            }
            FailureSearch::After(last) => wire::Replica::clone(last),
            FailureSearch::Found => return Ok(FailureSearch::Found),
            FailureSearch::Clear => return Ok(FailureSearch::Clear),
        };
        let mut page = self.link.failures_after(last).await?;
        let mut checked = 0;
        for row in &page.replicas {
            let Some(suspect) = unsent(row) else {
                continue;
            };
            self.progress.blocking = self.confirm(&suspect).await?;
            if self.progress.blocking.is_some() {
                return Ok(FailureSearch::Found);
            }
            checked += 1;
            if checked == tuning::FAILURES_CHECKED {
                return Ok(FailureSearch::After(Box::new(row.clone())));
            }
        }
        Ok(match page.replicas.pop() {
            Some(last) if page.truncated => FailureSearch::After(Box::new(last)),
            Some(_) | None => FailureSearch::Clear,
        })
    }

    /// Returns a version if it is a failed write, and the destination has nothing newer of its key.
    async fn confirm(&self, suspect: &BlockingVersion) -> Result<Option<BlockingVersion>, S3Error> {
        let (key, version) = (&suspect.key.bytes, &suspect.version.bytes);
        let metadata = &self.link.service.path.metadata;
        let page = metadata.replicas(wire::ListReplicas {
            destination: self.link.row.id.clone(),
            key: key.clone(),
            limit: LIST_KEYS_MAX,
            ..wire::ListReplicas::default()
        });
        // If the page ends before the version, the key has newer failures, which are checked too.
        let page = page.await?.replicas;
        let mut uncopied = page.iter().take_while(|row| row.target_version.is_empty());
        let Some(failed) = uncopied.find(|row| row.version == version).and_then(unsent) else {
            return Ok(None);
        };
        let source = metadata.find_version(wire::FindVersion {
            bucket: self.link.row.bucket_name.clone(),
            key: key.clone(),
            bare: true,
            which: Some(Which::Version(version.clone())),
            ..wire::FindVersion::default()
        });
        let source = source.await?.object;
        let is_write = source.is_some_and(|source| !source.delete_marker);
        Ok(is_write.then_some(failed))
    }

    async fn feed_release(&mut self) -> Result<(), S3Error> {
        let Some(release) = &mut self.release else {
            return Ok(());
        };
        if !self.window.has_settled(&release.end) {
            return Ok(());
        }
        for marker in release.markers.drain(..) {
            self.window.release(&marker.key, &marker.version);
        }
        let open = self.window.retries();
        match release.next.clone() {
            Some(last) if open < tuning::WALKED => {
                let mut page = self.link.failures_after(last).await?;
                release.next = match page.replicas.last() {
                    Some(last) if page.truncated => Some(last.clone()),
                    Some(_) | None => None,
                };
                page.replicas.retain(is_waiting_deletion);
                let row = &self.link.row;
                if !page.replicas.is_empty()
                    && let Some(now) = rows::one(&self.link.service, row.bucket, &row.id).await?
                {
                    release.markers = page.replicas;
                    release.end = LogMark::of(&now.end);
                }
            }
            None if open == 0 => self.release = None,
            Some(_) | None => {}
        }
        Ok(())
    }
}

//! Has the leader search for orphans: the shards of failed uploads, and those that a disk has kept because it missed a deletion.

use cairn_s3::S3Error;
use cairn_service::Service;
use cairn_wire::metadata::CheckKind;
use cairn_wire::purge::OrphanSearchDocument;
use serde::{Deserialize, Serialize};

use super::COLLECTION_PATIENCE_MS;

/// The state of the search for one purge.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum OrphanSearch {
    /// The search has to cover the uploads of the sessions up to this one.
    NotRequested { session: u64 },
    /// The search has been at this number of chunks since this time.
    Running { chunks: Option<u64>, since_ms: u64 },
    /// The leader has read every disk, and has condemned the orphans.
    Complete,
    /// The search has skipped a disk or has made no progress, or a disk has missed a deletion.
    Incomplete,
}

impl OrphanSearch {
    pub(super) fn has_ended(self) -> bool {
        matches!(self, Self::Complete | Self::Incomplete)
    }

    /// Returns the final state, once the orphans are deleted. The leader withdraws its result if a disk misses a deletion.
    pub(super) async fn confirm(self, service: &Service) -> Result<Self, S3Error> {
        Ok(match read(service).await? {
            OrphanSearchDocument::Complete => self,
            OrphanSearchDocument::Incomplete | OrphanSearchDocument::Requested(_) => {
                Self::Incomplete
            }
        })
    }

    /// Returns the next state.
    pub(super) async fn advance(self, service: &Service) -> Result<Self, S3Error> {
        let now_ms = service.clock.wall();
        let running = |chunks| Self::Running {
            chunks,
            since_ms: now_ms,
        };
        let (chunks, since_ms) = match self {
            Self::NotRequested { session } => {
                let request = OrphanSearchDocument::Requested(session);
                service
                    .documents
                    .overwrite(OrphanSearchDocument::NAME, &request)
                    .await?;
                return Ok(running(None));
            }
            Self::Running { chunks, since_ms } => (chunks, since_ms),
            Self::Complete | Self::Incomplete => return Ok(self),
        };
        match read(service).await? {
            OrphanSearchDocument::Complete => return Ok(Self::Complete),
            OrphanSearchDocument::Incomplete => return Ok(Self::Incomplete),
            OrphanSearchDocument::Requested(_) => {}
        }
        let checks = service.cluster().cluster_info().await?.status.checks;
        let search = (checks.iter()).find(|check| check.kind() == CheckKind::Orphans);
        let passed = search.map(|search| search.done);
        Ok(if passed != chunks {
            running(passed)
        } else if now_ms.saturating_sub(since_ms) < COLLECTION_PATIENCE_MS {
            self
        } else {
            Self::Incomplete
        })
    }
}

async fn read(service: &Service) -> Result<OrphanSearchDocument, S3Error> {
    let stored = service
        .documents
        .read_or_default(OrphanSearchDocument::NAME);
    Ok(stored.await?.document)
}

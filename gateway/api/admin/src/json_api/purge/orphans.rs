//! Has the leader search for orphans: the shards of failed uploads, and those that a disk has kept because it missed a deletion.

use cairn_s3::S3Error;
use cairn_service::Service;
use cairn_wire::metadata::CheckKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::COLLECTION_PATIENCE_MS;

/// The shared document that has the request, and then the answer. `purge_search` in `cairn-maintenance` describes it.
const DOCUMENT: &str = "purge-orphans";

/// The state of the search for one purge.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum OrphanSearch {
    /// The search has to cover the uploads of the sessions up to this one.
    NotRequested { session: u64 },
    /// The search has been at this number of chunks since this time.
    Running { chunks: Option<u64>, since_ms: u64 },
    /// The leader has read every disk, and has condemned the orphans.
    Complete,
    /// The search has skipped a disk, or has made no progress.
    Incomplete,
}

impl OrphanSearch {
    pub(super) fn has_ended(self) -> bool {
        matches!(self, Self::Complete | Self::Incomplete)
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
                service.documents.overwrite(DOCUMENT, &session).await?;
                return Ok(running(None));
            }
            Self::Running { chunks, since_ms } => (chunks, since_ms),
            Self::Complete | Self::Incomplete => return Ok(self),
        };
        let answer = service.documents.read_or_default::<Value>(DOCUMENT).await?;
        match answer.document.as_bool() {
            Some(true) => return Ok(Self::Complete),
            Some(false) => return Ok(Self::Incomplete),
            None => {}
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

//! Deletes the records of commits whose tokens have expired, old jobs, and other rows that have outlived their purpose.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_rpc::MetadataError;
use cairn_state::query;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{ExpireTokens, Refusal};

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Time between two looks at the tokens if none has expired.
const EVERY: Duration = Duration::from_secs(600);
/// Pause between two entries. Together with the length of an entry it allows for 50,000 tokens a second.
const PAUSE: Duration = Duration::from_millis(20);

/// The task that deletes expired tokens.
pub(super) struct TokenExpiry {
    metadata: Arc<dyn Replica>,
    /// The key of the last row that this pass has deleted.
    after: Option<Bytes>,
}

impl TokenExpiry {
    pub(super) fn new(metadata: Arc<dyn Replica>) -> Self {
        Self {
            metadata,
            after: None,
        }
    }
}

impl LeaderTask for TokenExpiry {
    const ID: &'static str = "token-expiry";
    const NAME: &'static str = "the deletion of expired tokens";
    const POLL: Duration = Duration::from_secs(10);

    fn start_over(&mut self) {
        self.after = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let view = self.metadata.linearizable_view().await?;
        let rows = query::expired_tokens(view.as_ref(), self.after.as_deref());
        let is_upgrading = matches!(query::cluster_row(view.as_ref()), Ok(Some(row)) if !row.has_level(LEVEL_OF_SAFE_DEFAULTS));
        drop(view);
        let rows = rows.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        self.after = rows.last().cloned();
        if rows.is_empty() {
            // A purge is possible as soon as the level has risen, and must not find the records of earlier levels.
            return Ok(if is_upgrading { Self::POLL } else { EVERY });
        }
        let command = Command::ExpireTokens(ExpireTokens { rows });
        if self.metadata.propose(0, 0, command).await?.refusal() != Refusal::None {
            self.after = None;
            return Ok(EVERY);
        }
        Ok(PAUSE)
    }
}

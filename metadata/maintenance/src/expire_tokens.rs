//! Deletes the records of commits whose tokens have expired.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::MetadataError;
use cairn_state::query;
use cairn_wire::metadata::ExpireTokens;
use cairn_wire::metadata::entry::Command;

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
        drop(view);
        let rows = rows.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        self.after = rows.last().cloned();
        if rows.is_empty() {
            return Ok(EVERY);
        }
        let command = Command::ExpireTokens(ExpireTokens { rows });
        self.metadata.propose(0, 0, command).await?;
        Ok(PAUSE)
    }
}

//! Deletes the changes that are too old for the change log.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::MetadataError;
use cairn_state::query;
use cairn_wire::metadata::TrimChanges as Trim;
use cairn_wire::metadata::entry::Command;

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Time between two looks at the log if nothing is too old.
const EVERY: Duration = Duration::from_secs(60);
/// Pause between two entries. Together with the length of an entry it allows for 50,000 changes a second.
const PAUSE: Duration = Duration::from_millis(20);

/// The task that trims the change log.
pub(super) struct TrimChanges {
    metadata: Arc<dyn Replica>,
}

impl LeaderTask for TrimChanges {
    const ID: &'static str = "change-log-trim";
    const NAME: &'static str = "the trimming of the change log";
    const POLL: Duration = Duration::from_secs(1);

    fn start_over(&mut self) {}

    async fn step(&mut self) -> Result<Duration, StepError> {
        let view = self.metadata.linearizable_view().await?;
        let found = query::changes_to_trim(view.as_ref());
        drop(view);
        let found = found.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        let Some(before) = found else {
            return Ok(EVERY);
        };
        let command = Command::TrimChanges(Trim { before });
        self.metadata.propose(0, 0, command).await?;
        Ok(PAUSE)
    }
}

impl TrimChanges {
    pub(super) fn new(metadata: Arc<dyn Replica>) -> Self {
        Self { metadata }
    }
}

//! Deletes the changes that are too old for the change log. After an upgrade, reads of the past first need the removals in it.

use std::sync::Arc;
use std::time::Duration;

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_rpc::MetadataError;
use cairn_state::query;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{SeedHistory, TrimChanges as Trim};

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Time between two looks at the log if nothing is too old.
const EVERY: Duration = Duration::from_secs(60);
/// The same below feature level 28. From the upgrade on, reads of earlier times fail until the log has been read.
const BEFORE_UPGRADE: Duration = Duration::from_secs(2);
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
        let cluster = self.metadata.cluster_applied()?;
        let is_upgraded = cluster.is_some_and(|row| row.has_level(LEVEL_OF_SAFE_DEFAULTS));
        let view = self.metadata.linearizable_view().await?;
        let found = query::is_seeding_history(view.as_ref())
            .and_then(|is_seeding| Ok((is_seeding, query::changes_to_trim(view.as_ref())?)));
        drop(view);
        let command = match found.map_err(|error| MetadataError::Unavailable(error.to_string()))? {
            (true, _) => Command::SeedHistory(SeedHistory {}),
            (false, Some(before)) => Command::TrimChanges(Trim { before }),
            (false, None) if is_upgraded => return Ok(EVERY),
            (false, None) => return Ok(BEFORE_UPGRADE),
        };
        self.metadata.propose(0, 0, command).await?;
        Ok(PAUSE)
    }
}

impl TrimChanges {
    pub(super) fn new(metadata: Arc<dyn Replica>) -> Self {
        Self { metadata }
    }
}

//! Deletes encryption keys at their scheduled time.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::MetadataError;
use cairn_state::query;
use cairn_wire::metadata::ChangeEncryptionKey;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::entry::Command;

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Time between two looks at the keys.
const EVERY: Duration = Duration::from_secs(60);

/// The task that deletes encryption keys.
pub(super) struct DeleteKeys {
    metadata: Arc<dyn Replica>,
}

impl LeaderTask for DeleteKeys {
    const ID: &'static str = "key-deletion";
    const NAME: &'static str = "the deletion of encryption keys";
    const POLL: Duration = Duration::from_secs(1);

    fn start_over(&mut self) {}

    async fn step(&mut self) -> Result<Duration, StepError> {
        let view = self.metadata.linearizable_view().await?;
        let found = query::encryption_key_to_delete(view.as_ref());
        drop(view);
        let found = found.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        if let Some(id) = found {
            tracing::info!(id, "the scheduled deletion of an encryption key goes on");
            let change = Some(Change::Delete(true));
            let command = Command::ChangeEncryptionKey(ChangeEncryptionKey {
                id,
                change,
                origin: None,
            });
            self.metadata.propose(0, 0, command).await?;
        }
        Ok(EVERY)
    }
}

impl DeleteKeys {
    pub(super) fn new(metadata: Arc<dyn Replica>) -> Self {
        Self { metadata }
    }
}

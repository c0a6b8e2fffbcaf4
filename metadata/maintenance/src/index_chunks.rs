//! Adds the chunks of an older store to the index by incarnation, once after the feature level has risen.

use std::sync::Arc;
use std::time::Duration;

use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Pause between two entries, for foreground work.
const PAUSE: Duration = Duration::from_millis(20);

/// The task that indexes older chunks. The state machine keeps its position.
pub(super) struct IndexChunks(pub(super) Arc<dyn Replica>);

impl LeaderTask for IndexChunks {
    const ID: &'static str = "chunk-index";
    const NAME: &'static str = "the indexing of older chunks";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {}

    async fn step(&mut self) -> Result<Duration, StepError> {
        let cluster = self.0.cluster_applied()?;
        if !cluster.is_some_and(|cluster| cluster.is_indexing) {
            return Ok(Self::POLL);
        }
        let command = Command::IndexChunks(wire::IndexChunks {});
        self.0.propose(0, 0, command).await?;
        Ok(PAUSE)
    }
}

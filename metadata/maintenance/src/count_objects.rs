//! Counts the objects and the open uploads that are older than the usage counters, once after the feature level has risen.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::MetadataError;
use cairn_state::query::{self, Uncounted};
use cairn_wire::metadata::CountUsage;
use cairn_wire::metadata::entry::Command;

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Buckets that one step looks at.
const BUCKETS: usize = 1_000;
/// Pause between two entries, for foreground work.
const PAUSE: Duration = Duration::from_millis(20);

/// The task that counts older objects.
pub struct CountObjects {
    metadata: Arc<dyn Replica>,
    /// All buckets up to this id are counted.
    counted: u64,
    /// All buckets are counted. New ones have counters from the start.
    is_done: bool,
}

impl LeaderTask for CountObjects {
    const ID: &'static str = "object-count";
    const NAME: &'static str = "the counting of older objects";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {
        self.counted = 0;
        self.is_done = false;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let cluster = self.metadata.cluster_applied()?;
        let cluster = cluster.unwrap_or_default();
        if !cluster.uncounted_uploads_from.is_empty() {
            let command = Command::CountUsage(CountUsage { bucket: 0 });
            self.metadata.propose(0, 0, command).await?;
            return Ok(PAUSE);
        }
        if self.is_done {
            return Ok(Self::POLL);
        }
        match self.next().await? {
            Uncounted::Bucket(bucket) => self.count(bucket).await?,
            Uncounted::NoneUpTo(bucket) => self.counted = bucket,
            Uncounted::Nothing => self.is_done = true,
        }
        Ok(PAUSE)
    }
}

impl CountObjects {
    /// Creates the task.
    pub fn new(metadata: Arc<dyn Replica>) -> Self {
        Self {
            metadata,
            counted: 0,
            is_done: false,
        }
    }

    async fn next(&self) -> Result<Uncounted, MetadataError> {
        let view = self.metadata.linearizable_view().await?;
        let found = query::next_uncounted(view.as_ref(), self.counted, BUCKETS);
        found.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }

    /// Counts the next objects of a bucket.
    async fn count(&mut self, bucket: u64) -> Result<(), MetadataError> {
        let command = Command::CountUsage(CountUsage { bucket });
        // The bucket may have been deleted since. Then there is nothing to count either.
        let reply = self.metadata.propose(0, 0, command).await?;
        if reply.number == 0 {
            self.counted = bucket;
        }
        Ok(())
    }
}

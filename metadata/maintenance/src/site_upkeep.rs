//! Purges the tombstones that all other sites have confirmed, and completes the sums, the sharing of buckets, rounds,
//! and leaving.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::MetadataError;
use cairn_state::query;
use cairn_wire::metadata::Refusal;

use super::leader_task::{LeaderTask, StepError};
use crate::replica::Replica;

/// Time between two looks if there is nothing to do.
const EVERY: Duration = Duration::from_secs(10);
/// Pause between two entries. It allows for 10,000 tombstones a second.
const PAUSE: Duration = Duration::from_millis(5);

/// The task of the leader of a site.
pub(super) struct SiteUpkeep(pub(super) Arc<dyn Replica>);

impl LeaderTask for SiteUpkeep {
    const ID: &'static str = "site-upkeep";
    const NAME: &'static str = "the upkeep of a site";
    const POLL: Duration = Duration::from_secs(1);

    fn start_over(&mut self) {}

    async fn step(&mut self) -> Result<Duration, StepError> {
        let found = query::site_work(self.0.linearizable_view().await?.as_ref());
        match found.map_err(|error| MetadataError::Unavailable(error.to_string()))? {
            Some(command) => {
                let reply = self.0.propose(0, 0, command).await?;
                let is_refused = reply.refusal() != Refusal::None;
                Ok(if is_refused { Self::POLL } else { PAUSE })
            }
            None => Ok(EVERY),
        }
    }
}

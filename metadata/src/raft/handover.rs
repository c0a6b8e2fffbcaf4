//! Gives up the leadership without a pause in the service.
//!
//! openraft's transfer stops new proposals, waits until the successor has stored the whole log, and lets it campaign at
//! once and regardless of the other voters' leases. If the successor is absent, the cluster has no leader until an
//! election timeout has passed, so the choice of the successor matters.

use std::time::Duration;

use cairn_boxed::boxed;
use openraft::async_runtime::watch::WatchReceiver as _;

use super::host::RaftHost;

/// How long a leader waits for its successor.
const SUCCESSION_WITHIN: Duration = Duration::from_secs(3);
/// How often it looks whether there is one.
const LOOK_EVERY: Duration = Duration::from_millis(10);

impl RaftHost {
    /// Hands the leadership to the best voter that `is_present`, and waits until another voter leads, because the election
    /// may need this member's vote. Returns whether that has happened. A member that does not lead does nothing.
    #[boxed]
    pub async fn step_down(&self, is_present: &(dyn Fn(u64) -> bool + Sync)) -> bool {
        let Some(successor) = self.best_successor(is_present) else {
            return false;
        };
        if let Err(error) = self.hand_over(successor).await {
            tracing::warn!(%error, "the leadership could not be handed over");
            return false;
        }
        let clock = &self.inner.clock;
        let deadline = clock.monotonic() + SUCCESSION_WITHIN;
        while !self.follows_another() {
            if !is_present(successor) || clock.monotonic() >= deadline {
                tracing::warn!("node {successor:016x} has not taken over the leadership");
                return false;
            }
            clock.sleep(LOOK_EVERY).await;
        }
        true
    }

    /// The voter with the most free space and the longest log among those that can lead now. `None` unless this member leads.
    fn best_successor(&self, is_present: &(dyn Fn(u64) -> bool + Sync)) -> Option<u64> {
        self.leadership()?;
        let stalled = self.stalled_members();
        let mut voters: Vec<u64> = self.inner.raft.voter_ids().collect();
        voters.retain(|id| {
            *id != self.inner.settings.node_id
                && is_present(*id)
                && self.keeps_up(*id)
                && !stalled.contains(id)
        });
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let replication = metrics.replication.as_ref()?;
        let matched = |id: &u64| Some(replication.get(id)?.as_ref()?.index);
        let now = self.inner.clock.monotonic();
        let room = |id: &u64| self.inner.peers.room.of(*id, now);
        voters.into_iter().max_by_key(|id| (room(id), matched(id)))
    }

    fn follows_another(&self) -> bool {
        let watch = self.inner.raft.metrics();
        let leader = watch.borrow_watched().current_leader;
        leader.is_some_and(|leader| leader != self.inner.settings.node_id)
    }
}

//! The last heartbeat of a process. Without it, the voters would count its disks and its vote until it has been silent
//! for long enough.

use std::time::Duration;

use cairn_world::Fitness;
use futures_util::future::join_all;

use super::Member;

/// How long a stop waits for the voters. They notice the silence anyway.
const FAREWELL_WITHIN: Duration = Duration::from_millis(300);

impl Member {
    /// Tells the voters that this process stops.
    pub(super) async fn say_farewell(&self) {
        let members = self.peers.members();
        // A command that borrows the identity of a node does not speak for it.
        if members.me() != self.node {
            return;
        }
        self.clock.health.set_fitness(Fitness::Stopped);
        let voters = members.voters().into_iter();
        let voters = voters.filter(|voter| self.pool.is_reachable(*voter));
        let voters: Vec<_> = voters
            .filter_map(|voter| self.pool.connections(voter))
            .collect();
        let calls = voters
            .iter()
            .map(|voter| voter.commands.heartbeat(0, FAREWELL_WITHIN));
        join_all(calls).await;
    }
}

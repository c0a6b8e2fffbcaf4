//! Keeps a server unready after its start until the cluster can rely on it.
//!
//! A server can serve clients through its own calls long before the other members reach it. But a rolling update takes
//! readiness as the permission to stop the next server, which would then cost the quorum.

use std::time::Duration;

use cairn_dirs::world::World;
use cairn_gateway::Gateway;
use cairn_membership::Member;
use cairn_metadata::Metadata;
use cairn_model::NodeId;

const LOOK_EVERY: Duration = Duration::from_millis(100);
pub(crate) const UNREACHED: &str = "the other voters have not reached this server since its start";
const BEHIND: &str = "the metadata of this server has not caught up since its start";
const NO_VOTE: &str = "the quorum needs the vote of this server, which it has not received yet";

/// A voter as this server sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Voter {
    ThisServer,
    Offline,
    /// It answers this server, but has no connection of its own to this server.
    OnlyAnswers,
    Calls,
}

/// The replica of this server.
#[derive(Clone, Copy, Debug)]
enum ReplicaState {
    Current,
    Behind,
    /// It cannot catch up because of its disk. The status names that fault, and the server serves without its replica.
    Faulty,
}

fn obstacle(voters: &[Voter], replica: ReplicaState) -> Option<&'static str> {
    if voters.contains(&Voter::OnlyAnswers) {
        return Some(UNREACHED);
    }
    let running = voters.iter().filter(|one| **one == Voter::Calls).count();
    let has_spare_vote = 2 * running.saturating_sub(1) > voters.len();
    match replica {
        ReplicaState::Behind => Some(BEHIND),
        ReplicaState::Current if !voters.contains(&Voter::ThisServer) && !has_spare_vote => {
            Some(NO_VOTE)
        }
        ReplicaState::Current | ReplicaState::Faulty => None,
    }
}

/// Tells `gateway` why it is not ready, and returns when no reason is left.
pub(crate) async fn wait(member: &Member, own: &Metadata, gateway: &Gateway, world: &World) {
    let seen = |node: NodeId| {
        if node == member.node {
            Voter::ThisServer
        } else if !member.pool.is_reachable(node) {
            Voter::Offline
        } else if member.pool.is_called_by(node) {
            Voter::Calls
        } else {
            Voter::OnlyAnswers
        }
    };
    loop {
        let faults = world.health.recent_faults(world.clock.monotonic());
        let replica = if faults.iter().any(|fault| fault.kind.is_about_metadata()) {
            ReplicaState::Faulty
        } else if own.has_caught_up().await {
            ReplicaState::Current
        } else {
            ReplicaState::Behind
        };
        let voters = own.host().members().voters;
        let voters: Vec<Voter> = voters.iter().map(|one| seen(NodeId(one.id))).collect();
        let why = obstacle(&voters, replica);
        gateway.withhold_readiness(why);
        if why.is_none() {
            return;
        }
        world.clock.sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::ReplicaState::{Behind, Current, Faulty};
    use super::Voter::{Calls, Offline, OnlyAnswers, ThisServer};
    use super::*;

    #[test]
    fn a_server_waits_until_it_counts_for_the_quorum() {
        for (voters, replica, expected) in [
            ([ThisServer, Calls, Calls], Current, None),
            ([ThisServer, Calls, Offline], Current, None),
            ([ThisServer, Calls, Calls], Faulty, None),
            ([ThisServer, Calls, Calls], Behind, Some(BEHIND)),
            ([ThisServer, Calls, OnlyAnswers], Current, Some(UNREACHED)),
            ([Calls, Calls, Offline], Current, Some(NO_VOTE)),
            ([Calls, Calls, Calls], Current, None),
        ] {
            assert_eq!(
                obstacle(&voters, replica),
                expected,
                "{voters:?} {replica:?}"
            );
        }
    }
}

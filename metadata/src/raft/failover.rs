//! Begins an election as soon as the leader's process is known to have ended.
//!
//! An openraft follower neither campaigns nor votes for one election timeout after the last heartbeat, which is its *lease*,
//! and then waits for a second timeout. A follower that knows of the leader's end drops its lease, and asks for pre-votes at
//! once. The other voters refuse while their own leases hold, so a minority that is wrong deposes no leader. Reads never rely
//! on these leases.

use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;

use super::host::{RaftHost, WeakHost};
use super::types::{RaftVote, TypeConfig};
use super::vitals::Standstill;

/// The early campaigns in one term. They outlast the lease of a voter that has not noticed the leader's end.
const CAMPAIGNS_MAX: u32 = 12;

/// Runs for as long as the host does. The end of a member's process counts as activity, so an idle process wakes up.
pub(super) async fn watch(host: WeakHost) {
    let mut leaderless = Standstill::default();
    while let Some(host) = host.get().filter(|host| !host.is_stopped()) {
        let vote = host.vote();
        let transport = &host.inner.peers.transport;
        let has_lost_leader = vote.committed
            && vote.leader_id.node_id != host.inner.settings.node_id
            && transport.has_stopped(vote.leader_id.node_id);
        let campaigns = leaderless.observe(has_lost_leader.then_some(vote.leader_id.term));
        if has_lost_leader && campaigns < CAMPAIGNS_MAX && campaign(&host, vote).await.is_err() {
            return;
        }
        let pause = host.inner.clock.next_round(host.inner.settings.heartbeat);
        drop(host);
        pause.await;
    }
}

async fn campaign(host: &RaftHost, vote: RaftVote) -> Result<(), Fatal<TypeConfig>> {
    let raft = &host.inner.raft;
    // A transfer to another member only drops the lease, and is ignored if the vote has changed since.
    let transfer = TransferLeaderRequest::new(vote, vote.leader_id.node_id, None);
    let _ = raft.handle_transfer_leader(transfer).await?;
    // The metrics lag while a vote is being stored, and a further campaign would disturb that election.
    let current = raft.with_raft_state(|state| *state.vote_ref()).await?;
    if current != vote || host.is_rejoining() {
        return Ok(());
    }
    let with_pre_vote = true;
    raft.trigger().elect(with_pre_vote).await
}

//! Adds, promotes, demotes and removes members, one at a time.
//!
//! ```text
//!  (no member) --add_learner--> learner --promote, once it has caught up--> voter
//!      ^                           |                                          |
//!      +------------------------ remove <-------------------------------------+
//! ```
//!
//! Each step is one entry, which adds or removes at most one voter. So every majority before the step shares a voter
//! with every majority after it. The next step begins when this one is committed. A member that has lost its files
//! comes back only under a new id, or as a new incarnation ([`super::rejoin`]).

use cairn_boxed::boxed;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::{EntryPayload, Membership};
use std::collections::{BTreeMap, BTreeSet};

use super::LogPosition;
use super::errors::{Member, MembershipError};
use super::host::RaftHost;
use super::settings::PROMOTE_LAG;
use super::standing::Request;
use super::types::{Incarnation, RaftMembership, RaftNode, TypeConfig};

/// The members of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    /// Members with a vote. A majority of them commits entries.
    pub voters: Vec<Member>,
    /// Members without a vote.
    pub learners: Vec<Member>,
}

/// A change of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Add(u64, RaftNode),
    Promote(u64),
    Demote(u64),
    Remove(u64),
}

/// Returns the voters and the addresses after `step`. The function is pure.
fn after(
    step: &Step,
    mut voters: BTreeSet<u64>,
    mut nodes: BTreeMap<u64, RaftNode>,
) -> Result<(BTreeSet<u64>, BTreeMap<u64, RaftNode>), MembershipError> {
    match step {
        Step::Add(id, node) => {
            if *id == 0 || nodes.contains_key(id) {
                return Err(MembershipError::IdInUse(*id));
            }
            nodes.insert(*id, node.clone());
        }
        Step::Promote(id) => {
            if !nodes.contains_key(id) {
                return Err(MembershipError::NotAMember(*id));
            }
            voters.insert(*id);
        }
        Step::Demote(id) => {
            voters.remove(id);
            if voters.is_empty() {
                return Err(MembershipError::LastVoter);
            }
        }
        Step::Remove(id) => {
            if nodes.remove(id).is_none() {
                return Err(MembershipError::NotAMember(*id));
            }
            voters.remove(id);
            if voters.is_empty() {
                return Err(MembershipError::LastVoter);
            }
        }
    }
    Ok((voters, nodes))
}

impl RaftHost {
    /// The members, as far as this one knows.
    #[must_use]
    pub fn members(&self) -> Members {
        let stored = self.membership();
        let voters: BTreeSet<u64> = stored.membership().voter_ids().collect();
        let member = |(id, node): (&u64, &RaftNode)| Member {
            id: *id,
            address: node.addr.clone(),
        };
        let all: Vec<Member> = stored.membership().nodes().map(member).collect();
        let (voters, learners) = all
            .into_iter()
            .partition(|member| voters.contains(&member.id));
        Members { voters, learners }
    }

    /// See [`RaftTransport::are_linked`](super::RaftTransport::are_linked).
    pub(crate) async fn are_linked(&self, one: &Member, other: &Member) -> bool {
        self.inner.peers.transport.are_linked(one, other).await
    }

    pub(super) fn membership(&self) -> RaftMembership {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        let stored = watch.borrow_watched().membership_config.clone();
        stored.as_ref().clone()
    }

    /// Adds a learner. Its id must never have been used before. Its directory must be empty and opened with
    /// `RaftSettings::joining`.
    ///
    /// # Errors
    /// See [`MembershipError`].
    #[boxed]
    pub async fn add_learner(&self, member: Member) -> Result<(), MembershipError> {
        let node = RaftNode::new(&member.address);
        self.change(&Step::Add(member.id, node)).await
    }

    /// Removes a member that has given up its files. Once that is committed, adds its next incarnation as a learner.
    pub(super) async fn readmit(&self, id: u64, request: Request) -> Result<(), MembershipError> {
        let _one = self.begin_change()?;
        let node = self.membership().membership().get_node(&id).cloned();
        let Some(mut node) = node.filter(|node| node.incarnation == request.replaces) else {
            return Ok(());
        };
        self.commit_step(&Step::Remove(id)).await?;
        let (leader, last) = (self.vote().leader_id, self.inner.journal.state().last);
        node.incarnation = Some(Incarnation {
            admitted: LogPosition {
                term: leader.term,
                leader: leader.node_id,
                index: last.map_or(0, |last| last.index + 1),
            },
            ticket: request.ticket,
        });
        self.commit_step(&Step::Add(id, node)).await?;
        tracing::warn!(
            "node {id:016x} has outdated or damaged metadata, so it is a learner until it has caught up"
        );
        Ok(())
    }

    /// Makes a learner a voter. Does nothing if it is one.
    ///
    /// # Errors
    /// [`MembershipError::Behind`] if the learner lacks too much of the log, because commits would have to wait for it.
    #[boxed]
    pub async fn promote(&self, id: u64) -> Result<(), MembershipError> {
        if self.is_leader() {
            let behind = self.behind(id)?;
            if behind > PROMOTE_LAG {
                return Err(MembershipError::Behind {
                    id,
                    entries: behind,
                });
            }
        }
        self.change(&Step::Promote(id)).await
    }

    /// Makes a voter a learner. If it keeps up, all other voters must too, because the majority may need this vote.
    pub(crate) async fn demote(&self, id: u64) -> Result<(), MembershipError> {
        let is_of_use = self.keeps_up(id);
        for voter in self
            .members()
            .voters
            .iter()
            .filter(|voter| is_of_use && voter.id != id)
        {
            let entries = self.behind(voter.id)?;
            if entries > PROMOTE_LAG {
                return Err(MembershipError::Behind {
                    id: voter.id,
                    entries,
                });
            }
        }
        self.change(&Step::Demote(id)).await
    }

    /// The voters that have taken no entries of this leader for as long as makes a node silent, for example because their
    /// disk is full. They may answer, but no commit can count on them. Any member knows whether it is one of them.
    #[must_use]
    pub fn stalled_members(&self) -> Vec<u64> {
        let now = self.inner.clock.monotonic();
        let is_stalled = |id: &u64| {
            if *id == self.inner.settings.node_id {
                return self.is_disk_stalled() || self.is_stopped();
            }
            let since = self.inner.peers.offered.of(*id, now).flatten();
            since.is_some_and(|since| {
                now.saturating_sub(since).as_millis() >= cairn_model::limits::NODE_SILENT_MS.into()
            })
        };
        self.inner.raft.voter_ids().filter(is_stalled).collect()
    }

    /// Whether a member answers the leader and has enough of the log to vote.
    pub(crate) fn keeps_up(&self, id: u64) -> bool {
        self.behind(id).is_ok_and(|entries| entries <= PROMOTE_LAG)
    }

    /// Whether a member answers the leader, has stored the entry at `index`, and has room for what the cluster accepts.
    pub(crate) fn is_current(&self, id: u64, index: u64) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        if id == self.inner.settings.node_id {
            return self.own_room() >= self.room();
        }
        let now = self.inner.clock.monotonic();
        let room = self.inner.peers.room.of(id, now);
        if !self.keeps_up(id) || room < Some(self.room()) {
            return false;
        }
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let matched = metrics.replication.as_ref().and_then(|all| *all.get(&id)?);
        matched.is_some_and(|at| at.index >= index)
    }

    /// How many entries of the leader's log member `id` lacks, as far as the leader knows.
    fn behind(&self, id: u64) -> Result<u64, MembershipError> {
        use openraft::async_runtime::watch::WatchReceiver;
        if id == self.inner.settings.node_id {
            return Ok(0);
        }
        if self.rejoining_members().contains(&id) {
            return Ok(u64::MAX);
        }
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let known = metrics.replication.as_ref().and_then(|all| all.get(&id));
        let Some(matched) = known else {
            return Err(MembershipError::NotAMember(id));
        };
        let last = metrics.last_log_index.map_or(0, |last| last + 1);
        // A member that has not answered recently may be unreachable or stopped. As a voter it would block commits,
        // however short the log is.
        let received = (self.inner.peers.levels).of(id, self.inner.clock.monotonic());
        let (Some(at), Some(_)) = (matched, received) else {
            return Ok(u64::MAX);
        };
        Ok(last.saturating_sub(at.index + 1))
    }

    /// Removes a member. Its id must not be used again. The leader cannot remove itself: see [`RaftHost::hand_over`].
    ///
    /// # Errors
    /// See [`MembershipError`].
    #[boxed]
    pub async fn remove(&self, id: u64) -> Result<(), MembershipError> {
        if id == self.inner.settings.node_id && self.is_leader() {
            return Err(MembershipError::Leads);
        }
        // Some gateways may have called only this member.
        let now = self.inner.clock.monotonic();
        self.inner.gateways.listen_again(now);
        self.change(&Step::Remove(id)).await
    }

    /// Asks voter `to` to lead instead of this member. The voter may still lose the election.
    ///
    /// # Errors
    /// [`MembershipError::NotAMember`] if `to` has no vote.
    #[boxed]
    pub async fn hand_over(&self, to: u64) -> Result<(), MembershipError> {
        let voter = self.inner.raft.voter_ids().any(|id| id == to);
        if !voter {
            return Err(MembershipError::NotAMember(to));
        }
        let asked = self.inner.raft.trigger().transfer_leader(to).await;
        asked.map_err(|_| MembershipError::Stopped)
    }

    async fn change(&self, step: &Step) -> Result<(), MembershipError> {
        let _one = self.begin_change()?;
        self.commit_step(step).await
    }

    fn begin_change(&self) -> Result<tokio::sync::MutexGuard<'_, ()>, MembershipError> {
        if self.is_stopped() {
            return Err(MembershipError::Stopped);
        }
        let locked = self.inner.changing.try_lock();
        locked.map_err(|_| MembershipError::InProgress)
    }

    async fn commit_step(&self, step: &Step) -> Result<(), MembershipError> {
        let stored = self.membership();
        let membership = stored.membership();
        let [voters] = membership.get_joint_config().as_slice() else {
            return Err(MembershipError::InProgress);
        };
        let nodes = membership
            .nodes()
            .map(|(id, node)| (*id, node.clone()))
            .collect();
        let (voters, nodes) = after(step, voters.clone(), nodes)?;
        let next = Membership::new(vec![voters], nodes)
            .map_err(|error| MembershipError::Refused(error.to_string()))?;
        if next == *membership {
            return Ok(());
        }
        let guard = Precondition::LastMembershipLogId {
            last_membership_log_id: *stored.log_id(),
        };
        let appended = self
            .inner
            .raft
            .append_membership(next, EntryPayload::Blank, [guard]);
        tokio::select! {
            biased;
            appended = appended => appended.map(|_| ()).map_err(refusal),
            () = self.inner.clock.sleep(self.inner.settings.propose_timeout) => {
                Err(MembershipError::Unknown)
            }
        }
    }
}

fn refusal(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> MembershipError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => MembershipError::NotLeader {
            leader: Member::of(to.leader_id, to.leader_node),
        },
        RaftError::APIError(
            ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_),
            )
            | ClientWriteError::PreconditionFailed(_),
        ) => MembershipError::InProgress,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            MembershipError::Refused(error.to_string())
        }
        RaftError::APIError(_) | RaftError::Fatal(_) => MembershipError::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<u64> {
        ids.iter().copied().collect()
    }

    fn nodes(ids: &[u64]) -> BTreeMap<u64, RaftNode> {
        ids.iter().map(|id| (*id, RaftNode::new("here"))).collect()
    }

    #[test]
    fn a_step_changes_one_member() {
        let add = Step::Add(4, RaftNode::new("there"));
        let (voters, all) = after(&add, ids(&[1, 2]), nodes(&[1, 2])).unwrap();
        assert_eq!(voters, ids(&[1, 2]));
        assert_eq!(all[&4].addr, "there");
        let (voters, all) = after(&Step::Promote(4), voters, all).unwrap();
        assert_eq!(voters, ids(&[1, 2, 4]));
        let (voters, all) = after(&Step::Remove(1), voters, all).unwrap();
        assert_eq!(voters, ids(&[2, 4]));
        assert_eq!(all.keys().copied().collect::<BTreeSet<_>>(), ids(&[2, 4]));
    }

    #[test]
    fn impossible_steps_are_refused() {
        let step = |step| after(&step, ids(&[1]), nodes(&[1, 2])).unwrap_err();
        for id in [2, 0] {
            let add = Step::Add(id, RaftNode::new("elsewhere"));
            assert_eq!(step(add), MembershipError::IdInUse(id));
        }
        assert_eq!(step(Step::Promote(3)), MembershipError::NotAMember(3));
        assert_eq!(step(Step::Remove(3)), MembershipError::NotAMember(3));
        assert_eq!(step(Step::Remove(1)), MembershipError::LastVoter);
    }
}

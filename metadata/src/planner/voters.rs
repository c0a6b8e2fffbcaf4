//! Keeps the members of the Raft group equal to the cluster's metadata nodes.
//!
//! ```text
//!   a metadata node that is no member  ──> learner ──(caught up, and chosen)──> voter
//!   a voter in a zone with too many    ──> learner
//!   a voter that has failed            ──> learner, before another node takes its vote
//!   a member that is no metadata node  ──> removed; the leader hands over its leadership first
//! ```
//!
//! Once the cluster has a master key, a step waits until enough members have it (`key_copies`).
//!
//! Every step depends only on the current members and nodes, so a new leader needs no memory of the steps
//! before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_maintenance::leader_task::{LeaderTask, Runner, StepError};
use cairn_maintenance::replica::Replica as _;
use cairn_model::limits;
use cairn_wire::metadata::{Node, Role};
use tokio::sync::watch;

use super::key_copies;
use crate::raft::{Member, Members, MembershipError};
use crate::service::Metadata;

/// A voter that has not kept up for so long has failed.
const FAILED_AFTER: Duration = Duration::from_millis(limits::NODE_SILENT_MS);

/// A change of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Adds a learner.
    Add(Member),
    /// Makes a learner a voter.
    Promote(u64),
    /// Makes a voter a learner.
    Demote(u64),
    /// Removes a member.
    Remove(u64),
    /// Makes this voter lead, so that the current leader can be removed.
    HandOver(u64),
}

/// Chooses the nodes that should vote: one of each zone in turn, and those first that vote already. With three zones or
/// more, no zone gets half of the votes, so the majority survives the loss of any one. A node without a zone shares it
/// with no other.
fn spread(mut candidates: Vec<&Node>, votes: impl Fn(u64) -> bool, me: u64) -> BTreeSet<u64> {
    let in_zone = |chosen: &[&Node], node: &Node| {
        let is_near = |other: &&&Node| !node.zone.is_empty() && other.zone == node.zone;
        chosen.iter().filter(is_near).count()
    };
    let mut chosen: Vec<&Node> = Vec::new();
    let mut zones = 0;
    while chosen.len() < limits::VOTERS_MAX {
        let rank = |node: &&Node| (in_zone(&chosen, node), node.node != me, !votes(node.node));
        let Some(next) = candidates.iter().copied().min_by_key(rank) else {
            break;
        };
        zones += usize::from(in_zone(&chosen, next) == 0);
        candidates.retain(|node| node.node != next.node);
        chosen.push(next);
    }
    while zones >= 3
        && chosen
            .iter()
            .any(|node| 2 * in_zone(&chosen, node) >= chosen.len())
    {
        chosen.pop();
    }
    chosen.iter().map(|node| node.node).collect()
}

/// Decides the next step. The function is pure.
///
/// Additions come before removals, so that a new voter votes before the one that it replaces is removed.
/// `stuck` are learners that could not be promoted, and voters that could not take the lead, because they have
/// not caught up or lack the master key. Other additions do not wait for them. The removal of a voter waits if
/// it would make the group less tolerant of failures.
#[must_use]
pub fn next_step(
    members: &Members,
    nodes: &[Node],
    me: u64,
    stuck: &BTreeSet<u64>,
) -> Option<Step> {
    let may_vote = |node: &&Node| node.roles & Role::Metadata as u32 != 0;
    let wanted: BTreeSet<u64> = nodes
        .iter()
        .filter(may_vote)
        .map(|node| node.node)
        .collect();
    let known = |id: u64| {
        let mut all = members.voters.iter().chain(&members.learners);
        all.any(|member| member.id == id)
    };
    if let Some(node) = nodes.iter().filter(may_vote).find(|node| !known(node.node)) {
        return Some(Step::Add(Member {
            id: node.node,
            address: node.address.clone(),
        }));
    }
    let votes = |id: u64| members.voters.iter().any(|voter| voter.id == id);
    let is_able = |node: &&Node| votes(node.node) || !stuck.contains(&node.node);
    let chosen = spread(
        nodes.iter().filter(may_vote).filter(is_able).collect(),
        votes,
        me,
    );
    let due = |member: &&Member| chosen.contains(&member.id);
    // A full group has one more voter until the one that is replaced has lost its vote.
    if members.voters.len() <= limits::VOTERS_MAX
        && let Some(learner) = members.learners.iter().find(due)
    {
        return Some(Step::Promote(learner.id));
    }
    let gone = |member: &&Member| !wanted.contains(&member.id) && member.id != me;
    if let Some(learner) = members.learners.iter().find(gone) {
        return Some(Step::Remove(learner.id));
    }
    // An even number of voters tolerates no more failures than one voter less, an odd number does.
    let replacement_is_late = members.learners.iter().any(|one| stuck.contains(&one.id));
    let is_any_leaving = members.voters.iter().any(|one| !wanted.contains(&one.id));
    if is_any_leaving && replacement_is_late && members.voters.len() % 2 == 1 {
        return None;
    }
    if let Some(voter) = members.voters.iter().find(gone) {
        return Some(Step::Remove(voter.id));
    }
    if wanted.contains(&me) {
        let spare = members.voters.iter().find(|one| !chosen.contains(&one.id));
        return spare.map(|voter| Step::Demote(voter.id));
    }
    let can_lead = |member: &&Member| member.id != me && !stuck.contains(&member.id);
    let successor = members.voters.iter().find(can_lead);
    successor.map(|member| Step::HandOver(member.id))
}

/// Like [`next_step`], with the voters that do not keep up, and for how long. The function is pure.
///
/// Four voters of which one has failed survive no further failure, and the three others alone survive one. So a failed voter
/// loses its vote if the number of voters is even, or before a promotion would make it even.
fn next_step_despite(
    lagging: &BTreeMap<u64, Duration>,
    members: &Members,
    nodes: &[Node],
    me: u64,
    stuck: &BTreeSet<u64>,
) -> Option<Step> {
    let step = next_step(members, nodes, me, stuck);
    let is_odd = members.voters.len() % 2 == 1;
    let promotes = matches!(step, Some(Step::Promote(_)));
    // A quick replacement can catch up before its predecessor is seen to lag, and their machine must not have two votes.
    let must_wait =
        matches!(step, Some(Step::Promote(id)) if shares_address_with_voter(id, members, nodes));
    if !must_wait
        && (lagging.is_empty() || matches!(step, Some(Step::Add(_))) || promotes && !is_odd)
    {
        return step;
    }
    for (id, _) in lagging.iter().filter(|(_, time)| **time >= FAILED_AFTER) {
        let may_vote = |node: &Node| node.node == *id && node.roles & Role::Metadata as u32 != 0;
        if !nodes.iter().any(may_vote) {
            return Some(Step::Remove(*id));
        }
        let (mut without, mut stuck) = (members.clone(), stuck.clone());
        let failed = without.voters.extract_if(.., |voter| voter.id == *id);
        without.learners.extend(failed);
        stuck.insert(*id);
        let has_successor = matches!(
            next_step(&without, nodes, me, &stuck),
            Some(Step::Promote(_))
        );
        if has_successor || !is_odd && without.voters.len() >= 3 {
            return Some(Step::Demote(*id));
        }
    }
    step.filter(|_| !promotes)
}

fn shares_address_with_voter(learner: u64, members: &Members, nodes: &[Node]) -> bool {
    let address = |id| {
        nodes
            .iter()
            .find(|node| node.node == id && !node.address.is_empty())
            .map(|node| &node.address)
    };
    address(learner).is_some_and(|own| {
        members
            .voters
            .iter()
            .any(|voter| address(voter.id) == Some(own))
    })
}

/// Keeps the members up to date while this replica leads, until `stop` turns true.
pub async fn keep(metadata: Arc<Metadata>, stop: watch::Receiver<bool>) {
    let task = Voters {
        metadata: Arc::clone(&metadata),
        stuck: BTreeSet::new(),
        waiting: Vec::new(),
        lagging_since: BTreeMap::new(),
    };
    Runner::new(metadata, task).run(stop).await;
}

struct Voters {
    metadata: Arc<Metadata>,
    stuck: BTreeSet<u64>,
    /// The steps that wait for copies of the master key, which the log has named.
    waiting: Vec<Step>,
    /// The voters that do not keep up, by the monotonic clock.
    lagging_since: BTreeMap<u64, Duration>,
}

impl Voters {
    /// The voters that do not keep up now, and for how long they have not.
    fn lagging(&mut self, members: &Members) -> BTreeMap<u64, Duration> {
        let (host, now) = (self.metadata.host(), self.metadata.clock().monotonic());
        let before = std::mem::take(&mut self.lagging_since);
        let mut lagging = BTreeMap::new();
        for voter in members.voters.iter().filter(|one| !host.keeps_up(one.id)) {
            self.metadata.clock().note_activity();
            let since = before.get(&voter.id).copied().unwrap_or(now);
            self.lagging_since.insert(voter.id, since);
            lagging.insert(voter.id, now.saturating_sub(since));
        }
        lagging
    }

    /// Makes sure that the master key outlives a step. Returns false if the step has to wait.
    async fn is_key_safe(&mut self, step: &Step) -> bool {
        let Err(error) = key_copies::prepare(&self.metadata, step).await else {
            self.waiting.retain(|other| other != step);
            return true;
        };
        if !self.waiting.contains(step) {
            tracing::warn!(?step, %error, "the members cannot be changed yet, it will be tried again");
            self.waiting.push(step.clone());
        }
        if let Step::Promote(id) | Step::HandOver(id) = step {
            self.stuck.insert(*id);
        }
        false
    }
}

impl LeaderTask for Voters {
    const ID: &'static str = "voters";
    const NAME: &'static str = "a change of the metadata group";
    const POLL: Duration = Duration::from_millis(500);

    fn start_over(&mut self) {
        self.stuck.clear();
        self.waiting.clear();
        self.lagging_since.clear();
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let metadata = Arc::clone(&self.metadata);
        let host = metadata.host();
        let nodes = match metadata.members().await {
            Ok(answer) if !answer.nodes.is_empty() => answer.nodes,
            // A new cluster has no nodes until its first one has registered itself.
            _ => return Ok(Self::POLL),
        };
        let me = host.metrics().node_id;
        let members = host.members();
        let learners = members.learners.iter().map(|learner| learner.id);
        let mut stuck: BTreeSet<u64> = learners.filter(|id| !host.keeps_up(*id)).collect();
        stuck.extend(&self.stuck);
        let lagging = self.lagging(&members);
        // A promotion that has just failed is tried again, and would bring back a vote that is taken now.
        let is_due = |step: &Step| !matches!(step, Step::Demote(_)) || self.stuck.is_empty();
        let Some(step) = next_step_despite(&lagging, &members, &nodes, me, &stuck).filter(is_due)
        else {
            self.stuck.clear();
            return Ok(Self::POLL);
        };
        metadata.clock().note_activity();
        if !self.is_key_safe(&step).await {
            return Ok(Self::POLL);
        }
        let done = match &step {
            Step::Add(member) => host.add_learner(member.clone()).await,
            Step::Promote(id) => host.promote(*id).await,
            Step::Demote(id) => host.demote(*id).await,
            Step::Remove(id) => host.remove(*id).await,
            Step::HandOver(id) => host.hand_over(*id).await,
        };
        match done {
            Ok(()) => {
                tracing::info!(?step, "the members of the metadata group changed");
                return Ok(Duration::ZERO);
            }
            Err(MembershipError::Behind { id, entries }) => {
                tracing::debug!(id, entries, "a member has not caught up");
                self.stuck.insert(id);
            }
            Err(error) => {
                tracing::warn!(?step, %error, "the members could not be changed, it will be tried again");
            }
        }
        Ok(Self::POLL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        let member = |id: &u64| Member {
            id: *id,
            address: format!("host{id}"),
        };
        Members {
            voters: voters.iter().map(member).collect(),
            learners: learners.iter().map(member).collect(),
        }
    }

    fn nodes(voting: &[u64], others: &[u64]) -> Vec<Node> {
        let node = |id: &u64, roles: u32| Node {
            node: *id,
            address: format!("host{id}"),
            roles,
            ..Node::default()
        };
        let both = Role::Metadata as u32 | Role::Storage as u32;
        let mut all: Vec<Node> = voting.iter().map(|id| node(id, both)).collect();
        all.extend(others.iter().map(|id| node(id, Role::Storage as u32)));
        all
    }

    fn next(members: &Members, nodes: &[Node]) -> Option<Step> {
        next_step(members, nodes, 1, &BTreeSet::new())
    }

    #[test]
    fn a_metadata_node_is_added_and_promoted() {
        let all = nodes(&[1, 2], &[7]);
        let Some(Step::Add(added)) = next(&members(&[1], &[]), &all) else {
            panic!("no member is added");
        };
        assert_eq!((added.id, added.address.as_str()), (2, "host2"));
        assert_eq!(next(&members(&[1], &[2]), &all), Some(Step::Promote(2)));
        assert_eq!(next(&members(&[1, 2], &[]), &all), None);
    }

    #[test]
    fn a_learner_that_is_behind_does_not_delay_the_others() {
        let all = nodes(&[1, 2, 3], &[]);
        let stuck = BTreeSet::from([2]);
        let step = next_step(&members(&[1], &[2, 3]), &all, 1, &stuck);
        assert_eq!(step, Some(Step::Promote(3)));
    }

    #[test]
    fn the_number_of_voters_is_limited() {
        let ids: Vec<u64> = (1..=9).collect();
        let (voting, learning) = ids.split_at(limits::VOTERS_MAX);
        assert_eq!(next(&members(voting, learning), &nodes(&ids, &[])), None);
    }

    /// Lets nodes join one by one, each in the zone of its letter. Returns the zones of the voters.
    fn voting_zones(zones: &str, stuck: &[u64]) -> String {
        let stuck = stuck.iter().copied().collect();
        let mut all = Vec::new();
        let mut voters = vec![1];
        for (id, zone) in (1..).zip(zones.chars()) {
            all.push(Node {
                zone: zone.to_string().replace('-', ""),
                ..nodes(&[id], &[]).remove(0)
            });
            for round in 0.. {
                assert!(round < 9, "{zones}: the votes do not settle");
                let learners: Vec<u64> = (1..=id).filter(|id| !voters.contains(id)).collect();
                match next_step(&members(&voters, &learners), &all, 1, &stuck) {
                    Some(Step::Promote(id)) => voters.push(id),
                    Some(Step::Demote(id)) => voters.retain(|voter| *voter != id),
                    None => break,
                    other => panic!("{other:?}"),
                }
            }
        }
        assert!(voters.contains(&1), "the leader keeps its vote");
        let voting = (1..)
            .zip(zones.chars())
            .filter(|(id, _)| voters.contains(id));
        voting.map(|(_, zone)| zone).collect()
    }

    #[test]
    fn voters_are_spread_so_that_the_majority_survives_a_zone() {
        for (zones, voting) in [
            ("aaaabbbbcccc", "aaabbcc"),
            ("aaaaaaabbbb", "aaaabbb"),
            ("aaabc", "abc"),
            ("aaabbc", "aabbc"),
            ("aab", "aab"),
            ("---bc", "---bc"),
        ] {
            assert_eq!(voting_zones(zones, &[]), voting, "{zones}");
        }
    }

    #[test]
    fn no_vote_is_moved_for_a_learner_that_is_away() {
        assert_eq!(voting_zones("aaabc", &[5]), "aaab");
        assert_eq!(voting_zones("abcab", &[5]), "abc");
    }

    #[test]
    fn nodes_that_left_are_removed_and_the_leader_last() {
        let left = members(&[1, 2, 3], &[4]);
        assert_eq!(next(&left, &nodes(&[1, 2, 3], &[])), Some(Step::Remove(4)));
        let left = members(&[1, 2, 3], &[]);
        assert_eq!(next(&left, &nodes(&[1, 3], &[2])), Some(Step::Remove(2)));
        assert_eq!(
            next(&left, &nodes(&[2, 3], &[])),
            Some(Step::HandOver(2)),
            "the leader does not remove itself"
        );
        let stuck = BTreeSet::from([2]);
        let step = next_step(&left, &nodes(&[2, 3], &[]), 1, &stuck);
        assert_eq!(step, Some(Step::HandOver(3)));
    }

    #[test]
    fn a_voter_stays_until_its_late_replacement_votes() {
        let stuck = BTreeSet::from([4]);
        let late = members(&[1, 2, 3], &[4]);
        let step = next_step(&late, &nodes(&[1, 2, 4], &[3]), 1, &stuck);
        assert_eq!(step, None);
        let even = members(&[1, 2, 3, 5], &[4]);
        let step = next_step(&even, &nodes(&[1, 2, 4, 5], &[3]), 1, &stuck);
        assert_eq!(step, Some(Step::Remove(3)));
    }

    #[test]
    fn a_replacement_votes_before_the_old_voter_is_removed() {
        let all = nodes(&[1, 2, 4], &[]);
        let mut now = members(&[1, 2, 3], &[]);
        assert!(matches!(next(&now, &all), Some(Step::Add(_))));
        now = members(&[1, 2, 3], &[4]);
        assert_eq!(next(&now, &all), Some(Step::Promote(4)));
        now = members(&[1, 2, 3, 4], &[]);
        assert_eq!(next(&now, &all), Some(Step::Remove(3)));
    }

    /// The voters after each step, while the `failed` ones have not kept up for `secs`.
    fn history(mut now: Members, all: &[Node], failed: &[u64], secs: u64) -> Vec<Vec<u64>> {
        let stuck = failed.iter().copied().collect();
        let mut history = Vec::new();
        loop {
            let mut voters: Vec<u64> = now.voters.iter().map(|voter| voter.id).collect();
            let mut learners: Vec<u64> = now.learners.iter().map(|one| one.id).collect();
            let lagging = failed.iter().filter(|id| voters.contains(id));
            let lagging = lagging.map(|id| (*id, Duration::from_secs(secs))).collect();
            match next_step_despite(&lagging, &now, all, 1, &stuck) {
                Some(Step::Promote(id)) => voters.extend(learners.extract_if(.., |one| *one == id)),
                Some(Step::Demote(id)) => learners.extend(voters.extract_if(.., |one| *one == id)),
                Some(Step::Remove(id)) => voters.retain(|one| *one != id),
                None => return history,
                other => panic!("{other:?}"),
            }
            assert!(history.len() < 9, "the votes do not settle");
            now = members(&voters, &learners);
            history.push(voters);
        }
    }

    #[test]
    fn a_failed_voter_loses_its_vote_before_its_replacement_gets_one() {
        let (joined, all) = (members(&[1, 2, 3], &[4]), nodes(&[1, 2, 3, 4], &[]));
        let replaced = [vec![1, 2], vec![1, 2, 4]];
        assert_eq!(history(joined.clone(), &all, &[3], 10), replaced);
        assert!(history(joined.clone(), &all, &[3], 9).is_empty());
        assert!(history(joined.clone(), &all, &[3, 4], 10).is_empty());
        assert_eq!(
            history(joined, &nodes(&[1, 2, 4], &[3]), &[3], 10),
            replaced
        );
        let ids: Vec<u64> = (1..=8).collect();
        let full = history(members(&ids[..7], &[8]), &nodes(&ids, &[]), &[3], 10);
        assert_eq!(full.last().unwrap(), &[1, 2, 4, 5, 6, 7, 8]);
    }

    #[test]
    fn a_failed_voter_without_a_replacement_votes_only_if_that_does_no_harm() {
        let of = |voters: &[u64]| history(members(voters, &[]), &nodes(voters, &[]), &[2], 10);
        assert_eq!(of(&[1, 2, 3, 4]), [[1, 3, 4]]);
        for voters in [&[1, 2][..], &[1, 2, 3], &[1, 2, 3, 4, 5]] {
            assert!(of(voters).is_empty(), "{voters:?}");
        }
    }

    #[test]
    fn a_machine_that_returns_empty_never_has_two_votes() {
        let (joined, mut all) = (members(&[1, 2, 3], &[4]), nodes(&[1, 2, 3, 4], &[]));
        all[3].address = all[2].address.clone();
        assert!(history(joined.clone(), &all, &[], 0).is_empty());
        assert_eq!(history(joined, &all, &[3], 10), [vec![1, 2], vec![1, 2, 4]]);
    }
}

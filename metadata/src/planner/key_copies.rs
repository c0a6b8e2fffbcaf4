//! Gives the master key to other members, and keeps enough copies of it while the members change.
//!
//! | change | members that must have confirmed the key before it |
//! |---|---|
//! | a learner becomes a voter | the learner |
//! | a member is removed, or loses its vote | the leader, and a majority of the voters that remain |
//! | another voter is to lead | this voter |

use cairn_maintenance::leader_task::StepError;

use super::voters::Step;
use crate::keys::HeldKey;
use crate::raft::{LeaderVote, Member, Members};
use crate::service::Metadata;

/// Gives the master key to a member. Fails unless the member has it afterwards.
pub(super) async fn give(
    metadata: &Metadata,
    member: &Member,
    held: &HeldKey,
    vote: LeaderVote,
) -> Result<(), StepError> {
    let host = metadata.host();
    let why = match host.exchange_key(member, Some(held), vote).await {
        Ok(Some(theirs)) if theirs.key.fits(&held.key.check_value()) => {
            // The member has stored the key, so this one must not have it in memory only.
            if held.is_given
                && !theirs.is_given
                && let Err(error) = host.keep_key(theirs, vote).await
            {
                tracing::warn!(%error, "this node has the master key in memory only");
            }
            return Ok(());
        }
        Ok(_) => "it has another one".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(StepError::Failed(format!(
        "node {:016x} has not confirmed the master key: {why}",
        member.id
    )))
}

/// Gives the master key to the members that must have it before `step`. Does nothing as long as the cluster has no
/// master key.
pub(super) async fn prepare(metadata: &Metadata, step: &Step) -> Result<(), StepError> {
    let Some(keys) = metadata.keys() else {
        return Ok(());
    };
    let host = metadata.host();
    let Some(needed) = needed(step, &host.members(), host.metrics().node_id) else {
        return Ok(());
    };
    let vote = host.leader_vote();
    let Some(row) = metadata.master_key_row().await? else {
        return Ok(());
    };
    let Some(held) = keys.held().and_then(|held| held.resolve(&row)) else {
        let why = "this node does not have the master key yet";
        return Err(StepError::Failed(why.to_owned()));
    };
    let (mut confirmed, mut refused) = (0, Ok(()));
    for member in &needed.of {
        if confirmed == needed.count {
            break;
        }
        match give(metadata, member, &held, vote).await {
            Ok(()) => confirmed += 1,
            error => refused = error,
        }
    }
    if confirmed == needed.count {
        Ok(())
    } else {
        refused
    }
}

/// How many of some members must have the master key, besides the leader.
#[derive(Debug, PartialEq, Eq)]
struct Needed {
    count: usize,
    of: Vec<Member>,
}

/// The members that must have the master key before `step`. `None` if the step needs no key. The function is pure.
fn needed(step: &Step, members: &Members, me: u64) -> Option<Needed> {
    match *step {
        Step::Add(_) => None,
        Step::Promote(id) => Some(Needed {
            count: 1,
            of: among(&members.learners, |member| member == id),
        }),
        Step::HandOver(id) => Some(Needed {
            count: 1,
            of: among(&members.voters, |member| member == id),
        }),
        Step::Demote(id) | Step::Remove(id) => {
            let of = among(&members.voters, |member| member != id && member != me);
            // Together with the leader that is a majority.
            let count = of.len().div_ceil(2);
            Some(Needed { count, of })
        }
    }
}

fn among(members: &[Member], is_meant: impl Fn(u64) -> bool) -> Vec<Member> {
    let meant = members.iter().filter(|member| is_meant(member.id));
    meant.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> Member {
        Member {
            id,
            address: format!("host{id}"),
        }
    }

    /// How many members must have the key, and of which ones. Member 1 leads.
    fn asked(step: &Step, voters: &[u64]) -> Option<(usize, Vec<u64>)> {
        let members = Members {
            voters: voters.iter().copied().map(member).collect(),
            learners: vec![member(8), member(9)],
        };
        let needed = needed(step, &members, 1)?;
        let ids = needed.of.iter().map(|member| member.id);
        Some((needed.count, ids.collect()))
    }

    #[test]
    fn a_new_voter_and_a_new_leader_need_the_key() {
        assert_eq!(asked(&Step::Add(member(7)), &[1]), None);
        assert_eq!(asked(&Step::Promote(9), &[1, 2]), Some((1, vec![9])));
        assert_eq!(asked(&Step::HandOver(2), &[1, 2, 3]), Some((1, vec![2])));
    }

    #[test]
    fn a_majority_of_the_voters_has_the_key_after_a_removal() {
        for (voters, count, of) in [
            (&[1, 2][..], 0, vec![]),
            (&[1, 2, 3], 1, vec![3]),
            (&[1, 2, 3, 4], 1, vec![3, 4]),
            (&[1, 2, 3, 4, 5], 2, vec![3, 4, 5]),
        ] {
            assert_eq!(asked(&Step::Remove(2), voters), Some((count, of)));
        }
        assert_eq!(asked(&Step::Remove(8), &[1, 2, 3]), Some((1, vec![2, 3])));
    }
}

//! Compares the states of the voters, which must be equal after the same entries.
//!
//! Every member computes a running hash over all applied entries, and keeps its value at every multiple of 1,000.
//!
//! ```text
//!  every 500 ms, if there is a new value:
//!    ask all other voters for their values --> verdict for each index --> Agree | Wait | Differ | Split
//! ```
//!
//! A member stops if a majority of the voters has another value. It also records that in its store, so that it
//! does not start again with the wrong state. If no value can get a majority, all members stop. They also stop if
//! the voters that answer have differed for 30 seconds and no value has a majority.

use std::collections::BTreeMap;
use std::time::Duration;

use super::errors::Member;
use super::host::{RaftHost, WeakHost};
use super::messages::{self, Answer, Call, Empty};
use super::rows::{RunningHash, StateHash};
use super::settings::{COMPARE_EVERY, SPLIT_MAX};
use super::transport::{TransportError, transport_error, unexpected_answer};

/// The result of a comparison at one index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// A majority of the voters has the same value as this member.
    Agree,
    /// Too few voters have answered.
    Wait,
    /// A majority of the voters has another value.
    Differ,
    /// A majority has answered, but no value has a majority. `certain` if the missing voters cannot change that.
    Split { certain: bool },
}

/// Compares the values at one index. `known` has the values of the voters, including this member if it votes.
fn judge(voters: usize, ours: RunningHash, known: &BTreeMap<u64, RunningHash>) -> Verdict {
    let majority = voters / 2 + 1;
    let mut counts: BTreeMap<RunningHash, usize> = BTreeMap::new();
    for hash in known.values() {
        *counts.entry(*hash).or_default() += 1;
    }
    let most = counts.iter().max_by_key(|(_, count)| **count);
    match most {
        Some((hash, count)) if *count >= majority && *hash == ours => Verdict::Agree,
        Some((_, count)) if *count >= majority => Verdict::Differ,
        Some((_, count)) if counts.len() > 1 && known.len() >= majority => Verdict::Split {
            certain: count + (voters - known.len()) < majority,
        },
        _ => Verdict::Wait,
    }
}

/// The task that compares states, for as long as the host exists.
pub(super) struct Comparer {
    host: WeakHost,
    /// The highest index at which the states were equal.
    compared: u64,
    /// Since when the voters differ without a majority.
    split_since: Option<Duration>,
}

impl Comparer {
    pub(super) fn new(host: WeakHost) -> Self {
        Self {
            host,
            compared: 0,
            split_since: None,
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            let Some(host) = self.host.get() else { return };
            let sleep = host.inner.clock.next_round(COMPARE_EVERY);
            drop(host);
            sleep.await;
            let Some(host) = self.host.get() else { return };
            if host.is_stopped() {
                return;
            }
            self.round(&host).await;
        }
    }

    async fn round(&mut self, host: &RaftHost) {
        let members = host.members();
        let Ok(ours) = host.state_hashes() else {
            return;
        };
        let compared = self.compared;
        let ours: Vec<StateHash> = ours
            .into_iter()
            .filter(|state| state.position.index > compared)
            .collect();
        if ours.is_empty() || members.voters.len() < 2 {
            return;
        }
        let known = gather(host, &members.voters, &ours).await;
        let empty = BTreeMap::new();
        let mut split = false;
        for state in &ours {
            let index = state.position.index;
            let known = known.get(&index).unwrap_or(&empty);
            match judge(members.voters.len(), state.hash, known) {
                Verdict::Agree => self.compared = index,
                Verdict::Wait => {}
                Verdict::Differ => {
                    host.diverged(index).await;
                    return;
                }
                Verdict::Split { certain } => {
                    split = true;
                    host.inner.clock.note_activity();
                    if certain || self.is_split_too_long(host) {
                        let reason = format!("no majority of voters agrees on entry {index}");
                        host.stop(reason).await;
                        return;
                    }
                }
            }
        }
        if !split {
            self.split_since = None;
        }
    }

    fn is_split_too_long(&mut self, host: &RaftHost) -> bool {
        let now = host.inner.clock.monotonic();
        let since = *self.split_since.get_or_insert(now);
        now.saturating_sub(since) >= SPLIT_MAX
    }
}

/// Asks all voters for their values. Returns them by index and voter.
async fn gather(
    host: &RaftHost,
    voters: &[Member],
    ours: &[StateHash],
) -> BTreeMap<u64, BTreeMap<u64, RunningHash>> {
    let me = host.inner.settings.node_id;
    let others = voters.iter().filter(|voter| voter.id != me);
    let asked = others.map(|voter| async move { (voter.id, ask(host, voter).await) });
    let mut answers = futures_util::future::join_all(asked).await;
    if voters.iter().any(|voter| voter.id == me) {
        answers.push((me, Ok(ours.to_vec())));
    }
    let mut known: BTreeMap<u64, BTreeMap<u64, RunningHash>> = BTreeMap::new();
    for (voter, answer) in answers {
        for state in answer.unwrap_or_default() {
            let index = known.entry(state.position.index).or_default();
            index.insert(voter, state.hash);
        }
    }
    known
}

async fn ask(host: &RaftHost, voter: &Member) -> Result<Vec<StateHash>, TransportError> {
    let call = Call::Hashes(Empty {});
    match host.inner.peers.ask(voter, call).await? {
        Answer::Hashes(message) => messages::read_hashes(&message).map_err(transport_error),
        _ => unexpected_answer(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(voters: usize, ours: u8, known: &[u8]) -> Verdict {
        let known = (1..).zip(known.iter().map(|value| [*value; 32])).collect();
        judge(voters, [ours; 32], &known)
    }

    #[test]
    fn a_majority_decides() {
        assert_eq!(judged(3, 1, &[1, 1]), Verdict::Agree);
        assert_eq!(judged(3, 1, &[1, 1, 2]), Verdict::Agree);
        assert_eq!(judged(3, 2, &[1, 1, 2]), Verdict::Differ);
        assert_eq!(judged(5, 2, &[2, 1, 1, 1]), Verdict::Differ);
        assert_eq!(judged(3, 9, &[1, 1]), Verdict::Differ, "a learner");
    }

    #[test]
    fn a_minority_does_not_decide() {
        assert_eq!(judged(3, 1, &[1]), Verdict::Wait);
        assert_eq!(judged(3, 1, &[]), Verdict::Wait);
        assert_eq!(judged(5, 1, &[1, 2]), Verdict::Wait);
        assert_eq!(judged(5, 1, &[1, 1]), Verdict::Wait);
    }

    #[test]
    fn without_a_majority_the_voters_are_split() {
        let certain = |certain| Verdict::Split { certain };
        assert_eq!(judged(2, 1, &[1, 2]), certain(true));
        assert_eq!(judged(3, 1, &[1, 2]), certain(false));
        assert_eq!(judged(3, 1, &[1, 2, 3]), certain(true));
        assert_eq!(judged(5, 1, &[1, 1, 2, 2]), certain(false));
        assert_eq!(judged(5, 1, &[1, 1, 2, 2, 3]), certain(true));
        assert_eq!(judged(4, 1, &[1, 1, 2, 2]), certain(true));
    }
}

//! Detects a leader that hangs, and makes another voter lead.
//!
//! A leader whose disk hangs still sends entries, and the other voters commit them. But it applies none, so it answers
//! no proposal, and no other leader is elected because its heartbeats still arrive. So it asks another voter to lead,
//! and sends clients there until it applies entries again. It cannot rely on openraft to learn of the new leader,
//! because openraft may wait for the disk too.
//!
//! A leader that has fallen behind the other voters again and again is slow, and does the same at its next short stall.

use std::time::Duration;

use super::host::{RaftHost, WeakHost};
use super::lateness::Lateness;

/// How often the leader is checked.
const EVERY: Duration = Duration::from_secs(1);
/// How long a leader may apply none of the committed entries before it counts as hanging.
const STALL_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Stall {
    /// The last applied entry of a leader that is behind, and since when it is the last one.
    behind: Option<(u64, Duration)>,
    lateness: Lateness,
}

impl Stall {
    fn new() -> Self {
        Self {
            behind: None,
            lateness: Lateness::behind_others(),
        }
    }

    fn note_keeping_up(&mut self) {
        self.behind = None;
        self.lateness.observe(None);
    }

    /// Whether the leader hangs: it has applied no entry after `applied` for too long, though a majority of the
    /// `voters` has later entries. `matched` has the last entry of every other voter.
    fn hangs(&mut self, applied: u64, voters: usize, matched: &[u64], now: Duration) -> bool {
        let ahead = matched.iter().filter(|index| **index > applied).count();
        if ahead <= voters / 2 {
            self.note_keeping_up();
            return false;
        }
        self.lateness.observe(Some(applied));
        match self.behind {
            Some((seen, since)) if seen == applied => {
                self.lateness.is_slow() || now.saturating_sub(since) > STALL_MAX
            }
            _ => {
                self.behind = Some((applied, now));
                false
            }
        }
    }
}

/// The task that checks this member while it leads, for as long as the host exists.
pub(super) async fn watch(host: WeakHost) {
    let mut stall = Stall::new();
    loop {
        let Some(running) = host.get().filter(|running| !running.is_stopped()) else {
            return;
        };
        let successor = find_successor(&running, &mut stall);
        if let (true, Some(successor)) = (running.set_successor(successor), successor) {
            tracing::error!(
                successor,
                "this leader applies no entries any more, its disk may hang or be slow: another voter is to lead"
            );
            let _ = running.hand_over(successor).await;
        }
        let sleep = running.inner.clock.next_round(EVERY);
        drop(running);
        sleep.await;
    }
}

/// If this leader hangs, the voter with the longest log, which should lead instead.
fn find_successor(host: &RaftHost, stall: &mut Stall) -> Option<u64> {
    use openraft::async_runtime::watch::WatchReceiver;
    let watch = host.inner.raft.metrics();
    let metrics = watch.borrow_watched();
    let me = host.inner.settings.node_id;
    let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
    let Some(replication) = &metrics.replication else {
        stall.note_keeping_up();
        return None;
    };
    let others = voters.iter().filter(|voter| **voter != me);
    let matched =
        others.filter_map(|voter| Some((replication.get(voter)?.as_ref()?.index, *voter)));
    let matched: Vec<(u64, u64)> = matched.collect();
    let indexes: Vec<u64> = matched.iter().map(|(index, _)| *index).collect();
    let applied = metrics.last_applied.map_or(0, |id| id.index);
    let now = host.inner.clock.monotonic();
    let hangs = stall.hangs(applied, voters.len(), &indexes, now);
    matched
        .into_iter()
        .max()
        .filter(|_| hangs)
        .map(|(_, voter)| voter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_applies_no_committed_entry_hangs() {
        let second = Duration::from_secs(1);
        let mut stall = Stall::new();
        let mut hangs = |applied, voters, matched: &[u64], at| {
            stall.hangs(applied, voters, matched, at * second)
        };
        assert!(!hangs(7, 3, &[9, 9], 1));
        assert!(!hangs(7, 3, &[9, 10], 6));
        assert!(hangs(7, 3, &[9, 10], 7));
        assert!(!hangs(8, 3, &[9, 10], 8), "it applies entries again");
        assert!(!hangs(8, 3, &[9, 8], 20), "one other voter is no majority");
        assert!(!hangs(8, 3, &[9, 9], 21), "it is behind only since now");
        assert!(!hangs(8, 5, &[9, 9], 40));
        assert!(!hangs(8, 1, &[], 60), "there is no other voter");
    }

    #[test]
    fn a_leader_that_falls_behind_again_and_again_gives_way_unless_all_voters_are_slow() {
        for (lead, first) in [(1, Some(11)), (0, None)] {
            let mut stall = Stall::new();
            let found = (0..100_u64).find(|&round| {
                let applied = round / 4;
                let now = Duration::from_secs(round);
                stall.hangs(applied, 3, &[applied + lead; 2], now)
            });
            assert_eq!(found, first);
        }
    }
}

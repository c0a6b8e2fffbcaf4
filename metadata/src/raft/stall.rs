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
use super::vitals::Standstill;

/// How often the leader is checked.
const ROUND: Duration = Duration::from_millis(200);
const ROUNDS_PER_SECOND: u32 = 5;
/// The rounds for which the leader's journal may store nothing that the other voters have stored, unless its disk is busy.
const JOURNAL_ROUNDS: u32 = 2 * ROUNDS_PER_SECOND;
/// How long a disk counts as busy after a write of a second or more. Only [`STALL_MAX`] applies to a busy disk.
const BUSY_FOR: Duration = Duration::from_secs(60);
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

    /// Whether the leader hangs: it [is behind](is_behind), and has applied no entry for too long. Called once a second.
    fn hangs(&mut self, applied: u64, voters: usize, matched: &[u64], now: Duration) -> bool {
        if !is_behind(applied, voters, matched) {
            self.behind = None;
            self.lateness.observe(None);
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

/// Whether a majority of the `voters` has entries after `applied`. `matched` has the last entry of every other voter.
fn is_behind(applied: u64, voters: usize, matched: &[u64]) -> bool {
    matched.iter().filter(|index| **index > applied).count() > voters / 2
}

/// Tells a journal that stops suddenly from a journal on a busy disk. It counts rounds, so a pause of the machine is no evidence.
#[derive(Debug, Default)]
struct JournalStall {
    waiting: Standstill,
    /// The rounds that the current write has lasted.
    waited: u32,
    waiting_behind: Standstill,
    busy_until: Duration,
}

impl JournalStall {
    /// Notes a round, with the number of the journal's unfinished `write`. Members that do not lead do so too.
    fn observe(&mut self, write: Option<u64>, now: Duration) {
        let before = std::mem::replace(&mut self.waited, self.waiting.observe(write));
        if self.waited == 0 && before >= ROUNDS_PER_SECOND {
            self.busy_until = now + BUSY_FOR;
        }
    }

    /// Whether the journal hangs. `write` is set only while the leader is behind the other voters.
    fn hangs(&mut self, write: Option<u64>, now: Duration) -> bool {
        self.waiting_behind.observe(write) >= JOURNAL_ROUNDS && now >= self.busy_until
    }
}

/// The task that checks this member while it leads, for as long as the host exists.
pub(super) async fn watch(host: WeakHost) {
    let (mut stall, mut journal_stall) = (Stall::new(), JournalStall::default());
    let mut applies_nothing = false;
    for round in (0..ROUNDS_PER_SECOND).cycle() {
        let Some(running) = host.get().filter(|running| !running.is_stopped()) else {
            return;
        };
        let (journal, now) = (&running.inner.journal, running.inner.clock.monotonic());
        let write = journal.is_busy().then(|| journal.usage().groups);
        let progress = Progress::of(&running);
        let matched: Vec<u64> = progress.matched.iter().map(|(index, _)| *index).collect();
        if round == 0 {
            applies_nothing = stall.hangs(progress.applied, progress.voters, &matched, now);
        }
        let is_behind = is_behind(progress.applied, progress.voters, &matched);
        journal_stall.observe(write, now);
        let hangs =
            journal_stall.hangs(write.filter(|_| is_behind), now) || applies_nothing && is_behind;
        let longest_log = progress.matched.iter().max().map(|(_, voter)| *voter);
        let successor = longest_log.filter(|_| hangs);
        if let (true, Some(successor)) = (running.set_successor(successor), successor) {
            tracing::error!(
                successor,
                "this leader applies no entries any more, its disk may hang or be slow: another voter is to lead"
            );
            let _ = running.hand_over(successor).await;
        }
        let sleep = running.inner.clock.next_round(ROUND);
        drop(running);
        sleep.await;
    }
}

/// How far this member and its followers are.
struct Progress {
    applied: u64,
    voters: usize,
    /// The last entry and the id of every other voter. It is empty unless this member leads.
    matched: Vec<(u64, u64)>,
}

impl Progress {
    fn of(host: &RaftHost) -> Self {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = host.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        let others = voters
            .iter()
            .filter(|id| **id != host.inner.settings.node_id);
        let last = |voter: &u64| Some(metrics.replication.as_ref()?.get(voter)?.as_ref()?.index);
        Self {
            applied: metrics.last_applied.map_or(0, |id| id.index),
            voters: voters.len(),
            matched: others.filter_map(|id| Some((last(id)?, *id))).collect(),
        }
    }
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

    /// The first round in which the journal hangs. Its writes take so many rounds, and the leader is behind from `behind_from`.
    fn hang_of(writes: &[u32], behind_from: u32) -> Option<u32> {
        let mut stall = JournalStall::default();
        let writes = (0_u64..).zip(writes);
        let rounds = writes.flat_map(|(write, rounds)| (0..*rounds).map(move |_| Some(write)));
        (0..).zip(rounds).find_map(|(round, write)| {
            stall.observe(write, round * ROUND);
            let behind = write.filter(|_| round >= behind_from);
            stall.hangs(behind, round * ROUND).then_some(round)
        })
    }

    #[test]
    fn only_a_journal_that_stops_suddenly_and_alone_hangs_after_two_seconds() {
        assert_eq!(hang_of(&[1, 2, 100], 0), Some(3 + JOURNAL_ROUNDS));
        assert_eq!(hang_of(&[20], 15), None, "all disks have paused");
        assert_eq!(hang_of(&[7, 20, 1, 24, 9, 20], 0), None, "a busy disk");
        let recovered = [[7].as_slice(), &[1; 300], &[100]].concat();
        assert_eq!(hang_of(&recovered, 0), Some(307 + JOURNAL_ROUNDS));
    }
}

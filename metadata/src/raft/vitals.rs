//! Notices that the own disk takes no entries, or that the group commits none. A leader that is full or cannot read
//! hands over its leadership.
//!
//! The evidence is work that waits, and the answers to heartbeats, so an idle store writes nothing for it. Durations are
//! counted in rounds: a machine that was paused has waited for one round only.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, RwLock};
use std::time::Duration;

use cairn_world::{lock, read_lock, write_lock};

use super::host::{RaftHost, WeakHost};
use super::settings::REPORT_VALID;
use crate::journal::LogPosition;

const ROUND: Duration = Duration::from_secs(1);
/// Rounds in which work waits without any progress, before it counts as stalled.
const STALL_ROUNDS: u32 = 10;
/// Rounds without a majority before commits count as stalled. The last reports are some seconds old by then.
const ALONE_ROUNDS: u32 = 3;
/// Rounds after which a new leader has heard from all voters that work.
const SETTLE_ROUNDS: u32 = 2;
/// Rounds between two attempts to hand over the leadership. The successor may pass it back for a reason of its own.
const HAND_OVER_ROUNDS: u32 = 15;

/// What the owner of a member's disk has found, beyond what the journal shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Impairment {
    /// Nothing.
    #[default]
    None,
    /// Commits wait for the disk again and again, so a follower would make its readers wait too.
    Slow,
    /// A read of an earlier host has not returned. It may block a task that a leader needs.
    Blocked,
    /// A read of the store does not return.
    Unreadable,
}

/// What the last round has found.
#[derive(Debug, Default)]
pub(super) struct Vitals {
    is_disk_stalled: AtomicBool,
    are_commits_stalled: AtomicBool,
    impairment: RwLock<Impairment>,
    copies: Mutex<Option<u32>>,
    copies_wanted: Mutex<Option<u32>>,
    /// The term in which this member has led for some rounds.
    settled_term: Mutex<Option<u64>>,
    /// When a leader last called.
    led_at: Mutex<Option<Duration>>,
}

impl Vitals {
    pub(super) fn note_leader(&self, now: Duration) {
        *lock(&self.led_at) = Some(now);
    }

    fn has_leader(&self, now: Duration) -> bool {
        lock(&self.led_at).is_some_and(|at| now.saturating_sub(at) < REPORT_VALID)
    }
}

/// Counts the rounds in a row that have seen the same value.
#[derive(Debug, Default)]
pub(super) struct Standstill {
    value: Option<u64>,
    rounds: u32,
}

impl Standstill {
    /// Returns how many earlier rounds in a row have seen `value`. `None` stands for no waiting, and never counts.
    pub(super) fn observe(&mut self, value: Option<u64>) -> u32 {
        let is_same = value.is_some() && value == self.value;
        self.value = value;
        self.rounds = if is_same {
            self.rounds.saturating_add(1)
        } else {
            0
        };
        self.rounds
    }
}

#[derive(Debug, Default)]
struct Rounds {
    journal: Standstill,
    commits: Standstill,
    alone: Standstill,
    term: Standstill,
    applied: Option<LogPosition>,
    until_hand_over: u32,
    last_successor: Option<u64>,
}

/// The task that looks at this member, for as long as the host runs.
pub(super) async fn watch(host: WeakHost) {
    let mut rounds = Rounds::default();
    loop {
        let Some(running) = host.get().filter(|running| !running.is_stopped()) else {
            return;
        };
        running.measure_room().await;
        rounds.observe(&running);
        rounds.hand_over_if_unfit(&running);
        let sleep = running.next_watch(ROUND);
        drop(running);
        sleep.await;
    }
}

impl Rounds {
    fn observe(&mut self, host: &RaftHost) {
        let (journal, vitals) = (&host.inner.journal, &host.inner.vitals);
        let groups = journal.is_busy().then(|| journal.usage().groups);
        let is_stalled = self.journal.observe(groups) >= STALL_ROUNDS;
        vitals.is_disk_stalled.store(is_stalled, Ordering::Relaxed);

        let term = host.leadership();
        let is_settled = self.term.observe(term) >= SETTLE_ROUNDS;
        *lock(&vitals.settled_term) = term.filter(|_| is_settled);

        let state = journal.state();
        // A leader answers only after it has applied an entry, whereas a follower may lag without any harm.
        let (done, has_majority) = if term.is_some() {
            let voters = host.inner.raft.voter_ids().count();
            let has_majority = 2 * host.working_voters().len() > voters;
            (host.inner.stores.applied(), has_majority)
        } else {
            let now = host.inner.clock.monotonic();
            (state.committed, vitals.has_leader(now))
        };
        let done = done.map_or(0, |done| done.index);
        let has_waiting = state.last.is_some_and(|last| last.index > done);
        let waits = self.commits.observe(has_waiting.then_some(done)) >= STALL_ROUNDS;
        let is_alone = self.alone.observe((!has_majority).then_some(0)) >= ALONE_ROUNDS;
        (vitals.are_commits_stalled).store(waits || is_alone, Ordering::Relaxed);
        // A snapshot changes the rows without an entry.
        let applied = host.inner.stores.applied();
        let has_applied = std::mem::replace(&mut self.applied, applied) != applied;
        if has_applied || has_waiting || !has_majority || groups.is_some() {
            host.inner.clock.note_activity();
        }
    }

    /// A leader applies an entry only after it has stored it, so every commit would wait once its disk is full.
    fn hand_over_if_unfit(&mut self, host: &RaftHost) {
        self.until_hand_over = self.until_hand_over.saturating_sub(1);
        if self.until_hand_over > 0 || !host.is_leader() {
            return;
        }
        if matches!(
            host.impairment(),
            Impairment::Blocked | Impairment::Unreadable
        ) {
            self.until_hand_over = HAND_OVER_ROUNDS;
            let host = host.clone();
            tokio::spawn(async move { host.step_down(&|_| true).await });
            return;
        }
        let Some(successor) = host.roomier_voter(self.last_successor) else {
            return;
        };
        (self.until_hand_over, self.last_successor) = (HAND_OVER_ROUNDS, Some(successor));
        tracing::warn!("this leader's disk is nearly full, so node {successor:016x} is to lead");
        let host = host.clone();
        // openraft may wait for the disk. If the attempt fails, a later round repeats it.
        tokio::spawn(async move { host.step_down(&|voter| voter == successor).await });
    }
}

impl RaftHost {
    /// Tells the member what is wrong with its disk.
    pub fn set_impairment(&self, impairment: Impairment) {
        *write_lock(&self.inner.vitals.impairment) = impairment;
    }

    /// Tells the member in how many directories its files are complete.
    pub fn set_copies(&self, copies: usize) {
        *lock(&self.inner.vitals.copies) = copies.try_into().ok();
    }

    pub(crate) fn copies(&self) -> Option<u32> {
        *lock(&self.inner.vitals.copies)
    }

    /// Tells the member how many copies of its files the options allow while it is the only voter.
    pub fn set_copies_wanted(&self, copies: usize) {
        *lock(&self.inner.vitals.copies_wanted) = copies.try_into().ok();
    }

    pub(crate) fn copies_wanted(&self) -> Option<u32> {
        *lock(&self.inner.vitals.copies_wanted)
    }

    fn impairment(&self) -> Impairment {
        *read_lock(&self.inner.vitals.impairment)
    }

    pub(crate) fn is_unreadable(&self) -> bool {
        self.impairment() == Impairment::Unreadable
    }

    /// Whether readers should ask the leader, because this member lags.
    pub(crate) fn is_slow_follower(&self) -> bool {
        self.impairment() == Impairment::Slow && !self.is_leader() && !self.is_alone()
    }

    /// Whether the journal has stored nothing for ten seconds although changes wait, because its disk hangs or is full, or
    /// whether the store cannot be read.
    #[must_use]
    pub fn is_disk_stalled(&self) -> bool {
        self.inner.vitals.is_disk_stalled.load(Ordering::Relaxed) || self.is_unreadable()
    }

    /// Whether no entry can be committed, as far as this member knows: entries have waited for ten seconds, or for about
    /// as long no majority has answered this leader, or no leader has called this follower.
    #[must_use]
    pub fn commits_stalled(&self) -> bool {
        let vitals = &self.inner.vitals;
        self.is_stopped() || vitals.are_commits_stalled.load(Ordering::Relaxed)
    }

    /// Whether callers should ask another member at once, because this one cannot catch up with the leader.
    pub(crate) fn is_out_of_service(&self) -> bool {
        self.is_stopped() || self.is_disk_stalled() && !self.is_leader() && !self.is_alone()
    }

    pub(super) fn has_led_for_a_while(&self) -> bool {
        let settled = *lock(&self.inner.vitals.settled_term);
        settled.is_some() && settled == self.leadership()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_waiting_without_progress_counts() {
        let mut standstill = Standstill::default();
        let seen = [
            None,
            None,
            Some(4),
            Some(4),
            Some(4),
            Some(5),
            None,
            Some(5),
        ];
        let rounds = seen.map(|value| standstill.observe(value));
        assert_eq!(rounds, [0, 0, 0, 1, 2, 0, 0, 0]);
    }
}

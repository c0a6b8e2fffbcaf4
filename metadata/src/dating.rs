//! Decides which time the leader gives to an entry. This module does no I/O.
//!
//! State-machine time never goes back, so one stamp of a wrong clock would date all later writes. A clock that is more
//! than an hour ahead is therefore followed only when a client needs it. Until then the stamps continue the time of the
//! store with the monotonic clock, and a clock that comes back leaves no trace.
//!
//! An idle leader writes nothing for [`IDLE_MAX_MS`], so that disks can spin down, and the time of the store falls behind.
//! The state machine would take the next stamp for a jump. So the leader first moves the time forward in
//! [steps](ClockWatch::steps_to) that are no jumps. A leader that has watched the idle time pass on its monotonic clock
//! still notices a jump of an hour. After a start or an election nothing tells how long ago the last entry was written, so
//! a clock that is at most the longest idle time further ahead is believed.

use std::time::Duration;

use cairn_model::limits::{CLOCK_FOLLOWED_MAX_MS, CLOCK_JUMP_MAX_MS, SITE_CLOCK_AHEAD_MS_MAX};
use cairn_wire::commands::TimeNeed;
use cairn_wire::metadata::ClockStatus;
use cairn_world::WallMillis;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// How far an idle leader lets the time of the store fall behind.
const IDLE_MAX_MS: u64 = 6 * HOUR_MS + HOUR_MS / 2;
/// The same while a voter runs another release, which may take a longer idle time for a jump once it leads.
const IDLE_MAX_IN_UPGRADE_MS: u64 = CLOCK_JUMP_MAX_MS / 4;
/// How far a write takes the store to a clock that nothing confirms.
const UNCONFIRMED_MAX_MS: u64 = 30 * DAY_MS;
/// The largest difference that a synchronised clock settles without an operator. A larger one suggests that the earlier
/// dates were wrong, and then objects are younger than they seem.
const SETTLED_MAX_MS: u64 = 7 * DAY_MS;

/// The clocks and the time of the store at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeReading {
    pub(crate) wall_ms: WallMillis,
    pub(crate) monotonic: Duration,
    pub(crate) is_synchronised: bool,
    /// State-machine time, or 0 before the first entry.
    pub(crate) store_ms: WallMillis,
    pub(crate) is_suspended: bool,
}

/// Which releases the voters run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Releases {
    Same,
    Mixed,
}

/// What happens to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StampDecision {
    /// It is proposed with this stamp.
    Propose(WallMillis),
    /// It is refused, with the cause and the remedy.
    Refuse(String),
    /// It has had its effect without an entry.
    Done,
}

/// What a replica has seen of its clock since its start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockWatch {
    last: TimeReading,
    /// The wall clock without a jump that the store has not followed.
    steady_ms: WallMillis,
    /// The time of the store when it was last seen not to be suspended.
    running_ms: Option<WallMillis>,
    /// Whether this process has dated a write.
    has_dated: bool,
    /// Whether the clock has jumped after it was relied on. It was wrong before the jump, or it is now.
    is_erratic: bool,
    /// Whether an operator allows writes although the store is ahead of the clock.
    allows_ahead: bool,
}

impl ClockWatch {
    pub(crate) fn new(first: TimeReading) -> Self {
        let mut watch = Self {
            last: first,
            steady_ms: first.store_ms,
            running_ms: None,
            has_dated: false,
            is_erratic: false,
            allows_ahead: false,
        };
        watch.see_after(first, IDLE_MAX_MS);
        watch
    }

    /// Takes a new reading, to which the other methods then refer.
    pub(crate) fn see(&mut self, now: TimeReading) {
        // The newest entry was written at some point since the last reading, possibly by another leader.
        let is_written = now.store_ms > self.last.store_ms;
        let idle_ms = if is_written {
            self.passed_ms(now).min(IDLE_MAX_MS)
        } else {
            0
        };
        self.see_after(now, idle_ms);
    }

    fn passed_ms(&self, now: TimeReading) -> u64 {
        let passed = now.monotonic.as_millis();
        let passed = passed.saturating_sub(self.last.monotonic.as_millis());
        u64::try_from(passed).unwrap_or(u64::MAX)
    }

    /// Takes a reading before which the store may have been idle for `idle_ms` without this replica watching.
    fn see_after(&mut self, now: TimeReading, idle_ms: u64) {
        let passed_ms = self.passed_ms(now);
        let has_jumped = |from_ms: u64| now.wall_ms.saturating_sub(from_ms) > CLOCK_JUMP_MAX_MS;
        let was_relied_on = self.has_dated || self.last.is_synchronised;
        self.is_erratic |= was_relied_on && has_jumped(self.last.wall_ms.saturating_add(passed_ms));
        self.steady_ms = self.steady_ms.saturating_add(passed_ms).max(now.store_ms);
        let latest_ms = self.steady_ms.max(now.store_ms.saturating_add(idle_ms));
        if now.store_ms == 0 || !has_jumped(latest_ms) {
            self.steady_ms = now.wall_ms;
        }
        self.last = now;
        if !now.is_suspended {
            self.running_ms = Some(now.store_ms);
        }
        self.is_erratic &= self.waits();
        self.allows_ahead &= self.is_ahead();
    }

    /// The stamp of background work.
    pub(crate) fn steady_ms(&self) -> WallMillis {
        self.steady_ms
    }

    /// Whether the store has been idle for so long that an entry has to carry its time forward.
    pub(crate) fn needs_entry(&self, releases: Releases) -> bool {
        let idle_max_ms = match releases {
            Releases::Same => IDLE_MAX_MS,
            Releases::Mixed => IDLE_MAX_IN_UPGRADE_MS,
        };
        self.last.store_ms != 0 && self.steady_ms.saturating_sub(self.last.store_ms) >= idle_max_ms
    }

    /// The stamps of the entries that must precede one with `stamp_ms`, so that idle time is no jump. A stamp that is a
    /// jump gets none, because the state machine has to notice it.
    pub(crate) fn steps_to(&self, stamp_ms: WallMillis) -> Vec<WallMillis> {
        let store_ms = self.last.store_ms;
        if store_ms == 0 || stamp_ms.saturating_sub(self.steady_ms) > CLOCK_JUMP_MAX_MS {
            return Vec::new();
        }
        let steps = (1..).map(|step| store_ms.saturating_add(step * CLOCK_JUMP_MAX_MS));
        steps.take_while(|step_ms| *step_ms < stamp_ms).collect()
    }

    /// Returns whether `wall_ms` is a good stamp without a new reading, because all was well within a second of it.
    pub(crate) fn passes(&mut self, need: TimeNeed, wall_ms: WallMillis) -> bool {
        let is_recent = wall_ms.abs_diff(self.last.wall_ms) < 1_000;
        let needs_steps = wall_ms.saturating_sub(self.last.store_ms) > CLOCK_JUMP_MAX_MS;
        let passes = is_recent && !needs_steps && self.behind_ms() == 0 && !self.is_ahead();
        self.has_dated |= passes && need == TimeNeed::Right;
        passes
    }

    pub(crate) fn decide(&mut self, need: TimeNeed) -> StampDecision {
        match need {
            // The entry would end locks by a time that has not come yet.
            TimeNeed::Accepted if self.is_ahead() => {
                self.allows_ahead = true;
                StampDecision::Done
            }
            TimeNeed::Right if self.refuses_writes() => StampDecision::Refuse(self.notice()),
            TimeNeed::Wanted | TimeNeed::ConfirmedUpTo(_) if self.refuses_writes() => {
                StampDecision::Propose(self.steady_ms)
            }
            TimeNeed::ConfirmedUpTo(time_ms) => {
                StampDecision::Propose(time_ms.min(self.last.wall_ms).max(self.steady_ms))
            }
            TimeNeed::Settled if self.waits() => StampDecision::Refuse(self.notice()),
            TimeNeed::Background | TimeNeed::Settled => StampDecision::Propose(self.steady_ms),
            TimeNeed::Accepted | TimeNeed::Right | TimeNeed::Wanted => {
                self.has_dated |= need == TimeNeed::Right;
                StampDecision::Propose(self.last.wall_ms)
            }
        }
    }

    /// Whether the leader accepts the clock without an operator.
    pub(crate) fn accepts_alone(&self) -> bool {
        let is_recent = |since_ms| self.last.wall_ms.saturating_sub(since_ms) <= SETTLED_MAX_MS;
        self.waits()
            && self.is_trusted()
            && self.ahead_ms() <= SITE_CLOCK_AHEAD_MS_MAX
            && self.running_ms.is_some_and(is_recent)
    }

    pub(crate) fn status(&self) -> ClockStatus {
        ClockStatus {
            suspended: self.waits(),
            refuses_writes: self.refuses_writes(),
            ahead_ms: self.ahead_ms(),
            notice: self.notice(),
        }
    }

    fn behind_ms(&self) -> u64 {
        self.last.wall_ms.saturating_sub(self.steady_ms)
    }

    fn ahead_ms(&self) -> u64 {
        self.last.store_ms.saturating_sub(self.last.wall_ms)
    }

    fn is_ahead(&self) -> bool {
        self.ahead_ms() > CLOCK_JUMP_MAX_MS
    }

    fn is_trusted(&self) -> bool {
        self.last.is_synchronised && !self.is_erratic
    }

    fn waits(&self) -> bool {
        self.last.is_suspended || self.behind_ms() > 0 || self.is_ahead()
    }

    fn refuses_writes(&self) -> bool {
        if self.is_ahead() {
            // If the clock is right, the dates are late, which ends nothing early. If it is not, they may be old.
            let is_settled = self.last.is_synchronised && self.ahead_ms() <= SETTLED_MAX_MS;
            return !is_settled && !self.allows_ahead;
        }
        let jump_ms = self.last.wall_ms.saturating_sub(self.last.store_ms);
        self.behind_ms() > UNCONFIRMED_MAX_MS
            && (!self.is_trusted() || jump_ms > CLOCK_FOLLOWED_MAX_MS)
    }

    fn notice(&self) -> String {
        if !self.waits() {
            return String::new();
        }
        let cause = if self.is_ahead() {
            format!("is {} behind the time of the store", span(self.ahead_ms()))
        } else if self.behind_ms() > 0 {
            format!(
                "is {} ahead of the time of the store",
                span(self.behind_ms())
            )
        } else {
            "has jumped, or the store was off for more than an hour".to_owned()
        };
        let writes = if self.refuses_writes() {
            " Writes are refused, because they could get a wrong date."
        } else {
            ""
        };
        let remedy = if !self.is_ahead() {
            "run `cairn admin clock accept`. Objects that were written while the clock was behind then count as old"
        } else if self.refuses_writes() {
            "`cairn admin clock accept` allows writes with the later date of the store"
        } else {
            "writes get the later date of the store until the clock has reached it"
        };
        format!(
            "The clock of the server {cause}.{writes} Lifecycle rules and the ends of retentions and leases wait. \
             If the clock is wrong, set it. If it is right, {remedy}."
        )
    }
}

/// Words for a time of more than an hour.
fn span(millis: u64) -> String {
    let rounded = |unit: u64| millis.saturating_add(unit / 2) / unit;
    match millis / HOUR_MS {
        0..2 => format!("{} minutes", rounded(60_000)),
        2..48 => format!("{} hours", rounded(HOUR_MS)),
        _ => format!("{} days", rounded(DAY_MS)),
    }
}

#[cfg(test)]
mod tests;

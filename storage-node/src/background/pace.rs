//! Divides the time of a disk between clients and the work that frees space. This module does no I/O.
//!
//! The pause after a step follows the measured time of the step, so that it suits both hard disks and SSDs. A fixed rate
//! would let clients create garbage faster than it is freed. The share therefore rises with the backlog.

use std::time::Duration;

use crate::tuning::{BACKLOG_FREE_PART, BACKLOG_SEGMENTS, IDLE_PAUSE, REPAIR_PAUSE_FACTOR};

/// How far reclaiming and compaction are behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// They get the same share of a busy disk as repair.
    Normal,
    /// They get half of the time.
    Behind,
    /// The disk is full or may soon be, so they do not pause.
    Pressing,
}

/// The bytes that decide the urgency.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    /// What reclaiming and compaction have yet to free.
    pub(crate) garbage: u64,
    /// What clients can still write to new segments.
    pub(crate) free: u64,
    pub(crate) segment_len: u64,
}

impl Backlog {
    pub(crate) fn urgency(self) -> Urgency {
        if self.free < self.segment_len || self.garbage > self.free / BACKLOG_FREE_PART {
            Urgency::Pressing
        } else if self.garbage > self.segment_len * BACKLOG_SEGMENTS {
            Urgency::Behind
        } else {
            Urgency::Normal
        }
    }
}

impl Urgency {
    /// The pause after a step that `took` this long on a disk with clients.
    pub(crate) fn pause_after(self, took: Duration) -> Duration {
        let factor = match self {
            Self::Normal => REPAIR_PAUSE_FACTOR,
            Self::Behind => 1,
            Self::Pressing => 0,
        };
        took.saturating_mul(factor).min(IDLE_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::{GIB, MIB};

    use super::*;

    /// Models a day on a busy disk that frees 100 MiB in a second of work. Clients overwrite `rate` bytes per second.
    /// Returns the highest backlog, and the percentage of the time that the work took.
    fn overwrite(rate: u64) -> (u64, u128) {
        let (step, freed) = (Duration::from_millis(200), 20 * MIB);
        let (mut garbage, mut highest) = (0_u64, 0);
        let (mut now, mut worked) = (Duration::ZERO, Duration::ZERO);
        while now < Duration::from_secs(86_400) {
            let backlog = Backlog {
                garbage,
                free: (1_000 * GIB).saturating_sub(garbage),
                segment_len: 256 * MIB,
            };
            let round = step + backlog.urgency().pause_after(step);
            garbage += rate * round.as_millis() as u64 / 1_000;
            garbage = garbage.saturating_sub(freed);
            highest = highest.max(garbage);
            (now, worked) = (now + round, worked + step);
        }
        (highest, worked.as_millis() * 100 / now.as_millis())
    }

    #[test]
    fn garbage_stays_bounded_at_any_rate_that_the_disk_can_free() {
        assert_eq!(overwrite(10 * MIB), (0, 20));
        let (backlog, share) = overwrite(45 * MIB);
        assert!(backlog < 2 * GIB && share <= 50, "{backlog} {share}");
        let (backlog, _) = overwrite(95 * MIB);
        assert!(backlog < 100 * GIB, "{backlog}");
    }
}

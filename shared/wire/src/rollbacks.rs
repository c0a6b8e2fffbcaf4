//! Compares the counter on a disk with its row in the metadata. `docs/internals/rollbacks.md` explains the design.
//!
//! ```text
//!   disk       5, next run A ───────────────────────> 6, next run A
//!   metadata   5 ───────────────> 6, of run A
//! ```
//!
//! The row advances first, to the count and the run that the disk has announced. So a crash leaves the row equal to the
//! disk or one announced step ahead, and any other pair means that one of the two has gone back in time.

use crate::metadata::{CounterRun, DiskCounter, DiskRollback, Rollback};

/// The runs that a row remembers. A disk from before all of them counts as stale.
pub const RUNS_MAX: usize = 16;
/// Most disks in one `RecordCounters`.
pub const DISKS_PER_ENTRY: usize = 128;

/// The counter as a disk records it. Later counters sort higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Counter {
    /// The generation of the cluster.
    pub generation: u32,
    /// A count that the metadata has committed, or 0 before the first one of the generation.
    pub count: u64,
    /// The run of that count.
    pub run: u64,
    /// The run that the next count will have.
    pub next_run: u64,
}

/// How a disk relates to the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Neither has counted in the current generation.
    Uncounted,
    /// They are equal.
    Current,
    /// The metadata has the count that the disk has announced.
    Pending,
    /// The disk has gone back in time.
    Stale,
    /// The disk knows a count that the metadata never had, so the metadata is older, or belongs to another copy.
    Ahead,
}

impl DiskCounter {
    /// The row of a disk before its first count in a generation.
    #[must_use]
    pub fn unused(disk: bytes::Bytes, generation: u32) -> Self {
        Self {
            disk,
            generation,
            ..Self::default()
        }
    }

    /// The run of the newest count.
    #[must_use]
    pub fn run(&self) -> Option<u64> {
        self.runs.last().map(|last| last.run)
    }

    /// The row with the next count.
    #[must_use]
    pub fn advanced(&self, run: u64) -> Self {
        let mut next = self.clone();
        next.count = self.count.saturating_add(1);
        if self.run() != Some(run) {
            let first = next.count;
            next.runs.push(CounterRun { first, run });
            next.runs.drain(..next.runs.len().saturating_sub(RUNS_MAX));
        }
        next
    }

    /// Compares this row of the current generation with the counter of its disk.
    #[must_use]
    pub fn standing(&self, counter: Option<Counter>) -> Standing {
        let Some(counter) = counter.filter(|counter| counter.generation >= self.generation) else {
            return match self.count {
                0 => Standing::Uncounted,
                _ => Standing::Stale,
            };
        };
        let then = self.runs.iter().rfind(|run| run.first <= counter.count);
        if (counter.generation, counter.count) > (self.generation, self.count)
            || then.is_some_and(|then| then.run != counter.run)
        {
            Standing::Ahead
        } else if counter.count == self.count {
            Standing::Current
        } else if counter.count + 1 == self.count && self.run() == Some(counter.next_run) {
            Standing::Pending
        } else {
            Standing::Stale
        }
    }
}

/// The disks in a state.
pub fn disks_in(
    rollbacks: &[DiskRollback],
    state: Rollback,
) -> impl Iterator<Item = &bytes::Bytes> {
    let chosen = rollbacks.iter().filter(move |one| one.state() == state);
    chosen.map(|one| &one.disk)
}

/// The chunks of the sessions up to this one may lack shards on a stale disk although their rows do not say so. 0 if no
/// disk is stale.
#[must_use]
pub fn unchecked_session(rollbacks: &[DiskRollback]) -> u64 {
    let stale = rollbacks
        .iter()
        .filter(|one| one.state() == Rollback::Stale);
    stale.map(|one| one.session).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(runs: impl IntoIterator<Item = u64>) -> DiskCounter {
        let unused = DiskCounter::unused(bytes::Bytes::new(), 2);
        runs.into_iter().fold(unused, |row, run| row.advanced(run))
    }

    fn counter(generation: u32, count: u64, run: u64, next_run: u64) -> Option<Counter> {
        Some(Counter {
            generation,
            count,
            run,
            next_run,
        })
    }

    #[test]
    fn only_the_announced_step_may_lie_between_a_disk_and_its_row() {
        let row = row([7, 7, 8, 8]);
        for (counter, expected) in [
            (counter(2, 4, 8, 9), Standing::Current),
            (counter(2, 3, 8, 8), Standing::Pending),
            (counter(2, 3, 8, 9), Standing::Stale),
            (counter(2, 2, 7, 8), Standing::Stale),
            (counter(2, 0, 0, 7), Standing::Stale),
            (counter(1, 9, 8, 8), Standing::Stale),
            (None, Standing::Stale),
            (counter(2, 5, 8, 8), Standing::Ahead),
            (counter(3, 0, 0, 8), Standing::Ahead),
        ] {
            assert_eq!(row.standing(counter), expected, "{counter:?}");
        }
    }

    #[test]
    fn a_disk_of_a_copy_that_has_run_by_itself_is_ahead_at_any_count() {
        for count in 3..=5 {
            let standing = row([7, 7, 8, 8]).standing(counter(2, count, 9, 8));
            assert_eq!(standing, Standing::Ahead, "{count}");
        }
    }

    #[test]
    fn a_generation_begins_without_a_verdict() {
        assert_eq!(row([]).standing(None), Standing::Uncounted);
        assert_eq!(row([]).standing(counter(1, 9, 8, 8)), Standing::Uncounted);
        assert_eq!(row([]).standing(counter(2, 0, 0, 8)), Standing::Current);
        assert_eq!(row([]).standing(counter(2, 1, 8, 8)), Standing::Ahead);
    }

    #[test]
    fn a_disk_from_before_the_remembered_runs_is_stale() {
        let row = row(1..=100);
        assert_eq!(row.runs.len(), RUNS_MAX);
        assert_eq!(row.standing(counter(2, 5, 5, 6)), Standing::Stale);
    }
}

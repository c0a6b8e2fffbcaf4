//! Decides how many jobs of a pool run at once. This module does no I/O.
//!
//! An SSD or a network volume needs many concurrent reads. On a hard disk they would only wait in the kernel, where they
//! cannot be cancelled and delay writes and repair. Virtual disks often misreport their kind, so the limit follows the
//! duration of the jobs: it grows while jobs queue and the device answers quickly, and halves when a job is slow.

use std::time::Duration;

/// A job that takes longer has waited in the queue of the device. A hard disk needs this time for five reads.
const SLOW: Duration = Duration::from_millis(40);
/// A shorter job has not waited for the device, so more threads would only add task switches.
const CACHED: Duration = Duration::from_micros(60);

/// The number of jobs that may run at once.
#[derive(Debug)]
pub(super) struct Concurrency {
    least: usize,
    most: usize,
    limit: usize,
    /// The jobs since the last change that speak for a higher limit, less those that speak for a lower limit.
    votes: isize,
}

impl Concurrency {
    pub(super) fn fixed(limit: usize) -> Self {
        Self {
            least: limit,
            most: limit,
            limit,
            votes: 0,
        }
    }

    pub(super) fn allow(&mut self, most: usize) {
        self.most = most.max(self.least);
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    /// Records a job that has ended while `queued` others were waiting.
    pub(super) fn note(&mut self, took: Duration, queued: usize) {
        if took >= SLOW {
            return self.change(self.limit / 2);
        }
        if took < CACHED {
            self.votes -= 1;
        } else if queued > 0 {
            self.votes += 1;
        }
        // All running jobs must have seen a limit before it changes again.
        if self.votes.unsigned_abs() >= self.limit {
            self.change(self.limit.saturating_add_signed(self.votes.signum()));
        }
    }

    fn change(&mut self, limit: usize) {
        self.limit = limit.clamp(self.least, self.most);
        self.votes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs jobs whose duration depends on their number and on the limit, and returns the limit after each.
    fn run(
        concurrency: &mut Concurrency,
        queued: usize,
        micros: impl Fn(usize, usize) -> usize,
    ) -> Vec<usize> {
        let job = |number: usize| {
            let took = micros(number, concurrency.limit());
            concurrency.note(Duration::from_micros(took as u64), queued);
            concurrency.limit()
        };
        (0..1_000).map(job).collect()
    }

    fn growing() -> Concurrency {
        let mut concurrency = Concurrency::fixed(4);
        concurrency.allow(32);
        concurrency
    }

    #[test]
    fn a_device_that_works_in_parallel_gets_all_readers_while_reads_queue() {
        for micros in [100, 1_000, 20_000] {
            let mut concurrency = growing();
            assert_eq!(run(&mut concurrency, 0, |_, _| micros).last(), Some(&4));
            assert_eq!(run(&mut concurrency, 9, |_, _| micros).last(), Some(&32));
            assert_eq!(run(&mut concurrency, 9, |_, _| 10).last(), Some(&4));
        }
    }

    #[test]
    fn a_hard_disk_keeps_a_short_queue_even_if_most_reads_are_cached() {
        for every in [1, 2, 10] {
            let micros = |job: usize, limit: usize| match job % every {
                0 => 8_000 * limit,
                _ => 200,
            };
            let limits = run(&mut growing(), 9, micros);
            assert!(limits.iter().all(|limit| *limit <= 8), "{limits:?}");
        }
    }
}

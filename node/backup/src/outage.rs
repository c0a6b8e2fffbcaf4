//! Decides how long a backup waits for chunks that cannot be read now. The time is an input.
//!
//! All chunks share one timeout, so that a restart of a node costs no gap, and a long outage delays the backup only once.
//! After that timeout each chunk gets one attempt. If even single attempts are slow, as with a node that drops packets,
//! only samples of the same partition are tried.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long reads are repeated during one outage.
pub(crate) const RETRY_FOR: Duration = Duration::from_secs(90);
/// An outage is over if no read has failed for this long.
const OVER_AFTER: Duration = Duration::from_secs(300);
/// A failed read that took this long has waited for a timeout.
const SLOW: Duration = Duration::from_secs(1);

/// The chunks of a group need the same disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DiskGroup {
    pub(crate) partition: u32,
    /// Small chunks use fewer slots of their partition.
    pub(crate) shards: usize,
}

/// What happens after a failed read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterFailure {
    Retry,
    GiveUp,
}

/// What one backup has seen of outages.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    /// The first and the latest failure of the current outage.
    failures: Option<(Duration, Duration)>,
    /// For each group, the chunks in a row that were given up after a slow attempt or without any.
    given_up: BTreeMap<DiskGroup, u64>,
}

impl Outage {
    /// Returns whether a chunk is given up without an attempt.
    pub(crate) fn skips(&mut self, group: DiskGroup) -> bool {
        let Some(count) = self.given_up.get_mut(&group) else {
            return false;
        };
        *count += 1;
        let is_sample = count.is_power_of_two() && count.ilog2() % 3 == 1;
        !is_sample
    }

    /// Notes a good read. If it was a repeated one, the outage is over.
    pub(crate) fn note_success(&mut self, group: DiskGroup, attempt: u32) {
        self.given_up.remove(&group);
        if attempt > 1 {
            self.failures = None;
        }
    }

    /// Notes a read that began at `begun` and has failed now.
    pub(crate) fn note_failure(
        &mut self,
        group: DiskGroup,
        begun: Duration,
        now: Duration,
    ) -> AfterFailure {
        let current = self.failures;
        let current = current.filter(|(_, latest)| begun.saturating_sub(*latest) < OVER_AFTER);
        let first = current.map_or(now, |(first, _)| first);
        self.failures = Some((first, now));
        if now.saturating_sub(first) < RETRY_FOR {
            return AfterFailure::Retry;
        }
        if now.saturating_sub(begun) >= SLOW {
            self.given_up.entry(group).or_insert(1);
        }
        AfterFailure::GiveUp
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(partition: u32) -> DiskGroup {
        DiskGroup {
            partition,
            shards: 3,
        }
    }

    /// Lets all reads of chunks in eight partitions fail after `took`. Returns the number of reads.
    fn reads(outage: &mut Outage, chunks: u32, took: Duration) -> u32 {
        let (mut now, mut reads) = (Duration::ZERO, 0);
        for chunk in 0..chunks {
            let group = group(chunk % 8);
            if outage.skips(group) {
                continue;
            }
            loop {
                reads += 1;
                now += took;
                match outage.note_failure(group, now - took, now) {
                    AfterFailure::Retry => now += Duration::from_secs(2),
                    AfterFailure::GiveUp => break,
                }
            }
        }
        reads
    }

    #[test]
    fn a_million_unavailable_chunks_take_few_timeouts() {
        let mut outage = Outage::default();
        let slow = reads(&mut outage, 1_000_000, Duration::from_secs(10));
        assert!((9..100).contains(&slow), "{slow}");
        outage.note_success(group(0), 1);
        assert!(!outage.skips(group(0)), "its disks are back");
        assert!(outage.skips(group(1)));
    }

    #[test]
    fn every_chunk_is_tried_if_failures_are_quick() {
        let quick = reads(&mut Outage::default(), 1_000, Duration::from_millis(1));
        assert!((1_040..1_050).contains(&quick), "{quick}");
    }

    #[test]
    fn the_next_outage_is_waited_for_again() {
        let mut outage = Outage::default();
        let fail_at = |outage: &mut Outage, now| outage.note_failure(group(0), now, now);
        assert_eq!(fail_at(&mut outage, Duration::ZERO), AfterFailure::Retry);
        assert_eq!(fail_at(&mut outage, RETRY_FOR), AfterFailure::GiveUp);
        let later = RETRY_FOR + OVER_AFTER;
        assert_eq!(fail_at(&mut outage, later), AfterFailure::Retry);
        outage.note_success(group(0), 2);
        assert_eq!(fail_at(&mut outage, later + RETRY_FOR), AfterFailure::Retry);
    }
}

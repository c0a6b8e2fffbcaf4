//! Tells a busy disk from a slow or hanging one. This module does no I/O.
//!
//! The latency of a read cannot do that, because it grows with the queue. So the gateway counts its waiting reads, and
//! measures the *gap* between two answers while reads wait. Load lengthens the queue, but not the gap.
//!
//! ```text
//!   busy       answer answer answer answer answer      many reads wait, and the gaps are short
//!   slow       answer           answer           answer
//!   hanging    answer answer ........................  the silence is much longer than the gaps
//! ```
//!
//! The reads of other gateways lengthen the gaps, so the product of the waiting reads and the gap estimates the real wait.

use std::time::Duration;

use cairn_erasure::ShardSet;

use crate::tuning::{HEDGE_MAX, READ_QUEUE_MAX, SLOW_FOR, SLOWER_BY};

/// The reads of this gateway at one disk.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadQueue {
    waiting: u32,
    /// When the first of the waiting reads began, or when the queue last moved.
    since: Duration,
    /// For how long reads have waited between the last answer and `since`.
    unanswered: Duration,
    /// The average of the last few gaps.
    gap: Duration,
    /// How many gaps that average has. A gateway with few reads must learn from its first answers that a disk is busy.
    gaps: u32,
    /// The average of many gaps, which a single pause hardly changes.
    steady_gap: Duration,
}

/// Moves an average towards a sample.
fn average(of: u32, before: Duration, sample: Duration) -> Duration {
    (before.saturating_mul(of - 1) + sample) / of
}

impl ReadQueue {
    pub(super) fn begin(&mut self, now: Duration) {
        if self.waiting == 0 {
            self.since = now;
        }
        self.waiting += 1;
    }

    /// Records the answer to a read that began at `begun`.
    pub(super) fn answered(&mut self, begun: Duration, now: Duration) {
        // An answer that overtakes the queue comes from the page cache, and does not show that the disk works.
        if begun <= self.since {
            let sample = self.silence(now).min(self.stall_after());
            self.gaps = (self.gaps + 1).min(8);
            self.gap = average(self.gaps, self.gap, sample);
            self.steady_gap = average(64, self.steady_gap, sample);
            (self.since, self.unanswered) = (now, Duration::ZERO);
        }
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// Records a read that has ended without an answer.
    pub(super) fn given_up(&mut self, now: Duration) {
        (self.since, self.unanswered) = (now, self.silence(now));
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// For how long reads have waited since the last answer.
    pub(super) fn silence(&self, now: Duration) -> Duration {
        match self.waiting {
            0 => self.unanswered,
            _ => self.unanswered + now.saturating_sub(self.since),
        }
    }

    /// The time that the waiting reads are expected to need.
    pub(super) fn length(&self) -> Duration {
        self.gap.saturating_mul(self.waiting)
    }

    /// The time that a new read is expected to need.
    pub(super) fn expected_wait(&self) -> Duration {
        self.length() + self.gap
    }

    fn stall_after(&self) -> Duration {
        self.gap.saturating_mul(SLOWER_BY).max(HEDGE_MAX)
    }

    pub(super) fn backlog(&self, now: Duration) -> Backlog {
        let idle = match self.waiting {
            0 => now.saturating_sub(self.since),
            _ => Duration::ZERO,
        };
        if idle >= SLOW_FOR {
            return Backlog::default();
        }
        let (silence, queue) = (self.silence(now), self.expected_wait());
        let wait = silence.max(queue);
        // A disk that is avoided cannot show its recovery, so one read tries it after a pause that grows with its delay.
        let lag = if idle >= wait.saturating_mul(SLOWER_BY) {
            Duration::ZERO
        } else if silence >= self.stall_after() {
            silence.max(queue / SLOWER_BY)
        } else if queue >= HEDGE_MAX {
            // Equally busy disks have queues of very different lengths by chance. Reading around the longest queue
            // would only add to their load, so the other disks must be nearly idle or much quicker.
            (queue / SLOWER_BY).min(self.gap.saturating_mul(SLOWER_BY))
        } else {
            Duration::ZERO
        };
        let least_gap = self.gap.min(self.steady_gap);
        Backlog {
            wait,
            lag,
            is_overloaded: least_gap.saturating_mul(self.waiting) >= READ_QUEUE_MAX,
        }
    }
}

/// What a new read can expect of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    /// The time until the answer.
    pub(crate) wait: Duration,
    /// Other shards are worth their extra reads if they answer sooner than this.
    lag: Duration,
    /// Whether the disk has so many reads that it should get no new requests.
    pub(crate) is_overloaded: bool,
}

/// Returns the shards that are so slow that `data` others should be read instead. `backlogs` has an entry for each shard.
pub(crate) fn slow_shards(backlogs: &[Backlog], data: usize) -> ShardSet {
    if backlogs.iter().all(|backlog| backlog.lag.is_zero()) {
        return ShardSet::EMPTY;
    }
    let mut waits: Vec<Duration> = backlogs.iter().map(|backlog| backlog.wait).collect();
    waits.sort_unstable();
    // The lag of a shard never exceeds its wait, so a slow shard is not among the quickest ones.
    let bypass = waits.get(data.saturating_sub(1)).copied();
    let is_slow = |(_, backlog): &(u8, &Backlog)| bypass.is_some_and(|bypass| backlog.lag > bypass);
    let slow = (0..).zip(backlogs).filter(is_slow);
    slow.map(|(shard, _)| shard).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::from_secs(100);

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// A disk that has answered after each `gap` until [`START`], and still has `waiting` reads.
    fn queue(gap: u64, waiting: u32) -> ReadQueue {
        let mut queue = ReadQueue::default();
        let begun = START - millis(gap) * 200;
        (0..200 + waiting).for_each(|_| queue.begin(begun));
        (1..=200).for_each(|answer| queue.answered(begun, begun + millis(gap) * answer));
        queue
    }

    /// Whether a disk is slow beside five such peers, this long after [`START`].
    fn is_slow(own: &ReadQueue, peer: &ReadQueue, after: u64) -> bool {
        let mut backlogs = [peer.backlog(START); 6];
        backlogs[0] = own.backlog(START + millis(after));
        slow_shards(&backlogs, 4).contains(0)
    }

    #[test]
    fn a_long_queue_is_slow_only_beside_idle_or_quicker_disks() {
        assert!(!is_slow(&queue(20, 200), &queue(20, 200), 0));
        assert!(!is_slow(&queue(20, 200), &queue(20, 60), 0));
        assert!(!is_slow(&queue(20, 200), &queue(20, 10), 0));
        assert!(is_slow(&queue(20, 200), &queue(20, 1), 0));
        assert!(is_slow(&queue(200, 20), &queue(20, 10), 0));
        assert!(is_slow(&queue(400, 0), &queue(20, 0), 0));
        assert!(!is_slow(&queue(400, 0), &queue(400, 0), 0));
        assert!(
            !is_slow(&queue(20, 5), &queue(0, 0), 0),
            "the wait is short"
        );
    }

    #[test]
    fn answers_from_the_page_cache_do_not_hide_a_hang() {
        let mut own = queue(20, 1);
        for now in (1..300).map(|after| START + millis(after)) {
            own.begin(now);
            own.answered(now, now);
        }
        assert!(is_slow(&own, &queue(20, 5), 300));
    }

    #[test]
    fn a_hanging_disk_gets_one_read_after_each_pause() {
        let (mut own, peer) = (queue(20, 1), queue(20, 0));
        assert!(!is_slow(&own, &peer, 240));
        own.given_up(START + millis(300));
        assert!(is_slow(&own, &peer, 1_400) && !is_slow(&own, &peer, 1_500));
        own.begin(START + millis(1_500));
        assert!(is_slow(&own, &peer, 1_500));
        own.answered(START + millis(1_500), START + millis(1_520));
        assert!(!is_slow(&own, &peer, 1_520));
    }

    #[test]
    fn a_pause_is_no_overload() {
        let mut own = queue(20, 200);
        own.answered(START, START + millis(5_000));
        assert!(!own.backlog(START + millis(5_000)).is_overloaded);
        assert!(queue(20, 400).backlog(START).is_overloaded);
    }
}

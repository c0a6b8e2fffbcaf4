//! The read latency of a disk, and the time after which a read also asks other disks (hedging).
//!
//! The latencies are kept in a histogram of fixed size with four buckets for each doubling. When the total weight
//! reaches a limit, all weights are halved, so that only the last few hundred reads count.
//!
//! A read that was given up is recorded with the time that it waited, because its answer would have taken *at least*
//! that long. Otherwise the histogram would never contain the slowest answers, which are the hedged ones, and the delay
//! would shrink to nothing.

use std::time::Duration;

use crate::tuning;

/// Buckets for each doubling. The upper bound of a bucket is at most a quarter above its lower bound.
const STEPS: usize = 4;
/// One bucket holds everything below 2^10 µs, and another everything from 2^20 µs on.
const FIRST_LOG: u32 = 10;
const LAST_LOG: u32 = 20;
const BUCKETS: usize = (LAST_LOG - FIRST_LOG) as usize * STEPS + 2;

/// The weight of a new observation. It can be halved four times before it is zero.
const UNIT: u16 = 16;
/// The total weight at which all weights are halved.
const FULL: u32 = 256 * UNIT as u32;
/// The total weight from which on an estimate is used.
const ENOUGH: u32 = tuning::HEDGE_SAMPLES * UNIT as u32;

const _: () = {
    assert!(FULL <= u16::MAX as u32);
    // Halving rounds each bucket down by less than one.
    assert!(ENOUGH + BUCKETS as u32 <= FULL / 2);
    assert!(tuning::HEDGE_MIN.as_micros() >= 1 << FIRST_LOG);
    assert!(tuning::HEDGE_MAX.as_micros() <= 1 << LAST_LOG);
    assert!(tuning::HEDGE_MIN.as_micros() <= tuning::HEDGE_START.as_micros());
    assert!(tuning::HEDGE_START.as_micros() <= tuning::HEDGE_MAX.as_micros());
};

/// The latencies of reads of similar length.
#[derive(Clone, Debug)]
pub(super) struct Latency {
    weights: [u16; BUCKETS],
}

impl Default for Latency {
    fn default() -> Self {
        Self {
            weights: [0; BUCKETS],
        }
    }
}

impl Latency {
    /// Records an answer that took this long.
    pub(super) fn answered(&mut self, took: Duration) {
        if let Some(weight) = self.weights.get_mut(bucket(took)) {
            *weight = weight.saturating_add(UNIT);
        }
        if self.total() >= FULL {
            self.weights.iter_mut().for_each(|weight| *weight /= 2);
        }
    }

    /// Records a read that was given up after this time. It is ignored if the time is shorter than the delay before
    /// hedging, because it then says nothing about the disk.
    pub(super) fn given_up(&mut self, after: Duration) {
        if after >= self.hedge_after() {
            self.answered(after);
        }
    }

    fn total(&self) -> u32 {
        self.weights.iter().map(|weight| u32::from(*weight)).sum()
    }

    /// Returns the time within which `answers` of 20 reads are answered, or `None` while there are too few
    /// observations.
    fn time_of(&self, answers: u32) -> Option<Duration> {
        let total = self.total();
        let mut below = 0;
        let last = self.weights.iter().position(|weight| {
            below += u32::from(*weight);
            below * 20 >= total * answers
        });
        (total >= ENOUGH).then(|| last.map_or(Duration::MAX, bound))
    }

    /// Returns the time within which 19 of 20 reads are answered, limited to [`tuning::HEDGE_MIN`] to
    /// [`tuning::HEDGE_MAX`]. With too few observations it is [`tuning::HEDGE_START`].
    pub(super) fn hedge_after(&self) -> Duration {
        let p95 = self.time_of(19);
        p95.map_or(tuning::HEDGE_START, |p95| {
            p95.clamp(tuning::HEDGE_MIN, tuning::HEDGE_MAX)
        })
    }
}

/// Returns the bucket of a duration.
fn bucket(took: Duration) -> usize {
    let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    let log = micros.max(1).ilog2();
    if log < FIRST_LOG {
        return 0;
    }
    if log >= LAST_LOG {
        return BUCKETS - 1;
    }
    // The two bits after the leading one.
    let step = (micros >> (log - 2)) & 3;
    let doublings = usize::try_from(log - FIRST_LOG).unwrap_or(usize::MAX);
    1 + doublings * STEPS + usize::try_from(step).unwrap_or_default()
}

/// Returns the upper bound of a bucket.
fn bound(bucket: usize) -> Duration {
    if bucket >= BUCKETS - 1 {
        return Duration::MAX;
    }
    let Some(inside) = bucket.checked_sub(1) else {
        return Duration::from_micros(1 << FIRST_LOG);
    };
    let quarters = u64::try_from(STEPS + inside % STEPS + 1).unwrap_or(u64::MAX);
    Duration::from_micros(quarters << (FIRST_LOG as usize - 2 + inside / STEPS))
}

/// The latencies of a disk by the length of the read.
#[derive(Clone, Debug, Default)]
pub(super) struct Latencies {
    small: Latency,
    medium: Latency,
    large: Latency,
}

impl Latencies {
    /// The longest read of a small object. A medium read has up to a few cells of the usual length.
    const SMALL: u64 = 32 << 10;
    const ABOVE_SMALL: u64 = Self::SMALL + 1;
    const MEDIUM: u64 = 256 << 10;

    /// Returns the latencies of reads of about `bytes` bytes.
    pub(super) fn of(&self, bytes: u64) -> &Latency {
        match bytes {
            0..=Self::SMALL => &self.small,
            Self::ABOVE_SMALL..=Self::MEDIUM => &self.medium,
            _ => &self.large,
        }
    }

    /// Like [`Latencies::of`], for recording.
    pub(super) fn of_mut(&mut self, bytes: u64) -> &mut Latency {
        match bytes {
            0..=Self::SMALL => &mut self.small,
            Self::ABOVE_SMALL..=Self::MEDIUM => &mut self.medium,
            _ => &mut self.large,
        }
    }
}

#[cfg(test)]
mod tests;

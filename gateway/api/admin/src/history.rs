//! The load of the last hour, for a look at the server without a monitoring system.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use cairn_model::limits::STATUS_COUNT_MAX;
use cairn_s3::Timestamp;
use cairn_world::lock;

/// The maximum number of samples. There is one whenever the status of the cluster is read, so they span an hour.
pub const SAMPLES_MAX: usize = 240;
/// The number of samples from which the end of a repair is estimated: ten minutes.
const TREND: usize = 40;

/// What happened since the previous sample.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    /// When the sample was taken.
    pub at_ms: u64,
    /// The number of answered requests.
    pub requests: u64,
    /// Those that failed because of the server.
    pub errors: u64,
    /// The object bytes received in uploads.
    pub received: u64,
    /// The object bytes announced in responses.
    pub sent: u64,
    /// The time within which half of the responses began.
    pub median: Option<Duration>,
    /// The time within which 99 % of the responses began.
    pub p99: Option<Duration>,
    /// The chunks with missing or suspect shards, if the metadata answered.
    pub owed: Option<u64>,
}

/// The counters since the start of the process.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// The number of answered requests.
    pub requests: u64,
    /// Those that failed because of the server.
    pub errors: u64,
    /// The object bytes received in uploads.
    pub received: u64,
    /// The object bytes announced in responses.
    pub sent: u64,
    /// The number of responses that began within each time in nanoseconds.
    pub took: Vec<(u64, u64)>,
}

/// The samples, and the counters at the last one.
#[derive(Debug, Default)]
pub struct History(Mutex<(Totals, VecDeque<Sample>)>);

impl History {
    /// Adds a sample.
    pub fn add(&self, at: Timestamp, totals: Totals, owed: Option<u64>) {
        let mut kept = lock(&self.0);
        let (last, samples) = &mut *kept;
        let took = totals.took.iter().enumerate().map(|(index, (bound, all))| {
            let before = last.took.get(index).map_or(0, |(_, before)| *before);
            (*bound, all.saturating_sub(before))
        });
        let took: Vec<(u64, u64)> = took.collect();
        let requests = totals.requests.saturating_sub(last.requests);
        samples.push_back(Sample {
            at_ms: at.millis(),
            requests,
            errors: totals.errors.saturating_sub(last.errors),
            received: totals.received.saturating_sub(last.received),
            sent: totals.sent.saturating_sub(last.sent),
            median: quantile(&took, requests, 50),
            p99: quantile(&took, requests, 99),
            owed,
        });
        if samples.len() > SAMPLES_MAX {
            samples.pop_front();
        }
        *last = totals;
    }

    /// Returns the samples, the oldest first.
    pub fn samples(&self) -> Vec<Sample> {
        let kept = lock(&self.0);
        kept.1.iter().cloned().collect()
    }
}

/// Returns the time within which `percent` of `all` responses began. `took` has the number of responses up to each
/// bound, between which the responses count as evenly distributed.
fn quantile(took: &[(u64, u64)], all: u64, percent: u64) -> Option<Duration> {
    let rank = (all * percent).div_ceil(100).max(1);
    if all == 0 {
        return None;
    }
    let (mut bound, mut below) = (0, 0);
    for (next, up_to) in took {
        if *up_to >= rank {
            let part = (next - bound) * (rank - below) / (up_to - below);
            return Some(Duration::from_nanos(bound + part));
        }
        (bound, below) = (*next, *up_to);
    }
    Some(Duration::from_nanos(bound))
}

/// Estimates when all missing shards will have been repaired, from the last ten minutes. Returns `None` if nothing is
/// missing, if the number does not fall, or if it is too high to be counted.
pub fn end_of_repair(samples: &[Sample]) -> Option<Timestamp> {
    let is_counted = |owed: &u64| *owed < STATUS_COUNT_MAX as u64;
    let recent = samples.get(samples.len().saturating_sub(TREND)..)?;
    let known = recent.iter().filter_map(|sample| {
        let owed = sample.owed.filter(is_counted)?;
        Some((sample.at_ms, owed))
    });
    let known: Vec<(u64, u64)> = known.collect();
    let (now, left) = *known.last()?;
    // The number rises when a disk fails, and only what follows says how fast the repair is.
    let (since, most) = *known.iter().rev().max_by_key(|(_, owed)| *owed)?;
    let repaired = most.checked_sub(left).filter(|repaired| *repaired > 0)?;
    let took = now.saturating_sub(since);
    (left > 0).then(|| Timestamp::from_millis(now + took * left / repaired))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owed(numbers: &[u64]) -> Vec<Sample> {
        let sample = |(index, owed): (usize, &u64)| Sample {
            at_ms: index as u64 * 1_000,
            owed: Some(*owed),
            ..Sample::default()
        };
        numbers.iter().enumerate().map(sample).collect()
    }

    #[test]
    fn a_sample_has_what_happened_since_the_last_one() {
        let history = History::default();
        let totals = |requests, fast| Totals {
            requests,
            sent: requests * 10,
            took: vec![(1_000, fast), (2_000, requests)],
            ..Totals::default()
        };
        history.add(Timestamp::from_millis(1), totals(100, 100), None);
        history.add(Timestamp::from_millis(2), totals(200, 150), Some(3));
        let samples = history.samples();
        let last = samples.last().unwrap();
        assert_eq!((last.requests, last.sent, last.owed), (100, 1_000, Some(3)));
        assert_eq!(last.median, Some(Duration::from_nanos(1_000)));
        assert_eq!(last.p99, Some(Duration::from_nanos(1_980)));
        for _ in 0..SAMPLES_MAX {
            history.add(Timestamp::from_millis(3), totals(200, 150), None);
        }
        let samples = history.samples();
        assert_eq!((samples.len(), samples[0].requests), (SAMPLES_MAX, 0));
        assert_eq!(samples[0].median, None);
    }

    #[test]
    fn the_slowest_responses_are_beyond_the_last_bound() {
        assert_eq!(quantile(&[(10, 1)], 4, 99), Some(Duration::from_nanos(10)));
    }

    #[test]
    fn a_repair_ends_when_nothing_is_missing_at_the_present_rate() {
        let end = |numbers: &[u64]| end_of_repair(&owed(numbers)).map(Timestamp::millis);
        assert_eq!(end(&[0, 0, 40, 30, 20]), Some(6_000));
        assert_eq!(end(&[40, 40]), None, "nothing happens");
        assert_eq!(end(&[40, 0]), None, "it has ended");
        assert_eq!(end(&[10_000, 10_000]), None, "nobody knows how many");
        assert_eq!(end(&[]), None);
    }
}

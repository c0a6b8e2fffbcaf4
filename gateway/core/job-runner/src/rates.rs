//! Measures the rates of a job from the counts that it shows.
//!
//! A repeated step counts items again without raising the shown counts, so these items raise no rate either.

use std::collections::VecDeque;
use std::time::Duration;

use super::finished::HighWaterMark;

/// How long the rates look back.
const WINDOW: Duration = Duration::from_secs(10);

/// What a job has finished in a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Rates {
    pub(super) objects: f64,
    pub(super) bytes: f64,
}

/// The recent counts of a job, with their times by the monotonic clock.
#[derive(Debug)]
pub(super) struct RateMeter {
    samples: VecDeque<(Duration, HighWaterMark)>,
}

impl RateMeter {
    pub(super) fn new(now: Duration, counts: HighWaterMark) -> Self {
        Self {
            samples: VecDeque::from([(now, counts)]),
        }
    }

    /// Notes the current counts, and returns their growth since the beginning of the window.
    #[allow(
        clippy::cast_precision_loss,
        reason = "the rates are shown with a few digits"
    )]
    pub(super) fn measure(&mut self, now: Duration, counts: HighWaterMark) -> Rates {
        let is_old = |(time, _): &(Duration, HighWaterMark)| now.saturating_sub(*time) >= WINDOW;
        while self.samples.get(1).is_some_and(is_old) {
            self.samples.pop_front();
        }
        let (since, earlier) = self.samples.front().copied().unwrap_or((now, counts));
        self.samples.push_back((now, counts));
        let seconds = now.saturating_sub(since).as_secs_f64().max(0.001);
        Rates {
            objects: counts.looked_at.saturating_sub(earlier.looked_at) as f64 / seconds,
            bytes: counts.bytes.saturating_sub(earlier.bytes) as f64 / seconds,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_count_only_the_growth_within_the_window() {
        let counts = |objects| HighWaterMark {
            objects,
            bytes: 2 * objects,
            looked_at: objects,
        };
        let mut meter = RateMeter::new(Duration::ZERO, counts(60));
        for (second, objects, rate) in [(3, 60, 0.0), (6, 90, 5.0), (13, 90, 3.0), (16, 90, 0.0)] {
            let expected = Rates {
                objects: rate,
                bytes: 2.0 * rate,
            };
            let measured = meter.measure(Duration::from_secs(second), counts(objects));
            assert_eq!(measured, expected, "{second}");
        }
    }
}

//! Latencies in buckets with a width of about one percent.

use std::time::Duration;

use hdrhistogram::Histogram;

/// Longer latencies count as this one in quantiles. It is 19 hours.
const NANOS_MAX: u64 = 1 << 46;

/// Numbers of requests by latency, with an error below one percent.
#[derive(Clone, Debug)]
pub(super) struct Latencies {
    nanos: Histogram<u64>,
    total: Duration,
    longest: Duration,
}

impl Latencies {
    pub(super) fn new() -> Self {
        Self {
            nanos: Histogram::new_with_max(NANOS_MAX, 2).expect("the bounds are valid"),
            total: Duration::ZERO,
            longest: Duration::ZERO,
        }
    }

    pub(super) fn note(&mut self, took: Duration) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.nanos.saturating_record(nanos);
        self.total = self.total.saturating_add(took);
        self.longest = self.longest.max(took);
    }

    /// Adds the requests of `other`.
    pub(super) fn add(&mut self, other: &Self) {
        self.nanos += &other.nanos;
        self.total = self.total.saturating_add(other.total);
        self.longest = self.longest.max(other.longest);
    }

    pub(super) fn count(&self) -> u64 {
        self.nanos.len()
    }

    /// The latency that `thousandths` of a thousand requests did not exceed. Zero without requests.
    pub(super) fn quantile(&self, thousandths: u64) -> Duration {
        let nanos = self.nanos.value_at_quantile(thousandths as f64 / 1_000.0);
        Duration::from_nanos(nanos).min(self.longest)
    }

    /// The sum of all latencies.
    pub(super) fn total(&self) -> Duration {
        self.total
    }

    pub(super) fn longest(&self) -> Duration {
        self.longest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_what_was_noted() {
        let mut latencies = Latencies::new();
        assert_eq!(latencies.quantile(500), Duration::ZERO);
        let mut of_other_thread = Latencies::new();
        for micros in 1..=500 {
            latencies.note(Duration::from_micros(micros));
            of_other_thread.note(Duration::from_micros(500 + micros));
        }
        latencies.add(&of_other_thread);
        let near = |thousandths, micros: u64| {
            let found = latencies.quantile(thousandths).as_micros();
            let micros = u128::from(micros);
            assert!(
                found >= micros && found <= micros + micros / 50,
                "{found} {micros}"
            );
        };
        near(500, 500);
        near(990, 990);
        near(1_000, 1_000);
        assert_eq!(latencies.longest(), Duration::from_millis(1));
        assert_eq!(latencies.count(), 1_000);
        assert_eq!(latencies.total(), Duration::from_micros(500_500));
        of_other_thread.note(Duration::MAX);
        latencies.add(&of_other_thread);
        assert_eq!(latencies.longest(), Duration::MAX);
    }
}

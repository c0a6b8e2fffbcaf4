//! The limiter of bytes and requests per second: for accounts, for replication and for sites. The time is an input.

use std::time::Duration;

/// What a gateway grants: its share of an amount per second.
#[derive(Clone, Copy, Debug)]
pub struct TokenRate {
    /// The amount that all gateways grant together.
    pub per_second: u64,
    /// The number of gateways.
    pub gateways: u32,
    /// How long an unused share can be saved, and then used all at once.
    pub burst: Duration,
}

impl TokenRate {
    /// Returns the time in which the gateway grants an amount.
    fn time_for(self, amount: u64) -> Duration {
        let nanos = u128::from(amount) * u128::from(self.gateways) * 1_000_000_000;
        let nanos = nanos / u128::from(self.per_second.max(1));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

/// A token bucket. Instead of tokens it stores the time at which the amount that has been taken is
/// earned. The bucket is empty while this time is in the future.
#[derive(Debug, Default)]
pub struct TokenBucket {
    earned_at: Duration,
}

impl TokenBucket {
    /// Returns how long the bucket stays empty.
    pub fn wait(&self, now: Duration) -> Duration {
        self.earned_at.saturating_sub(now)
    }

    /// Takes an amount, which may be more than the bucket contains. Returns how long the bucket is
    /// empty after that.
    pub fn take(&mut self, amount: u64, now: Duration, rate: TokenRate) -> Duration {
        let from = self.earned_at.max(now.saturating_sub(rate.burst));
        self.earned_at = from.saturating_add(rate.time_for(amount));
        self.wait(now)
    }

    /// Takes an amount that is still to be sent. Returns how long it has to wait for those before it.
    pub fn queue(&mut self, amount: u64, now: Duration, rate: TokenRate) -> Duration {
        let wait = self.wait(now);
        self.take(amount, now, rate);
        wait
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const START: Duration = Duration::from_secs(1_000);

    fn rate(per_second: u64, gateways: u32) -> TokenRate {
        TokenRate {
            per_second,
            gateways,
            burst: Duration::from_millis(500),
        }
    }

    /// Returns how many of the requests that arrive every millisecond are granted in ten seconds.
    fn granted(rate: TokenRate) -> u64 {
        let mut bucket = TokenBucket::default();
        let times = (0..10_000).map(|millis| START + Duration::from_millis(millis));
        let granted = times.filter(|now| {
            let has_tokens = bucket.wait(*now).is_zero();
            if has_tokens {
                bucket.take(1, *now, rate);
            }
            has_tokens
        });
        granted.count() as u64
    }

    proptest! {
        #[test]
        fn the_gateways_together_grant_the_limit(per_second in 20_u64..500, gateways in 1_u32..=2) {
            let together = granted(rate(per_second, gateways)) * u64::from(gateways);
            let limit = per_second * 10;
            prop_assert!(together * 100 >= limit * 99, "{together} of {limit}");
            prop_assert!(together * 100 <= limit * 110, "{together} of {limit}");
        }
    }

    #[test]
    fn a_transfer_pauses_until_its_bytes_are_earned() {
        let mut bucket = TokenBucket::default();
        let rate = rate(1_000, 2);
        assert_eq!(bucket.take(250, START, rate), Duration::ZERO, "the burst");
        assert_eq!(bucket.take(1_000, START, rate), Duration::from_secs(2));
        let later = START + Duration::from_secs(1);
        assert_eq!(bucket.wait(later), Duration::from_secs(1));
        assert_eq!(bucket.take(500, later, rate), Duration::from_secs(2));
    }

    #[test]
    fn a_queued_amount_waits_only_for_those_before_it() {
        let mut bucket = TokenBucket::default();
        let waits = [2_000, 1_000, 9_000].map(|bytes| bucket.queue(bytes, START, rate(1_000, 1)));
        assert_eq!(waits, [0, 1_500, 2_500].map(Duration::from_millis));
    }

    #[test]
    fn extreme_amounts_do_not_overflow() {
        let mut bucket = TokenBucket::default();
        bucket.take(u64::MAX, START, rate(0, u32::MAX));
        bucket.take(u64::MAX, START, rate(1, u32::MAX));
        assert!(bucket.wait(START) > START);
    }
}

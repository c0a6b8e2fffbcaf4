//! Decides when a request is repeated, and when a store is given up.

use std::time::Duration;

use cairn_objects::Timestamp;

const FIRST_PAUSE: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// The number of requests that are given up one after the other before the whole store is.
const ROUNDS_MAX: u32 = 3;

/// Returns the pause after a number of attempts, or `None` to give up. `left` is what remains of the time for retries.
pub(crate) fn pause(
    attempts: u32,
    asked: Option<Duration>,
    left: Duration,
    random: u64,
) -> Option<Duration> {
    if left.is_zero() || asked.is_some_and(|asked| asked > left + PAUSE_MAX) {
        return None;
    }
    let doubled = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(attempts.saturating_sub(1)));
    let half = doubled.min(PAUSE_MAX) / 2;
    // Requests that were refused together must not return together.
    let jitter = half * (random % 1_000) as u32 / 1_000;
    Some(asked.unwrap_or(half) + jitter)
}

/// Reads `Retry-After`, which has seconds or a date.
pub(crate) fn asked_pause(text: &str, now_millis: u64) -> Option<Duration> {
    if let Ok(seconds) = text.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let then = Timestamp::from_http_date(text)?.millis();
    Some(Duration::from_millis(then.saturating_sub(now_millis)))
}

/// The failures since the last answer. Without this count, each file of a folder would wait for a stopped store.
#[derive(Default)]
pub(crate) struct StoreOutage {
    rounds: u32,
    last_end: Duration,
}

impl StoreOutage {
    /// Counts a request that was given up. Those that waited at the same time count once.
    pub(crate) fn add(&mut self, began: Duration, ended: Duration, is_unreachable: bool) {
        if is_unreachable {
            self.rounds = ROUNDS_MAX;
        } else if began >= self.last_end {
            self.rounds += 1;
            self.last_end = ended;
        }
    }

    pub(crate) fn is_lasting(&self) -> bool {
        self.rounds >= ROUNDS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_request_is_repeated_until_its_time_has_passed() {
        let mut waited = Duration::ZERO;
        let mut attempts = 1;
        while let Some(next) = pause(attempts, None, MINUTE.saturating_sub(waited), 500) {
            waited += next;
            attempts += 1;
        }
        assert!((MINUTE..MINUTE + PAUSE_MAX).contains(&waited));
        assert!(attempts < 30);
    }

    #[test]
    fn no_request_comes_before_the_time_that_the_store_has_named() {
        let after = |text| pause(1, asked_pause(text, 2_000), MINUTE, 0);
        assert_eq!(after("9"), Some(Duration::from_secs(9)));
        assert_eq!(
            after("Thu, 01 Jan 1970 00:00:09 GMT"),
            Some(Duration::from_secs(7))
        );
        assert_eq!(after("18446744073709551615"), None);
        assert_eq!(after("soon"), Some(FIRST_PAUSE / 2));
    }

    #[test]
    fn requests_that_fail_together_do_not_end_the_run() {
        let mut outage = StoreOutage::default();
        for round in 0..ROUNDS_MAX {
            assert!(!outage.is_lasting());
            for _ in 0..8 {
                outage.add(MINUTE * round, MINUTE * (round + 1), false);
            }
        }
        assert!(outage.is_lasting());
    }
}

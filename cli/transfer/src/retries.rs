//! Decides when a request is repeated, and when a store is given up.

use std::time::Duration;

use cairn_s3::client::Failure;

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

/// For how long a request is repeated after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    Never,
    /// A few times, with this pause instead of the usual one. The failure can be final too, so the caller gets the last answer.
    Briefly(Option<Duration>),
    /// For the time that the user allows.
    Patiently,
}

impl Retry {
    pub(crate) fn after(failure: &Failure) -> Self {
        match failure.status {
            // A HEAD gets a 400 for the wrong customer key, and a proxy's 404 can mean that a route of Cairn is missing.
            _ if failure.is_ambiguous() => Self::Briefly(Some(Duration::ZERO)),
            _ if !failure.kind.is_temporary() => Self::Never,
            404 => Self::Briefly(Some(Duration::ZERO)),
            // A wrong digest is also the answer to a delta that does not fit.
            _ if failure.code == "BadDigest" => Self::Briefly(Some(Duration::ZERO)),
            // The endpoint can be a web server, and a conflict can last as long as an import.
            200..300 if failure.code.is_empty() => Self::Briefly(None),
            409 => Self::Briefly(None),
            // A wrong clock and a firewall's refusal usually last, so the user has to learn of them soon.
            _ if failure.is_clock_skew() => Self::Briefly(None),
            401 | 403 if failure.code.is_empty() => Self::Briefly(None),
            _ => Self::Patiently,
        }
    }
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
    use cairn_s3::client::retry_after;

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
        let after = |text| pause(1, retry_after(text, 2_000), MINUTE, 0);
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

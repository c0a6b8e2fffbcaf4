//! Decides when a request that somebody waits for is sent again.

use std::time::Duration;

use crate::dates::Timestamp;

const PAUSES_MS: [u64; 4] = [50, 100, 250, 600];
/// No attempt begins later than this after the first.
const WINDOW: Duration = Duration::from_secs(6);

/// A few retries in quick succession, so that a single temporary error does not end a command.
#[derive(Debug)]
pub struct QuickRetries {
    began: Duration,
    used: usize,
}

impl QuickRetries {
    /// `now` is the monotonic time of the first attempt.
    pub fn new(now: Duration) -> Self {
        Self {
            began: now,
            used: 0,
        }
    }

    /// Returns the pause before the next attempt, or `None` to give up. `asked` replaces the usual pause.
    pub fn pause(&mut self, now: Duration, asked: Option<Duration>) -> Option<Duration> {
        let usual = Duration::from_millis(*PAUSES_MS.get(self.used)?);
        self.used += 1;
        let pause = asked.unwrap_or(usual);
        (now.saturating_add(pause) <= self.began + WINDOW).then_some(pause)
    }
}

/// Reads `Retry-After`, which has seconds or a date.
pub fn retry_after(text: &str, now_ms: u64) -> Option<Duration> {
    if let Ok(seconds) = text.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let then = Timestamp::from_http_date(text.trim())?.millis();
    Some(Duration::from_millis(then.saturating_sub(now_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_end_by_their_number_or_by_the_time() {
        let mut retries = QuickRetries::new(Duration::ZERO);
        let pauses = std::iter::from_fn(|| retries.pause(Duration::ZERO, None));
        assert_eq!(pauses.count(), PAUSES_MS.len());
        let mut retries = QuickRetries::new(Duration::ZERO);
        assert_eq!(retries.pause(Duration::ZERO, retry_after("60", 0)), None);
        assert_eq!(retries.pause(WINDOW, None), None);
    }
}

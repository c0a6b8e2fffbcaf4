//! Waits for conditions with a time limit.

use std::time::{Duration, Instant};

/// The time limit of a wait. It only catches hangs, so it is far longer than a busy machine needs, also for a wait that
/// includes the end of a session. Promises about durations are tested in simulated time.
pub const HANG_LIMIT: Duration = Duration::from_mins(5);
/// The pause between two attempts is a fifth of the time since the first, within these bounds. An attempt often starts a
/// process, and that CPU time is missing in the other tests.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Measures a duration.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts the measurement.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "real processes run in real time")]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Time since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// One time limit for all waits of a test. Limits of their own can add up to more than the runner allows, and a test that is
/// killed does not say what it has waited for.
#[derive(Debug)]
pub struct TestDeadline {
    watch: Stopwatch,
    limit: Duration,
}

impl TestDeadline {
    /// Starts the time of an ordinary test. `cargo xtask test` kills it only later.
    #[must_use]
    pub fn start() -> Self {
        Self::after(2 * HANG_LIMIT)
    }

    /// Starts the time of a long test.
    #[must_use]
    pub fn after(limit: Duration) -> Self {
        Self {
            watch: Stopwatch::start(),
            limit,
        }
    }

    /// The time that is left.
    #[must_use]
    pub fn left(&self) -> Duration {
        self.limit.saturating_sub(self.watch.elapsed())
    }
}

/// Repeats `attempt` until it succeeds.
///
/// # Panics
/// It does not succeed within `patience`. The message contains the last error.
pub fn eventually<T>(
    what: &str,
    patience: Duration,
    attempt: impl FnMut() -> Result<T, String>,
) -> T {
    retry(patience, attempt).unwrap_or_else(|why| panic!("not within {patience:?}: {what}: {why}"))
}

/// Like [`eventually`], but returns the last error.
pub(crate) fn retry<T>(
    patience: Duration,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> Result<T, String> {
    let watch = Stopwatch::start();
    loop {
        match attempt() {
            Ok(done) => return Ok(done),
            Err(why) if watch.elapsed() > patience => return Err(why),
            Err(_) => std::thread::sleep((watch.elapsed() / 5).clamp(PAUSE_MIN, PAUSE_MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_until_it_succeeds() {
        let mut tries = 0;
        let done = eventually("three tries", Duration::from_secs(60), || {
            tries += 1;
            if tries < 3 {
                Err("not yet".to_owned())
            } else {
                Ok(tries)
            }
        });
        assert_eq!(done, 3);
    }

    #[test]
    #[should_panic(expected = "not within 10ms: never: no")]
    fn does_not_wait_for_ever() {
        eventually("never", Duration::from_millis(10), || {
            Err::<(), _>("no".to_owned())
        });
    }
}

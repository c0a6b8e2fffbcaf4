//! The clocks of the machine.

use crate::clock::{Clock, WallMillis};
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant, SystemTime};

/// The clocks of the machine. Sleeping uses the timer of tokio.
#[derive(Clone, Copy, Debug)]
pub struct RealClock {
    origin: Instant,
}

impl RealClock {
    /// Creates a clock with its monotonic time starting at zero.
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "the only implementation that uses the system"
    )]
    pub fn new() -> Self {
        Self {
            origin: Instant::now(),
        }
    }
}

impl Default for RealClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for RealClock {
    fn monotonic(&self) -> Duration {
        self.origin.elapsed()
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the only implementation that uses the system"
    )]
    fn wall(&self) -> WallMillis {
        // If the clock is set to a time before 1970, this returns the start of 1970. Such a time
        // cannot be represented and is wrong anyway.
        SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .map_or(0, |since| {
                u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
            })
    }

    fn is_synchronised(&self) -> bool {
        super::time_service::confirms(self.wall())
    }

    /// Must be polled within a tokio runtime with an enabled timer.
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let deadline = self
            .monotonic()
            .checked_add(duration)
            .and_then(|since_origin| self.origin.checked_add(since_origin));
        Box::pin(async move {
            match deadline {
                Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
                None => std::future::pending().await,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runtime() -> tokio::runtime::Runtime {
        tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .unwrap()
    }

    #[test]
    fn sleep_lasts_at_least_its_duration_counted_from_the_call() {
        let clock = RealClock::new();
        let before = clock.monotonic();
        let sleep = clock.sleep(Duration::from_millis(20));
        runtime().block_on(sleep);
        assert!(clock.monotonic() >= before + Duration::from_millis(20));
    }

    #[test]
    fn an_endless_sleep_neither_panics_nor_ends() {
        let clock = RealClock::new();
        let ended = runtime().block_on(async {
            tokio::time::timeout(Duration::from_millis(5), clock.sleep(Duration::MAX)).await
        });
        assert!(ended.is_err());
    }

    #[test]
    fn wall_is_milliseconds_of_this_century() {
        let wall = RealClock::new().wall();
        assert!(
            (1_700_000_000_000..4_102_444_800_000).contains(&wall),
            "{wall}"
        );
    }
}

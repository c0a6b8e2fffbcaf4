//! Clocks for tests in simulated time.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use cairn_world::{Clock, WallMillis};
use tokio::sync::watch;

/// A clock that advances only when [`HandClock::advance`] is called.
#[derive(Debug)]
pub struct HandClock {
    now: watch::Sender<Duration>,
}

impl Default for HandClock {
    fn default() -> Self {
        Self::new()
    }
}

impl HandClock {
    /// Creates a clock that starts at one second.
    pub fn new() -> Self {
        Self {
            now: watch::Sender::new(Duration::from_secs(1)),
        }
    }

    /// Moves the clock forward and wakes the sleepers that are due.
    pub fn advance(&self, by: Duration) {
        self.now.send_modify(|now| *now += by);
    }
}

impl Clock for HandClock {
    fn monotonic(&self) -> Duration {
        *self.now.borrow()
    }

    fn wall(&self) -> WallMillis {
        let millis = u64::try_from(self.monotonic().as_millis()).unwrap();
        1_795_000_000_000 + millis
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let mut now = self.now.subscribe();
        let deadline = self.monotonic().saturating_add(duration);
        Box::pin(async move {
            now.wait_for(|now| *now >= deadline)
                .await
                .expect("the clock outlives its sleepers");
        })
    }
}

/// A clock that follows tokio's paused clock, which jumps to the next timer when all tasks are waiting.
#[derive(Debug)]
pub struct PausedClock(tokio::time::Instant);

impl Default for PausedClock {
    fn default() -> Self {
        Self::new()
    }
}

impl PausedClock {
    /// The wall time of a new clock: 2026-01-01T00:00:00Z.
    pub const START: WallMillis = 1_767_225_600_000;

    /// Creates a clock whose monotonic time starts at zero.
    #[expect(
        clippy::disallowed_methods,
        reason = "tokio's paused clock is the simulated one"
    )]
    pub fn new() -> Self {
        Self(tokio::time::Instant::now())
    }
}

impl Clock for PausedClock {
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall(&self) -> WallMillis {
        Self::START + u64::try_from(self.monotonic().as_millis()).unwrap_or(u64::MAX)
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(tokio::time::sleep(duration))
    }
}

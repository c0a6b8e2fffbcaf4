//! The simulated time of a test with tokio's paused clock. It jumps to the next timer when all tasks are
//! waiting.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cairn_world::{Clock, WallMillis};

/// Wall time at the start of every simulation: 2026-01-01T00:00:00Z.
pub(crate) const START: WallMillis = 1_767_225_600_000;

/// A clock that follows tokio's clock.
#[derive(Debug)]
pub(crate) struct PausedClock(tokio::time::Instant);

impl PausedClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "tokio's paused clock is the simulated one"
    )]
    pub(crate) fn new() -> Self {
        Self(tokio::time::Instant::now())
    }
}

impl Clock for PausedClock {
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall(&self) -> WallMillis {
        START + u64::try_from(self.monotonic().as_millis()).unwrap_or(u64::MAX)
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// A wall clock that the test controls. Timers use the paused clock.
#[derive(Debug)]
pub(crate) struct HandWall {
    paused: PausedClock,
    pub(crate) ahead_ms: AtomicU64,
    pub(crate) is_synchronised: AtomicBool,
    /// The timers that have ended.
    pub(crate) timers: Arc<AtomicU64>,
}

impl HandWall {
    pub(crate) fn new(ahead_ms: u64) -> Arc<Self> {
        Arc::new(Self {
            paused: PausedClock::new(),
            ahead_ms: ahead_ms.into(),
            is_synchronised: false.into(),
            timers: Arc::default(),
        })
    }
}

impl Clock for HandWall {
    fn monotonic(&self) -> Duration {
        self.paused.monotonic()
    }

    fn wall(&self) -> WallMillis {
        self.paused.wall() + self.ahead_ms.load(Ordering::SeqCst)
    }

    fn is_synchronised(&self) -> bool {
        self.is_synchronised.load(Ordering::SeqCst)
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let (sleep, timers) = (self.paused.sleep(duration), Arc::clone(&self.timers));
        Box::pin(async move {
            sleep.await;
            timers.fetch_add(1, Ordering::SeqCst);
        })
    }
}

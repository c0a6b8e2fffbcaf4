//! The simulated time of the benchmark. It jumps to the next timer when all tasks are waiting.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use cairn_world::{Clock, WallMillis};

/// The wall time at the start: 2026-01-01T00:00:00Z.
const START: WallMillis = 1_767_225_600_000;
/// Tokio rounds timers up to a millisecond, which is an eighth of a seek. So its time runs this many times as fast.
const STRETCH: u32 = 10;

/// A clock that follows tokio's paused clock, with timers that are exact to 0.1 ms.
#[derive(Debug)]
pub(crate) struct FineClock(tokio::time::Instant);

impl FineClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "tokio's paused clock is the simulated one"
    )]
    pub(crate) fn new() -> Self {
        Self(tokio::time::Instant::now())
    }
}

impl Clock for FineClock {
    fn monotonic(&self) -> Duration {
        self.0.elapsed() / STRETCH
    }

    fn wall(&self) -> WallMillis {
        START + u64::try_from(self.monotonic().as_millis()).unwrap()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(tokio::time::sleep(duration.saturating_mul(STRETCH)))
    }
}

//! The time of the benchmark, which passes more slowly than that of the machine. The processor is then nearly idle, and
//! its speed hardly affects the results.

use std::future::Future;
use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;

use cairn_world::real::RealClock;
use cairn_world::{Clock, WallMillis, lock};

/// The wall time at the start: 2026-01-01T00:00:00Z.
const START: WallMillis = 1_767_225_600_000;

/// A clock on which a second takes `slowdown` seconds of the machine.
#[derive(Debug)]
pub(crate) struct SlowClock {
    real: RealClock,
    slowdown: u32,
    skipped: Mutex<Duration>,
}

impl SlowClock {
    pub(crate) fn new(slowdown: u32) -> Self {
        Self {
            real: RealClock::new(),
            slowdown,
            skipped: Mutex::default(),
        }
    }

    /// Moves the time forward at once. Sleeps that have begun do not end sooner.
    pub(crate) fn skip(&self, duration: Duration) {
        *lock(&self.skipped) += duration;
    }

    /// Blocks the thread until this monotonic time.
    pub(crate) fn block_until(&self, time: Duration) {
        std::thread::sleep(time.saturating_sub(self.monotonic()) * self.slowdown);
    }
}

impl Clock for SlowClock {
    fn monotonic(&self) -> Duration {
        self.real.monotonic() / self.slowdown + *lock(&self.skipped)
    }

    fn wall(&self) -> WallMillis {
        START + u64::try_from(self.monotonic().as_millis()).unwrap()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.real.sleep(duration.saturating_mul(self.slowdown))
    }
}

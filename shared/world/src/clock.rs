//! Clocks.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

/// Milliseconds since the Unix epoch, UTC.
pub type WallMillis = u64;

/// A timer of a [`Clock`].
pub type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A clock. Durations are measured with monotonic time. Wall time is only displayed, compared with
/// the date of a request, assigned to an entry by the metadata leader, or used to schedule scrubbing
/// across restarts.
pub trait Clock: Send + Sync + std::fmt::Debug + 'static {
    /// The time since a fixed point in the life of this process. It never decreases.
    fn monotonic(&self) -> Duration;

    /// The wall time, which can jump in either direction.
    fn wall(&self) -> WallMillis;

    /// Whether a time service is known to keep the wall time right.
    fn is_synchronised(&self) -> bool {
        false
    }

    /// Completes after `duration` of monotonic time.
    fn sleep(&self, duration: Duration) -> Sleep;

    /// Completes within `interval`, together with other timers. It is for loops that detect faults which cause no event.
    fn tick(&self, interval: Duration) -> Sleep {
        self.sleep(interval)
    }

    /// Like [`Clock::tick`], but waits longer while the process is [idle](crate::idle). It is for all other loops.
    fn next_round(&self, interval: Duration) -> Sleep {
        self.sleep(interval)
    }

    /// Says that something has changed or is unfinished, so that the loops in [`Clock::next_round`] keep their intervals.
    fn note_activity(&self) {}

    /// Whether no activity was noted for some time.
    fn is_idle(&self) -> bool {
        false
    }
}

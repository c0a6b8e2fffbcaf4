//! Lets the background loops of a process sleep while nothing happens.
//!
//! ```text
//!   a request, a log entry, a fault, unfinished work ──> note_activity ──> active for 5 s
//!
//!   next_round(interval)   active: the next multiple of the interval
//!                          idle:   the same after the next activity, or else the next full minute
//!   tick(interval)         always the next multiple of the interval
//! ```
//!
//! Timers that end at the same multiples share a wake-up. The round of each minute serves deadlines that are hours or days
//! away, such as the expiry of a lease. A loop with an earlier deadline notes activity until then.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use crate::clock::{Clock, Sleep, WallMillis};

/// How long a process stays active after its last activity.
const IDLE_AFTER: Duration = Duration::from_secs(5);
/// The interval of the rounds of an idle process.
pub const IDLE_ROUND: Duration = Duration::from_secs(60);
/// Activity is recorded at most this often, so that busy threads only read the shared value.
const RECORDED_EVERY_MS: u64 = 250;

/// The clock of a process that learns of every change which concerns its background loops.
#[derive(Clone, Debug)]
pub struct IdleClock {
    system: Arc<dyn Clock>,
    activity: Arc<LastActivity>,
}

#[derive(Debug)]
struct LastActivity {
    /// Milliseconds of the monotonic clock.
    at_ms: AtomicU64,
    noted: Notify,
}

impl IdleClock {
    /// The start counts as activity.
    #[must_use]
    pub fn new(system: Arc<dyn Clock>) -> Self {
        let activity = Arc::new(LastActivity {
            at_ms: millis(system.monotonic()).into(),
            noted: Notify::new(),
        });
        Self { system, activity }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Clock for IdleClock {
    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }

    fn wall(&self) -> WallMillis {
        self.system.wall()
    }

    fn is_synchronised(&self) -> bool {
        self.system.is_synchronised()
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        self.system.sleep(duration)
    }

    fn tick(&self, interval: Duration) -> Sleep {
        let now = self.monotonic().as_nanos();
        let passed = now.checked_rem(interval.as_nanos()).unwrap_or(0);
        self.sleep(interval.saturating_sub(Duration::from_nanos_u128(passed)))
    }

    fn next_round(&self, interval: Duration) -> Sleep {
        let clock = self.clone();
        Box::pin(async move {
            // This is created first, so that it cannot miss activity after the check.
            let noted = clock.activity.noted.notified();
            if clock.is_idle() {
                tokio::select! {
                    biased;
                    () = noted => {}
                    () = clock.tick(IDLE_ROUND.max(interval)) => return,
                }
            }
            clock.tick(interval).await;
        })
    }

    fn note_activity(&self) {
        let (now, activity) = (millis(self.monotonic()), &self.activity);
        if now.saturating_sub(activity.at_ms.load(Ordering::Relaxed)) >= RECORDED_EVERY_MS {
            activity.at_ms.fetch_max(now, Ordering::SeqCst);
            activity.noted.notify_waiters();
        }
    }

    fn is_idle(&self) -> bool {
        let last = Duration::from_millis(self.activity.at_ms.load(Ordering::SeqCst));
        self.monotonic().saturating_sub(last) > IDLE_AFTER
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;
    use crate::sim::SimClock;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the milliseconds at which a loop has its rounds during 100 seconds.
    fn rounds(wait: impl Fn(&IdleClock) -> Sleep, activity_at: &[u64]) -> Vec<u64> {
        let time = SimClock::new();
        let clock = IdleClock::new(Arc::new(time.clone()));
        let (mut sleep, mut rounds) = (wait(&clock), Vec::new());
        let mut context = Context::from_waker(Waker::noop());
        for now in (0..=100_000).step_by(100) {
            if activity_at.contains(&now) {
                clock.note_activity();
            }
            while sleep.as_mut().poll(&mut context).is_ready() {
                rounds.push(now);
                sleep = wait(&clock);
            }
            time.advance(SECOND / 10);
        }
        rounds
    }

    #[test]
    fn an_idle_loop_has_a_round_every_minute() {
        let found = rounds(|clock| clock.next_round(4 * SECOND), &[]);
        assert_eq!(found, [4_000, 8_000, 60_000]);
    }

    #[test]
    fn a_round_follows_any_activity_within_its_interval() {
        for interval in [500, 2_000, 15_000, 45_000] {
            for at in (100..55_000).step_by(1_700) {
                let wait = |clock: &IdleClock| clock.next_round(Duration::from_millis(interval));
                let next = rounds(wait, &[at]).into_iter().find(|round| *round >= at);
                assert!(next.unwrap() <= at + interval, "{interval} ms, at {at}");
            }
        }
    }

    #[test]
    fn ticks_continue_while_the_process_is_idle() {
        let found = rounds(|clock| clock.tick(25 * SECOND), &[]);
        assert_eq!(found, [25_000, 50_000, 75_000, 100_000]);
    }
}

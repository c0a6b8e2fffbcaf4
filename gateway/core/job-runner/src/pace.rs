//! How fast a job works.

use std::sync::Mutex;
use std::time::Duration;

use cairn_data::window::Admission;
use cairn_world::token_bucket::Rate;
use cairn_world::{Clock, lock};
use tokio::sync::watch;

use super::tuning;

/// The longest pause. The time in which a transfer hangs counts as work, and must not stop the job for days afterwards.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// The pauses of a step, and its end.
#[derive(Debug)]
pub(super) struct Pace {
    /// The part of the time in which the job works, in percent.
    share: u32,
    /// When the step should end, by the monotonic clock.
    end: Duration,
    /// When the work since the last pause began.
    resumed: Mutex<Duration>,
    /// A long pause waits until the step is stored, so that the counts of the job are current during the pause.
    deferred: Mutex<Option<Duration>>,
    /// Becomes true when the job is paused or cancelled.
    is_stopped: watch::Sender<bool>,
}

impl Pace {
    /// Begins a step that should end after `length`.
    pub(super) fn new(share: u32, length: Duration, clock: &dyn Clock) -> Self {
        let now = clock.monotonic();
        Self {
            share: share.clamp(1, 100),
            end: now + length,
            resumed: Mutex::new(now),
            deferred: Mutex::new(None),
            is_stopped: watch::Sender::new(false),
        }
    }

    /// Ends the time of the step and its pauses, so that the step returns after its current piece of work.
    pub(super) fn stop(&self) {
        self.is_stopped.send_replace(true);
    }

    pub(super) fn is_stopped(&self) -> bool {
        *self.is_stopped.borrow()
    }

    /// Pauses after a piece of work, so that the job works for at most `most` percent of the time. Returns whether the
    /// step has time for more.
    pub(super) async fn goes_on(&self, most: u32, clock: &dyn Clock) -> bool {
        let now = clock.monotonic();
        let share = self.share.min(most.max(1));
        let pause = pause(share, now.saturating_sub(self.resumed()));
        let pause = self.due_now(pause);
        if !pause.is_zero() {
            self.sleep_unless_stopped(pause, clock).await;
        }
        let now = clock.monotonic();
        *lock(&self.resumed) = now;
        self.has_time(now)
    }

    async fn sleep_unless_stopped(&self, time: Duration, clock: &dyn Clock) {
        let mut is_stopped = self.is_stopped.subscribe();
        tokio::select! {
            biased;
            () = clock.sleep(time) => {}
            _ = is_stopped.wait_for(|is_stopped| *is_stopped) => {}
        }
    }

    /// Defers a long pause. A step that cannot end takes the pause after its next piece of work.
    fn due_now(&self, pause: Duration) -> Duration {
        let mut deferred = lock(&self.deferred);
        match deferred.take() {
            Some(earlier) => earlier + pause,
            None if pause > tuning::JOB_LOOKS => {
                *deferred = Some(pause);
                Duration::ZERO
            }
            None => pause,
        }
    }

    /// Returns the pause that has to follow the step.
    pub(super) fn deferred(&self) -> Duration {
        lock(&self.deferred).unwrap_or_default()
    }

    fn has_time(&self, now: Duration) -> bool {
        now < self.end && !self.is_stopped() && lock(&self.deferred).is_none()
    }

    /// Waits for something else than the share. This time does not count as work. Returns whether the step has time for
    /// more.
    pub(super) async fn wait(&self, time: Duration, clock: &dyn Clock) -> bool {
        self.sleep_unless_stopped(time, clock).await;
        *lock(&self.resumed) += time;
        if let Some(deferred) = lock(&self.deferred).as_mut() {
            *deferred = deferred.saturating_sub(time);
        }
        self.has_time(clock.monotonic())
    }

    /// Returns which items a window starts, if the step may take `extra` longer. Tasks would keep running during a pause, so
    /// a job that pauses works in batches.
    pub(super) fn admission(&self, extra: Duration) -> Admission {
        if self.share < 100 {
            Admission::OneBatch
        } else {
            Admission::Until(self.end + extra)
        }
    }

    fn resumed(&self) -> Duration {
        *lock(&self.resumed)
    }
}

/// Returns how long a job pauses that has worked for some time.
fn pause(share: u32, worked: Duration) -> Duration {
    let percent = Rate {
        amount: share.into(),
        period: worked,
    };
    percent.time_for(100).saturating_sub(worked).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hang_is_not_followed_by_a_far_longer_pause() {
        assert_eq!(pause(1, Duration::from_secs(3_600)), PAUSE_MAX);
    }

    #[test]
    fn a_job_works_for_its_share_of_the_time() {
        let worked = Duration::from_millis(10);
        for (share, pause_ms) in [(100, 0), (50, 10), (20, 40), (1, 990)] {
            assert_eq!(
                pause(share, worked),
                Duration::from_millis(pause_ms),
                "{share}"
            );
        }
    }
}

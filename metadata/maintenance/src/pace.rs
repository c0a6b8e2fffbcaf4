//! Pauses between steps, time limits for calls, and disks that are left alone for a while.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_world::{Clock, lock};
use tokio::sync::watch;

use super::leader_task::StepError;

/// How long a check avoids a disk that did not answer in time, so that the others need not wait for it.
const AVOID_HANGING: Duration = Duration::from_secs(120);
/// How long it avoids one that answered with an error.
const AVOID_FAILING: Duration = Duration::from_secs(5);

/// A duration in milliseconds, limited to the range of the type.
#[must_use]
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Sleeps for `pause` and returns true, or returns false as soon as `stop` turns true.
pub async fn rest(clock: &dyn Clock, pause: Duration, stop: &mut watch::Receiver<bool>) -> bool {
    tokio::select! {
        () = clock.sleep(pause) => true,
        _ = stop.wait_for(|stop| *stop) => false,
    }
}

/// Awaits `call` for at most `limit`; `None` if it takes longer.
pub async fn within<F: Future>(clock: &dyn Clock, limit: Duration, call: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        done = call => Some(done),
        () = clock.sleep(limit) => None,
    }
}

/// Disks that get no calls until a given time, because they failed or did not answer.
#[derive(Debug, Default)]
pub struct AvoidedDisks(Mutex<BTreeMap<DiskId, Duration>>);

impl AvoidedDisks {
    fn all(&self) -> MutexGuard<'_, BTreeMap<DiskId, Duration>> {
        lock(&self.0)
    }

    /// Avoids `disk` for `time` from `now` on.
    pub(super) fn avoid(&self, disk: DiskId, now: Duration, time: Duration) {
        let mut all = self.all();
        all.retain(|_, until| *until > now);
        all.insert(disk, now + time);
    }

    /// Avoids a disk whose inventory could not be read.
    pub(super) fn avoid_after(&self, disk: DiskId, now: Duration, error: &StepError) {
        let time = match error {
            StepError::DiskHangs(_) => AVOID_HANGING,
            StepError::Failed(_) | StepError::NeedsOperator(_) => AVOID_FAILING,
        };
        self.avoid(disk, now, time);
    }

    /// Names a disk that is avoided at `now`, for operators.
    pub(super) fn obstacle(&self, now: Duration) -> Option<String> {
        let all = self.all();
        let (disk, _) = all.iter().find(|(_, until)| **until > now)?;
        Some(format!(
            "disk {disk} fails or does not answer, and is tried again later"
        ))
    }

    /// Whether `disk` is avoided at `now`.
    pub(super) fn contains(&self, disk: DiskId, now: Duration) -> bool {
        self.all().get(&disk).is_some_and(|until| *until > now)
    }
}

#[cfg(test)]
mod tests {
    use cairn_world::real::RealClock;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pause_ends_by_itself_or_at_a_stop() {
        let clock = RealClock::new();
        let (say, mut stop) = watch::channel(false);
        assert!(rest(&clock, Duration::from_millis(1), &mut stop).await);
        say.send_replace(true);
        assert!(!rest(&clock, Duration::from_secs(3_600), &mut stop).await);
        let (say, mut stop) = watch::channel(false);
        drop(say);
        let gone = rest(&clock, Duration::from_secs(3_600), &mut stop).await;
        assert!(!gone, "the sender was dropped");
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_takes_too_long_is_given_up() {
        let clock = RealClock::new();
        let minute = Duration::from_secs(60);
        assert_eq!(within(&clock, minute, async { 7 }).await, Some(7));
        let hangs = std::future::pending::<u8>();
        assert_eq!(within(&clock, minute, hangs).await, None);
    }
}

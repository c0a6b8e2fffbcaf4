//! Time limits for calls, and disks that are left alone for a while.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_world::{Clock, lock};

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
    async fn a_call_that_takes_too_long_is_given_up() {
        let clock = RealClock::new();
        let minute = Duration::from_secs(60);
        assert_eq!(within(&clock, minute, async { 7 }).await, Some(7));
        let hangs = std::future::pending::<u8>();
        assert_eq!(within(&clock, minute, hangs).await, None);
    }
}

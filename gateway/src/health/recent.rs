//! The last result of a check. Anyone can call the health endpoints at any rate, and a check contacts every disk.

use std::sync::Arc;
use std::time::Duration;

use cairn_world::Clock;
use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, watch};

use crate::tuning;

#[derive(Debug)]
struct Checked<T> {
    ended_at: Duration,
    result: T,
}

/// Runs one check at a time, and shares its result.
#[derive(Debug)]
pub(super) struct RecentCheck<T> {
    last: watch::Sender<Option<Checked<T>>>,
    running: Arc<Mutex<()>>,
}

impl<T> Default for RecentCheck<T> {
    fn default() -> Self {
        Self {
            last: watch::Sender::new(None),
            running: Arc::default(),
        }
    }
}

impl<T: Clone + Send + Sync + 'static> RecentCheck<T> {
    /// Returns the last result, unless it has reached the age `age_max`.
    pub(super) fn younger_than(&self, age_max: Duration, clock: &dyn Clock) -> Option<T> {
        let last = self.last.borrow();
        let is_young =
            |last: &&Checked<T>| clock.monotonic().saturating_sub(last.ended_at) < age_max;
        last.as_ref()
            .filter(is_young)
            .map(|last| last.result.clone())
    }

    /// Starts `check`, unless there is a recent result or a check is running, and returns a future of the result.
    ///
    /// The check has a task of its own. Otherwise a check that takes longer than its caller waits would never end.
    pub(super) fn begin(
        &self,
        clock: &Arc<dyn Clock>,
        check: BoxFuture<'static, T>,
    ) -> impl Future<Output = Option<T>> + use<T> {
        let mut results = self.last.subscribe();
        let recent = self.younger_than(tuning::READY_EVERY, clock.as_ref());
        if recent.is_none()
            && let Ok(running) = Arc::clone(&self.running).try_lock_owned()
        {
            let (last, clock) = (self.last.clone(), Arc::clone(clock));
            tokio::spawn(async move {
                let result = check.await;
                let ended_at = clock.monotonic();
                last.send_replace(Some(Checked { ended_at, result }));
                drop(running);
            });
        }
        async move {
            if recent.is_some() {
                return recent;
            }
            results.changed().await.ok()?;
            let last = results.borrow();
            last.as_ref().map(|last| last.result.clone())
        }
    }
}

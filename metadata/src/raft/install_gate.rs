//! Lets a received snapshot into openraft only while nothing else waits in its queue.
//!
//! openraft purges its log in memory when it accepts a snapshot, but only queues the installation. If an earlier command
//! blocks the queue, it first applies the committed entries, and panics because they are purged. An earlier installation can
//! block the queue, and so can entries or a heartbeat that wait for the disk.

use std::sync::{Arc, Mutex};

use cairn_world::lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::settings::{APPENDS_WAITING, HEARTBEATS_WAITING};

pub(super) struct InstallGate {
    /// Limits the requests with entries that wait for the disk. A permit is held until openraft has answered.
    pub(super) appends: Arc<Semaphore>,
    /// The same for heartbeats.
    pub(super) heartbeats: Arc<Semaphore>,
    /// Held for a whole installation.
    installing: tokio::sync::Mutex<()>,
    /// All permits, from the call of openraft until the installation begins.
    taken: Mutex<Vec<OwnedSemaphorePermit>>,
}

impl Default for InstallGate {
    fn default() -> Self {
        Self {
            appends: Arc::new(Semaphore::new(APPENDS_WAITING)),
            heartbeats: Arc::new(Semaphore::new(HEARTBEATS_WAITING)),
            installing: tokio::sync::Mutex::default(),
            taken: Mutex::default(),
        }
    }
}

impl InstallGate {
    /// Runs `install` once openraft has answered all earlier snapshots, entries and heartbeats. The future must be polled to
    /// its end.
    pub(super) async fn pass<T>(&self, install: impl Future<Output = T>) -> T {
        let _alone = self.installing.lock().await;
        for (places, count) in [
            (&self.appends, APPENDS_WAITING),
            (&self.heartbeats, HEARTBEATS_WAITING),
        ] {
            // The semaphores are never closed.
            let all = places.clone().acquire_many_owned(count as u32).await;
            lock(&self.taken).extend(all.ok());
        }
        let installed = install.await;
        // openraft may have refused the snapshot.
        self.reopen();
        installed
    }

    /// Admits entries and heartbeats again, because the installation has left the queue.
    pub(super) fn reopen(&self) {
        lock(&self.taken).clear();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_snapshot_waits_for_entries_and_heartbeats_and_keeps_new_ones_out() {
        let gate = InstallGate::default();
        let waiting = [&gate.appends, &gate.heartbeats].map(|places| places.try_acquire().unwrap());
        let mut passing = pin!(gate.pass(async {
            gate.appends.available_permits() + gate.heartbeats.available_permits()
        }));
        for request in waiting {
            assert_eq!(passing.as_mut().now_or_never(), None);
            drop(request);
        }
        assert_eq!(passing.now_or_never(), Some(0));
        assert_eq!(gate.appends.available_permits(), APPENDS_WAITING);
    }

    #[test]
    fn a_second_snapshot_waits_until_the_first_is_installed() {
        let gate = InstallGate::default();
        let (installed, installation) = tokio::sync::oneshot::channel();
        let has_entered = Cell::new(false);
        let mut first = pin!(gate.pass(installation));
        let mut second = pin!(gate.pass(async { has_entered.set(true) }));
        assert!(first.as_mut().now_or_never().is_none());
        gate.reopen();
        assert!(second.as_mut().now_or_never().is_none() && !has_entered.get());
        assert_eq!(gate.heartbeats.available_permits(), HEARTBEATS_WAITING);
        installed.send(()).unwrap();
        assert!(first.now_or_never().is_some());
        assert!(second.now_or_never().is_some() && has_entered.get());
    }
}

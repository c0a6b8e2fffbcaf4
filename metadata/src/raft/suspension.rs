//! Replaces a host whose disk has failed or hangs, while its process runs.
//!
//! ```text
//!   suspend the host ─> close its disk ─> open a host on a complete copy ─> continue with that host
//! ```
//!
//! To Raft this is a crash and a restart. Nothing waits for the old host, whose threads may be blocked for ever. It can do
//! no harm when they wake up, because it neither calls nor answers, and the owner of the disk has made all its syncs fail.

use std::sync::atomic::Ordering;

use cairn_world::{ErrorMessage, errno_of};

use super::host::RaftHost;

impl RaftHost {
    /// Why the member has stopped, if an operation of its disk has failed. Other failures would recur on any disk.
    #[must_use]
    pub fn disk_failure(&self) -> Option<String> {
        let failure = self.metrics().failure?;
        if self.inner.journal.failure().is_some() {
            return Some(failure);
        }
        // openraft keeps only the text of the error that has stopped it.
        let mut causes = self
            .inner
            .stores
            .failure()
            .into_iter()
            .chain([ErrorMessage::parse(failure)]);
        causes
            .find(|cause| errno_of(cause).is_some())
            .map(|cause| cause.to_string())
    }

    /// Whether the last repair of the store has found no intact snapshot to begin with.
    #[must_use]
    pub fn lacks_snapshot(&self) -> bool {
        self.inner.stores.lacks_snapshot()
    }

    /// Stops this host at once, and closes its files in the background.
    pub fn suspend(&self, reason: String) {
        if self.inner.peers.is_silenced.swap(true, Ordering::AcqRel) {
            return;
        }
        self.halt(reason);
        let host = self.clone();
        tokio::spawn(async move {
            // The errors are those of the disk, and the next host recovers as after a crash.
            let _ = host.inner.raft.shutdown().await;
            let inner = host.inner.clone();
            let release = move || {
                let _ = inner.journal.close();
                inner.disk.close();
                inner.stores.close();
                inner.journal.forget_entries();
                inner.is_released.store(true, Ordering::Release);
                Ok(())
            };
            let _ = host.blocking(release).await;
        });
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.inner.peers.is_silenced.load(Ordering::Acquire)
    }

    /// Whether this suspended host has let go of its store. Views that are still in use may keep the engine open.
    #[must_use]
    pub fn is_released(&self) -> bool {
        self.inner.is_released.load(Ordering::Acquire)
    }

    /// Makes `next` the host of this member, in place of a suspended one.
    pub fn continue_with(&self, mut next: Self) {
        if let Some(keys) = self.inner.keys.get() {
            next.keep_keys_in(keys.clone());
        }
        // A rejoin may have started another host on the closed disk.
        loop {
            let last = self.latest();
            last.suspend("the metadata was opened again".to_owned());
            match last.inner.next.set(next) {
                Ok(()) => return,
                Err(refused) => next = refused,
            }
        }
    }
}

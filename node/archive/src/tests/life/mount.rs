//! The target's files as one process sees them. The target can vanish, and the process can stall or die, at any operation.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::BytesMut;

use super::*;
use crate::error::Read;
use crate::files::{Files, Listed, ObjectLock, Page};

/// What happens to a process. The numbers count its operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    None,
    KilledAt(u64),
    OfflineFrom(u64),
    /// The mount point is empty.
    Unmounted,
    /// This seed selects the operations at which other processes overtake this one.
    Stalls(u64),
}

#[derive(Debug)]
pub(super) struct Mount {
    files: Arc<dyn Files>,
    /// Each unanswered request holds a clone.
    requests: Arc<()>,
    trouble: Trouble,
    operations: AtomicU64,
    answers: AtomicU64,
    pauses: AtomicU64,
}

impl Mount {
    pub(super) fn new(memory: &Arc<Memory>, access: Access, trouble: Trouble) -> Arc<Self> {
        let mounted = (trouble != Trouble::Unmounted).then(|| Arc::clone(memory));
        Arc::new(Self {
            files: access.files(&mounted.unwrap_or_default()),
            requests: Arc::new(()),
            trouble,
            operations: AtomicU64::new(0),
            answers: AtomicU64::new(0),
            pauses: AtomicU64::new(0),
        })
    }

    pub(super) fn operations(&self) -> u64 {
        self.operations.load(Ordering::Relaxed)
    }

    pub(super) fn is_killed(&self) -> bool {
        matches!(self.trouble, Trouble::KilledAt(at) if self.operations() > at)
    }

    /// Lets the process run until it no longer uses the target.
    pub(super) async fn settle(&self) {
        let activity = || {
            self.operations()
                + self.answers.load(Ordering::Relaxed)
                + self.pauses.load(Ordering::Relaxed)
        };
        let mut seen = None;
        while seen.replace(activity()) != Some(activity()) || Arc::strong_count(&self.requests) > 1
        {
            for _ in 0..16 {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Keeps [`Mount::settle`] waiting while a request to a bucket is under way.
    async fn finish<T>(&self, request: impl Future<Output = T>) -> T {
        let _unanswered = Arc::clone(&self.requests);
        let answer = request.await;
        self.answers.fetch_add(1, Ordering::Relaxed);
        answer
    }

    fn locks(&self) -> &dyn ObjectLock {
        self.files.object_lock().unwrap()
    }

    async fn reach(&self) -> Result<&dyn Files, ArchiveError> {
        let number = self.operations.fetch_add(1, Ordering::Relaxed);
        match self.trouble {
            Trouble::KilledAt(at) if number >= at => std::future::pending().await,
            Trouble::OfflineFrom(at) if number >= at => {
                return Err(ArchiveError::new(ErrorKind::Unavailable, TARGET, "offline"));
            }
            _ => self.stall(if number == 0 { 1 } else { 100 }).await,
        }
        Ok(self.files.as_ref())
    }

    /// Delays one of so many operations, at times for as long as a whole job takes.
    async fn stall(&self, one_of: u64) {
        let Trouble::Stalls(seed) = self.trouble else {
            return;
        };
        let mut rng = SeededRng::new(seed ^ self.pauses.fetch_add(1, Ordering::Relaxed));
        if rng.chance(1, one_of) {
            let longest = *rng.pick(&[30, 300, 1_000]).unwrap();
            for _ in 0..rng.below(longest) {
                self.pauses.fetch_add(1, Ordering::Relaxed);
                tokio::task::yield_now().await;
            }
        }
    }
}

#[boxed]
impl Files for Mount {
    async fn top(&self) -> Result<Vec<String>, ArchiveError> {
        self.finish(self.reach().await?.top()).await
    }

    async fn list(&self, folder: &str, from: Option<String>) -> Result<Page, ArchiveError> {
        self.finish(self.reach().await?.list(folder, from)).await
    }

    async fn length(&self, name: &str) -> Result<Option<u64>, ArchiveError> {
        self.finish(self.reach().await?.length(name)).await
    }

    async fn read(&self, name: &str, offset: u64, len: usize) -> Read<BytesMut> {
        self.finish(self.reach().await?.read(name, offset, len))
            .await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError> {
        self.stall(8).await;
        self.finish(self.reach().await?.write(name, bytes)).await
    }

    async fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        self.stall(3).await;
        self.finish(self.reach().await?.remove(name)).await
    }

    fn object_lock(&self) -> Option<&dyn ObjectLock> {
        self.files.object_lock().map(|_| self as &dyn ObjectLock)
    }
}

#[boxed]
impl ObjectLock for Mount {
    async fn versions(&self, name: &str) -> Result<Vec<String>, ArchiveError> {
        self.finish(self.locks().versions(name)).await
    }

    async fn read_version(
        &self,
        name: &str,
        version: &str,
        offset: u64,
        len: usize,
    ) -> Read<BytesMut> {
        self.finish(self.locks().read_version(name, version, offset, len))
            .await
    }

    async fn locked_until_ms(&self, name: &str) -> Result<u64, ArchiveError> {
        self.finish(self.locks().locked_until_ms(name)).await
    }

    async fn extend(&self, file: &Listed, until_ms: u64) -> Result<(), ArchiveError> {
        self.finish(self.locks().extend(file, until_ms)).await
    }
}

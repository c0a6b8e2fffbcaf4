//! Keeps queries from blocking all threads of the runtime when the disk hangs.
//!
//! The store reads its tables on the calling thread, and such a read cannot be interrupted. Most reads find their blocks in
//! memory, and a change of threads would cost more than they do. So the lookups of a client's request may use half of the
//! runtime's threads. All other queries run on a limited number of threads that may block, and their callers can give up.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Semaphore;

use super::host::RaftHost;

/// How often a caller that waits looks whether the store is given up.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The threads that may block, for each thread of the runtime and in all. Other work needs the rest of the pool.
const BLOCKING_PER_WORKER: usize = 4;
const BLOCKING_MAX: usize = 64;
/// How often a lookup tries to stay on the runtime. Other lookups end within microseconds unless they wait for the disk.
const RUNTIME_TRIES: usize = 8;

/// What a read is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadKind {
    /// A few rows for one request. If the read hangs, the process can do without its task.
    Lookup,
    Other,
}

/// The reads in progress.
pub(super) struct Readers {
    on_runtime: AtomicUsize,
    on_runtime_max: usize,
    blocking: Arc<Semaphore>,
}

impl Readers {
    /// For the current runtime.
    pub(super) fn new() -> Self {
        let workers = tokio::runtime::Handle::current().metrics().num_workers();
        let blocking = BLOCKING_MAX.min(BLOCKING_PER_WORKER * workers);
        Self {
            on_runtime: AtomicUsize::new(0),
            on_runtime_max: (workers / 2).max(1),
            blocking: Arc::new(Semaphore::new(blocking)),
        }
    }

    async fn run<T: Send + 'static>(
        &self,
        kind: ReadKind,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        // The main future of the process is no task.
        if kind == ReadKind::Lookup && tokio::task::try_id().is_some() {
            for _ in 0..RUNTIME_TRIES {
                if self.on_runtime.fetch_add(1, Ordering::Relaxed) < self.on_runtime_max {
                    let done = read();
                    self.on_runtime.fetch_sub(1, Ordering::Relaxed);
                    return Some(done);
                }
                self.on_runtime.fetch_sub(1, Ordering::Relaxed);
                tokio::task::yield_now().await;
            }
        }
        let permit = Arc::clone(&self.blocking).acquire_owned().await.ok()?;
        let read = move || {
            let _until_done = permit;
            read()
        };
        tokio::task::spawn_blocking(read).await.ok()
    }
}

impl RaftHost {
    /// Runs `read`, which uses a view of the store. Returns `None` if the store is given up meanwhile.
    pub(crate) async fn read_rows<T: Send + 'static>(
        &self,
        kind: ReadKind,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        if self.inner.settings.inline {
            return Some(read());
        }
        let given_up = async {
            while !self.is_stopped() && !self.is_unreadable() {
                self.inner.clock.sleep(LOOK_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            done = self.inner.readers.run(kind, read) => done,
            () = given_up => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use cairn_world::{read_lock, write_lock};

    use super::*;

    #[test]
    fn the_runtime_goes_on_while_any_number_of_reads_hang() {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(2).build().unwrap();
        let readers = Arc::new(runtime.block_on(async { Readers::new() }));
        let disk = Arc::new(RwLock::new(()));
        let frozen = write_lock(&disk);
        let (begun, has_begun) = std::sync::mpsc::channel();
        let mut reads = Vec::new();
        for kind in [ReadKind::Lookup, ReadKind::Other].repeat(20) {
            let (readers, disk, begun) = (Arc::clone(&readers), Arc::clone(&disk), begun.clone());
            reads.push(runtime.spawn(async move {
                begun.send(()).unwrap();
                readers.run(kind, move || drop(read_lock(&disk))).await
            }));
            has_begun.recv_timeout(Duration::from_mins(5)).unwrap();
        }
        drop(frozen);
        for read in reads {
            assert_eq!(runtime.block_on(read).unwrap(), Some(()));
        }
    }
}

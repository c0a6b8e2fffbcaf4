//! Notices a read of the metadata's tables that does not return. The store does its own I/O, so the mirror cannot see it.
//!
//! One read can take long without any fault, because the engine skips deleted rows without telling its caller. So a read hangs
//! only if its thread neither completes reads of files nor computes. The kernel counts both.

use std::ops::Bound;
use std::sync::atomic::{AtomicI32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_store::{
    Batch, OldFiles, OrderedStore, RewritePace, Scan, See, StoreError, StoreImage, StoredTable,
    View,
};
use cairn_world::lock;
use cairn_world::real::ThreadProgress;
use thread_local::ThreadLocal;

use super::worker_gate::WorkerGate;

/// All stores of the process share its runtime, including those that were given up with a read that hangs.
static WORKERS: WorkerGate = WorkerGate::new();

/// The reads in progress on the stores in one directory.
#[derive(Debug, Default)]
pub(crate) struct TableReads {
    threads: ThreadLocal<ReadingThread>,
    looks: AtomicU64,
}

#[derive(Debug, Default)]
struct ReadingThread {
    /// A new thread takes over the entry of a thread that has ended.
    id: AtomicI32,
    /// The reads in progress. The callback of a scan can read further rows.
    depth: AtomicUsize,
    /// The reads that have begun, and the rows that scans have found.
    steps: AtomicU64,
    seen: Mutex<Option<Sighting>>,
}

/// How far a thread had come, and the first look that found the thread there.
#[derive(Debug)]
struct Sighting {
    steps: u64,
    progress: Option<ThreadProgress>,
    look: u64,
}

/// A read that is in progress until this is dropped.
struct Read<'a>(&'a ReadingThread);

impl ReadingThread {
    /// Returns the look since which a read of this thread has made no progress.
    fn stalled_since(&self, look: u64) -> Option<u64> {
        if self.depth.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let steps = self.steps.load(Ordering::Relaxed);
        let progress = ThreadProgress::of(self.id.load(Ordering::Relaxed));
        let mut seen = lock(&self.seen);
        seen.take_if(|seen| seen.steps != steps || seen.progress != progress);
        Some(
            seen.get_or_insert(Sighting {
                steps,
                progress,
                look,
            })
            .look,
        )
    }
}

impl TableReads {
    fn begin(&self) -> Read<'_> {
        let read = Read(self.threads.get_or_default());
        read.0.id.store(ThreadProgress::own_id(), Ordering::Relaxed);
        read.0.depth.fetch_add(1, Ordering::Relaxed);
        read.renew();
        read
    }

    /// Returns a number if a read is unfinished. The number stays the same for as long as that read makes no progress.
    pub(crate) fn oldest(&self) -> Option<u64> {
        let look = self.looks.fetch_add(1, Ordering::Relaxed);
        self.threads
            .iter()
            .filter_map(|thread| thread.stalled_since(look))
            .min()
    }

    /// Counts the reads of the short-lived views of `store`. Saved views are for long reads on threads that may block.
    pub(super) fn watch(self: &Arc<Self>, store: impl OrderedStore) -> Arc<dyn OrderedStore> {
        Arc::new(WatchedStore {
            store: Box::new(store),
            reads: Arc::clone(self),
        })
    }
}

impl Read<'_> {
    /// Notes that the read has made progress.
    fn renew(&self) {
        self.0.steps.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for Read<'_> {
    fn drop(&mut self) {
        self.0.depth.fetch_sub(1, Ordering::Relaxed);
    }
}

struct WatchedStore {
    store: Box<dyn OrderedStore>,
    reads: Arc<TableReads>,
}

impl OrderedStore for WatchedStore {
    fn view(&self) -> Box<dyn View> {
        Box::new(WatchedView {
            view: self.store.view(),
            reads: Arc::clone(&self.reads),
        })
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        self.store.commit(batch)
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.store.persist()
    }

    fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        self.store.saved_view()
    }

    fn rewrite(&self, pace: &Arc<RewritePace>) -> Result<OldFiles, StoreError> {
        self.store.rewrite(pace)
    }

    fn export(&self) -> Result<StoreImage, StoreError> {
        self.store.export()
    }

    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        self.store.tables()
    }
}

struct WatchedView {
    view: Box<dyn View>,
    reads: Arc<TableReads>,
}

impl WatchedView {
    fn watched<'a>(&'a self, mut scan: Scan<'a>) -> Scan<'a> {
        Box::new(std::iter::from_fn(move || {
            let _read = self.reads.begin();
            WORKERS.pass(|| scan.next())
        }))
    }
}

impl View for WatchedView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let _read = self.reads.begin();
        WORKERS.pass(|| self.view.get(key))
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.watched(self.view.scan(from, to))
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        see: &mut See<'_>,
    ) -> Result<(), StoreError> {
        let read = self.reads.begin();
        WORKERS.pass(|| {
            self.view.visit(from, to, &mut |key, value| {
                read.renew();
                see(key, value)
            })
        })
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.watched(self.view.scan_back(from, to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_read_without_progress_keeps_its_number() {
        let reads = TableReads::default();
        // The observer reads files itself, so it needs another thread.
        let look = || std::thread::scope(|scope| scope.spawn(|| reads.oldest()).join().unwrap());
        let long = reads.begin();
        let first = look();
        long.renew();
        let second = look();
        assert!(first.is_some() && second > first);
        let own = || ThreadProgress::of(ThreadProgress::own_id()).unwrap();
        let before = own();
        while own() == before {}
        assert!(
            look() > second,
            "a scan over deleted rows finds no row, but makes progress"
        );
        assert!((0..3).any(|_| {
            let earlier = look();
            look() == earlier
        }));
        drop(long);
        assert_eq!(look(), None);
    }
}

//! Notices a read of the metadata's tables that does not return. The store does its own I/O, so the mirror cannot see it.
//!
//! Reads are too frequent for a list. Each read only counts itself in the current *epoch*, and the observer begins the next
//! epoch once all reads of the one before have ended. So an epoch that lasts has a read that hangs.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use bytes::Bytes;
use cairn_store::{
    Batch, OldFiles, OrderedStore, Scan, See, StoreError, StoreImage, StoredTable, View,
};

use super::worker_gate::WorkerGate;

/// All stores of the process share its runtime, including those that were given up with a read that hangs.
static WORKERS: WorkerGate = WorkerGate::new();

/// The reads in progress on the stores in one directory.
#[derive(Debug, Default)]
pub(crate) struct TableReads {
    epoch: AtomicU64,
    in_even_epoch: AtomicUsize,
    in_odd_epoch: AtomicUsize,
}

/// A read that is in progress until this is dropped.
struct Read<'a> {
    reads: &'a TableReads,
    epoch: u64,
}

impl TableReads {
    fn running(&self, epoch: u64) -> &AtomicUsize {
        if epoch.is_multiple_of(2) {
            &self.in_even_epoch
        } else {
            &self.in_odd_epoch
        }
    }

    fn begin(&self) -> Read<'_> {
        let epoch = self.epoch.load(Ordering::Relaxed);
        self.running(epoch).fetch_add(1, Ordering::Relaxed);
        Read { reads: self, epoch }
    }

    /// Returns a number if a read from before the previous call is unfinished. It stays the same until that read ends.
    pub(crate) fn oldest(&self) -> Option<u64> {
        let epoch = self.epoch.load(Ordering::Relaxed);
        if self.running(epoch + 1).load(Ordering::Relaxed) > 0 {
            return Some(epoch);
        }
        self.epoch.store(epoch + 1, Ordering::Relaxed);
        None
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
    fn renew(&mut self) {
        if self.reads.epoch.load(Ordering::Relaxed) != self.epoch {
            *self = self.reads.begin();
        }
    }
}

impl Drop for Read<'_> {
    fn drop(&mut self) {
        let running = self.reads.running(self.epoch);
        running.fetch_sub(1, Ordering::Relaxed);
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

    fn rewrite(&self, kind: u8) -> Result<OldFiles, StoreError> {
        self.store.rewrite(kind)
    }

    fn export(&self) -> Result<StoreImage, StoreError> {
        self.store.export()
    }

    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        self.store.tables()
    }

    fn exceeds_cache(&self) -> bool {
        self.store.exceeds_cache()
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
        let mut read = self.reads.begin();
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
        let mut long = reads.begin();
        for _ in 0..5 {
            assert_eq!(reads.oldest(), None);
            long.renew();
        }
        assert_eq!(reads.oldest(), None);
        let oldest = reads.oldest();
        assert!(oldest.is_some());
        drop(reads.begin());
        assert_eq!(reads.oldest(), oldest);
        drop(long);
        assert_eq!([reads.oldest(), reads.oldest()], [None; 2]);
    }
}

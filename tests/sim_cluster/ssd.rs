//! The SSD of a machine, with the mirrors of its indexes (`--index-dir`).

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_storage_node::IndexEngine;
use cairn_store::memory::MemoryStore;
use cairn_store::{Batch, OrderedStore, Scan, StoreError, View};

/// An SSD. Its clones share its contents and its failure.
#[derive(Clone, Default)]
pub(crate) struct Ssd {
    /// The mirrors, by the position of their data disks.
    mirrors: Arc<Mutex<BTreeMap<usize, MemoryStore>>>,
    has_failed: Arc<AtomicBool>,
}

impl Ssd {
    /// Makes every call fail from now on.
    pub(crate) fn fail(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Makes the SSD work again, with the contents that it had when it failed.
    pub(crate) fn repair(&self) {
        self.has_failed.store(false, Ordering::Relaxed);
    }

    /// The SSD as the next process finds it. Each mirror keeps so many `batches` after its persist point.
    pub(crate) fn after_crash(&self, batches: u64) -> Self {
        let mirrors = self.mirrors.lock().unwrap();
        let kept = mirrors
            .iter()
            .map(|(position, store)| (*position, store.crash_keeping(batches)));
        Self {
            mirrors: Arc::new(Mutex::new(kept.collect())),
            has_failed: Arc::new(AtomicBool::new(self.check().is_err())),
        }
    }

    /// The place for the mirror of one data disk.
    pub(crate) fn mirror(&self, position: usize) -> Box<dyn IndexEngine> {
        let ssd = self.clone();
        Box::new(MirrorFolder { ssd, position })
    }

    fn check(&self) -> Result<(), StoreError> {
        if self.has_failed.load(Ordering::Relaxed) {
            return Err(std::io::Error::other("the SSD has failed").into());
        }
        Ok(())
    }
}

struct MirrorFolder {
    ssd: Ssd,
    position: usize,
}

impl IndexEngine for MirrorFolder {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        self.ssd.check()?;
        let mut mirrors = self.ssd.mirrors.lock().unwrap();
        Ok(Arc::new(MirrorStore {
            ssd: self.ssd.clone(),
            store: mirrors.entry(self.position).or_default().clone(),
        }))
    }

    fn discard(&self) -> Result<(), StoreError> {
        self.ssd.check()?;
        self.ssd.mirrors.lock().unwrap().remove(&self.position);
        Ok(())
    }
}

struct MirrorStore {
    ssd: Ssd,
    store: MemoryStore,
}

impl OrderedStore for MirrorStore {
    fn view(&self) -> Box<dyn View> {
        Box::new(MirrorView {
            ssd: self.ssd.clone(),
            view: self.store.view(),
        })
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        self.ssd.check()?;
        self.store.commit(batch)
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.ssd.check()?;
        self.store.persist()
    }
}

struct MirrorView {
    ssd: Ssd,
    view: Box<dyn View>,
}

impl View for MirrorView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.ssd.check()?;
        self.view.get(key)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let rows = self.view.scan(from, to);
        Box::new(rows.map(|row| self.ssd.check().and(row)))
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let rows = self.view.scan_back(from, to);
        Box::new(rows.map(|row| self.ssd.check().and(row)))
    }
}

//! Serves the lookups of an index from a mirror on an SSD (`--index-dir`).
//!
//! The primary index stays on the data disk and gets every commit, so a failed SSD takes no disk out of service.
//!
//! ```text
//!   no mirror ──the SSD works, and is emptied──> filling ──the last row is copied──> complete
//!       ^─────────────────────── an error, or a call that does not return ───────────────┘
//! ```
//!
//! Each commit also writes a random stamp. The mirror answers a lookup only if it has the stamp of the primary index, so a
//! mirror that has missed a commit, or is ahead after a crash, is never read. The stamp is the last row that is copied.

use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, mpsc};
use std::time::Duration;

use bytes::Bytes;
use cairn_store::{Batch, Change, OrderedStore, Row, Scan, StoreError, StoredTable, View};
use cairn_world::{Entropy, Fault, lock};

use super::isolation::Isolation;
use crate::settings::Drive;
use crate::thread_pool::ThreadPool;
use crate::volume::IndexEngine;

/// The key of the stamp, which sorts after all other keys of an index.
const STAMP: &[u8] = &[0xff];
/// How long a call to the SSD may take.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often the SSD is tested.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// The rows that one step copies while commits wait, and the pause after that step.
const FILL_ROWS: usize = 4_096;
const FILL_PAUSE: Duration = Duration::from_millis(20);
/// Longer scans read the primary index, where they need few seeks for each row.
const SCAN_ROWS: usize = 64;

/// Only these threads call the SSD, so a hang blocks no thread of a disk. The pool is never joined.
static SSD_THREADS: LazyLock<ThreadPool> =
    LazyLock::new(|| ThreadPool::new("cairn-index", 64, usize::MAX));

/// An index on a data disk with a mirror on an SSD.
pub struct MirroredIndex {
    primary: Box<dyn IndexEngine>,
    mirror: Arc<Mirror>,
}

struct Mirror {
    /// Each unfinished call to the SSD has a clone.
    ssd: Arc<dyn IndexEngine>,
    drive: Drive,
    entropy: Arc<dyn Entropy>,
    fault: Fault,
    /// Set from a failure of the SSD until the mirror is complete again.
    is_faulty: AtomicBool,
    /// Locked while the mirror is opened, tended or closed. It is locked before `primary`.
    upkeep: Mutex<Upkeep>,
    /// The open primary index. It is locked while rows are written to the mirror.
    primary: Mutex<Option<Arc<dyn OrderedStore>>>,
    open: Mutex<Option<OpenMirror>>,
}

#[derive(Default)]
struct Upkeep {
    losses: Isolation,
    /// Whether a mirror was opened since the last loss was counted.
    was_open: bool,
}

struct OpenMirror {
    store: Arc<dyn OrderedStore>,
    /// The mirror has the rows up to this key. It is complete with [`STAMP`].
    filled_to: Bytes,
}

impl MirroredIndex {
    /// The node reports `fault` while it goes without the `ssd`.
    pub fn new(
        primary: Box<dyn IndexEngine>,
        ssd: Box<dyn IndexEngine>,
        fault: Fault,
        drive: Drive,
        entropy: &Arc<dyn Entropy>,
    ) -> Self {
        let mirror = Arc::new(Mirror {
            ssd: ssd.into(),
            drive,
            entropy: Arc::clone(entropy),
            fault,
            is_faulty: AtomicBool::new(false),
            upkeep: Mutex::default(),
            primary: Mutex::default(),
            open: Mutex::default(),
        });
        Self { primary, mirror }
    }
}

impl IndexEngine for MirroredIndex {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let (primary, mirror) = (self.primary.open()?, Arc::clone(&self.mirror));
        let stamp = primary.view().get(STAMP)?;
        let mut upkeep = lock(&self.mirror.upkeep);
        *lock(&mirror.primary) = Some(Arc::clone(&primary));
        upkeep.was_open = mirror.open_on_ssd(stamp).is_some();
        Ok(Arc::new(MirroredStore { primary, mirror }))
    }

    fn open_copy(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        self.primary.open_copy()
    }

    fn discard(&self) -> Result<(), StoreError> {
        self.primary.discard()
    }

    fn tend(&self, now: Duration) -> Option<Duration> {
        let mirror = &self.mirror;
        let mut upkeep = lock(&mirror.upkeep);
        if lock(&mirror.primary).is_none() {
            return Some(CHECK_EVERY);
        }
        let progress = match mirror.filled_to() {
            None if std::mem::take(&mut upkeep.was_open) => {
                // Each return copies the whole index, so an SSD that keeps failing returns ever later.
                upkeep.losses.note_fault(now);
                return Some(upkeep.losses.pause());
            }
            None => mirror.open_on_ssd(None).map(|()| upkeep.was_open = true),
            Some(key) if key != STAMP => mirror.fill(),
            Some(_) => {
                mirror.call(|ssd| ssd.check_present());
                // A store on a full SSD keeps its commits in memory, and only a persist reports that.
                mirror.with_store(|store| store.persist());
                None
            }
        };
        Some(progress.map_or(CHECK_EVERY, |()| FILL_PAUSE))
    }

    fn fault(&self) -> Option<Fault> {
        let is_faulty = self.mirror.is_faulty.load(Ordering::Relaxed);
        is_faulty.then(|| self.mirror.fault.clone())
    }
}

impl Mirror {
    fn filled_to(&self) -> Option<Bytes> {
        Some(lock(&self.open).as_ref()?.filled_to.clone())
    }

    /// Begins a call to the SSD. The receiver is disconnected if no thread can be started.
    fn begin<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn IndexEngine) -> T + Send + 'static,
    ) -> mpsc::Receiver<T> {
        let (ssd, (done, outcome)) = (Arc::clone(&self.ssd), mpsc::channel());
        let job = move || {
            let result = work(ssd.as_ref());
            drop(ssd);
            let _gone = done.send(result);
        };
        match self.drive {
            Drive::Inline => job(),
            Drive::Threads => drop(SSD_THREADS.send(job)),
        }
        outcome
    }

    /// Calls the SSD, and gives up the mirror unless the call succeeds in time.
    fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn IndexEngine) -> Result<T, StoreError> + Send + 'static,
    ) -> Option<T> {
        let error = match self.begin(work).recv_timeout(PATIENCE) {
            Ok(Ok(result)) => return Some(result),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it does not respond".to_owned(),
        };
        if !self.is_faulty.swap(true, Ordering::Relaxed) {
            tracing::error!(
                dir = self.fault.part,
                error,
                "going on without --index-dir, with the index in the data directory"
            );
        }
        self.close();
        None
    }

    /// Like [`Mirror::call`], with the store of an open mirror.
    fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn OrderedStore) -> Result<T, StoreError> + Send + 'static,
    ) -> Option<T> {
        let store = Arc::clone(&lock(&self.open).as_ref()?.store);
        self.call(move |_| work(store.as_ref()))
    }

    /// Ends the use of the mirror. The receiver tells when its store is closed.
    fn close(&self) -> Option<mpsc::Receiver<()>> {
        let open = lock(&self.open).take()?;
        Some(self.begin(move |_| drop(open)))
    }

    /// Opens the mirror, and empties it unless it has this `stamp`.
    fn open_on_ssd(&self, stamp: Option<Bytes>) -> Option<()> {
        // A call that still hangs could change the files of the new mirror.
        if Arc::strong_count(&self.ssd) > 1 {
            return None;
        }
        let (store, kept) = self.call(move |ssd| {
            ssd.check_present()?;
            let is_current = |view: &dyn View| view.get(STAMP).is_ok_and(|found| found == stamp);
            match ssd.open() {
                Ok(store) if stamp.is_some() && is_current(store.view().as_ref()) => {
                    return Ok((store, STAMP));
                }
                // A copy of the data directory names the same mirror, and may have it open.
                Err(error @ StoreError::Inaccessible(_)) => return Err(error),
                outdated => drop(outdated),
            }
            ssd.discard()?;
            Ok((ssd.open()?, &[][..]))
        })?;
        let (_between_commits, filled_to) = (lock(&self.primary), Bytes::new());
        *lock(&self.open) = Some(OpenMirror { store, filled_to });
        self.advance(Bytes::from_static(kept))
    }

    /// Notes that the open mirror has the rows up to this key.
    fn advance(&self, filled_to: Bytes) -> Option<()> {
        let mut open = lock(&self.open);
        let open = open.as_mut()?;
        if filled_to == STAMP && self.is_faulty.swap(false, Ordering::Relaxed) {
            tracing::warn!(
                dir = self.fault.part,
                "--index-dir has a complete mirror of an index again"
            );
        }
        open.filled_to = filled_to;
        Some(())
    }

    /// Copies the next rows to the mirror.
    fn fill(&self) -> Option<()> {
        let primary = lock(&self.primary);
        let (view, after) = (primary.as_ref()?.view(), self.filled_to()?);
        let mut batch = Batch::default();
        let rows = view.scan(Bound::Excluded(&after[..]), Bound::Unbounded);
        for row in rows.take(FILL_ROWS) {
            let (key, value) = row.ok()?;
            batch.put(key.to_vec(), value);
        }
        let last = batch.changes.keys().nth(FILL_ROWS - 1).cloned();
        self.with_store(move |store| store.commit(&batch))?;
        if last.is_none() {
            self.with_store(|store| store.persist())?;
        }
        self.advance(last.map_or(Bytes::from_static(STAMP), Bytes::from))
    }
}

struct MirroredStore {
    primary: Arc<dyn OrderedStore>,
    mirror: Arc<Mirror>,
}

impl OrderedStore for MirroredStore {
    fn view(&self) -> Box<dyn View> {
        let (primary, mirror) = (self.primary.view(), Arc::clone(&self.mirror));
        Box::new(MirroredView { primary, mirror })
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        let (mirror, mut batch) = (&self.mirror, batch.clone());
        let stamp = Bytes::copy_from_slice(&mirror.entropy.next_u64().to_be_bytes());
        // A batch that clears the index deletes the stamp too.
        let row = batch.changes.entry(STAMP.to_vec());
        row.or_insert(Change::Put(stamp));
        let _in_order = lock(&mirror.primary);
        self.primary.commit(&batch)?;
        let filled_to = mirror.filled_to().unwrap_or_default();
        batch.changes.retain(|key, _| key[..] <= filled_to[..]);
        if !batch.changes.is_empty() {
            mirror.with_store(move |store| store.commit(&batch));
        }
        Ok(())
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.primary.persist()?;
        self.mirror.with_store(|store| store.persist());
        Ok(())
    }

    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        self.primary.tables()
    }
}

impl Drop for MirroredStore {
    fn drop(&mut self) {
        let _not_tended = lock(&self.mirror.upkeep);
        *lock(&self.mirror.primary) = None;
        if let Some(closed) = self.mirror.close() {
            let _ = closed.recv_timeout(PATIENCE);
        }
    }
}

struct MirroredView {
    primary: Box<dyn View>,
    mirror: Arc<Mirror>,
}

impl MirroredView {
    /// Reads from the mirror, if it has exactly the commits that this view shows.
    fn on_ssd<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn View) -> Result<T, StoreError> + Send + 'static,
    ) -> Option<T> {
        self.mirror.filled_to().filter(|key| key == STAMP)?;
        let stamp = self.primary.get(STAMP).ok()??;
        self.mirror.with_store(move |store| {
            let view = store.view();
            let is_current = view.get(STAMP)? == Some(stamp);
            is_current.then(|| read(view.as_ref())).transpose()
        })?
    }
}

impl View for MirroredView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let owned = key.to_vec();
        let found = self.on_ssd(move |view| view.get(&owned));
        found.map_or_else(|| self.primary.get(key), Ok)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let owned = [from, to].map(|bound| bound.map(<[u8]>::to_vec));
        let rows: Option<Vec<Row>> = self.on_ssd(move |view| {
            let [from, to] = owned.each_ref().map(|one| one.as_ref().map(Vec::as_slice));
            view.scan(from, to).take(SCAN_ROWS).collect()
        });
        match rows {
            Some(rows) if rows.len() < SCAN_ROWS => Box::new(rows.into_iter().map(Ok)),
            _ => self.primary.scan(from, to),
        }
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.primary.scan_back(from, to)
    }
}

//! The engine of the product, made of log-structured merge trees without a journal.
//!
//! ```text
//! commit ──> write buffers ──flush──> tables ──merge──> fewer tables
//!                              └──> checkpoint: the state after a crash
//! ```
//!
//! The users of this engine have a log of their own (the Raft log or the segments). The log is
//! durable before the commit, and after a restart they replay it from the state of the store. A
//! journal here would write all data twice. A process that is killed therefore loses the commits
//! after the last checkpoint. Each persist makes a checkpoint, and one is also made every few
//! seconds.
//!
//! During a [shortage](cairn_world::is_shortage), persists fail and commits stay in memory. The store
//! catches up by itself afterwards.
//!
//! A store holds the lock of its directory until the store *and* all of its views are dropped.

mod attempts;
mod blobs;
mod checkpoint;
mod conversion;
mod engine;
mod files;
mod flushing;
mod foreign;
mod import;
mod linked;
mod merges;
mod readers;
mod reclaiming;
mod rewriting;
mod saved;
mod slow_scans;
mod tree_files;
mod trees;
mod waste;

pub use self::import::FormerStore;
pub use self::linked::link_store;

use self::engine::Engine;
use self::flushing::keep_flushed;
use self::reclaiming::keep_reclaiming;
use self::saved::SavedView;
use self::slow_scans::TimedScan;
use crate::{
    Batch, OldFiles, OrderedStore, RewritePace, Row, Scan, See, StoreError, StoreImage,
    StoredTable, View,
};
use bytes::Bytes;
use cairn_world::ErrorMessage;
use lsm_tree::{AbstractTree, KvPair, SeqNo};
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

/// The lock on this file shows that a store is open.
const LOCK: &str = "lock";

/// The memory of a store, and the rows that have a tree of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LsmSettings {
    /// Size of the block cache in bytes.
    pub cache_bytes: u64,
    /// Size of one write buffer in bytes, at least 64 KiB. The separate tree has buffers of half this size. All
    /// buffers together take at most [`LsmSettings::WRITE_BUFFERS`] times as much.
    pub write_buffer_bytes: u64,
    /// Number of tables whose files stay open.
    pub open_tables: usize,
    /// The first byte of the keys that go to a separate tree. It suits large rows, because that
    /// tree keeps its values in blob files, which merges do not copy. The choice is fixed when the
    /// store is created.
    pub apart: Option<u8>,
    /// The most merges of one tree that run at the same time. Only large trees use several.
    pub merge_threads: usize,
}

impl LsmSettings {
    /// The memory of all write buffers of a store, in multiples of `write_buffer_bytes`. Commits wait when it is used up.
    pub const WRITE_BUFFERS: u64 = 3;
}

impl Default for LsmSettings {
    fn default() -> Self {
        Self {
            cache_bytes: 64 << 20,
            write_buffer_bytes: 16 << 20,
            open_tables: 900,
            apart: None,
            merge_threads: 1,
        }
    }
}

/// A store in a directory.
#[derive(Clone)]
pub struct LsmStore(Arc<Open>);

/// An engine and its background threads.
struct Open {
    engine: Arc<Engine>,
    /// Wakes the thread that flushes. All threads end when it is dropped.
    full: Option<SyncSender<()>>,
    /// The thread that reclaims space ends when this is dropped.
    reclaiming: Option<SyncSender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl std::fmt::Debug for LsmStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LsmStore").finish_non_exhaustive()
    }
}

impl LsmStore {
    /// Opens the store in `path` at the state of its last checkpoint. Creates the store if there is
    /// none.
    ///
    /// # Errors
    /// If the store is open already, is damaged, or belongs to another engine or other settings, or
    /// if the file system fails.
    pub fn open(path: impl AsRef<Path>, settings: LsmSettings) -> Result<Self, StoreError> {
        let engine = Arc::new(Engine::open(path.as_ref(), &settings)?);
        let (full, flushes) = sync_channel(1);
        let (reclaiming, closed) = sync_channel(0);
        let mut open = Open {
            engine,
            full: Some(full),
            reclaiming: Some(reclaiming),
            threads: Vec::new(),
        };
        open.start("cairn-flush", move |engine| keep_flushed(engine, &flushes))?;
        open.start("cairn-reclaim", move |engine| {
            keep_reclaiming(engine, &closed);
        })?;
        // A crash can leave tables that still have to be merged.
        open.wake();
        Ok(Self(Arc::new(open)))
    }

    /// Whether there is a store in `path` that is not open, and has no open view.
    #[must_use]
    pub fn is_closed(path: &Path) -> bool {
        std::fs::File::open(path.join(LOCK)).is_ok_and(|lock| lock.try_lock().is_ok())
    }
}

impl Open {
    fn start(
        &mut self,
        name: &str,
        work: impl FnOnce(&Engine) + Send + 'static,
    ) -> Result<(), StoreError> {
        let engine = self.engine.clone();
        let thread = std::thread::Builder::new().name(name.to_owned());
        // A limit on threads is a shortage. Its own error number also means that a lock is taken, which is no shortage.
        let shortage = |error| {
            let text = format!("no thread can be started: {error}");
            let cause = std::io::Error::from(cairn_world::Errno::NOMEM);
            StoreError::Inaccessible(ErrorMessage::caused_by(&cause, text))
        };
        let started = thread.spawn(move || work(&engine)).map_err(shortage)?;
        self.threads.push(started);
        Ok(())
    }

    fn wake(&self) {
        if let Some(full) = &self.full {
            // If a signal is already pending, it covers this one too.
            let _ = full.try_send(());
        }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.engine.close();
        self.full = None;
        self.reclaiming = None;
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl OrderedStore for LsmStore {
    fn view(&self) -> Box<dyn View> {
        Box::new(LsmView {
            now: self.0.engine.readers.enter(),
            open: self.0.clone(),
        })
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        batch.check()?;
        if !batch.changes.is_empty() && self.0.engine.commit(batch)? {
            self.0.wake();
        }
        Ok(())
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.0.engine.save()?;
        // This removes the replaced files whose last view has ended since the last merge.
        self.0.engine.settle(Ok(()))?;
        self.0.wake();
        Ok(())
    }

    fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        let tables = self.0.engine.saved()?;
        self.0.wake();
        let open = self.0.clone();
        Ok(Box::new(SavedView { tables, open }))
    }

    fn rewrite(&self, pace: &Arc<RewritePace>) -> Result<OldFiles, StoreError> {
        let old = self.0.engine.rewrite(pace);
        self.0.wake();
        old
    }

    fn export(&self) -> Result<StoreImage, StoreError> {
        let saved = self.0.engine.saved_checkpoint()?;
        self.0.wake();
        let tables = saved.tables;
        let open = self.0.clone();
        Ok(StoreImage {
            record: saved.record.into(),
            tables: tables.stored(),
            view: Box::new(SavedView { tables, open }),
        })
    }

    fn tables(&self) -> Vec<Arc<dyn StoredTable>> {
        saved::SavedTables::of(&self.0.engine.trees).stored()
    }
}

/// The commits before one point in time.
struct LsmView {
    now: SeqNo,
    open: Arc<Open>,
}

impl Drop for LsmView {
    fn drop(&mut self) {
        self.open.engine.readers.leave(self.now);
    }
}

impl LsmView {
    /// The part of a range in each tree, in the order of the keys.
    fn ranges(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = TimedScan<'_>> + use<'_> {
        let parts = self.open.engine.trees.parts(from, to);
        parts
            .into_iter()
            .map(|(tree, part)| tree.scan(part, self.now))
    }
}

impl View for LsmView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if key.is_empty() || key.len() > crate::KEY_LEN_MAX {
            return Ok(None);
        }
        let value = self.open.engine.trees.of(key).lsm.get(key, self.now)?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(self.ranges(from, to).flatten().map(row))
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        see: &mut See<'_>,
    ) -> Result<(), StoreError> {
        for pair in self.ranges(from, to).flatten() {
            let (key, value) = pair?;
            if see(&key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(self.ranges(from, to).rev().flat_map(Iterator::rev).map(row))
    }
}

fn row(pair: lsm_tree::Result<KvPair>) -> Result<Row, StoreError> {
    let (key, value) = pair?;
    Ok(copied(&key, &value))
}

/// Copies a row. A slice of the engine's memory would keep the whole block alive.
fn copied(key: &[u8], value: &[u8]) -> Row {
    (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))
}

impl From<lsm_tree::Error> for StoreError {
    fn from(error: lsm_tree::Error) -> Self {
        match error {
            // lsm-tree reads at offsets that it found in its files, so an invalid offset means
            // damage.
            lsm_tree::Error::Io(error) if error.kind() != std::io::ErrorKind::InvalidInput => {
                // lsm-tree creates files through tempfile, whose errors have their number only in their text.
                let message = ErrorMessage::parse(error.to_string());
                match error.into() {
                    Self::Failed(_) => Self::Failed(message),
                    Self::Inaccessible(_) => Self::Inaccessible(message),
                }
            }
            error => Self::Failed(ErrorMessage::of(&error)),
        }
    }
}

#[cfg(test)]
mod tests;

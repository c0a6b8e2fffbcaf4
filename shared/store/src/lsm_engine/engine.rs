//! Several trees with a common sequence of commits, and their flushes, checkpoints and merges.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Duration;

use cairn_world::{ErrorMessage, ignore_poison, is_shortage, lock};
use lsm_tree::{AbstractTree, InternalValue, SequenceNumberCounter, ValueType};

use super::blobs::StoredBlob;
use super::checkpoint::{self, Checkpoint, SavedCheckpoint};
use super::merges::MergeSizes;
use super::readers::Readers;
use super::saved::SavedTables;
use super::trees::{self, Tree, Trees, ValueLayout};
use super::{LOCK, LsmSettings, conversion, files, foreign};
use crate::access::{self, named};
use crate::{Batch, Change, StoreError};

/// Number of flushes between two checkpoints. Merged tables stay on the disk until the next
/// checkpoint.
const FLUSHES_MAX: u32 = 8;

/// The pause after a commit of `len` bytes, if merges are behind and commits would stop after `runs_left` more flushes.
///
/// Merges that are far behind need many seconds to catch up, and requests would time out during such a stop. So the rate is
/// halved with each of the last flushes before it, down to 2 MB/s.
pub(super) fn pause_for_merges(len: u64, runs_left: usize) -> Duration {
    const SLOWED_RUNS: usize = 8;
    const PAUSE_MAX: Duration = Duration::from_secs(1);
    match runs_left {
        1..=SLOWED_RUNS => (Duration::from_micros(len) / (1 << runs_left)).min(PAUSE_MAX),
        _ => Duration::ZERO,
    }
}

pub(super) struct Engine {
    pub(super) home: PathBuf,
    pub(super) sizes: MergeSizes,
    pub(super) trees: Trees,
    pub(super) readers: Readers,
    /// The next sequence number. A commit takes one for all of its rows, and a tree takes one for
    /// each of its versions.
    next: SequenceNumberCounter,
    state: Mutex<CommitState>,
    /// Signals that commits can continue.
    can_continue: Condvar,
    /// Held while tables are written. It counts the flushes since the last checkpoint.
    flushes: Mutex<u32>,
    /// Set when the store closes. The merge in progress is the last one.
    closing: AtomicBool,
    /// The lock against other processes.
    _lock: File,
}

/// The state that a commit locks.
#[derive(Default)]
struct CommitState {
    /// Whether some commits are not in the last checkpoint.
    unsaved: bool,
    /// Whether a checkpoint of the sealed buffers is being made. No other buffer may be sealed
    /// until it ends.
    saving: bool,
    /// Whether commits must wait.
    must_wait: bool,
    /// The fewest flushes that a tree has left before commits wait for a merge. It is 0 before the first flush.
    runs_left: usize,
    /// The error after which the store accepts no more commits.
    failed: Option<StoreError>,
    /// Whether the last flush or checkpoint has met a shortage.
    is_short: bool,
}

impl CommitState {
    fn check(&self) -> Result<(), StoreError> {
        self.failed.clone().map_or(Ok(()), Err)
    }
}

/// Converts an error of lsm-tree. Its errors do not name the inaccessible file, so this function
/// looks for the first file that cannot be read.
pub(super) fn explained(home: &Path, error: impl Into<StoreError>) -> StoreError {
    match error.into() {
        StoreError::Inaccessible(why) if !is_shortage(&why) => {
            let file = access::first_refused(home);
            StoreError::Inaccessible(file.map_or(why, |error| ErrorMessage::of(&error)))
        }
        other => other,
    }
}

impl Engine {
    /// Opens the trees in `home` at the state of the last checkpoint.
    pub(super) fn open(home: &Path, settings: &LsmSettings) -> Result<Self, StoreError> {
        files::create_dir(home)?;
        let lock = home.join(LOCK);
        let lock = File::create(&lock).map_err(|error| named(&lock, &error))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                StoreError::Inaccessible("the store is open already".into())
            }
            TryLockError::Error(error) => error.into(),
        })?;
        let saved = Checkpoint::read(home)?;
        let layout = match &saved {
            Some(checkpoint) => trees::layout(settings, checkpoint)?,
            None => ValueLayout::InBlobFiles,
        };
        let names = trees::names(settings, layout);
        match &saved {
            Some(checkpoint) => checkpoint.restore(home)?,
            None => checkpoint::begin(home, &names)?,
        }
        checkpoint::make_dirs(home, &names)?;
        for name in &names {
            foreign::hide(&home.join(name))?;
        }
        let next = SequenceNumberCounter::new(saved.as_ref().map_or(0, |saved| saved.next));
        let trees = Trees::open(home, settings, layout, &next);
        let mut trees = trees.map_err(|error| explained(home, error))?;
        if saved.is_none() {
            Checkpoint::save(home, &trees, next.get())?;
        }
        conversion::convert(home, settings, &mut trees, &next)?;
        let readers = Readers::default();
        readers.publish(next.get());
        Ok(Self {
            home: home.to_owned(),
            sizes: MergeSizes::new(settings.merge_threads),
            trees,
            readers,
            next,
            state: Mutex::default(),
            can_continue: Condvar::new(),
            flushes: Mutex::default(),
            closing: AtomicBool::new(false),
            _lock: lock,
        })
    }

    /// Applies a batch. Returns whether a write buffer should be flushed now.
    pub(super) fn commit(&self, batch: &Batch) -> Result<bool, StoreError> {
        let mut state = self.begin_commit()?;
        let (full, len) = self.write(&mut state, batch);
        let pause = pause_for_merges(len, state.runs_left);
        drop(state);
        std::thread::sleep(pause);
        Ok(full)
    }

    /// Commits those values again that the tree still reads from these blobs. No view sees a change. Returns whether a write
    /// buffer should be flushed now.
    pub(super) fn commit_again(
        &self,
        tree: &Tree,
        blobs: &[StoredBlob],
    ) -> Result<bool, StoreError> {
        let mut state = self.begin_commit()?;
        let mut batch = Batch::default();
        for blob in blobs {
            if tree.points_to(blob)? {
                batch.put(blob.key.to_vec(), blob.value.clone());
            }
        }
        Ok(self.write(&mut state, &batch).0)
    }

    fn begin_commit(&self) -> Result<MutexGuard<'_, CommitState>, StoreError> {
        let waits = |state: &mut CommitState| {
            state.must_wait && state.failed.is_none() && !self.is_closing()
        };
        let state = self.can_continue.wait_while(lock(&self.state), waits);
        let state = ignore_poison(state);
        state.check()?;
        Ok(state)
    }

    /// Returns whether a write buffer is full, and the bytes that the batch has added to the buffers.
    fn write(&self, state: &mut CommitState, batch: &Batch) -> (bool, u64) {
        state.unsaved = true;
        let number = self.next.next();
        let (mut full, mut active_len, mut len_before) = (false, 0, 0);
        for tree in self.trees.all() {
            // Buffers are sealed only under the lock of the state, so this buffer stays the active one.
            let buffer = tree.lsm.active_memtable();
            len_before += buffer.size();
            let mut count = 0;
            for (key, change) in &batch.changes {
                if !std::ptr::eq(self.trees.of(key), tree) {
                    continue;
                }
                let key = key.as_slice();
                buffer.insert(match change {
                    Change::Put(value) => InternalValue::from_components(
                        key,
                        value.as_ref(),
                        number,
                        ValueType::Value,
                    ),
                    Change::Delete => InternalValue::new_tombstone(key, number),
                });
                count += 1;
            }
            tree.changes.fetch_add(count, Ordering::Relaxed);
            full |= count > 0 && buffer.size() >= tree.buffer;
            active_len += buffer.size();
        }
        self.readers.publish(number + 1);
        if full && !state.saving {
            self.seal(|tree| tree.lsm.active_memtable().size() >= tree.buffer);
        }
        let may_be_backlogged = full || self.trees.are_buffers_exhausted(active_len);
        state.must_wait = may_be_backlogged && self.is_backlogged(state);
        (full, active_len - len_before)
    }

    /// Seals write buffers. Later commits go to new ones.
    fn seal(&self, which: impl Fn(&Tree) -> bool) {
        for tree in self.trees.all().filter(|tree| which(tree)) {
            if let Some(marker) = self.trees.end_marker(tree)
                && !tree.lsm.active_memtable().is_empty()
            {
                tree.lsm.insert(marker.as_slice(), "", self.next.next());
            }
            if let Some(sealed) = tree.lsm.rotate_memtable() {
                tree.sealed_len.fetch_add(sealed.size(), Ordering::Relaxed);
            }
        }
    }

    fn is_backlogged(&self, state: &CommitState) -> bool {
        let active = self.trees.all().map(|tree| tree.lsm.active_memtable());
        let active_len = active.map(|buffer| buffer.size()).sum();
        // Without a flush in progress nothing would end the wait. The next commit then seals the full buffers.
        let is_flushing = state.saving || self.trees.sealed_len() > 0;
        let lacks_memory = is_flushing && self.trees.are_buffers_exhausted(active_len);
        // Nobody knows when a shortage ends, and only deletions may end it. So commits stay in memory. The log of the
        // caller cannot grow either, which bounds them.
        let is_short = state.is_short || self.trees.all().any(|tree| tree.stuck().is_some());
        !is_short && (lacks_memory || self.runs_left() == 0)
    }

    fn runs_left(&self) -> usize {
        self.trees.all().map(Tree::runs_left).min().unwrap_or(0)
    }

    /// Writes the sealed buffers to tables, and sometimes makes a checkpoint.
    pub(super) fn flush(&self) -> Result<(), StoreError> {
        let mut flushes = lock(&self.flushes);
        if *flushes >= FLUSHES_MAX {
            return self.save_alone(&mut flushes);
        }
        *flushes += 1;
        self.settle_flush(self.write_tables())
    }

    /// Whether the last checkpoint lacks commits or merges.
    pub(super) fn is_unsaved(&self) -> bool {
        lock(&self.state).unsaved
    }

    /// Makes all commits so far durable.
    pub(super) fn save(&self) -> Result<(), StoreError> {
        self.save_alone(&mut lock(&self.flushes))
    }

    /// Like [`Engine::save`], and returns the tables of the checkpoint.
    pub(super) fn saved(&self) -> Result<SavedTables, StoreError> {
        let mut flushes = lock(&self.flushes);
        self.save_alone(&mut flushes)?;
        // Later commits are in write buffers, which no other thread can flush while `flushes` is locked.
        Ok(SavedTables::of(&self.trees))
    }

    /// Makes a checkpoint even if no commit is missing in the last one, and returns it.
    pub(super) fn saved_checkpoint(&self) -> Result<SavedCheckpoint, StoreError> {
        self.checkpoint(&mut lock(&self.flushes))
    }

    /// Makes a checkpoint if the last one is outdated.
    fn save_alone(&self, flushes: &mut u32) -> Result<(), StoreError> {
        let state = lock(&self.state);
        if !state.unsaved {
            return state.check();
        }
        drop(state);
        self.checkpoint(flushes).map(drop)
    }

    /// Makes a checkpoint. The caller holds the lock of `flushes`, so no other flush can run.
    fn checkpoint(&self, flushes: &mut u32) -> Result<SavedCheckpoint, StoreError> {
        if lock(&self.state).is_short {
            // Every attempt would seal another small buffer, and reads search all of them.
            self.settle_flush(self.write_tables())?;
        }
        let next = {
            let mut state = lock(&self.state);
            state.check()?;
            state.unsaved = false;
            state.saving = true;
            self.seal(|_| true);
            self.next.get()
        };
        let saved = self
            .write_tables()
            .and_then(|()| Ok(Checkpoint::save(&self.home, &self.trees, next)?));
        *flushes = 0;
        lock(&self.state).saving = false;
        self.settle_flush(saved)
    }

    /// Like [`Engine::settle`], after a flush or a checkpoint.
    fn settle_flush<T>(&self, done: Result<T, StoreError>) -> Result<T, StoreError> {
        let mut state = lock(&self.state);
        state.is_short = done.as_ref().is_err_and(|error| is_shortage(error));
        state.unsaved |= done.is_err();
        drop(state);
        self.settle(done)
    }

    /// Prevents flushes and checkpoints until the caller drops the result.
    #[cfg(test)]
    pub(super) fn hold_flushes(&self) -> impl Drop + '_ {
        lock(&self.flushes)
    }

    fn write_tables(&self) -> Result<(), StoreError> {
        for tree in self.trees.all() {
            if let Some(shortage) = tree.stuck() {
                return Err(shortage);
            }
            let flushed = tree.flush(self.readers.oldest());
            flushed.map_err(|error| explained(&self.home, error))?;
        }
        Ok(())
    }

    /// Notes that the last checkpoint keeps tables that were replaced. The next one follows within seconds.
    pub(super) fn note_merged(&self) {
        lock(&self.state).unsaved = true;
    }

    /// Starts no more merges.
    pub(super) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
        // A move of values may wait for a merge.
        let _state = lock(&self.state);
        self.can_continue.notify_all();
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    /// Called after the tables have changed. Commits can continue, and buffers that no view needs
    /// are dropped.
    pub(super) fn settle<T>(&self, done: Result<T, StoreError>) -> Result<T, StoreError> {
        let mut state = lock(&self.state);
        if let Err(error) = &done
            && !is_shortage(error)
        {
            state.failed.get_or_insert_with(|| error.clone());
        }
        // No commit is in progress, so the newest version of each tree becomes visible and older
        // ones can be dropped.
        self.readers.publish(self.next.get());
        state.must_wait = self.is_backlogged(&state);
        state.runs_left = self.runs_left();
        drop(state);
        self.can_continue.notify_all();
        for tree in self.trees.all() {
            let dir = &tree.lsm.tree_config().path;
            let mut versions = tree.lsm.get_version_history_lock();
            // Files that it could not remove are removed when the store is opened again.
            let _ = versions.maintenance(dir, self.readers.oldest());
        }
        done
    }
}

//! Several trees with a common sequence of commits, and their flushes, checkpoints and merges.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use cairn_world::{ignore_poison, is_shortage, lock};
use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, SequenceNumberCounter};

use super::checkpoint::{self, Checkpoint};
use super::readers::Readers;
use super::saved::SavedTables;
use super::trees::{self, Tree, Trees};
use super::{LOCK, LsmSettings, files};
use crate::access::{self, named};
use crate::{Batch, Change, StoreError};

/// Number of flushes between two checkpoints. Merged tables stay on the disk until the next
/// checkpoint.
const FLUSHES_MAX: u32 = 8;

pub(super) struct Engine {
    home: PathBuf,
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
fn explained(home: &Path, error: impl Into<StoreError>) -> StoreError {
    match error.into() {
        StoreError::Inaccessible(why) if !is_shortage(&why) => {
            let file = access::first_refused(home);
            StoreError::Inaccessible(file.map_or(why, |error| error.to_string()))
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
                StoreError::Inaccessible("the store is open already".to_owned())
            }
            TryLockError::Error(error) => error.into(),
        })?;
        let names = trees::names(settings);
        let saved = Checkpoint::read(home)?;
        let next = match &saved {
            None => {
                checkpoint::begin(home, &names)?;
                0
            }
            Some(checkpoint) if checkpoint.names().eq(&names) => {
                checkpoint.restore(home)?;
                checkpoint.next
            }
            Some(checkpoint) => {
                let found: Vec<&str> = checkpoint.names().collect();
                let found = found.join(", ");
                return Err(StoreError::Failed(format!(
                    "the settings do not match the trees of the store: {found}"
                )));
            }
        };
        checkpoint::make_dirs(home, &names)?;
        let next = SequenceNumberCounter::new(next);
        let trees = Trees::open(home, settings, &next).map_err(|error| explained(home, error))?;
        if saved.is_none() {
            Checkpoint::save(home, &trees, next.get())?;
        }
        let readers = Readers::default();
        readers.publish(next.get());
        Ok(Self {
            home: home.to_owned(),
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
        let waits = |state: &mut CommitState| state.must_wait && state.failed.is_none();
        let state = self.can_continue.wait_while(lock(&self.state), waits);
        let mut state = ignore_poison(state);
        state.check()?;
        state.unsaved = true;
        let number = self.next.next();
        let mut full = false;
        for (key, change) in &batch.changes {
            let tree = self.trees.of(key);
            let (_, filled) = match change {
                Change::Put(value) => tree.lsm.insert(key.as_slice(), value.as_ref(), number),
                Change::Delete => tree.lsm.remove(key.as_slice(), number),
            };
            full |= filled >= tree.buffer;
        }
        self.readers.publish(number + 1);
        if full && !state.saving {
            self.seal(|tree| tree.lsm.active_memtable().size() >= tree.buffer);
        }
        state.must_wait = full && self.is_backlogged(&state);
        Ok(full)
    }

    /// Seals write buffers. Later commits go to new ones.
    fn seal(&self, which: impl Fn(&Tree) -> bool) {
        for tree in self.trees.all().filter(|tree| which(tree)) {
            tree.lsm.rotate_memtable();
        }
    }

    fn is_backlogged(&self, state: &CommitState) -> bool {
        let overfull = |tree: &Tree| tree.lsm.active_memtable().size() >= 2 * tree.buffer;
        let must_wait = |tree: &Tree| tree.is_backlogged() || state.saving && overfull(tree);
        // Nobody knows when a shortage ends, and only deletions may end it. So commits stay in memory. The log of the
        // caller cannot grow either, which bounds them.
        let is_short = state.is_short || self.trees.all().any(|tree| tree.stuck().is_some());
        !is_short && self.trees.all().any(must_wait)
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

    /// Makes a checkpoint. The caller holds the lock of `flushes`, so no other flush can run.
    fn save_alone(&self, flushes: &mut u32) -> Result<(), StoreError> {
        if lock(&self.state).is_short {
            // Every attempt would seal another small buffer, and reads search all of them.
            self.settle_flush(self.write_tables())?;
        }
        let next = {
            let mut state = lock(&self.state);
            state.check()?;
            if !state.unsaved {
                return Ok(());
            }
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
    fn settle_flush(&self, done: Result<(), StoreError>) -> Result<(), StoreError> {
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

    /// Merges the tables of a tree until no merge is due.
    pub(super) fn merge(&self, tree: &Tree) -> Result<(), StoreError> {
        while !self.closing.load(Ordering::Relaxed) {
            let mut merged = false;
            for table_len in self.trees.merged_table_lens {
                merged = self.merge_once(tree, table_len)?;
                if merged {
                    break;
                }
            }
            if !merged {
                break;
            }
        }
        Ok(())
    }

    /// Carries out one merge to tables of `table_len` bytes. Returns false if none is due.
    pub(super) fn merge_once(&self, tree: &Tree, table_len: u64) -> Result<bool, StoreError> {
        let before = tree.lsm.current_version().id();
        let strategy = Arc::new(Leveled::default().with_table_target_size(table_len));
        let merged = tree.merge_with(|lsm| lsm.compact(strategy, self.readers.oldest()));
        self.settle(merged.map_err(|error| explained(&self.home, error)))?;
        Ok(tree.lsm.current_version().id() != before)
    }

    /// Merges all tables of a tree into new ones in its last level.
    pub(super) fn merge_all(&self, tree: &Tree) -> Result<(), StoreError> {
        let [table_len, ..] = self.trees.merged_table_lens;
        let merged = tree.merge_with(|lsm| lsm.major_compact(table_len, self.readers.oldest()));
        self.settle(merged.map_err(|error| explained(&self.home, error)))
    }

    /// Makes a checkpoint even if no commit is missing in the last one, because the tables have
    /// changed.
    pub(super) fn save_again(&self) -> Result<(), StoreError> {
        lock(&self.state).unsaved = true;
        self.save()
    }

    /// The paths of a table: in its tree and in the last checkpoint.
    pub(super) fn table_files(&self, tree: &Tree, table: u64) -> [PathBuf; 2] {
        checkpoint::table_files(&self.home, &tree.name, table)
    }

    /// Starts no more merges.
    pub(super) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    /// Called after the tables have changed. Commits can continue, and buffers that no view needs
    /// are dropped.
    fn settle(&self, done: Result<(), StoreError>) -> Result<(), StoreError> {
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

//! Writes all tables of a store again, without the values that were replaced or removed.
//!
//! Merges drop such values only where they happen to pass. A value in the last level can stay for
//! years, because nothing overlaps with its table.
//!
//! lsm-tree cannot merge a chosen range of keys, so one merge must write the whole last level. In a large tree that takes
//! hours. Its rows therefore move down level by level, while new tables are merged in the levels that they have left.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_world::lock;
use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, MoveDown, PullDown, Verdict};
use lsm_tree::{AbstractTree, Table};

use super::engine::{Engine, explained};
use super::files;
use super::tree_files::{BLOBS, TABLES, TreeVersion};
use super::trees::Tree;
use crate::{OldFiles, RewritePace, StoreError};

/// How long old views may stay open before the attempt is given up, in steps of [`TICK`].
const TICKS: u32 = 3_000;
const TICK: Duration = Duration::from_millis(10);
/// The last level of lsm-tree.
const LAST_LEVEL: u8 = 6;
/// During a long merge, this many flushed tables are merged at a time.
const FLUSHES_PER_MERGE: usize = 8;
/// A long merge pauses after this many bytes.
const PAUSE_EVERY: u64 = 1 << 20;

thread_local! {
    /// The filter for the merge that this thread is about to begin.
    static NEXT_FILTER: RefCell<Option<PaceFilter>> = const { RefCell::new(None) };
}

/// Slows down or ends a merge. It keeps every row.
#[derive(Default)]
struct PaceFilter {
    pace: Option<Arc<RewritePace>>,
    /// The mean length of a row on the disk.
    row_len: u64,
    written: u64,
}

impl CompactionFilter for PaceFilter {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if let Some(pace) = &self.pace {
            self.written += self.row_len;
            if self.written >= PAUSE_EVERY {
                pace.pause_after(std::mem::take(&mut self.written))?;
            }
        }
        Ok(Verdict::Keep)
    }
}

/// Gives each merge its [`PaceFilter`], which is the only code of the caller that lsm-tree runs during a merge.
pub(super) struct PaceFilters;

impl Factory for PaceFilters {
    fn name(&self) -> &'static str {
        "pace"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(NEXT_FILTER.take().unwrap_or_default())
    }
}

impl Engine {
    /// Writes all tables again, and the blob files that have dead values. Commits and reads go on during this time. Returns
    /// the old files that views still use.
    pub(super) fn rewrite(&self, pace: &Arc<RewritePace>) -> Result<OldFiles, StoreError> {
        let mut old = Vec::new();
        for tree in self.trees.all() {
            self.rewrite_tables(tree, pace)?;
            self.rewrite_blob_files(tree, pace)?;
            // The last checkpoint still keeps the old tables.
            self.save()?;
            old.extend(tree.replaced_files()?);
        }
        Ok(OldFiles(old))
    }

    fn rewrite_tables(&self, tree: &Tree, pace: &Arc<RewritePace>) -> Result<(), StoreError> {
        self.wait_for_readers()?;
        self.save()?;
        if tree.tables_len() <= self.sizes.whole_max {
            return self.merge_all(tree);
        }
        let _merging = lock(&tree.merging);
        tree.is_rewriting.store(true, Ordering::Relaxed);
        let merged = (0..LAST_LEVEL).try_for_each(|level| self.empty_level(tree, level, pace));
        tree.is_rewriting.store(false, Ordering::Relaxed);
        merged
    }

    /// The tables must have been rewritten, because only merges find out which values are dead.
    fn rewrite_blob_files(&self, tree: &Tree, pace: &Arc<RewritePace>) -> Result<(), StoreError> {
        let mut emptied = BTreeSet::new();
        for usage in self.live_blob_files(tree)? {
            if usage.bytes.dead > 0 {
                self.move_values(tree, &usage.file)?;
                emptied.insert(usage.file.id());
                let paused = pace.pause_after(usage.bytes.live());
                paused.map_err(|error| StoreError::Inaccessible(error.to_string().into()))?;
            }
        }
        if !emptied.is_empty() {
            self.rewrite_tables(tree, pace)?;
        }
        let left = self.live_blob_files(tree)?;
        if left.iter().any(|usage| emptied.contains(&usage.file.id())) {
            let why = "a blob file with deleted values is still in use";
            return Err(StoreError::Inaccessible(why.into()));
        }
        Ok(())
    }

    /// Moves the rows of a level to the next level. The caller holds the lock of the tree's merges.
    fn empty_level(
        &self,
        tree: &Tree,
        level: u8,
        pace: &Arc<RewritePace>,
    ) -> Result<(), StoreError> {
        let is_empty = |level: u8| tree.lsm.level_table_count(level.into()) == Some(0);
        let next = level + 1;
        if next < LAST_LEVEL && is_empty(level) {
            return Ok(());
        }
        let first_table = tree.lsm.next_table_id();
        let mut finished = BTreeSet::new();
        // The tables of level 0 overlap, and only a merge into the last level drops tombstones.
        let merged = if level > 0 && next < LAST_LEVEL && is_empty(next) {
            let strategy = Arc::new(MoveDown(level, next));
            tree.lsm.compact(strategy, self.readers.oldest())
        } else if level < 2 {
            // New tables have no level to go to, so this merge must be quick.
            self.pull_down(tree, level)
        } else {
            self.pull_down_slowly(tree, level, pace, &mut finished)
        };
        if merged.is_err() {
            let _flushing = tree.lsm.get_flush_lock();
            tree.remove_unfinished(first_table, finished);
        }
        if merged.is_err() && pace.is_cancelled() {
            return Err(StoreError::Inaccessible("the rewrite was cancelled".into()));
        }
        self.note_merged();
        self.settle(merged.map_err(|error| explained(&self.home, error)))
    }

    fn pull_down(&self, tree: &Tree, level: u8) -> lsm_tree::Result<()> {
        let strategy = Arc::new(PullDown(level, level + 1));
        tree.lsm.compact(strategy, self.readers.oldest())
    }

    /// Merges a level into the next level, and merges new tables in the levels above meanwhile. Adds to `finished` the tables
    /// that those merges may have replaced.
    fn pull_down_slowly(
        &self,
        tree: &Tree,
        level: u8,
        pace: &Arc<RewritePace>,
        finished: &mut BTreeSet<u64>,
    ) -> lsm_tree::Result<()> {
        let filter = PaceFilter {
            pace: Some(pace.clone()),
            row_len: (tree.tables_len()).div_ceil(tree.lsm.approximate_len().max(1) as u64),
            written: 0,
        };
        let merge = move || {
            NEXT_FILTER.set(Some(filter));
            self.pull_down(tree, level)
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("cairn-rewrite".to_owned());
            // A limit on threads is a shortage.
            let shortage = |_| std::io::Error::from(cairn_world::Errno::NOMEM);
            let long = thread.spawn_scoped(scope, merge).map_err(shortage)?;
            while !long.is_finished() {
                std::thread::sleep(TICK);
                for upper in (0..level - 1).filter(|upper| self.is_level_full(tree, *upper)) {
                    finished.extend(tree.lsm.current_version().iter_tables().map(Table::id));
                    let merged = self.pull_down(tree, upper).map_err(StoreError::from);
                    self.note_merged();
                    // The store has failed, or a shortage would end the long merge too.
                    if let Err(error) = self.settle(merged) {
                        tracing::warn!(%error, "new tables could not be merged");
                        pace.cancel();
                    }
                }
            }
            long.join().unwrap_or(Err(lsm_tree::Error::Unrecoverable))
        })
    }

    fn is_level_full(&self, tree: &Tree, level: u8) -> bool {
        let version = tree.lsm.current_version();
        let tables = version.level(level.into());
        tables.is_some_and(|tables| match level {
            0 => tables.table_count() >= FLUSHES_PER_MERGE,
            _ => tables.size() > self.sizes.table_max << (3 * (level - 1)),
        })
    }

    /// Waits for the views that may still need replaced values.
    fn wait_for_readers(&self) -> Result<(), StoreError> {
        let now = self.readers.enter();
        self.readers.leave(now);
        for _ in 0..TICKS {
            if self.readers.oldest() >= now {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
        let why = "an old view is still open".to_owned();
        Err(StoreError::Inaccessible(why.into()))
    }
}

impl Tree {
    /// The files in the folders of the tree that are no longer part of the tree.
    fn replaced_files(&self) -> Result<Vec<PathBuf>, StoreError> {
        // The files of a merge or flush in progress are not part of the tree yet.
        let _merging = lock(&self.merging);
        let _flushing = self.lsm.get_flush_lock();
        let (dir, version) = (&self.lsm.tree_config().path, TreeVersion::of(self));
        let in_tree = version.files().map(|file| dir.join(file.name().in_tree()));
        let in_tree: BTreeSet<PathBuf> = in_tree.collect();
        let mut found = files::list(&dir.join(TABLES))?;
        if dir.join(BLOBS).exists() {
            found.extend(files::list(&dir.join(BLOBS))?);
        }
        found.retain(|path| {
            let name = path.file_name().and_then(|name| name.to_str());
            name.is_some_and(|name| name.parse::<u64>().is_ok()) && !in_tree.contains(path)
        });
        Ok(found)
    }
}

//! Merges, with tables and threads that follow the size of the tree.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lsm_tree::compaction::{Leveled, PullDown};
use lsm_tree::{AbstractTree, AnyTree, SeqNo};

use super::engine::{Engine, explained};
use super::trees::{Tree, ValueLayout};
use crate::StoreError;

/// The tables of a tree become longer when it would have more than this many.
const TABLES_WANTED: u64 = 2_048;
/// The fewest and the most flushed tables that are merged at a time.
const FLUSHES_PER_MERGE: (u8, u8) = (4, 12);
/// The last level of lsm-tree.
const LAST_LEVEL: usize = 6;

/// The sizes in bytes by which merges are planned.
#[derive(Clone, Copy, Debug)]
pub(super) struct MergeSizes {
    /// The tables of a small tree. They are short, because lsm-tree syncs the last table of a merge while all reads and
    /// commits of the tree wait.
    pub(super) table_min: u64,
    pub(super) table_max: u64,
    /// The largest tree that is merged as a whole. No other merge can run meanwhile, and it needs room for a copy.
    pub(super) whole_max: u64,
    /// A tree gets one more thread for each such part.
    pub(super) per_thread: u64,
    pub(super) threads_max: usize,
}

impl MergeSizes {
    pub(super) fn new(threads_max: usize) -> Self {
        Self {
            table_min: 8 << 20,
            table_max: 64 << 20,
            whole_max: 512 << 20,
            per_thread: 4 << 30,
            threads_max,
        }
    }

    /// The length of the tables that merges write.
    pub(super) fn table_len(self, layout: ValueLayout, tree_len: u64) -> u64 {
        // A merge costs by the row, and a row with a pointer is much shorter.
        let shortest = match layout {
            ValueLayout::InTables => self.table_min,
            ValueLayout::InBlobFiles => self.table_min / 8,
        };
        let wanted = (tree_len / TABLES_WANTED).next_power_of_two();
        wanted.clamp(shortest, self.table_max)
    }

    /// The number of flushed tables that start a merge. Each such merge writes the whole next level again, so a large tree
    /// collects more of them. A small tree is cheap to merge, and its reads search fewer tables.
    pub(super) fn flushes_per_merge(self, layout: ValueLayout, tree_len: u64) -> u8 {
        let (fewest, most) = FLUSHES_PER_MERGE;
        let tables = tree_len / self.table_len(layout, tree_len);
        u8::try_from(tables / 4).unwrap_or(most).clamp(fewest, most)
    }

    pub(super) fn threads(self, tree_len: u64) -> usize {
        let more = usize::try_from(tree_len / self.per_thread).unwrap_or(usize::MAX);
        1 + more.min(self.threads_max.saturating_sub(1))
    }
}

impl Engine {
    fn table_len(&self, tree: &Tree) -> u64 {
        self.sizes.table_len(tree.layout, tree.tables_len())
    }

    /// Carries out a merge.
    fn merge_by(
        &self,
        tree: &Tree,
        merge: impl FnOnce(&AnyTree, SeqNo) -> lsm_tree::Result<()>,
    ) -> Result<(), StoreError> {
        let before = tree.lsm.current_version().id();
        let merged = tree.merge_with(|lsm| merge(lsm, self.readers.oldest()));
        self.settle(merged.map_err(|error| explained(&self.home, error)))?;
        if tree.lsm.current_version().id() != before {
            self.note_merged();
        }
        Ok(())
    }

    /// Merges the tables of a tree until no merge is due.
    pub(super) fn merge(&self, tree: &Tree) -> Result<(), StoreError> {
        let strategy = || {
            let flushes = self.sizes.flushes_per_merge(tree.layout, tree.tables_len());
            Leveled::default().with_l0_threshold(flushes)
        };
        while !self.is_closing() && self.merge_once(tree, &strategy())? {}
        Ok(())
    }

    /// Carries out the next merge of a strategy on each thread. Returns false if none is due.
    ///
    /// lsm-tree merges a table only if it overlaps with at most 50 times the length that it writes. The level of a longer
    /// table would never shrink, and commits would finally wait forever. So longer lengths are tried too.
    fn merge_once(&self, tree: &Tree, strategy: &Leveled) -> Result<bool, StoreError> {
        let version = tree.lsm.current_version().id();
        let threads = self.sizes.threads(tree.tables_len());
        let mut table_len = self.table_len(tree);
        // Even the longest tables of a sparse level can overlap with too many.
        while table_len <= 8 * self.sizes.table_max {
            let strategy = Arc::new(strategy.clone().with_table_target_size(table_len));
            self.merge_by(tree, |lsm, oldest| {
                in_parallel(lsm, version, &strategy, oldest, threads)
            })?;
            if tree.lsm.current_version().id() != version {
                return Ok(true);
            }
            table_len *= 2;
        }
        Ok(false)
    }

    /// Merges all tables of a tree into new ones in its last level.
    pub(super) fn merge_all(&self, tree: &Tree) -> Result<(), StoreError> {
        let table_len = self.table_len(tree);
        // Other merges wait until this one has ended, so new tables pile up.
        tree.is_rewriting.store(true, Ordering::Relaxed);
        let merged = self.merge_by(tree, |lsm, oldest| lsm.major_compact(table_len, oldest));
        tree.is_rewriting.store(false, Ordering::Relaxed);
        merged
    }

    /// Pushes nearly all rows to the last level in small merges, so that deletions meet what they delete. Tables that
    /// overlap with no others stay as they are.
    pub(super) fn merge_down(&self, tree: &Tree) -> Result<(), StoreError> {
        for level in 0..LAST_LEVEL {
            let tables = |level| tree.lsm.level_table_count(level).unwrap_or(0);
            // New tables keep arriving, and each of them takes a turn too. So do those of the first level below the flushes.
            for _ in 0..2 * (tables(level) + usize::from(FLUSHES_PER_MERGE.1)) {
                self.merge(tree)?;
                let first = (1..LAST_LEVEL).find(|level| tables(*level) > 0);
                let depth = level.saturating_sub(first.unwrap_or(LAST_LEVEL));
                if self.is_closing()
                    || tables(level) == 0
                    || !self.merge_once(tree, &emptying(depth))?
                {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Drops the blob files to which no table points. lsm-tree does that at the end of the merge after the one that has
    /// dropped the last pointer. Level 1 is empty unless all levels are in use, so this merge reads little or nothing.
    pub(super) fn drop_dead_blobs(&self, tree: &Tree) -> Result<(), StoreError> {
        self.merge_by(tree, |lsm, oldest| {
            lsm.compact(Arc::new(PullDown(1, 1)), oldest)
        })
    }
}

/// A strategy that allows one table in the first level that is in use, none in the level that lies `depth` below it, and
/// any number in the others. Strategies of one's own cannot be written, because lsm-tree does not export their types.
fn emptying(depth: usize) -> Leveled {
    let room = |level: usize| match level {
        0 => 1.0,
        _ if level == depth => 1e-3,
        _ => 1e9,
    };
    let ratios = (0..LAST_LEVEL).map(|level| room(level + 1) / room(level));
    Leveled::default()
        .with_l0_threshold(1)
        .with_level_ratio_policy(ratios.collect())
}

/// Lets each thread carry out one merge, if the tree still has this version. lsm-tree gives them different tables.
fn in_parallel(
    lsm: &AnyTree,
    version: u64,
    strategy: &Arc<Leveled>,
    oldest: SeqNo,
    threads: usize,
) -> lsm_tree::Result<()> {
    // A late thread must not replace new tables, because they would count as unfinished if another one fails.
    let merge = || {
        if lsm.current_version().id() == version {
            lsm.compact(strategy.clone(), oldest)
        } else {
            Ok(())
        }
    };
    std::thread::scope(|scope| {
        let start = |_| std::thread::Builder::new().spawn_scoped(scope, merge).ok();
        let others: Vec<_> = (1..threads).filter_map(start).collect();
        let mut merged = merge();
        for other in others {
            merged = merged.and(other.join().unwrap_or(Err(lsm_tree::Error::Unrecoverable)));
        }
        merged
    })
}

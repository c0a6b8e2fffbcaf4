//! Gives back the space of rows that were replaced or removed.
//!
//! lsm-tree plans merges by bytes alone, and a deletion has few. So a thread estimates the waste of each tree after enough
//! changes, and merges it if that is worthwhile. It then commits the live values of wasteful or tiny blob files again, which
//! moves them to a new file. A busy tree tolerates more waste, because much of what it would copy is about to be replaced.
//!
//! A tree is also merged when [scans lose time](super::slow_scans) on deleted rows. lsm-tree cannot merge a single range, so
//! the lost time must be in proportion to the size of the tree.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use cairn_world::{Clock as _, is_shortage};
use lsm_tree::{AbstractTree, BlobFile};

use super::engine::Engine;
use super::trees::{Tree, ValueLayout};
use super::waste::BlobUsage;
use super::{blobs, files};
use crate::StoreError;

/// The pause between two rounds.
const ROUND_EVERY: Duration = Duration::from_secs(10);
/// A tree with more changes between two rounds is busy.
const BUSY_FROM: u64 = 2_000;
/// Less waste is not worth a merge.
const WASTE_MIN: u64 = 256 << 10;
/// The free bytes that are left for flushes. Without them not even deletions could be saved.
const ROOM_MIN: u64 = 16 << 20;
/// The bytes of values after which a round ends.
const MOVED_PER_ROUND: u64 = 256 << 20;
/// Values in one commit. Other commits wait for it.
const MOVED_PER_COMMIT: usize = 64;
/// Blob files below an eighth of a write buffer are united when there are this many.
const TINY_FILES_MAX: usize = 64;
/// Each millisecond that scans have lost justifies a merge of this many bytes.
const MERGED_PER_LOST_MILLI: u64 = 1 << 20;
/// The pause after such a merge, as a multiple of its duration.
const PAUSE_PER_MERGE: u32 = 10;

/// The thresholds of a round, in percent.
#[derive(Clone, Copy)]
struct Thresholds {
    /// The share of the rows that must have changed since the last estimate.
    changes: u64,
    /// The waste from which on a tree is merged.
    tree: u64,
    /// The waste from which on a blob file is emptied.
    blob_file: u64,
}

impl Thresholds {
    fn of(layout: ValueLayout, is_busy: bool) -> Self {
        // Merges are cheap if they copy no values.
        let tree = match layout {
            ValueLayout::InTables => 20,
            ValueLayout::InBlobFiles => 5,
        };
        if is_busy {
            Self {
                changes: 25,
                tree: tree + 25,
                blob_file: 66,
            }
        } else {
            Self {
                changes: 2,
                tree,
                blob_file: 15,
            }
        }
    }
}

/// What the rounds of one tree remember.
#[derive(Default)]
pub(super) struct TreeReclaimer {
    /// The changes of the tree at the end of the last round.
    changes: u64,
    /// The same at the last estimate.
    estimated: Option<u64>,
    /// The same at the last estimate while the tree was not busy.
    estimated_at_rest: Option<u64>,
    /// The blob files whose values were moved. They stay until merges have dropped the old pointers.
    emptied: BTreeSet<u64>,
    /// The time that scans have lost since the last merge for their sake, and when the next such merge may begin.
    lost_by_scans: Duration,
    paused_until: Duration,
    has_warned: bool,
}

/// Runs until the sender of `closed` is dropped.
pub(super) fn keep_reclaiming(engine: &Engine, closed: &Receiver<()>) {
    let mut reclaimers: Vec<_> = engine
        .trees
        .all()
        .map(|_| TreeReclaimer::default())
        .collect();
    while closed.recv_timeout(ROUND_EVERY) == Err(RecvTimeoutError::Timeout) {
        for (tree, reclaimer) in engine.trees.all().zip(&mut reclaimers) {
            match reclaimer.round(engine, tree) {
                Ok(()) => reclaimer.has_warned = false,
                Err(error) if is_shortage(&error) || reclaimer.has_warned => {}
                Err(error) => {
                    tracing::warn!(%error, "the space of deleted rows cannot be reclaimed");
                    reclaimer.has_warned = true;
                }
            }
        }
    }
}

impl TreeReclaimer {
    pub(super) fn round(&mut self, engine: &Engine, tree: &Tree) -> Result<(), StoreError> {
        let is_busy = tree.changes.load(Ordering::Relaxed) - self.changes > BUSY_FROM;
        let done = self.merge_if_wasteful(engine, tree, is_busy);
        let done = done.and_then(|()| self.merge_for_scans(engine, tree));
        let done = done.and_then(|()| self.empty_blob_files(engine, tree, is_busy));
        self.changes = tree.changes.load(Ordering::Relaxed);
        done
    }

    fn merge_for_scans(&mut self, engine: &Engine, tree: &Tree) -> Result<(), StoreError> {
        self.lost_by_scans += tree.time_lost_by_scans()?;
        let clock = &tree.slow_scans.clock;
        let began = clock.monotonic();
        let is_worthwhile =
            self.lost_by_scans > Duration::from_millis(tree.tables_len() / MERGED_PER_LOST_MILLI);
        if is_worthwhile && began >= self.paused_until && engine.drop_dead_rows(tree, u64::MAX)? {
            let ended = clock.monotonic();
            self.paused_until = ended + ended.saturating_sub(began) * PAUSE_PER_MERGE;
            self.lost_by_scans = Duration::ZERO;
        }
        Ok(())
    }

    fn merge_if_wasteful(
        &mut self,
        engine: &Engine,
        tree: &Tree,
        is_busy: bool,
    ) -> Result<(), StoreError> {
        let thresholds = Thresholds::of(tree.layout, is_busy);
        let changes = tree.changes.load(Ordering::Relaxed);
        let last = if is_busy {
            self.estimated
        } else {
            self.estimated_at_rest
        };
        let rows = tree.lsm.approximate_len() as u64;
        if last.is_some_and(|last| (changes - last) * 100 <= rows * thresholds.changes) {
            return Ok(());
        }
        let waste = tree.estimate_waste()?;
        if waste.dead >= WASTE_MIN
            && waste.reaches(thresholds.tree)
            && !engine.drop_dead_rows(tree, waste.live())?
        {
            return Ok(());
        }
        self.estimated = Some(changes);
        if !is_busy {
            self.estimated_at_rest = Some(changes);
        }
        Ok(())
    }

    fn empty_blob_files(
        &mut self,
        engine: &Engine,
        tree: &Tree,
        is_busy: bool,
    ) -> Result<(), StoreError> {
        let mut files = engine.live_blob_files(tree)?;
        let ids: BTreeSet<u64> = files.iter().map(|usage| usage.file.id()).collect();
        self.emptied.retain(|id| ids.contains(id));
        files.retain(|usage| !self.emptied.contains(&usage.file.id()));

        let percent = Thresholds::of(tree.layout, is_busy).blob_file;
        let is_tiny = |usage: &BlobUsage| usage.bytes.all < tree.buffer / 8;
        let unites = files.iter().filter(|usage| is_tiny(usage)).count() >= TINY_FILES_MAX;
        files.retain(|usage| usage.bytes.reaches(percent) || unites && is_tiny(usage));
        if !unites && files.iter().map(|usage| usage.bytes.dead).sum::<u64>() < WASTE_MIN {
            return Ok(());
        }
        let room = engine.spare_room() / 2;
        let mut moved = 0;
        let mut freed = 0;
        for usage in files {
            if moved >= MOVED_PER_ROUND || moved + usage.bytes.live() > room || engine.is_closing()
            {
                continue;
            }
            engine.move_values(tree, &usage.file)?;
            self.emptied.insert(usage.file.id());
            moved += usage.bytes.live();
            freed += usage.bytes.all;
        }
        // In a larger tree the old pointers count as waste, and a later estimate causes the merge.
        if freed > tree.tables_len() {
            engine.drop_dead_rows(tree, u64::MAX)?;
            engine.live_blob_files(tree)?;
        }
        Ok(())
    }
}

impl Engine {
    fn spare_room(&self) -> u64 {
        files::free_space(&self.home).saturating_sub(ROOM_MIN)
    }

    /// Merges a tree with at most `live` bytes of rows that stay. Returns false if the disk has no room for that.
    fn drop_dead_rows(&self, tree: &Tree, live: u64) -> Result<bool, StoreError> {
        if self.is_closing() {
            return Ok(false);
        }
        self.save()?;
        let len = tree.tables_len();
        let written = live.min(len);
        if self.spare_room() < written.min(self.sizes.whole_max) {
            return Ok(false);
        }
        if len <= self.sizes.whole_max {
            self.merge_all(tree)?;
        } else {
            self.merge_down(tree)?;
        }
        Ok(true)
    }

    /// Drops the blob files without live values, and returns the others.
    pub(super) fn live_blob_files(&self, tree: &Tree) -> Result<Vec<BlobUsage>, StoreError> {
        let mut files = tree.blob_usage();
        let count = files.len();
        files.retain(|usage| usage.bytes.live() > 0);
        if files.len() < count {
            self.drop_dead_blobs(tree)?;
        }
        Ok(files)
    }

    /// Moves the live values of a blob file to the write buffer.
    pub(super) fn move_values(&self, tree: &Tree, file: &BlobFile) -> Result<(), StoreError> {
        let mut live = Vec::new();
        let mut all = blobs::scan(file)?.peekable();
        while let Some(blob) = all.next() {
            let blob = blob?;
            // The commit looks again, and then finds the row in the cache.
            if tree.points_to(&blob)? {
                live.push(blob);
            }
            let is_complete = live.len() >= MOVED_PER_COMMIT || all.peek().is_none();
            if is_complete && self.commit_again(tree, &std::mem::take(&mut live))? {
                self.flush()?;
                self.merge(tree)?;
            }
        }
        Ok(())
    }
}

//! The trees of a store: one for all rows, and optionally a separate one for rows of one kind.
//!
//! A merge copies every row that it passes. The separate tree therefore keeps its values in blob
//! files, and its tables have only keys and pointers.

use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use lsm_tree::config::{
    BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry, PinningPolicy,
    RestartIntervalPolicy,
};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, KvSeparationOptions,
    SequenceNumberCounter,
};

use super::LsmSettings;
use super::checkpoint::Checkpoint;
use super::rewriting::PaceFilters;
use super::slow_scans::SlowScans;
use crate::StoreError;
use crate::bounds::{self, Span};

/// The smallest write buffer in bytes.
const BUFFER_MIN: u64 = 64 << 10;
/// Number of runs of tables that can wait for a merge. A read searches each of them.
pub(super) const RUNS_MAX: usize = 30;
/// The same while all tables are written again. lsm-tree stores the number of runs in one byte.
const RUNS_MAX_REWRITING: usize = 200;

/// Shorter values stay in the tables, because a blob and its pointer need about 60 bytes more.
const BLOB_LEN_MIN: u32 = 128;

/// Where a tree keeps its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueLayout {
    /// The main tree, and the separate tree of earlier builds.
    InTables,
    InBlobFiles,
}

/// One tree.
pub(super) struct Tree {
    /// The name of the tree and of its directory.
    pub(super) name: String,
    pub(super) lsm: AnyTree,
    pub(super) layout: ValueLayout,
    /// The number of rows that were written or removed since the store was opened.
    pub(super) changes: AtomicU64,
    /// No blob file from this number on was ever part of the tree.
    pub(super) next_blob_file: AtomicU64,
    /// Size in bytes at which the write buffer is full.
    pub(super) buffer: u64,
    /// The bytes of the sealed buffers, which wait for a flush.
    pub(super) sealed_len: AtomicU64,
    /// Whether all tables are being written again. No other merge can run then.
    pub(super) is_rewriting: AtomicBool,
    /// Held during a merge.
    pub(super) merging: Mutex<()>,
    /// The shortage that the last merge has met.
    pub(super) merge_shortage: Mutex<Option<StoreError>>,
    pub(super) slow_scans: SlowScans,
}

impl Tree {
    fn open(
        config: Config,
        name: String,
        layout: ValueLayout,
        buffer: u64,
    ) -> lsm_tree::Result<Self> {
        let tree = Self {
            name,
            lsm: tuned(config, layout).open()?,
            layout,
            changes: AtomicU64::new(0),
            next_blob_file: AtomicU64::new(0),
            buffer: buffer.max(BUFFER_MIN),
            sealed_len: AtomicU64::new(0),
            is_rewriting: AtomicBool::new(false),
            merging: Mutex::default(),
            merge_shortage: Mutex::default(),
            slow_scans: SlowScans::default(),
        };
        tree.note_blob_files();
        Ok(tree)
    }

    /// Creates the tree with blob files that replaces this one.
    pub(super) fn open_successor(
        &self,
        home: &Path,
        kind: u8,
        next: &SequenceNumberCounter,
    ) -> lsm_tree::Result<Self> {
        let name = apart_name(kind, ValueLayout::InBlobFiles);
        let old = self.lsm.tree_config();
        let config = config(&home.join(&name), next)
            .use_cache(old.cache.clone())
            .use_descriptor_table(old.descriptor_table.clone());
        Self::open(config, name, ValueLayout::InBlobFiles, self.buffer)
    }

    /// Updates `next_blob_file`.
    pub(super) fn note_blob_files(&self) {
        if let Some(last) = self.lsm.current_version().blob_files.list_ids().max() {
            self.next_blob_file.fetch_max(last + 1, Ordering::Relaxed);
        }
    }

    /// The bytes of all tables, without the blob files.
    pub(super) fn tables_len(&self) -> u64 {
        let version = self.lsm.current_version();
        version.iter_levels().map(|level| level.size()).sum()
    }

    /// How many more flushes can happen before commits wait for a merge.
    pub(super) fn runs_left(&self) -> usize {
        let runs_max = if self.is_rewriting.load(Ordering::Relaxed) {
            RUNS_MAX_REWRITING
        } else {
            RUNS_MAX
        };
        runs_max.saturating_sub(self.lsm.l0_run_count())
    }
}

/// The trees of a store. A commit can change several of them, and a view shows all.
pub(super) struct Trees {
    rows: Tree,
    apart: Option<(u8, Tree)>,
}

/// The directory of the tree for all rows.
const ROWS: &str = "rows";

/// The directory of a tree for rows of one kind.
pub(super) fn apart_name(kind: u8, layout: ValueLayout) -> String {
    match layout {
        ValueLayout::InTables => format!("kind-{kind:02x}"),
        ValueLayout::InBlobFiles => format!("values-{kind:02x}"),
    }
}

/// The names of the trees that a store with these settings has.
pub(super) fn names(settings: &LsmSettings, layout: ValueLayout) -> Vec<String> {
    let apart = settings.apart.map(|kind| apart_name(kind, layout));
    std::iter::once(ROWS.to_owned()).chain(apart).collect()
}

/// The layout of the separate tree of a checkpoint.
pub(super) fn layout(
    settings: &LsmSettings,
    checkpoint: &Checkpoint,
) -> Result<ValueLayout, StoreError> {
    let found: Vec<&str> = checkpoint.names().collect();
    let mut layouts = [ValueLayout::InBlobFiles, ValueLayout::InTables].into_iter();
    layouts
        .find(|layout| names(settings, *layout) == found)
        .ok_or_else(|| {
            let found = found.join(", ");
            StoreError::Failed(
                format!("the settings do not match the trees of the store: {found}").into(),
            )
        })
}

fn config(dir: &Path, next: &SequenceNumberCounter) -> Config {
    // `Readers` decides which rows are visible. This counter is not used for that.
    let visible = SequenceNumberCounter::new(next.get());
    Config::new(dir, next.clone(), visible)
}

impl Trees {
    /// Opens the trees in `home` and creates missing ones. `next` is the next sequence number of
    /// the store.
    pub(super) fn open(
        home: &Path,
        settings: &LsmSettings,
        layout: ValueLayout,
        next: &SequenceNumberCounter,
    ) -> lsm_tree::Result<Self> {
        let cache = Arc::new(Cache::with_capacity_bytes(settings.cache_bytes));
        let files = Arc::new(DescriptorTable::new(settings.open_tables));
        let open = |name: String, layout, buffer| {
            let config = config(&home.join(&name), next)
                .use_cache(cache.clone())
                .use_descriptor_table(Some(files.clone()));
            Tree::open(config, name, layout, buffer)
        };
        let buffer = settings.write_buffer_bytes;
        // A buffer is written and synced at once, and other syncs on the same disk wait for it. The
        // separate tree, which fills its buffers much sooner, therefore has smaller ones.
        let open_apart =
            |kind| open(apart_name(kind, layout), layout, buffer / 2).map(|tree| (kind, tree));
        Ok(Self {
            rows: open(ROWS.to_owned(), ValueLayout::InTables, buffer)?,
            apart: settings.apart.map(open_apart).transpose()?,
        })
    }

    pub(super) fn replace_apart(&mut self, kind: u8, tree: Tree) {
        self.apart = Some((kind, tree));
    }

    /// A key after all rows of the separate tree, which no view shows. Each flush writes it, so that the new table overlaps
    /// with the one before. lsm-tree never merges tables that do not, and each flush would leave a tiny one for good.
    pub(super) fn end_marker(&self, tree: &Tree) -> Option<[u8; 1]> {
        let (kind, _) = self.apart.as_ref()?;
        let after = kind.checked_add(1)?;
        (tree.layout == ValueLayout::InBlobFiles).then_some([after])
    }

    /// The bytes of all buffers that wait for a flush.
    pub(super) fn sealed_len(&self) -> u64 {
        let len = |tree: &Tree| tree.sealed_len.load(Ordering::Relaxed);
        self.all().map(len).sum()
    }

    /// Whether the write buffers of all trees have used up their memory, if the unsealed buffers have `active_len` bytes.
    pub(super) fn are_buffers_exhausted(&self, active_len: u64) -> bool {
        active_len + self.sealed_len() >= LsmSettings::WRITE_BUFFERS * self.rows.buffer
    }

    /// All trees, in the order of [`names`].
    pub(super) fn all(&self) -> impl Iterator<Item = &Tree> {
        std::iter::once(&self.rows).chain(self.apart.iter().map(|(_, tree)| tree))
    }

    /// The tree for `key`.
    pub(super) fn of(&self, key: &[u8]) -> &Tree {
        match &self.apart {
            Some((kind, tree)) if key.first() == Some(kind) => tree,
            _ => &self.rows,
        }
    }

    /// The trees with keys between two bounds, in the order of the keys, and the part of the range
    /// in each of them.
    pub(super) fn parts(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Vec<(&Tree, Span)> {
        let Some(span) = bounds::span(from, to) else {
            return Vec::new();
        };
        let Some((kind, tree)) = &self.apart else {
            return vec![(&self.rows, span)];
        };
        let (first, past) = (Bound::Included(vec![*kind]), crate::prefix_end(&[*kind]));
        let next = match &past {
            Bound::Excluded(past) => Some((
                &self.rows,
                (Bound::Included(past.clone()), Bound::Unbounded),
            )),
            _ => None,
        };
        let below = (Bound::Unbounded, Bound::Excluded(vec![*kind]));
        [Some((&self.rows, below)), Some((tree, (first, past))), next]
            .into_iter()
            .flatten()
            .filter_map(|(tree, part)| Some((tree, bounds::common(&span, part)?)))
            .collect()
    }
}

/// The settings of a tree. Filters have a low error rate at the first level, where a read searches each run. The filters
/// and indexes of the other levels are read through the cache in small parts, so that memory does not grow with the rows.
/// A table keeps its format when it moves down without a merge, so those levels all have the same format.
fn tuned(config: Config, layout: ValueLayout) -> Config {
    // `reclaiming` moves the values. lsm-tree would open all wasteful files at once, and needs room for all of them.
    let separation = KvSeparationOptions::default()
        .compression(CompressionType::None)
        .separation_threshold(BLOB_LEN_MIN)
        .age_cutoff(0.0);
    let bloom = FilterPolicyEntry::Bloom;
    config
        .with_kv_separation((layout == ValueLayout::InBlobFiles).then_some(separation))
        .with_compaction_filter_factory(Some(Arc::new(PaceFilters)))
        .index_block_pinning_policy(PinningPolicy::new([true, false]))
        .index_block_partitioning_policy(PinningPolicy::new([false, true]))
        .filter_block_partitioning_policy(PinningPolicy::new([false, true]))
        .data_block_restart_interval_policy(RestartIntervalPolicy::new([10, 16]))
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4))
        // The separate tree is asked only for rows that other rows name, so its last level needs no filters.
        .expect_point_read_hits(layout == ValueLayout::InBlobFiles)
        .filter_policy(FilterPolicy::new([
            bloom(BloomConstructionPolicy::FalsePositiveRate(0.0001)),
            bloom(BloomConstructionPolicy::BitsPerKey(10.0)),
        ]))
}

//! The trees of a store: one for all rows, and optionally a separate one for rows of one kind.
//!
//! If a tree has rows of all kinds, each of its tables spans all of them, so each merge rewrites
//! the whole next level. Rows that arrive in the order of their keys and never change need no merge
//! in a tree of their own. Their tables move to the next level unchanged.

use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use lsm_tree::config::{
    BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry,
    RestartIntervalPolicy,
};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, SequenceNumberCounter,
};

use super::LsmSettings;
use crate::StoreError;
use crate::bounds::{self, Span};

/// The smallest write buffer in bytes.
const BUFFER_MIN: u64 = 64 << 10;
/// Number of full buffers of a tree that can wait for a flush.
const SEALED_MAX: usize = 4;
/// Number of runs of tables that can wait for a merge. A read searches each of them.
pub(super) const RUNS_MAX: usize = 30;
/// The same while all tables are written again. lsm-tree stores the number of runs in one byte.
const RUNS_MAX_REWRITING: usize = 200;

/// The lengths of the tables that merges write. Merges try them in this order.
///
/// The tables are short because lsm-tree syncs the last table of a merge while all reads and
/// commits of the tree wait. But lsm-tree merges a table only if it overlaps with at most 50 times
/// this length of the next level. Tables of 64 MiB from earlier builds can overlap with more. Their
/// level would never shrink, and commits would finally wait forever. If a merge is due and none is
/// possible, the next length is tried.
const MERGED_TABLE_LENS: [u64; 4] = [8 << 20, 16 << 20, 32 << 20, 64 << 20];

/// One tree.
pub(super) struct Tree {
    /// The name of the tree and of its directory.
    pub(super) name: String,
    pub(super) lsm: AnyTree,
    /// Size in bytes at which the write buffer is full.
    pub(super) buffer: u64,
    /// Whether all tables are being written again. No other merge can run then.
    pub(super) is_rewriting: AtomicBool,
    /// Held during a merge.
    pub(super) merging: Mutex<()>,
    /// The shortage that the last merge has met.
    pub(super) merge_shortage: Mutex<Option<StoreError>>,
}

impl Tree {
    /// Whether commits should wait.
    pub(super) fn is_backlogged(&self) -> bool {
        let runs_max = if self.is_rewriting.load(Ordering::Relaxed) {
            RUNS_MAX_REWRITING
        } else {
            RUNS_MAX
        };
        self.lsm.sealed_memtable_count() >= SEALED_MAX || self.lsm.l0_run_count() >= runs_max
    }
}

/// The trees of a store. A commit can change several of them, and a view shows all.
pub(super) struct Trees {
    rows: Tree,
    apart: Option<(u8, Tree)>,
    /// The table lengths, usually [`MERGED_TABLE_LENS`].
    pub(super) merged_table_lens: [u64; 4],
}

/// The directory of the tree for all rows.
const ROWS: &str = "rows";

/// The directory of a tree for rows of one kind.
fn apart_name(kind: u8) -> String {
    format!("kind-{kind:02x}")
}

/// The names of the trees that a store with these settings has.
pub(super) fn names(settings: &LsmSettings) -> Vec<String> {
    let apart = settings.apart.map(apart_name);
    std::iter::once(ROWS.to_owned()).chain(apart).collect()
}

impl Trees {
    /// Opens the trees in `home` and creates missing ones. `next` is the next sequence number of
    /// the store.
    pub(super) fn open(
        home: &Path,
        settings: &LsmSettings,
        next: &SequenceNumberCounter,
    ) -> lsm_tree::Result<Self> {
        let cache = Arc::new(Cache::with_capacity_bytes(settings.cache_bytes));
        let files = Arc::new(DescriptorTable::new(settings.open_tables));
        let open = |name: String, buffer: u64| {
            // `Readers` decides which rows are visible. This counter is not used for that.
            let visible = SequenceNumberCounter::new(next.get());
            let config = tuned(Config::new(home.join(&name), next.clone(), visible))
                .use_cache(cache.clone())
                .use_descriptor_table(Some(files.clone()));
            Ok::<_, lsm_tree::Error>(Tree {
                name,
                lsm: config.open()?,
                buffer: buffer.max(BUFFER_MIN),
                is_rewriting: AtomicBool::new(false),
                merging: Mutex::default(),
                merge_shortage: Mutex::default(),
            })
        };
        let buffer = settings.write_buffer_bytes;
        // A buffer is written and synced at once, and other syncs on the same disk wait for it. The
        // separate tree therefore has smaller buffers. Its additional tables cost nothing, because
        // they are not merged.
        let open_apart =
            |kind| Ok::<_, lsm_tree::Error>((kind, open(apart_name(kind), buffer / 2)?));
        Ok(Self {
            rows: open(ROWS.to_owned(), buffer)?,
            apart: settings.apart.map(open_apart).transpose()?,
            merged_table_lens: MERGED_TABLE_LENS,
        })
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

/// The settings of a tree. Filters have a low error rate at the first level, where a read searches
/// each run. Only the deeper levels, with most of the rows, are compressed.
fn tuned(config: Config) -> Config {
    let bloom = FilterPolicyEntry::Bloom;
    config
        .data_block_restart_interval_policy(RestartIntervalPolicy::new([10, 16]))
        .data_block_compression_policy(CompressionPolicy::new([
            CompressionType::None,
            CompressionType::None,
            CompressionType::Lz4,
        ]))
        .filter_policy(FilterPolicy::new([
            bloom(BloomConstructionPolicy::FalsePositiveRate(0.0001)),
            bloom(BloomConstructionPolicy::BitsPerKey(10.0)),
        ]))
}

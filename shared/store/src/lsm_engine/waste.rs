//! Finds out how much of a tree belongs to rows that were replaced or removed.

use lsm_tree::blob_tree::FragmentationMap;
use lsm_tree::{AbstractTree, BlobFile, SeqNo, Table};

use super::blobs::{BlobPointer, StoredBlob};
use super::tree_files::TreeVersion;
use super::trees::Tree;
use crate::StoreError;

/// The most tables that an estimate reads.
const TABLES_SAMPLED: u64 = 32;
/// About this many rows of each are looked up.
const ROWS_SAMPLED: u64 = 256;

/// Bytes, and how many of them no view will read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WastedBytes {
    pub(super) all: u64,
    pub(super) dead: u64,
}

impl WastedBytes {
    pub(super) fn reaches(self, percent: u64) -> bool {
        self.dead > 0 && self.dead * 100 >= self.all * percent
    }

    pub(super) fn live(self) -> u64 {
        self.all.saturating_sub(self.dead)
    }
}

/// A blob file. Its values count as dead once a merge has dropped their pointers.
pub(super) struct BlobUsage {
    pub(super) file: BlobFile,
    pub(super) bytes: WastedBytes,
}

impl Tree {
    /// Whether the tree reads the value of a key from this blob.
    pub(super) fn points_to(&self, blob: &StoredBlob) -> Result<bool, StoreError> {
        let Some(newest) = self.lsm.get_internal_entry(&blob.key, SeqNo::MAX)? else {
            return Ok(false);
        };
        Ok(BlobPointer::of(&newest)? == Some(blob.place))
    }

    /// Estimates what a merge of all tables would drop, with the values to which they point. The number of tombstones would
    /// not tell, because most of them have met their rows long before they reach the last level.
    pub(super) fn estimate_waste(&self) -> Result<WastedBytes, StoreError> {
        let version = TreeVersion::of(self);
        let rows: u64 = version
            .tables()
            .map(|table| table.metadata.item_count)
            .sum();
        let step = (rows / TABLES_SAMPLED).max(1);
        let mut passed = 0;
        let mut sum = WastedBytes::default();
        for table in version.tables() {
            let before = passed / step;
            passed += table.metadata.item_count;
            let stands_for = (passed / step - before) * step;
            if stands_for > 0 {
                let mean = self.mean_row(table)?;
                sum.all += mean.all * stands_for;
                sum.dead += mean.dead * stands_for;
            }
        }
        Ok(sum)
    }

    fn mean_row(&self, table: &Table) -> Result<WastedBytes, StoreError> {
        let every = (table.metadata.item_count / ROWS_SAMPLED).max(1);
        let mut sampled = 0;
        let mut sum = WastedBytes::default();
        for (row, number) in table.scan()?.zip(0_u64..) {
            let row = row?;
            // A fixed distance could miss all of the rows that were deleted in a pattern.
            if number.wrapping_mul(0x9e37_79b9_7f4a_7c15) > u64::MAX / every {
                continue;
            }
            let blob_len = BlobPointer::of(&row)?.map_or(0, |pointer| pointer.len);
            let len = (row.key.user_key.len() + row.value.len()) as u64 + blob_len;
            let newest = self.lsm.get_internal_entry(&row.key.user_key, SeqNo::MAX)?;
            sampled += 1;
            sum.all += len;
            if newest.is_none_or(|newest| newest.key.seqno != row.key.seqno) {
                sum.dead += len;
            }
        }
        Ok(WastedBytes {
            all: sum.all / sampled.max(1),
            dead: sum.dead / sampled.max(1),
        })
    }

    /// The blob files, oldest first.
    pub(super) fn blob_usage(&self) -> Vec<BlobUsage> {
        let version = self.lsm.current_version();
        // lsm-tree shows both numbers only as sums over collections, so each file gets collections of its own.
        let mut alone = empty_like(&*version.blob_files);
        let usage = version.blob_files.iter().map(|file| {
            let mut dead = FragmentationMap::default();
            dead.extend(
                version
                    .gc_stats()
                    .get(&file.id())
                    .map(|entry| (file.id(), *entry)),
            );
            alone.insert(file.id(), file.clone());
            let bytes = WastedBytes {
                all: alone.on_disk_size(),
                dead: dead.stale_bytes(),
            };
            alone.remove(file.id());
            let file = file.clone();
            BlobUsage { file, bytes }
        });
        let mut usage: Vec<BlobUsage> = usage.collect();
        usage.sort_by_key(|usage| usage.file.id());
        usage
    }
}

/// An empty collection of a type whose name is not exported.
fn empty_like<T: Default>(_other: &T) -> T {
    T::default()
}

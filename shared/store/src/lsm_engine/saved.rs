//! A view of the tables of a checkpoint. It keeps no later commits in memory.

use std::ops::{Bound, ControlFlow, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom;
use lsm_tree::{InternalValue, SeqNo, Table, UserKey};

use super::blobs::BlobReader;
use super::tree_files::TreeVersion;
use super::trees::{Tree, Trees};
use super::{Open, copied};
use crate::bounds::Span;
use crate::{Row, Scan, See, StoreError, StoredTable, View};

/// Tables that do not overlap, in the order of their keys.
type Run = Vec<Table>;
type Item = lsm_tree::Result<InternalValue>;

/// One version of each tree. Their files stay as long as this value.
pub(super) struct SavedTables {
    trees: Vec<TreeVersion>,
    blobs: BlobReader,
}

impl SavedTables {
    /// The current tables. They have all rows of one moment only if the buffers have just been flushed.
    pub(super) fn of(trees: &Trees) -> Self {
        Self::new(trees.all().map(TreeVersion::of).collect())
    }

    pub(super) fn new(trees: Vec<TreeVersion>) -> Self {
        let blobs = BlobReader::default();
        Self { trees, blobs }
    }

    /// The files of all trees.
    pub(super) fn stored(&self) -> Vec<Arc<dyn StoredTable>> {
        let files = self.trees.iter().flat_map(TreeVersion::files);
        files.map(|file| Arc::new(file) as _).collect()
    }

    fn runs(&self, tree: &Tree) -> impl Iterator<Item = &Run> {
        let own = self.trees.iter().filter(|saved| saved.name == tree.name);
        own.flat_map(|saved| &saved.runs)
    }

    /// The value of a row if it is in a blob file. Only the last tree has such files.
    fn blob(&self, row: &InternalValue) -> Result<Option<Bytes>, StoreError> {
        match self.trees.last() {
            Some(tree) => Ok(self.blobs.read(tree, row)?),
            None => Ok(None),
        }
    }

    /// Copies a row, unless it is deleted.
    fn row(&self, item: Item) -> Result<Option<Row>, StoreError> {
        let row = item?;
        if row.is_tombstone() {
            return Ok(None);
        }
        let (key, value) = copied(&row.key.user_key, &row.value);
        Ok(Some((key, self.blob(&row)?.unwrap_or(value))))
    }
}

/// The view. Reads and scans of single rows use the cache. A visit bypasses it, like a merge.
pub(super) struct SavedView {
    pub(super) tables: SavedTables,
    pub(super) open: Arc<Open>,
}

impl SavedView {
    /// The rows of each tree between two bounds, in the order of the keys.
    fn ranges(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = impl DoubleEndedIterator<Item = Item> + use<'_>> + use<'_>
    {
        let parts = self.open.engine.trees.parts(from, to);
        parts.into_iter().map(|(tree, part)| {
            let runs = self.tables.runs(tree);
            let readers = runs.map(|run| {
                let tables = within(run, &part).into_iter();
                let part = owned(&part);
                tables.flat_map(move |table| table.range(part.clone()))
            });
            MvccStream::new(Merger::new(readers.collect()))
        })
    }
}

impl View for SavedView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if key.is_empty() || key.len() > crate::KEY_LEN_MAX {
            return Ok(None);
        }
        let hash = standard_bloom::Builder::get_hash(key);
        for run in self.tables.runs(self.open.engine.trees.of(key)) {
            let place = run.partition_point(|table| **table.metadata.key_range.max() < *key);
            let Some(table) = run.get(place) else {
                continue;
            };
            if let Some(newest) = table.get(key, SeqNo::MAX, hash)? {
                return Ok(self.tables.row(Ok(newest))?.map(|(_, value)| value));
            }
        }
        Ok(None)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        Box::new(
            self.ranges(from, to)
                .flatten()
                .filter_map(|item| self.tables.row(item).transpose()),
        )
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let ranges = self.ranges(from, to).rev();
        Box::new(
            ranges
                .flat_map(Iterator::rev)
                .filter_map(|item| self.tables.row(item).transpose()),
        )
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        see: &mut See<'_>,
    ) -> Result<(), StoreError> {
        for (tree, part) in self.open.engine.trees.parts(from, to) {
            let runs = self.tables.runs(tree);
            let readers = runs.map(|run| within(run, &part).into_iter().flat_map(read_through));
            let rows = Merger::new(readers.collect());
            if visit_newest(&self.tables, rows, borrowed(&part), see)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

fn borrowed((from, to): &Span) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (
        from.as_ref().map(Vec::as_slice),
        to.as_ref().map(Vec::as_slice),
    )
}

pub(super) fn owned((from, to): &Span) -> (Bound<UserKey>, Bound<UserKey>) {
    (
        from.as_ref().map(UserKey::from),
        to.as_ref().map(UserKey::from),
    )
}

/// The tables of a run that can have rows in `part`.
pub(super) fn within<'a>(run: &'a Run, part: &Span) -> Vec<&'a Table> {
    let bounds = borrowed(part);
    let overlaps = |table: &&Table| table.metadata.key_range.overlaps_with_bounds(&bounds);
    run.iter().filter(overlaps).collect()
}

/// All rows of a table. They are not added to the cache.
fn read_through(table: &Table) -> Box<dyn Iterator<Item = Item>> {
    match table.scan() {
        Ok(rows) => Box::new(rows),
        Err(error) => Box::new(std::iter::once(Err(error))),
    }
}

/// Calls `see` with the newest version of each row in `part`, except deleted rows.
fn visit_newest(
    tables: &SavedTables,
    rows: impl Iterator<Item = Item>,
    part: (Bound<&[u8]>, Bound<&[u8]>),
    see: &mut See<'_>,
) -> Result<ControlFlow<()>, StoreError> {
    let mut last = None;
    for row in rows {
        let row = row?;
        let key = row.key.user_key.clone();
        if last.as_ref() == Some(&key) {
            continue;
        }
        let seen = !row.is_tombstone() && RangeBounds::<[u8]>::contains(&part, &*key);
        if seen && see(&key, tables.blob(&row)?.as_deref().unwrap_or(&row.value)).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        last = Some(key);
    }
    Ok(ControlFlow::Continue(()))
}

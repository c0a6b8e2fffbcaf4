//! Counts the shards of an object on each disk, from the metadata alone.

use std::collections::{BTreeMap, BTreeSet};

use cairn_boxed::boxed;
use cairn_model::{DiskId, DomainId, limits};
use cairn_wire::metadata as wire;

use crate::chunk_reader::ChunkRow;
use crate::layout::{Layout, Run};
use crate::metadata::QueryError;
use crate::view::View;
use crate::{DataPath, tuning};

/// Where the shards of an object are.
#[derive(Clone, Debug, Default)]
pub struct ShardCensus {
    /// The number of distinct chunks.
    pub chunks: u64,
    /// Whether the count has stopped before the end of the object.
    pub is_truncated: bool,
    /// The names of the codings.
    pub codings: BTreeSet<String>,
    /// The number of shards that are recorded as missing.
    pub missing: u64,
    /// The number of shards on each disk.
    pub disks: BTreeMap<DiskId, u64>,
}

impl ShardCensus {
    /// Counts the shards of an object whose row was read in a session that is still entered.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn of_object(
        path: &DataPath,
        domain: DomainId,
        object: &wire::Object,
    ) -> Result<ShardCensus, QueryError> {
        let mut census = Self::default();
        let mut layout = Layout::new(path.pages.clone(), domain, object, 0..object.length);
        let mut chunks = Vec::new();
        while let Some(run) = layout.next().await? {
            if chunks.len() == tuning::CENSUS_CHUNKS_MAX {
                census.is_truncated = true;
                break;
            }
            if let Run::Chunk(run) = run {
                chunks.push(run.chunk);
            }
        }
        chunks.sort_unstable();
        chunks.dedup();
        let cached = path.views.get().await?;
        let view = path.views.newer_than(Some(&cached)).await?;
        for page in chunks.chunks(limits::PAGE_EXTENTS_MAX) {
            let rows = ChunkRow::fetch(&path.metadata, page.to_vec()).await?;
            for row in rows.values() {
                census.add(row, &view)?;
            }
        }
        Ok(census)
    }

    fn add(&mut self, row: &ChunkRow, view: &View) -> Result<(), QueryError> {
        let partition = view.tables.row_of(row.incarnation);
        let partition = partition.ok_or(QueryError::Protocol("a chunk has no partition"))?;
        self.chunks += 1;
        self.codings.insert(row.coding.to_string());
        for (shard, slot) in (0..).zip(&partition.slots).take(row.coding.shards()) {
            let listed = row.missing.iter().find(|one| one.shard == shard);
            match listed.map_or(Some(slot.current), |one| one.found) {
                Some(disk) => *self.disks.entry(disk).or_default() += 1,
                None => self.missing += 1,
            }
        }
        Ok(())
    }
}

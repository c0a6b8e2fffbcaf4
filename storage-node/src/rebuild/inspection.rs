//! Tells how an incarnation is stored that no chunk row names, and whether it has the bytes of its chunk.
//!
//! The coding and the cell table come from a record of this node. Only the SHA-256 of the decoded bytes proves them.

use bytes::Bytes;
use cairn_compression::FrameVerifier;
use cairn_digest::Sha256;
use cairn_erasure::CellTable;
use cairn_model::DiskId;
use cairn_rpc::{
    ChunkInspection, ReadHint, Rebuild, ShardError, ShardRead, ShardService as _, StoredForm,
};
use futures_util::future::try_join_all;

use super::sources::Sources;
use super::{Rebuilder, check, windows};
use crate::format::Shape;

/// An inspection writes to no disk, so every disk can be a source.
const NO_TARGET: DiskId = DiskId([0; 16]);

impl Rebuilder {
    pub(super) async fn inspect_one(
        &self,
        asked: ChunkInspection,
    ) -> Result<StoredForm, ShardError> {
        let shape = self.node.stored_shape(asked.disk, asked.shard).await?;
        let coding = shape.coding;
        if asked.sources.is_empty() {
            return Ok(StoredForm {
                coding,
                table_digest: None,
                frame_ends: Vec::new(),
            });
        }
        let order = Rebuild {
            chunk: asked.shard.chunk,
            incarnation: shape.incarnation,
            coding,
            chunk_len: shape.chunk_len,
            table_digest: self.own_table(&asked, shape).await?.digest(),
            shard: 0,
            disk: NO_TARGET,
            epoch: asked.epoch,
            sources: asked.sources,
            thorough: false,
        };
        check(&order).map_err(|error| ShardError::Corrupt(error.to_string()))?;
        Ok(StoredForm {
            coding,
            table_digest: Some(order.table_digest),
            frame_ends: self.verify_content(&order).await?,
        })
    }

    async fn own_table(
        &self,
        asked: &ChunkInspection,
        shape: Shape,
    ) -> Result<CellTable, ShardError> {
        let read = ShardRead {
            disk: asked.disk,
            epoch: asked.epoch,
            chunk: asked.shard.chunk,
            incarnation: shape.incarnation,
            shard: shape.shard,
            first_cell: 0,
            cells: 0,
            with_table: true,
            hint: ReadHint::default(),
        };
        let entries = self.node.read_for_repair(read).await?.cell_table;
        CellTable::new(shape.coding, shape.chunk_len, entries.unwrap_or_default())
            .map_err(|error| ShardError::Corrupt(error.to_string()))
    }

    /// Reads or reconstructs all data shards, a few stripes at a time. Returns the ends of the frames, of which a plain
    /// chunk has none. A record does not tell whether it is compressed, so both forms are tried.
    async fn verify_content(&self, order: &Rebuild) -> Result<Vec<u32>, ShardError> {
        let (data, ..) = order.coding.parts();
        let sources_of = |shard| {
            Sources::new(
                Rebuild {
                    shard,
                    ..order.clone()
                },
                false,
                self,
            )
        };
        let mut shards: Vec<Sources> = (0..data).map(sources_of).collect();
        let mut sum = Sha256::new();
        let mut frames = FrameVerifier::default();
        let mut left = usize::try_from(order.chunk_len).unwrap_or(usize::MAX);
        for window in windows(order) {
            let reads = shards.iter_mut().map(|shard| shard.cells(window.clone()));
            let read: Vec<Vec<Bytes>> = try_join_all(reads).await?;
            for stripe in 0..window.count() {
                for cell in read.iter().filter_map(|cells| cells.get(stripe)) {
                    let unpadded = cell.slice(..cell.len().min(left));
                    left -= unpadded.len();
                    frames.push(&unpadded);
                    sum.update(unpadded);
                }
            }
        }
        if sum.finish() == order.chunk.sha256.0 {
            return Ok(Vec::new());
        }
        frames.finish(&order.chunk.sha256.0).ok_or_else(|| {
            ShardError::Corrupt("the bytes do not have the SHA-256 of the chunk".to_owned())
        })
    }
}

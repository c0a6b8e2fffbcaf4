//! Encodes restored chunks, and writes their shards to the disks.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use cairn_erasure::{Stripe, StripeEncoder};
use cairn_host::Fatal;
use cairn_model::DiskId;
use cairn_rpc::{ShardError, ShardHeader, ShardService as _, ShardTrailer};
use cairn_storage_node::StorageNode;
use futures_util::future::try_join_all;
use tokio::task::JoinSet;

use super::rows::{PlacedChunk, WrittenForm};

/// The most chunks that are written at the same time. A disk commits all that are waiting with one sync.
const CHUNKS_AT_ONCE: usize = 128;
/// The most bytes of these chunks, unless a single chunk has more.
const BYTES_AT_ONCE: u64 = 32 << 20;

/// A chunk whose shards are durable.
pub(crate) type Written = (PlacedChunk, WrittenForm);

struct NewDisks {
    node: Arc<StorageNode>,
    dirs: BTreeMap<DiskId, PathBuf>,
}

/// Writes several chunks at the same time, in bounded memory.
pub(crate) struct ShardWriter {
    disks: Arc<NewDisks>,
    running: JoinSet<Result<Written, Fatal>>,
    /// The plain lengths of the running chunks.
    bytes: u64,
}

impl ShardWriter {
    /// `node` was opened with `dirs`.
    pub(crate) fn new(node: &Arc<StorageNode>, dirs: &[PathBuf]) -> Self {
        let disks = NewDisks {
            node: Arc::clone(node),
            dirs: node
                .disks()
                .into_iter()
                .filter_map(|status| Some((status.disk?, dirs.get(status.position)?.clone())))
                .collect(),
        };
        Self {
            disks: Arc::new(disks),
            running: JoinSet::new(),
            bytes: 0,
        }
    }

    /// Whether a running chunk has to end before the next one begins.
    pub(crate) fn is_full(&self) -> bool {
        self.running.len() >= CHUNKS_AT_ONCE || self.bytes >= BYTES_AT_ONCE
    }

    /// Begins to write a chunk from its stored bytes.
    pub(crate) fn begin(&mut self, chunk: PlacedChunk, stored: Bytes, frame_ends: Vec<u32>) {
        self.bytes += u64::from(chunk.former.length);
        let disks = Arc::clone(&self.disks);
        self.running.spawn(async move {
            let form = WrittenForm {
                table_digest: write(&disks, &chunk, stored).await?,
                frame_ends,
            };
            Ok((chunk, form))
        });
    }

    /// Waits until a chunk has ended. Returns `None` if none is running.
    pub(crate) async fn next_written(&mut self) -> Result<Option<Written>, Fatal> {
        let Some(ended) = self.running.join_next().await else {
            return Ok(None);
        };
        let (chunk, form) = ended.map_err(|error| Fatal::new("a chunk", error))??;
        self.bytes -= u64::from(chunk.former.length);
        Ok(Some((chunk, form)))
    }
}

/// Writes all shards of a chunk, and returns the digest of its cell table.
async fn write(disks: &NewDisks, chunk: &PlacedChunk, stored: Bytes) -> Result<[u8; 16], Fatal> {
    let fail = |error| Fatal::new("a chunk of the backup", error);
    let chunk_len = stored.len() as u64;
    let mut encoder = StripeEncoder::new(chunk.coding, chunk_len).map_err(fail)?;
    let stripes = encoder.push(stored).map_err(fail)?;
    let table = encoder.finish().map_err(fail)?;
    let writes = chunk.disks.iter().map(|(shard, disk)| {
        let header = ShardHeader {
            disk: *disk,
            // The node has no partition table to compare it with.
            epoch: 0,
            incarnation: chunk.incarnation,
            shard: *shard,
            coding: chunk.coding,
            chunk_len,
        };
        let trailer = ShardTrailer {
            chunk: chunk.id,
            cell_table: Arc::clone(table.entries()),
        };
        let written = write_shard(&disks.node, header, &stripes, trailer);
        async move {
            let written = written.await;
            let dir = || disks.dirs.get(disk).cloned().unwrap_or_default();
            written.map_err(|error| Fatal::new(dir().display(), error))
        }
    });
    try_join_all(writes).await?;
    Ok(table.digest())
}

async fn write_shard(
    node: &StorageNode,
    header: ShardHeader,
    stripes: &[Stripe],
    trailer: ShardTrailer,
) -> Result<(), ShardError> {
    let shard = usize::from(header.shard);
    let cells = stripes.iter().filter_map(|stripe| stripe.cells.get(shard));
    let cells: Vec<Bytes> = cells.cloned().collect();
    let checksums = stripes
        .iter()
        .filter_map(|stripe| stripe.checksums.get(shard));
    let checksums: Vec<u32> = checksums.copied().collect();
    let mut upload = node.prepare(header).await?;
    upload.write_cells(&cells, &checksums).await?;
    upload.finish(trailer).await.map(drop)
}

//! Writes a chunk of one stripe. It is encoded first, so that its shards can travel with their reservations.

use std::sync::Arc;

use bytes::Bytes;
use cairn_erasure::{Stripe, StripeEncoder};
use cairn_model::frame_index::FrameIndex;
use cairn_model::{ChunkId, Coding, DomainId};
use cairn_rpc::{ShardTrailer, WholeShard};
use cairn_wire::metadata as wire;

use super::{ChunkDigests, ChunkWriter, internal};
use crate::session::Entered;
use crate::{DataPath, WriteError};

/// An encoded chunk.
pub(super) struct EncodedChunk {
    coding: Coding,
    stripes: Vec<Stripe>,
    trailer: ShardTrailer,
    table_digest: Bytes,
}

impl EncodedChunk {
    fn new(coding: Coding, chunk: ChunkId, bytes: &Bytes) -> Result<Self, WriteError> {
        let mut encoder = StripeEncoder::new(coding, bytes.len() as u64).map_err(internal)?;
        let stripes = encoder.push(bytes.clone()).map_err(internal)?;
        let table = encoder.finish().map_err(internal)?;
        let cell_table = Arc::clone(table.entries());
        Ok(Self {
            coding,
            stripes,
            trailer: ShardTrailer { chunk, cell_table },
            table_digest: Bytes::copy_from_slice(&table.digest()),
        })
    }

    /// Returns a shard, unless the coding of the class has changed since the chunk was encoded.
    pub(super) fn shard(&self, coding: Coding, shard: u8) -> Option<WholeShard<'_>> {
        let [stripe] = self.stripes.as_slice() else {
            return None;
        };
        let cell = stripe.cells.get(usize::from(shard))?;
        let trailer = &self.trailer;
        (coding == self.coding).then_some(WholeShard { cell, trailer })
    }
}

/// Stores `bytes` as a chunk in `domain`, for an object of this storage class. Returns an extent of the whole chunk.
///
/// # Errors
/// Those of [`ChunkWriter::open`] and [`ChunkWriter::seal`].
pub(crate) async fn write(
    path: &Arc<DataPath>,
    session: &Entered,
    (domain, class): (DomainId, &str),
    bytes: &Bytes,
    digests: ChunkDigests,
) -> Result<wire::ExtentWrite, WriteError> {
    let length = bytes.len() as u64;
    let sha256 = digests.sha256.finish(length).await?;
    let chunk = ChunkId { domain, sha256 };
    let placement = path.views.get().await?.placement(class).for_length(length);
    let mut encoded = EncodedChunk::new(placement.coding, chunk, bytes)?;
    let plain = FrameIndex { length, ends: &[] };
    let mut writer =
        ChunkWriter::reserve(path, session, domain, class, plain, Some(&encoded)).await?;
    if writer.rule.placement.coding != encoded.coding {
        encoded = EncodedChunk::new(writer.rule.placement.coding, chunk, bytes)?;
    }
    writer.send(&encoded.stripes).await?;
    writer
        .seal_with(encoded.trailer, encoded.table_digest, digests.crc64nvme)
        .await
}

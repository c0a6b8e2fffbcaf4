//! Replaces a chunk that cannot be read by a copy from another store.
//!
//! The hash proves that the copy is right, so the step needs neither a key nor the name of an object. It heals all versions
//! that share the chunk.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::readability::ReadabilityCheck;
use cairn_data::session::Entered;
use cairn_data::{ReadError, compression, stored_chunk, writer};
use cairn_model::ChunkId;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::body::ChunkBody;
use super::transfer::Pieces;
use crate::Service;

/// What has become of the copy of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkHealing {
    /// It has replaced the damaged chunk.
    Replaced,
    /// It was dropped, because the chunk has been deleted or written again, or its class has got another coding.
    Obsolete,
}

impl Service {
    /// Returns whether known damage keeps a chunk from being read. A doubtful chunk is read to find that out. A deleted chunk
    /// does not count.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn is_chunk_unreadable(&self, chunk: ChunkId) -> Result<bool, S3Error> {
        let session = self.enter().await?;
        let check = ReadabilityCheck::begin(&self.path, &session).await?;
        let doubtful = check.doubtful(BTreeSet::from([chunk])).await;
        let Some(row) = doubtful?.remove(&chunk) else {
            return Ok(false);
        };
        match stored_chunk::read(&self.path, &session, row).await {
            Ok(_) => Ok(false),
            Err(ReadError::Lost | ReadError::Unavailable) => {
                Ok(self.stored_chunk(chunk).await?.is_some())
            }
            Err(failure @ (ReadError::Busy | ReadError::Query(_))) => Err(failure.into()),
        }
    }

    /// Replaces a chunk by its bytes, which are not compressed. The chunk keeps its storage class and its references, and is
    /// compressed again if it was.
    ///
    /// # Errors
    /// `BadDigest` if the pieces are not the chunk, and the errors of writes.
    #[boxed]
    pub async fn heal_chunk(
        &self,
        chunk: ChunkId,
        pieces: Vec<Bytes>,
    ) -> Result<ChunkHealing, S3Error> {
        let session = self.enter().await?;
        let Some(row) = self.stored_chunk(chunk).await? else {
            return Ok(ChunkHealing::Obsolete);
        };
        let length: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        if length != u64::from(row.length) {
            let message = "The copy of the chunk has another length.";
            return Err(S3Error::because(Code::BadDigest, message));
        }
        let view = self.path.views.get().await?;
        let class = view.pools.leading_class(&row);
        let body = ChunkBody::new(
            Pieces(pieces.into_iter()),
            length,
            chunk.sha256,
            &self.path.hashing,
        );
        let written =
            writer::write_chunk_for_class(&self.path, &session, chunk.domain, class, body);
        let command = Command::HealChunk(wire::HealChunk {
            chunk: Some(wire::RecodedChunk {
                domain: chunk.domain.0,
                chunk: Some(written.await?.0),
                from: row.incarnation.clone(),
            }),
        });
        let reply = session.propose(command).await?;
        if reply.number == 0 {
            return Ok(ChunkHealing::Obsolete);
        }
        if !row.frame_ends.is_empty() {
            self.compress_again(&session, chunk, class).await;
        }
        Ok(ChunkHealing::Replaced)
    }

    /// The compression job does not return to old versions. A failure here costs only space.
    async fn compress_again(&self, session: &Entered, chunk: ChunkId, class: &str) {
        let stored = self.stored_chunk(chunk).await.ok().flatten();
        let plain = stored.filter(|row| row.frame_ends.is_empty());
        if let Some(row) = plain.as_ref().and_then(ChunkRow::read)
            && let Err(error) = compression::compress(&self.path, session, &row, class).await
        {
            tracing::debug!(?chunk, %error, "a healed chunk stays uncompressed");
        }
    }
}

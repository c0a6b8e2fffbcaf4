//! Reads and writes chunks for the exchange with other sites. Unlike the chunk API, this includes encrypted ones.

use std::ops::Range;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::reader::Reader;
use cairn_data::session::Entered;
use cairn_data::{Frames, ReadError, writer};
use cairn_model::ChunkId;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use super::body::ChunkBody;
use super::rows;
use crate::Service;

/// The pieces of a chunk that have arrived.
pub(super) struct Pieces(pub(super) std::vec::IntoIter<Bytes>);

impl Frames for Pieces {
    async fn frame(&mut self) -> Result<Option<Bytes>, S3Error> {
        Ok(self.0.next())
    }
}

impl Service {
    pub(super) async fn stored_chunk(
        &self,
        chunk: ChunkId,
    ) -> Result<Option<wire::Chunk>, S3Error> {
        let answer = self
            .path
            .metadata
            .chunks(wire::GetChunks {
                chunks: vec![chunk.into()],
                ..wire::GetChunks::default()
            })
            .await;
        Ok(answer?.chunks.pop().filter(|row| row.live))
    }

    /// Returns whether a new version may refer to a chunk without writing it.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn has_stored_chunk(&self, chunk: ChunkId) -> Result<bool, S3Error> {
        let view = self.path.views.get().await?;
        Ok(self
            .stored_chunk(chunk)
            .await?
            .is_some_and(|row| rows::is_fit(&view, &row)))
    }

    /// Reads a range of a chunk as it is stored.
    ///
    /// # Errors
    /// `NoSuchKey` if there is no such chunk or range, and the errors of reads.
    #[boxed]
    pub async fn read_stored_chunk(
        &self,
        chunk: ChunkId,
        range: Range<u64>,
    ) -> Result<Bytes, S3Error> {
        let session = self.enter().await?;
        let row = self
            .stored_chunk(chunk)
            .await?
            .as_ref()
            .and_then(ChunkRow::read);
        let row = row.filter(|row| range.end <= row.length);
        let row = row.ok_or_else(|| {
            S3Error::because(
                Code::NoSuchKey,
                format!("The chunk {}.", super::HAS_BEEN_DELETED),
            )
        })?;
        let (mut reader, mut pieces) = (
            Reader::of_chunk(&self.path, session, row, range),
            Vec::new(),
        );
        // The other site has to ask again later, because an upload can still heal the chunk.
        let failed = |failure| match failure {
            ReadError::Lost => S3Error::because(Code::ServiceUnavailable, Code::DataLost.message()),
            ReadError::Unavailable | ReadError::Busy | ReadError::Query(_) => {
                S3Error::from(failure)
            }
        };
        while let Some(more) = reader.next().await.map_err(failed)? {
            pieces.extend(more);
        }
        Ok(pieces.concat().into())
    }

    /// Writes a chunk. The caller commits the extent in the same session.
    ///
    /// # Errors
    /// `BadDigest` if the pieces have another hash, and the errors of writes.
    #[boxed]
    pub async fn write_received_chunk(
        &self,
        session: &Entered,
        chunk: ChunkId,
        pieces: Vec<Bytes>,
    ) -> Result<wire::ExtentWrite, S3Error> {
        let length = pieces.iter().map(|piece| piece.len() as u64).sum();
        let body = ChunkBody::new(
            Pieces(pieces.into_iter()),
            length,
            chunk.sha256,
            &self.path.hashing,
        );
        let written = writer::write_chunk(&self.path, session, chunk.domain, body).await;
        Ok(written?.0)
    }
}

//! Writes chunks again with another coding.
//!
//! The row of a chunk is the authority on its coding, so readers of the object do not notice it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_compression::FrameVerifier;
use cairn_model::{DomainId, segments};
use cairn_wire::metadata as wire;

use crate::chunk_reader::{ChunkReader, ChunkRow};
use crate::chunk_writer::{ChunkDigests, ChunkSha256, ChunkWriter};
use crate::layout::{Layout, Run};
use crate::metadata::QueryError;
use crate::reader::Reader;
use crate::session::Entered;
use crate::view::ClassPlacement;
use crate::{DataPath, ReadError, WriteError, tuning};

/// Some consecutive chunks of an object.
#[derive(Debug)]
pub struct Chunks {
    /// Those with another coding than the wanted one, each with the offset behind it.
    pub others: Vec<(u64, ChunkRow)>,
    /// The rows of all of them.
    pub rows: Vec<wire::Chunk>,
    /// Where the chunks after them begin, or `None` at the end of the object.
    pub next: Option<u64>,
}

impl Chunks {
    /// Reads the rows of the chunks from an offset on. The chunks of the object belong to `domain`, and are to have the
    /// placement `wanted`. The rows can be used in a session that was entered before.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn after(
        path: &Arc<DataPath>,
        domain: DomainId,
        object: &wire::Object,
        offset: u64,
        wanted: ClassPlacement,
    ) -> Result<Self, QueryError> {
        let mut place = Place::at(offset.min(object.length));
        let mut ends = BTreeMap::new();
        let range = place.end..object.length;
        let mut layout = Layout::new(path.pages.clone(), domain, object, range);
        while ends.len() < tuning::CHUNK_ROWS_AHEAD
            && let Some(run) = layout.next().await?
        {
            place.pass(&run);
            if let Run::Chunk(run) = run {
                ends.entry(run.chunk).or_insert(place.end);
            }
        }
        let mut rows = Vec::new();
        if !ends.is_empty() {
            let query = wire::GetChunks {
                chunks: ends.keys().copied().map(wire::ChunkKey::from).collect(),
                ..wire::GetChunks::default()
            };
            rows = path.metadata.chunks(query).await?.chunks;
        }
        let mut others = Vec::new();
        for row in &rows {
            let row =
                ChunkRow::read(row).ok_or(QueryError::Protocol("a chunk row is malformed"))?;
            let is_other = row.coding != wanted.coding.for_length(row.length)
                || row.incarnation.pool() != wanted.pool;
            if is_other && let Some(end) = ends.get(&row.chunk) {
                others.push((*end, row));
            }
        }
        others.sort_unstable_by_key(|(end, _)| *end);
        Ok(Self {
            others,
            rows,
            next: Some(place.end).filter(|end| *end < object.length),
        })
    }
}

/// A place in an object.
struct Place {
    /// The offset behind the last run, in bytes of the object.
    end: u64,
    /// The offset behind the current encrypted body.
    body_end: u64,
    /// The stored bytes of this body that follow.
    stored: u64,
}

impl Place {
    fn at(offset: u64) -> Self {
        Self {
            end: offset,
            body_end: 0,
            stored: 0,
        }
    }

    fn pass(&mut self, run: &Run) {
        let length = match run {
            Run::Encrypted(range) => {
                self.body_end = self.end + range.wanted.end - range.wanted.start;
                self.stored = range.stored.end - range.stored.start;
                return;
            }
            Run::Inline { wanted, .. } => u64::try_from(wanted.len()).unwrap_or(u64::MAX),
            Run::Chunk(run) => run.length,
        };
        if self.stored == 0 {
            self.end += length;
        } else {
            self.stored = self.stored.saturating_sub(length);
            self.end = self.body_end - segments::body_len(self.stored);
        }
    }
}

/// Why a chunk was not written again.
#[derive(Debug, thiserror::Error)]
pub enum RecodeError {
    /// The chunk cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The chunk cannot be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The chunk, or the coding of its class, is no longer the one that was read.
    #[error("a chunk has changed while it was written again")]
    Changed,
}

/// Reads a chunk, whose row was read in the session, and writes it for a storage class. Returns the new extent and the
/// incarnation that was read.
///
/// # Errors
/// See [`RecodeError`].
#[boxed]
pub async fn write(
    path: &Arc<DataPath>,
    session: &Entered,
    row: ChunkRow,
    class: &str,
) -> Result<wire::RecodedChunk, RecodeError> {
    let domain = row.chunk.domain;
    let writer = ChunkWriter::open_stored(path, session, domain, class, row.frames()).await?;
    let mut writer = writer.for_recoding()?;
    if row.is_compressed() {
        copy_frames(ChunkReader::new(path, session, row.clone()), &mut writer).await?;
    } else {
        let mut reader = Reader::of_chunk(path, session.clone(), row.clone(), 0..row.length);
        while let Some(pieces) = reader.next().await? {
            writer.push(pieces.concat().into()).await?;
        }
    }
    Ok(seal(writer, &row).await?)
}

/// Makes the new incarnation of a chunk durable, and describes it as the replacement of the one in `row`.
pub(crate) async fn seal(
    writer: ChunkWriter,
    row: &ChunkRow,
) -> Result<wire::RecodedChunk, WriteError> {
    let digests = ChunkDigests {
        sha256: ChunkSha256::Known(row.chunk.sha256),
        crc64nvme: row.crc64nvme,
    };
    Ok(wire::RecodedChunk {
        domain: row.chunk.domain.0,
        chunk: Some(writer.seal(digests).await?),
        from: Bytes::copy_from_slice(&row.incarnation.to_bytes()),
    })
}

/// Copies a compressed chunk as it is stored, and compares its SHA-256.
async fn copy_frames(mut reader: ChunkReader, writer: &mut ChunkWriter) -> Result<(), RecodeError> {
    let row = reader.row().clone();
    let mut verifier = FrameVerifier::default();
    let mut start = 0;
    while start < row.length {
        let end = reader
            .piece_end(start, tuning::READ_STRIPES)
            .min(row.length);
        let stored = reader.read_stored(start..end).await?.concat();
        if reader.row().incarnation != row.incarnation {
            return Err(RecodeError::Changed);
        }
        verifier.push(&stored);
        writer.push(stored.into()).await?;
        start = end;
    }
    if verifier.finish(&row.chunk.sha256.0) != Some(row.frame_ends) {
        reader.report("the SHA-256 of the whole chunk does not match");
        return Err(ReadError::Unavailable.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests;

//! Writes chunks again in their compressed form.
//!
//! ```text
//!   samples ──> read and compress ──> decompress and compare the SHA-256 ──> write ──> CompressChunk
//! ```

use std::ops::Range;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_compression::{CompressedChunk, FrameEncoder, FrameError, FrameVerifier};
use cairn_model::frame_index::FrameIndex;
use cairn_model::{Coding, DomainId, limits};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::chunk_reader::ChunkRow;
use crate::chunk_writer::ChunkWriter;
use crate::layout::{Layout, Run};
use crate::metadata::QueryError;
use crate::reader::Reader;
use crate::recoding::{self, RecodeError};
use crate::session::Entered;
use crate::{DataPath, WriteError, tuning};

/// A long chunk is judged by a sample from each of this many parts.
const SAMPLES: u64 = 3;
const SAMPLE_LEN: u64 = 64 * limits::KIB;
/// A shard takes whole units of this length on its disk, with a header and a trailer of about `RECORD_OVERHEAD`.
const RECORD_UNIT: u64 = 4 * limits::KIB;
const RECORD_OVERHEAD: u64 = 192;

/// Some consecutive chunks of an object without encryption.
#[derive(Debug)]
pub struct PlainChunks {
    /// Those that are not compressed.
    pub rows: Vec<wire::Chunk>,
    /// Where the chunks after them begin, or `None` at the end of the object.
    pub next: Option<u64>,
}

impl PlainChunks {
    /// Reads the rows for about the length of one full chunk from an offset on. They can be used in a session that was
    /// entered before.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn after(
        path: &Arc<DataPath>,
        domain: DomainId,
        object: &wire::Object,
        offset: u64,
    ) -> Result<Self, QueryError> {
        let mut end = offset.min(object.length);
        let mut layout = Layout::new(path.pages.clone(), domain, object, end..object.length);
        let mut query = wire::GetChunks::default();
        while query.chunks.len() < tuning::CHUNK_ROWS_AHEAD
            && end < offset + limits::CHUNK_LEN_DEFAULT
        {
            match layout.next().await? {
                Some(Run::Chunk(run)) => {
                    end += run.length;
                    let key = run.chunk.into();
                    if !query.chunks.contains(&key) {
                        query.chunks.push(key);
                    }
                }
                Some(Run::Inline { wanted, .. }) => end += wanted.len() as u64,
                Some(Run::Encrypted(_)) | None => {
                    end = object.length;
                    break;
                }
            }
        }
        let mut rows = Vec::new();
        if !query.chunks.is_empty() {
            rows = path.metadata.chunks(query).await?.chunks;
            rows.retain(|row| row.live && row.frame_ends.is_empty());
        }
        let next = Some(end).filter(|end| *end < object.length);
        Ok(Self { rows, next })
    }
}

impl From<FrameError> for RecodeError {
    fn from(error: FrameError) -> Self {
        WriteError::Internal(error.to_string()).into()
    }
}

/// Compresses a chunk whose row was read in the session, and commits it with the coding of a class. Returns its stored
/// length, or `None` if it would gain too little.
///
/// # Errors
/// See [`RecodeError`]. It is also an error if the chunk was replaced or deleted meanwhile.
#[boxed]
pub async fn compress(
    path: &Arc<DataPath>,
    session: &Entered,
    row: &ChunkRow,
    class: &str,
) -> Result<Option<u64>, RecodeError> {
    let chunk = PlainChunk { path, session, row };
    if !chunk.is_promising().await? {
        return Ok(None);
    }
    let compressed = chunk.encode(0..row.length).await?;
    let stored = compressed.stored_len();
    if !saves_enough(on_disk(row.coding, row.length), on_disk(row.coding, stored)) {
        return Ok(None);
    }
    chunk.verify(&compressed).await?;
    let command = Command::CompressChunk(chunk.write(compressed, class).await?);
    if session
        .propose(command)
        .await
        .map_err(WriteError::from)?
        .number
        == 0
    {
        return Err(RecodeError::Changed);
    }
    Ok(Some(stored))
}

/// Less than an eighth is not worth the time that every read takes to decompress.
fn saves_enough(before: u64, after: u64) -> bool {
    after <= before - before / 8
}

fn on_disk(coding: Coding, length: u64) -> u64 {
    (coding.shard_len(length) + RECORD_OVERHEAD).next_multiple_of(RECORD_UNIT)
}

struct PlainChunk<'a> {
    path: &'a Arc<DataPath>,
    session: &'a Entered,
    row: &'a ChunkRow,
}

impl PlainChunk<'_> {
    async fn is_promising(&self) -> Result<bool, RecodeError> {
        let cells = self.row.length / SAMPLE_LEN;
        if cells < 2 * SAMPLES {
            return Ok(true);
        }
        for part in 0..SAMPLES {
            let middle = cells * (2 * part + 1) / (2 * SAMPLES) * SAMPLE_LEN;
            let sample = self.encode(middle..middle + SAMPLE_LEN).await?;
            if saves_enough(SAMPLE_LEN, sample.stored_len()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn encode(&self, range: Range<u64>) -> Result<CompressedChunk, RecodeError> {
        let mut reader = Reader::of_chunk(self.path, self.session.clone(), self.row.clone(), range);
        let mut encoder = FrameEncoder::new()?;
        while let Some(pieces) = reader.next().await? {
            for piece in pieces {
                encoder.push(&piece)?;
                // A frame takes about a millisecond, which is as long as requests should wait for this thread.
                tokio::task::yield_now().await;
            }
        }
        Ok(encoder.finish()?)
    }

    async fn verify(&self, compressed: &CompressedChunk) -> Result<(), WriteError> {
        let mut verifier = FrameVerifier::default();
        for frame in &compressed.frames {
            verifier.push(frame);
            tokio::task::yield_now().await;
        }
        if verifier.finish(&self.row.chunk.sha256.0).as_ref() == Some(&compressed.ends) {
            return Ok(());
        }
        Err(WriteError::Internal(
            "the compressed form of a chunk does not have its SHA-256".to_owned(),
        ))
    }

    async fn write(
        &self,
        compressed: CompressedChunk,
        class: &str,
    ) -> Result<wire::CompressChunk, WriteError> {
        let Self { path, session, row } = *self;
        let frames = FrameIndex {
            length: row.length,
            ends: &compressed.ends,
        };
        let writer =
            ChunkWriter::open_stored(path, session, row.chunk.domain, class, frames).await?;
        let mut writer = writer.for_recoding()?;
        for frame in compressed.frames {
            // A whole chunk must not be replaced by one that lacks shards.
            writer.require_all_disks()?;
            writer.push(frame).await?;
        }
        Ok(wire::CompressChunk {
            chunk: Some(recoding::seal(writer, row).await?),
            frame_ends: compressed.ends,
        })
    }
}

#[cfg(test)]
mod tests;

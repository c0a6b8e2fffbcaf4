//! Reads a whole chunk as its shards hold it, without parity: frames stay compressed, and ciphertext stays encrypted.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_compression::FrameVerifier;
use cairn_digest::Crc64;

use crate::chunk_reader::{ChunkReader, ChunkRow, StepContext};
use crate::session::Entered;
use crate::{DataPath, ReadError, tuning};

/// The stored bytes of a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredChunk {
    /// The bytes.
    pub bytes: Bytes,
    /// The offset behind each frame. Empty unless the chunk is compressed.
    pub frame_ends: Vec<u32>,
}

/// Reads a chunk, and verifies all of it. The row may be old: a chunk that was written again is read in its new form.
///
/// # Errors
/// See [`ReadError`].
#[boxed]
pub async fn read(
    path: &Arc<DataPath>,
    session: &Entered,
    row: ChunkRow,
) -> Result<StoredChunk, ReadError> {
    let mut reader = ChunkReader::new(path, session, row);
    for _ in 0..tuning::READ_ATTEMPTS {
        if let Some(bytes) = read_incarnation(&mut reader).await? {
            verify(&mut reader, &bytes)?;
            let frame_ends = reader.row().frame_ends.clone();
            return Ok(StoredChunk { bytes, frame_ends });
        }
    }
    Err(ReadError::Unavailable)
}

/// Returns `None` if the reader has switched to another incarnation, whose stored bytes may differ.
async fn read_incarnation(reader: &mut ChunkReader) -> Result<Option<Bytes>, ReadError> {
    let (incarnation, length) = (reader.row().incarnation, reader.row().length);
    let mut pieces = Vec::new();
    let mut start = 0;
    while start < length {
        let end = reader.piece_end(start, tuning::READ_STRIPES).min(length);
        reader.prepare(StepContext {
            read_ahead_to: Some(length),
            ..StepContext::default()
        });
        pieces.extend(reader.read_stored(start..end).await?);
        if reader.row().incarnation != incarnation {
            return Ok(None);
        }
        start = end;
    }
    Ok(Some(pieces.concat().into()))
}

/// The cell table covers only what the writer has encoded. This check also reveals a fault before the encoding.
fn verify(reader: &mut ChunkReader, bytes: &[u8]) -> Result<(), ReadError> {
    let row = reader.row();
    if !row.is_compressed() {
        let mut crc64nvme = Crc64::new();
        crc64nvme.update(bytes);
        return reader.prove_table(row.incarnation, crc64nvme.finish());
    }
    let mut verifier = FrameVerifier::default();
    verifier.push(bytes);
    if verifier.finish(&row.chunk.sha256.0).as_ref() != Some(&row.frame_ends) {
        reader.report("the SHA-256 of the whole chunk does not match");
        return Err(ReadError::Unavailable);
    }
    Ok(())
}

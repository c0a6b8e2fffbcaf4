//! Lists where the bytes of an object are, for clients that transfer only the chunks that they lack.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::Sha256;

use crate::layout::{Layout, Run};
use crate::metadata::QueryError;

/// Consecutive bytes of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// A chunk, or a range of it.
    Chunk {
        /// The name of the chunk.
        sha256: Sha256,
        /// The length of the whole chunk.
        chunk_length: u64,
        /// Where the piece begins in the chunk.
        chunk_offset: u64,
        /// The length of the piece.
        length: u64,
    },
    /// Bytes that are stored in the metadata.
    Inline(Bytes),
}

/// Returns the first pieces of a layout. The object must not be encrypted.
///
/// # Errors
/// The manifest cannot be read.
#[boxed]
pub async fn first(mut layout: Layout, limit: usize) -> Result<Vec<Piece>, QueryError> {
    let mut pieces = Vec::new();
    while pieces.len() < limit
        && let Some(run) = layout.next().await?
    {
        pieces.push(match run {
            Run::Chunk(run) => Piece::Chunk {
                sha256: run.chunk.sha256,
                chunk_length: run.chunk_length,
                chunk_offset: run.offset,
                length: run.length,
            },
            Run::Inline { bytes, wanted, .. } => Piece::Inline(bytes.slice(wanted)),
            Run::Encrypted(_) => {
                return Err(QueryError::Protocol(
                    "an object without encryption has an encrypted part",
                ));
            }
        });
    }
    Ok(pieces)
}

/// Removes the chunks from a set that are completely among the first `limit` pieces of a layout.
///
/// # Errors
/// The manifest cannot be read.
#[boxed]
pub async fn remove_contained(
    mut layout: Layout,
    limit: usize,
    chunks: &mut BTreeSet<Sha256>,
) -> Result<(), QueryError> {
    let mut left = limit;
    while left > 0
        && !chunks.is_empty()
        && let Some(run) = layout.next().await?
    {
        left -= 1;
        if let Run::Chunk(run) = run
            && run.length == run.chunk_length
        {
            chunks.remove(&run.chunk.sha256);
        }
    }
    Ok(())
}

//! Finds the lost chunks of an object by reading all of its chunks, and rebuilds a chunk from a copy of the object.
//!
//! Encryption depends only on the key, the body and the number of a segment. The bytes of a copy therefore give the same
//! ciphertext again. Other bytes give a chunk with another hash, which must not be stored: its nonces were used before.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_keys::{BodyCipher, DataKey};
use cairn_model::{ChunkId, DomainId, limits, segments};
use cairn_wire::metadata as wire;

use crate::chunk_reader::ChunkRow;
use crate::layout::{ChunkRun, Layout, Run};
use crate::metadata::QueryError;
use crate::session::Entered;
use crate::stored_form::SEGMENT_LEN;
use crate::{DataPath, ReadError, stored_chunk};

/// A chunk that cannot be rebuilt from its shards.
#[derive(Clone, Debug)]
pub struct LostChunk {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its length without compression.
    pub length: u64,
    /// The bytes of the object from which [`LostChunk::rebuild`] makes the chunk. `None` if the object uses only a part of
    /// the chunk, or if only the client has the key.
    pub range: Option<Range<u64>>,
    encryption: Option<ChunkEncryption>,
}

#[derive(Clone, Debug)]
struct ChunkEncryption {
    key: DataKey,
    body: Bytes,
    first_segment: u64,
}

impl ChunkEncryption {
    fn seal(&self, plain: &[u8]) -> Option<Bytes> {
        let cipher = BodyCipher::new(&self.key, self.body.as_ref().try_into().ok()?).ok()?;
        let mut stored = Vec::new();
        for (number, segment) in (self.first_segment..).zip(plain.chunks(SEGMENT_LEN)) {
            let start = stored.len();
            stored.resize(start + segment.len(), 0);
            let tag = cipher.seal(number, segment, stored.get_mut(start..)?);
            stored.extend_from_slice(&tag.ok()?);
        }
        Some(stored.into())
    }
}

impl LostChunk {
    /// Makes the chunk from the bytes in [`LostChunk::range`]. Returns `None` if the result has another hash.
    #[must_use]
    pub fn rebuild(&self, plain: Bytes) -> Option<Bytes> {
        let bytes = match &self.encryption {
            Some(encryption) => encryption.seal(&plain)?,
            None => plain,
        };
        (Sha256::of(&bytes) == self.chunk.sha256.0).then_some(bytes)
    }
}

/// The encrypted body in which a search is.
#[derive(Debug)]
struct EncryptedBody {
    id: Bytes,
    /// Its offset in the object.
    start: u64,
    /// The stored bytes that the search has not passed yet.
    stored: Range<u64>,
}

/// The search for the lost chunks of one object.
#[derive(Debug)]
pub struct LostChunks<'a> {
    path: &'a Arc<DataPath>,
    session: &'a Entered,
    key: Option<DataKey>,
    layout: Layout,
    /// The offset in the object behind the last run, or behind the current encrypted body.
    offset: u64,
    body: Option<EncryptedBody>,
}

impl<'a> LostChunks<'a> {
    /// Begins a search. The session keeps the chunks, and `key` is the data key of an encrypted object.
    #[must_use]
    pub fn new(
        path: &'a Arc<DataPath>,
        session: &'a Entered,
        domain: DomainId,
        object: &wire::Object,
        key: Option<DataKey>,
    ) -> Self {
        Self {
            layout: Layout::new(path.pages.clone(), domain, object, 0..object.length),
            path,
            session,
            key,
            offset: 0,
            body: None,
        }
    }

    /// Returns the next lost chunk. A chunk whose disks may come back is not lost.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<LostChunk>, QueryError> {
        while let Some(run) = self.layout.next_joined().await? {
            match run {
                Run::Encrypted(range) => {
                    self.body = Some(EncryptedBody {
                        id: range.body,
                        start: self.offset,
                        stored: range.stored,
                    });
                    self.offset += range.wanted.end;
                }
                Run::Inline { wanted, .. } => self.pass(wanted.len() as u64),
                Run::Chunk(run) => {
                    let chunk = self.describe(&run);
                    self.pass(run.length);
                    if self.is_lost(run.chunk).await? {
                        return Ok(Some(chunk));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Moves behind some stored bytes.
    fn pass(&mut self, length: u64) {
        match &mut self.body {
            Some(body) => body.stored.start += length,
            None => self.offset += length,
        }
        self.body.take_if(|body| body.stored.is_empty());
    }

    /// Describes the chunk of the next run.
    fn describe(&self, run: &ChunkRun) -> LostChunk {
        let mut lost = LostChunk {
            chunk: run.chunk,
            length: run.chunk_length,
            range: None,
            encryption: None,
        };
        if run.length != run.chunk_length {
            return lost;
        }
        match (&self.body, &self.key) {
            (None, _) => lost.range = Some(self.offset..self.offset + run.length),
            (Some(body), Some(key)) => {
                let first_segment = body.stored.start / u64::from(limits::CELL_LEN);
                let start = body.start + first_segment * segments::SEGMENT_LEN;
                lost.range = Some(start..start + segments::body_len(run.length));
                lost.encryption = Some(ChunkEncryption {
                    key: key.clone(),
                    body: body.id.clone(),
                    first_segment,
                });
            }
            (Some(_), None) => {}
        }
        lost
    }

    async fn is_lost(&self, chunk: ChunkId) -> Result<bool, QueryError> {
        let mut rows = ChunkRow::fetch(&self.path.metadata, vec![chunk]).await?;
        let Some(row) = rows.remove(&chunk) else {
            return Ok(false);
        };
        match stored_chunk::read(self.path, self.session, row).await {
            Ok(_) | Err(ReadError::Unavailable | ReadError::Busy) => Ok(false),
            Err(ReadError::Lost) => Ok(true),
            Err(ReadError::Query(error)) => Err(error),
        }
    }
}

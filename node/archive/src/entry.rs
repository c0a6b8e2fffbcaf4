//! A chunk in its stored form, and the entries that say where it is.
//!
//! ```text
//!   in the table of a pack   chunk 40 | blob
//!   in the index             chunk 40 | run 12 | sequence u32 | length of the pack u32 | blob
//!   blob                     offset u32 | length u32 | frames u16 | the end of each frame u32
//! ```

use bytes::{Buf as _, BufMut as _, Bytes};
use cairn_compression::FrameVerifier;
use cairn_digest::Sha256;
use cairn_model::ChunkId;

use crate::BackupId;
use crate::container::{ContainerReader, Part};
use crate::context::Context;
use crate::error::Read;
use crate::names::{FileId, FileKind};

/// The bytes that the erasure code divides, without padding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredChunk {
    /// The content of the chunk, or its compressed frames.
    pub bytes: Bytes,
    /// The offset behind each frame. Empty unless the chunk is compressed.
    pub frame_ends: Vec<u32>,
}

impl StoredChunk {
    /// Whether the content has the hash of this chunk.
    #[must_use]
    pub fn matches(&self, chunk: ChunkId) -> bool {
        if self.frame_ends.is_empty() {
            return Sha256::of(&self.bytes) == chunk.sha256.0;
        }
        let mut verifier = FrameVerifier::default();
        // The verifier moves the rest of its buffer after each frame.
        self.bytes
            .chunks(64 << 10)
            .for_each(|slice| verifier.push(slice));
        verifier.finish(&chunk.sha256.0).as_ref() == Some(&self.frame_ends)
    }
}

/// The place and the form of a chunk within its pack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Blob {
    pub(crate) part: Part,
    pub(crate) frame_ends: Vec<u32>,
}

impl Blob {
    /// The length of an entry in the table of a pack.
    pub(crate) fn entry_len(frames: usize) -> usize {
        ChunkId::LEN + 10 + 4 * frames
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        self.part.write(out);
        out.put_u16(self.frame_ends.len() as u16);
        self.frame_ends.iter().for_each(|end| out.put_u32(*end));
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let part = Part::read(bytes)?;
        let frames = 0..bytes.try_get_u16().ok()?;
        let frame_ends = frames
            .map(|_| bytes.try_get_u32().ok())
            .collect::<Option<_>>()?;
        Some(Self { part, frame_ends })
    }
}

/// Where a target has a chunk. Later runs sort last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    pub(crate) pack: FileId,
    pub(crate) blob: Blob,
}

impl Location {
    /// The offset behind each frame, if the chunk is compressed here.
    #[must_use]
    pub fn frame_ends(&self) -> &[u32] {
        &self.blob.frame_ends
    }

    /// Appends the encoded location.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.pack.run.write(out);
        out.put_u32(self.pack.sequence);
        out.put_u32(self.pack.len);
        self.blob.write(out);
    }

    /// Takes an encoded location from the start of `bytes`.
    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        let pack = FileId {
            run: BackupId::read(bytes)?,
            sequence: bytes.try_get_u32().ok()?,
            len: bytes.try_get_u32().ok()?,
        };
        let blob = Blob::read(bytes)?;
        Some(Self { pack, blob })
    }

    pub(crate) async fn fetch(&self, context: &Context) -> Read<StoredChunk> {
        let pack = ContainerReader::new(context, FileKind::Pack, self.pack)?;
        let bytes = pack.part(self.blob.part).await?;
        let frame_ends = self.blob.frame_ends.clone();
        Ok(bytes.map(|bytes| StoredChunk { bytes, frame_ends }))
    }
}

pub(crate) fn read_chunk_id(bytes: &mut &[u8]) -> Option<ChunkId> {
    ChunkId::from_bytes(bytes.split_off(..ChunkId::LEN)?)
}

/// An entry of the index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) chunk: ChunkId,
    pub(crate) location: Location,
}

impl Entry {
    pub(crate) fn encoded_len(&self) -> usize {
        20 + Blob::entry_len(self.location.frame_ends().len())
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.chunk.to_bytes());
        self.location.write(out);
    }

    /// The entries in a page of the index.
    pub(crate) fn of_page(mut page: &[u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            Some(Self {
                chunk: read_chunk_id(&mut page)?,
                location: Location::read(&mut page)?,
            })
        })
    }

    /// The entries in the table of a pack.
    pub(crate) fn of_table(pack: FileId, mut table: &[u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let (chunk, blob) = (read_chunk_id(&mut table)?, Blob::read(&mut table)?);
            let location = Location { pack, blob };
            Some(Self { chunk, location })
        })
    }
}

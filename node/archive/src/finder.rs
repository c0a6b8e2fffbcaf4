//! Reads single chunks of a target by their IDs, whichever backup has added them. No rows are needed for this.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_compression::decompress_range;
use cairn_model::ChunkId;
use cairn_model::frame_index::FrameIndex;

use crate::context::Context;
use crate::index::Index;
use crate::locator::PackTables;
use crate::names::FileKind;
use crate::{ArchiveError, Fault, Location, Loss, StoredChunk};

/// Finds chunks in a target. It keeps the ranges of the index files, so a further chunk costs only a few reads.
#[derive(Debug)]
pub struct ChunkFinder {
    context: Arc<Context>,
    index: Index,
}

/// Returns the content of a chunk if it has the right hash.
fn content(stored: StoredChunk, chunk: ChunkId, length: u64) -> Option<Bytes> {
    if !stored.matches(chunk) {
        return None;
    }
    if stored.frame_ends.is_empty() {
        return Some(stored.bytes);
    }
    let frames = FrameIndex {
        length,
        ends: &stored.frame_ends,
    };
    let pieces = decompress_range(frames, 0..length, &stored.bytes).ok()?;
    Some(pieces.concat().into())
}

impl ChunkFinder {
    pub(crate) async fn load(context: Arc<Context>) -> Result<Self, ArchiveError> {
        let index = Index::load(&context).await?;
        Ok(Self { context, index })
    }

    /// Returns the verified content of a chunk, which has `length` bytes without compression.
    ///
    /// # Errors
    /// The target cannot be read.
    #[boxed]
    pub async fn read(
        &mut self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, Loss>, ArchiveError> {
        let read = self.read_once(chunk, length).await?;
        // A prune may have replaced the pack or the index file.
        let is_pack_gone = matches!(read, Err(Loss::Missing { file: Some(_) }));
        if read.is_ok() || !is_pack_gone && !self.index.is_outdated {
            return Ok(read);
        }
        self.index = Index::load(&self.context).await?;
        self.read_once(chunk, length).await
    }

    async fn read_once(
        &mut self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, Loss>, ArchiveError> {
        let mut loss = Loss::Missing { file: None };
        for place in self.places(chunk).await? {
            let file = self.context.path(&place.pack.name(FileKind::Pack));
            let stored = place.fetch(&self.context).await?;
            match stored.and_then(|stored| content(stored, chunk, length).ok_or(Fault::Damaged)) {
                Ok(bytes) => return Ok(Ok(bytes)),
                Err(Fault::Damaged) => loss = Loss::Damaged { file },
                Err(Fault::Missing) => loss = Loss::Missing { file: Some(file) },
            }
        }
        Ok(Err(loss))
    }

    /// The tables of all packs are read only in place of a damaged index. Most chunks that an intact index lacks are
    /// simply newer than the last backup.
    async fn places(&mut self, chunk: ChunkId) -> Result<Vec<Location>, ArchiveError> {
        let chunks: Arc<[ChunkId]> = Arc::new([chunk]);
        let mut places = self.index.lookup(Arc::clone(&chunks)).await?.concat();
        let is_damaged = !self.index.damaged.is_empty() || self.index.files().next().is_none();
        if places.is_empty() && is_damaged {
            let mut tables = PackTables::new(&self.context, chunks);
            while let Some((_, matches)) = tables.next(|_| true).await? {
                let matches = matches.unwrap_or_default();
                places.extend(matches.into_iter().map(|(_, place)| place));
            }
        }
        Ok(places)
    }
}

//! Reads single chunks of a target by their IDs, whichever backup has added them. No rows are needed for this.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_compression::decompress_range;
use cairn_model::ChunkId;
use cairn_model::frame_index::FrameIndex;
use cairn_world::{WeightedCache, lock};
use futures_util::future::try_join_all;
use tokio::sync::OnceCell;

use crate::cache::read_cache;
use crate::container::{ContainerReader, Part};
use crate::context::Context;
use crate::entry::Entry;
use crate::error::Read;
use crate::files::ids_among;
use crate::index::{Page, Span};
use crate::names::{FileId, FileKind};
use crate::{ArchiveError, Backup, Fault, Location, Loss, StoredChunk, tuning};

/// The files of one kind, each with the range of its chunks unless its trailer is unreadable.
type Spans = Vec<(FileId, Option<Span>)>;

/// What a finder knows of the files until a prune replaces some.
#[derive(Debug, Default)]
struct KnownFiles {
    index: OnceCell<Spans>,
    packs: OnceCell<Spans>,
}

/// Finds chunks in a target. It keeps the ranges of the files and the latest pages of the index, so most chunks cost one or
/// two reads.
#[derive(Debug)]
pub struct ChunkFinder {
    context: Arc<Context>,
    /// The backup that has all wanted chunks, if there is one.
    backup: Option<Backup>,
    known: Mutex<Arc<KnownFiles>>,
    /// Pages by their offsets, and trailers.
    cache: WeightedCache<(String, Option<u32>), Bytes>,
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
    // With a wrong length, only some of the frames would be returned.
    if !frames.is_valid() {
        return None;
    }
    let pieces = decompress_range(frames, 0..length, &stored.bytes).ok()?;
    Some(pieces.concat().into())
}

impl ChunkFinder {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            backup: None,
            known: Mutex::default(),
            cache: read_cache(),
        }
    }

    /// Prepares reads of the chunks of one backup.
    #[must_use]
    pub fn of_backup(backup: &Backup) -> Self {
        Self {
            backup: Some(backup.clone()),
            ..Self::new(Arc::clone(&backup.context))
        }
    }

    /// Returns the verified content of a chunk, which has `length` bytes without compression.
    ///
    /// # Errors
    /// The target cannot be read, or a prune has removed the backup.
    #[boxed]
    pub async fn read(
        &self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, Loss>, ArchiveError> {
        let known = Arc::clone(&lock(&self.known));
        let mut read = self.read_once(&known, chunk, length).await?;
        if read.is_ok() {
            return Ok(read);
        }
        // A prune writes a new index before it deletes a pack.
        let indexed = known.index.get().into_iter().flatten();
        let indexed: Vec<FileId> = indexed.map(|(file, _)| *file).collect();
        if self.files(FileKind::Index).await? != indexed {
            let fresh = Arc::<KnownFiles>::default();
            *lock(&self.known) = Arc::clone(&fresh);
            read = self.read_once(&fresh, chunk, length).await?;
        }
        if let (Err(_), Some(backup)) = (&read, &self.backup) {
            backup.check_exists().await?;
        }
        Ok(read)
    }

    async fn read_once(
        &self,
        known: &KnownFiles,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, Loss>, ArchiveError> {
        let (mut places, is_intact) = self.look_up(known, chunk).await?;
        if places.is_empty() {
            match &self.backup {
                Some(backup) if backup.manifest.gaps.contains(&chunk) => return Ok(Err(Loss::Gap)),
                // Such a chunk is simply newer than the last backup.
                None if is_intact => {}
                Some(_) | None => places = self.search_packs(known, chunk).await?,
            }
        }
        places.sort_unstable();
        let mut loss = Loss::Missing { file: None };
        for place in places.into_iter().rev() {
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

    /// Returns the places in the index, and whether the index seems intact.
    async fn look_up(
        &self,
        known: &KnownFiles,
        chunk: ChunkId,
    ) -> Result<(Vec<Location>, bool), ArchiveError> {
        let files = known
            .index
            .get_or_try_init(|| self.spans(FileKind::Index))
            .await?;
        let mut is_intact = !files.is_empty() && files.iter().all(|(_, span)| span.is_some());
        let mut places = Vec::new();
        for file in candidates(files, chunk) {
            let trailer = self.cached(FileKind::Index, file, None).await?;
            is_intact &= trailer.is_ok();
            let mut pages: Vec<Page> = Page::of_trailer(&trailer.unwrap_or_default()).collect();
            pages.retain(|page| page.span.meets(&[chunk]));
            for page in pages {
                match self.cached(FileKind::Index, file, Some(page.part)).await? {
                    Ok(page) => places.extend(places_of(chunk, Entry::of_page(&page))),
                    Err(_) => is_intact = false,
                }
            }
        }
        Ok((places, is_intact))
    }

    async fn search_packs(
        &self,
        known: &KnownFiles,
        chunk: ChunkId,
    ) -> Result<Vec<Location>, ArchiveError> {
        let packs = known
            .packs
            .get_or_try_init(|| self.spans(FileKind::Pack))
            .await?;
        let mut places = Vec::new();
        for pack in candidates(packs, chunk) {
            let table = self
                .cached(FileKind::Pack, pack, None)
                .await?
                .unwrap_or_default();
            places.extend(places_of(chunk, Entry::of_table(pack, &table)));
        }
        Ok(places)
    }

    async fn files(&self, kind: FileKind) -> Result<Vec<FileId>, ArchiveError> {
        let (mut listing, mut files) = (self.context.list(kind.folder()), Vec::new());
        while let Some(page) = listing.next().await? {
            files.extend(ids_among(&page, kind));
        }
        files.sort_unstable();
        Ok(files)
    }

    async fn spans(&self, kind: FileKind) -> Result<Spans, ArchiveError> {
        let mut spans = Vec::new();
        for files in self.files(kind).await?.chunks(tuning::REQUESTS) {
            let reads: Vec<_> = files
                .iter()
                .map(|file| self.cached(kind, *file, None))
                .collect();
            let trailers = try_join_all(reads).await?;
            for (file, trailer) in files.iter().zip(trailers) {
                spans.push((*file, span_of(kind, *file, &trailer.unwrap_or_default())));
            }
        }
        Ok(spans)
    }

    /// Reads a part of a file, or else its trailer.
    async fn cached(&self, kind: FileKind, file: FileId, part: Option<Part>) -> Read<Bytes> {
        let key = (file.name(kind), part.map(|part| part.offset));
        if let Some(bytes) = self.cache.get(&key) {
            return Ok(Ok(bytes));
        }
        let reader = ContainerReader::new(&self.context, kind, file)?;
        let read = match part {
            Some(part) => reader.part(part).await?,
            None => reader.trailer().await?,
        };
        if let Ok(bytes) = &read {
            // A trailer is a slice of a longer read.
            self.cache
                .insert(key, Bytes::copy_from_slice(bytes), bytes.len());
        }
        Ok(read)
    }
}

fn span_of(kind: FileKind, file: FileId, trailer: &[u8]) -> Option<Span> {
    let chunks: Vec<ChunkId> = match kind {
        FileKind::Index => Page::of_trailer(trailer)
            .flat_map(|page| [page.span.first, page.span.last])
            .collect(),
        FileKind::Pack => Entry::of_table(file, trailer)
            .map(|entry| entry.chunk)
            .collect(),
    };
    Some(Span {
        first: *chunks.iter().min()?,
        last: *chunks.iter().max()?,
    })
}

fn candidates(files: &Spans, chunk: ChunkId) -> Vec<FileId> {
    let files = files
        .iter()
        .filter(|(_, span)| span.is_some_and(|span| span.meets(&[chunk])));
    files.map(|(file, _)| *file).collect()
}

fn places_of(
    chunk: ChunkId,
    entries: impl Iterator<Item = Entry>,
) -> impl Iterator<Item = Location> {
    entries
        .filter(move |entry| entry.chunk == chunk)
        .map(|entry| entry.location)
}

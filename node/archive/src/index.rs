//! The index: sorted, paged files that say which pack has a chunk.
//!
//! Only the range of each file stays in memory. A lookup takes a whole window of chunks, and reads the pages that overlap
//! it from a few files at a time. So its memory does not depend on how many files overlap.

pub(crate) mod compaction;
mod repair;
pub(crate) mod writer;

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_model::ChunkId;

use crate::container::{ContainerReader, Part};
use crate::context::Context;
use crate::entry::{Entry, Location, read_chunk_id};
use crate::error::Read;
use crate::files::ids_among;
use crate::names::{FileId, FileKind};
use crate::tasks::Each;
use crate::{ArchiveError, Fault, tuning};

/// The first and the last chunk of a page or a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) first: ChunkId,
    pub(crate) last: ChunkId,
}

impl Span {
    /// Whether one of some ascending chunks lies in the span.
    pub(crate) fn meets(self, chunks: &[ChunkId]) -> bool {
        let from = chunks.partition_point(|chunk| *chunk < self.first);
        chunks.get(from).is_some_and(|chunk| *chunk <= self.last)
    }
}

/// A record in the trailer of an index file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Page {
    pub(crate) span: Span,
    pub(crate) part: Part,
}

impl Page {
    const LEN: usize = 2 * ChunkId::LEN + 8;

    fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.span.first.to_bytes());
        out.extend_from_slice(&self.span.last.to_bytes());
        self.part.write(out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let (first, last) = (read_chunk_id(bytes)?, read_chunk_id(bytes)?);
        let (span, part) = (Span { first, last }, Part::read(bytes)?);
        Some(Self { span, part })
    }

    pub(crate) fn of_trailer(mut trailer: &[u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || Self::read(&mut trailer))
    }
}

async fn span_of(context: &Context, file: FileId) -> Read<Span> {
    let reader = ContainerReader::new(context, FileKind::Index, file)?;
    Ok(reader.trailer().await?.and_then(|trailer| {
        let spans = Page::of_trailer(&trailer).map(|page| page.span);
        let whole = spans.reduce(|whole, Span { last, .. }| Span { last, ..whole });
        whole.ok_or(Fault::Damaged)
    }))
}

/// Shows the entries of the selected pages. Returns the fault of the file, if a page was unreadable.
async fn visit(
    context: &Context,
    file: FileId,
    selects: impl Fn(Span) -> bool,
    mut see: impl FnMut(Entry),
) -> Result<Option<Fault>, ArchiveError> {
    let reader = ContainerReader::new(context, FileKind::Index, file)?;
    let trailer = match reader.trailer().await? {
        Ok(trailer) => trailer,
        Err(fault) => return Ok(Some(fault)),
    };
    let parts: Vec<Part> = Page::of_trailer(&trailer)
        .filter(|page| selects(page.span))
        .map(|page| page.part)
        .collect();
    let mut fault = None;
    for page in reader.parts(&parts).await? {
        match page {
            Ok(page) => Entry::of_page(&page).for_each(&mut see),
            Err(found) => fault = Some(found),
        }
    }
    Ok(fault)
}

#[derive(Debug)]
pub(crate) struct Index {
    context: Arc<Context>,
    /// Ordered by their first chunks.
    files: Vec<(FileId, Span)>,
    /// The files of which an unreadable part was met.
    pub(crate) damaged: BTreeSet<FileId>,
    /// The newest files that have the newest location of a chunk that was looked up.
    pub(crate) used: BTreeSet<FileId>,
    /// Whether a compaction has replaced a file since the index was loaded.
    pub(crate) is_outdated: bool,
}

impl Index {
    pub(crate) async fn load(context: &Arc<Context>) -> Result<Self, ArchiveError> {
        let mut index = Self {
            context: Arc::clone(context),
            files: Vec::new(),
            damaged: BTreeSet::new(),
            used: BTreeSet::new(),
            is_outdated: false,
        };
        let mut listing = context.list(FileKind::Index.folder());
        while let Some(page) = listing.next().await? {
            let context = Arc::clone(context);
            let files = ids_among(&page, FileKind::Index);
            let mut spans = Each::new(files, tuning::REQUESTS, move |file: FileId| {
                let context = Arc::clone(&context);
                async move { Ok((file, span_of(&context, file).await?)) }
            });
            while let Some((file, span)) = spans.next().await? {
                match span {
                    Ok(span) => index.files.push((file, span)),
                    Err(fault) => index.record(file, Some(fault)),
                }
            }
        }
        index.files.sort_by_key(|(_, span)| span.first);
        Ok(index)
    }

    fn record(&mut self, file: FileId, fault: Option<Fault>) {
        match fault {
            Some(Fault::Damaged) => drop(self.damaged.insert(file)),
            Some(Fault::Missing) => self.is_outdated = true,
            None => {}
        }
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = FileId> {
        self.files.iter().map(|(file, _)| *file)
    }

    /// Returns the locations of each of some ascending chunks, the newest first. Their packs need not exist.
    pub(crate) async fn lookup(
        &mut self,
        chunks: Arc<[ChunkId]>,
    ) -> Result<Vec<Vec<Location>>, ArchiveError> {
        let mut found = Matches::new(chunks.len());
        let mut newest = vec![None::<(FileId, FileId)>; chunks.len()];
        let files = self.files.iter().filter(|(_, span)| span.meets(&chunks));
        let files: Vec<FileId> = files.map(|(file, _)| *file).collect();
        let context = Arc::clone(&self.context);
        let mut reads = Each::new(files, tuning::INDEX_READS, move |file: FileId| {
            let (context, chunks) = (Arc::clone(&context), Arc::clone(&chunks));
            async move {
                let mut matches = Vec::<(usize, Location)>::new();
                let see = |entry| matches.extend(position(&chunks, entry));
                let fault = visit(&context, file, |span| span.meets(&chunks), see).await?;
                Ok((file, fault, matches))
            }
        });
        while let Some((file, fault, matches)) = reads.next().await? {
            self.record(file, fault);
            for (at, location) in &matches {
                if let Some(newest) = newest.get_mut(*at) {
                    *newest = Some((location.pack, file)).max(*newest);
                }
            }
            found.add(matches);
        }
        self.used
            .extend(newest.into_iter().flatten().map(|(_, file)| file));
        Ok(found.finish())
    }
}

/// The position of an entry's chunk among some ascending chunks.
pub(crate) fn position(chunks: &[ChunkId], entry: Entry) -> Option<(usize, Location)> {
    Some((chunks.binary_search(&entry.chunk).ok()?, entry.location))
}

/// The locations that were found for each position of a window.
pub(crate) struct Matches(Vec<Vec<Location>>);

impl Matches {
    pub(crate) fn new(chunks: usize) -> Self {
        Self(vec![Vec::new(); chunks])
    }

    pub(crate) fn add(&mut self, matches: Vec<(usize, Location)>) {
        for (at, location) in matches {
            if let Some(all) = self.0.get_mut(at).filter(|all| !all.contains(&location)) {
                all.reserve_exact(1);
                all.push(location);
            }
        }
    }

    /// Orders each chunk's locations from the newest to the oldest.
    pub(crate) fn finish(mut self) -> Vec<Vec<Location>> {
        self.0
            .iter_mut()
            .for_each(|all| all.sort_by(|a, b| b.cmp(a)));
        self.0
    }
}

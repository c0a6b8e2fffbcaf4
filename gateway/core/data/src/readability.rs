//! Finds out whether stored content can be read, without reading the healthy part of it.
//!
//! The metadata records only that a chunk is suspect or has shards on lost disks. Most such chunks are readable and are
//! repaired soon. A check therefore reads just these *doubtful* chunks, and reaches the same verdict as a GET. Damage that
//! no read and no scrub has noticed stays hidden from it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_model::{ChunkId, DomainId, limits};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::object::Place;
use cairn_world::lock;

use crate::chunk_reader::{ChunkReader, ChunkRow};
use crate::layout::{Layout, Run};
use crate::metadata::QueryError;
use crate::session::Entered;
use crate::view::View;
use crate::{DataPath, ReadError, tuning};

/// What the store knows about some content, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readability {
    /// No known damage keeps it from being read.
    Readable,
    /// It is damaged and cannot be read now, but its shards may come back.
    Unavailable,
    /// Waiting cannot help.
    Lost,
}

impl Readability {
    /// The name that clients see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Readable => "readable",
            Self::Unavailable => "unavailable",
            Self::Lost => "lost",
        }
    }
}

/// The incarnations and manifests in which reads of this gateway have met lost data. They only say where to look first.
#[derive(Debug, Default)]
pub(crate) struct KnownLosses(Mutex<BTreeSet<Vec<u8>>>);

impl KnownLosses {
    pub(crate) fn has(&self, stamp: &[u8]) -> bool {
        lock(&self.0).contains(stamp)
    }

    /// Adds a stamp. A full set is emptied, because the next read finds the loss again.
    pub(crate) fn add(&self, stamp: &[u8]) {
        let mut all = lock(&self.0);
        if all.len() >= tuning::KNOWN_LOSSES {
            all.clear();
        }
        all.insert(stamp.to_vec());
    }
}

impl DataPath {
    /// Whether known damage may keep any chunk of the store from being read. In a healthy store this costs one query of
    /// a single row.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn may_have_unreadable_data(&self) -> Result<bool, QueryError> {
        let first = wire::GetMissingShards {
            limit: 1,
            ..wire::GetMissingShards::default()
        };
        let listed = self.metadata.chunks_to_repair(first).await?;
        if listed.chunks.is_empty() && !self.views.get().await?.has_lost_disks() {
            return Ok(false);
        }
        let state = self.metadata.repair(wire::GetRepair {}).await?;
        let unverified = state.unverified_chunks.unwrap_or(state.degraded_chunks);
        Ok(state.counting || unverified > 0 || state.least_spare.is_some_and(i32::is_negative))
    }
}

/// Checks the content that one request is about.
#[derive(Debug)]
pub struct ReadabilityCheck<'a> {
    path: &'a Arc<DataPath>,
    session: &'a Entered,
    view: Arc<View>,
    /// Rows that need no query.
    known: BTreeMap<ChunkId, ChunkRow>,
    /// The doubtful chunks that have turned out to be readable.
    readable_chunks: usize,
    /// The answer of [`DataPath::may_have_unreadable_data`], once it was needed.
    is_worthwhile: Option<bool>,
    /// The doubtful chunks that were passed, if the check reads none.
    collected: Option<BTreeSet<ChunkId>>,
}

impl<'a> ReadabilityCheck<'a> {
    /// Begins a check. The session keeps the chunks and the pages of manifests.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn begin(
        path: &'a Arc<DataPath>,
        session: &'a Entered,
    ) -> Result<ReadabilityCheck<'a>, QueryError> {
        Ok(Self {
            view: path.views.get().await?,
            path,
            session,
            known: BTreeMap::new(),
            readable_chunks: 0,
            is_worthwhile: None,
            collected: None,
        })
    }

    /// Adds chunk rows that came with the row of an object.
    #[must_use]
    pub fn knowing(mut self, rows: &[wire::Chunk]) -> Self {
        let rows = rows.iter().filter_map(ChunkRow::read);
        self.known = rows.map(|row| (row.chunk, row)).collect();
        self
    }

    /// Makes the check collect the doubtful chunks instead of reading them. All content then counts as readable.
    #[must_use]
    pub fn collecting(mut self) -> Self {
        self.collected = Some(BTreeSet::new());
        self
    }

    /// Returns the chunks that were collected since the last call.
    pub fn take_collected(&mut self) -> BTreeSet<ChunkId> {
        let collected = self.collected.as_mut();
        collected.map(std::mem::take).unwrap_or_default()
    }

    /// As [`DataPath::may_have_unreadable_data`], which is asked at most once.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn is_worthwhile(&mut self) -> Result<bool, QueryError> {
        if self.is_worthwhile.is_none() {
            self.is_worthwhile = Some(self.path.may_have_unreadable_data().await?);
        }
        Ok(self.is_worthwhile == Some(true))
    }

    /// Returns the rows of those chunks that are doubtful.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn doubtful(
        &self,
        chunks: BTreeSet<ChunkId>,
    ) -> Result<BTreeMap<ChunkId, ChunkRow>, QueryError> {
        let (mut rows, mut unknown) = (BTreeMap::new(), Vec::new());
        for chunk in chunks {
            match self.known.get(&chunk) {
                Some(row) => drop(rows.insert(chunk, row.clone())),
                None => unknown.push(chunk),
            }
        }
        for page in unknown.chunks(limits::PAGE_EXTENTS_MAX) {
            rows.extend(ChunkRow::fetch(&self.path.metadata, page.to_vec()).await?);
        }
        rows.retain(|_, row| row.is_doubtful(&self.view));
        Ok(rows)
    }

    /// Reads a range of a doubtful chunk.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn of_chunk(
        &mut self,
        row: &ChunkRow,
        mut range: Range<u64>,
    ) -> Result<Readability, QueryError> {
        if let Some(collected) = &mut self.collected {
            collected.insert(row.chunk);
            return Ok(Readability::Readable);
        }
        // During a large repair many chunks are suspect, and the leader may know that all of them are readable.
        if self.readable_chunks >= tuning::SUSPECT_PROBES && !self.is_worthwhile().await? {
            return Ok(Readability::Readable);
        }
        let mut reader = ChunkReader::new(self.path, self.session, row.clone());
        range.end = range.end.min(row.length);
        while !range.is_empty() {
            let end = reader.piece_end(range.start, tuning::READ_STRIPES);
            match reader.read_stored(range.start..end.min(range.end)).await {
                Ok(_) => range.start = end,
                Err(ReadError::Lost) => return Ok(Readability::Lost),
                Err(ReadError::Unavailable | ReadError::Busy) => {
                    return Ok(Readability::Unavailable);
                }
                Err(ReadError::Query(error)) => return Err(error),
            }
        }
        self.readable_chunks += 1;
        Ok(Readability::Readable)
    }

    /// Returns the worst verdict on a range of an object. The search ends at the first one that is as bad as `enough`.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn of_object(
        &mut self,
        domain: DomainId,
        object: &wire::Object,
        range: Range<u64>,
        enough: Readability,
    ) -> Result<Readability, QueryError> {
        let needs_search = match object.place {
            None | Some(Place::Inline(_)) => false,
            Some(Place::Extents(_)) => true,
            Some(Place::Pages(_) | Place::PartPages(_)) => self.is_worthwhile().await?,
        };
        if !needs_search {
            return Ok(Readability::Readable);
        }
        let layout = Layout::new(self.path.pages.clone(), domain, object, range);
        self.of_layout(layout, enough).await
    }

    /// As [`ReadabilityCheck::of_object`], for the rest of a layout.
    #[boxed]
    pub(crate) async fn of_layout(
        &mut self,
        mut layout: Layout,
        enough: Readability,
    ) -> Result<Readability, QueryError> {
        let mut worst = Readability::Readable;
        loop {
            let mut runs = Vec::new();
            while runs.len() < limits::PAGE_EXTENTS_MAX
                && let Some(run) = layout.next().await?
            {
                if let Run::Chunk(run) = run {
                    runs.push(run);
                }
            }
            if runs.is_empty() {
                return Ok(worst);
            }
            let chunks = runs.iter().map(|run| run.chunk).collect();
            let doubtful = self.doubtful(chunks).await?;
            for run in runs {
                if let Some(row) = doubtful.get(&run.chunk) {
                    let range = run.offset..run.offset + run.length;
                    worst = worst.max(self.of_chunk(row, range).await?);
                    if worst >= enough {
                        return Ok(worst);
                    }
                }
            }
        }
    }
}

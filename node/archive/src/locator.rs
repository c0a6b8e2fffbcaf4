//! Finds the packs that have some chunks.
//!
//! The index only repeats the tables of the packs. Chunks that it lacks are collected, and then looked for in all those
//! tables, so a damaged or lost index file costs only time.

use std::sync::Arc;

use cairn_model::ChunkId;

use crate::container::ContainerReader;
use crate::context::Context;
use crate::entry::{Entry, Location};
use crate::files::{Listing, ids_among};
use crate::index::{Index, Matches, position};
use crate::inventory::Inventory;
use crate::names::{FileId, FileKind};
use crate::pack_set::PackSet;
use crate::tasks::Each;
use crate::{ArchiveError, ErrorKind, Fault, Loss, tuning};

/// How often a command follows compactions and prunes that replace its files.
const RELOADS_MAX: u32 = 64;

/// A chunk of a backup, with a value of the caller.
pub(crate) struct Sought<T> {
    pub(crate) chunk: ChunkId,
    /// Whether the manifest lists the chunk as a gap. A later backup may have added the chunk.
    pub(crate) is_gap: bool,
    pub(crate) with: T,
}

pub(crate) struct Located<T> {
    pub(crate) sought: Sought<T>,
    /// The locations in packs that exist, the newest first.
    pub(crate) places: Vec<Location>,
    /// A pack that the index names, but that does not exist.
    pub(crate) absent: Option<FileId>,
}

impl<T> Located<T> {
    /// Why the chunk has no places. A missing pack is noted.
    pub(crate) fn loss(&self, context: &Context) -> Loss {
        if self.sought.is_gap {
            return Loss::Gap;
        }
        let name = self.absent.map(|pack| pack.name(FileKind::Pack));
        name.iter()
            .for_each(|name| context.note(name, Fault::Missing));
        let file = name.map(|name| context.path(&name));
        Loss::Missing { file }
    }
}

pub(crate) struct Locator<T> {
    context: Arc<Context>,
    pub(crate) index: Index,
    pub(crate) inventory: Inventory,
    reloads: u32,
    /// The chunks that wait for a search.
    unindexed: Vec<Located<T>>,
    /// The number of chunks that only a search has found.
    pub(crate) recovered: u64,
    /// The packs with unreadable tables, which may have a chunk that was not found.
    pub(crate) doubtful: PackSet,
}

impl<T> Locator<T> {
    pub(crate) async fn load(context: &Arc<Context>) -> Result<Self, ArchiveError> {
        // In this order, the inventory has every pack that a concurrent run has indexed.
        let index = Index::load(context).await?;
        let inventory = Inventory::load(context).await?;
        Ok(Self {
            context: Arc::clone(context),
            index,
            inventory,
            reloads: 0,
            unindexed: Vec::new(),
            recovered: 0,
            doubtful: PackSet::default(),
        })
    }

    pub(crate) async fn reload(&mut self) -> Result<(), ArchiveError> {
        self.reloads += 1;
        if self.reloads > RELOADS_MAX {
            let why = "its files keep disappearing. Repeat the command when no prune is running";
            return Err(self.context.error(ErrorKind::Changed, why));
        }
        self.index = Index::load(&self.context).await?;
        self.inventory = Inventory::load(&self.context).await?;
        Ok(())
    }

    /// Locates ascending chunks. Those that the index lacks are returned by a later call, or by [`Locator::search`].
    pub(crate) async fn locate(
        &mut self,
        window: Vec<Sought<T>>,
    ) -> Result<Vec<Located<T>>, ArchiveError> {
        let chunks: Arc<[ChunkId]> = window.iter().map(|sought| sought.chunk).collect();
        let mut found = self.index.lookup(Arc::clone(&chunks)).await?;
        while self.index.is_outdated {
            self.reload().await?;
            found = self.index.lookup(Arc::clone(&chunks)).await?;
        }
        let mut all = Vec::with_capacity(window.len());
        for (sought, mut places) in window.into_iter().zip(found) {
            let present = &self.inventory.present;
            let absent = places.first().map(|place| place.pack);
            places.retain(|place| present.contains(place.pack));
            let absent = absent.filter(|_| places.is_empty());
            let located = Located {
                sought,
                places,
                absent,
            };
            if located.places.is_empty() && !located.sought.is_gap {
                self.unindexed.push(located);
            } else {
                all.push(located);
            }
        }
        if self.unindexed.len() >= self.context.tuning.long_window {
            all.extend(self.search().await?);
        }
        Ok(all)
    }

    /// Returns all chunks that are still waiting, with the places that the tables of the packs give.
    pub(crate) async fn search(&mut self) -> Result<Vec<Located<T>>, ArchiveError> {
        let mut all = std::mem::take(&mut self.unindexed);
        if all.is_empty() {
            return Ok(all);
        }
        all.sort_by_key(|located| located.sought.chunk);
        let chunks: Arc<[ChunkId]> = all.iter().map(|located| located.sought.chunk).collect();
        let (mut found, mut unreadable) = (Matches::new(all.len()), PackSet::default());
        let mut tables = PackTables::new(&self.context, chunks);
        while let Some((pack, matches)) = tables.next(|_| true).await? {
            match matches {
                Ok(matches) => found.add(matches),
                Err(_) => unreadable.insert(pack),
            }
        }
        for (located, places) in all.iter_mut().zip(found.finish()) {
            self.recovered += u64::from(!places.is_empty());
            located.places = places;
        }
        if all.iter().any(|located| located.places.is_empty()) {
            self.doubtful.add_all(&unreadable);
        }
        Ok(all)
    }
}

/// A pack, and which of the sought chunks its table has.
type PackMatches = (FileId, Result<Vec<(usize, Location)>, Fault>);

/// Reads the tables of packs.
pub(crate) struct PackTables {
    context: Arc<Context>,
    chunks: Arc<[ChunkId]>,
    listing: Listing,
    reads: Option<Each<PackMatches>>,
}

impl PackTables {
    pub(crate) fn new(context: &Arc<Context>, chunks: Arc<[ChunkId]>) -> Self {
        Self {
            context: Arc::clone(context),
            chunks,
            listing: context.list(FileKind::Pack.folder()),
            reads: None,
        }
    }

    /// Returns the next of the packs that `selects` accepts.
    pub(crate) async fn next(
        &mut self,
        selects: impl Fn(FileId) -> bool,
    ) -> Result<Option<PackMatches>, ArchiveError> {
        loop {
            if let Some(reads) = &mut self.reads
                && let Some(matches) = reads.next().await?
            {
                return Ok(Some(matches));
            }
            let Some(page) = self.listing.next().await? else {
                return Ok(None);
            };
            let mut packs = ids_among(&page, FileKind::Pack);
            packs.retain(|pack| selects(*pack));
            let (context, chunks) = (Arc::clone(&self.context), Arc::clone(&self.chunks));
            let read = move |pack| read_table(Arc::clone(&context), pack, Arc::clone(&chunks));
            self.reads = Some(Each::new(packs, tuning::REQUESTS, read));
        }
    }
}

async fn read_table(
    context: Arc<Context>,
    pack: FileId,
    chunks: Arc<[ChunkId]>,
) -> Result<PackMatches, ArchiveError> {
    let table = ContainerReader::new(&context, FileKind::Pack, pack)?
        .trailer()
        .await?;
    let matches = table.map(|table| {
        let entries = Entry::of_table(pack, &table);
        entries
            .filter_map(|entry| position(&chunks, entry))
            .collect()
    });
    Ok((pack, matches))
}

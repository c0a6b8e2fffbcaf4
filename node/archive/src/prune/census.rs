//! Joins the chunks of all kept backups with the index, and counts how much of each pack they use.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use cairn_model::ChunkId;

use super::{Prune, in_doubt};
use crate::entry::{Blob, Location};
use crate::inventory::{BLOCK_LEN, Block, PackSet};
use crate::locator::{Located, Locator, Sought};
use crate::names::{FileId, FileKind};
use crate::row_reader::LiveChunks;
use crate::{ArchiveError, ErrorKind, tuning};

/// Which backups need a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    NewestComplete,
    Others,
}

/// The chunks that the kept backups need, each once, with the locations that must stay.
pub(super) struct Needed<'a> {
    prune: &'a Prune,
    backups: Vec<LiveChunks<()>>,
    /// The next chunk of each backup, with the position of that backup.
    heads: BinaryHeap<Reverse<(ChunkId, usize)>>,
    pub(super) locator: Locator<Need>,
    /// The number of chunks without a location.
    pub(super) lost: u64,
}

impl<'a> Needed<'a> {
    pub(super) async fn load(prune: &'a Prune) -> Result<Self, ArchiveError> {
        let at_once = tuning::PIECES.min(4 * tuning::PIECES / prune.kept.len().max(1));
        let mut needed = Self {
            prune,
            backups: Vec::new(),
            heads: BinaryHeap::new(),
            locator: Locator::load(&prune.context).await?,
            lost: 0,
        };
        for (at, kept) in prune.kept.iter().enumerate() {
            (needed.backups).push(LiveChunks::new(&prune.context, &kept.lists, at_once, drop));
            needed.advance(at).await?;
        }
        Ok(needed)
    }

    async fn advance(&mut self, at: usize) -> Result<(), ArchiveError> {
        if let (Some(chunks), Some(kept)) = (self.backups.get_mut(at), self.prune.kept.get(at)) {
            let explain = |error| in_doubt(error, &self.prune.how_to_abandon(kept.info.id));
            let next = chunks.next().await.map_err(explain)?;
            self.heads
                .extend(next.map(|(chunk, ())| Reverse((chunk, at))));
        }
        Ok(())
    }

    async fn window(&mut self) -> Result<Vec<Sought<Need>>, ArchiveError> {
        let (prune, mut window) = (self.prune, Vec::new());
        let newest = prune.newest_complete();
        while window.len() < prune.context.tuning.window
            && let Some(Reverse((chunk, _))) = self.heads.peek().copied()
        {
            let (mut is_gap, mut with) = (true, Need::Others);
            while let Some(Reverse((head, at))) = self.heads.peek().copied()
                && head == chunk
            {
                self.heads.pop();
                is_gap &= prune
                    .kept
                    .get(at)
                    .is_some_and(|kept| kept.gaps.contains(&chunk));
                if newest == Some(at) {
                    with = Need::NewestComplete;
                }
                self.advance(at).await?;
            }
            window.push(Sought {
                chunk,
                is_gap,
                with,
            });
        }
        Ok(window)
    }

    /// Returns the next chunks. A chunk has several places only if none of them is readable.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Located<Need>>>, ArchiveError> {
        let window = self.window().await?;
        let is_last = window.is_empty();
        let mut all = if is_last {
            self.locator.search().await?
        } else {
            self.locator.locate(window).await?
        };
        self.check_certain()?;
        for located in &mut all {
            self.lost += u64::from(located.places.is_empty());
            if located.places.len() > 1
                && let Some(intact) = first_intact(self.prune, &located.places).await?
            {
                located.places = vec![intact];
            }
        }
        Ok((!is_last || !all.is_empty()).then_some(all))
    }

    fn check_certain(&self) -> Result<(), ArchiveError> {
        let context = &self.prune.context;
        if let Some(file) = self.locator.index.damaged.first() {
            let why = "it is damaged, so the prune has stopped. Delete this file. The next prune then rebuilds its content from the packs";
            return Err(context.damage(&file.name(FileKind::Index), why));
        }
        if let Some(pack) = self.locator.doubtful {
            let why = "it is damaged, and may hold chunks that the index lacks, so the prune has stopped. Delete this file to discard those chunks";
            return Err(context.damage(&pack.name(FileKind::Pack), why));
        }
        Ok(())
    }
}

/// No copy of a chunk is dropped in favour of a copy that was not read.
async fn first_intact(
    prune: &Prune,
    places: &[Location],
) -> Result<Option<Location>, ArchiveError> {
    for place in places {
        if place.fetch(&prune.context).await?.is_ok() {
            return Ok(Some(place.clone()));
        }
    }
    Ok(None)
}

/// What becomes of a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Keep,
    /// At least a third of the pack is unused.
    Repack {
        used: u32,
    },
    Delete,
}

pub(super) struct Census {
    /// The packs that this pass may remove.
    scope: PackSet,
    used: BTreeMap<Block, [u32; BLOCK_LEN]>,
    /// The number of chunks without a location.
    pub(super) lost: u64,
    /// Whether the index lacks chunks that a pack has.
    pub(super) has_unindexed: bool,
    /// Whether the newest backup without gaps needs a pack that is missing or truncated.
    pub(super) is_newest_incomplete: bool,
}

impl Census {
    pub(super) async fn take(prune: &Prune, scope: PackSet) -> Result<Self, ArchiveError> {
        let (mut used, mut is_newest_incomplete) = (BTreeMap::new(), false);
        let mut needed = Needed::load(prune).await?;
        while let Some(all) = needed.next().await? {
            for Located {
                sought,
                places,
                absent,
            } in all
            {
                // The pack would count as unused, although it may only have been left out of a listing.
                if places.is_empty() && absent.is_some_and(|pack| scope.contains(pack)) {
                    let why = "its listings contradict each other, so the prune has stopped";
                    return Err(prune.context.error(ErrorKind::Changed, why));
                }
                let inventory = &needed.locator.inventory;
                let is_whole = places.iter().any(|place| inventory.is_whole(place.pack));
                is_newest_incomplete |= sought.with == Need::NewestComplete && !is_whole;
                for place in places.iter().filter(|place| scope.contains(place.pack)) {
                    let (block, at) = Block::of(place.pack);
                    let block = used.entry(block).or_insert([0_u32; BLOCK_LEN]);
                    if let Some(used) = block.get_mut(at) {
                        let entry_len = Blob::entry_len(place.frame_ends().len()) as u32;
                        *used = used.saturating_add(place.blob.part.len + entry_len);
                    }
                }
            }
        }
        Ok(Self {
            scope,
            used,
            lost: needed.lost,
            has_unindexed: needed.locator.recovered > 0,
            is_newest_incomplete,
        })
    }

    pub(super) fn fate(&self, prune: &Prune, pack: FileId) -> Fate {
        if !self.scope.contains(pack) || prune.unfinished.contains(&pack.run) {
            return Fate::Keep;
        }
        let (block, at) = Block::of(pack);
        match self
            .used
            .get(&block)
            .and_then(|block| block.get(at))
            .copied()
        {
            None | Some(0) => Fate::Delete,
            Some(used) if 3 * u64::from(used) <= 2 * u64::from(pack.len) => Fate::Repack { used },
            Some(_) => Fate::Keep,
        }
    }
}

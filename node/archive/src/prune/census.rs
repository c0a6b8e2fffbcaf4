//! Joins the chunks of all kept backups with the index, and counts how much of each pack they use.

use std::collections::BTreeMap;

use super::Prune;
use crate::entry::{Blob, Location};
use crate::locator::Located;
use crate::names::FileId;
use crate::pack_set::{BLOCK_LEN, Block, PackSet};
use crate::union::{ChunkUnion, ChunkUsers};
use crate::{ArchiveError, ErrorKind};

/// The chunks that the kept backups need, each once, with the locations that must stay.
pub(super) struct Needed<'a> {
    prune: &'a Prune,
    pub(super) union: ChunkUnion<'a>,
    /// The number of chunks without a location.
    pub(super) lost: u64,
}

impl<'a> Needed<'a> {
    pub(super) async fn load(prune: &'a Prune) -> Result<Self, ArchiveError> {
        let union = ChunkUnion::load(&prune.context, &prune.kept).await?;
        Ok(Self {
            prune,
            union,
            lost: 0,
        })
    }

    /// Returns the next chunks. A chunk has several places only if none of them is readable.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Located<ChunkUsers>>>, ArchiveError> {
        let (prune, all) = (self.prune, self.union.next().await?);
        if !self.union.unreadable.is_subset(&prune.unreadable) {
            let why = "metadata has become unreadable during the prune, so the prune has stopped";
            return Err(prune.context.error(ErrorKind::Changed, why));
        }
        let Some(mut all) = all else {
            return Ok(None);
        };
        for Located { places, .. } in &mut all {
            self.lost += u64::from(places.is_empty());
            places.sort_by_key(|place| prune.damage.packs().contains(place.pack));
            if places.len() > 1
                && let Some(intact) = first_intact(prune, places).await?
            {
                *places = vec![intact];
            }
        }
        Ok(Some(all))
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
    /// Whether the index is damaged, or lacks chunks that a pack has.
    pub(super) is_index_faulty: bool,
    /// The packs with unreadable tables, which may have the chunks without a location.
    doubtful: PackSet,
}

impl Census {
    pub(super) async fn take(prune: &Prune, scope: PackSet) -> Result<Self, ArchiveError> {
        let mut used = BTreeMap::new();
        let mut needed = Needed::load(prune).await?;
        while let Some(all) = needed.next().await? {
            for Located { places, absent, .. } in all {
                // The pack would count as unused, although it may only have been left out of a listing.
                if places.is_empty() && absent.is_some_and(|pack| scope.contains(pack)) {
                    let why = "its listings contradict each other, so the prune has stopped";
                    return Err(prune.context.error(ErrorKind::Changed, why));
                }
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
        let locator = needed.union.locator;
        Ok(Self {
            scope,
            used,
            lost: needed.lost,
            is_index_faulty: locator.recovered > 0 || !locator.index.damaged.is_empty(),
            doubtful: locator.doubtful,
        })
    }

    pub(super) fn fate(&self, pack: FileId) -> Fate {
        if !self.scope.contains(pack) || self.doubtful.contains(pack) {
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

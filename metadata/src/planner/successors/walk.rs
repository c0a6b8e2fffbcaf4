//! Reads the inventories of all disks side by side, so that all shards of an incarnation are seen together. It keeps at
//! most two pages of each disk.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{ChunkId, DiskId, Incarnation, limits};
use cairn_rpc::{ShardFound, ShardRoutes, StoredForm};
use cairn_wire::metadata::{Chunk, ChunkKey, ClusterAnswer};
use cairn_wire::pools::PoolCoding;
use cairn_wire::successors::is_unreadable;

use crate::planner::disk_inventory::{PAGE, read_page};
use crate::planner::inventory::{self, ChunkIncarnation, Places};
use crate::planner::leader_task::StepError;
use crate::service::Metadata;

/// Another incarnation of a live chunk that cannot be read.
#[derive(Clone, Debug)]
pub(super) struct FoundCandidate {
    pub(super) chunk: ChunkId,
    pub(super) incarnation: Incarnation,
    pub(super) places: Vec<(u8, DiskId)>,
    /// The row of the chunk.
    pub(super) row: Chunk,
}

impl FoundCandidate {
    pub(super) fn stored_as(&self, form: StoredForm) -> PoolCoding {
        PoolCoding {
            pool: self.incarnation.pool(),
            coding: form.coding,
        }
    }
}

/// A walk over the shards of older generations.
#[derive(Debug)]
pub(super) struct CandidateWalk {
    disks: BTreeSet<DiskId>,
    /// The positions in the inventories that have not ended.
    open: BTreeMap<DiskId, Option<(Incarnation, u8)>>,
    found: BTreeMap<ChunkIncarnation, Places>,
}

impl CandidateWalk {
    pub(super) fn new(disks: &BTreeSet<DiskId>) -> Self {
        Self {
            disks: disks.clone(),
            open: disks.iter().map(|disk| (*disk, None)).collect(),
            found: BTreeMap::new(),
        }
    }

    pub(super) fn rewind(&mut self) {
        *self = Self::new(&self.disks);
    }

    /// The candidates among the next incarnations. `None` at the end.
    pub(super) async fn next(
        &mut self,
        metadata: &Metadata,
        routes: &dyn ShardRoutes,
        cluster: &ClusterAnswer,
    ) -> Result<Option<Vec<FoundCandidate>>, StepError> {
        let is_older = |stamp: Incarnation| {
            u32::from(stamp.group) == cluster.group
                && u32::from(stamp.generation) < cluster.generation
        };
        while self.complete().len() < PAGE
            && let Some((&disk, &after)) = self.open.iter().min_by_key(|(_, after)| **after)
        {
            let mut page = read_page(metadata.clock().as_ref(), routes, disk, after, PAGE).await?;
            page.retain(|shard| {
                let Incarnation {
                    group, generation, ..
                } = shard.incarnation;
                (u32::from(group), u32::from(generation)) < (cluster.group, cluster.generation)
            });
            self.note(disk, &page);
        }
        let next = self.complete();
        if next.is_empty() {
            return Ok(None);
        }
        let rows = metadata
            .chunks(
                next.iter()
                    .map(|(_, chunk)| ChunkKey::from(*chunk))
                    .collect(),
            )
            .await?;
        let needy = rows
            .iter()
            .filter(|row| row.live && is_unreadable(row.coding, &row.missing));
        let needy: BTreeMap<ChunkId, &Chunk> = needy
            .filter_map(|row| {
                let (own, chunk) = inventory::incarnation_of(row)?;
                is_older(own).then_some((chunk, row))
            })
            .collect();
        let candidates = next.into_iter().filter_map(|(incarnation, chunk)| {
            let places = self.found.remove(&(incarnation, chunk))?;
            let row = *needy.get(&chunk)?;
            (is_older(incarnation) && row.incarnation != incarnation.to_bytes().as_slice()).then(
                || FoundCandidate {
                    chunk,
                    incarnation,
                    places: places
                        .into_iter()
                        .take(limits::REBUILD_SOURCES_MAX)
                        .collect(),
                    row: row.clone(),
                },
            )
        });
        Ok(Some(candidates.collect()))
    }

    /// Adds the next page of a disk. An empty one ends its inventory.
    pub(super) fn note(&mut self, disk: DiskId, page: &[ShardFound]) {
        for shard in page {
            let places = self.found.entry((shard.incarnation, shard.chunk));
            places.or_default().insert((shard.shard, disk));
        }
        match page.last() {
            Some(last) => self.open.insert(disk, Some((last.incarnation, last.shard))),
            None => self.open.remove(&disk),
        };
    }

    /// At most a page of the incarnations that all inventories have passed.
    pub(super) fn complete(&self) -> Vec<ChunkIncarnation> {
        let hindmost = self.open.values().min();
        let is_passed = |(incarnation, _): &ChunkIncarnation| {
            hindmost.is_none_or(|after| after.is_some_and(|(reached, _)| *incarnation < reached))
        };
        self.found
            .keys()
            .copied()
            .take_while(is_passed)
            .take(PAGE)
            .collect()
    }
}

//! How much data still waits for the coding of its class, and how much the job may write now. It follows from the totals of
//! the partitions, and from those of the chunks that are due. This module does no I/O.

use std::collections::BTreeMap;

use cairn_model::{Coding, DiskId, limits};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_state::query::DueChunks;
use cairn_wire::jobs::DATA_MOVEMENT;
use cairn_wire::metadata::{ClusterAnswer, ObstacleReport, OutdatedData, RecodingState};
use cairn_wire::pools::{PoolCoding, PoolSet};

use super::protection::ProtectionFacts;
use super::recoding_room::{DiskMargin, NewShards, RecodingInputs};
use super::repair_obstacle::RepairObstacle;
use crate::disk_health::HealthMap;

/// The job may use one of so many parts of the room at once, because the reports of the disks are some seconds old.
const STEP_PARTS: u64 = 4;

/// The pool and the coding of some chunks.
pub(super) fn stored_as(total: &ChunkTotal) -> Option<PoolCoding> {
    Some(PoolCoding {
        pool: total.key.pool,
        coding: Coding::new(total.key.data, total.key.parity).ok()?,
    })
}

/// Where some chunks have to go. `None` if they stay.
fn destination(pools: &PoolSet<'_>, total: &ChunkTotal) -> Option<PoolCoding> {
    let stored = stored_as(total)?;
    let wanted = pools.of_class(pools.strongest(&pools.classes_of(stored, &[])))?;
    (!stored.satisfies(wanted)).then_some(wanted)
}

/// Some chunks that have to be written again.
struct Outdated {
    total: ChunkTotal,
    wanted: PoolCoding,
    /// Whether the index of the chunks that are due has all of them.
    is_due: bool,
}

impl Outdated {
    fn all(pools: &PoolSet<'_>, totals: &[ChunkTotal], due: &DueChunks) -> Vec<Self> {
        let given_up = totals.iter().filter_map(|total| {
            Some(Self {
                total: *total,
                wanted: destination(pools, total)?,
                is_due: false,
            })
        });
        let due = due.totals.iter().filter_map(|(key, row)| {
            let total = ChunkTotal {
                key: key.total,
                row: *row,
            };
            let wanted = pools.of_class(&key.class)?;
            // The coding may have changed again since these chunks became due.
            let waits =
                !stored_as(&total)?.satisfies(wanted) && destination(pools, &total).is_none();
            waits.then_some(Self {
                total,
                wanted,
                is_due: true,
            })
        });
        given_up.chain(due).collect()
    }

    fn new_shards(&self) -> NewShards {
        NewShards::of(&self.total, self.wanted.coding)
    }
}

/// The bytes of shards that the recoding has yet to write.
pub(super) fn bytes_left(pools: &PoolSet<'_>, totals: &[ChunkTotal], due: &DueChunks) -> u64 {
    let all = Outdated::all(pools, totals, due);
    all.iter().map(|one| one.new_shards().bytes).sum()
}

/// What the state of the recoding depends on.
#[derive(Debug)]
pub(super) struct RecodingFacts<'a> {
    pub(super) cluster: &'a ClusterAnswer,
    pub(super) protection: &'a ProtectionFacts<'a>,
    pub(super) health: &'a HealthMap,
    pub(super) inputs: &'a RecodingInputs,
}

impl RecodingFacts<'_> {
    /// Describes the recoding, and adds what holds it up to `obstacles`.
    pub(super) fn state(
        &self,
        totals: &[ChunkTotal],
        obstacles: &mut Vec<ObstacleReport>,
    ) -> RecodingState {
        let (pools, due) = (&self.protection.seats.pools, &self.inputs.due);
        let all = Outdated::all(pools, totals, due);
        let mut outdated: BTreeMap<PoolCoding, Vec<ChunkTotal>> = BTreeMap::new();
        // The pools that get shards, each with the longest of them.
        let mut targets: BTreeMap<u8, u64> = BTreeMap::new();
        for one in &all {
            if let Some(stored) = stored_as(&one.total) {
                let known = outdated.entry(as_operators_know_it(pools, stored));
                known.or_default().push(one.total);
            }
            let longest = targets.entry(one.wanted.pool).or_default();
            *longest = one.new_shards().each.max(*longest);
        }
        if outdated.is_empty() {
            // A shared chunk of an upload or an annotation may have to follow another class, which no total tells.
            let in_use = pools.all().iter().filter(|pool| !pool.is_given_up());
            targets.extend(in_use.map(|pool| (pool.id(), 0)));
        }
        let margins = DiskMargin::of_all(self.cluster, self.inputs, self.health, totals);
        let room = |(pool, longest)| self.room(pool, longest, &margins);
        let rooms: Result<Vec<u64>, _> = targets.into_iter().map(room).collect();
        if let Some(obstacle) = rooms.as_ref().err().filter(|_| !outdated.is_empty()) {
            obstacles.push(obstacle.clone().into());
        }
        if due.is_searching {
            obstacles.push(RepairObstacle::RecodingSearch.into());
        }
        let describe = |(stored, totals): (PoolCoding, Vec<ChunkTotal>)| OutdatedData {
            coding: Some(stored.coding.into()),
            rule: pools.rule(stored.pool).cloned(),
            chunks: totals.iter().map(|total| total.row.chunks).sum(),
            bytes: totals.iter().map(|total| total.row.bytes).sum(),
            spare: self
                .protection
                .assess(&totals)
                .protection
                .first()
                .map_or(0, |least| least.spare),
        };
        let old_pools = pools.all().iter().filter(|pool| pool.is_given_up());
        RecodingState {
            outdated: outdated.into_iter().map(describe).collect(),
            bytes: all.iter().map(|one| one.new_shards().bytes).sum(),
            room: rooms.unwrap_or_default().into_iter().min().unwrap_or(0),
            limit: 0,
            old_pools: u32::try_from(old_pools.count()).unwrap_or(u32::MAX),
            due_chunks: due.totals.iter().map(|(_, row)| row.chunks).sum(),
            is_only_due: all.iter().all(|one| one.is_due),
            is_searching: due.is_searching,
        }
    }

    /// The bytes of shards that may be written into a pool now, or why there are none.
    fn room(
        &self,
        pool: u8,
        longest: u64,
        margins: &BTreeMap<DiskId, DiskMargin>,
    ) -> Result<u64, RepairObstacle> {
        if self.cluster.frozen_since != 0 {
            return Err(RepairObstacle::RecodingAwaitsRestoreCheck);
        }
        if self.cluster.movement_paused {
            return Err(RepairObstacle::RecodingPaused(DATA_MOVEMENT));
        }
        let mut slots: BTreeMap<DiskId, u64> = BTreeMap::new();
        let table = self.protection.seats.table.pool(pool).into_iter();
        for slot in table
            .flat_map(|table| table.rows())
            .flat_map(|row| &row.slots)
        {
            *slots.entry(slot.write_disk()).or_default() += 1;
        }
        let all: u64 = slots.values().sum();
        let mut least = u64::MAX;
        for (disk, held) in slots {
            // A whole chunk must not be replaced by one that lacks shards.
            if self.protection.away.contains(&disk) {
                return Err(RepairObstacle::RecodingTargetOffline(disk));
            }
            let Some(margin) = margins.get(&disk) else {
                continue;
            };
            let floor = margin.floor(longest);
            let room = margin.free.saturating_sub(floor) / STEP_PARTS;
            if room < limits::SMALL_CHUNK_LEN {
                return Err(RepairObstacle::RecodingTargetFull {
                    disk,
                    free: margin.free,
                    needed: floor + STEP_PARTS * limits::SMALL_CHUNK_LEN,
                });
            }
            least = least.min(room.saturating_mul(all) / held);
        }
        Ok(least)
    }
}

/// Counts the copies of small chunks with the coding of their class.
fn as_operators_know_it(pools: &PoolSet<'_>, stored: PoolCoding) -> PoolCoding {
    let pool = pools.get(stored.pool).into_iter();
    let mut codings = pool.flat_map(|pool| pool.uses.iter().filter_map(|one| pool.coding_of(one)));
    codings.find(|own| stored.satisfies(*own)).unwrap_or(stored)
}

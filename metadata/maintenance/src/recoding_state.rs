//! How much data still has a coding that is given up, and how much the job may write now. It follows from the totals of
//! the partitions. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{Coding, DiskId, limits};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_wire::metadata::{ClusterAnswer, OutdatedData, RecodingState};
use cairn_wire::pools::{PoolCoding, PoolSet};

use super::protection::ProtectionFacts;
use crate::disk_health::{DiskHealth, HealthMap};

/// The recoding leaves one of so many parts of each disk to the clients. Old shards are deleted only after a minute or two.
pub(super) const RESERVE_PARTS: u64 = 25;
/// The job may use one of so many parts of the room at once, because the reports of the disks are some seconds old.
const STEP_PARTS: u64 = 4;

/// The room that the recoding leaves on a disk.
pub(super) fn reserve(cluster: &ClusterAnswer, disk: DiskId) -> u64 {
    let room = cluster
        .rooms
        .iter()
        .find(|room| room.disk == disk.0.as_slice());
    room.map_or(0, |room| room.usable / RESERVE_PARTS)
}

/// The pool and the coding of some chunks.
pub(super) fn stored_as(total: &ChunkTotal) -> Option<PoolCoding> {
    Some(PoolCoding {
        pool: total.key.pool,
        coding: Coding::new(total.key.data, total.key.parity).ok()?,
    })
}

/// Where some chunks have to go. `None` if they stay.
pub(super) fn destination(pools: &PoolSet<'_>, total: &ChunkTotal) -> Option<PoolCoding> {
    let stored = stored_as(total)?;
    let wanted = pools.of_class(pools.strongest(&pools.classes_of(stored, &[])))?;
    (!stored.satisfies(wanted)).then_some(wanted)
}

/// The bytes of the shards that some chunks have in another coding. If they are copies, only their mean length tells
/// whether they are small.
pub(super) fn shard_bytes(total: &ChunkTotal, coding: Coding) -> u64 {
    let is_small = total.row.bytes / total.row.chunks.max(1) < limits::SMALL_CHUNK_LEN;
    let coding = if is_small { coding.copies() } else { coding };
    let stored = total.row.bytes.saturating_sub(total.row.saved_bytes);
    (stored.div_ceil(coding.data() as u64)).saturating_mul(coding.shards() as u64)
}

/// The bytes of shards that the recoding has yet to write.
pub(super) fn bytes_left(pools: &PoolSet<'_>, totals: &[ChunkTotal]) -> u64 {
    let bytes = |total| Some(shard_bytes(total, destination(pools, total)?.coding));
    totals.iter().filter_map(bytes).sum()
}

/// What the state of the recoding depends on.
#[derive(Debug)]
pub(super) struct RecodingFacts<'a> {
    pub(super) cluster: &'a ClusterAnswer,
    pub(super) protection: &'a ProtectionFacts<'a>,
    pub(super) health: &'a HealthMap,
}

impl RecodingFacts<'_> {
    /// Describes the recoding, and adds what holds it up to `obstacles`.
    pub(super) fn state(
        &self,
        totals: &[ChunkTotal],
        obstacles: &mut Vec<String>,
    ) -> RecodingState {
        let pools = &self.protection.seats.pools;
        let mut outdated: BTreeMap<PoolCoding, Vec<ChunkTotal>> = BTreeMap::new();
        let mut targets = BTreeSet::new();
        for total in totals {
            if let Some((stored, wanted)) = stored_as(total).zip(destination(pools, total)) {
                outdated
                    .entry(as_operators_know_it(pools, stored))
                    .or_default()
                    .push(*total);
                targets.insert(wanted.pool);
            }
        }
        if outdated.is_empty() {
            // A shared chunk may have to follow another class, which the totals do not tell.
            let in_use = pools.all().iter().filter(|pool| !pool.is_given_up());
            targets.extend(in_use.map(|pool| pool.id()));
        }
        let rooms: Result<Vec<u64>, String> =
            targets.into_iter().map(|pool| self.room(pool)).collect();
        if let Some(obstacle) = rooms.as_ref().err().filter(|_| !outdated.is_empty()) {
            obstacles.push(obstacle.clone());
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
            bytes: bytes_left(pools, totals),
            room: rooms.unwrap_or_default().into_iter().min().unwrap_or(0),
            limit: 0,
            old_pools: u32::try_from(old_pools.count()).unwrap_or(u32::MAX),
        }
    }

    /// The bytes of shards that may be written into a pool now, or why there are none.
    fn room(&self, pool: u8) -> Result<u64, String> {
        if self.cluster.frozen_since != 0 {
            return Err(
                "Nothing is recoded until the check after the restore has ended.".to_owned(),
            );
        }
        if self.cluster.movement_paused {
            return Err("Nothing is recoded while the job data-movement is paused.".to_owned());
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
                return Err(format!(
                    "The recoding waits for disk {disk}, which is away. Bring it back, or replace it."
                ));
            }
            if let Some(DiskHealth::Ready { free: Some(free) }) = self.health.get(&disk) {
                let room = free.saturating_sub(reserve(self.cluster, disk)) / STEP_PARTS;
                least = least.min(room.saturating_mul(all) / held);
            }
            if least < limits::MIB {
                return Err(format!(
                    "The recoding waits for room on disk {disk}. Old shards are deleted after about two minutes; if it waits longer, add disks or delete objects."
                ));
            }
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

//! The free space that a change of a coding needs on each disk. The plan and the job use the same figures, so that a change
//! which is accepted can end. This module does no I/O.
//!
//! ```text
//!   usable capacity  | live shards | garbage | condemned shards | free                |
//!                                  |----------------- unused -------------------------|
//!                                            |-------------- expected ----------------|
//!                                                               | for the job | floor |
//! ```
//!
//! Condemned shards are deleted within minutes. Garbage may be compacted only when the disk gets fuller, so the job does not
//! wait for it.

use std::collections::BTreeMap;

use cairn_model::{Coding, DiskId, limits};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_state::query::DueChunks;
use cairn_wire::metadata::ClusterAnswer;

use super::placement::disk_id;
use crate::disk_health::{DiskHealth, HealthMap};
use crate::replica::ReportedRoom;

/// A change must leave one of so many parts of each disk to the clients.
pub(super) const RESERVE_PARTS: u64 = 25;
/// On a disk that is fuller than planned, the job still leaves one of so many parts.
const LEAST_RESERVE_PARTS: u64 = 100;
/// The most that a record adds to a shard: its header, its trailer and the padding of its last unit.
const RECORD_OVERHEAD: u64 = 4 * limits::KIB + 256;
/// The checksums of the cells add less than one of so many parts.
const CHECKSUM_PARTS: u64 = 800;

/// What a change of a coding depends on, besides the totals and the health of the disks.
#[derive(Debug, Default)]
pub struct RecodingInputs {
    /// The chunks that wait for a coding although their own is not given up.
    pub due: DueChunks,
    /// What the disks report now. Their stored weights ignore what the metadata and other files have taken since the
    /// disks were weighed.
    pub rooms: BTreeMap<DiskId, ReportedRoom>,
}

impl RecodingInputs {
    /// The usable capacity of a disk, if it is known.
    pub(super) fn usable_of(&self, cluster: &ClusterAnswer, disk: DiskId) -> Option<u64> {
        let stored = weight(cluster, disk)?;
        Some(self.rooms.get(&disk).map_or(stored, |room| room.usable))
    }
}

/// The reserve of a disk, by its stored weight.
pub(super) fn reserve(cluster: &ClusterAnswer, disk: DiskId) -> u64 {
    weight(cluster, disk).unwrap_or(0) / RESERVE_PARTS
}

fn weight(cluster: &ClusterAnswer, disk: DiskId) -> Option<u64> {
    let mut rooms = cluster.rooms.iter();
    Some(rooms.find(|room| room.disk == disk.0.as_slice())?.usable)
}

/// The free space of a disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskMargin {
    usable: u64,
    /// What can be written now.
    pub(super) free: u64,
    /// What is free once the condemned shards are deleted.
    expected: u64,
    /// What is free once the garbage is compacted too.
    pub(super) unused: u64,
}

impl DiskMargin {
    /// The margins of the disks that are ready.
    pub(super) fn of_all(
        cluster: &ClusterAnswer,
        inputs: &RecodingInputs,
        health: &HealthMap,
        totals: &[ChunkTotal],
    ) -> BTreeMap<DiskId, Self> {
        let mut live: BTreeMap<DiskId, u64> = BTreeMap::new();
        for total in totals {
            for disk in disks_of(cluster, total) {
                *live.entry(disk).or_default() += record_bytes(total);
            }
        }
        let margin = |(disk, health): (&DiskId, &DiskHealth)| {
            let DiskHealth::Ready { free: Some(free) } = *health else {
                return None;
            };
            let usable = inputs.usable_of(cluster, *disk).unwrap_or(0);
            let live = live.get(disk).copied().unwrap_or(0);
            let stored = inputs.rooms.get(disk).map_or(0, |room| room.used);
            let margin = Self {
                usable,
                free,
                expected: free.saturating_add(stored.saturating_sub(live)),
                unused: usable.saturating_sub(live).max(free),
            };
            Some((*disk, margin))
        };
        health.iter().filter_map(margin).collect()
    }

    /// The free space that the job leaves if it writes shards of up to `longest` bytes.
    ///
    /// That is the reserve, unless waiting cannot bring the reserve back. The job and the clients then share what is left.
    pub(super) fn floor(self, longest: u64) -> u64 {
        let reserve = self.usable / RESERVE_PARTS;
        reserve
            .min(self.expected / 2)
            .max(self.least_floor(longest))
    }

    /// The free space without which the job writes nothing.
    pub(super) fn least_floor(self, longest: u64) -> u64 {
        longest.max(self.usable / LEAST_RESERVE_PARTS)
    }
}

/// The disks with the shards of some chunks.
pub(super) fn disks_of(
    cluster: &ClusterAnswer,
    total: &ChunkTotal,
) -> impl Iterator<Item = DiskId> {
    let shards = usize::from(total.key.data) + usize::from(total.key.parity);
    let row = cluster.partition(total.key.partition).into_iter();
    let disks = row.flat_map(|row| &row.current).take(shards);
    disks.filter_map(disk_id)
}

/// The space that one shard of each of some chunks takes on its disk.
pub(super) fn record_bytes(total: &ChunkTotal) -> u64 {
    with_overhead(total.row.shard_bytes, total.row.chunks)
}

fn with_overhead(bytes: u64, records: u64) -> u64 {
    let overhead = records.saturating_mul(RECORD_OVERHEAD);
    overhead.saturating_add(bytes.saturating_add(bytes / CHECKSUM_PARTS))
}

/// The shards that some chunks have in another coding.
#[derive(Clone, Copy, Debug)]
pub(super) struct NewShards {
    /// Their length.
    pub(super) bytes: u64,
    /// The space that they take on the disks.
    pub(super) on_disks: u64,
    /// The mean space of one of them.
    pub(super) each: u64,
}

impl NewShards {
    /// If the chunks are copies, only their mean length tells whether they are small.
    pub(super) fn of(total: &ChunkTotal, coding: Coding) -> Self {
        let chunks = total.row.chunks.max(1);
        let is_small = total.row.bytes / chunks < limits::SMALL_CHUNK_LEN;
        let coding = if is_small { coding.copies() } else { coding };
        let stored = total.row.bytes.saturating_sub(total.row.saved_bytes);
        let (slot, shards) = (
            stored.div_ceil(coding.data() as u64),
            coding.shards() as u64,
        );
        let records = with_overhead(slot, total.row.chunks);
        Self {
            bytes: slot.saturating_mul(shards),
            on_disks: records.saturating_mul(shards),
            each: records / chunks,
        }
    }
}

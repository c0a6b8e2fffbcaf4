//! Decides what happens to stray shards: those on a disk that their slot has left. This module does no I/O.
//!
//! | the chunk | the disk of the slot | the stray shard |
//! |---|---|---|
//! | is whole | has the shard | is deleted |
//! | has missing or suspect shards | has the shard | is spared |
//! | is alive | lacks the shard | is named in the chunk row, so that repair fetches it |
//! | lists the shard as missing | moves or is away | is named in the chunk row too |
//! | is alive, and its slot moves | | is spared |
//! | may still be committed | | is spared |
//! | is not needed | | is left to the deletion of garbage |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::incarnation::pool_of;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation};
use cairn_placement::PoolTables;
use cairn_rpc::{DiskSlots, ReleasedShard, ShardFound};
use cairn_wire::metadata::{Chunk, MissingShard, MissingShards, SessionsAnswer, SlotRelease};

use super::inventory::{self, ChunkIncarnation};
use super::orders::Seats;
use super::{orphans, placement};

/// A slot of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SlotId {
    pub(super) partition: u32,
    pub(super) slot: u8,
}

/// The slots whose shards belong on a disk.
pub(super) fn slots_of(seats: &Seats, disk: DiskId) -> Option<DiskSlots> {
    let pools = seats.table.pools().map(|(pool, _)| pool).collect();
    DiskSlots::of_pools(
        pools,
        seats.table.rows().map(|(partition, row)| {
            let mut slots = (0..).zip(&row.slots);
            let (slot, _) = slots.find(|(_, slot)| slot.read_disks().any(|own| own == disk))?;
            let is_dropped =
                planted(Bug::ReleaseBeforeCutOver) && is_released(seats, partition, slot, disk);
            (!is_dropped).then_some(slot)
        }),
    )
}

/// The disks that a slot has left since the tables were `before`, each with the present epoch of that partition.
pub(super) fn departures(before: &PoolTables, seats: &Seats) -> Vec<(DiskId, u64)> {
    let mut departures = Vec::new();
    for (partition, old) in before.rows() {
        let row = seats.table.row(partition);
        let Some(row) = row.filter(|row| row.epoch != old.epoch) else {
            continue;
        };
        for (old, slot) in old.slots.iter().zip(&row.slots) {
            let has_left = |disk: &DiskId| slot.read_disks().all(|own| own != *disk);
            let left = old.read_disks().filter(has_left);
            departures.extend(left.map(|disk| (disk, row.epoch)));
        }
    }
    departures
}

fn is_released(seats: &Seats, partition: u32, slot: u8, disk: DiskId) -> bool {
    let released = seats.released.get(&partition);
    released.is_some_and(|released| released.contains(&(slot, disk)))
}

/// The stray shards of one page of a disk. The table must be read before the page, and the sessions after it and before
/// the rows.
#[derive(Debug)]
pub(super) struct StrayShards<'a> {
    pub(super) disk: DiskId,
    pub(super) shards: &'a [ShardFound],
    pub(super) seats: &'a Seats,
    pub(super) sessions: &'a SessionsAnswer,
    pub(super) rows: &'a [Chunk],
}

/// What to do about the stray shards of a page.
#[derive(Debug, Default)]
pub(super) struct StrayVerdict {
    /// The shards that committed releases allow to delete.
    pub(super) delete: Vec<ReleasedShard>,
    /// The releases that the table lacks. Their shards are spared until it has them.
    pub(super) begin: Vec<SlotRelease>,
    /// The chunks that need the shard of this disk.
    pub(super) needed: Vec<MissingShards>,
    /// The slots of which the disk keeps shards that have to be looked at again.
    pub(super) spared: BTreeSet<SlotId>,
}

impl StrayShards<'_> {
    fn rows(&self) -> BTreeMap<ChunkIncarnation, &Chunk> {
        let named = |row| Some((inventory::incarnation_of(row)?, row));
        self.rows.iter().filter_map(named).collect()
    }

    fn slot_of(&self, shard: &ShardFound) -> SlotId {
        SlotId {
            partition: shard.incarnation.partition_number(self.seats.table.bits()),
            slot: shard.shard,
        }
    }

    /// The disk that should have a shard. `None` while its slot moves.
    fn home(&self, id: SlotId) -> Option<DiskId> {
        let slot = self.seats.slot(id.partition, id.slot)?;
        slot.next.is_none().then_some(slot.current)
    }

    /// The shards that each other disk is asked for.
    pub(super) fn questions(&self) -> BTreeMap<DiskId, Vec<ShardFound>> {
        let rows = self.rows();
        let mut questions: BTreeMap<DiskId, Vec<ShardFound>> = BTreeMap::new();
        for shard in self.shards {
            let home = self.home(self.slot_of(shard));
            let home = home.filter(|home| *home != self.disk && !self.seats.is_gone(*home));
            if let Some(home) =
                home.filter(|_| rows.contains_key(&(shard.incarnation, shard.chunk)))
            {
                questions.entry(home).or_default().push(*shard);
            }
        }
        questions
    }

    /// `answers` has, for each disk that has answered its questions, the shards that it has.
    pub(super) fn judge(&self, answers: &BTreeMap<DiskId, Vec<ShardFound>>) -> StrayVerdict {
        let rows = self.rows();
        let key = |shard: &ShardFound| -> (Incarnation, u8) { (shard.incarnation, shard.shard) };
        let at_home: BTreeSet<_> = answers.values().flatten().map(key).collect();
        let mut verdict = StrayVerdict::default();
        let mut unreleased = BTreeSet::new();
        for shard in self.shards {
            let id = self.slot_of(shard);
            let Some(row) = rows.get(&(shard.incarnation, shard.chunk)) else {
                if !orphans::has_ended(shard.incarnation, self.sessions) {
                    verdict.spared.insert(id);
                }
                continue;
            };
            let Some(epoch) = self.seats.table.row(id.partition).map(|row| row.epoch) else {
                continue;
            };
            let is_released = is_released(self.seats, id.partition, id.slot, self.disk);
            let is_at_home = at_home.contains(&key(shard)) || planted(Bug::ReleaseBeforeCutOver);
            if is_released && is_at_home && !row.suspect && row.missing.is_empty() {
                let shard = *shard;
                verdict.delete.push(ReleasedShard { shard, epoch });
            } else if row.live {
                verdict.spared.insert(id);
                unreleased.extend((!is_released).then_some(id));
                let is_asked = self
                    .home(id)
                    .is_some_and(|home| answers.contains_key(&home));
                // A disk that is admitted late after a restore may have the only shards, and readers need them now.
                let is_listed = row
                    .missing
                    .iter()
                    .any(|one| one.shard == u32::from(id.slot));
                if (is_asked || is_listed) && !is_at_home {
                    verdict.needed.extend(self.need(row, id.slot, epoch));
                }
            }
        }
        let release = |id: SlotId| {
            Some(SlotRelease {
                pool: pool_of(id.partition).into(),
                partition: id.partition,
                slot: id.slot.into(),
                disk: Bytes::copy_from_slice(&self.disk.0),
                epoch: self.seats.table.row(id.partition)?.epoch,
            })
        };
        verdict.begin = unreleased.into_iter().filter_map(release).collect();
        verdict
    }

    /// Names this disk as the one that has a shard, unless the row names one that can be read.
    fn need(&self, row: &Chunk, shard: u8, epoch: u64) -> Option<MissingShards> {
        let coding = row.coding?.read()?;
        let listed = row.missing.iter().find(|one| one.shard == u32::from(shard));
        let found = listed.and_then(|one| placement::disk_id(&one.found));
        let is_known = found.is_some_and(|disk| {
            self.seats.staying.contains(&disk) && self.seats.reachable.contains(&disk)
        });
        (usize::from(shard) < coding.shards() && !is_known).then(|| MissingShards {
            domain: row.domain,
            sha256: row.sha256.clone(),
            incarnation: row.incarnation.clone(),
            epoch,
            missing: vec![MissingShard {
                shard: shard.into(),
                disk: Bytes::new(),
                found: Bytes::copy_from_slice(&self.disk.0),
            }],
        })
    }
}

#[cfg(test)]
mod tests;

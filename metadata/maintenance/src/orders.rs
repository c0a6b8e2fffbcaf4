//! Decides which shards of a chunk to rebuild, on which disk and from which sources, and what to record
//! afterwards. This module does no I/O.
//!
//! A shard is rebuilt on the disk that its slot is written to now, which is `next` during a move. The row's
//! record of the missing shard may name a disk that the slot has begun to leave since.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::{ChunkId, Coding, DiskId, Incarnation, limits};
use cairn_placement::{PartitionRow, PoolTables, Slot};
use cairn_rpc::Rebuild;
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    Chunk, ClearSuspect, ClusterAnswer, MissingShard, MissingShards, RecordRepairs,
};
use cairn_wire::pools::PoolSet;

use super::{inventory, placement};

/// The partition table and the state of the disks.
#[derive(Clone, Debug)]
pub struct Seats {
    /// The partition tables.
    pub table: PoolTables,
    /// The pools that they belong to.
    pub pools: PoolSet<'static>,
    /// Disks that an operator has declared lost.
    pub lost: BTreeSet<DiskId>,
    /// All other disks of the cluster.
    pub staying: BTreeSet<DiskId>,
    /// Disks that answer.
    pub reachable: BTreeSet<DiskId>,
    /// Disks that are emptied because they have failed or are silent.
    pub absent: BTreeSet<DiskId>,
    /// For each partition, the slots that have left a disk which may still have their shards.
    pub released: BTreeMap<u32, Vec<(u8, DiskId)>>,
    /// The metadata group.
    pub group: u16,
    /// Whether the chunks can be read in the order of their incarnations.
    pub is_indexed: bool,
}

impl Seats {
    /// Reads the cluster row. `None` before the first partition table is placed.
    #[must_use]
    pub fn read(cluster: &ClusterAnswer, reachable: BTreeSet<DiskId>) -> Option<Self> {
        let mut released: BTreeMap<u32, Vec<(u8, DiskId)>> = BTreeMap::new();
        for release in &cluster.releases {
            let slot = u8::try_from(release.slot).ok();
            let place = slot.zip(placement::disk_id(&release.disk));
            released.entry(release.partition).or_default().extend(place);
        }
        Some(Self {
            absent: (cluster.absent.iter().filter_map(placement::disk_id)).collect(),
            released,
            group: u16::try_from(cluster.group).ok()?,
            is_indexed: cluster.is_indexed,
            table: placement::table(cluster)?,
            pools: cluster.pool_set().into_owned(),
            lost: placement::lost(cluster),
            staying: placement::staying(cluster).into_iter().collect(),
            reachable,
        })
    }

    /// Whether a slot is on a lost disk. Then its shards are lost too, whether the slot moves or not.
    #[must_use]
    pub fn is_lost(&self, partition: u32, slot: u8) -> bool {
        let slot = self.slot(partition, slot);
        slot.is_some_and(|slot| self.lost.contains(&slot.current))
    }

    pub(crate) fn slot(&self, partition: u32, slot: u8) -> Option<Slot> {
        let row = self.table.row(partition)?;
        row.slots.get(usize::from(slot)).copied()
    }

    /// The disks that have a slot in any pool, or get one.
    pub(crate) fn named_disks(&self) -> BTreeSet<DiskId> {
        self.table.rows().flat_map(|(_, row)| row.disks()).collect()
    }

    /// Whether a disk is lost or absent, so that its shards are rebuilt on other disks.
    pub(crate) fn is_gone(&self, disk: DiskId) -> bool {
        self.lost.contains(&disk) || self.absent.contains(&disk)
    }

    /// Whether the move of a slot restores protection.
    pub(crate) fn is_urgent(&self, partition: u32, slot: u8) -> bool {
        let slot = self.slot(partition, slot);
        slot.is_some_and(|slot| self.is_gone(slot.current))
    }

    /// How urgent the move of a slot is: the number of slots that its partition lacks, or 0 if it is not among those that
    /// are rebuilt.
    pub(crate) fn danger(&self, partition: u32, slot: u8) -> usize {
        let row = self.table.row(partition);
        let row = row.filter(|_| self.is_urgent(partition, slot));
        let lacks =
            |slot: &&Slot| self.is_gone(slot.current) || !self.reachable.contains(&slot.current);
        row.map_or(0, |row| row.slots.iter().filter(lacks).count())
    }
}

/// A chunk row together with its partition.
#[derive(Clone, Debug)]
pub struct Subject<'a> {
    chunk: ChunkId,
    incarnation: Incarnation,
    coding: Coding,
    table_digest: [u8; 16],
    partition: u32,
    row: &'a Chunk,
    place: &'a PartitionRow,
    seats: &'a Seats,
}

impl<'a> Subject<'a> {
    /// Reads a row. `None` if this build cannot read it, or its pool is newer than `seats`.
    #[must_use]
    pub fn read(row: &'a Chunk, seats: &'a Seats) -> Option<Self> {
        let (incarnation, chunk) = inventory::incarnation_of(row)?;
        let partition = incarnation.partition_number(seats.table.bits());
        let place = seats.table.row(partition)?;
        Some(Self {
            chunk,
            incarnation,
            coding: row.coding?.read()?,
            table_digest: row.table_digest.as_ref().try_into().ok()?,
            partition,
            row,
            place,
            seats,
        })
    }

    /// The id of the chunk.
    #[must_use]
    pub fn chunk(&self) -> ChunkId {
        self.chunk
    }

    /// The incarnation of the chunk.
    pub(crate) fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// The length of each shard.
    pub(crate) fn shard_len(&self) -> u64 {
        self.coding.shard_len(self.row.frames().stored_len())
    }

    /// What the chunk adds to the totals of its partition while it is suspect.
    pub(super) fn suspect_total(&self) -> ChunkTotal {
        let (data, parity, ..) = self.coding.parts();
        let mut key = TotalKey {
            pool: self.incarnation.pool(),
            partition: self.partition,
            data,
            parity,
            missing: 0,
            elsewhere: 0,
            suspect: true,
        };
        for listed in &self.row.missing {
            key.missing |= 1_u32.checked_shl(listed.shard).unwrap_or(0);
            key.elsewhere += u8::from(!listed.found.is_empty());
        }
        let row = TotalRow::of_one(self.coding, self.row.frames());
        ChunkTotal { key, row }
    }

    /// The chunk row.
    #[must_use]
    pub fn row(&self) -> &Chunk {
        self.row
    }

    /// The partition that the incarnation belongs to.
    #[must_use]
    pub fn partition(&self) -> u32 {
        self.partition
    }

    /// Whether the chunk has a shard in this slot.
    #[must_use]
    pub fn has(&self, slot: u8) -> bool {
        self.shards().any(|own| own == slot)
    }

    /// Whether the row records this shard as missing and no disk of the cluster has it. Its slot can move without
    /// it, since nothing is left to lose, and it may never be rebuilt.
    #[must_use]
    pub fn is_nowhere(&self, shard: u8) -> bool {
        self.missing_entry(shard).is_some_and(|missing| {
            let found = placement::disk_id(&missing.found);
            found.is_none_or(|disk| !self.seats.staying.contains(&disk))
        })
    }

    fn shards(&self) -> impl Iterator<Item = u8> + use<> {
        0..u8::try_from(self.coding.shards()).unwrap_or(u8::MAX)
    }

    /// The row's record that a shard is missing, if there is one.
    fn missing_entry(&self, shard: u8) -> Option<&MissingShard> {
        let mut entries = self.row.missing.iter();
        entries.find(|entry| entry.shard == u32::from(shard))
    }

    /// The disk that gets a shard when it is written now.
    fn write_disk(&self, shard: u8) -> Option<DiskId> {
        let slot = self.place.slots.get(usize::from(shard))?;
        Some(slot.write_disk())
    }

    /// The shards that the row expects on one of `disks`, each with its disk. Missing shards are left out.
    #[must_use]
    pub fn on(&self, disks: &BTreeSet<DiskId>) -> BTreeSet<(u8, DiskId)> {
        let expected = |shard: u8| {
            let slot = self.place.slots.get(usize::from(shard))?;
            Some((shard, slot.current)).filter(|(_, disk)| disks.contains(disk))
        };
        let present = (self.shards()).filter(|shard| self.missing_entry(*shard).is_none());
        present.filter_map(expected).collect()
    }

    /// The order to rebuild a shard. `None` if its disk cannot be reached, or the chunk has no such shard.
    #[must_use]
    pub fn order(&self, shard: u8) -> Option<Rebuild> {
        let disk = self.write_disk(shard)?;
        let usable = self.seats.reachable.contains(&disk) && !self.seats.lost.contains(&disk);
        if !usable || !self.has(shard) {
            return None;
        }
        Some(Rebuild {
            chunk: self.chunk,
            incarnation: self.incarnation,
            coding: self.coding,
            chunk_len: self.row.frames().stored_len(),
            table_digest: self.table_digest,
            shard,
            disk,
            epoch: self.place.epoch,
            sources: self.sources(shard, disk),
            thorough: self.row.suspect,
        })
    }

    /// The places to read shards from. Disks that answer come first, and among them those with the wanted shard
    /// itself. Disks that a slot has left come last. Lost and removed disks are left out, and disks that are known to
    /// lack their shard.
    fn sources(&self, wanted: u8, target: DiskId) -> Vec<(u8, DiskId)> {
        let mut sources: Vec<(u8, DiskId)> = Vec::new();
        for shard in self.shards() {
            let missing = self.missing_entry(shard);
            let found = missing.and_then(|missing| placement::disk_id(&missing.found));
            let slot = self.place.slots.get(usize::from(shard));
            let usual = slot.filter(|_| missing.is_none()).into_iter();
            let disks = found
                .into_iter()
                .chain(usual.flat_map(|slot| slot.read_disks()));
            sources.extend(disks.map(|disk| (shard, disk)));
        }
        sources.sort_by_key(|(shard, _)| *shard != wanted);
        let released = self.seats.released.get(&self.partition);
        for place in released.into_iter().flatten() {
            if self.has(place.0) && !sources.contains(place) {
                sources.push(*place);
            }
        }
        // After a restore the target may hold another shard of the chunk.
        sources.retain(|place| *place != (wanted, target) && self.seats.staying.contains(&place.1));
        sources.sort_by_key(|(_, disk)| !self.seats.reachable.contains(disk));
        if self.row.suspect && self.missing_entry(wanted).is_none() {
            // A damaged record still has good cells, and the other shards may be damaged in just those stripes.
            sources.push((wanted, target));
        }
        sources.truncate(limits::REBUILD_SOURCES_MAX);
        sources
    }

    /// The shards to rebuild: the missing ones, or all shards of a suspect chunk.
    #[must_use]
    pub fn wanted(&self) -> Vec<u8> {
        let is_wanted = |shard: &u8| self.row.suspect || self.missing_entry(*shard).is_some();
        self.shards().filter(is_wanted).collect()
    }

    /// Whether any of the wanted shards can be rebuilt now, that is, whether its disk answers.
    #[must_use]
    pub fn can_be_helped(&self) -> bool {
        let mut wanted = self.wanted().into_iter();
        wanted.any(|shard| self.order(shard).is_some())
    }

    /// The shards that are not where the row expects them, given the places where an inventory found shards of
    /// the incarnation. `None` if there are none. A shard that is already recorded as missing is named again
    /// only if it was found in another place.
    #[must_use]
    pub fn missing(&self, found: &BTreeSet<(u8, DiskId)>) -> Option<MissingShards> {
        let missing: Vec<MissingShard> = (self.shards())
            .filter_map(|shard| self.missing_shard(shard, found))
            .collect();
        (!missing.is_empty()).then(|| MissingShards {
            domain: self.row.domain,
            sha256: self.row.sha256.clone(),
            incarnation: self.row.incarnation.clone(),
            epoch: self.place.epoch,
            missing,
        })
    }

    fn missing_shard(&self, shard: u8, found: &BTreeSet<(u8, DiskId)>) -> Option<MissingShard> {
        let slot = self.place.slots.get(usize::from(shard))?;
        let mut places = found.iter().filter(|(own, _)| *own == shard);
        let elsewhere = places.clone().find(|(_, disk)| *disk != slot.write_disk());
        let elsewhere = elsewhere.map(|(_, disk)| *disk);
        let recorded = self.missing_entry(shard);
        let known = match recorded.map(|missing| placement::disk_id(&missing.found)) {
            None => places.any(|(_, disk)| slot.read_disks().any(|wanted| wanted == *disk)),
            Some(None) => elsewhere.is_none(),
            Some(Some(disk)) => found.contains(&(shard, disk)),
        };
        (!known).then(|| MissingShard {
            shard: shard.into(),
            disk: Bytes::new(),
            found: elsewhere.map_or_else(Bytes::new, |disk| Bytes::copy_from_slice(&disk.0)),
        })
    }

    /// The commands that record that the shards in `good` are on their disks.
    #[must_use]
    pub fn settle(&self, good: &BTreeSet<u8>) -> Vec<Command> {
        let is_good = |entry: &&MissingShard| {
            u8::try_from(entry.shard).is_ok_and(|shard| good.contains(&shard))
        };
        let named = |entry: &MissingShard| MissingShard {
            found: Bytes::new(),
            ..entry.clone()
        };
        let missing = self.row.missing.iter();
        let rebuilt: Vec<MissingShard> = missing.filter(is_good).map(named).collect();
        let none_missing = rebuilt.len() == self.row.missing.len();
        let mut commands = Vec::new();
        if !rebuilt.is_empty() {
            commands.push(Command::RecordRepairs(RecordRepairs {
                domain: self.row.domain,
                sha256: self.row.sha256.clone(),
                incarnation: self.row.incarnation.clone(),
                epoch: self.place.epoch,
                repaired: rebuilt,
            }));
        }
        if self.row.suspect && none_missing && self.shards().all(|shard| good.contains(&shard)) {
            commands.push(Command::ClearSuspect(ClearSuspect {
                domain: self.row.domain,
                sha256: self.row.sha256.clone(),
                incarnation: self.row.incarnation.clone(),
                epoch: self.place.epoch,
                suspicions: self.row.suspicions,
            }));
        }
        commands
    }
}

#[cfg(test)]
mod tests;

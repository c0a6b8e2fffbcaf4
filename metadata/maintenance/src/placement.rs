//! Converts the cluster row to the types of the placement crate, and decides when to place the first
//! partition table. This module does no I/O.
//!
//! A cluster of several nodes is created without disks. The disks join one after the other, and the first
//! table spreads data only over those that it knows. So the table is placed once there are enough disks
//! and none has joined for [`QUIET`]. It waits as long again for the sizes of the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{Coding, DiskId, DomainLevel, NodeId, limits};
use cairn_placement::{
    Candidate, PartitionRow, PartitionTable, PlacementError, PoolTables, ShardSpread, Slot,
    first_table, founding,
};
use cairn_wire::metadata::{self as wire, ClusterAnswer, Disk, PlaceTable, PoolRule};

/// How long no disk may join before the first table is placed.
pub const QUIET: Duration = Duration::from_secs(3);

/// Sizes that differ by at most this percentage count as equal.
pub(super) const TOLERANCE_PERCENT: u64 = 3;

/// The disks of the cluster, and since when none has joined.
#[derive(Debug, Default)]
pub struct Quiet {
    disks: Vec<Disk>,
    since: Duration,
}

impl Quiet {
    /// The first table, if it can be placed at `now` of the monotonic clock.
    pub fn place(&mut self, cluster: &ClusterAnswer, now: Duration) -> Option<PlaceTable> {
        if cluster.cluster.is_empty() || !cluster.partitions.is_empty() {
            return None;
        }
        if self.disks != cluster.disks {
            self.disks.clone_from(&cluster.disks);
            self.since = now;
        }
        let wait = if is_weighed(cluster) {
            QUIET
        } else {
            2 * QUIET
        };
        if now.saturating_sub(self.since) < wait {
            return None;
        }
        match first(cluster) {
            Ok(table) => table,
            Err(error) => {
                tracing::debug!(%error, "the first table cannot be placed yet");
                None
            }
        }
    }
}

/// Whether the metadata nodes of a new cluster have their votes, up to the three that survive a loss. Before that, an
/// acknowledged object would be lost with the first node, wherever its shards are.
pub(super) fn has_enough_voters(cluster: &ClusterAnswer, voters: usize) -> bool {
    let may_vote = |node: &&wire::Node| node.roles & wire::Role::Metadata as u32 != 0;
    voters >= cluster.nodes.iter().filter(may_vote).count().min(3)
}

/// Places the first table on the disks that the cluster has now. `None` if this build cannot read the
/// storage class.
///
/// # Errors
/// There are too few failure domains.
pub fn first(cluster: &ClusterAnswer) -> Result<Option<PlaceTable>, PlacementError> {
    let Some((coding, level)) = class(cluster) else {
        return Ok(None);
    };
    let view = candidates(cluster);
    let seed = seed(&cluster.cluster);
    // Without a spread that fits, the attempt with one shard in each domain says what is missing.
    let spread = founding::first_spread(&view, level, coding).unwrap_or(level.into());
    let table = first_table(&view, spread, cluster.partition_bits, coding.shards(), seed)?;
    Ok(encode(cluster, &table).map(|table| PlaceTable {
        shards_per_domain: match spread.per_domain {
            1 => 0,
            several => u32::try_from(several).unwrap_or(u32::MAX),
        },
        ..table
    }))
}

/// Writes a table as commands have it. `None` if it names a disk that is no member.
pub(super) fn encode(cluster: &ClusterAnswer, table: &PartitionTable) -> Option<PlaceTable> {
    let named = table.rows().iter().flat_map(|row| &row.slots);
    let index = |disk: DiskId| {
        let place = (cluster.disks.iter()).position(|known| known.disk.as_ref() == disk.0);
        place.and_then(|place| u16::try_from(place).ok())
    };
    let slots: Option<Vec<[u8; 2]>> = named
        .map(|slot| index(slot.current).map(u16::to_be_bytes))
        .collect();
    slots.map(|slots| PlaceTable {
        slots: slots.concat().into(),
        disks: (cluster.disks.iter())
            .map(|disk| disk.disk.clone())
            .collect(),
        shards_per_domain: 0,
    })
}

/// The coding and the failure domain of the class `STANDARD`.
#[must_use]
pub fn class(cluster: &ClusterAnswer) -> Option<(Coding, DomainLevel)> {
    let class = cluster.classes.first()?;
    Some((class.coding?.read()?, class.level()?))
}

/// The disks of the cluster, weighted by their usable room. A disk that leaves or is absent has weight 0.
#[must_use]
pub fn candidates(cluster: &ClusterAnswer) -> Vec<Candidate> {
    let emptied = emptied(cluster);
    let rooms = (cluster.rooms.iter()).filter(|room| !emptied.contains(&room.disk));
    let rooms = rooms.filter_map(|room| Some((disk_id(&room.disk)?, room.usable)));
    let weights = DiskWeights::new(rooms);
    let candidate = |member: &Disk| {
        let disk = disk_id(&member.disk)?;
        let takes_data = !emptied.contains(&member.disk);
        Some(Candidate {
            disk,
            node: NodeId(member.node),
            zone: member.zone.clone(),
            weight: if takes_data { weights.of(disk) } else { 0 },
        })
    };
    cluster.disks.iter().filter_map(candidate).collect()
}

/// The [`candidates`] of a pool. Disks of another kind have weight 0.
pub(super) fn candidates_for(cluster: &ClusterAnswer, rule: &PoolRule) -> Vec<Candidate> {
    let mut view = candidates(cluster);
    for candidate in view
        .iter_mut()
        .filter(|one| !cluster.admits(rule, &one.disk.0))
    {
        candidate.weight = 0;
    }
    view
}

/// How a rule keeps shards apart. `None` if this build does not know its failure domain.
pub(super) fn spread(rule: &PoolRule) -> Option<ShardSpread> {
    Some(ShardSpread {
        level: rule.level()?,
        per_domain: rule.most_shards(),
    })
}

/// Whether the sizes are known of all disks that take data.
#[must_use]
pub fn is_weighed(cluster: &ClusterAnswer) -> bool {
    let mut settled = emptied(cluster);
    settled.extend(cluster.rooms.iter().map(|room| &room.disk));
    cluster
        .disks
        .iter()
        .all(|member| settled.contains(&member.disk))
}

/// The disks that take no data.
fn emptied(cluster: &ClusterAnswer) -> BTreeSet<&Bytes> {
    let leaving = cluster.leaving.iter().map(|one| &one.disk);
    leaving.chain(&cluster.absent).collect()
}

/// The weights of disks that take data: their usable room in MiB, and at least 1.
///
/// Disks of almost the same size get the same weight, so that no data moves because one of them has a few other files.
#[derive(Debug)]
pub struct DiskWeights {
    known: BTreeMap<DiskId, u32>,
    median: u32,
}

impl DiskWeights {
    /// Takes disks with their usable room in bytes.
    pub fn new(rooms: impl IntoIterator<Item = (DiskId, u64)>) -> Self {
        let mut rooms: Vec<(DiskId, u64)> = rooms.into_iter().collect();
        rooms.sort_unstable_by_key(|(_, usable)| *usable);
        let mut weights = Vec::new();
        let mut smallest_alike = 0;
        for (disk, usable) in rooms {
            if usable - smallest_alike > smallest_alike / 100 * TOLERANCE_PERCENT {
                smallest_alike = usable;
            }
            let weight = u32::try_from(smallest_alike / limits::MIB).unwrap_or(u32::MAX);
            weights.push((disk, weight.max(1)));
        }
        let middle = weights.get(weights.len() / 2);
        Self {
            median: middle.map_or(1, |(_, weight)| *weight),
            known: weights.into_iter().collect(),
        }
    }

    /// The weight of a disk. One of unknown size gets the median of the others.
    #[must_use]
    pub fn of(&self, disk: DiskId) -> u32 {
        self.known.get(&disk).copied().unwrap_or(self.median)
    }
}

/// The partition tables; `None` before the first one is placed.
#[must_use]
pub fn table(cluster: &ClusterAnswer) -> Option<PoolTables> {
    let rows = cluster
        .numbered_partitions()
        .map(|(number, one)| Some((number, row(one)?)));
    PoolTables::new(cluster.partition_bits, rows.collect::<Option<_>>()?).ok()
}

fn row(row: &wire::PartitionRow) -> Option<PartitionRow> {
    let slot = |(at, current): (usize, &Bytes)| {
        let next = row.next.get(at).filter(|next| !next.is_empty());
        let next = match next {
            Some(next) => Some(disk_id(next)?),
            None => None,
        };
        Some(Slot {
            current: disk_id(current)?,
            next,
        })
    };
    let slots: Option<Vec<Slot>> = row.current.iter().enumerate().map(slot).collect();
    Some(PartitionRow {
        epoch: row.epoch,
        slots: slots?,
    })
}

/// The disks that an operator has declared lost.
#[must_use]
pub fn lost(cluster: &ClusterAnswer) -> BTreeSet<DiskId> {
    let lost = cluster.leaving.iter().filter(|disk| disk.lost);
    lost.filter_map(|disk| disk_id(&disk.disk)).collect()
}

/// The disks that are not lost.
#[must_use]
pub fn staying(cluster: &ClusterAnswer) -> Vec<DiskId> {
    let lost = lost(cluster);
    let disks = cluster.disks.iter();
    let disks = disks.filter_map(|disk| disk_id(&disk.disk));
    disks.filter(|disk| !lost.contains(disk)).collect()
}

/// Reads a disk id. `None` for an empty one, which stands for "no disk".
#[must_use]
pub fn disk_id(bytes: &Bytes) -> Option<DiskId> {
    bytes.as_ref().try_into().ok().map(DiskId)
}

/// The seed of the placement. It depends on the cluster only, so that a new leader plans the same moves.
pub(super) fn seed(cluster: &[u8]) -> u64 {
    cluster
        .first_chunk::<8>()
        .map_or(0, |head| u64::from_be_bytes(*head))
}

/// The disks of the cluster by their IDs.
pub(super) fn members(cluster: &ClusterAnswer) -> BTreeMap<DiskId, &Disk> {
    cluster
        .disks
        .iter()
        .filter_map(|member| Some((disk_id(&member.disk)?, member)))
        .collect()
}

/// The failure domain of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FailureDomain<'a> {
    Disk(&'a [u8]),
    Node(u64),
    Zone(&'a str),
}

impl<'a> FailureDomain<'a> {
    pub(super) fn of(member: &'a Disk, level: &str) -> Self {
        match DomainLevel::from_name(level) {
            Some(DomainLevel::Zone) => Self::Zone(&member.zone),
            Some(DomainLevel::Node) => Self::Node(member.node),
            Some(DomainLevel::Disk) | None => Self::Disk(&member.disk),
        }
    }
}

#[cfg(test)]
mod tests;

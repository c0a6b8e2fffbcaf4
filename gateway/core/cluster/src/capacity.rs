//! Finds out from the reports about the disks how much the cluster can hold.

use std::collections::BTreeMap;

use cairn_placement::capacity::{DiskSpace, DiskUse, StoreCapacity, TableShape};
use cairn_wire::metadata as wire;

use super::info::{ClusterInfo, DiskInfo, ReportInfo};
use super::survival::DiskPlaces;

/// The room of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CapacityInfo {
    /// The numbers.
    pub room: StoreCapacity,
    /// Whether a disk has not reported its usable room. Then the numbers can be too high or too low.
    pub is_estimate: bool,
}

/// Describes the room for objects of the class `STANDARD`. Returns `None` before the cluster is founded.
pub(super) fn of(info: &ClusterInfo, cluster: &wire::ClusterAnswer) -> Option<CapacityInfo> {
    let class = cluster.classes.first()?;
    let pools = cluster.pool_set();
    let pool = pools.of_class(&class.name)?.pool;
    let rule = pools.rule(pool)?;
    let places = DiskPlaces::new(&info.nodes);
    let mut slots: BTreeMap<&[u8], u64> = BTreeMap::new();
    for disk in cluster.table(pool).iter().flat_map(|row| &row.current) {
        *slots.entry(disk).or_default() += 1;
    }
    let mut sharers: BTreeMap<(u64, &str), u64> = BTreeMap::new();
    for device in info.disks.iter().filter_map(DiskInfo::shared_device) {
        *sharers.entry(device).or_default() += 1;
    }
    let space = |disk: &DiskInfo| {
        let mut space = DiskSpace {
            domain: match class.domain.as_str() {
                "node" => places.node(disk.node),
                "zone" => disk.zone.clone(),
                _ => places.name(disk),
            },
            state: match (disk.leaving, disk.is_ready) {
                (Some(_), _) => DiskUse::Leaving,
                (None, Some(true)) => DiskUse::Serving,
                (None, _) => DiskUse::Away,
            },
            total: 0,
            usable: 0,
            free: 0,
            slots: slots.get(disk.id.as_slice()).copied().unwrap_or_default(),
        };
        if let Some(report) = disk.report.as_ref().filter(|report| report.total > 0) {
            let sharers = disk.shared_device().and_then(|device| sharers.get(&device));
            measure(&mut space, report, sharers.copied().unwrap_or(1));
        } else {
            // No process has opened the disk, but the cluster may remember its size.
            let room = cluster.rooms.iter().find(|room| room.disk == disk.id);
            space.total = room.map_or(0, |room| room.usable);
        }
        space
    };
    let disks = info
        .disks
        .iter()
        .filter(|disk| cluster.admits(rule, &disk.id));
    let disks: Vec<DiskSpace> = disks.map(space).collect();
    let planned = info
        .repair
        .as_ref()
        .map(|repair| repair.state.planned_slots);
    let table = TableShape {
        coding: class.coding.as_ref()?.read()?,
        per_domain: rule.most_shards() as u64,
        partitions: cluster.table(pool).len() as u64,
        is_moving: !cluster.moves.is_empty() || planned.is_some_and(|planned| planned > 0),
    };
    let is_unmeasured = |disk: &DiskInfo| match &disk.report {
        None => true,
        Some(report) => disk.is_ready == Some(true) && report.usable.is_none(),
    };
    let mut room = StoreCapacity::new(&disks, table);
    if info
        .repair
        .as_ref()
        .is_some_and(|repair| repair.state.refuses_objects)
    {
        room.free = 0;
    }
    Some(CapacityInfo {
        room,
        is_estimate: info.disks.iter().any(is_unmeasured),
    })
}

/// Fills in the room of a disk whose file system has `sharers` directories of its node.
fn measure(space: &mut DiskSpace, report: &ReportInfo, sharers: u64) {
    space.total = report.total / sharers;
    if let Some(usable) = report.usable {
        // Other files can take the reserve, but what is stored still fits.
        space.usable = usable.max(report.used.min(space.total));
        space.free = usable.saturating_sub(report.used).min(report.free);
    } else {
        space.usable = space.total;
        space.free = report.free / sharers;
    }
}

#[cfg(test)]
mod tests {
    use super::super::survival::tests::store;
    use super::*;

    /// The capacity of a server with the coding 2+2 whose four directories all send this report.
    fn capacity(report: &wire::DiskStatus) -> CapacityInfo {
        let (mut cluster, mut status) = store("disk", &[]);
        cluster.partitions.push(wire::PartitionRow {
            current: cluster.disks.iter().map(|one| one.disk.clone()).collect(),
            ..Default::default()
        });
        for disk in status.nodes.iter_mut().flat_map(|node| &mut node.disks) {
            *disk = wire::DiskStatus {
                disk: disk.disk.clone(),
                ready: true,
                ..report.clone()
            };
        }
        ClusterInfo::new(&cluster, &status).capacity.unwrap()
    }

    #[test]
    fn the_usable_room_comes_from_the_reports() {
        let found = capacity(&wire::DiskStatus {
            total: 1_000,
            usable: 800,
            used: 300,
            free: 500,
            ..Default::default()
        });
        assert_eq!((found.room.objects, found.room.free), (1_600, 1_000));
        assert_eq!(found.room.unusable[0].bytes, 800);
        assert!(!found.is_estimate);
    }

    #[test]
    fn the_room_of_older_nodes_is_estimated_and_a_shared_device_counts_once() {
        let found = capacity(&wire::DiskStatus {
            total: 4_000,
            free: 2_000,
            detail: "shares device 8:1 with another directory".to_owned(),
            ..Default::default()
        });
        assert_eq!(found.room.disks, 4_000);
        assert_eq!((found.room.objects, found.room.free), (2_000, 1_000));
        assert!(found.is_estimate);
    }
}

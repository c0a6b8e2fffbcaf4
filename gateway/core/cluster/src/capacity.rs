//! Finds out from the reports about the disks how much the cluster can hold.

use std::collections::BTreeMap;

use cairn_api::cluster::{Capacity, UnusableSpace};
use cairn_model::DomainLevel;
use cairn_placement::capacity::{DiskSpace, DiskUse, StoreCapacity, TableShape};
use cairn_placement::{ShardState, Writable};
use cairn_wire::metadata as wire;

use super::info::{ClusterInfo, DiskInfo, usable};

/// Describes the room for objects of the class `STANDARD`. Returns `None` before the cluster is founded.
pub(super) fn of(info: &ClusterInfo) -> Option<Capacity> {
    let (cluster, repair) = (&info.cluster, info.repair.as_ref());
    let class = cluster.classes.first()?;
    let pools = cluster.pool_set();
    let pool = pools.of_class(&class.name)?.pool;
    let rule = pools.rule(pool)?;
    let mut slots: BTreeMap<&[u8], u64> = BTreeMap::new();
    for disk in cluster.table(pool).iter().flat_map(|row| &row.current) {
        *slots.entry(disk).or_default() += 1;
    }
    let mut sharers: BTreeMap<(u64, &str), Vec<&wire::DiskStatus>> = BTreeMap::new();
    for disk in &info.disks {
        if let Some(device) = disk.shared_device() {
            sharers.entry(device).or_default().extend(&disk.report);
        }
    }
    let space = |disk: &DiskInfo| {
        let mut space = DiskSpace {
            domain: match class.level() {
                Some(DomainLevel::Node) => info.node_name(disk.node),
                Some(DomainLevel::Zone) => disk.zone.clone(),
                Some(DomainLevel::Disk) | None => info.disk_name(disk),
            },
            state: match (&disk.leaving, disk.is_ready) {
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
            measure(&mut space, report, sharers.map_or(&[report], Vec::as_slice));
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
    let disks = disks
        .map(|disk| (disk.id.as_slice(), (space(disk), is_filled(disk))))
        .collect();
    let table = TableShape {
        coding: class.coding.as_ref()?.read()?,
        per_domain: rule.most_shards() as u64,
        partitions: cluster.table(pool).len() as u64,
        is_moving: !cluster.moves.is_empty() || repair.is_some_and(|all| all.planned_slots > 0),
    };
    let mut room = StoreCapacity::new(&around_filled(disks, cluster.table(pool), table), table);
    if repair.is_some_and(|repair| repair.refuses_objects) {
        room.free = 0;
    }
    let unusable = room.unusable.into_iter().map(|room| UnusableSpace {
        reason: room.reason.name().to_owned(),
        bytes: room.bytes,
        explanation: room.explanation,
    });
    Some(Capacity {
        disk_bytes: room.disks,
        object_bytes: room.objects,
        free_bytes: room.free,
        estimated: info.disks.iter().any(is_unmeasured),
        unusable: unusable.collect(),
    })
}

fn is_unmeasured(disk: &DiskInfo) -> bool {
    match &disk.report {
        None => true,
        Some(report) if disk.is_ready == Some(true) => usable(report).is_none(),
        Some(report) => report.total == 0 && disk.leaving.is_none(),
    }
}

fn is_filled(disk: &DiskInfo) -> bool {
    disk.condition() == Some(wire::DiskCondition::Filled)
}

/// Counts the disks that other files have filled as away, if uploads go on without them. Otherwise such a disk would make
/// the whole store look full.
fn around_filled(
    disks: BTreeMap<&[u8], (DiskSpace, bool)>,
    rows: &[wire::PartitionRow],
    table: TableShape,
) -> Vec<DiskSpace> {
    let shard = |disk: &[u8]| {
        let Some((space, is_filled)) = disks.get(disk) else {
            return (None, ShardState::Offline);
        };
        let state = if *is_filled || space.state != DiskUse::Serving || space.free == 0 {
            ShardState::Offline
        } else {
            ShardState::Stored
        };
        (Some(&space.domain), state)
    };
    let per_domain = usize::try_from(table.per_domain).unwrap_or(usize::MAX);
    let goes_on = rows.iter().any(|row| {
        let written = row.current.iter().enumerate().map(|(slot, current)| {
            shard(
                row.next
                    .get(slot)
                    .filter(|next| !next.is_empty())
                    .unwrap_or(current),
            )
        });
        cairn_placement::writable(table.coding, per_domain, written) != Writable::No
    });
    let counted = |(mut disk, is_filled): (DiskSpace, bool)| {
        if is_filled && goes_on && disk.state == DiskUse::Serving {
            disk.state = DiskUse::Away;
        }
        disk
    };
    disks.into_values().map(counted).collect()
}

/// Fills in the room of a disk. `device` has the reports of all directories of its node on its file system.
fn measure(space: &mut DiskSpace, report: &wire::DiskStatus, device: &[&wire::DiskStatus]) {
    let sharers = device.len().max(1) as u64;
    space.total = report.total / sharers;
    if let Some(usable) = usable(report) {
        // A node reports 1 for a disk without room.
        let usable = if usable > 1 { usable } else { 0 };
        let estimate = usable.saturating_sub(report.used);
        space.free = report
            .usage
            .map_or(estimate, |usage| usage.free)
            .min(report.free);
        // Other files can take the reserve, but what is stored still fits, and so does the rest of the open segments.
        let used = device.iter().map(|report| report.used).sum::<u64>() / sharers;
        let held = report
            .used
            .max(used + report.usage.map_or(0, |usage| usage.free));
        space.usable = usable.max(held.min(space.total));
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
    fn capacity(report: &wire::DiskStatus) -> Capacity {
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
        assert_eq!((found.object_bytes, found.free_bytes), (1_600, 1_000));
        assert_eq!(found.unusable[0].bytes, 800);
        assert!(!found.estimated);
    }

    #[test]
    fn without_its_reserve_a_disk_has_the_room_that_its_node_gives_to_clients() {
        for (free, objects) in [(100, 200), (0, 0)] {
            let found = capacity(&wire::DiskStatus {
                total: 1_000,
                usable: 1,
                free,
                usage: Some(wire::DiskUsage {
                    free,
                    ..Default::default()
                }),
                ..Default::default()
            });
            assert_eq!((found.object_bytes, found.free_bytes), (objects, objects));
        }
    }

    #[test]
    fn disks_that_other_files_have_filled_leave_the_room_of_the_others_while_uploads_go_on() {
        let table = TableShape {
            coding: cairn_model::Coding::new(2, 2).unwrap(),
            per_domain: 1,
            partitions: 1,
            is_moving: false,
        };
        for (filled, free) in [(0, 1_000), (1, 1_000), (2, 0)] {
            let disk = |number: u64| {
                let room = if number < filled { 0 } else { 500 };
                let space = DiskSpace {
                    domain: number.to_string(),
                    state: DiskUse::Serving,
                    total: 1_000,
                    usable: 300 + room,
                    free: room,
                    slots: 1,
                };
                (space, number < filled)
            };
            let rows = [wire::PartitionRow {
                current: (0..4).map(|number| vec![number].into()).collect(),
                ..Default::default()
            }];
            let ids = rows[0].current.iter().map(AsRef::as_ref);
            let disks = around_filled(ids.zip((0..4).map(disk)).collect(), &rows, table);
            assert_eq!(StoreCapacity::new(&disks, table).free, free, "{filled}");
        }
    }

    #[test]
    fn a_shared_device_counts_once_when_its_directories_fail_or_its_node_is_offline() {
        for (failed, silent_ms) in [(0, 0), (1, 0), (3, 0), (4, 0), (0, 600_000)] {
            let (cluster, mut status) = store("disk", &[]);
            for node in &mut status.nodes {
                node.silent_ms = silent_ms;
            }
            let disks = status.nodes.iter_mut().flat_map(|node| &mut node.disks);
            for (number, disk) in disks.enumerate() {
                disk.total = 4_000;
                disk.shared_device = "8:1".to_owned();
                disk.ready = number >= failed;
                disk.detail = format!("remark {}", disk.ready);
            }
            let capacity = ClusterInfo::new(&cluster, &status).capacity.unwrap();
            assert_eq!(capacity.disk_bytes, 4_000, "{failed} {silent_ms}");
        }
    }

    #[test]
    fn unreported_room_is_estimated_and_a_shared_device_counts_once() {
        let found = capacity(&wire::DiskStatus {
            total: 4_000,
            free: 2_000,
            shared_device: "8:1".to_owned(),
            ..Default::default()
        });
        assert_eq!(found.disk_bytes, 4_000);
        assert_eq!((found.object_bytes, found.free_bytes), (2_000, 1_000));
        assert!(found.estimated);
    }
}

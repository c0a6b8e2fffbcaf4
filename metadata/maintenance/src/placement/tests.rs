use cairn_wire::metadata::{DiskRoom, LeavingDisk, StorageClass};

use super::*;

/// A cluster coded 2+1, with two disks in each node.
fn cluster(disks: u8, domain: &str) -> ClusterAnswer {
    let class = StorageClass {
        name: "STANDARD".into(),
        coding: Some(Coding::new(2, 1).unwrap().into()),
        domain: domain.into(),
    };
    ClusterAnswer {
        cluster: vec![7; 16].into(),
        disks: (0..disks).map(disk).collect(),
        classes: vec![class],
        partition_bits: 4,
        rooms: (0..disks)
            .map(|name| DiskRoom {
                disk: disk(name).disk,
                usable: limits::GIB,
            })
            .collect(),
        ..ClusterAnswer::default()
    }
}

fn disk(name: u8) -> Disk {
    Disk {
        disk: vec![name + 1; 16].into(),
        node: u64::from(name / 2),
        zone: format!("zone {}", name / 4),
    }
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[test]
fn the_first_table_waits_until_no_disk_joins() {
    let mut quiet = Quiet::default();
    let three = cluster(3, "disk");
    assert_eq!(quiet.place(&three, secs(100)), None);
    assert_eq!(quiet.place(&three, secs(102)), None);
    let four = cluster(4, "disk");
    assert_eq!(quiet.place(&four, secs(103)), None, "one more has joined");
    assert_eq!(quiet.place(&four, secs(105)), None);
    let placed = quiet.place(&four, secs(106)).unwrap();
    assert_eq!(placed.slots.len(), 2 * 3 * 16);
    assert_eq!(first(&four).unwrap(), Some(placed), "the same every time");
}

#[test]
fn it_waits_for_enough_failure_domains() {
    for (disks, domain, placed) in [
        (2, "disk", false),
        (3, "disk", true),
        (4, "node", false),
        (5, "node", true),
        (8, "zone", false),
        (9, "zone", true),
        (9, "shelf", false),
    ] {
        let mut quiet = Quiet::default();
        let cluster = cluster(disks, domain);
        assert_eq!(quiet.place(&cluster, secs(10)), None);
        let table = quiet.place(&cluster, secs(1_000));
        assert_eq!(table.is_some(), placed, "{disks} disks, {domain}");
    }
}

#[test]
fn three_machines_get_a_wide_coding() {
    let mut cluster = cluster(6, "node");
    cluster.classes[0].coding = Some(Coding::new(3, 3).unwrap().into());
    assert_eq!(first(&cluster).unwrap().unwrap().shards_per_domain, 2);
}

#[test]
fn a_row_spreads_over_failure_domains() {
    let cluster = cluster(8, "node");
    let slots = first(&cluster).unwrap().unwrap().slots;
    for row in slots.chunks(6) {
        let mut nodes: Vec<u64> = row
            .chunks(2)
            .map(|slot| cluster.disks[usize::from(slot[1])].node)
            .collect();
        nodes.sort_unstable();
        nodes.dedup();
        assert_eq!(nodes.len(), 3, "{row:?}");
    }
}

#[test]
fn no_table_is_placed_without_a_cluster_or_beside_another_table() {
    let mut quiet = Quiet::default();
    let unborn = ClusterAnswer::default();
    let placed = ClusterAnswer {
        partitions: vec![cairn_wire::metadata::PartitionRow::default()],
        ..cluster(4, "disk")
    };
    for cluster in [unborn, placed] {
        assert_eq!(quiet.place(&cluster, secs(1)), None);
        assert_eq!(quiet.place(&cluster, secs(100)), None);
    }
}

/// A cluster whose first disks have this many MiB.
fn weighed(disks: u8, mebibytes: &[u64]) -> ClusterAnswer {
    let room = |(name, size): (u8, &u64)| DiskRoom {
        disk: disk(name).disk,
        usable: size * limits::MIB,
    };
    ClusterAnswer {
        partition_bits: 10,
        rooms: (0..).zip(mebibytes).map(room).collect(),
        ..cluster(disks, "disk")
    }
}

fn weights(cluster: &ClusterAnswer) -> Vec<u32> {
    candidates(cluster).iter().map(|one| one.weight).collect()
}

fn slots_by_disk(cluster: &ClusterAnswer) -> Vec<u32> {
    let mut held = vec![0; cluster.disks.len()];
    for slot in first(cluster).unwrap().unwrap().slots.chunks(2) {
        held[usize::from(slot[1])] += 1;
    }
    held
}

#[test]
fn disks_of_almost_the_same_size_have_the_same_weight() {
    let cluster = weighed(5, &[1_020, 1_000, 1_040, 4_000, 3_990]);
    assert_eq!(weights(&cluster), [1_000, 1_000, 1_040, 3_990, 3_990]);
}

#[test]
fn only_a_disk_that_leaves_or_is_absent_has_no_weight() {
    let mut cluster = weighed(5, &[0, 500, 500, 500, u64::MAX / limits::MIB]);
    cluster.absent.push(disk(1).disk);
    cluster.leaving.push(LeavingDisk {
        disk: disk(2).disk,
        lost: false,
    });
    assert_eq!(weights(&cluster), [1, 0, 0, 500, u32::MAX]);
}

#[test]
fn a_disk_of_unknown_size_is_taken_for_a_usual_one() {
    assert_eq!(weights(&weighed(3, &[])), [1, 1, 1]);
    assert_eq!(weights(&weighed(4, &[900, 100, 400])), [900, 100, 400, 400]);
}

#[test]
fn sizes_are_awaited_only_of_disks_that_take_data() {
    let mut cluster = weighed(4, &[100, 100, 100]);
    assert!(!is_weighed(&cluster));
    cluster.absent.push(disk(3).disk);
    assert!(is_weighed(&cluster));
    cluster.rooms.clear();
    assert!(!is_weighed(&cluster));
}

#[test]
fn the_first_table_waits_a_little_for_the_sizes() {
    let mut quiet = Quiet::default();
    let unweighed = weighed(3, &[100, 100]);
    assert_eq!(quiet.place(&unweighed, secs(100)), None);
    assert_eq!(quiet.place(&unweighed, secs(105)), None);
    assert!(quiet.place(&weighed(3, &[100; 3]), secs(105)).is_some());
    assert!(quiet.place(&unweighed, secs(106)).is_some());
}

#[test]
fn the_first_table_follows_the_sizes_as_far_as_the_domains_allow() {
    let held = slots_by_disk(&weighed(6, &[800, 800, 400, 400, 400, 400]));
    for (held, ideal) in held.iter().zip([768, 768, 384, 384, 384, 384]) {
        assert!(held.abs_diff(ideal) <= ideal / 50, "{held} for {ideal}");
    }
    // Disks of 100 TB and of 100 MiB. No disk can have two slots of a partition.
    let held = slots_by_disk(&weighed(4, &[95_000_000, 95_000_000, 100, 100]));
    assert_eq!(held[..2], [1_024, 1_024]);
    assert!(held[2].abs_diff(held[3]) <= 16, "{held:?}");
}

#[test]
fn the_first_table_waits_for_the_votes_of_up_to_three_metadata_nodes() {
    let needed = |metadata_nodes: usize| {
        let node = |role: wire::Role| wire::Node {
            roles: role as u32,
            ..wire::Node::default()
        };
        let mut cluster = ClusterAnswer::default();
        cluster
            .nodes
            .resize(metadata_nodes, node(wire::Role::Metadata));
        cluster.nodes.push(node(wire::Role::Storage));
        (1..9)
            .find(|voters| has_enough_voters(&cluster, *voters))
            .unwrap()
    };
    assert_eq!([1, 2, 3, 9].map(needed), [1, 2, 3, 3]);
}

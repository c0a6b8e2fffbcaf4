use bytes::Bytes;

use super::*;
use crate::survival::tests::store;

const MACHINES: [&str; 5] = ["a:1", "b:1", "c:1", "d:1", "e:1"];

/// A store with the scheme 2+2 and one disk on each node.
struct Store {
    cluster: wire::ClusterAnswer,
    status: wire::StatusAnswer,
    repair: Option<wire::RepairAnswer>,
    unreachable: Option<DiskId>,
}

impl Store {
    /// The first nodes vote. Each partition begins at another disk.
    fn new(domain: &str, addresses: &[&str], voters: u64) -> Self {
        let (mut cluster, mut status) = store(domain, addresses);
        status.voters = (1..=voters).collect();
        for node in &mut status.nodes {
            node.disks[0].free = 1 << 40;
        }
        let mut disks: Vec<Bytes> = cluster.disks.iter().map(|row| row.disk.clone()).collect();
        for _ in 0..disks.len() {
            cluster.partitions.push(wire::PartitionRow {
                current: disks[..4].to_vec(),
                ..Default::default()
            });
            disks.rotate_left(1);
        }
        Self {
            cluster,
            status,
            repair: None,
            unreachable: None,
        }
    }

    fn tolerance(&self) -> Tolerance {
        let info = ClusterInfo::with_repair(&self.cluster, &self.status, self.repair.clone());
        of(&info, &|disk| Some(disk) != self.unreachable).unwrap()
    }

    fn reads(&self) -> usize {
        self.tolerance().reads.unwrap()
    }
}

#[test]
fn reads_need_a_majority_of_the_voters() {
    let numbers = [1, 2, 3, 4, 5].map(|voters| {
        let found = Store::new("node", &MACHINES, voters).tolerance();
        (found.reads.unwrap(), found.data.unwrap())
    });
    assert_eq!(numbers, [(0, 0), (0, 1), (1, 1), (1, 2), (2, 2)]);
    let alone = Store::new("node", &MACHINES, 1).tolerance();
    assert_eq!(alone.summary, "One machine failure could lose data.");
    assert_eq!(
        alone.details,
        ["The shards survive 2 machine failures, but the metadata needs its only voter."]
    );
    assert_eq!(
        Store::new("node", &MACHINES, 4).tolerance().details,
        ["The data survives 2 machine failures, but the metadata needs 3 of its 4 voters."]
    );
}

#[test]
fn a_voter_that_is_offline_or_behind_does_not_count() {
    let mut store = Store::new("node", &MACHINES, 3);
    store.status.stalled = vec![2];
    assert_eq!(
        store.tolerance().summary,
        "Another machine failure could make objects unavailable."
    );
    store.status.stalled.clear();
    store.status.nodes[1].silent_ms = 60_000;
    assert_eq!(store.reads(), 0);
}

#[test]
fn nodes_on_one_machine_fail_together() {
    let shared = ["a:1", "a:2", "c:1", "d:1", "e:1"];
    assert_eq!(Store::new("node", &shared, 3).reads(), 0);
    assert_eq!(Store::new("node", &shared, 5).reads(), 1);
    let storage = ["a:1", "b:1", "c:1", "c:2", "c:3"];
    assert_eq!(Store::new("node", &storage, 3).reads(), 0);
    let found = Store::new("node", &["a:1", "a:2", "a:3", "a:4"], 3).tolerance();
    assert_eq!((found.part.name(), found.reads), ("node", Some(1)));
}

#[test]
fn voters_in_one_zone_fail_together() {
    for (zones, reads) in [("abcde", 2), ("aabcd", 1)] {
        let mut store = Store::new("zone", &MACHINES, 5);
        for (index, zone) in zones.chars().enumerate() {
            store.cluster.nodes[index].zone = zone.into();
            store.cluster.disks[index].zone = zone.into();
        }
        assert_eq!(store.reads(), reads, "{zones}");
    }
}

#[test]
fn a_voter_outlives_disks_only_with_copies_that_it_has_reported() {
    let mut store = Store::new("disk", &MACHINES, 1);
    assert_eq!(store.reads(), 0);
    for (copies, reads) in [(0, 0), (2, 1), (3, 2)] {
        store.status.health = vec![wire::NodeHealth {
            node: 1,
            silent_ms: 0,
            health: Some(wire::Health {
                metadata_copies: Some(copies),
                ..Default::default()
            }),
        }];
        assert_eq!(store.reads(), reads);
    }
    assert_eq!(Store::new("disk", &[], 0).reads(), 2);
}

#[test]
fn a_server_counts_its_devices_and_not_its_directories() {
    let mut store = Store::new("disk", &[], 0);
    for node in &mut store.status.nodes[..2] {
        node.disks[0].shared_device = "8:1".to_owned();
    }
    assert_eq!(
        store.tolerance().summary,
        "All objects stay readable after 1 disk failure."
    );
}

#[test]
fn copies_of_the_metadata_on_one_ssd_count_once() {
    let mut store = Store::new("disk", &[], 0);
    (store.status.leader, store.status.metadata_copies) = (1, Some(3));
    store.status.health = vec![wire::NodeHealth {
        node: 1,
        silent_ms: 0,
        health: Some(wire::Health {
            metadata_copies: Some(2),
            ..Default::default()
        }),
    }];
    assert_eq!(store.reads(), 1);
}

#[test]
fn the_weakest_stored_scheme_decides() {
    let mut store = Store::new("node", &MACHINES, 5);
    let data = |spare| wire::Protection {
        spare,
        ..Default::default()
    };
    store.repair = Some(wire::RepairAnswer {
        protection: vec![data(1), data(2)],
        ..Default::default()
    });
    assert_eq!(
        store.tolerance().summary,
        "All objects stay readable after 1 machine failure."
    );
}

#[test]
fn a_machine_counts_as_failed_before_the_metadata_misses_it() {
    let mut store = Store::new("node", &MACHINES, 5);
    store.unreachable = Some(DiskId([5; 16]));
    let found = store.tolerance();
    assert_eq!(
        found.summary,
        "All objects stay readable after 1 more machine failure."
    );
    assert_eq!(
        found.details,
        ["Not responding: e:1. For a few seconds, the tolerance can be higher than shown."]
    );
    assert_eq!(found.unreachable_nodes, ["0000000000000005"]);
}

#[test]
fn uploads_need_one_partition_that_meets_the_ack_rule() {
    let mut store = Store::new("node", &MACHINES, 5);
    assert_eq!(store.tolerance().uploads, Some(2));
    store.cluster.partitions.truncate(1);
    assert_eq!(
        store.tolerance().details,
        ["Uploads are guaranteed only up to 1 machine failure."]
    );
    store.status.nodes[3].disks[0].free = 0;
    assert_eq!(store.tolerance().uploads, Some(0));
    store.status.nodes[2].disks[0].free = 0;
    assert_eq!(store.tolerance().uploads, None);
}

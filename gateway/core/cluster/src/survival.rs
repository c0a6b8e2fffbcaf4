//! Finds out from the state of nodes and disks what the cluster survives.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_placement::survival::{Part, PendingRepair, Rollbacks, Survival, Voters};
use cairn_wire::metadata as wire;
use cairn_world::FaultKind;

use super::info::{ClusterInfo, DiskInfo, has_role, is_silent, silent_ms};
use crate::{codings, repair};

/// Describes what the objects of `STANDARD` survive. Returns `None` before the cluster is founded.
pub(super) fn of(info: &ClusterInfo) -> Option<Survival> {
    let (status, repair) = (&info.status, info.repair.as_ref());
    let class = info.cluster.classes.first()?;
    let coding = class.coding.as_ref()?.read()?;
    let codings = codings::facts(info).unwrap_or_default();
    let part = Part::of(class.level(), info.is_server());
    let mut disks = Vec::from_iter(info.disks.iter().filter(|disk| !is_leftover(disk)));
    let metadata_copies = metadata_copies(info, &disks);
    let rollbacks = rollbacks(info, &disks);
    disks.retain(|disk| disk.leaving.is_none() || disk.partitions > 0);
    let machine = |disk: &DiskInfo| info.successor(disk.node).map_or(disk.node, |new| new.node);
    let key = |disk: &&DiskInfo| match part {
        Part::Node => machine(disk).to_be_bytes().to_vec(),
        Part::Zone => disk.zone.clone().into_bytes(),
        Part::Directory | Part::Disk => disk.id.clone(),
    };
    let count_parts = |disks: &[&DiskInfo]| {
        let with_slots = disks.iter().filter(|disk| !disk.is_rebuilt());
        BTreeSet::from_iter(with_slots.map(key)).len()
    };
    let counts_repair = !planted(Bug::StatusIgnoresRepair);
    let work = status.work.filter(|_| counts_repair).unwrap_or_default();
    let missing = Vec::from_iter(disks.iter().copied().filter(|disk| disk.is_missing()));
    // A lost part never returns. It counts only in the place of a replacement that the coding needs.
    let staying = Vec::from_iter(disks.iter().copied().filter(|disk| !disk.is_lost()));
    let needed = coding.shards().div_ceil(codings.per_part.max(1));
    Some(Survival {
        coding,
        codings,
        part,
        parts: count_parts(&staying).max(count_parts(&disks).min(needed)),
        incomplete: count_parts(&missing),
        missing: missing_names(info, &disks),
        are_missing_replaced: missing.iter().all(|disk| machine(disk) != disk.node),
        repair: PendingRepair {
            lost_disks: disks.len() - staying.len(),
            chunks: repairable(work.owed, repair),
            least_spare: work.least_spare.and_then(|spare| spare.try_into().ok()),
            counted_spare: (repair.filter(|_| counts_repair))
                .and_then(|repair| counted_spare(repair, &missing)),
            metadata_copies,
            metadata_copies_wanted: (metadata_copies.and(status.metadata_copies_wanted))
                .map(|copies| copies as usize),
        },
        rollbacks,
        shared: shared_devices(info, &disks),
        voters: (!info.is_server()).then(|| voters(info, &missing)),
    })
}

/// Returns whether a disk is lost, and no data depends on it any more.
fn is_leftover(disk: &DiskInfo) -> bool {
    disk.is_rebuilt() && disk.away.as_ref().is_some_and(|away| away.lost)
}

/// The copies of the metadata in a store of one machine. A copy on a failed disk may not have met the error yet.
fn metadata_copies(info: &ClusterInfo, disks: &[&DiskInfo]) -> Option<usize> {
    let nodes = info.cluster.nodes.iter();
    if nodes.filter(|node| !node.address.is_empty()).count() > 1 {
        return None;
    }
    let has_failed = |disk: &&&DiskInfo| {
        disk.is_ready == Some(false)
            && info.disk_place(disk).is_some()
            && disk.condition() != Some(wire::DiskCondition::LeftOut)
    };
    let failed = disks.iter().filter(has_failed).count();
    let at_most = limits::METADATA_COPIES.saturating_sub(failed);
    let counted = info.status.metadata_copies.map(|copies| copies as usize);
    Some(counted.map_or(at_most, |counted| counted.min(at_most)))
}

fn rollbacks(info: &ClusterInfo, disks: &[&DiskInfo]) -> Rollbacks {
    let named = |state| {
        let chosen = disks.iter().filter(|disk| disk.rollback == state);
        chosen.map(|disk| info.disk_name(disk)).collect()
    };
    Rollbacks {
        stale: named(wire::Rollback::Stale),
        ahead: named(wire::Rollback::Ahead),
    }
}

/// How many of the `listed` chunks wait for their repair. Lost chunks have a warning of their own.
fn repairable(listed: u64, repair: Option<&wire::RepairAnswer>) -> u64 {
    let Some(repair) = repair else {
        return listed;
    };
    match repair::lost(repair).chunks {
        0 => listed,
        lost => listed.min(repair.degraded_chunks.saturating_sub(lost)),
    }
}

/// How many more failure domains the least protected data can lose, if the answer of the leader tells.
fn counted_spare(repair: &wire::RepairAnswer, missing: &[&DiskInfo]) -> Option<i64> {
    // The status is another answer, perhaps of another replica, and may know of a failure earlier.
    let is_known = |disk: &&DiskInfo| disk.away.is_some();
    // Without data, the disks tell what the next object will survive.
    if repair.counting || repair.protection.is_empty() || !missing.iter().all(is_known) {
        return None;
    }
    Some(repair.least_spare.map_or(i64::MAX, i64::from))
}

/// The members that vote, or will vote again once they have rebuilt their metadata.
fn voters(info: &ClusterInfo, missing_disks: &[&DiskInfo]) -> Voters {
    let (nodes, status) = (info.cluster.nodes.iter(), &info.status);
    let knows_votes = nodes.clone().any(|node| info.votes(node));
    let nodes = nodes.filter(|node| has_role(node, wire::Role::Metadata));
    let rejoins = |node: &wire::Node| status.rejoining.contains(&node.node);
    let nodes = nodes.filter(|node| info.votes(node) || rejoins(node) || !knows_votes);
    let is_unheard = |node: &wire::Node| {
        silent_ms(node, status).is_none() && missing_disks.iter().any(|disk| disk.node == node.node)
    };
    let mut voters = Voters {
        all: nodes.clone().count().min(limits::VOTERS_MAX),
        ..Voters::default()
    };
    let mut working = Vec::new();
    for node in nodes {
        let name = info.node_name(node.node);
        if is_silent(node, status) || is_unheard(node) {
            voters.offline.push(node.node);
            voters.missing.push(name);
        } else if rejoins(node) {
            let remark = "it runs, but verifies or rebuilds its metadata";
            voters.missing.push(format!("{name} ({remark})"));
        } else if status.stalled.contains(&node.node) {
            voters
                .missing
                .push(format!("{name} (it runs, but is behind)"));
        } else {
            voters.current.push(node.node);
            working.push(node);
        }
    }
    // Relayed calls arrive, so broken links use up the reserve and never the majority.
    let reserve = voters.reserve().unwrap_or(0);
    for (node, name) in with_broken_links(info, working).into_iter().take(reserve) {
        voters.current.retain(|other| *other != node);
        voters.missing.push(name);
    }
    voters
}

/// Names one end of each broken link between `voters`. The two ends need a third voter to form a majority.
fn with_broken_links(info: &ClusterInfo, mut voters: Vec<&wire::Node>) -> Vec<(u64, String)> {
    let reports = |from: &wire::Node, to: &wire::Node| {
        let heard = info.status.health.iter();
        let mut faults = heard
            .filter(|heard| heard.node == from.node)
            .filter_map(|heard| heard.health.as_ref())
            .flat_map(|health| &health.faults);
        faults.any(|fault| fault.kind == FaultKind::Link.name() && fault.part == to.address)
    };
    let mut names = Vec::new();
    while let Some(voter) = voters.pop() {
        let is_cut_off = |other: &&&wire::Node| reports(voter, other) || reports(other, voter);
        if let Some(other) = voters.iter().find(is_cut_off) {
            let (name, other) = (info.node_name(voter.node), info.node_name(other.node));
            let name = format!("{name} (it runs, but its link to {other} is broken)");
            names.push((voter.node, name));
        }
    }
    names
}

/// Names the missing disks among `disks` that are not lost. A node without any other disk is named as a whole.
fn missing_names(info: &ClusterInfo, disks: &[&DiskInfo]) -> Vec<String> {
    let (mut names, mut unknown) = (BTreeSet::new(), Vec::new());
    let missing = disks.iter().filter(|disk| disk.is_missing());
    for disk in missing.filter(|disk| !disk.is_lost()) {
        let mut of_node = disks.iter().filter(|other| other.node == disk.node);
        let is_whole = of_node.all(|other| other.is_missing());
        if is_whole && !info.is_server() && info.node(disk.node).is_some() {
            names.insert(info.node_name(disk.node));
        } else if let Some(place) = info.disk_place(disk) {
            names.insert(place);
        } else {
            unknown.push(*disk);
        }
    }
    names.extend(guess_names(info, &unknown));
    names.into_iter().collect()
}

/// Names disks that no process has opened. The processes report the directories that they miss, but not which disk
/// was in which of them.
fn guess_names(info: &ClusterInfo, unknown: &[&DiskInfo]) -> Vec<String> {
    let reports = info.status.nodes.iter().flat_map(|node| &node.disks);
    let nameless = reports.filter(|disk| disk.disk.is_empty() && !disk.directory.is_empty());
    let missing: Vec<String> = nameless.map(|disk| disk.directory.clone()).collect();
    match unknown.len() {
        0 => Vec::new(),
        number if info.is_server() && number == missing.len() => missing,
        number if info.is_server() && number < missing.len() => {
            vec![format!("{number} of {}", missing.join(", "))]
        }
        _ => unknown.iter().map(|disk| info.disk_name(disk)).collect(),
    }
}

/// The directories that share a device.
fn shared_devices(info: &ClusterInfo, disks: &[&DiskInfo]) -> Vec<Vec<String>> {
    let mut devices: BTreeMap<(u64, &str), Vec<String>> = BTreeMap::new();
    for disk in disks {
        if let (Some(device), Some(place)) = (disk.shared_device(), info.disk_place(disk)) {
            devices.entry(device).or_default().push(place);
        }
    }
    devices
        .into_values()
        .filter(|places| places.len() > 1)
        .collect()
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::Bytes;

    use super::*;

    const RECENT: u64 = 2_000;

    fn id(name: u8) -> Bytes {
        Bytes::copy_from_slice(&[name; 16])
    }

    /// A server with four disks, or a cluster with a disk at each of `addresses`.
    pub(crate) fn store(
        domain: &str,
        addresses: &[&str],
    ) -> (wire::ClusterAnswer, wire::StatusAnswer) {
        let coding = wire::Coding::from(cairn_model::Coding::new(2, 2).unwrap());
        let nodes = (1..).zip(addresses).map(|(node, address)| wire::Node {
            node,
            address: (*address).to_owned(),
            roles: wire::Role::Metadata as u32 | wire::Role::Storage as u32,
            ..Default::default()
        });
        let node = |disk: u8| {
            if addresses.is_empty() {
                1
            } else {
                u64::from(disk)
            }
        };
        let disks = 1..=u8::try_from(addresses.len().max(4)).unwrap();
        let cluster = wire::ClusterAnswer {
            classes: vec![wire::StorageClass {
                name: "STANDARD".to_owned(),
                coding: Some(coding),
                domain: domain.to_owned(),
            }],
            nodes: nodes.collect(),
            disks: disks
                .clone()
                .map(|disk| wire::Disk {
                    disk: id(disk),
                    node: node(disk),
                    zone: String::new(),
                })
                .collect(),
            ..Default::default()
        };
        let report = |disk: u8| wire::NodeStatus {
            node: node(disk),
            silent_ms: RECENT,
            disks: vec![wire::DiskStatus {
                disk: id(disk),
                ready: true,
                directory: format!("/srv/d{disk}/shards"),
                ..Default::default()
            }],
        };
        let status = wire::StatusAnswer {
            nodes: disks.map(report).collect(),
            ..Default::default()
        };
        (cluster, status)
    }

    fn survival(store: &(wire::ClusterAnswer, wire::StatusAnswer)) -> Survival {
        ClusterInfo::new(&store.0, &store.1).survival.unwrap()
    }

    #[test]
    fn a_server_counts_directories_and_a_cluster_its_failure_domains() {
        let server = survival(&store("disk", &[]));
        assert_eq!(
            server.data(),
            "2+2: survives the loss of any 2 of 4 directories"
        );
        assert_eq!((server.losses_now(), server.voters), (Some(2), None));
        let cluster = survival(&store("node", &["n1", "n2", "n3", "n4"]));
        assert_eq!(cluster.data(), "2+2: survives the loss of any 2 of 4 nodes");
        assert!(cluster.warnings().is_empty(), "{:?}", cluster.warnings());
    }

    #[test]
    fn no_other_coding_is_proposed_during_an_outage() {
        let mut store = store("node", &["n1", "n2", "n3", "n4", "n5", "n6", "n7"]);
        assert!(survival(&store).codings.advice.unwrap().contains("4+2"));
        store.1.nodes[2].disks[0].ready = false;
        assert_eq!(survival(&store).codings.advice, None);
    }

    #[test]
    fn the_missing_directories_of_a_server_are_named() {
        let mut store = store("disk", &[]);
        let third = &mut store.1.nodes[2].disks[0];
        (third.ready, third.detail) = (false, "an error".to_owned());
        // Nobody knows where this disk was.
        let fourth = &mut store.1.nodes[3].disks[0];
        (fourth.ready, fourth.directory) = (false, String::new());
        store.1.nodes[0].disks.push(wire::DiskStatus {
            directory: "/srv/d4".to_owned(),
            ..Default::default()
        });
        let found = survival(&store);
        assert_eq!(found.missing, ["/srv/d3", "/srv/d4"]);
        assert_eq!(found.losses_now(), Some(0));
        // This directory may have been replaced long ago.
        store.1.nodes[0].disks.push(wire::DiskStatus {
            directory: "/srv/old".to_owned(),
            ..Default::default()
        });
        assert_eq!(
            survival(&store).missing,
            ["/srv/d3", "1 of /srv/d4, /srv/old"]
        );
    }

    #[test]
    fn a_directory_without_a_copy_of_the_metadata_is_no_protection_although_its_disk_is_ready() {
        for addresses in [&[][..], &["n1"]] {
            let mut store = store("disk", addresses);
            for (copies, losses) in [(3, 2), (2, 1), (1, 0)] {
                store.1.metadata_copies = Some(copies);
                assert_eq!(survival(&store).losses_now(), Some(losses));
            }
        }
        let mut cluster = store("node", &["n1", "n2", "n3", "n4"]);
        cluster.1.metadata_copies = Some(1);
        assert_eq!(survival(&cluster).losses_now(), Some(2));
    }

    #[test]
    fn a_voter_that_takes_no_entries_is_missing_although_it_reports() {
        let mut store = store("node", &["n1", "n2", "n3", "n4"]);
        store.1.stalled = vec![store.1.nodes[3].node];
        assert_eq!(
            survival(&store).voters.unwrap().missing,
            ["n4 (it runs, but is behind)"]
        );
        assert!(survival(&store).voters.unwrap().offline.is_empty());
        store.1.rejoining = store.1.stalled.clone();
        assert_eq!(
            survival(&store).voters.unwrap().missing,
            ["n4 (it runs, but verifies or rebuilds its metadata)"]
        );
    }

    #[test]
    fn a_metadata_node_without_a_vote_is_no_voter() {
        let mut store = store("node", &["n1", "n2", "n3", "n4"]);
        (store.1.voters, store.1.learners) = (vec![1, 2], vec![3, 4]);
        assert_eq!(survival(&store).voters.unwrap().all, 2);
    }

    #[test]
    fn broken_links_use_up_the_reserve_of_voters_and_no_more() {
        let mut store = store("node", &["n1", "n2", "n3", "n4"]);
        store.1.voters = vec![1, 2, 3];
        let mut missing_after = |node, peer: &str| {
            let fault = wire::Fault {
                kind: FaultKind::Link.name().to_owned(),
                part: peer.to_owned(),
                ..Default::default()
            };
            let health = Some(wire::Health {
                faults: vec![fault],
                ..Default::default()
            });
            store.1.health.push(wire::NodeHealth {
                node,
                health,
                ..Default::default()
            });
            survival(&store).voters.unwrap().missing
        };
        assert!(missing_after(1, "n4").is_empty(), "n4 has no vote");
        let named = ["n3 (it runs, but its link to n1 is broken)"];
        assert_eq!(missing_after(1, "n3"), named);
        assert_eq!(missing_after(2, "n1"), named);
    }

    #[test]
    fn a_node_that_was_not_heard_of_for_some_seconds_is_missing() {
        let mut store = store("node", &["n1", "n2", "n3", "n4"]);
        store.1.nodes[3].silent_ms = 12_000;
        let found = survival(&store);
        assert_eq!(
            (&found.missing[..], found.losses_now()),
            (&["n4".to_owned()][..], Some(1))
        );
        let voters = found.voters.unwrap();
        assert_eq!(voters.missing, ["n4"]);
        assert_eq!(voters.offline, [4]);
    }

    #[test]
    fn a_lost_disk_is_warned_of_until_its_last_slot_has_moved() {
        let mut store = store("node", &["n1", "n2", "n3", "n4"]);
        store.0.leaving.push(wire::LeavingDisk {
            disk: id(4),
            lost: true,
        });
        store.0.partitions.push(wire::PartitionRow {
            current: (1..=4).map(id).collect(),
            ..Default::default()
        });
        let found = survival(&store);
        assert_eq!(found.losses_now(), Some(1));
        assert!(found.data().ends_with("Now it survives the loss of 1"));
        assert!(found.warnings()[0].starts_with("lost and not rebuilt yet: 1 disk."));
        store.0.partitions[0].current[3] = id(5);
        let found = survival(&store);
        assert_eq!((found.losses_now(), found.warnings().len()), (Some(2), 0));
    }

    #[test]
    fn a_lost_node_that_has_a_replacement_is_not_counted() {
        let mut store = store("node", &["n1", "n2", "n3", "n4", "n5"]);
        store.0.leaving.push(wire::LeavingDisk {
            disk: id(4),
            lost: true,
        });
        store.0.partitions.push(wire::PartitionRow {
            current: (1..=4).map(id).collect(),
            ..Default::default()
        });
        assert_eq!(
            survival(&store).data(),
            "2+2: survives the loss of any 2 of 4 nodes when it is whole. Now it survives the loss of 1"
        );
    }

    #[test]
    fn chunks_that_lack_shards_count_although_all_disks_answer() {
        let mut store = store("node", &["n1", "n2", "n3", "n4"]);
        store.1.work = Some(wire::WorkStatus {
            owed: 3,
            least_spare: Some(0),
            ..Default::default()
        });
        let found = survival(&store);
        assert_eq!(found.losses_now(), Some(0));
        assert!(found.data().ends_with("Now it survives no loss"));
        assert!(found.warnings()[0].contains("repair: 3. Until then, another failure"));
    }

    /// What a cluster survives whose fifth node is silent, if the leader has this to say about its disk and the data.
    fn with_silent_node(remedy: Option<wire::Remedy>, least_spare: Option<i32>) -> Survival {
        let (cluster, mut status) = store("node", &["n1", "n2", "n3", "n4", "n5"]);
        status.nodes[4].silent_ms = 12_000;
        let away = remedy.map(|remedy| wire::AwayDisk {
            disk: id(5),
            remedy: remedy.into(),
            ..Default::default()
        });
        let repair = wire::RepairAnswer {
            protection: vec![wire::Protection::default()],
            least_spare,
            away: away.into_iter().collect(),
            ..Default::default()
        };
        let info = ClusterInfo::with_repair(&cluster, &status, Some(repair));
        info.survival.unwrap()
    }

    #[test]
    fn a_silent_disk_and_a_listed_shard_of_one_chunk_add_up() {
        let waiting = Some(wire::Remedy::Waiting);
        assert_eq!(with_silent_node(waiting, Some(0)).losses_now(), Some(0));
        assert_eq!(with_silent_node(waiting, Some(-1)).losses_now(), None);
    }

    #[test]
    fn an_emptied_disk_is_named_although_the_data_is_whole() {
        let found = with_silent_node(Some(wire::Remedy::Emptied), None);
        assert_eq!(found.data(), "2+2: survives the loss of any 2 of 4 nodes");
        let warning = &found.warnings()[0];
        assert!(warning.starts_with("missing: n5."), "{warning}");
        assert!(warning.ends_with("rebuilt on other disks"), "{warning}");
    }

    #[test]
    fn a_failure_counts_before_the_leader_knows_of_it() {
        assert_eq!(with_silent_node(None, None).losses_now(), Some(1));
    }

    #[test]
    fn directories_that_share_a_device_are_listed_together() {
        let mut store = store("disk", &[]);
        for node in &mut store.1.nodes[..2] {
            node.disks[0].shared_device = "8:1".to_owned();
        }
        assert_eq!(survival(&store).shared, [["/srv/d1", "/srv/d2"]]);
    }
}

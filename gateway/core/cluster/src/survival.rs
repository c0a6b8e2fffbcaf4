//! Finds out from the state of nodes and disks what the cluster survives.

use std::collections::{BTreeMap, BTreeSet};

use cairn_api::states::{DiskLeaving, NodeRole};
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_placement::survival::{CodingFacts, Part, PendingRepair, Rollbacks, Survival, Voters};
use cairn_wire::metadata as wire;
use cairn_world::FaultKind;

use super::info::{DiskInfo, NodeInfo};
use crate::{RepairInfo, tuning};

/// Describes what a cluster survives whose objects are stored in `class`.
pub(super) fn of(
    class: &wire::StorageClass,
    nodes: &[NodeInfo],
    disks: &[DiskInfo],
    status: &wire::StatusAnswer,
    repair: Option<&wire::RepairAnswer>,
    codings: CodingFacts,
) -> Option<Survival> {
    let coding = class.coding.as_ref()?.read()?;
    let places = DiskPlaces::new(nodes);
    let is_server = places.is_server;
    let part = Part::of(class.level(), is_server);
    let metadata_copies = metadata_copies(&places, disks, status);
    let rollbacks = rollbacks(&places, disks);
    let has_data = |disk: &&DiskInfo| disk.leaving.is_none() || disk.partitions > 0;
    let disks: Vec<&DiskInfo> = disks.iter().filter(has_data).collect();
    let key = |disk: &&DiskInfo| match part {
        Part::Node => machine_of(nodes, disk.node).to_be_bytes().to_vec(),
        Part::Zone => disk.zone.clone().into_bytes(),
        Part::Directory | Part::Disk => disk.id.clone(),
    };
    let known_away = repair.iter().flat_map(|repair| &repair.away);
    let known_away: BTreeSet<&[u8]> = known_away.map(|away| &*away.disk).collect();
    // If the replica that has answered has no report yet, the leader decides.
    let is_away = |disk: &&DiskInfo| match disk.report {
        Some(_) => disk.is_ready != Some(true),
        None => known_away.contains(disk.id.as_slice()),
    };
    // Nothing is read from a lost disk, even if its node still reports it.
    let is_lost = |disk: &&DiskInfo| disk.leaving == Some(DiskLeaving::Lost);
    let is_missing = |disk: &&DiskInfo| is_away(disk) || is_lost(disk);
    let counts_repair = !planted(Bug::StatusIgnoresRepair);
    let work = status.work.filter(|_| counts_repair).unwrap_or_default();
    let missing: Vec<&DiskInfo> = disks.iter().copied().filter(is_missing).collect();
    let emptied = repair.iter().flat_map(|repair| &repair.away);
    let emptied = emptied.filter(|away| away.remedy() == wire::Remedy::Emptied);
    let emptied: BTreeSet<&[u8]> = emptied.map(|away| &*away.disk).collect();
    let count_parts = |disks: &[&DiskInfo]| {
        let has_slots = |disk: &&&DiskInfo| !emptied.contains(disk.id.as_slice());
        let parts: BTreeSet<_> = disks.iter().filter(has_slots).map(key).collect();
        parts.len()
    };
    // A lost part never returns. It counts only in the place of a replacement that the coding needs.
    let staying: Vec<&DiskInfo> = disks
        .iter()
        .copied()
        .filter(|disk| !is_lost(disk))
        .collect();
    let needed = coding.shards().div_ceil(codings.per_part.max(1));
    Some(Survival {
        coding,
        codings,
        part,
        parts: count_parts(&staying).max(count_parts(&disks).min(needed)),
        incomplete: count_parts(&missing),
        missing: places.missing(&disks, &missing, status),
        are_missing_replaced: are_replaced(nodes, &missing),
        repair: PendingRepair {
            lost_disks: disks.iter().copied().filter(is_lost).count(),
            chunks: repairable(work.owed, repair),
            least_spare: work.least_spare.and_then(|spare| spare.try_into().ok()),
            counted_spare: (repair.filter(|_| counts_repair))
                .and_then(|repair| counted_spare(repair, &missing)),
            metadata_copies,
            metadata_copies_wanted: (metadata_copies.and(status.metadata_copies_wanted))
                .map(|copies| copies as usize),
        },
        rollbacks,
        shared: places.shared(&disks),
        voters: (!is_server).then(|| voters(nodes, &missing, status)),
    })
}

/// The node that runs on the machine of `node` now.
fn machine_of(nodes: &[NodeInfo], node: u64) -> u64 {
    let replaced = nodes.iter().find(|old| old.id == node && old.is_replaced);
    replaced
        .and_then(|old| {
            nodes
                .iter()
                .find(|new| new.address == old.address && !new.is_replaced)
        })
        .map_or(node, |new| new.id)
}

fn are_replaced(nodes: &[NodeInfo], disks: &[&DiskInfo]) -> bool {
    disks
        .iter()
        .all(|disk| machine_of(nodes, disk.node) != disk.node)
}

/// The copies of the metadata in a store of one machine. A copy on a failed disk may not have met the error yet.
fn metadata_copies(
    places: &DiskPlaces<'_>,
    disks: &[DiskInfo],
    status: &wire::StatusAnswer,
) -> Option<usize> {
    let machines = places.nodes.iter().filter(|node| !node.address.is_empty());
    if machines.count() > 1 {
        return None;
    }
    let has_failed = |disk: &&DiskInfo| {
        let condition = disk.report.as_ref().map(wire::DiskStatus::condition);
        disk.is_ready == Some(false)
            && places.of(disk).is_some()
            && condition != Some(wire::DiskCondition::LeftOut)
    };
    let failed = disks.iter().filter(has_failed).count();
    let at_most = limits::METADATA_COPIES.saturating_sub(failed);
    let counted = status.metadata_copies.map(|copies| copies as usize);
    Some(counted.map_or(at_most, |counted| counted.min(at_most)))
}

fn rollbacks(places: &DiskPlaces<'_>, disks: &[DiskInfo]) -> Rollbacks {
    let named = |state| {
        let chosen = disks.iter().filter(|disk| disk.rollback == state);
        chosen.map(|disk| places.name(disk)).collect()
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
    match RepairInfo::lost(repair).chunks {
        0 => listed,
        lost => listed.min(repair.degraded_chunks.saturating_sub(lost)),
    }
}

/// How many more failure domains the least protected data can lose, if the answer of the leader tells.
fn counted_spare(repair: &wire::RepairAnswer, missing: &[&DiskInfo]) -> Option<i64> {
    // The status is another answer, perhaps of another replica, and may know of a failure earlier.
    let is_known = |disk: &&DiskInfo| repair.away.iter().any(|away| away.disk == disk.id);
    // Without data, the disks tell what the next object will survive.
    if repair.counting || repair.protection.is_empty() || !missing.iter().all(is_known) {
        return None;
    }
    Some(repair.least_spare.map_or(i64::MAX, i64::from))
}

/// The members that vote, or will vote again once they have rebuilt their metadata.
fn voters(nodes: &[NodeInfo], missing_disks: &[&DiskInfo], status: &wire::StatusAnswer) -> Voters {
    let knows_votes = nodes.iter().any(|node| node.votes);
    let nodes = nodes
        .iter()
        .filter(|node| node.roles.contains(&NodeRole::Metadata));
    let rejoins = |node: &NodeInfo| status.rejoining.contains(&node.id);
    let nodes = nodes.filter(|node| node.votes || rejoins(node) || !knows_votes);
    let is_unheard = |node: &NodeInfo| {
        node.silent_ms.is_none() && missing_disks.iter().any(|disk| disk.node == node.id)
    };
    let trouble = |node: &NodeInfo| {
        if node.is_silent() || is_unheard(node) {
            return Some(node.name());
        }
        if rejoins(node) {
            let name = node.name();
            return Some(format!(
                "{name} (it runs, but verifies or rebuilds its metadata)"
            ));
        }
        let is_stalled = status.stalled.contains(&node.id);
        is_stalled.then(|| format!("{} (it runs, but is behind)", node.name()))
    };
    let all = nodes.clone().count().min(limits::VOTERS_MAX);
    let mut missing: Vec<String> = nodes.clone().filter_map(trouble).collect();
    let working: Vec<&NodeInfo> = nodes.filter(|node| trouble(node).is_none()).collect();
    let mut current: Vec<u64> = working.iter().map(|node| node.id).collect();
    // Relayed calls arrive, so broken links use up the reserve and never the majority.
    let reserve = (all.saturating_sub(1) / 2).saturating_sub(missing.len());
    for (node, name) in with_broken_links(working, status).into_iter().take(reserve) {
        current.retain(|other| *other != node);
        missing.push(name);
    }
    Voters {
        all,
        missing,
        current,
    }
}

/// Names one end of each broken link between `voters`. The two ends need a third voter to form a majority.
fn with_broken_links(
    mut voters: Vec<&NodeInfo>,
    status: &wire::StatusAnswer,
) -> Vec<(u64, String)> {
    let reports = |from: &NodeInfo, to: &NodeInfo| {
        let heard = status.health.iter().filter(|heard| heard.node == from.id);
        let mut faults = heard
            .filter_map(|heard| heard.health.as_ref())
            .flat_map(|health| &health.faults);
        faults.any(|fault| fault.kind == FaultKind::Link.name() && fault.part == to.address)
    };
    let mut names = Vec::new();
    while let Some(voter) = voters.pop() {
        let is_cut_off = |other: &&&NodeInfo| reports(voter, other) || reports(other, voter);
        if let Some(other) = voters.iter().find(is_cut_off) {
            let (name, other) = (voter.name(), other.name());
            let name = format!("{name} (it runs, but its link to {other} is broken)");
            names.push((voter.id, name));
        }
    }
    names
}

impl NodeInfo {
    /// Whether the node has not reported for too long.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        let silent = self.silent_ms.map(u128::from);
        silent.is_some_and(|silent| silent > tuning::NODE_SILENT.as_millis())
    }

    fn name(&self) -> String {
        match self.address.as_str() {
            "" => format!("node {:016x}", self.id),
            address if self.is_replaced => format!(
                "node {:016x} (already replaced at {address}; `cairn admin repair` shows the rebuild)",
                self.id
            ),
            address => address.to_owned(),
        }
    }
}

/// Names disks by their places.
pub(super) struct DiskPlaces<'a> {
    nodes: &'a [NodeInfo],
    is_server: bool,
}

impl<'a> DiskPlaces<'a> {
    pub(super) fn new(nodes: &'a [NodeInfo]) -> Self {
        Self {
            nodes,
            // A server has no address for other members.
            is_server: nodes.iter().all(|node| node.address.is_empty()),
        }
    }

    /// The address of a node, or its id.
    pub(super) fn node(&self, id: u64) -> String {
        let node = self.nodes.iter().find(|node| node.id == id);
        node.map_or_else(|| format!("node {id:016x}"), NodeInfo::name)
    }

    /// The place of a disk, or its id.
    pub(super) fn name(&self, disk: &DiskInfo) -> String {
        let id = || format!("disk {}", hex::encode(&disk.id));
        self.of(disk).unwrap_or_else(id)
    }

    /// Names the `missing` disks among `disks`. A node without any other disk is named as a whole.
    fn missing(
        &self,
        disks: &[&DiskInfo],
        missing: &[&DiskInfo],
        status: &wire::StatusAnswer,
    ) -> Vec<String> {
        let (mut names, mut unknown) = (BTreeSet::new(), Vec::new());
        for disk in missing
            .iter()
            .filter(|disk| disk.leaving != Some(DiskLeaving::Lost))
        {
            let is_on = |other: &&&DiskInfo| other.node == disk.node;
            let is_whole =
                disks.iter().filter(is_on).count() == missing.iter().filter(is_on).count();
            let node = self.nodes.iter().find(|node| node.id == disk.node);
            match (node.filter(|_| is_whole && !self.is_server), self.of(disk)) {
                (Some(node), _) => drop(names.insert(node.name())),
                (None, Some(place)) => drop(names.insert(place)),
                (None, None) => unknown.push(*disk),
            }
        }
        names.extend(self.guess(&unknown, status));
        names.into_iter().collect()
    }

    /// Names disks that no process has opened. The processes report the directories that they miss, but not which disk
    /// was in which of them.
    fn guess(&self, unknown: &[&DiskInfo], status: &wire::StatusAnswer) -> Vec<String> {
        let reports = status.nodes.iter().flat_map(|node| &node.disks);
        let nameless = reports.filter(|disk| disk.disk.is_empty() && !disk.directory.is_empty());
        let missing: Vec<String> = nameless.map(|disk| disk.directory.clone()).collect();
        match unknown.len() {
            0 => Vec::new(),
            number if self.is_server && number == missing.len() => missing,
            number if self.is_server && number < missing.len() => {
                vec![format!("{number} of {}", missing.join(", "))]
            }
            _ => unknown
                .iter()
                .map(|disk| format!("disk {}", hex::encode(&disk.id)))
                .collect(),
        }
    }

    /// The directory of a disk, with its node in a cluster.
    pub(super) fn of(&self, disk: &DiskInfo) -> Option<String> {
        let directory = disk.report.as_ref()?.directory.as_str();
        let directory = directory.strip_suffix("/shards").unwrap_or(directory);
        let node = self.nodes.iter().find(|node| node.id == disk.node);
        match (directory, node.filter(|_| !self.is_server)) {
            ("", _) => None,
            (_, Some(node)) => Some(format!("{directory} on {}", node.name())),
            (_, None) => Some(directory.to_owned()),
        }
    }

    /// The directories that share a device.
    fn shared(&self, disks: &[&DiskInfo]) -> Vec<Vec<String>> {
        let mut devices: BTreeMap<(u64, &str), Vec<String>> = BTreeMap::new();
        for disk in disks {
            if let (Some(device), Some(place)) = (disk.shared_device(), self.of(disk)) {
                devices.entry(device).or_default().push(place);
            }
        }
        devices
            .into_values()
            .filter(|places| places.len() > 1)
            .collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::Bytes;

    use super::super::ClusterInfo;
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
        assert_eq!(found.voters.unwrap().missing, ["n4"]);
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

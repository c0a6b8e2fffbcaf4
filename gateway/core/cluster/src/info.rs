//! Describes the cluster.
//!
//! The members and their partitions come from the state machine. The state of nodes and disks is what the nodes
//! reported last to one metadata replica.

use cairn_api::cluster::{Capacity, Tolerance};
use cairn_api::states::DiskLeaving;
use cairn_boxed::boxed;
use cairn_model::limits::NODE_SILENT_MS;
use cairn_objects::S3Error;
use cairn_placement::Survival;
use cairn_wire::metadata as wire;

use crate::{ClusterControl, capacity, survival, tolerance};

/// The cluster.
#[derive(Clone, Debug)]
pub struct ClusterInfo {
    /// The members and the partitions.
    pub cluster: wire::ClusterAnswer,
    /// The last reports of the nodes.
    pub status: wire::StatusAnswer,
    /// The disks.
    pub disks: Vec<DiskInfo>,
    /// What the cluster survives. Unknown before it is founded.
    pub survival: Option<Survival>,
    /// The failures that it tolerates now. Only [`ClusterControl::cluster_info`] counts them.
    pub tolerance: Option<Tolerance>,
    /// The protection of the data and the work that is left. [`ClusterInfo::new`] leaves it out.
    pub repair: Option<wire::RepairAnswer>,
    /// How much the cluster can hold. Unknown before it is founded.
    pub capacity: Option<Capacity>,
}

/// A disk.
#[derive(Clone, Debug)]
pub struct DiskInfo {
    /// Its id.
    pub id: Vec<u8>,
    /// Its node.
    pub node: u64,
    /// Its zone.
    pub zone: String,
    /// The number of partitions that have a slot on it, or that move one to it.
    pub partitions: usize,
    /// Whether and how it leaves the cluster.
    pub leaving: Option<DiskLeaving>,
    /// Whether it is in use. Unknown if its node has not reported for a while.
    pub is_ready: Option<bool>,
    /// Whether it or the metadata has gone back in time.
    pub rollback: wire::Rollback,
    /// What its node reported last.
    pub report: Option<wire::DiskStatus>,
    /// What the leader does about the disk, if the leader misses it.
    pub away: Option<wire::AwayDisk>,
}

impl ClusterControl<'_> {
    /// Describes the cluster.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn cluster_info(&self) -> Result<ClusterInfo, S3Error> {
        let cluster = self.read_cluster().await?;
        // A leader that has just started waits for the reports of the nodes before it gives this answer.
        let repair = Some(self.read_repair().await?);
        let status = self.read_status().await?;
        let info = ClusterInfo::with_repair(&cluster, &status, repair);
        let tolerance = tolerance::of(&info, &|disk| self.path.nodes.is_reachable(disk));
        Ok(ClusterInfo { tolerance, ..info })
    }
}

impl ClusterInfo {
    /// Combines the members of the cluster with what the nodes reported.
    #[must_use]
    pub fn new(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Self {
        Self::with_repair(cluster, status, None)
    }

    /// As [`ClusterInfo::new`], and with what the leader knows about the data.
    #[must_use]
    pub fn with_repair(
        cluster: &wire::ClusterAnswer,
        status: &wire::StatusAnswer,
        repair: Option<wire::RepairAnswer>,
    ) -> Self {
        let disk = |disk| DiskInfo::new(disk, cluster, status, repair.as_ref());
        let mut info = Self {
            cluster: cluster.clone(),
            status: status.clone(),
            disks: cluster.disks.iter().map(disk).collect(),
            survival: None,
            tolerance: None,
            repair,
            capacity: None,
        };
        info.survival = survival::of(&info);
        info.capacity = capacity::of(&info);
        info
    }

    /// The member with this ID.
    pub fn node(&self, id: u64) -> Option<&wire::Node> {
        self.cluster.nodes.iter().find(|node| node.node == id)
    }

    /// Whether a node is a voter.
    pub fn votes(&self, node: &wire::Node) -> bool {
        self.status.voters.contains(&node.node)
    }

    /// Whether the store is a single server, which has no address for other members.
    pub(super) fn is_server(&self) -> bool {
        self.cluster
            .nodes
            .iter()
            .all(|node| node.address.is_empty())
    }

    /// The node that runs at the address of a silent node.
    pub(super) fn successor(&self, id: u64) -> Option<&wire::Node> {
        let old = self.node(id).filter(|old| is_silent(old, &self.status))?;
        let mut nodes = self.cluster.nodes.iter();
        nodes.find(|new| new.address == old.address && !is_silent(new, &self.status))
    }

    /// The address of a node, if it has one.
    pub(super) fn address(&self, id: u64) -> Option<&str> {
        let address = self.node(id)?.address.as_str();
        (!address.is_empty()).then_some(address)
    }

    /// The address of a node, or its ID.
    pub(super) fn node_name(&self, id: u64) -> String {
        match self.address(id) {
            None => format!("node {id:016x}"),
            Some(address) if self.successor(id).is_some() => format!(
                "node {id:016x} (already replaced at {address}; `cairn admin repair` shows the rebuild)"
            ),
            Some(address) => address.to_owned(),
        }
    }

    /// The directory of a disk, with its node in a cluster.
    pub(super) fn disk_place(&self, disk: &DiskInfo) -> Option<String> {
        match data_directory(disk.report.as_ref()?) {
            "" => None,
            directory if self.is_server() || self.node(disk.node).is_none() => {
                Some(directory.to_owned())
            }
            directory => Some(format!("{directory} on {}", self.node_name(disk.node))),
        }
    }

    /// The place of a disk, or its ID.
    pub(super) fn disk_name(&self, disk: &DiskInfo) -> String {
        let id = || format!("disk {}", hex::encode(&disk.id));
        self.disk_place(disk).unwrap_or_else(id)
    }
}

impl DiskInfo {
    fn new(
        disk: &wire::Disk,
        cluster: &wire::ClusterAnswer,
        status: &wire::StatusAnswer,
        repair: Option<&wire::RepairAnswer>,
    ) -> Self {
        let (is_ready, report) = report_of(&disk.disk, status)
            .map(|(node, report)| (is_ready(node, report), report))
            .unzip();
        let partitions = partitions_on(&disk.disk, cluster);
        let mut leaving = cluster.leaving.iter();
        let leaving = leaving.find(|leaving| leaving.disk == disk.disk);
        let rollback = cluster.rollbacks.iter().find(|one| one.disk == disk.disk);
        let mut away = repair.iter().flat_map(|repair| &repair.away);
        Self {
            id: disk.disk.to_vec(),
            node: disk.node,
            zone: disk.zone.clone(),
            partitions,
            leaving: leaving.map(|leaving| match (leaving.lost, partitions) {
                (true, _) => DiskLeaving::Lost,
                (false, 0) => DiskLeaving::Emptied,
                (false, _) => DiskLeaving::Leaving,
            }),
            is_ready: is_ready.flatten(),
            rollback: rollback.map_or(wire::Rollback::None, wire::DiskRollback::state),
            report: report.cloned(),
            away: away.find(|away| away.disk == disk.disk).cloned(),
        }
    }

    pub(super) fn is_lost(&self) -> bool {
        self.leaving == Some(DiskLeaving::Lost)
    }

    /// Nothing is read from a lost disk, even if its node still reports it. If the replica that has answered has no report
    /// yet, the leader decides.
    pub(super) fn is_missing(&self) -> bool {
        match self.report {
            Some(_) => self.is_lost() || self.is_ready != Some(true),
            None => self.is_lost() || self.away.is_some(),
        }
    }

    /// Whether the disk is away, and its shards have been rebuilt on other disks.
    pub(super) fn is_rebuilt(&self) -> bool {
        self.away.as_ref().map(wire::AwayDisk::remedy) == Some(wire::Remedy::Emptied)
    }

    pub(super) fn condition(&self) -> Option<wire::DiskCondition> {
        self.report.as_ref().map(wire::DiskStatus::condition)
    }

    /// The node and the device of a disk that shares its device with another one.
    pub(super) fn shared_device(&self) -> Option<(u64, &str)> {
        let device = self.report.as_ref()?.shared_device.as_str();
        (!device.is_empty()).then_some((self.node, device))
    }
}

/// The bytes that shards can use on a disk. Unknown unless its node has opened it.
pub(super) fn usable(report: &wire::DiskStatus) -> Option<u64> {
    // Other files can leave no usable room. Nodes that measure it also report their scrub.
    (report.usable > 0 || (report.free == 0 && report.scrub.is_some())).then_some(report.usable)
}

/// Returns the number of partitions that have a slot on a disk, or that move one to it.
pub(super) fn partitions_on(disk: &[u8], cluster: &wire::ClusterAnswer) -> usize {
    let names = |row: &&wire::PartitionRow| {
        let mut slots = row.current.iter().chain(&row.next);
        slots.any(|slot| *slot == disk)
    };
    cluster.partitions.iter().filter(names).count()
}

/// The data directory of a disk, as the operator has given it.
pub(super) fn data_directory(report: &wire::DiskStatus) -> &str {
    let directory = report.directory.as_str();
    directory.strip_suffix("/shards").unwrap_or(directory)
}

pub(super) fn has_role(node: &wire::Node, role: wire::Role) -> bool {
    node.roles & role as u32 != 0
}

/// Returns the time since the last report of a node, if there was one.
pub(super) fn silent_ms(node: &wire::Node, status: &wire::StatusAnswer) -> Option<u64> {
    let report = status.nodes.iter().find(|report| report.node == node.node);
    report.map(|report| report.silent_ms)
}

/// Returns whether a node is known not to have reported for too long.
pub(super) fn is_silent(node: &wire::Node, status: &wire::StatusAnswer) -> bool {
    silent_ms(node, status).is_some_and(|silent| silent > NODE_SILENT_MS)
}

/// Returns the last report about a disk, and the node that sent it.
pub(super) fn report_of<'a>(
    disk: &[u8],
    status: &'a wire::StatusAnswer,
) -> Option<(&'a wire::NodeStatus, &'a wire::DiskStatus)> {
    let of = |node: &'a wire::NodeStatus| node.disks.iter().map(move |report| (node, report));
    let mut reports = status.nodes.iter().flat_map(of);
    reports.find(|(_, report)| report.disk == disk)
}

/// Returns whether a disk is in use, or `None` if its node has not reported for too long.
#[must_use]
pub fn is_ready(node: &wire::NodeStatus, disk: &wire::DiskStatus) -> Option<bool> {
    (node.silent_ms <= NODE_SILENT_MS).then_some(disk.ready)
}

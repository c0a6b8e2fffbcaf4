//! Describes the cluster.
//!
//! The members and their partitions come from the state machine. The state of nodes and disks is what the nodes
//! reported last to one metadata replica.

use cairn_api::cluster::{Build, Tolerance};
use cairn_api::states::{DiskLeaving, NodeRole};
use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_placement::Survival;
use cairn_wire::metadata as wire;

use super::{CapacityInfo, RepairInfo, build, capacity, codings, survival};
use crate::tolerance::ToleranceFacts;
use crate::{ClusterControl, tuning};

/// The cluster.
#[derive(Clone, Debug)]
pub struct ClusterInfo {
    /// The members and the partitions.
    pub cluster: wire::ClusterAnswer,
    /// The last reports of the nodes.
    pub status: wire::StatusAnswer,
    /// The nodes.
    pub nodes: Vec<NodeInfo>,
    /// The disks.
    pub disks: Vec<DiskInfo>,
    /// What the cluster survives. Unknown before it is founded.
    pub survival: Option<Survival>,
    /// The failures that it tolerates now. Only [`ClusterControl::cluster_info`] counts them.
    pub tolerance: Option<Tolerance>,
    /// The protection of the data and the work that is left. [`ClusterInfo::new`] leaves it out.
    pub repair: Option<RepairInfo>,
    /// How much the cluster can hold. Unknown before it is founded.
    pub capacity: Option<CapacityInfo>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its id.
    pub id: u64,
    /// Its address.
    pub address: String,
    /// Its zone.
    pub zone: String,
    pub roles: Vec<NodeRole>,
    /// Whether it is a voter.
    pub votes: bool,
    /// The time since its last report in milliseconds, if there was one.
    pub silent_ms: Option<u64>,
    /// Whether it is silent, and another node that is not silent has its address.
    pub is_replaced: bool,
    /// The program that it runs.
    pub build: Build,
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
    /// Whether it is an SSD or a hard disk.
    pub kind: wire::DiskKind,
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
        let info = ClusterInfo::with_repair(&cluster, &status, repair.clone());
        let tolerance = info.survival.as_ref().map(|survival| {
            let facts = ToleranceFacts {
                info: &info,
                survival,
                cluster: &cluster,
                status: &status,
                repair: repair.as_ref(),
                is_reachable: &|disk| self.path.nodes.is_reachable(disk),
            };
            facts.tolerance()
        });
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
        let class = cluster.classes.first();
        let nodes = cluster.nodes.iter();
        let disks = cluster.disks.iter();
        let nodes: Vec<_> = nodes
            .map(|node| NodeInfo::new(node, cluster, status))
            .collect();
        let disks = disks.map(|disk| DiskInfo::new(disk, cluster, status));
        let disks: Vec<_> = disks.collect();
        let survival = class.and_then(|class| {
            let codings = codings::facts(cluster, &disks, repair.as_ref()).unwrap_or_default();
            let mut disks = disks.clone();
            disks.retain(|disk| !is_leftover(disk, repair.as_ref()));
            survival::of(class, &nodes, &disks, status, repair.as_ref(), codings)
        });
        let mut info = Self {
            cluster: cluster.clone(),
            status: status.clone(),
            survival,
            tolerance: None,
            repair: repair.map(|state| RepairInfo { state }),
            capacity: None,
            nodes,
            disks,
        };
        info.capacity = capacity::of(&info, cluster);
        info
    }
}

impl NodeInfo {
    fn new(node: &wire::Node, cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Self {
        let has = |role: wire::Role| node.roles & role as u32 != 0;
        let roles = [
            (wire::Role::Gateway, NodeRole::Gateway),
            (wire::Role::Storage, NodeRole::Storage),
            (wire::Role::Metadata, NodeRole::Metadata),
        ];
        let roles = roles.into_iter().filter(|(role, _)| has(*role));
        let report = status.nodes.iter().find(|report| report.node == node.node);
        let is_successor =
            |other: &wire::Node| other.address == node.address && !is_silent(other, status);
        Self {
            is_replaced: is_silent(node, status) && cluster.nodes.iter().any(is_successor),
            id: node.node,
            address: node.address.clone(),
            zone: node.zone.clone(),
            roles: roles.map(|(_, role)| role).collect(),
            votes: status.voters.contains(&node.node),
            silent_ms: report.map(|report| report.silent_ms),
            build: build::of(node.node, status),
        }
    }
}

impl DiskInfo {
    fn new(disk: &wire::Disk, cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Self {
        let (is_ready, report) = report_of(&disk.disk, status)
            .map(|(node, report)| (is_ready(node, report), report))
            .unzip();
        let partitions = partitions_on(&disk.disk, cluster);
        let mut leaving = cluster.leaving.iter();
        let leaving = leaving.find(|leaving| leaving.disk == disk.disk);
        let rollback = cluster.rollbacks.iter().find(|one| one.disk == disk.disk);
        Self {
            id: disk.disk.to_vec(),
            node: disk.node,
            zone: disk.zone.clone(),
            kind: cluster.kind_of(&disk.disk),
            partitions,
            leaving: leaving.map(|leaving| match (leaving.lost, partitions) {
                (true, _) => DiskLeaving::Lost,
                (false, 0) => DiskLeaving::Emptied,
                (false, _) => DiskLeaving::Leaving,
            }),
            is_ready: is_ready.flatten(),
            rollback: rollback.map_or(wire::Rollback::None, wire::DiskRollback::state),
            report: report.cloned(),
        }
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

/// Returns whether a disk is lost, and no data depends on it any more.
fn is_leftover(disk: &DiskInfo, repair: Option<&wire::RepairAnswer>) -> bool {
    let mut away = repair.iter().flat_map(|repair| &repair.away);
    away.any(|one| one.disk == disk.id && one.lost && one.remedy() == wire::Remedy::Emptied)
}

/// Returns whether a node is known not to have reported for too long.
pub(super) fn is_silent(node: &wire::Node, status: &wire::StatusAnswer) -> bool {
    let report = status.nodes.iter().find(|report| report.node == node.node);
    report.is_some_and(|report| u128::from(report.silent_ms) > tuning::NODE_SILENT.as_millis())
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
    let is_recent = u128::from(node.silent_ms) <= tuning::NODE_SILENT.as_millis();
    is_recent.then_some(disk.ready)
}

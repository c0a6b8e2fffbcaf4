//! Describes the cluster.
//!
//! The members and their partitions come from the state machine. The state of nodes and disks is what the nodes
//! reported last to one metadata replica.

use cairn_api::cluster::{ClusterFault, MetadataAudit};
use cairn_api::states::NodeRole;
use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_placement::Survival;
use cairn_wire::metadata as wire;

use super::{BuildInfo, CapacityInfo, RepairInfo, capacity, clock, codings, faults, survival};
use crate::tolerance::{ToleranceFacts, ToleranceInfo};
use crate::{ClusterControl, tuning};

/// The cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The cluster's id.
    pub id: Vec<u8>,
    /// The numbers of data and parity shards of a chunk.
    pub coding: Option<(u32, u32)>,
    /// The level of the failure domains: disk, node or zone.
    pub failure_domain: Option<String>,
    /// The feature level.
    pub feature_level: u32,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of slots that are moving.
    pub moving: usize,
    /// The generation since which deletion is frozen, if it is.
    pub frozen_since: Option<u32>,
    /// Whether the store was restored from a complete backup, and waits for `cairn backup release`.
    pub is_unreleased: bool,
    /// Whether the store encrypts all new objects.
    pub encrypts: bool,
    /// What waits because of the clock, and what the operator can do.
    pub clock_notice: Option<String>,
    /// The faulty parts that the running processes report.
    pub faults: Vec<ClusterFault>,
    /// The result of the last metadata audit.
    pub audit: Option<MetadataAudit>,
    /// The program of a server, which is a whole store in one process and has no nodes.
    pub server_build: Option<BuildInfo>,
    /// The resources that such a server uses.
    pub server_process: Option<wire::ProcessUsage>,
    /// The nodes.
    pub nodes: Vec<NodeInfo>,
    /// The disks.
    pub disks: Vec<DiskInfo>,
    /// What the cluster survives. Unknown before it is founded.
    pub survival: Option<Survival>,
    /// The failures that it tolerates now. Only [`ClusterControl::cluster_info`] counts them.
    pub tolerance: Option<ToleranceInfo>,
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
    /// Whether it is the leader.
    pub leads: bool,
    /// The time since its last report in milliseconds, if there was one.
    pub silent_ms: Option<u64>,
    /// Whether it is silent, and another node that is not silent has its address.
    pub is_replaced: bool,
    /// The program that it runs.
    pub build: BuildInfo,
    /// The resources that it uses, if a recent heartbeat has reported them.
    pub process: Option<wire::ProcessUsage>,
}

/// A disk.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    pub leaving: Option<Leaving>,
    /// Whether it is in use. Unknown if its node has not reported for a while.
    pub is_ready: Option<bool>,
    /// Whether it or the metadata has gone back in time.
    pub rollback: wire::Rollback,
    /// What its node reported last.
    pub report: Option<ReportInfo>,
}

/// How a disk leaves the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaving {
    /// Its partitions are moving to other disks.
    Moving,
    /// No partition is left on it.
    Emptied,
    /// The operator gave it up. Nothing is read from it.
    Lost,
}

/// The last report about a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportInfo {
    /// Free bytes.
    pub free: u64,
    /// The size of its file system in bytes.
    pub total: u64,
    /// The bytes that shards can use. Unknown unless its node has opened it.
    pub usable: Option<u64>,
    /// The bytes that shards use of these.
    pub used: u64,
    /// What else its file system holds. Unknown if no node reports the disk.
    pub usage: Option<wire::DiskUsage>,
    /// Its directory on the node.
    pub directory: String,
    /// Why it is not ready.
    pub detail: String,
    /// Whether it hangs, or other files have filled it.
    pub condition: wire::DiskCondition,
    /// Its device, if the node has another directory on that device.
    pub shared_device: Option<String>,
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
        let coding = class.and_then(|class| class.coding.as_ref());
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
            id: cluster.cluster.to_vec(),
            coding: coding.map(|coding| (coding.data, coding.parity)),
            failure_domain: class.map(|class| class.domain.clone()),
            feature_level: cluster.feature_level,
            partitions: cluster.partitions.len(),
            moving: cluster.moves.len(),
            frozen_since: (cluster.frozen_since > 0).then_some(cluster.frozen_since),
            is_unreleased: cluster.is_unreleased,
            encrypts: cluster.safeguards.as_ref().is_some_and(|set| set.encrypts),
            clock_notice: clock::describe(cluster, status).notice,
            faults: faults::all(cluster, status),
            audit: status.mark.as_ref().map(describe_audit),
            survival,
            tolerance: None,
            repair: repair.map(|repair| RepairInfo::new(repair, cluster, &nodes, &disks)),
            capacity: None,
            server_build: nodes
                .is_empty()
                .then(|| BuildInfo::of(status.leader, status)),
            server_process: if nodes.is_empty() {
                process_usage(status.leader, status)
            } else {
                None
            },
            nodes,
            disks,
        };
        info.capacity = capacity::of(&info, cluster);
        info
    }
}

fn process_usage(node: u64, status: &wire::StatusAnswer) -> Option<wire::ProcessUsage> {
    let report = status.health.iter().find(|report| report.node == node)?;
    report.health.as_ref()?.process
}

fn describe_audit(mark: &wire::MarkStatus) -> MetadataAudit {
    MetadataAudit {
        finished_ms: mark.finished_ms,
        took_ms: mark.took_ms,
        rows: mark.rows,
        discrepancies: mark.discrepancies,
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
            leads: status.leader == node.node,
            silent_ms: report.map(|report| report.silent_ms),
            build: BuildInfo::of(node.node, status),
            process: process_usage(node.node, status),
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
                (true, _) => Leaving::Lost,
                (false, 0) => Leaving::Emptied,
                (false, _) => Leaving::Moving,
            }),
            is_ready: is_ready.flatten(),
            rollback: rollback.map_or(wire::Rollback::None, wire::DiskRollback::state),
            report: report.map(|report| ReportInfo {
                free: report.free,
                total: report.total,
                // Other files can leave no usable room. Nodes that measure it also report their scrub.
                usable: (report.usable > 0 || (report.free == 0 && report.scrub.is_some()))
                    .then_some(report.usable),
                used: report.used,
                usage: report.usage,
                directory: report.directory.clone(),
                detail: report.detail.clone(),
                condition: report.condition(),
                shared_device: Some(report.shared_device.clone())
                    .filter(|device| !device.is_empty()),
            }),
        }
    }

    /// The node and the device of a disk that shares its device with another one.
    pub(super) fn shared_device(&self) -> Option<(u64, &str)> {
        Some((self.node, self.report.as_ref()?.shared_device.as_deref()?))
    }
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

//! The cluster as the administration API shows it. This module does no I/O.

use cairn_api::cluster::{Cluster, Disk, MetadataAudit, Node, Process, RemovedDisk, Survival};
use cairn_api::states::{DiskRollback, DiskTrouble, NodeRole, ProcessState};
use cairn_wire::metadata::{self as wire, DiskCondition, DiskStatus, Role, Rollback};

use crate::{ClusterInfo, DiskInfo, build, clock, faults, info, repair};

const ROLES: [(Role, NodeRole); 3] = [
    (Role::Gateway, NodeRole::Gateway),
    (Role::Storage, NodeRole::Storage),
    (Role::Metadata, NodeRole::Metadata),
];

impl ClusterInfo {
    /// Writes the names and the sentences, which the metrics and the health checks do not need.
    #[must_use]
    pub fn describe(&self) -> Cluster {
        let (cluster, status) = (&self.cluster, &self.status);
        let class = cluster.classes.first();
        let coding = class.and_then(|class| class.coding);
        let is_single_server = cluster.nodes.is_empty();
        Cluster {
            cluster: hex::encode(&cluster.cluster),
            coding: coding.map(|coding| format!("{}+{}", coding.data, coding.parity)),
            failure_domain: class.map(|class| class.domain.clone()),
            feature_level: cluster.feature_level,
            partitions: cluster.partitions.len(),
            moving: cluster.moves.len(),
            frozen_since: (cluster.frozen_since > 0).then_some(cluster.frozen_since),
            restore_unreleased: cluster.is_unreleased,
            encrypts: cluster.safeguards.as_ref().is_some_and(|set| set.encrypts),
            clock_notice: clock::describe(cluster, status).notice,
            faults: faults::all(cluster, status),
            mark: status.mark.as_ref().map(|mark| MetadataAudit {
                finished_ms: mark.finished_ms,
                took_ms: mark.took_ms,
                rows: mark.rows,
                discrepancies: mark.discrepancies,
            }),
            server_build: is_single_server.then(|| build::of(status.leader, status)),
            server_process: is_single_server.then(|| self.process(status.leader)),
            nodes: cluster
                .nodes
                .iter()
                .map(|node| self.render_node(node))
                .collect(),
            disks: self
                .disks
                .iter()
                .map(|disk| render_disk(disk, cluster))
                .collect(),
            removed_disks: self.removed_disks(),
            survival: self.survival.as_ref().map(render_survival),
            tolerance: self.tolerance.clone(),
            repair: self
                .repair
                .as_ref()
                .map(|state| repair::describe(state, self)),
            capacity: self.capacity.clone(),
        }
    }

    fn removed_disks(&self) -> Vec<RemovedDisk> {
        let mut removed = Vec::new();
        for report in &self.status.health {
            for erasure in report.health.iter().flat_map(|health| &health.erasures) {
                let is_removed = match self.node(report.node) {
                    Some(node) => node.left_disks.contains(&erasure.disk),
                    None => self.disks.iter().all(|disk| erasure.disk != disk.id),
                };
                removed.extend(is_removed.then(|| RemovedDisk {
                    id: hex::encode(&erasure.disk),
                    node: format!("{:016x}", report.node),
                    shards_erased: erasure.are_shards_erased,
                    secrets_erased: erasure.are_secrets_erased,
                    obstacle: Some(erasure.obstacle.clone()).filter(|text| !text.is_empty()),
                }));
            }
        }
        removed
    }

    fn render_node(&self, node: &wire::Node) -> Node {
        let roles = ROLES.into_iter();
        let roles = roles.filter(|(role, _)| info::has_role(node, *role));
        Node {
            id: format!("{:016x}", node.node),
            address: node.address.clone(),
            zone: node.zone.clone(),
            roles: roles.map(|(_, role)| role).collect(),
            votes: self.votes(node),
            leads: self.status.leader == node.node,
            silent_ms: info::silent_ms(node, &self.status),
            build: Some(build::of(node.node, &self.status)),
            process: Some(self.process(node.node)),
        }
    }

    fn process(&self, node: u64) -> Process {
        let report = self.status.health.iter().find(|report| report.node == node);
        let usage = report.and_then(|report| report.health.as_ref()?.process);
        Process {
            state: usage.map_or(ProcessState::Unknown, |_| ProcessState::Reported),
            started_ms: usage.map(|usage| usage.started_ms),
            cpu_ms: usage.map(|usage| usage.cpu_ms),
            resident_bytes: usage.map(|usage| usage.resident_bytes),
            open_files: usage.map(|usage| usage.open_files),
            open_files_max: usage.map(|usage| usage.open_files_max),
        }
    }
}

fn render_survival(survival: &cairn_placement::Survival) -> Survival {
    Survival {
        data: survival.data(),
        metadata: survival.metadata(),
        losses: survival.losses(),
        losses_now: survival.losses_now(),
        missing: survival.missing.clone(),
        shares_device: !survival.shared.is_empty(),
        advice: survival.codings.advice.clone(),
        warnings: survival.warnings(),
    }
}

fn render_disk(disk: &DiskInfo, cluster: &wire::ClusterAnswer) -> Disk {
    let report = disk.report.as_ref();
    let text = |field: fn(&DiskStatus) -> &str| {
        report
            .map(field)
            .filter(|text| !text.is_empty())
            .map(str::to_owned)
    };
    Disk {
        id: hex::encode(&disk.id),
        node: format!("{:016x}", disk.node),
        zone: disk.zone.clone(),
        kind: Some(cluster.kind_of(&disk.id).name().to_owned()),
        partitions: disk.partitions,
        leaving: disk.leaving.clone(),
        ready: disk.is_ready,
        condition: report.and_then(|report| match report.condition() {
            DiskCondition::Unresponsive => Some(DiskTrouble::Unresponsive),
            DiskCondition::Filled => Some(DiskTrouble::Filled),
            DiskCondition::LeftOut => Some(DiskTrouble::LeftOut),
            DiskCondition::Normal | DiskCondition::ReadOnly => None,
        }),
        rollback: match disk.rollback {
            Rollback::Stale => Some(DiskRollback::Stale),
            Rollback::Ahead => Some(DiskRollback::Ahead),
            Rollback::None | Rollback::Rechecked => None,
        },
        free: report.map(|report| report.free),
        total: report.map(|report| report.total),
        usable: report.and_then(info::usable),
        used: report.and_then(|report| info::usable(report).map(|_| report.used)),
        directory: text(|report| &report.directory),
        shared_device: text(|report| &report.shared_device),
        detail: text(|report| &report.detail),
    }
}

//! `GET /v1/cluster`, `GET /v1/status`, and the JSON form of the cluster.

use cairn_api::cluster::{
    Build, Capacity, Cluster, ClusterOverview, Disk, Node, Process, Survival, Tolerance,
    UnusableSpace,
};
use cairn_api::routes;
use cairn_api::states::{BuildState, DiskLeaving, DiskRollback, DiskTrouble, ProcessState};
use cairn_api::status::StoreStatus;
use cairn_identity::OperatorAction;
use cairn_service::cluster::{
    BuildInfo, CapacityInfo, ClusterError, ClusterInfo, DiskInfo, Leaving, NodeInfo, ReportInfo,
    Survival as SurvivalInfo, ToleranceInfo,
};
use cairn_wire::metadata::{DiskCondition, ProcessUsage, Rollback};
use http::StatusCode;

use super::call::Call;
use super::repair;
use crate::api_error::{ApiError, ApiResult};
use crate::problems;
use crate::space_problem::name_largest_holder;
use crate::state::AdminState;

pub(super) async fn show(call: Call<routes::Cluster>) -> ApiResult<ClusterOverview> {
    let cluster = call.service.cluster().cluster_info().await?;
    Ok(overview(&call, &cluster).await)
}

pub(super) async fn status(call: Call<routes::Status>) -> ApiResult<StoreStatus> {
    let cluster = call.service.cluster().cluster_info().await?;
    let overview = overview(&call, &cluster).await;
    let mut problems = problems::find(&overview, cluster.survival.as_ref());
    // The advice names buckets and accounts.
    let identities = &call.service.identities;
    if identities.may_operate(&call.origin, OperatorAction::ReadUsage) {
        name_largest_holder(&call, &cluster, &overview.cluster, &mut problems).await;
    }
    let certificate = cairn_world::lock(&call.certificate_warning).clone();
    let problems = problems::with_certificate(problems, certificate.as_deref());
    Ok(StoreStatus { problems, overview })
}

async fn overview(gateway: &AdminState, cluster: &ClusterInfo) -> ClusterOverview {
    ClusterOverview {
        cluster: render(cluster),
        // The state of the disks must be shown even if that of the backups cannot be read.
        backups: gateway.backups.status().await.ok(),
        site_warning: gateway
            .exchange
            .standing()
            .await
            .unwrap_or_default()
            .cut_off,
    }
}

impl From<ClusterError> for ApiError {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::NotNow(obstacle) => {
                Self::new(StatusCode::CONFLICT, "NotNow", obstacle.to_string())
            }
            ClusterError::Other(error) => error.into(),
        }
    }
}

pub(super) fn render(cluster: &ClusterInfo) -> Cluster {
    let coding = cluster.coding;
    Cluster {
        cluster: hex::encode(&cluster.id),
        coding: coding.map(|(data, parity)| format!("{data}+{parity}")),
        failure_domain: cluster.failure_domain.clone(),
        feature_level: cluster.feature_level,
        partitions: cluster.partitions,
        moving: cluster.moving,
        frozen_since: cluster.frozen_since,
        restore_unreleased: cluster.is_unreleased,
        encrypts: cluster.encrypts,
        clock_notice: cluster.clock_notice.clone(),
        faults: cluster.faults.clone(),
        mark: cluster.audit,
        server_build: cluster.server_build.as_ref().map(render_build),
        server_process: cluster
            .nodes
            .is_empty()
            .then(|| render_process(cluster.server_process)),
        nodes: cluster.nodes.iter().map(render_node).collect(),
        disks: cluster.disks.iter().map(render_disk).collect(),
        survival: cluster.survival.as_ref().map(render_survival),
        tolerance: cluster.tolerance.as_ref().map(render_tolerance),
        repair: cluster.repair.as_ref().map(repair::render),
        capacity: cluster.capacity.as_ref().map(render_capacity),
    }
}

fn render_capacity(capacity: &CapacityInfo) -> Capacity {
    let unusable = capacity.room.unusable.iter().map(|room| UnusableSpace {
        reason: room.reason.name().to_owned(),
        bytes: room.bytes,
        explanation: room.explanation.clone(),
    });
    Capacity {
        disk_bytes: capacity.room.disks,
        object_bytes: capacity.room.objects,
        free_bytes: capacity.room.free,
        estimated: capacity.is_estimate,
        unusable: unusable.collect(),
    }
}

fn render_survival(survival: &SurvivalInfo) -> Survival {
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

fn render_tolerance(tolerance: &ToleranceInfo) -> Tolerance {
    let unreachable = tolerance.unreachable_nodes.iter();
    Tolerance {
        part: tolerance.part.clone(),
        reads: tolerance.reads,
        uploads: tolerance.uploads,
        data: tolerance.data,
        degraded: tolerance.is_degraded,
        unreachable_nodes: unreachable.map(|node| format!("{node:016x}")).collect(),
        summary: tolerance.summary.clone(),
        details: tolerance.details.clone(),
    }
}

fn render_node(node: &NodeInfo) -> Node {
    Node {
        id: format!("{:016x}", node.id),
        address: node.address.clone(),
        zone: node.zone.clone(),
        roles: node.roles.clone(),
        votes: node.votes,
        leads: node.leads,
        silent_ms: node.silent_ms,
        build: Some(render_build(&node.build)),
        process: Some(render_process(node.process)),
    }
}

fn render_process(usage: Option<ProcessUsage>) -> Process {
    let state = if usage.is_some() {
        ProcessState::Reported
    } else {
        ProcessState::Unknown
    };
    Process {
        state,
        started_ms: usage.map(|usage| usage.started_ms),
        cpu_ms: usage.map(|usage| usage.cpu_ms),
        resident_bytes: usage.map(|usage| usage.resident_bytes),
        open_files: usage.map(|usage| usage.open_files),
        open_files_max: usage.map(|usage| usage.open_files_max),
    }
}

fn render_build(build: &BuildInfo) -> Build {
    let (state, version, commit) = match build {
        BuildInfo::Reported { version, commit } => {
            (BuildState::Reported, Some(version.clone()), commit.clone())
        }
        BuildInfo::Away => (BuildState::Away, None, None),
        BuildInfo::Unknown => (BuildState::Unknown, None, None),
    };
    Build {
        state,
        version,
        commit,
    }
}

fn render_disk(disk: &DiskInfo) -> Disk {
    let report = disk.report.as_ref();
    let text = |field: fn(&ReportInfo) -> &str| {
        report
            .map(field)
            .filter(|text| !text.is_empty())
            .map(str::to_owned)
    };
    Disk {
        id: hex::encode(&disk.id),
        node: format!("{:016x}", disk.node),
        zone: disk.zone.clone(),
        kind: Some(disk.kind.name().to_owned()),
        partitions: disk.partitions,
        leaving: disk.leaving.map(|leaving| match leaving {
            Leaving::Moving => DiskLeaving::Leaving,
            Leaving::Emptied => DiskLeaving::Emptied,
            Leaving::Lost => DiskLeaving::Lost,
        }),
        ready: disk.is_ready,
        condition: report.and_then(|report| match report.condition {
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
        usable: report.and_then(|report| report.usable),
        used: report.and_then(|report| report.usable.map(|_| report.used)),
        directory: text(|report| &report.directory),
        shared_device: report.and_then(|report| report.shared_device.clone()),
        detail: text(|report| &report.detail),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_wire::metadata as wire;
    use serde_json::{Value, json};

    use super::*;

    fn describe(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Value {
        json!(render(&ClusterInfo::new(cluster, status)))
    }

    fn cluster() -> wire::ClusterAnswer {
        let disk = |name: u8| Bytes::copy_from_slice(&[name; 16]);
        wire::ClusterAnswer {
            cluster: disk(0xc1),
            nodes: vec![wire::Node {
                node: 0x5e,
                address: "n1:9100".to_owned(),
                roles: 6,
                ..Default::default()
            }],
            disks: vec![wire::Disk {
                disk: disk(1),
                node: 0x5e,
                zone: "a".to_owned(),
            }],
            leaving: vec![wire::LeavingDisk {
                disk: disk(1),
                lost: true,
            }],
            partitions: vec![wire::PartitionRow {
                pool: 0,
                epoch: 1,
                current: vec![disk(1), disk(2)],
                next: vec![Bytes::new(), disk(3)],
            }],
            ..Default::default()
        }
    }

    #[test]
    fn truth_and_memory_are_told_apart() {
        let silent = describe(&cluster(), &wire::StatusAnswer::default());
        assert_eq!(silent["nodes"][0]["roles"], json!(["storage", "metadata"]));
        assert_eq!(silent["nodes"][0]["silent_ms"], Value::Null);
        assert_eq!(silent["disks"][0]["leaving"], "lost");
        assert_eq!(silent["disks"][0]["partitions"], 1);
        assert_eq!(silent["disks"][0]["ready"], Value::Null, "nobody said");
        assert_eq!(silent["mark"], Value::Null, "none has ended");
        let mut status = wire::StatusAnswer {
            voters: vec![0x5e],
            leader: 0x5e,
            nodes: vec![wire::NodeStatus {
                node: 0x5e,
                silent_ms: 12,
                disks: vec![wire::DiskStatus {
                    disk: Bytes::copy_from_slice(&[1; 16]),
                    free: 5,
                    total: 9,
                    ready: true,
                    directory: "/mnt/d1".to_owned(),
                    ..Default::default()
                }],
            }],
            mark: Some(wire::MarkStatus {
                discrepancies: 3,
                ..Default::default()
            }),
            ..Default::default()
        };
        let received = describe(&cluster(), &status);
        assert_eq!(received["nodes"][0]["silent_ms"], 12);
        assert_eq!(received["mark"]["discrepancies"], 3);
        assert_eq!(received["nodes"][0]["leads"], true);
        assert_eq!(received["disks"][0]["free"], 5);
        assert_eq!(received["disks"][0]["ready"], true);
        assert_eq!(received["disks"][0]["directory"], "/mnt/d1");
        assert_eq!(received["disks"][0]["detail"], Value::Null);
        status.nodes[0].silent_ms = 60_001;
        let silent = describe(&cluster(), &status);
        assert_eq!(
            silent["disks"][0]["ready"],
            Value::Null,
            "that was long ago"
        );
        assert_eq!(silent["disks"][0]["directory"], "/mnt/d1");
    }
}

//! `GET /v1/cluster`, and the JSON form of the cluster.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_requests::json;
use cairn_service::cluster::{
    AuditInfo, BuildInfo, CapacityInfo, ClusterError, ClusterInfo, DiskInfo, FaultInfo, Leaving,
    NodeInfo, ReportInfo, Survival,
};
use cairn_wire::metadata::{DiskCondition, Rollback};
use http::{Request, Response, StatusCode};
use serde_json::{Value, json};

use super::{admit, repair};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// `GET /v1/cluster`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let mut shown = render(&gateway.service.cluster().cluster_info().await?);
    if let Some(fields) = shown.as_object_mut() {
        // The state of the disks must be shown even if that of the backups cannot be read.
        let backups = gateway.backups.status().await.ok();
        fields.insert("backups".to_owned(), json!(backups));
        let site = gateway.exchange.standing().await.unwrap_or_default();
        fields.insert("site_warning".to_owned(), json!(site.cut_off));
    }
    Ok(json::answer(StatusCode::OK, &shown))
}

/// Creates the response to a request that changes the cluster.
pub(super) fn answer(cluster: &ClusterInfo) -> Response<Body> {
    json::answer(StatusCode::OK, &render(cluster))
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

fn render(cluster: &ClusterInfo) -> Value {
    let coding = cluster.coding;
    json!({
        "cluster": hex::encode(&cluster.id),
        "coding": coding.map(|(data, parity)| format!("{data}+{parity}")),
        "failure_domain": cluster.failure_domain,
        "feature_level": cluster.feature_level,
        "partitions": cluster.partitions,
        "moving": cluster.moving,
        "frozen_since": cluster.frozen_since,
        "restore_unreleased": cluster.is_unreleased,
        "clock_notice": cluster.clock_notice,
        "faults": cluster.faults.iter().map(render_fault).collect::<Vec<_>>(),
        "mark": cluster.audit.as_ref().map(render_audit),
        "server_build": cluster.server_build.as_ref().map(render_build),
        "nodes": cluster.nodes.iter().map(render_node).collect::<Vec<_>>(),
        "disks": cluster.disks.iter().map(render_disk).collect::<Vec<_>>(),
        "survival": cluster.survival.as_ref().map(render_survival),
        "repair": cluster.repair.as_ref().map(repair::render),
        "capacity": cluster.capacity.as_ref().map(render_capacity),
    })
}

fn render_fault(fault: &FaultInfo) -> Value {
    json!({
        "node": format!("{:016x}", fault.node),
        "address": fault.address,
        "kind": fault.kind,
        "part": fault.part,
        "problem": fault.problem,
        "remedy": fault.remedy,
        "warning": fault.warning,
    })
}

fn render_capacity(capacity: &CapacityInfo) -> Value {
    let unusable = capacity.room.unusable.iter().map(|room| {
        json!({ "reason": room.reason.name(), "bytes": room.bytes, "explanation": room.explanation })
    });
    json!({
        "disk_bytes": capacity.room.disks,
        "object_bytes": capacity.room.objects,
        "free_bytes": capacity.room.free,
        "estimated": capacity.is_estimate,
        "unusable": unusable.collect::<Vec<_>>(),
    })
}

fn render_survival(survival: &Survival) -> Value {
    json!({
        "data": survival.data(),
        "metadata": survival.metadata(),
        "losses": survival.losses(),
        "losses_now": survival.losses_now(),
        "missing": survival.missing,
        "shares_device": !survival.shared.is_empty(),
        "advice": survival.codings.advice,
        "warnings": survival.warnings(),
    })
}

fn render_audit(audit: &AuditInfo) -> Value {
    json!({
        "finished_ms": audit.finished_ms,
        "took_ms": audit.took_ms,
        "rows": audit.rows,
        "discrepancies": audit.discrepancies,
    })
}

fn render_node(node: &NodeInfo) -> Value {
    json!({
        "id": format!("{:016x}", node.id),
        "address": node.address,
        "zone": node.zone,
        "roles": node.roles,
        "votes": node.votes,
        "leads": node.leads,
        "silent_ms": node.silent_ms,
        "build": render_build(&node.build),
    })
}

fn render_build(build: &BuildInfo) -> Value {
    let state = match build {
        BuildInfo::Reported { version, commit } => {
            return json!({ "state": "reported", "version": version, "commit": commit });
        }
        BuildInfo::Unreported => "unreported",
        BuildInfo::Away => "away",
        BuildInfo::Unknown => "unknown",
    };
    json!({ "state": state, "version": null, "commit": null })
}

fn render_disk(disk: &DiskInfo) -> Value {
    let report = disk.report.as_ref();
    let text = |field: fn(&ReportInfo) -> &str| report.map(field).filter(|text| !text.is_empty());
    json!({
        "id": hex::encode(&disk.id),
        "node": format!("{:016x}", disk.node),
        "zone": disk.zone,
        "kind": disk.kind.name(),
        "partitions": disk.partitions,
        "leaving": disk.leaving.map(|leaving| match leaving {
            Leaving::Moving => "leaving",
            Leaving::Emptied => "emptied",
            Leaving::Lost => "lost",
        }),
        "ready": disk.is_ready,
        "condition": report.and_then(|report| match report.condition {
            DiskCondition::Unresponsive => Some("unresponsive"),
            DiskCondition::Filled => Some("filled"),
            DiskCondition::LeftOut => Some("left-out"),
            DiskCondition::Normal => None,
        }),
        "rollback": match disk.rollback {
            Rollback::Stale => Some("stale"),
            Rollback::Ahead => Some("ahead"),
            Rollback::None | Rollback::Rechecked => None,
        },
        "free": report.map(|report| report.free),
        "total": report.map(|report| report.total),
        "usable": report.and_then(|report| report.usable),
        "used": report.and_then(|report| report.usable.map(|_| report.used)),
        "directory": text(|report| &report.directory),
        "detail": text(|report| &report.detail),
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_wire::metadata as wire;

    use super::*;

    fn describe(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Value {
        render(&ClusterInfo::new(cluster, status))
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

//! `GET /v1/cluster` and `GET /v1/status`.

use cairn_api::cluster::ClusterOverview;
use cairn_api::routes;
use cairn_api::status::StoreStatus;
use cairn_identity::OperatorAction;
use cairn_service::cluster::{ClusterError, ClusterInfo};
use http::StatusCode;

use super::call::Call;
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
        cluster: cluster.describe(),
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

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_wire::metadata as wire;
    use serde_json::{Value, json};

    use super::*;

    fn describe(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Value {
        json!(ClusterInfo::new(cluster, status).describe())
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

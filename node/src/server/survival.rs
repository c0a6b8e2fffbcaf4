//! Tells the operator at each start what the store survives.

use std::time::Duration;

use cairn_cluster::ClusterInfo;
use cairn_host::Fatal;
use cairn_membership::startup_calls;
use cairn_rpc::MetadataService;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetRepair, GetStatus};
use cairn_world::Clock;

use crate::{Notice, Notify};

/// The seconds in which machines that were started together have formed their cluster.
const FORMING_SECS: u32 = 30;
/// Every cluster with at least this many machines has as many voters.
const VOTERS_LEAST: usize = 3;

/// Reports what the store survives with the directories that this start has opened.
pub(super) async fn tell(metadata: &dyn MetadataService, notify: Notify) -> Result<(), Fatal> {
    if let Some(survival) = &cluster_info(metadata).await?.survival {
        notify(&Notice::Survival(survival));
    }
    Ok(())
}

/// Waits for a limited time until all machines of `--peers` have joined. A report would warn about their absence.
pub(super) async fn await_forming(metadata: &dyn MetadataService, peers: usize, clock: &dyn Clock) {
    for _ in 0..FORMING_SECS {
        let Ok(info) = cluster_info(metadata).await else {
            return;
        };
        let nodes = &info.cluster.nodes;
        let voters = nodes.iter().filter(|node| info.votes(node)).count();
        let has_table = info.disks.iter().any(|disk| disk.partitions > 0);
        if has_table && nodes.len() >= peers && voters >= peers.min(VOTERS_LEAST) {
            return;
        }
        clock.sleep(Duration::from_secs(1)).await;
    }
}

async fn cluster_info(metadata: &dyn MetadataService) -> Result<ClusterInfo, Fatal> {
    let cluster = startup_calls::cluster(metadata).await?;
    let Kind::Status(status) = startup_calls::ask(metadata, Asked::GetStatus(GetStatus {})).await?
    else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    // Without this answer, the directories alone tell what the store survives.
    let repair = match startup_calls::ask(metadata, Asked::GetRepair(GetRepair {})).await {
        Ok(Kind::Repair(repair)) => Some(repair),
        _ => None,
    };
    Ok(ClusterInfo::with_repair(&cluster, &status, repair))
}

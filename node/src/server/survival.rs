//! Tells the operator at each start what the store survives.

use cairn_rpc::MetadataService;
use cairn_service::cluster::ClusterInfo;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetRepair, GetStatus};

use crate::{Fatal, Notice, Notify, startup_calls};

/// Reports what the store survives with the directories that this start has opened.
pub(super) async fn tell(metadata: &dyn MetadataService, notify: Notify) -> Result<(), Fatal> {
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
    if let Some(survival) = &ClusterInfo::with_repair(&cluster, &status, repair).survival {
        notify(&Notice::Survival(survival));
    }
    Ok(())
}

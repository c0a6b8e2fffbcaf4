//! What a replica does about gateways of older builds: the feature level waits for them, and after it has risen, they
//! get no answers.

use cairn_boxed::boxed;
use cairn_maintenance::replica::Replica as _;
use cairn_model::NodeId;
use cairn_model::format_version::outdated_gateway;
use cairn_rpc::MetadataError;
use cairn_rpc::quic::OlderGateways;
use cairn_state::query;

use crate::service::Metadata;

#[boxed]
impl OlderGateways for Metadata {
    fn note_gateway(&self, gateway: NodeId, level: u32) {
        self.host().note_gateway(gateway.0, level);
    }

    async fn check_gateway(&self, level: u32) -> Result<(), MetadataError> {
        let view = self.linearizable_view().await?;
        let cluster = query::cluster_row(view.as_ref());
        let cluster = cluster.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        let cluster = cluster.unwrap_or_default();
        match outdated_gateway(cluster.level, level) {
            Some(why) => Err(MetadataError::Unavailable(why)),
            None => Ok(()),
        }
    }
}

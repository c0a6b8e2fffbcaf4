//! The calls to other members over QUIC.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_metadata::raft::{Member, RaftHost, RaftTransport, TransportError};
use cairn_model::NodeId;
use cairn_rpc::quic::{Abort, Handler, MetadataClient, Peer, Pool, ServerCall, ShardClient};
use cairn_rpc::{DiskRoute, MetadataService};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::DiskStatus;

use super::peers::PeerNetwork;
use super::timeouts;

/// The number of the shard group, which is the Raft group of the metadata. There is only one.
pub(crate) const GROUP: u32 = 1;

/// The connections of this process.
#[derive(Debug)]
pub(crate) struct QuicNetwork(pub(crate) Arc<Pool>);

#[async_trait]
impl PeerNetwork for QuicNetwork {
    fn set_members(&self, members: &[(NodeId, String)]) {
        self.0.learn(members);
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.0.is_reachable(node)
    }

    fn is_back_since(&self, node: NodeId, moment: Duration) -> bool {
        self.0.is_back_since(node, moment)
    }

    fn is_on_this_machine(&self, node: NodeId) -> bool {
        self.0.is_on_this_machine(node)
    }

    async fn watch(&self, watched: &(dyn Fn(NodeId) -> bool + Send + Sync)) {
        self.0.watch(watched).await;
    }

    fn metadata(&self, node: NodeId, forwards: bool) -> Option<Arc<dyn MetadataService>> {
        let peer = self.0.connections(node)?.commands;
        let client = MetadataClient::new(peer, GROUP, timeouts::METADATA);
        Some(Arc::new(if forwards {
            client.passing_on()
        } else {
            client
        }))
    }

    fn disks(&self, node: NodeId) -> Option<DiskRoute> {
        let peer = self.0.connections(node)?.bulk;
        let client = Arc::new(ShardClient::new(peer, timeouts::SHARD));
        Some(DiskRoute {
            shards: client.clone(),
            inventory: client.clone(),
            release: Some(client.clone()),
            rebuild: Some(client),
        })
    }

    async fn report(&self, voter: NodeId, number: u64, disks: Vec<DiskStatus>) {
        let Some(connections) = self.0.connections(voter) else {
            return;
        };
        let told = connections
            .commands
            .report(number, disks, timeouts::REPORT)
            .await;
        if let Err(error) = told {
            tracing::debug!(%error, "a voter did not receive the report about the disks");
        }
    }
}

/// Raft's calls to the other voters.
///
/// Raft starts before the process listens, and the connections exist only after that. Until then every call fails.
#[derive(Clone, Debug, Default)]
pub(crate) struct RaftClient(pub(crate) Arc<OnceLock<Arc<Pool>>>);

#[async_trait]
impl RaftTransport for RaftClient {
    async fn call(&self, target: &Member, call: Bytes) -> Result<Bytes, TransportError> {
        let connections = self
            .0
            .get()
            .and_then(|pool| pool.connections(NodeId(target.id)));
        let connections = connections.ok_or_else(|| {
            let id = target.id;
            TransportError(format!("no address of node {id:016x} is known"))
        })?;
        let answer = connections
            .consensus
            .call(FrameType::Consensus, call, timeouts::CONSENSUS);
        answer
            .await
            .map_err(|error| TransportError(error.to_string()))
    }
}

/// Hands the Raft calls of other voters to the replica of this process.
#[derive(Debug)]
pub(crate) struct ConsensusHandler(pub(crate) RaftHost);

#[async_trait]
impl Handler for ConsensusHandler {
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let Some(request) = call.next().await? else {
            return Err(Abort::Gone);
        };
        let answer = self.0.handle(peer.node.0, request).await;
        call.send(answer).await
    }
}

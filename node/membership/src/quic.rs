//! The calls to other members over QUIC.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_metadata::raft::{Member, RaftHost, RaftTransport, TransportError};
use cairn_model::NodeId;
use cairn_rpc::quic::{Abort, Handler, MetadataClient, Peer, Pool, ServerCall, ShardClient};
use cairn_rpc::{DiskRoute, MetadataService, OwnPort};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::DiskStatus;
use cairn_world::Clock;

use super::links::Links;
use super::peers::PeerNetwork;
use super::timeouts;

/// The number of the shard group, which is the Raft group of the metadata. There is only one.
pub const GROUP: u32 = 1;
/// How often a report looks whether its voter has connected.
const CALLER_LOOK_EVERY: Duration = Duration::from_millis(50);

/// The connections of this process.
#[derive(Debug)]
pub struct QuicNetwork {
    pub(super) pool: Arc<Pool>,
    pub(super) links: Arc<Links>,
    pub(super) clock: Arc<dyn Clock>,
}

impl QuicNetwork {
    /// Whether `node` can call this process. Just after a start, its connection is a moment away.
    async fn is_called_soon_by(&self, node: NodeId) -> bool {
        let deadline = self.clock.monotonic() + timeouts::REPORT;
        while !self.pool.is_called_by(node) {
            if self.clock.monotonic() >= deadline {
                return false;
            }
            self.clock.sleep(CALLER_LOOK_EVERY).await;
        }
        true
    }
}

#[boxed]
impl PeerNetwork for QuicNetwork {
    fn set_members(&self, members: &[(NodeId, String)]) {
        self.pool.learn(members);
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.pool.is_reachable(node)
    }

    fn is_outdated(&self, node: NodeId) -> bool {
        self.links.resources.is_outdated(node)
    }

    fn is_slow(&self, node: NodeId) -> bool {
        self.pool.is_slow(node)
    }

    fn own_port(&self, node: NodeId) -> OwnPort {
        self.pool.own_port(node)
    }

    fn note_timeout(&self, node: NodeId) {
        self.pool.note_timeout(node);
    }

    fn is_back_since(&self, node: NodeId, moment: Duration) -> bool {
        self.pool.is_back_since(node, moment)
    }

    fn is_on_this_machine(&self, node: NodeId) -> bool {
        self.pool.is_on_this_machine(node)
    }

    fn is_uncallable(&self) -> bool {
        self.links.is_uncallable()
    }

    async fn watch(&self, watched: &(dyn Fn(NodeId) -> bool + Send + Sync)) {
        self.pool.watch(watched).await;
    }

    fn metadata(&self, node: NodeId, forwards: bool) -> Option<Arc<dyn MetadataService>> {
        let peer = self.pool.connections(node)?.commands;
        let client = MetadataClient::new(peer, GROUP, timeouts::METADATA);
        Some(Arc::new(if forwards {
            client.passing_on()
        } else {
            client
        }))
    }

    fn disks(&self, node: NodeId) -> Option<DiskRoute> {
        let peer = self.pool.connections(node)?.bulk;
        let client = Arc::new(ShardClient::new(peer, timeouts::SHARD));
        Some(DiskRoute {
            shards: client.clone(),
            inventory: client.clone(),
            release: Some(client.clone()),
            rebuild: Some(client),
        })
    }

    async fn report(&self, voter: NodeId, number: u64, disks: Vec<DiskStatus>) {
        // Disks that a voter cannot call are of no use to it, so it must not count them.
        if !self.is_called_soon_by(voter).await {
            return;
        }
        let Some(connections) = self.pool.connections(voter) else {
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
pub struct RaftClient(pub Arc<OnceLock<Arc<Pool>>>);

#[boxed]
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

    fn has_stopped(&self, member: u64) -> bool {
        let pool = self.0.get();
        pool.is_some_and(|pool| pool.has_stopped(NodeId(member)))
    }

    async fn are_linked(&self, one: &Member, other: &Member) -> bool {
        match self.0.get() {
            Some(pool) => pool.are_linked(NodeId(one.id), NodeId(other.id)).await,
            None => false,
        }
    }
}

/// Hands the Raft calls of other voters to the replica of this process.
#[derive(Debug)]
pub struct ConsensusHandler(pub RaftHost);

#[boxed]
impl Handler for ConsensusHandler {
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let Some(request) = call.next().await? else {
            return Err(Abort::Gone);
        };
        let answer = self.0.handle(peer.node.0, request).await;
        call.send(answer).await
    }
}

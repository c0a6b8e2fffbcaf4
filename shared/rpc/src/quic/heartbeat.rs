//! The handler for heartbeats.

use std::fmt;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::{NodeId, limits};
use cairn_wire::control::{Control, Heartbeat, control::Body};
use cairn_wire::metadata::{BuildName, DiskStatus, Health, VoterTime};
use prost::Message as _;

use super::announce::{self, AddressSink};
use super::dispatch::{Abort, Handler, ServerCall};
use super::error::Refusal;
use super::identity::Peer;

/// Receives what heartbeats say: the state of the disks of storage nodes, and the program and health of each process.
pub trait HeartbeatSink: Send + Sync + fmt::Debug {
    /// Called when `node` has reported the state of its disks.
    fn note_disks(&self, node: NodeId, disks: Vec<DiskStatus>);

    /// Called for each heartbeat of another process. `build` is `None` for a command that has borrowed an identity.
    fn note_build(&self, node: NodeId, build: Option<BuildName>);

    /// Called for each heartbeat in which another process reports its health.
    fn note_health(&self, _node: NodeId, _health: Health) {}

    /// The time for the answer to a heartbeat.
    fn time(&self) -> Option<VoterTime> {
        None
    }
}

/// Serves the control frames that follow HELLO.
#[derive(Clone, Debug)]
pub struct HeartbeatHandler {
    node: NodeId,
    sink: Option<Arc<dyn HeartbeatSink>>,
    addresses: Option<Arc<dyn AddressSink>>,
}

impl HeartbeatHandler {
    /// Creates a handler that answers as `node`. It ignores what heartbeats say until [`Self::reporting`]
    /// is called.
    #[must_use]
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            sink: None,
            addresses: None,
        }
    }

    /// Passes the addresses that members announce to `addresses`.
    #[must_use]
    pub fn locating(mut self, addresses: Arc<dyn AddressSink>) -> Self {
        self.addresses = Some(addresses);
        self
    }

    /// Passes what heartbeats say to `sink`.
    #[must_use]
    pub fn reporting(mut self, sink: Arc<dyn HeartbeatSink>) -> Self {
        self.sink = Some(sink);
        self
    }
}

#[boxed]
impl Handler for HeartbeatHandler {
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let malformed = || Abort::Refuse(Refusal::Malformed);
        let request = call.next().await?.ok_or_else(malformed)?;
        let control = Control::decode(request).map_err(|_| malformed())?;
        if let (Some(Body::Announce(asked)), Some(sink)) = (&control.body, &self.addresses) {
            return announce::answer(sink.as_ref(), peer, asked, call).await;
        }
        let Some(Body::Heartbeat(beat)) = control.body else {
            return Err(malformed());
        };
        if beat.node != peer.node.0 {
            return Err(malformed());
        }
        // A heartbeat with this node's own identity comes from `cairn health --node`, which may be another program.
        let names_its_build = peer.node != self.node && beat.build.as_ref().is_none_or(is_short);
        if let Some(sink) = self.sink.as_ref().filter(|_| names_its_build) {
            sink.note_build(peer.node, beat.build);
            if let Some(health) = beat.health {
                sink.note_health(peer.node, crate::health::bounded(health));
            }
        }
        let speaks_of_disks = !beat.disks.is_empty() && beat.disks.len() <= limits::DISKS_MAX;
        if let Some(sink) = self.sink.as_ref().filter(|_| speaks_of_disks) {
            sink.note_disks(peer.node, beat.disks);
        }
        let body = Some(Body::Heartbeat(Heartbeat {
            node: self.node.0,
            number: beat.number,
            disks: Vec::new(),
            build: None,
            health: None,
            clock: self.sink.as_ref().and_then(|sink| sink.time()),
        }));
        call.send(Control { body }.encode_to_vec().into()).await
    }
}

fn is_short(build: &BuildName) -> bool {
    build.version.len() + build.commit.len() <= limits::BUILD_NAME_LEN_MAX
}

//! Connections through a third member, for two members that cannot reach each other.
//!
//! ```text
//!   caller ── Relay{node} ──> relay ── Tunnel ──> node       one stream on each of the two connections
//!      └───────── QUIC with TLS and HELLO, one packet per frame ─────────┘
//! ```
//!
//! The two ends authenticate each other as they do on a direct connection. The relay can neither read nor change the
//! calls, and lends the caller none of its roles.
//!
//! A relay serves only members that answer its own pings directly. So a tunnel has one relay, and a request for a member
//! that is offline costs one round trip and causes no further calls.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{NodeId, limits};
use cairn_wire::control::{Channel, PathCall, Relay, Tunnel, path_call::Call};
use cairn_wire::frame::FrameType;
use futures_util::StreamExt as _;
use prost::Message as _;
use quinn::{ClientConfig, ServerConfig};
use tokio::sync::Semaphore;

use super::deadline::Deadline;
use super::dispatch::{Abort, Handler, Server, ServerCall};
use super::endpoint::{self, Client, Dialer, Link, LocalNode};
use super::error::Refusal;
use super::frames::{FrameReader, FrameWriter};
use super::identity::Peer;
use super::paths::Paths;
use super::peer::RemotePeer;
use super::tunnel::{self, NOMINAL_ADDRESS, Packets};
use super::{transport, tuning};

/// Connects to `node` through `relay`. The reason of a failure does not matter, because the caller reports that of the
/// direct attempt.
pub(super) async fn dial(
    dialer: &Dialer,
    relay: &RemotePeer,
    node: NodeId,
    channel: Channel,
) -> Option<Link> {
    let request = Call::Relay(Relay {
        node: node.0,
        channel: channel.into(),
    });
    let (mut reader, mut writer) = begin(relay, request).await?;
    reader.next().await.ok()??;
    let (endpoint, packets) = tunnel::open(None).ok()?;
    let mut moving = Box::pin(async move { carry(packets, &mut reader, &mut writer).await });
    let mut config = ClientConfig::new(dialer.local.identity.client());
    config.transport_config(transport::relayed(tuning::CONNECTION_WINDOW));
    let name = dialer.name_of(node);
    let connecting = endpoint.0.connect_with(config, NOMINAL_ADDRESS, &name);
    let connecting = connecting.ok()?;
    let link = tokio::select! {
        link = dialer.handshake(node, connecting) => link.ok()?,
        () = &mut moving => return None,
    };
    tokio::spawn(async move {
        tokio::select! {
            () = moving => {}
            () = endpoint.0.wait_idle() => {}
        }
        drop(endpoint);
    });
    Some(Link {
        tcp: None,
        relay: Some(relay.node()),
        ..link
    })
}

/// Succeeds if packets pass directly between the members `from` and `to` now, in both directions. `from` is this process,
/// or else relays a handshake with `to`. The caller must limit the time.
pub(super) async fn probe(dialer: &Dialer, paths: &Paths, from: NodeId, to: NodeId) -> Option<()> {
    let me = dialer.local.identity.me().node;
    if from == me {
        let echo = Call::Echo(vec![0; usize::from(tunnel::PACKET_LEN)].into());
        let (mut reader, mut writer) = begin(&paths.direct(to)?.commands, echo).await?;
        writer.finish();
        return reader.next().await.ok()?.map(drop);
    }
    let relay = paths.direct(from).filter(|_| to != me)?;
    let link = dial(dialer, &relay.commands, to, Channel::Commands).await;
    link.map(drop)
}

/// Sends the first frame of a call on a direct connection. The call has no deadline: the connection in the tunnel has.
async fn begin(peer: &RemotePeer, call: Call) -> Option<(FrameReader, FrameWriter)> {
    let link = peer.connector.connected().await.ok()?;
    if link.relay.is_some() {
        return None;
    }
    let (send, recv) = link.connection.open_bi().await.ok()?;
    let mut writer = FrameWriter::new(send, link.agreed.version);
    let request = PathCall { call: Some(call) }.encode_to_vec();
    writer.send(FrameType::Path, request.into()).await.ok()?;
    Some((FrameReader::new(recv, link.agreed.version), writer))
}

/// Moves the packets of one end of a tunnel until the tunnel ends.
async fn carry(packets: Packets, reader: &mut FrameReader, writer: &mut FrameWriter) {
    let Packets {
        mut outgoing,
        received,
    } = packets;
    let sending = async {
        while let Some(packet) = outgoing.next().await
            && writer.send(FrameType::Path, packet).await.is_ok()
        {}
    };
    let receiving = async {
        while let Some(packet) = next_packet(reader).await
            && received.send(packet).await.is_ok()
        {}
    };
    tokio::select! {
        () = sending => {}
        () = receiving => {}
    }
}

/// Passes packets on until one of the two streams ends.
async fn pass_on(reader: &mut FrameReader, writer: &mut FrameWriter) {
    while let Some(packet) = next_packet(reader).await
        && writer.send(FrameType::Path, packet).await.is_ok()
    {}
}

/// Returns `None` at the end of the stream, and for a frame that is no packet.
async fn next_packet(reader: &mut FrameReader) -> Option<Bytes> {
    let frame = reader.next().await.ok()??;
    let fits = (1..=usize::from(tunnel::PACKET_LEN)).contains(&frame.len());
    (frame.kind == FrameType::Path && fits).then(|| frame.payload())
}

/// Answers echoes, relays tunnels and accepts them. Every endpoint that serves calls has one.
#[derive(Debug)]
pub(super) struct PathHandler {
    local: Arc<LocalNode>,
    paths: Weak<Paths>,
    server: Weak<Server>,
    tunnels: Semaphore,
}

impl PathHandler {
    pub(super) fn new(local: &Arc<LocalNode>, paths: Weak<Paths>, server: Weak<Server>) -> Self {
        Self {
            local: Arc::clone(local),
            paths,
            server,
            tunnels: Semaphore::new(limits::RPC_TUNNELS_MAX),
        }
    }

    async fn relay(&self, request: Relay, call: &mut ServerCall) -> Option<()> {
        let _place = self.tunnels.try_acquire().ok()?;
        let target = self.paths.upgrade()?.direct(NodeId(request.node))?;
        let onward = begin(target.of(request.channel()), Call::Tunnel(Tunnel {}));
        let deadline = Deadline::after(&self.local.clock, tuning::RELAY_TIMEOUT);
        let (mut from_target, mut to_target) = deadline.bound(onward).await??;
        call.send(Bytes::new()).await.ok()?;
        let (from_caller, to_caller) = call.directions();
        tokio::select! {
            () = pass_on(from_caller, &mut to_target) => {}
            () = pass_on(&mut from_target, to_caller) => {}
        }
        Some(())
    }

    /// Serves the one connection in a tunnel, until either of them ends.
    async fn accept(&self, call: &mut ServerCall) -> Option<()> {
        let _place = self.tunnels.try_acquire().ok()?;
        let mut config = ServerConfig::with_crypto(self.local.identity.server());
        config
            .transport_config(transport::relayed(tuning::UNTRUSTED_WINDOW))
            .max_incoming(1)
            .incoming_buffer_size(tuning::UNTRUSTED_WINDOW.into());
        let (tunnel, packets) = tunnel::open(Some(config)).ok()?;
        let welcome = async {
            let connecting = tunnel.0.accept().await?.accept().ok()?;
            endpoint::welcome(0, connecting, &self.local).await.ok()
        };
        let serving = async {
            let deadline = Deadline::after(&self.local.clock, tuning::CONNECT_TIMEOUT);
            let Client::Member(link) = deadline.bound(welcome).await?? else {
                return None;
            };
            self.paths.upgrade()?.note_connection(link.peer.node, None);
            let server = self.server.upgrade()?;
            endpoint::serve(link, Arc::clone(&self.local), server).await;
            Some(())
        };
        let (reader, writer) = call.directions();
        tokio::select! {
            () = carry(packets, reader, writer) => None,
            served = serving => served,
        }
    }
}

#[boxed]
impl Handler for PathHandler {
    async fn handle(&self, _: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let malformed = || Abort::Refuse(Refusal::Malformed);
        let request = call.next().await?.ok_or_else(malformed)?;
        let request = PathCall::decode(request).map_err(|_| malformed())?;
        match request.call.ok_or_else(malformed)? {
            Call::Echo(padding) => {
                call.directions().1.prioritize();
                call.send(padding).await
            }
            // The end of the stream is all that the other side needs to know.
            Call::Relay(request) => {
                self.relay(request, call).await;
                Ok(())
            }
            Call::Tunnel(Tunnel {}) => {
                self.accept(call).await;
                Ok(())
            }
        }
    }
}

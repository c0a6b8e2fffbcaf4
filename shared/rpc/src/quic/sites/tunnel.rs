//! QUIC through a [`SiteTunnel`]. The keys, priorities, limits and timeouts are thus the same as over UDP.
//!
//! A tunnel loses no packets: a full one makes QUIC wait. So only the congestion control of the tunnel has an effect.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_world::{Clock, lock};
use futures_util::task::AtomicWaker;
use futures_util::{StreamExt as _, stream};
use quinn::congestion::CubicConfig;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{
    AsyncUdpSocket, ClientConfig, Connection, Endpoint, EndpointConfig, ServerConfig, TokioRuntime,
    TransportConfig, UdpPoller, VarInt,
};
use tokio::sync::mpsc::{self, error::TrySendError};

use super::{
    HANDSHAKE, REQUESTS_WINDOW, RESPONSES_WINDOW, connection, failed, handshake, server_config,
};
use crate::quic::NodeKey;
use crate::quic::deadline::Deadline;
use crate::sites::{SiteServer, SiteTunnel, Unreachable};

/// QUIC needs an address for both ends. Nothing is sent to it.
const NOMINAL_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
const PACKET_LEN: u16 = limits::SITE_TUNNEL_MESSAGE_LEN_MAX;
/// The packets that wait in each direction. Urgent responses cannot pass them.
const QUEUED_PACKETS: usize = 16;
/// The default has room for only one of these long packets.
const INITIAL_WINDOW: u64 = 256 << 10;

#[derive(Debug)]
struct TunnelSocket {
    outgoing: mpsc::Sender<Bytes>,
    incoming: Mutex<mpsc::Receiver<Bytes>>,
    /// The connection, while it waits for room in `outgoing`.
    writer: Arc<AtomicWaker>,
}

impl AsyncUdpSocket for TunnelSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(RoomPoller(self))
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        match self
            .outgoing
            .try_send(Bytes::copy_from_slice(transmit.contents))
        {
            Err(TrySendError::Full(_)) => Err(io::ErrorKind::WouldBlock.into()),
            Ok(()) | Err(TrySendError::Closed(_)) => Ok(()),
        }
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        // quinn would log an error of its socket. `TunnelEndpoint` ends the connection instead.
        let Some(packet) = ready!(lock(&self.incoming).poll_recv(context)) else {
            return Poll::Pending;
        };
        let room = buffers
            .first_mut()
            .and_then(|buffer| buffer.get_mut(..packet.len()));
        let (Some(room), Some(meta)) = (room, meta.first_mut()) else {
            return Poll::Ready(Ok(0));
        };
        room.copy_from_slice(&packet);
        meta.addr = NOMINAL_ADDRESS;
        meta.len = packet.len();
        meta.stride = packet.len();
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(NOMINAL_ADDRESS)
    }
}

#[derive(Debug)]
struct RoomPoller(Arc<TunnelSocket>);

impl UdpPoller for RoomPoller {
    fn poll_writable(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.writer.register(context.waker());
        if self.0.outgoing.capacity() > 0 || self.0.outgoing.is_closed() {
            Poll::Ready(Ok(()))
        } else {
            Poll::Pending
        }
    }
}

/// The endpoint of one tunnel. Dropping it ends the connection, so that calls need not wait for a timeout.
struct TunnelEndpoint(Endpoint);

impl Drop for TunnelEndpoint {
    fn drop(&mut self) {
        self.0.close(VarInt::from_u32(0), b"");
    }
}

/// Returns the endpoint, and the future that moves its packets until the tunnel ends.
fn open(
    mut tunnel: SiteTunnel,
    server: Option<ServerConfig>,
) -> Result<(TunnelEndpoint, impl Future<Output = ()> + Send), Unreachable> {
    let (outgoing, mut to_send) = mpsc::channel(QUEUED_PACKETS);
    let (received, incoming) = mpsc::channel(QUEUED_PACKETS);
    let writer = Arc::new(AtomicWaker::new());
    let socket = Arc::new(TunnelSocket {
        outgoing,
        incoming: Mutex::new(incoming),
        writer: Arc::clone(&writer),
    });
    let mut config = EndpointConfig::default();
    config.max_udp_payload_size(PACKET_LEN).map_err(failed)?;
    let endpoint =
        Endpoint::new_with_abstract_socket(config, server, socket, Arc::new(TokioRuntime));
    let packets = stream::poll_fn(move |context| {
        let packet = ready!(to_send.poll_recv(context));
        writer.wake();
        Poll::Ready(packet.map(Ok))
    });
    let sending: Pin<Box<dyn Future<Output = _> + Send>> =
        Box::pin(packets.forward(tunnel.outgoing));
    let receiving = async move {
        while let Some(packet) = tunnel.incoming.next().await
            && received.send(packet).await.is_ok()
        {}
    };
    let moving = async {
        tokio::select! {
            _ = sending => {}
            () = receiving => {}
        }
    };
    Ok((TunnelEndpoint(endpoint.map_err(failed)?), moving))
}

fn transport(calls: u32, receive_window: u32) -> TransportConfig {
    let mut congestion = CubicConfig::default();
    congestion.initial_window(INITIAL_WINDOW);
    let mut config = super::transport(calls, receive_window);
    config
        .initial_mtu(PACKET_LEN)
        .min_mtu(PACKET_LEN)
        .mtu_discovery_config(None)
        .congestion_controller_factory(Arc::new(congestion));
    config
}

/// Connects to the other end of a tunnel. The tunnel and the connection end together.
pub(super) async fn connect(
    tunnel: SiteTunnel,
    mut config: ClientConfig,
) -> Result<Connection, Unreachable> {
    let (endpoint, moving) = open(tunnel, None)?;
    let mut moving = Box::pin(moving);
    config.transport_config(Arc::new(transport(0, RESPONSES_WINDOW)));
    let connection = tokio::select! {
        connected = handshake(&endpoint.0, config, NOMINAL_ADDRESS) => connected.map_err(failed)?,
        () = &mut moving => return Err(failed("it has closed the WebSocket")),
    };
    tokio::spawn(async move {
        tokio::select! {
            () = moving => {}
            () = endpoint.0.wait_idle() => {}
        }
        drop(endpoint);
    });
    Ok(connection)
}

/// Answers the one connection in a tunnel that another site has opened, until either of them ends.
///
/// # Errors
/// TLS cannot use the key.
#[boxed]
pub async fn serve_tunnel(
    tunnel: SiteTunnel,
    own: &NodeKey,
    server: Arc<dyn SiteServer>,
    clock: Arc<dyn Clock>,
) -> Result<(), Unreachable> {
    let mut config = server_config(own, transport(limits::SITE_CALLS_MAX, REQUESTS_WINDOW))?;
    config
        .max_incoming(1)
        .incoming_buffer_size(REQUESTS_WINDOW.into());
    let (endpoint, moving) = open(tunnel, Some(config))?;
    let serving = async {
        let deadline = Deadline::after(&clock, HANDSHAKE);
        let incoming = deadline.bound(endpoint.0.accept()).await??;
        connection::accept(incoming, server, clock).await
    };
    tokio::select! {
        () = moving => {}
        _ = serving => {}
    }
    Ok(())
}

//! QUIC through a reliable stream of packets. The keys, priorities, limits and timeouts are thus the same as over UDP.
//!
//! A tunnel loses no packets: a full one makes QUIC wait. So only the congestion control of the tunnel has an effect.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_model::limits;
use cairn_world::lock;
use futures_util::stream::{self, BoxStream};
use futures_util::task::AtomicWaker;
use quinn::congestion::CubicConfig;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{
    AsyncUdpSocket, Endpoint, EndpointConfig, ServerConfig, TokioRuntime, TransportConfig,
    UdpPoller, VarInt,
};
use tokio::sync::mpsc::{self, error::TrySendError};

/// QUIC needs an address for both ends. Nothing is sent to it.
pub(super) const NOMINAL_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
pub(super) const PACKET_LEN: u16 = limits::SITE_TUNNEL_MESSAGE_LEN_MAX;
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
pub(super) struct TunnelEndpoint(pub(super) Endpoint);

impl Drop for TunnelEndpoint {
    fn drop(&mut self) {
        self.0.close(VarInt::from_u32(0), b"");
    }
}

/// The packets of a [`TunnelEndpoint`], which its owner has to move.
pub(super) struct Packets {
    /// The packets for the other end.
    pub(super) outgoing: BoxStream<'static, Bytes>,
    /// Takes the packets of the other end.
    pub(super) received: mpsc::Sender<Bytes>,
}

/// Creates one end of a tunnel. With a server configuration, it accepts connections.
pub(super) fn open(server: Option<ServerConfig>) -> io::Result<(TunnelEndpoint, Packets)> {
    let (outgoing, mut to_send) = mpsc::channel(QUEUED_PACKETS);
    let (received, incoming) = mpsc::channel(QUEUED_PACKETS);
    let writer = Arc::new(AtomicWaker::new());
    let socket = Arc::new(TunnelSocket {
        outgoing,
        incoming: Mutex::new(incoming),
        writer: Arc::clone(&writer),
    });
    let mut config = EndpointConfig::default();
    config
        .max_udp_payload_size(PACKET_LEN)
        .map_err(io::Error::other)?;
    let endpoint =
        Endpoint::new_with_abstract_socket(config, server, socket, Arc::new(TokioRuntime))?;
    let outgoing = Box::pin(stream::poll_fn(move |context| {
        let packet = ready!(to_send.poll_recv(context));
        writer.wake();
        Poll::Ready(packet)
    }));
    Ok((TunnelEndpoint(endpoint), Packets { outgoing, received }))
}

/// Fits the settings of a connection to the packets of a tunnel.
pub(super) fn fit(config: &mut TransportConfig) {
    let mut congestion = CubicConfig::default();
    congestion.initial_window(INITIAL_WINDOW);
    config
        .initial_mtu(PACKET_LEN)
        .min_mtu(PACKET_LEN)
        .mtu_discovery_config(None)
        .congestion_controller_factory(Arc::new(congestion));
}

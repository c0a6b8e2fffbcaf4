//! The UDP socket that quinn uses. It has large kernel buffers and keeps quinn's own receive buffer
//! small.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, EndpointConfig, Runtime, TokioRuntime, UdpPoller};
use rustix::net::sockopt;

use super::tuning;
use crate::sockets;

/// Wraps the socket of tokio and only changes the size of quinn's receive buffer. By default, quinn
/// reserves space for 64 of the longest datagrams per kernel message. But a message is never longer
/// than [`tuning::MTU_MAX_LOCAL`].
#[derive(Debug)]
pub(super) struct Socket {
    tokio: Arc<dyn AsyncUdpSocket>,
    /// The longest datagram that peers may send to this socket.
    pub(super) datagram_max: u16,
}

impl Socket {
    /// Opens the socket. This must be called within a tokio runtime.
    pub(super) fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = sockets::bind_udp(address)?;
        // With small buffers, packets are lost whenever the processor is busy.
        for set in [
            sockopt::set_socket_recv_buffer_size,
            sockopt::set_socket_send_buffer_size,
        ] {
            if let Err(error) = set(&socket, tuning::SOCKET_BUFFER) {
                tracing::warn!(%error, "the socket buffer could not be enlarged");
            }
        }
        let room = sockopt::socket_recv_buffer_size(&socket)?;
        Ok(Self {
            tokio: TokioRuntime.wrap_udp_socket(socket)?,
            datagram_max: datagram_max(room),
        })
    }

    /// Fits the configuration of an endpoint to this socket. Without this, quinn's receive buffer is too short for the
    /// datagrams that the kernel has joined into one message, and all but the first one are lost.
    pub(super) fn fit(&self, mut config: EndpointConfig) -> EndpointConfig {
        // The value is valid. If a future version of quinn rejects it, the default applies.
        let _ = config.max_udp_payload_size(self.datagram_max);
        config
    }
}

/// The longest datagram for a socket with a receive buffer of `room` bytes. A small buffer could
/// hold only a few long datagrams, and further ones would be lost.
fn datagram_max(room: usize) -> u16 {
    if room >= tuning::SOCKET_BUFFER_LOCAL {
        tuning::MTU_MAX_LOCAL
    } else {
        tuning::MTU_MAX
    }
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.tokio).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.tokio.try_send(transmit)
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.tokio.poll_recv(context, buffers, meta)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tokio.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.tokio.max_transmit_segments()
    }

    /// The number of datagrams for which quinn reserves space per message from the kernel, if all
    /// have the maximum length.
    fn max_receive_segments(&self) -> usize {
        usize::from(tuning::MTU_MAX_LOCAL.div_ceil(self.datagram_max))
    }

    fn may_fragment(&self) -> bool {
        self.tokio.may_fragment()
    }
}

/// Whether an address belongs to this machine. For such a destination the kernel chooses the same address as the source.
/// No packet is sent.
pub(super) fn is_own_address(address: SocketAddr) -> bool {
    let address = sockets::canonical(address);
    let any: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let source = || {
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(address)?;
        socket.local_addr()
    };
    address.ip().is_loopback() || source().is_ok_and(|source| source.ip() == address.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_datagrams_need_a_large_buffer() {
        assert_eq!(datagram_max(212_992), tuning::MTU_MAX);
        assert_eq!(datagram_max(2 * 212_992), tuning::MTU_MAX);
        assert_eq!(datagram_max(8 << 20), tuning::MTU_MAX_LOCAL);
    }

    #[tokio::test]
    async fn every_message_of_the_kernel_s_finds_room() {
        for datagram_max in [tuning::MTU_MAX, tuning::MTU_MAX_LOCAL] {
            let mut socket = Socket::bind(([127, 0, 0, 1], 0).into()).expect("a socket");
            socket.datagram_max = datagram_max;
            let room = socket.max_receive_segments() * usize::from(datagram_max);
            assert!(room >= usize::from(tuning::MTU_MAX_LOCAL));
            assert!(32 * room <= tuning::RECEIVE_BUFFER);
        }
    }
}

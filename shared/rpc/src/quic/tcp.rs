//! Calls that move the cells of shards use TCP connections with TLS where they can.
//!
//! ```text
//!   ShardClient ─ an idle connection? ─ yes ─> request and answer, then the connection is idle again
//!                    │ no
//!                    ├─> in the background: connect, TLS, HELLO ─> an idle connection
//!                    └─> the upload of a long shard waits briefly for it, and any other call uses QUIC
//! ```
//!
//! The kernel divides what is sent over TCP into packets, and joins them at the receiver. QUIC does this in the process,
//! which took several times as much processor time for each byte. A call has a connection for itself, so a slow disk
//! delays no other call. The connections therefore grow with the load, up to a [limit](super::TransportLimits) for the
//! whole process, and are closed when they have been idle for a while.
//!
//! The accepting side names its port in HELLO of the QUIC connection. If the port cannot be reached, for example because
//! of a firewall, all calls use QUIC. HELLO fills whole packets in both directions, so a path that drops large packets
//! counts as unreachable too.

mod callers;
mod handshake;
mod pool;
mod records;
mod sentinel;
mod server;

use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU16;

use cairn_tls::records::Keys;
use cairn_wire::control::Hello;
use rustix::net::sockopt;
use tokio::net::TcpStream;

use super::frames::{FrameReader, FrameWriter};
use super::hello::HELLO_VERSION;
use super::streams::{Lifeline, Receiver, Sender};
use super::tuning;

/// The TCP port on which a process accepts calls that move the cells of shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TcpPort {
    /// Any free port.
    #[default]
    Any,
    /// This one, for example because a firewall permits it.
    Fixed(NonZeroU16),
    /// None: all calls use QUIC.
    Off,
}

impl TcpPort {
    /// Parses a number, `any` or `off`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "any" => Some(Self::Any),
            "off" => Some(Self::Off),
            number => number.parse().ok().map(Self::Fixed),
        }
    }
}

pub(crate) use callers::Callers;
pub(crate) use pool::{Connections, IfNoneIdle, Place, TcpConnection};
pub(crate) use records::{RecordReader, RecordWriter};
pub(crate) use server::Listener;

/// Prepares a new connection. The kernel closes it if it is idle and the other machine does not answer.
///
/// It has no `TCP_USER_TIMEOUT`, because that also ends a connection whose receiver does not read while its disk pauses.
/// The QUIC connection beside it notices a machine that is gone.
fn prepared(tcp: TcpStream) -> io::Result<TcpStream> {
    tcp.set_nodelay(true)?;
    sockopt::set_socket_keepalive(&tcp, true)?;
    sockopt::set_tcp_keepidle(&tcp, tuning::TCP_KEEP_ALIVE)?;
    sockopt::set_tcp_keepintvl(&tcp, tuning::TCP_KEEP_ALIVE)?;
    sockopt::set_tcp_keepcnt(&tcp, tuning::TCP_KEEP_ALIVE_PROBES)?;
    Ok(tcp)
}

/// Returns both directions of a connection, ready for HELLO.
fn directions(tcp: TcpStream, keys: Keys, lifeline: Lifeline) -> (FrameReader, FrameWriter) {
    let (receiving, sending) = tcp.into_split();
    let receiving = Box::new(RecordReader::new(receiving, keys.opener));
    let sending = Box::new(RecordWriter::new(sending, keys.sealer));
    (
        FrameReader::new(Receiver::Tcp(receiving, lifeline.clone()), HELLO_VERSION),
        FrameWriter::new(Sender::Tcp(sending, lifeline), HELLO_VERSION),
    )
}

/// Makes HELLO longer than any packet.
fn padded(hello: Hello) -> Hello {
    Hello {
        padding: vec![0; tuning::TCP_PADDING].into(),
        ..hello
    }
}

/// The address of the TCP port of the process with this UDP address.
fn beside(udp: SocketAddr, port: u16) -> SocketAddr {
    let mut address = crate::sockets::canonical(udp);
    address.set_port(port);
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "full check: slow"]
    async fn a_receiver_that_pauses_does_not_end_the_connection() {
        use cairn_world::Clock as _;
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        // The buffers must be full during the pause.
        sockopt::set_socket_recv_buffer_size(&listener, 64 << 10).unwrap();
        let connected = TcpStream::connect(listener.local_addr().unwrap()).await;
        let mut sender = prepared(connected.unwrap()).unwrap();
        let mut receiver = prepared(listener.accept().await.unwrap().0).unwrap();
        let sent = vec![7; 8 << 20];
        let mut received = vec![0; sent.len()];
        let receive = async {
            let clock = cairn_world::real::RealClock::new();
            clock.sleep(2 * tuning::IDLE_TIMEOUT).await;
            receiver.read_exact(&mut received).await
        };
        tokio::try_join!(sender.write_all(&sent), receive).unwrap();
        assert!(received == sent);
    }

    #[test]
    fn a_port_is_a_number_or_a_word() {
        let fixed = |port| NonZeroU16::new(port).map(TcpPort::Fixed);
        assert_eq!(TcpPort::parse("9101"), fixed(9_101));
        assert_eq!(TcpPort::parse("Any"), Some(TcpPort::Any));
        assert_eq!(TcpPort::parse("off"), Some(TcpPort::Off));
        for wrong in ["", "0", "70000", "-1", "on"] {
            assert_eq!(TcpPort::parse(wrong), None, "{wrong}");
        }
    }
}

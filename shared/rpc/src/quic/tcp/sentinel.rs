//! Notices at once that the process at the other end has ended.
//!
//! QUIC shows nothing but silence when a process is killed, and the kernel limits the rate of the ICMP messages about its
//! closed UDP port. But the kernel closes the TCP connections of that process, and refuses new ones. So a connection without
//! calls, the *sentinel*, stays open, and its end is followed by a new attempt. A process that is busy or suspended causes
//! neither event, and a machine that is gone is left to the timeouts.

use std::io;
use std::os::fd::AsFd;

use cairn_wire::control::Hello;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use rustix::net::sockopt;
use tokio::net::TcpStream;

use super::super::tuning;
use super::{Connections, prepared};

/// Whether the connection that began with this HELLO is a sentinel. Only a connection for calls has to test its path with padding.
pub(super) fn is_announced_by(hello: &Hello) -> bool {
    hello.padding.is_empty()
}

/// Makes keep-alive packets rare, so that a sentinel adds next to no traffic to an idle cluster.
pub(super) fn make_quiet(tcp: impl AsFd) -> io::Result<()> {
    Ok(sockopt::set_tcp_keepidle(tcp, tuning::SENTINEL_KEEP_ALIVE)?)
}

impl Connections {
    /// Completes when the process has closed a sentinel, and its port refuses the next one. A port that was never reached
    /// proves nothing, because a firewall can refuse connections too.
    pub(crate) async fn until_process_ends(&self) {
        // Like the timers of the kernel and of QUIC, this concerns the real network.
        let clock = RealClock::new();
        let mut probes_left: u32 = 0;
        loop {
            probes_left = match self.hold_sentinel().await {
                Ok(()) => tuning::SENTINEL_PROBES,
                Err(error)
                    if probes_left > 0 && error.kind() == io::ErrorKind::ConnectionRefused =>
                {
                    return;
                }
                Err(_) => probes_left.saturating_sub(1),
            };
            let pause = match probes_left {
                0 => tuning::TCP_RETRY,
                _ => tuning::SENTINEL_PAUSE,
            };
            clock.sleep(pause).await;
        }
    }

    /// Establishes a sentinel, and waits until it is closed. A server of release 0.5.0 also closes it after some idle time.
    async fn hold_sentinel(&self) -> io::Result<()> {
        let connect = async {
            let tcp = prepared(TcpStream::connect(self.address).await?)?;
            make_quiet(&tcp)?;
            self.greet(tcp, self.hello())
                .await
                .map_err(io::Error::other)
        };
        let (mut reader, _writer) = tokio::select! {
            biased;
            connected = connect => connected?,
            () = RealClock::new().sleep(tuning::CONNECT_TIMEOUT) => return Err(io::ErrorKind::TimedOut.into()),
        };
        // The server sends nothing, so any outcome is the end of the connection.
        let _ = reader.next().await;
        Ok(())
    }
}

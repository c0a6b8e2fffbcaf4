//! Accepts TCP connections and serves the calls on them.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::sync::Arc;

use rustls::ServerConnection;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::super::deadline::Deadline;
use super::super::dispatch::Server;
use super::super::endpoint::LocalNode;
use super::super::error::Close;
use super::super::not_accepted::NotAccepted;
use super::super::streams::Lifeline;
use super::super::{hello, tuning};
use super::{TcpPort, beside, directions, handshake, padded, prepared, sentinel};

/// The TCP port of an endpoint.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: TcpListener,
    pub(crate) port: u16,
}

impl Listener {
    /// Listens on this port of the address, if it is not [`TcpPort::Off`]. This must be called within a tokio runtime.
    ///
    /// # Errors
    /// The error of the operating system, if a fixed port cannot be used.
    pub(crate) fn bind(udp: SocketAddr, port: TcpPort) -> io::Result<Option<Self>> {
        let number = match port {
            TcpPort::Any => 0,
            TcpPort::Fixed(port) => port.get(),
            TcpPort::Off => return Ok(None),
        };
        match Self::listen(beside(udp, number)) {
            Ok(listener) => Ok(Some(listener)),
            Err(error) if port == TcpPort::Any => {
                tracing::warn!(%error, "shards are only accepted over QUIC, because no TCP port is free");
                Ok(None)
            }
            Err(error) => {
                let why = format!("TCP port {number}: {error}");
                Err(io::Error::new(error.kind(), why))
            }
        }
    }

    fn listen(address: SocketAddr) -> io::Result<Self> {
        let socket = crate::sockets::listen(address)?;
        let port = socket.local_addr()?.port();
        Ok(Self { socket, port })
    }

    /// Accepts connections until `ending` changes or is dropped. Then it closes all of them.
    pub(crate) async fn accept(
        self,
        local: Arc<LocalNode>,
        server: Arc<Server>,
        mut ending: watch::Receiver<()>,
    ) {
        let places = Arc::new(Semaphore::new(local.resources.limits.tcp_incoming));
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                _ = ending.changed() => return,
                Some(_) = connections.join_next() => continue,
                accepted = self.socket.accept() => accepted,
            };
            let (tcp, from) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    // For example if the process has too many open files.
                    tracing::warn!(%error, "a TCP connection could not be accepted");
                    local.clock.sleep(tuning::BACKOFF_MAX).await;
                    continue;
                }
            };
            let Ok(place) = Arc::clone(&places).try_acquire_owned() else {
                continue;
            };
            let (local, server) = (Arc::clone(&local), Arc::clone(&server));
            connections.spawn(async move {
                let _place = place;
                if let Err(why) = serve(tcp, &local, &server).await {
                    why.log("TCP", from);
                }
            });
        }
    }
}

/// Serves one connection until it ends.
async fn serve(tcp: TcpStream, local: &LocalNode, server: &Server) -> Result<(), NotAccepted> {
    let refused = |close: Close| NotAccepted::Refused(close.reason().to_owned());
    let mut is_sentinel = false;
    let handshake = async {
        let mut tcp = prepared(tcp)?;
        let tls = ServerConnection::new(local.identity.tcp_server()).map_err(io::Error::other)?;
        let (peer, keys) = handshake::complete(&mut tcp, tls.into()).await?;
        let peer = peer
            .filter(|peer| local.members.admits(peer))
            .ok_or_else(|| refused(Close::NotMember))?;
        let socket = tcp.as_fd().try_clone_to_owned()?;
        let (mut reader, mut writer) = directions(tcp, keys, Lifeline::default());
        let theirs = hello::hear(&mut reader).await?;
        is_sentinel = sentinel::is_announced_by(&theirs);
        if is_sentinel {
            sentinel::make_quiet(&socket)?;
        }
        let agreed = local.negotiate(&theirs, &peer).map_err(refused)?;
        let ours = padded(hello::hello(&local.identity.me(), local.versions));
        hello::say(&mut writer, ours).await?;
        let reader = server.limited(reader.of_version(agreed.version));
        Ok::<_, NotAccepted>((peer, agreed, reader, writer.of_version(agreed.version)))
    };
    let deadline = Deadline::after(&local.clock, tuning::CONNECT_TIMEOUT);
    let shaken = deadline.bound(handshake).await;
    let (peer, agreed, mut reader, writer) = shaken.ok_or(NotAccepted::TimedOut)??;
    let is_member = || local.members.admits(&peer);
    let calls = async {
        if is_sentinel {
            // It has no idle timeout, which would cost an idle cluster a handshake each time.
            let _ = reader.next().await;
            return;
        }
        let mut connection = Some((reader, writer));
        while let Some((reader, writer)) = connection {
            let next = server.serve_next(&peer, &is_member, agreed.feature_level, reader, writer);
            connection = next.await;
        }
    };
    tokio::select! {
        biased;
        () = calls => {}
        () = server.callers.gone(peer.node) => {}
    }
    Ok(())
}

//! The TCP connections to one process.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use quinn::Connection;
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::super::deadline::Deadline;
use super::super::echo;
use super::super::endpoint::{LocalNode, NotConnected};
use super::super::error::Close;
use super::super::frames::{FrameReader, FrameWriter};
use super::super::hello::{self, Agreed, Versions};
use super::super::identity::{Peer, node_name};
use super::super::streams::Lifeline;
use super::super::tuning;
use super::{beside, directions, handshake, padded, prepared};

/// The TCP connections to a process, for as long as the QUIC connection to it exists.
#[derive(Debug)]
pub(crate) struct Connections {
    local: Arc<LocalNode>,
    quic: Connection,
    peer: Peer,
    agreed: Agreed,
    address: SocketAddr,
    /// Limits the connections, because each has buffers.
    places: Arc<Semaphore>,
    state: Mutex<State>,
}

/// A connection for one call after the other.
#[derive(Debug)]
pub(crate) struct TcpConnection {
    pub(crate) reader: FrameReader,
    pub(crate) writer: FrameWriter,
    pub(crate) place: Place,
}

/// Counts a connection against the limit.
pub(crate) type Place = Arc<OwnedSemaphorePermit>;

#[derive(Debug, Default)]
struct State {
    idle: Vec<Idle>,
    /// Attempts to connect.
    connecting: usize,
    /// No attempt is made before this time.
    not_before: Duration,
    /// Whether a task closes connections that are idle for long.
    is_expiring: bool,
    /// The connections that calls have taken and not returned, also those that they have dropped.
    lent: Vec<Lent>,
    /// Whether a task looks at the lent connections.
    is_checking: bool,
}

#[derive(Debug)]
struct Lent {
    place: Weak<OwnedSemaphorePermit>,
    /// Whether the connection was already lent at the last look.
    is_old: bool,
}

impl State {
    /// Whether a call has been running since the last look, or was given up.
    fn has_slow_call(&mut self) -> bool {
        let has_slow_call = self.lent.iter().any(|lent| lent.is_old);
        self.lent
            .retain(|lent| !lent.is_old || lent.place.strong_count() > 0);
        for lent in &mut self.lent {
            lent.is_old = true;
        }
        has_slow_call
    }
}

/// A connection without a call.
#[derive(Debug)]
struct Idle {
    connection: TcpConnection,
    since: Duration,
}

impl Connections {
    /// `port` is the TCP port that the process has named in HELLO.
    pub(crate) fn new(
        local: &Arc<LocalNode>,
        quic: &Connection,
        peer: Peer,
        agreed: Agreed,
        port: u16,
    ) -> Self {
        Self {
            local: Arc::clone(local),
            quic: quic.clone(),
            peer,
            agreed,
            address: beside(quic.remote_address(), port),
            places: Arc::new(Semaphore::new(tuning::TCP_CONNECTIONS_MAX)),
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Returns an idle connection. If there is none, one is established in the background.
    pub(crate) fn take(self: &Arc<Self>) -> Option<TcpConnection> {
        let mut state = self.state();
        if let Some(idle) = state.idle.pop() {
            state.lent.push(Lent {
                place: Arc::downgrade(&idle.connection.place),
                is_old: false,
            });
            if !std::mem::replace(&mut state.is_checking, true) {
                tokio::spawn(check(Arc::downgrade(self)));
            }
            return Some(idle.connection);
        }
        let now = self.local.clock.monotonic();
        if state.connecting < tuning::TCP_CONNECTING_MAX
            && now >= state.not_before
            && let Ok(place) = Arc::clone(&self.places).try_acquire_owned()
        {
            state.connecting += 1;
            tokio::spawn(Arc::clone(self).add(place));
        }
        None
    }

    /// Returns the number of idle connections, and establishes none.
    #[cfg(test)]
    pub(crate) fn idle(&self) -> usize {
        self.state().idle.len()
    }

    /// Takes back a connection after a complete call. Closes it if its keys have encrypted enough.
    pub(crate) fn put(self: &Arc<Self>, connection: TcpConnection) {
        let mut state = self.state();
        let place = Arc::as_ptr(&connection.place);
        state.lent.retain(|lent| lent.place.as_ptr() != place);
        if !connection.reader.is_reusable() || !connection.writer.is_reusable() {
            return;
        }
        let since = self.local.clock.monotonic();
        state.idle.push(Idle { connection, since });
        if !std::mem::replace(&mut state.is_expiring, true) {
            let expiry = expire(Arc::downgrade(self), Arc::clone(&self.local));
            tokio::spawn(expiry);
        }
    }

    async fn add(self: Arc<Self>, place: OwnedSemaphorePermit) {
        let deadline = Deadline::after(&self.local.clock, tuning::CONNECT_TIMEOUT);
        let connected = deadline.bound(self.connect()).await;
        let late = || Err(NotConnected("the connection timed out".to_owned()));
        let connected = connected.unwrap_or_else(late);
        self.state().connecting -= 1;
        match connected {
            Ok((reader, writer)) => self.put(TcpConnection {
                reader,
                writer,
                place: Arc::new(place),
            }),
            Err(NotConnected(why)) => {
                let now = self.local.clock.monotonic();
                self.state().not_before = now.saturating_add(tuning::TCP_RETRY);
                tracing::info!(node = self.peer.node.0, address = %self.address, why,
                    "shards are sent over QUIC, because the TCP port cannot be reached");
            }
        }
    }

    async fn connect(&self) -> Result<(FrameReader, FrameWriter), NotConnected> {
        let failed = |why: &dyn std::fmt::Display| NotConnected(why.to_string());
        let tcp = TcpStream::connect(self.address).await;
        let mut tcp = tcp.and_then(prepared).map_err(|error| failed(&error))?;
        let name = ServerName::try_from(node_name(self.peer.node, self.peer.cluster));
        let name = name.map_err(|error| failed(&error))?;
        let tls = ClientConnection::new(self.local.identity.tcp_client(), name);
        let tls = tls.map_err(|error| failed(&error))?;
        let shaken = handshake::complete(&mut tcp, tls.into()).await;
        let (peer, keys) = shaken.map_err(|error| failed(&error))?;
        if peer != Some(self.peer) {
            return Err(failed(&"another process answers at this port"));
        }
        let lifeline = Lifeline(Some(self.quic.clone()));
        let (mut reader, mut writer) = directions(tcp, keys, lifeline);
        // Both sides have negotiated on the QUIC connection.
        let Agreed {
            version,
            feature_level,
        } = self.agreed;
        let chosen = Versions {
            min: version,
            max: version,
            feature_level,
        };
        let hello = hello::hello(&self.local.identity.me(), chosen);
        let exchange = async {
            if !self.agreed.knows_paths() {
                return hello::say(&mut writer, hello).await;
            }
            hello::say(&mut writer, padded(hello)).await?;
            hello::hear(&mut reader).await.map(drop)
        };
        exchange.await.map_err(|error| failed(&error))?;
        Ok((reader.of_version(version), writer.of_version(version)))
    }
}

/// Tells a slow disk from a broken path while calls use TCP. The kernel would repeat lost packets for minutes.
///
/// If a call is slow and a new connection times out too, this closes the QUIC connection, which ends all calls over TCP.
/// The next QUIC connection uses TCP only once a TCP connection has been established.
async fn check(connections: Weak<Connections>) {
    // Like the timers of the kernel and of QUIC, this concerns the real network.
    let clock = RealClock::new();
    loop {
        clock.sleep(tuning::TCP_CHECK_EVERY).await;
        let Some(connections) = connections.upgrade() else {
            return;
        };
        let has_slow_call = {
            let mut state = connections.state();
            if state.lent.is_empty() {
                state.is_checking = false;
                return;
            }
            state.has_slow_call()
        };
        if has_slow_call && echo::times_out(&connections.quic, connections.connect()).await {
            tracing::warn!(node = connections.peer.node.0, address = %connections.address,
                "TCP packets no longer arrive, so the calls to this node are ended");
            Close::Stalled.close(&connections.quic);
            return;
        }
    }
}

/// Closes connections that were idle for a while, until none is left.
async fn expire(connections: Weak<Connections>, local: Arc<LocalNode>) {
    loop {
        local.clock.sleep(tuning::TCP_IDLE).await;
        let Some(connections) = connections.upgrade() else {
            return;
        };
        let now = local.clock.monotonic();
        let mut state = connections.state();
        let is_recent = |idle: &Idle| now.saturating_sub(idle.since) < tuning::TCP_IDLE;
        state.idle.retain(is_recent);
        if state.idle.is_empty() {
            state.is_expiring = false;
            return;
        }
    }
}

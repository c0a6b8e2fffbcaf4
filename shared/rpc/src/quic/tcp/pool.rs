//! The TCP connections to one process.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use cairn_wire::control::Hello;
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use quinn::Connection;
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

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
    pub(super) address: SocketAddr,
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

/// What a call does if no connection is idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfNoneIdle {
    UseQuic,
    /// It waits briefly while connections are being established.
    Wait,
}

#[derive(Debug, Default)]
struct State {
    /// The most recently used connection comes last and is taken first, so that surplus connections expire.
    idle: Vec<Idle>,
    /// The calls that wait for a connection, the oldest first.
    waiting: VecDeque<oneshot::Sender<TcpConnection>>,
    /// Whether the last attempt to connect has failed. No call waits for the next attempt then.
    has_failed: bool,
    /// Attempts to connect.
    connecting: usize,
    /// No attempt is made before this time.
    not_before: Duration,
    /// Whether a task closes connections that are idle for long.
    is_expiring: bool,
    /// The connections that calls have taken and not returned, also those that they have dropped, by the [`key`] of
    /// their place.
    lent: BTreeMap<usize, Lent>,
    /// Whether a task looks at the lent connections.
    is_checking: bool,
}

#[derive(Debug)]
struct Lent {
    place: Weak<OwnedSemaphorePermit>,
    /// Whether the connection was already lent at the last look.
    is_old: bool,
}

/// Identifies a connection. The address is not used again while a [`Lent`] refers to it.
fn key(place: &Place) -> usize {
    Arc::as_ptr(place).addr()
}

impl State {
    /// Gives a connection to the call that has waited longest. Returns the connection if no call waits.
    fn hand_over(&mut self, mut connection: TcpConnection) -> Option<TcpConnection> {
        while let Some(call) = self.waiting.pop_front() {
            connection = call.send(connection).err()?;
        }
        Some(connection)
    }

    /// Whether a call has been running since the last look, or was given up.
    fn has_slow_call(&mut self) -> bool {
        let has_slow_call = self.lent.values().any(|lent| lent.is_old);
        self.lent
            .retain(|_, lent| !lent.is_old || lent.place.strong_count() > 0);
        for lent in self.lent.values_mut() {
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
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Returns an idle connection. If there is none, one is established in the background.
    pub(crate) async fn take(self: &Arc<Self>, if_none: IfNoneIdle) -> Option<TcpConnection> {
        let arrival = {
            let mut state = self.state();
            if let Some(idle) = state.idle.pop() {
                return Some(self.lend(&mut state, idle.connection));
            }
            let gone = state.waiting.iter().take_while(|call| call.is_closed());
            let gone = gone.count();
            state.waiting.drain(..gone);
            if state.connecting < state.waiting.len() + tuning::TCP_CONNECTING_AHEAD {
                self.begin_attempt(&mut state);
            }
            if if_none == IfNoneIdle::UseQuic || state.has_failed || state.connecting == 0 {
                return None;
            }
            let (call, arrival) = oneshot::channel();
            state.waiting.push_back(call);
            arrival
        };
        let deadline = Deadline::after(&self.local.clock, tuning::TCP_WAIT);
        let connection = deadline.bound(arrival).await?.ok()?;
        Some(self.lend(&mut self.state(), connection))
    }

    fn lend(self: &Arc<Self>, state: &mut State, connection: TcpConnection) -> TcpConnection {
        let lent = Lent {
            place: Arc::downgrade(&connection.place),
            is_old: false,
        };
        state.lent.insert(key(&connection.place), lent);
        if !std::mem::replace(&mut state.is_checking, true) {
            tokio::spawn(check(Arc::downgrade(self)));
        }
        connection
    }

    /// Establishes a connection in the background, if the limits permit it.
    fn begin_attempt(self: &Arc<Self>, state: &mut State) {
        if state.connecting < tuning::TCP_CONNECTING_MAX
            && self.local.clock.monotonic() >= state.not_before
            && let Some(place) = self.local.resources.tcp_place()
        {
            state.connecting += 1;
            tokio::spawn(Arc::clone(self).add(place));
        }
    }

    /// Returns the number of idle connections, and establishes none.
    #[cfg(test)]
    pub(crate) fn idle(&self) -> usize {
        self.state().idle.len()
    }

    /// Takes back a connection after a complete call. Closes it if its keys have encrypted enough.
    pub(crate) fn put(self: &Arc<Self>, connection: TcpConnection) {
        let mut state = self.state();
        state.lent.remove(&key(&connection.place));
        if !connection.reader.is_reusable() || !connection.writer.is_reusable() {
            return;
        }
        let Some(connection) = state.hand_over(connection) else {
            return;
        };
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
        match connected.unwrap_or_else(late) {
            Ok((reader, writer)) => {
                self.state().has_failed = false;
                self.put(TcpConnection {
                    reader,
                    writer,
                    place: Arc::new(place),
                });
            }
            Err(NotConnected(why)) => self.note_failure(&why),
        }
        self.end_attempt();
    }

    fn note_failure(&self, why: &str) {
        let now = self.local.clock.monotonic();
        let mut state = self.state();
        state.has_failed = true;
        state.waiting.clear();
        if !state.idle.is_empty() || !state.lent.is_empty() {
            // The port can be reached, so the node has too many connections or is too busy.
            state.not_before = state
                .not_before
                .max(now.saturating_add(tuning::BACKOFF_MAX));
            tracing::debug!(
                node = self.peer.node.0,
                why,
                "a further TCP connection has failed"
            );
        } else if now >= state.not_before {
            state.not_before = now.saturating_add(tuning::TCP_RETRY);
            tracing::info!(node = self.peer.node.0, address = %self.address, why,
                "shards are sent over QUIC, because the TCP port cannot be reached");
        }
    }

    /// Begins the next attempt if calls still wait for one. Without any attempt, these calls use QUIC.
    fn end_attempt(self: &Arc<Self>) {
        let mut state = self.state();
        state.connecting -= 1;
        if state.connecting < state.waiting.len() {
            self.begin_attempt(&mut state);
        }
        if state.connecting == 0 {
            state.waiting.clear();
        }
    }

    async fn connect(&self) -> Result<(FrameReader, FrameWriter), NotConnected> {
        let tcp = TcpStream::connect(self.address).await.and_then(prepared);
        let tcp = tcp.map_err(|error| NotConnected(error.to_string()))?;
        self.greet(tcp, padded(self.hello())).await
    }

    /// Both sides have negotiated on the QUIC connection, so this offers only the result.
    pub(super) fn hello(&self) -> Hello {
        let chosen = Versions {
            min: self.agreed.version,
            max: self.agreed.version,
            feature_level: self.agreed.feature_level,
        };
        hello::hello(&self.local.identity.me(), chosen)
    }

    /// Completes the TLS handshake, and exchanges HELLO.
    pub(super) async fn greet(
        &self,
        mut tcp: TcpStream,
        hello: Hello,
    ) -> Result<(FrameReader, FrameWriter), NotConnected> {
        let failed = |why: &dyn std::fmt::Display| NotConnected(why.to_string());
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
        let version = self.agreed.version;
        let exchange = async {
            hello::say(&mut writer, hello).await?;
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

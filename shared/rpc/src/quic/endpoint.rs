//! The QUIC endpoint of a process. It uses one UDP socket for outgoing and incoming calls.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use cairn_boxed::boxed;
use cairn_model::format_version::BELOW_FLOOR;
use cairn_model::{NodeId, limits};
use cairn_wire::control::Channel;
use cairn_wire::control::Hello;
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::BuildName;
use cairn_world::lock;
use cairn_world::{Clock, Entropy, HealthBoard};
use quinn::rustls::pki_types::CertificateDer;
use quinn::{Connecting, Connection};
use tokio::sync::{Semaphore, watch};

use super::connector::Detours;
use super::deadline::Deadline;
use super::dispatch::{Bounds, Dispatcher, Server};
use super::error::Close;
use super::hello::{self, Agreed, Versions};
use super::identity::{Membership, Peer};
use super::not_accepted::NotAccepted;
use super::paths::Paths;
use super::peer::RemotePeer;
use super::relay::PathHandler;
use super::resources::Resources;
use super::stream_credit::StreamCredit;
use super::tcp::{self, Listener};
use super::tls::Identity;
use super::transport::Port;
use super::{join, transport, tuning};
use crate::sockets;

/// The identity of a process, the members it accepts, and its clock and entropy.
#[derive(Clone, Debug)]
pub struct LocalNode {
    /// The identity of this process.
    pub identity: Identity,
    /// The members of the cluster.
    pub members: Arc<dyn Membership>,
    /// The supported protocol versions, normally [`Versions::HERE`].
    pub versions: Versions,
    /// The program of this process, which its heartbeats name. A command that borrows the identity of a node has none.
    pub build: Option<BuildName>,
    /// The clock for deadlines and backoff.
    pub clock: Arc<dyn Clock>,
    /// The source of jitter for backoff.
    pub entropy: Arc<dyn Entropy>,
    /// The health of this process, which its heartbeats report.
    pub health: Arc<HealthBoard>,
    /// The limits and the counters of the connections.
    pub resources: Arc<Resources>,
}

impl LocalNode {
    /// Negotiates the versions with `peer`, and remembers whether its release is too old.
    pub(super) fn negotiate(&self, theirs: &Hello, peer: &Peer) -> Result<Agreed, Close> {
        let agreed = hello::negotiate(theirs, peer, self.identity.me().cluster, self.versions);
        let mut outdated = lock(&self.resources.outdated_nodes);
        if agreed != Err(Close::Outdated) {
            outdated.remove(&peer.node);
        } else if outdated.insert(peer.node) {
            tracing::error!("node {:016x} is refused: {BELOW_FLOOR}", peer.node.0);
        }
        agreed
    }
}

/// A connection after HELLO.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) connection: Connection,
    pub(crate) peer: Peer,
    pub(crate) agreed: Agreed,
    /// The TCP connections to the peer, if it accepts any.
    pub(crate) tcp: Option<Arc<tcp::Connections>>,
    /// The member that relays the connection. Only the connecting side knows it.
    pub(crate) relay: Option<NodeId>,
}

/// Why a connection could not be established. No call was sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NotConnected(pub(crate) String);

/// The endpoint of a process. Its connections are closed when it is dropped.
#[derive(Debug)]
pub struct Endpoint {
    port: Port,
    local: Arc<LocalNode>,
    /// Ends the accepted TCP connections.
    ending: watch::Sender<()>,
    /// The members, once a pool knows them.
    pub(super) paths: Arc<Paths>,
    server: Weak<Server>,
}

impl Endpoint {
    /// Opens the socket. With a dispatcher, the endpoint also accepts connections and serves calls.
    /// This must be called within a tokio runtime.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn bind(
        address: SocketAddr,
        local: LocalNode,
        serves: Option<Dispatcher>,
    ) -> io::Result<Self> {
        let clock = Arc::clone(&local.clock);
        let bounds = Bounds {
            calls: local.resources.limits.calls(),
            bytes: limits::RPC_REQUEST_BYTES_MAX,
        };
        let server = serves.map(|dispatcher| Server::new(dispatcher, clock, bounds));
        Self::bind_server(address, local, server)
    }

    pub(crate) fn bind_server(
        address: SocketAddr,
        local: LocalNode,
        server: Option<Server>,
    ) -> io::Result<Self> {
        let serves = server.as_ref().map(|server| match server.admission {
            Some(_) => local.identity.admitting(),
            None => local.identity.server(),
        });
        let port = Port::open(address, serves, Some(local.identity.resets()))?;
        let local = Arc::new(local);
        let (ending, ended) = watch::channel(());
        let paths = Arc::new(Paths::default());
        let server = server.map(|server| {
            Arc::new_cyclic(|own| {
                let handler = PathHandler::new(&local, Arc::downgrade(&paths), Weak::clone(own));
                server.with(FrameType::Path, Arc::new(handler))
            })
        });
        let serving = server.as_ref().map_or_else(Weak::new, Arc::downgrade);
        if let Some(server) = server {
            let listener = Listener::bind(port.quic.local_addr()?, server.tcp_port)?;
            let tcp_port = listener.as_ref().map_or(0, |listener| listener.port);
            if let Some(listener) = listener {
                tokio::spawn(listener.accept(Arc::clone(&local), Arc::clone(&server), ended));
            }
            let (local, paths) = (Arc::clone(&local), Arc::downgrade(&paths));
            tokio::spawn(accept(port.clone(), tcp_port, local, server, paths));
        }
        Ok(Self {
            port,
            local,
            ending,
            paths,
            server: serving,
        })
    }

    /// The local address.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.port.quic.local_addr()
    }

    /// Returns a client for a node at any of `addresses` (host:port). It connects with the first
    /// call. Each client has its own connection. Use separate ones for shards and for commands, so
    /// that a slow disk does not delay a vote.
    #[must_use]
    pub fn peer(&self, node: NodeId, addresses: &[impl ToString]) -> Arc<RemotePeer> {
        let addresses = addresses.iter().map(ToString::to_string).collect();
        Arc::new(RemotePeer::new(self.dialer(), node, addresses, None))
    }

    /// Returns a client for a member of the pool, which may connect through other members.
    pub(super) fn member(&self, node: NodeId, address: &str, channel: Channel) -> Arc<RemotePeer> {
        let paths = Arc::downgrade(&self.paths);
        let (addresses, detours) = (vec![address.to_owned()], Some(Detours { paths, channel }));
        Arc::new(RemotePeer::new(self.dialer(), node, addresses, detours))
    }

    pub(crate) fn dialer(&self) -> Dialer {
        Dialer {
            port: self.port.clone(),
            local: Arc::clone(&self.local),
        }
    }

    /// Whether `node` has a connection to this process, directly or through a relay.
    pub(super) fn is_called_by(&self, node: NodeId) -> bool {
        let server = self.server.upgrade();
        server.is_some_and(|server| server.callers.has(node))
    }

    /// Closes all connections and waits a short time for the peers to acknowledge this.
    #[boxed]
    pub async fn close(&self) {
        self.stop();
        let deadline = Deadline::after(&self.local.clock, tuning::CLOSE_TIMEOUT);
        if deadline.bound(self.port.quic.wait_idle()).await.is_none() {
            tracing::debug!("some peers did not acknowledge the end of their connection");
        }
    }

    fn stop(&self) {
        // An error means that no TCP connections are accepted.
        let _ = self.ending.send(());
        let why = Close::Ending;
        self.port.quic.close(why.code(), why.reason().as_bytes());
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Establishes outgoing connections.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    pub(crate) port: Port,
    pub(crate) local: Arc<LocalNode>,
}

impl Dialer {
    /// Connects to `node` at `address` and exchanges HELLO.
    pub(crate) async fn dial(
        &self,
        node: NodeId,
        address: SocketAddr,
    ) -> Result<Link, NotConnected> {
        let deadline = Deadline::after(&self.local.clock, tuning::CONNECT_TIMEOUT);
        let failed = |why: &dyn std::fmt::Display| NotConnected(format!("{address}: {why}"));
        let client = self.local.identity.client();
        let connecting = self.port.connect(client, address, &self.name_of(node));
        let connecting = connecting.map_err(|error| failed(&error))?;
        match deadline.bound(self.handshake(node, connecting)).await {
            Some(made) => made.map_err(|why| failed(&why)),
            None => Err(failed(&"the connection timed out")),
        }
    }

    /// The name in the certificate of `node`.
    pub(super) fn name_of(&self, node: NodeId) -> String {
        super::identity::node_name(node, self.local.identity.me().cluster)
    }

    /// Connects to the first address of `HOST:PORT` at which the node answers.
    pub(crate) async fn dial_name(&self, node: NodeId, name: &str) -> Result<Link, String> {
        let own = self
            .port
            .quic
            .local_addr()
            .map_err(|error| error.to_string())?;
        let found = sockets::callable(own, name).await;
        let found = found.map_err(|why| format!("{name}: {why}"))?;
        let dial = |address| async move {
            let made = self.dial(node, address).await;
            made.map_err(|NotConnected(why)| why)
        };
        sockets::connect_any(found, self.local.clock.as_ref(), dial).await
    }

    /// Completes a connection to `node`, and exchanges HELLO.
    pub(super) async fn handshake(
        &self,
        node: NodeId,
        connecting: Connecting,
    ) -> Result<Link, NotConnected> {
        let failed = |why: &dyn std::fmt::Display| NotConnected(why.to_string());
        let cluster = self.local.identity.me().cluster;
        let connection = connecting.await.map_err(|error| failed(&error))?;
        let peer = peer_of(&connection)
            .filter(|peer| hello::is_node(peer, node, cluster) && self.local.members.admits(peer))
            .ok_or_else(|| {
                Close::NotMember.close(&connection);
                failed(&"its key does not belong to this member")
            })?;
        let ours = hello::hello(&self.local.identity.me(), self.local.versions);
        let theirs = hello::connecting(&connection, ours)
            .await
            .map_err(|error| failed(&error))?;
        let agreed = self.local.negotiate(&theirs, &peer).map_err(|close| {
            close.close(&connection);
            failed(&close.reason())
        })?;
        transport::widen(&connection, self.local.resources.limits);
        let tcp_port = u16::try_from(theirs.tcp_port).ok().filter(|port| *port > 0);
        let tcp = tcp_port
            .map(|port| tcp::Connections::new(&self.local, &connection, peer, agreed, port));
        Ok(Link {
            connection,
            peer,
            agreed,
            tcp: tcp.map(Arc::new),
            relay: None,
        })
    }
}

/// Reads the peer's identity from its certificate, which TLS has verified.
pub(crate) fn peer_of(connection: &Connection) -> Option<Peer> {
    let chain = connection.peer_identity()?;
    let chain = chain.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    peer_of_chain(Some(&chain))
}

/// The same for the certificates of a TCP connection.
pub(crate) fn peer_of_chain(chain: Option<&[CertificateDer<'static>]>) -> Option<Peer> {
    Peer::of_certificate(chain?.first()?).ok()
}

/// Accepts QUIC connections. `tcp_port` is 0 if the process accepts no TCP connections.
async fn accept(
    port: Port,
    tcp_port: u16,
    local: Arc<LocalNode>,
    server: Arc<Server>,
    paths: Weak<Paths>,
) {
    let places = Arc::new(Semaphore::new(limits::RPC_CONNECTIONS_MAX));
    let joins = Arc::new(Semaphore::new(limits::JOINS_AT_ONCE));
    let unvalidated = Arc::new(Semaphore::new(tuning::UNVALIDATED_MAX));
    while let Some(incoming) = port.quic.accept().await {
        let mut guess = None;
        if !incoming.remote_address_validated() {
            guess = Arc::clone(&unvalidated).try_acquire_owned().ok();
            if guess.is_none() {
                // The source address of a datagram can be forged. Only a host that receives packets
                // at this address can answer a retry packet.
                if let Err(error) = incoming.retry() {
                    tracing::debug!(%error, "a retry packet could not be sent");
                }
                continue;
            }
        }
        let Ok(place) = Arc::clone(&places).try_acquire_owned() else {
            incoming.refuse();
            continue;
        };
        let (port, local, server) = (port.clone(), Arc::clone(&local), Arc::clone(&server));
        let (joins, paths) = (Arc::clone(&joins), Weak::clone(&paths));
        tokio::spawn(async move {
            let _place = place;
            let deadline = Deadline::after(&local.clock, tuning::CONNECT_TIMEOUT);
            let from = sockets::canonical(incoming.remote_address());
            let welcomed = match port.take(incoming) {
                Ok(connecting) => deadline.bound(welcome(tcp_port, connecting, &local)).await,
                Err(error) => Some(Err(error.into())),
            };
            drop(guess);
            match welcomed {
                Some(Ok(Client::Member(link))) => {
                    if let Some(paths) = paths.upgrade() {
                        paths.note_connection(link.peer.node, Some(from));
                    }
                    serve(link, local, server).await;
                }
                Some(Ok(Client::Joiner(connection))) => {
                    admit(connection, &port, local, server, joins).await
                }
                Some(Err(why)) => why.log("QUIC", from),
                None => NotAccepted::TimedOut.log("QUIC", from),
            }
        });
    }
}

/// A process that has connected.
pub(super) enum Client {
    Member(Link),
    /// A process without a certificate, which can only ask to join the cluster.
    Joiner(Connection),
}

/// Handles a request to join the cluster. The number of such requests and their duration are
/// limited.
async fn admit(
    connection: Connection,
    port: &Port,
    local: Arc<LocalNode>,
    server: Arc<Server>,
    joins: Arc<Semaphore>,
) {
    let (Some(admission), Ok(_place)) = (&server.admission, joins.try_acquire()) else {
        Close::Busy.close(&connection);
        return;
    };
    let deadline = Deadline::after(&local.clock, tuning::JOIN_TIMEOUT);
    let received = join::serve(connection.clone(), admission.as_ref(), port, &local.clock);
    if deadline.bound(received).await.is_none() {
        Close::Busy.close(&connection);
    }
}

/// The server side of the handshake, including HELLO.
pub(super) async fn welcome(
    tcp_port: u16,
    connecting: Connecting,
    local: &LocalNode,
) -> Result<Client, NotAccepted> {
    let connection = connecting.await?;
    let close = |close: Close| {
        close.close(&connection);
        NotAccepted::Refused(close.reason().to_owned())
    };
    if join::is_join(&connection) {
        return Ok(Client::Joiner(connection));
    }
    let peer = peer_of(&connection)
        .filter(|peer| local.members.admits(peer))
        .ok_or_else(|| close(Close::NotMember))?;
    let (theirs, mut answer) = hello::accepting(&connection)
        .await
        .inspect_err(|_| Close::Hello.close(&connection))?;
    let agreed = local.negotiate(&theirs, &peer).map_err(close)?;
    let mut ours = hello::hello(&local.identity.me(), local.versions);
    ours.tcp_port = tcp_port.into();
    hello::say(&mut answer, ours).await?;
    transport::widen(&connection, local.resources.limits);
    Ok(Client::Member(Link {
        connection,
        peer,
        agreed,
        tcp: None,
        relay: None,
    }))
}

/// Serves the calls of a connection until it closes.
pub(super) async fn serve(link: Link, local: Arc<LocalNode>, server: Arc<Server>) {
    let _connected = server.callers.add(link.peer.node);
    let mut credit = StreamCredit::new(local.resources.limits.streams());
    // Each call in progress holds a clone.
    let calls = Arc::new(());
    while let Ok(stream) = link.connection.accept_bi().await {
        if !local.members.admits(&link.peer) {
            Close::NotMember.close(&link.connection);
            tracing::info!(node = link.peer.node.0, "the peer is no longer a member");
            return;
        }
        let (server, peer, agreed) = (Arc::clone(&server), link.peer, link.agreed);
        if let Some(streams) = credit.update(Arc::strong_count(&calls), local.clock.monotonic()) {
            link.connection
                .set_max_concurrent_bi_streams(streams.into());
        }
        let call = Arc::clone(&calls);
        tokio::spawn(async move {
            server.serve(peer, agreed, stream).await;
            drop(call);
        });
    }
}

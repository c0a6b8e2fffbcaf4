//! The QUIC port on which a gateway calls other sites and answers them. Each call has a stream of its own.

mod connection;
mod messages;
#[cfg(test)]
mod tests;
mod tls;
mod tunnel;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_wire::frame::FrameType;
use cairn_world::{Clock, lock};
use quinn::{
    AsyncUdpSocket as _, ClientConfig, Connection, ConnectionError, Endpoint, EndpointConfig,
    ServerConfig, TokioRuntime, TransportConfig, VarInt,
};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

use self::connection::{DialledConnection, QuicConnection};
pub use self::tunnel::serve_tunnel;
use super::deadline::Deadline;
use super::identity::{NodeKey, PublicKey};
use super::reset::ResetSecret;
use super::socket::Socket;
use crate::sites::{
    SiteAddress, SiteConnection, SiteNetwork, SiteServer, TunnelOpener, Unreachable, is_url,
};
use crate::sockets;

/// Time limit for a handshake, and for a request to arrive.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// A connection that is silent for this long is closed. A full queue of a slow line can delay packets by seconds.
const IDLE_MS: u32 = 15_000;
/// It also keeps the mappings of routers and the connections of proxies from expiring.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// Time limit for a call on a connection that works. Many calls can share a slow line.
const CALL: Duration = Duration::from_secs(30 * 60);
/// Calls fail at once for this long after an attempt to connect has failed.
const AFTER_FAILURE: Duration = Duration::from_millis(500);
/// The window for responses. It is larger than all that a gateway asks for at once, so none waits behind another.
const RESPONSES_WINDOW: u32 = 256 << 20;
/// The window for requests. Anybody can connect, so it is small.
const REQUESTS_WINDOW: u32 = 256 << 10;

/// The port of a gateway for other sites.
#[derive(Debug)]
pub struct SitePort {
    socket: Arc<Socket>,
    /// It needs the key of the site, which the gateway gets from the metadata.
    endpoint: OnceCell<Endpoint>,
    links: Mutex<BTreeMap<PublicKey, Arc<tokio::sync::Mutex<Link>>>>,
    /// Whether other sites can connect to the socket.
    listens: bool,
    tunnels: Option<Arc<dyn TunnelOpener>>,
    /// The calls of [`SiteNetwork::dial`] so far.
    dials: AtomicUsize,
    clock: Arc<dyn Clock>,
}

/// The connection to a site.
#[derive(Debug, Default)]
struct Link {
    /// The key that this end has presented. A store gets another key with a new master key.
    own: Option<PublicKey>,
    addresses: Vec<String>,
    connection: Option<QuicConnection>,
    /// The attempts so far. Each begins with another address.
    attempts: usize,
    failure: Option<(Duration, Unreachable)>,
}

fn failed(why: impl Display) -> Unreachable {
    Unreachable(why.to_string())
}

fn transport(calls: u32, receive_window: u32) -> TransportConfig {
    let mut config = TransportConfig::default();
    config
        .max_concurrent_bidi_streams(calls.into())
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .receive_window(receive_window.into())
        .send_window(RESPONSES_WINDOW.into())
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(Some(VarInt::from_u32(IDLE_MS).into()))
        .keep_alive_interval(Some(KEEP_ALIVE));
    config
}

fn server_config(own: &NodeKey, transport: TransportConfig) -> Result<ServerConfig, Unreachable> {
    let mut config = ServerConfig::with_crypto(Arc::new(tls::server(own).map_err(failed)?));
    config.transport_config(Arc::new(transport));
    Ok(config)
}

async fn handshake(
    endpoint: &Endpoint,
    config: ClientConfig,
    to: SocketAddr,
) -> Result<Connection, String> {
    let connecting = endpoint.connect_with(config, to, "site");
    let connecting = connecting.map_err(|error| error.to_string())?;
    connecting.await.map_err(|error| match error {
        ConnectionError::TransportError(error) => format!("it is not the expected site ({error})"),
        other => other.to_string(),
    })
}

impl SitePort {
    /// Opens the socket. This must be called within a tokio runtime.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn bind(address: SocketAddr, clock: Arc<dyn Clock>) -> io::Result<Self> {
        let socket = Arc::new(Socket::bind(address)?);
        Ok(Self {
            socket,
            endpoint: OnceCell::new(),
            links: Mutex::default(),
            listens: true,
            tunnels: None,
            dials: AtomicUsize::new(0),
            clock,
        })
    }

    /// Like [`SitePort::bind`], for a socket that calls other sites and accepts no connections.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn outgoing(clock: Arc<dyn Clock>) -> io::Result<Self> {
        Ok(Self {
            listens: false,
            ..Self::bind(sockets::ANY_ADDRESS, clock)?
        })
    }

    /// Lets the port call addresses that are URLs.
    #[must_use]
    pub fn with_tunnels(mut self, tunnels: Arc<dyn TunnelOpener>) -> Self {
        self.tunnels = Some(tunnels);
        self
    }

    /// The local address.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    fn config(&self, own: &NodeKey) -> io::Result<EndpointConfig> {
        let config = ResetSecret::of(own).endpoint(self.local_addr()?);
        Ok(self.socket.fit(config))
    }

    async fn endpoint(&self, own: &NodeKey) -> Result<&Endpoint, Unreachable> {
        let open = async || {
            let server = server_config(own, transport(limits::SITE_CALLS_MAX, REQUESTS_WINDOW))?;
            Endpoint::new_with_abstract_socket(
                self.config(own).map_err(failed)?,
                self.listens.then_some(server),
                self.socket.clone(),
                Arc::new(TokioRuntime),
            )
            .map_err(failed)
        };
        self.endpoint.get_or_try_init(open).await
    }

    async fn connection(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
    ) -> Result<QuicConnection, Unreachable> {
        let link = Arc::clone(lock(&self.links).entry(to.key).or_default());
        let mut link = link.lock().await;
        if link.addresses != to.addresses || link.own != Some(own.public()) {
            *link = Link {
                own: Some(own.public()),
                addresses: to.addresses.clone(),
                ..Link::default()
            };
        }
        if let Some(open) = link.connection.as_ref().filter(|one| one.is_open()) {
            return Ok(open.clone());
        }
        if let Some((_, why)) = link
            .failure
            .as_ref()
            .filter(|(until, _)| self.clock.monotonic() < *until)
        {
            return Err(why.clone());
        }
        let mut failures = Vec::new();
        for _ in &to.addresses {
            let address = to
                .addresses
                .get(link.attempts % to.addresses.len())
                .cloned()
                .unwrap_or_default();
            link.attempts += 1;
            match self.connect(own, &address, Some(to.key), 0).await {
                Ok(connection) => return Ok(link.connection.insert(connection).clone()),
                Err(why) => failures.push(why.0),
            }
        }
        let why = failed(failures.join("; "));
        link.failure = Some((self.clock.monotonic() + AFTER_FAILURE, why.clone()));
        Err(why)
    }

    /// Opens a connection on which the other end can make no calls. If the host has several addresses, `turn` selects the
    /// one that is tried first.
    async fn connect(
        &self,
        own: &NodeKey,
        address: &str,
        key: Option<PublicKey>,
        turn: usize,
    ) -> Result<QuicConnection, Unreachable> {
        let config = ClientConfig::new(Arc::new(tls::client(own, key).map_err(failed)?));
        let deadline = Deadline::after(&self.clock, HANDSHAKE);
        let outcome = if is_url(address) {
            let outcome = deadline.bound(self.over_tunnel(config, address)).await;
            outcome.unwrap_or_else(|| Err(failed("there is no answer")))
        } else {
            let outcome = deadline
                .bound(self.over_udp(own, config, address, turn))
                .await;
            outcome.unwrap_or_else(|| Err(failed("there is no answer on this UDP port")))
        };
        Ok(QuicConnection {
            quic: outcome.map_err(|why| failed(format_args!("{address}: {why}")))?,
            name: address.into(),
            clock: Arc::clone(&self.clock),
        })
    }

    async fn over_tunnel(
        &self,
        config: ClientConfig,
        url: &str,
    ) -> Result<Connection, Unreachable> {
        let tunnels = self.tunnels.as_ref();
        let tunnels = tunnels.ok_or_else(|| failed("this port calls only UDP ports"))?;
        tunnel::connect(tunnels.open(url).await?, config).await
    }

    async fn over_udp(
        &self,
        own: &NodeKey,
        mut config: ClientConfig,
        address: &str,
        turn: usize,
    ) -> Result<Connection, Unreachable> {
        let endpoint = self.endpoint(own).await?;
        let local = self.local_addr().map_err(failed)?;
        let mut found = sockets::callable(local, address).await.map_err(failed)?;
        let first = turn.checked_rem(found.len()).unwrap_or_default();
        found.rotate_left(first);
        config.transport_config(Arc::new(transport(0, RESPONSES_WINDOW)));
        let connect = |to| handshake(endpoint, config.clone(), to);
        let connected = sockets::connect_any(found, self.clock.as_ref(), connect).await;
        connected.map_err(failed)
    }
}

#[boxed]
impl SiteNetwork for SitePort {
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        let connection = self.connection(own, to).await?;
        let outcome = connection.call(request.clone()).await;
        // The other site can have closed the connection or its tunnel just before. Any call may be repeated.
        if outcome.is_err() && connection.was_closed() {
            return self.connection(own, to).await?.call(request).await;
        }
        outcome
    }

    async fn dial(
        &self,
        own: &NodeKey,
        address: &str,
        key: Option<PublicKey>,
        server: Arc<dyn SiteServer>,
    ) -> Result<Box<dyn SiteConnection>, Unreachable> {
        let turn = self.dials.fetch_add(1, Ordering::Relaxed);
        let connection = self.connect(own, address, key, turn).await?;
        Ok(Box::new(DialledConnection::new(connection, server)))
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        let endpoint = match self.endpoint(own).await {
            Ok(endpoint) => endpoint,
            Err(why) => return why,
        };
        // The endpoint may have been opened with an earlier key.
        match server_config(own, transport(limits::SITE_CALLS_MAX, REQUESTS_WINDOW)) {
            Ok(config) => endpoint.set_server_config(self.listens.then_some(config)),
            Err(why) => return why,
        }
        let mut connections = JoinSet::new();
        while let Some(incoming) = endpoint.accept().await {
            while connections.try_join_next().is_some() {}
            if !incoming.remote_address_validated() {
                // The source address of a datagram can be forged. Only its true owner can answer a retry packet.
                incoming.retry().ok();
            } else if connections.len() < limits::SITE_CONNECTIONS_MAX {
                connections.spawn(connection::accept(
                    incoming,
                    Arc::clone(&server),
                    Arc::clone(&self.clock),
                ));
            }
        }
        failed("the port for other sites is closed")
    }
}

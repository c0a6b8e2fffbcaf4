//! The QUIC port on which a gateway calls other sites and answers them. Each call has a stream of its own.

mod messages;
#[cfg(test)]
mod tests;
mod tls;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::frame::FrameType;
use cairn_world::{Clock, lock};
use quinn::rustls::pki_types::CertificateDer;
use quinn::{
    AsyncUdpSocket as _, ClientConfig, Connection, ConnectionError, Endpoint, EndpointConfig,
    Incoming, RecvStream, SendStream, ServerConfig, TokioRuntime, TransportConfig, VarInt,
};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

use super::deadline::Deadline;
use super::identity::{NodeKey, PublicKey};
use super::reset::ResetSecret;
use super::socket::Socket;
use crate::sites::{SiteAddress, SiteNetwork, SiteResponse, SiteServer, Unreachable};
use crate::sockets;

/// Time limit for a handshake, and for a request to arrive.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// A connection that is silent for this long is closed. A full queue of a slow line can delay packets by seconds.
const IDLE_MS: u32 = 15_000;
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
    clock: Arc<dyn Clock>,
}

/// The connection to a site.
#[derive(Debug, Default)]
struct Link {
    addresses: Vec<String>,
    connection: Option<Connection>,
    /// The attempts so far. Each begins with another address.
    attempts: usize,
    failure: Option<(Duration, Unreachable)>,
}

fn failed(why: impl Display) -> Unreachable {
    Unreachable(why.to_string())
}

fn transport(calls: u32, receive_window: u32) -> Arc<TransportConfig> {
    let mut config = TransportConfig::default();
    config
        .max_concurrent_bidi_streams(calls.into())
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .receive_window(receive_window.into())
        .send_window(RESPONSES_WINDOW.into())
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(Some(VarInt::from_u32(IDLE_MS).into()))
        .keep_alive_interval(Some(KEEP_ALIVE));
    Arc::new(config)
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
            clock,
        })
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
            let mut server = ServerConfig::with_crypto(Arc::new(tls::server(own).map_err(failed)?));
            server.transport_config(transport(limits::SITE_CALLS_MAX, REQUESTS_WINDOW));
            Endpoint::new_with_abstract_socket(
                self.config(own).map_err(failed)?,
                Some(server),
                self.socket.clone(),
                Arc::new(TokioRuntime),
            )
            .map_err(failed)
        };
        self.endpoint.get_or_try_init(open).await
    }

    async fn connection(&self, own: &NodeKey, to: &SiteAddress) -> Result<Connection, Unreachable> {
        let link = Arc::clone(lock(&self.links).entry(to.key).or_default());
        let mut link = link.lock().await;
        if link.addresses != to.addresses {
            *link = Link {
                addresses: to.addresses.clone(),
                ..Link::default()
            };
        }
        if let Some(open) = link
            .connection
            .as_ref()
            .filter(|one| one.close_reason().is_none())
        {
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
            match self.connect(own, &address, to.key).await {
                Ok(connection) => return Ok(link.connection.insert(connection).clone()),
                Err(why) => failures.push(format!("{address}: {why}")),
            }
        }
        let why = failed(failures.join("; "));
        link.failure = Some((self.clock.monotonic() + AFTER_FAILURE, why.clone()));
        Err(why)
    }

    async fn call_on(
        &self,
        connection: &Connection,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        let calling = async {
            let (mut sent, mut received) = connection.open_bi().await.map_err(failed)?;
            messages::write(&mut sent, FrameType::SyncRequest, request).await?;
            messages::read(&mut received, limits::SITE_RESPONSE_LEN_MAX).await
        };
        let outcome = Deadline::after(&self.clock, CALL).bound(calling).await;
        let outcome = outcome.unwrap_or_else(|| Err(failed("the call has timed out")));
        let address = sockets::canonical(connection.remote_address());
        outcome.map_err(|why| failed(format_args!("{address}: {why}")))
    }

    async fn connect(
        &self,
        own: &NodeKey,
        address: &str,
        key: PublicKey,
    ) -> Result<Connection, Unreachable> {
        let endpoint = self.endpoint(own).await?;
        let connecting = async {
            let local = self.local_addr().map_err(failed)?;
            let found = sockets::callable(local, address).await.map_err(failed)?;
            let mut config = ClientConfig::new(Arc::new(tls::client(own, key).map_err(failed)?));
            config.transport_config(transport(0, RESPONSES_WINDOW));
            let connect = |to| handshake(endpoint, config.clone(), to);
            let connected = sockets::connect_any(found, self.clock.as_ref(), connect).await;
            connected.map_err(failed)
        };
        let outcome = Deadline::after(&self.clock, HANDSHAKE)
            .bound(connecting)
            .await;
        outcome.ok_or_else(|| failed("there is no answer on this UDP port"))?
    }
}

#[async_trait]
impl SiteNetwork for SitePort {
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        let connection = self.connection(own, to).await?;
        let outcome = self.call_on(&connection, request.clone()).await;
        // The other site can have closed the connection just before. Any call may be repeated.
        match connection.close_reason() {
            Some(ConnectionError::ApplicationClosed(_) | ConnectionError::Reset)
                if outcome.is_err() =>
            {
                self.call_on(&self.connection(own, to).await?, request)
                    .await
            }
            _ => outcome,
        }
    }

    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable {
        let endpoint = match self.endpoint(own).await {
            Ok(endpoint) => endpoint,
            Err(why) => return why,
        };
        let mut connections = JoinSet::new();
        while let Some(incoming) = endpoint.accept().await {
            while connections.try_join_next().is_some() {}
            if !incoming.remote_address_validated() {
                // The source address of a datagram can be forged. Only its true owner can answer a retry packet.
                incoming.retry().ok();
            } else if connections.len() < limits::SITE_CONNECTIONS_MAX {
                connections.spawn(serve(
                    incoming,
                    Arc::clone(&server),
                    Arc::clone(&self.clock),
                ));
            }
        }
        failed("the port for other sites is closed")
    }
}

/// Answers the calls on a connection. One without a call is closed soon, so that it does not keep the place of a member.
async fn serve(
    incoming: Incoming,
    server: Arc<dyn SiteServer>,
    clock: Arc<dyn Clock>,
) -> Option<()> {
    let deadline = Deadline::after(&clock, HANDSHAKE);
    let connection = deadline.bound(incoming.into_future()).await?.ok()?;
    let presented = connection
        .peer_identity()?
        .downcast::<Vec<CertificateDer<'static>>>()
        .ok()?;
    let caller = tls::key_in(presented.first()?)?;
    let (mut calls, mut next) = (
        JoinSet::new(),
        deadline.bound(connection.accept_bi()).await?,
    );
    while let Ok(stream) = next {
        while calls.try_join_next().is_some() {}
        let (connection_of_call, server, clock) =
            (connection.clone(), Arc::clone(&server), Arc::clone(&clock));
        calls.spawn(async move {
            if answer(stream, caller, server.as_ref(), &clock)
                .await
                .is_none()
            {
                connection_of_call.close(VarInt::from_u32(0), b"");
            }
        });
        next = connection.accept_bi().await;
    }
    None
}

/// Answers a call. Returns `None` if the connection is to be closed.
async fn answer(
    (mut sent, mut received): (SendStream, RecvStream),
    caller: PublicKey,
    server: &dyn SiteServer,
    clock: &Arc<dyn Clock>,
) -> Option<()> {
    let reading = messages::read(&mut received, limits::SITE_REQUEST_LEN_MAX);
    let (FrameType::SyncRequest, request) = Deadline::after(clock, 3 * HANDSHAKE)
        .bound(reading)
        .await?
        .ok()?
    else {
        return None;
    };
    let SiteResponse {
        kind,
        payload,
        priority,
        closes,
    } = server.answer(caller, request).await;
    sent.set_priority(priority as i32).ok();
    let writing = messages::write(&mut sent, kind, payload);
    if !closes {
        // A caller that has given up on the call needs no response.
        return writing.await.ok().or(Some(()));
    }
    let deadline = Deadline::after(clock, HANDSHAKE);
    deadline.bound(writing).await?.ok()?;
    deadline.bound(sent.stopped()).await;
    None
}

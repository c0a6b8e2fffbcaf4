//! The accept loop. It reads requests from sockets, passes them to [`Gateway::respond`] and sends
//! the responses.
//!
//! ```text
//!   socket ─┬─ plain port ─────────────────────────┬─ first bytes ─┬─ HTTP/1 ─┬─> request ─> respond
//!           └─ secure port ── TLS handshake, ALPN ─┘               └─ HTTP/2 ─┘
//! ```
//!
//! `axum::serve` sets neither a timeout for the head nor a buffer size, so this module uses hyper
//! directly. A [`Connection`](connection::Connection) around each socket enforces the limits that
//! hyper does not have.

mod buffers;
mod connection;
mod expectation;
mod framing;
mod http1_body;
mod http2;
mod overflow;
mod places;
mod protocol;
mod proxies;
mod request;
mod spelling;
mod unread;

use std::future::Future;
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_admin::{Console, ResetStep, StoreReset};
use cairn_boxed::boxed;
use cairn_data::response_memory::ResponsePool;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};

use self::buffers::BufferSizes;
use self::connection::Exchange;
use self::overflow::Overflow;
use self::places::{Admission, Places};
use self::spelling::Spelling;
use crate::gateway::Gateway;
use crate::tls::Tls;
use crate::tuning;

/// A port that accepts connections.
#[derive(Clone, Debug)]
struct Port {
    gateway: Gateway,
    /// The TLS configuration of an HTTPS port.
    tls: Option<Arc<Tls>>,
    /// Limits the number of connections.
    connections: Arc<Semaphore>,
    /// Limits the number of HTTP/2 requests on all connections.
    streams: Arc<Semaphore>,
    /// Limits the number of connections with large buffers.
    large_buffers: Arc<Semaphore>,
    /// Limits the memory of responses on all connections.
    responses: Arc<ResponsePool>,
    /// What the connection may do, once one was accepted.
    admission: Admission,
    /// The buffers of the connection, once one was accepted.
    buffers: BufferSizes,
    /// The web console, on its own port.
    console: Option<Arc<Console>>,
    /// The spelling of header names in HTTP/1 responses.
    spelling: Arc<Spelling>,
    /// The address of the client, once a connection was accepted.
    peer: Option<IpAddr>,
    /// Becomes true at the end of the shutdown period. Connections that are still open are then
    /// closed.
    ending: watch::Receiver<bool>,
}

impl Gateway {
    /// Serves HTTP connections until `shutdown` completes.
    ///
    /// After that, the gateway accepts connections for the time in
    /// [`Settings::leave`](crate::Settings::leave). It then waits a limited time for requests in
    /// progress, and ends its sessions.
    ///
    /// # Errors
    /// Only errors before the first connection are returned. If accepting a connection fails, the
    /// error is logged and the gateway continues.
    pub async fn serve(
        &self,
        listener: TcpListener,
        shutdown: impl Future<Output = ()> + Send,
    ) -> io::Result<()> {
        self.serve_port(listener, None, pin!(shutdown)).await
    }

    /// Like [`Gateway::serve`], but over TLS. A certificate that replaces the one in `tls` applies
    /// to new connections.
    ///
    /// # Errors
    /// See [`Gateway::serve`].
    pub async fn serve_tls(
        &self,
        listener: TcpListener,
        tls: Arc<Tls>,
        shutdown: impl Future<Output = ()> + Send,
    ) -> io::Result<()> {
        self.serve_port(listener, Some(tls), pin!(shutdown)).await
    }

    #[boxed]
    async fn serve_port(
        &self,
        listener: TcpListener,
        tls: Option<Arc<Tls>>,
        shutdown: Pin<&mut (dyn Future<Output = ()> + Send)>,
    ) -> io::Result<()> {
        let (end, ending) = watch::channel(false);
        let limits = self.inner.settings.connections;
        let port = Port {
            gateway: self.clone(),
            tls,
            connections: Arc::new(Semaphore::new(limits.clients)),
            streams: Arc::new(Semaphore::new(limits.streams)),
            large_buffers: Arc::new(Semaphore::new(limits.large_buffers)),
            responses: ResponsePool::new(
                self.inner.settings.memory.responses,
                Arc::clone(&self.inner.clock),
            ),
            admission: Admission::Regular,
            buffers: BufferSizes::LARGE,
            console: None,
            spelling: Arc::new(Spelling::learn().await.map_err(io::Error::other)?),
            peer: None,
            ending,
        };
        let console = port.console_port();
        let (stop, stopping) = watch::channel(false);
        let keeper = tokio::spawn({
            let gateway = self.clone();
            async move { gateway.keep().await }
        });
        let leave = self.inner.settings.leave.min(tuning::LEAVE_MAX);
        let leaving = async {
            shutdown.await;
            self.inner.is_stopping.store(true, Ordering::Relaxed);
            self.inner.clock.sleep(leave).await;
        };
        let reset = tokio::select! {
            () = port.accept(&listener, &stopping) => None,
            () = accept_console(console.as_ref(), &stopping) => None,
            () = leaving => None,
            reset = self.until_reset() => Some(reset),
        };
        drop((listener, console, stopping));
        stop.send_replace(true);
        if let Some(reset) = reset {
            port.disconnect_for(reset).await;
            // The process restarts now, and an orderly stop would only delay that.
            return std::future::pending().await;
        }
        tokio::select! {
            // Each connection holds a receiver until it ends.
            () = stop.closed() => {}
            () = self.inner.clock.sleep(tuning::DRAIN.saturating_sub(leave)) => {
                tracing::warn!("closing connections that are still open at the end of the shutdown period");
                // Open connections hold sessions, which could not be ended otherwise.
                end.send_replace(true);
            }
        }
        tokio::select! {
            () = self.close() => {}
            () = self.inner.clock.sleep(tuning::SESSIONS_END) => {
                tracing::warn!("some sessions are still in use and could not be ended; they will expire");
            }
        }
        keeper.abort();
        self.finish_audit_log().await;
        Ok(())
    }

    async fn until_reset(&self) -> &StoreReset {
        let Some(reset) = self.inner.admin.reset.as_ref() else {
            return std::future::pending().await;
        };
        reset.until(ResetStep::Recorded).await;
        self.inner.is_stopping.store(true, Ordering::Relaxed);
        reset
    }
}

/// Waits until a flag is true. Returns `None` if its sender is dropped first.
///
/// A connection polls this future with each request, and a receiver takes a lock that all connections share whenever it is
/// polled. The set polls the receiver only after a change.
async fn raised(flag: &mut watch::Receiver<bool>) -> Option<()> {
    let mut set = FuturesUnordered::new();
    set.push(async { flag.wait_for(|flag| *flag).await.ok().map(drop) });
    set.next().await.flatten()
}

/// Accepts connections to the console, if there is one. It never returns.
async fn accept_console(console: Option<&(Port, TcpListener)>, stopping: &watch::Receiver<bool>) {
    match console {
        Some((port, listener)) => port.accept(listener, stopping).await,
        None => std::future::pending().await,
    }
}

impl Port {
    /// Returns the port of the web console, if there is one.
    fn console_port(&self) -> Option<(Self, TcpListener)> {
        let console = self.gateway.inner.console.as_ref()?;
        let limits = self.gateway.inner.settings.connections;
        let port = Self {
            connections: Arc::new(Semaphore::new(limits.console)),
            console: Some(Arc::clone(console)),
            ..self.clone()
        };
        Some((port, console.take_listener()?))
    }

    /// Lets the handler of a reset respond when all other connections are closed, so that no client reuses one.
    async fn disconnect_for(&self, reset: &StoreReset) {
        let inner = &self.gateway.inner;
        let all = u32::try_from(inner.settings.connections.clients).unwrap_or(u32::MAX);
        let until_closed = async |count: u32| {
            tokio::select! {
                _ = self.connections.acquire_many(count) => {}
                () = inner.clock.sleep(tuning::RESET_PATIENCE) => {}
            }
        };
        until_closed(all.saturating_sub(1)).await;
        self.gateway.finish_audit_log().await;
        reset.reach(ResetStep::Disconnected);
        until_closed(all).await;
        reset.reach(ResetStep::Responded);
    }

    /// Accepts connections up to the limit. It never returns.
    async fn accept(&self, listener: &TcpListener, stopping: &watch::Receiver<bool>) {
        let inner = &self.gateway.inner;
        if let Err(error) = SockRef::from(listener).listen(tuning::ACCEPT_QUEUE) {
            tracing::debug!(%error, "failed to lengthen the queue of a port");
        }
        let mut overflow = Overflow::new(listener);
        let spare = match self.console {
            Some(_) => 0,
            None => (inner.settings.connections.clients / 4).min(tuning::SPARE_CONNECTIONS_MAX),
        };
        let mut places = Places::new(inner.clock.as_ref(), &self.connections, spare);
        loop {
            let accepted = if let Some(queued) = listener.accept().now_or_never() {
                queued
            } else {
                let accepted = listener.accept().await;
                places.note_empty_queue();
                accepted
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    // The process has no free file descriptors, or the client has already
                    // disconnected.
                    tracing::warn!(%error, "failed to accept a connection");
                    overflow.note_error(&error, inner.clock.monotonic());
                    inner.clock.sleep(tuning::ACCEPT_PAUSE).await;
                    continue;
                }
            };
            overflow.note_accepted();
            let (place, admission) = places.admit().await;
            let exchange = Arc::new(Exchange::new(Arc::clone(&inner.clock)));
            let expiry = match admission {
                Admission::Regular => {
                    places.watch(&exchange);
                    None
                }
                Admission::HealthChecksOnly => {
                    Some(inner.clock.sleep(tuning::SPARE_CONNECTION_TIME))
                }
            };
            let open = inner.metrics.connections.hold();
            let large = Arc::clone(&self.large_buffers).try_acquire_owned().ok();
            let buffers = if large.is_some() {
                BufferSizes::LARGE
            } else {
                BufferSizes::SMALL
            };
            let port = Self {
                // A socket for both families shows IPv4 addresses in the form of IPv6.
                peer: Some(peer.ip().to_canonical()),
                admission,
                buffers,
                ..self.clone()
            };
            let connection = port.connection(stream, Exchange::clone(&exchange), stopping.clone());
            let mut ending = self.ending.clone();
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    ended = connection => if let Err(error) = ended {
                        tracing::debug!(%error, "a connection ended with an error");
                    },
                    Some(()) = raised(&mut ending) => {}
                    () = exchange.displaced() => {}
                    Some(()) = OptionFuture::from(expiry) => {}
                }
                drop((place, open, large));
            });
        }
    }

    async fn connection(
        self,
        stream: TcpStream,
        exchange: Exchange,
        stopping: watch::Receiver<bool>,
    ) -> Result<(), protocol::Ended> {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        if let Err(error) = self.buffers.apply(&stream) {
            tracing::debug!(%error, "failed to set TCP_NOTSENT_LOWAT");
        }
        match self.tls.clone() {
            None => self.plain(stream, exchange, stopping).await,
            Some(tls) => self.secure(&tls, stream, exchange, stopping).await,
        }
    }
}

#[cfg(test)]
mod tests;

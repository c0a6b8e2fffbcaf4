//! Determines the protocol of an accepted socket and runs hyper on it.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use cairn_model::limits;
use futures_util::FutureExt as _;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::connection::{Connection, Exchange, Spoken, TLS_HANDSHAKE};
use super::http2::{self, Streams};
use super::request::{self, Handler};
use super::{BufferSizes, Port, raised};

/// The maximum size of a head. hyper also counts the request line and the separators between
/// headers.
const HEAD_LEN_MAX: usize =
    limits::HEADERS_LEN_MAX + limits::URI_LEN_MAX + 4 * (limits::HEADERS_COUNT_MAX + 1) + 64;

const _: () = assert!(HEAD_LEN_MAX <= BufferSizes::SMALL.http1);

/// The number of headers that hyper accepts if it is not told another one. Only then does it parse a head without
/// filling the memory for the most headers before.
const HEADERS_OF_HYPER: usize = 100;
const _: () = assert!(limits::HEADERS_COUNT_MAX == HEADERS_OF_HYPER);

/// The reason why a connection ended with an error.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("socket error: {0}")]
    Socket(#[from] io::Error),
    #[error("the TLS handshake failed: {0}")]
    Handshake(io::Error),
    #[error("HTTP error: {0}")]
    Http(#[from] hyper::Error),
    #[error("timed out while waiting for {0}")]
    Slow(&'static str),
}

/// Becomes true when the process is to stop. Each connection holds it until it ends.
type Stopping = watch::Receiver<bool>;

/// Waits for `work`, but returns `None` if the process is to stop. This is only used before the
/// first request, so no request is lost.
async fn unless_stopping<T>(stopping: &mut Stopping, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        done = work => Some(done),
        _ = stopping.wait_for(|stop| *stop) => None,
    }
}

impl Port {
    /// Serves a socket of the plain port.
    pub(super) async fn plain(
        self,
        stream: TcpStream,
        exchange: Exchange,
        stopping: Stopping,
    ) -> Result<(), Ended> {
        self.speak(stream, exchange, request::Port::Plain, None, stopping)
            .await
    }

    /// Serves a socket of the HTTPS port.
    pub(super) async fn secure(
        self,
        tls: &crate::tls::Tls,
        stream: TcpStream,
        exchange: Exchange,
        mut stopping: Stopping,
    ) -> Result<(), Ended> {
        let first = unless_stopping(&mut stopping, self.first_byte(&stream)).await;
        match first.transpose()?.flatten() {
            None => return Ok(()),
            Some(TLS_HANDSHAKE) => {}
            Some(_) => {
                tracing::warn!("a client sent plain HTTP to a port that expects HTTPS");
                let (port, agreed) = (request::Port::PlainOnHttps, Some(Spoken::Http1));
                return self.speak(stream, exchange, port, agreed, stopping).await;
            }
        }
        let patience = Duration::from_secs(limits::TLS_HANDSHAKE_TIMEOUT_SECS);
        let stream = BufReader::with_capacity(self.buffers.tls_received, stream);
        let handshake = self.within(patience, "the TLS handshake", tls.accept(stream));
        let Some(secured) = unless_stopping(&mut stopping, handshake).await else {
            return Ok(());
        };
        let mut secured = secured?.map_err(Ended::Handshake)?;
        let (_, session) = secured.stream.get_mut();
        session.set_buffer_limit(Some(self.buffers.tls));
        let agreed = secured.is_h2.then_some(Spoken::Http2);
        let port = request::Port::Secure(secured.version, secured.cipher);
        self.speak(secured.stream, exchange, port, agreed, stopping)
            .await
    }

    /// Returns the first byte without removing it from the socket, or `None` if the client
    /// disconnected without sending any.
    async fn first_byte(&self, stream: &TcpStream) -> Result<Option<u8>, Ended> {
        let mut first = [0];
        let patience = Duration::from_secs(limits::IDLE_TIMEOUT_SECS);
        let peeked = self.within(patience, "the first byte", stream.peek(&mut first));
        let length = peeked.await??;
        Ok(first.first().copied().filter(|_| length > 0))
    }

    async fn within<T>(
        &self,
        patience: Duration,
        what: &'static str,
        work: impl Future<Output = T>,
    ) -> Result<T, Ended> {
        tokio::select! {
            done = work => Ok(done),
            () = self.gateway.inner.clock.sleep(patience) => Err(Ended::Slow(what)),
        }
    }

    /// Serves HTTP with the protocol from the TLS handshake, or with the one that the first
    /// bytes show.
    async fn speak<S>(
        self,
        socket: S,
        exchange: Exchange,
        port: request::Port,
        agreed: Option<Spoken>,
        mut stopping: Stopping,
    ) -> Result<(), Ended>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let mut socket = Connection::new(socket, exchange.clone());
        let spoken = match agreed {
            Some(agreed) => Some(agreed),
            None => unless_stopping(&mut stopping, socket.sniff())
                .await
                .transpose()?,
        };
        let handler = Handler {
            gateway: self.gateway.clone(),
            exchange,
            port,
            peer: self.peer,
            admission: self.admission,
            responses: Arc::clone(&self.responses),
            places: Arc::clone(&self.streams),
            console: self.console.clone(),
            spelling: Arc::clone(&self.spelling),
        };
        match spoken {
            None | Some(Spoken::Nothing) => Ok(()),
            Some(Spoken::Tls) => {
                tracing::warn!("a client sent a TLS handshake to a port that expects plain HTTP");
                Ok(())
            }
            Some(Spoken::Http1) => http1(socket, handler, self.buffers, stopping).await,
            Some(Spoken::Http2) => http2(socket, handler, self.buffers, stopping).await,
        }
    }
}

async fn http1<S>(
    socket: Connection<S>,
    handler: Handler,
    buffers: BufferSizes,
    stopping: Stopping,
) -> Result<(), Ended>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let exchange = handler.exchange.clone();
    exchange.http1();
    let handler = Arc::new(handler);
    let service = service_fn(move |request| {
        let answer = Arc::clone(&handler).answer(request);
        answer.map(Ok::<_, Infallible>)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        // `Connection` has its own timeouts, which distinguish a slow head from an idle connection.
        .header_read_timeout(None::<Duration>)
        .max_buf_size(buffers.http1)
        .max_header_size(HEAD_LEN_MAX)
        .serve_connection(TokioIo::new(socket), service)
        .with_upgrades();
    // The process waits for the end of the connection, and not only for the end of HTTP.
    let open = stopping.clone();
    drive(connection, stopping, std::future::pending()).await?;
    let successor = exchange.takeover().and_then(|takeover| takeover.take());
    if let Some(successor) = successor {
        successor.await;
    }
    drop(open);
    Ok(())
}

async fn http2<S>(
    socket: Connection<S>,
    handler: Handler,
    buffers: BufferSizes,
    stopping: Stopping,
) -> Result<(), Ended>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let exchange = handler.exchange.clone();
    exchange.http2();
    let streams = Streams::new(Arc::clone(&handler.gateway.inner.clock));
    let called = streams.clone();
    let handler = Arc::new(handler);
    let service = service_fn(move |request| {
        let answer = Arc::clone(&handler).answer_stream(request, called.call());
        answer.map(Ok::<_, Infallible>)
    });
    let connection = http2::builder(streams, buffers.stream_window)
        .serve_connection(TokioIo::new(socket), service);
    drive(connection, stopping, exchange.idle()).await
}

/// A connection of hyper.
trait Drain: Future<Output = hyper::Result<()>> {
    /// Stops accepting requests, and ends the connection after those in progress.
    fn drain(self: Pin<&mut Self>);
}

impl<I, S> Drain for http1::UpgradeableConnection<I, S>
where
    Self: Future<Output = hyper::Result<()>>,
    I: hyper::rt::Read + hyper::rt::Write + Unpin,
    S: hyper::service::HttpService<hyper::body::Incoming>,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    S::ResBody: http_body::Body<Error: Into<Box<dyn std::error::Error + Send + Sync>>> + 'static,
{
    fn drain(self: Pin<&mut Self>) {
        self.graceful_shutdown();
    }
}

impl<I, S, E> Drain for hyper::server::conn::http2::Connection<I, S, E>
where
    Self: Future<Output = hyper::Result<()>>,
    I: hyper::rt::Read + hyper::rt::Write + Unpin,
    S: hyper::service::HttpService<hyper::body::Incoming>,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    S::ResBody: http_body::Body<Error: Into<Box<dyn std::error::Error + Send + Sync>>> + 'static,
    E: hyper::rt::bounds::Http2ServerConnExec<S::Future, S::ResBody>,
{
    fn drain(self: Pin<&mut Self>) {
        self.graceful_shutdown();
    }
}

/// Runs a connection to its end. It is drained when the process is to stop or when `idle`
/// completes.
async fn drive(
    connection: impl Drain,
    mut stopping: Stopping,
    idle: impl Future<Output = ()>,
) -> Result<(), Ended> {
    let mut connection = pin!(connection);
    tokio::select! {
        biased;
        ended = &mut connection => return Ok(ended?),
        _ = raised(&mut stopping) => {}
        () = idle => {}
    }
    connection.as_mut().drain();
    Ok(connection.await?)
}

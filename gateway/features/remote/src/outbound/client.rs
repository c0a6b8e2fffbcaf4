//! The HTTP client for all other servers. `hyper-util` keeps its connections and sends the requests.
//!
//! Its `HttpConnector` is not used: it does not show an address in a URL to the resolver, which checks addresses, and it
//! waits for a silent address if the next one has the same family.

use std::error::Error;
use std::io::{self, IoSlice};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use cairn_rpc::sockets;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use futures_util::future::BoxFuture;
use http::header::{CACHE_CONTROL, HeaderValue, PROXY_AUTHORIZATION};
use http::{Extensions, Request, Response, StatusCode, Uri};
use http_body::Body;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::legacy::{self, Client};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::TcpStream;

use super::OutboundError;
use super::proxy::{self, OutboundProxy};
use crate::trust::TrustedCertificates;
use crate::tuning;

/// Where a server is.
#[derive(Debug)]
pub(crate) struct HttpServer {
    /// A name, or an address without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// `None` means plain HTTP.
    pub(crate) tls: Option<TrustedCertificates>,
}

/// A client of one server. The URI of a request has only the path and the query.
pub(crate) struct HttpClient<B = Full<Bytes>> {
    connector: Connector,
    pool: Box<Client<Connector, B>>,
}

impl<B> std::fmt::Debug for HttpClient<B> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.connector.server)
    }
}

impl<B> HttpClient<B>
where
    B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static,
{
    /// Creates a client that connects only to addresses that `may_reach` accepts.
    pub(crate) fn new(
        server: HttpServer,
        may_reach: impl Fn(IpAddr) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self::with_connector(Connector {
            needs_tunnel: server.tls.is_some(),
            server: Arc::new(server),
            may_reach: Arc::new(may_reach),
            proxy: OutboundProxy::installed(),
        })
    }

    /// Prepares the client for WebSockets, which pass a proxy only in a tunnel.
    pub(crate) fn for_upgrades(self) -> Self {
        Self::with_connector(Connector {
            needs_tunnel: true,
            ..self.connector
        })
    }

    fn with_connector(connector: Connector) -> Self {
        Self {
            pool: Self::pool(&connector),
            connector,
        }
    }

    #[cfg(test)]
    pub(crate) fn server(&self) -> &HttpServer {
        &self.connector.server
    }

    fn pool(connector: &Connector) -> Box<Client<Connector, B>> {
        let pool = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(tuning::IDLE_FOR)
            .pool_max_idle_per_host(tuning::IDLE_CONNECTIONS)
            .build(connector.clone());
        Box::new(pool)
    }

    /// Sends a request at most once. Returns why there is no response, if there is none.
    pub(crate) async fn send(
        &self,
        request: Request<B>,
    ) -> Result<Response<Incoming>, OutboundError> {
        let sending = self.pool.request(self.addressed(request)?);
        outcome(sending.await)
    }

    /// Sends a request that may arrive twice. If it fails on a connection that was kept, which the server may just have
    /// closed, it is sent again on a new one.
    pub(crate) async fn send_repeatable(
        &self,
        request: impl Fn() -> Result<Request<B>, String>,
    ) -> Result<Response<Incoming>, OutboundError> {
        let sending = self.pool.request(self.addressed(request()?)?);
        let sent = sending.await;
        if !sent.as_ref().is_err_and(was_on_kept_connection) {
            return outcome(sent);
        }
        let sending = Self::pool(&self.connector).request(self.addressed(request()?)?);
        outcome(sending.await)
    }

    fn addressed(&self, mut request: Request<B>) -> Result<Request<B>, String> {
        let HttpServer { host, port, tls } = self.connector.server.as_ref();
        let path = request.uri().path_and_query();
        let uri = Uri::builder()
            .scheme(if tls.is_some() { "https" } else { "http" })
            .authority(super::authority(host, *port, tls.is_some()))
            .path_and_query(path.map_or("/", |path| path.as_str()));
        *request.uri_mut() = uri.build().map_err(|_| "its address is not valid")?;
        if let Route::Forwarded(proxy) = self.connector.route(request.uri()) {
            if let Some(credentials) = proxy.basic_auth() {
                request
                    .headers_mut()
                    .insert(PROXY_AUTHORIZATION, credentials.clone());
            }
            // An import must not copy a cached object. In a PUT, this header would become part of the object.
            if request.method().is_safe() {
                let fresh = HeaderValue::from_static("no-cache, no-store, no-transform");
                request.headers_mut().entry(CACHE_CONTROL).or_insert(fresh);
            }
        }
        Ok(request)
    }
}

/// Whether a connection has brought a response.
#[derive(Clone, Default)]
struct HasAnswered(Arc<AtomicBool>);

fn outcome(
    sent: Result<Response<Incoming>, legacy::Error>,
) -> Result<Response<Incoming>, OutboundError> {
    let response = sent.map_err(|error| {
        let why = error.source().unwrap_or(&error);
        match why.downcast_ref::<OutboundError>() {
            Some(of_connector) => of_connector.clone(),
            None if error.is_connect() => why.to_string().into(),
            None => format!("HTTP failed: {why}").into(),
        }
    })?;
    if response.status() == StatusCode::PROXY_AUTHENTICATION_REQUIRED {
        return Err("the proxy requires a valid user and password"
            .to_owned()
            .into());
    }
    if let Some(HasAnswered(mark)) = response.extensions().get() {
        mark.store(true, Ordering::Relaxed);
    }
    Ok(response)
}

fn was_on_kept_connection(error: &legacy::Error) -> bool {
    let mut extras = Extensions::new();
    if let Some(connection) = error.connect_info() {
        connection.get_extras(&mut extras);
    }
    let mark = extras.get::<HasAnswered>();
    mark.is_some_and(|mark| mark.0.load(Ordering::Relaxed))
}

#[derive(Clone)]
struct Connector {
    server: Arc<HttpServer>,
    may_reach: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    proxy: Option<OutboundProxy>,
    /// Whether a proxy cannot forward the requests one by one.
    needs_tunnel: bool,
}

/// The way to a server. It does not depend on DNS, so all connections and requests of a client agree on it.
enum Route {
    /// To an address that this process has checked, directly or through a tunnel.
    Checked,
    /// Through a tunnel to the host's name.
    Tunneled(Intercept),
    /// As ordinary proxy requests.
    Forwarded(Intercept),
}

impl Connector {
    fn route(&self, uri: &Uri) -> Route {
        let proxy = self.proxy.as_ref();
        match proxy.and_then(|proxy| proxy.by_name(uri, self.may_reach.as_ref())) {
            None => Route::Checked,
            Some(proxy) if self.needs_tunnel => Route::Tunneled(proxy),
            Some(proxy) => Route::Forwarded(proxy),
        }
    }

    async fn open(self, uri: Uri) -> Result<Socket, OutboundError> {
        let HttpServer { host, port, tls } = self.server.as_ref();
        let route = self.route(&uri);
        let is_forwarded = matches!(route, Route::Forwarded(_));
        let socket = match route {
            Route::Checked => self.connect_checked(&uri).await?,
            Route::Tunneled(proxy) => {
                let target = format!("{}:{port}", uri.host().unwrap_or_default());
                proxy::tunnel(proxy, target).await?
            }
            Route::Forwarded(proxy) => proxy::open(&proxy).await?,
        };
        let stream: Pin<Box<dyn Stream>> = match tls {
            Some(trusted) => Box::pin(TokioIo::new(super::secure(host, trusted, socket).await?)),
            None => Box::pin(TokioIo::new(socket)),
        };
        Ok(Socket {
            stream,
            is_forwarded,
        })
    }

    async fn connect_checked(&self, uri: &Uri) -> Result<TcpStream, OutboundError> {
        let HttpServer { host, port, .. } = self.server.as_ref();
        let allowed = super::find(host, *port, |address| (self.may_reach)(address)).await?;
        let connect = |address| {
            let proxy = self.proxy.as_ref();
            let proxy = proxy.and_then(|proxy| proxy.towards(uri, address));
            async move {
                match proxy {
                    Some(proxy) => proxy::tunnel(proxy, address.to_string()).await,
                    None => super::connect_to(address).await,
                }
            }
        };
        Ok(sockets::connect_any(allowed, &RealClock::new(), connect).await?)
    }
}

impl tower::Service<Uri> for Connector {
    type Response = Socket;
    type Error = OutboundError;
    type Future = BoxFuture<'static, Result<Socket, OutboundError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), OutboundError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let opening = self.clone().open(uri);
        // The pool goes on with an attempt whose request has got another connection, so the caller's limit is not enough.
        let patience = RealClock::new().sleep(tuning::CONNECT_PATIENCE);
        Box::pin(async move {
            tokio::select! {
                opened = opening => opened,
                () = patience => Err("it does not answer".to_owned().into()),
            }
        })
    }
}

trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

/// A connection with or without TLS.
struct Socket {
    stream: Pin<Box<dyn Stream>>,
    /// Whether the peer is a proxy, which needs the whole URL in each request.
    is_forwarded: bool,
}

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new()
            .proxy(self.is_forwarded)
            .extra(HasAnswered::default())
    }
}

impl Read for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_read(context, buffer)
    }
}

impl Write for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream.as_mut().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream.as_mut().poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Answers the first request, and closes the connection when the second one has arrived.
    async fn answer_once(mut socket: TcpStream) -> io::Result<()> {
        for answer in ["HTTP/1.1 204 No Content\r\n\r\n", ""] {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(socket.read_u8().await?);
            }
            socket.write_all(answer.as_bytes()).await?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn only_a_repeatable_request_is_sent_again_when_a_kept_connection_ends() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = HttpServer {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().unwrap().port(),
            tls: None,
        };
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(answer_once(socket));
            }
        });
        let client: HttpClient = HttpClient::new(server, |_| true);
        for _ in 0..6 {
            let sent = client.send_repeatable(|| Ok(Request::default())).await;
            assert_eq!(sent.unwrap().status(), 204);
        }
        let mut failures = 0;
        for _ in 0..6 {
            failures += usize::from(client.send(Request::default()).await.is_err());
        }
        assert!(failures > 0);
    }

    #[tokio::test]
    async fn a_refused_address_keeps_its_kind_through_the_pool() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = HttpServer {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().unwrap().port(),
            tls: None,
        };
        let client: HttpClient = HttpClient::new(server, |_| false);
        let refused = client.send(Request::default()).await.unwrap_err();
        assert_eq!(refused, OutboundError::OutOfReach);
    }

    /// Returns the first request that a proxy gets when names are left to it.
    async fn seen_by_proxy(method: &str, client: HttpClient) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://me:a%40b@{}", listener.local_addr().unwrap());
        let proxy = OutboundProxy::parse(&url, |_| Ok(None)).unwrap();
        let proxy = Some(proxy.with_mode(proxy::ProxyMode::Name));
        let client: HttpClient = HttpClient::with_connector(Connector {
            proxy,
            ..client.connector
        });
        let refuse = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            socket.write_all(b"HTTP/1.1 407 No\r\n\r\n").await.unwrap();
            head
        });
        let request = Request::builder()
            .method(method)
            .uri("/a?b")
            .body(Full::default());
        let why = client.send(request.unwrap()).await.unwrap_err();
        assert!(why.to_string().starts_with("the proxy"), "{why}");
        refuse.await.unwrap()
    }

    #[tokio::test]
    async fn a_proxy_that_gets_names_forwards_plain_http_and_tunnels_the_rest() {
        let client = |tls| -> HttpClient {
            let (host, port) = ("store.test".to_owned(), 9000);
            HttpClient::new(HttpServer { host, port, tls }, |_| true)
        };
        for (method, client, start) in [
            ("GET", client(None), "GET http://store.test:9000/a?b "),
            ("PUT", client(None), "PUT http://store.test:9000/a?b "),
            (
                "GET",
                client(None).for_upgrades(),
                "CONNECT store.test:9000 ",
            ),
            (
                "GET",
                client(Some(TrustedCertificates::Any)),
                "CONNECT store.test:9000 ",
            ),
        ] {
            let head = seen_by_proxy(method, client).await;
            assert!(
                head.starts_with(start) && head.contains("Basic bWU6YUBi"),
                "{head}"
            );
            assert_eq!(
                head.contains("no-cache"),
                start.starts_with("GET"),
                "{head}"
            );
        }
    }
}

//! Handles a request, from its parsed head to the last byte of the response.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use cairn_admin::Console;
use cairn_api::status::PLAIN_HTTP_REFUSED;
use cairn_data::response_memory::{ResponsePool, ResponseShare};
use cairn_requests::Client;
use cairn_s3::{Code, S3Error};
use cairn_world::Clock;
use http::header::{CONNECTION, HeaderMap, HeaderValue, TRANSFER_ENCODING, UPGRADE};
use http::{Method, Request, Response, StatusCode};
use http_body::{Body as _, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connection::Exchange;
use super::expectation::{self, Received};
use super::framing::FramingError;
use super::http1_body::Watched;
use super::http2::Pace;
use super::places::Admission;
use super::proxies;
use super::spelling::Spelling;
use super::unread::LingeringBody;
use crate::gateway::Gateway;
use crate::websocket::Takeover;
use crate::{app, tuning};

/// How the client reached the gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    Plain,
    /// HTTPS, with the version of TLS and the name of the cipher.
    Secure(Option<&'static str>, Option<&'static str>),
    /// Plain HTTP on the HTTPS port.
    PlainOnHttps,
}

/// Handles the requests of a connection, which share it.
#[derive(Debug)]
pub(super) struct Handler {
    pub(super) gateway: Gateway,
    pub(super) exchange: Exchange,
    pub(super) port: Port,
    /// The address of the other end of the connection.
    pub(super) peer: Option<IpAddr>,
    pub(super) admission: Admission,
    /// Limits the memory of responses on all connections.
    pub(super) responses: Arc<ResponsePool>,
    /// Limits the number of HTTP/2 requests on all connections.
    pub(super) places: Arc<Semaphore>,
    /// The web console, which answers instead of the gateway on its own port.
    pub(super) console: Option<Arc<Console>>,
    /// The spelling of header names in HTTP/1 responses.
    pub(super) spelling: Arc<Spelling>,
}

impl Handler {
    /// Handles a request over HTTP/1.
    ///
    /// The request begins with this call. hyper reads from the socket again before it polls the future, and that read would
    /// otherwise start a timer for the head.
    pub(super) fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Answer>> + Send + use<> {
        let error = self.exchange.begin();
        Ending::new(self).answer(request, error)
    }

    /// Handles a request over HTTP/2.
    pub(super) async fn answer_stream(
        self: Arc<Self>,
        request: Request<Incoming>,
        pace: Pace,
    ) -> Response<Answer> {
        self.exchange.begin();
        let ending = Ending::new(Arc::clone(&self));
        let request =
            request.map(|body| LingeringBody::new(body, Arc::clone(&self.gateway.inner.clock)));
        let place = Arc::clone(&self.places).try_acquire_owned();
        let (response, place) = match place {
            Ok(place) => (
                self.respond(request, &ending.memory).await,
                Some(Arc::new(place)),
            ),
            Err(_) => {
                let refused = S3Error::new(Code::SlowDown);
                (app::refuse(&self.gateway.inner, &request, &refused), None)
            }
        };
        let stream = Stream {
            pace,
            clock: Arc::clone(&self.gateway.inner.clock),
            place,
            rest: Bytes::new(),
            is_last: false,
            trailers: None,
        };
        response.map(|body| Answer {
            body,
            ending,
            stream: Some(Box::new(stream)),
        })
    }

    /// Handles a request after which the connection may be reused.
    async fn respond_in_turn(
        &self,
        request: Request<Incoming>,
        memory: &Arc<ResponseShare>,
    ) -> Response<Body> {
        let is_expectant = expectation::is_stated(&request);
        if !is_expectant && !request.headers().contains_key(TRANSFER_ENCODING) {
            return self.respond(request, memory).await;
        }
        let received = Received::default();
        let request = request.map(|body| Watched {
            body,
            exchange: self.exchange.clone(),
            received: received.clone(),
        });
        let response = self.respond(request, memory).await;
        if !is_expectant || received.any() {
            response
        } else {
            closing(response)
        }
    }

    async fn respond<B>(
        &self,
        mut request: Request<B>,
        memory: &Arc<ResponseShare>,
    ) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let is_health_check = app::ABOUT_THE_SERVER.contains(&request.uri().path());
        if self.admission == Admission::HealthChecksOnly && !is_health_check {
            return app::refuse(&self.gateway.inner, &request, &S3Error::new(Code::SlowDown));
        }
        // The response to a write must arrive, because the write has happened.
        if request.method() == Method::GET && !is_health_check {
            memory.allow_refusal();
        }
        let client = self.client(request.headers());
        request.extensions_mut().insert(client);
        match &self.console {
            None => memory.follow(self.gateway.respond(request)).await,
            // Boxed, so that other requests reserve no memory for it.
            Some(console) => {
                let request = request.map(Body::new);
                memory
                    .follow(Box::pin(self.gateway.answer_console(console, request)))
                    .await
            }
        }
    }

    /// Returns the client of a request with these headers. Only a trusted proxy can name another one than
    /// the other end of the connection.
    fn client(&self, headers: &HeaderMap) -> Client {
        let (is_secure, tls_version, cipher) = match self.port {
            Port::Secure(version, cipher) => (true, version, cipher),
            Port::Plain | Port::PlainOnHttps => (false, None, None),
        };
        let peer = Client {
            address: self.peer,
            is_secure,
            tls_version,
            cipher,
        };
        let trusted = &self.gateway.inner.settings.trusted_proxies;
        if trusted.is_empty() {
            peer
        } else {
            proxies::client(peer, trusted, headers)
        }
    }

    /// Refuses a request after which the connection must be closed.
    fn close(&self, request: &Request<Incoming>, message: &'static str) -> Response<Body> {
        let refused = S3Error::because(Code::BadRequest, message);
        closing(app::refuse(&self.gateway.inner, request, &refused))
    }
}

/// Marks a response as the last one on its connection.
fn closing(mut response: Response<Body>) -> Response<Body> {
    let close = HeaderValue::from_static("close");
    response.headers_mut().insert(CONNECTION, close);
    response
}

/// Returns whether the request target is something other than a path, as in a CONNECT request,
/// which is not supported.
fn is_no_path<B>(request: &Request<B>) -> bool {
    let path = request.uri().path();
    let is_star = request.method() == Method::OPTIONS && path == "*";
    !path.starts_with('/') && !is_star
}

/// Notifies the connection, when it is dropped, that a response has been sent or abandoned.
#[derive(Debug)]
struct Ending {
    handler: Arc<Handler>,
    memory: Arc<ResponseShare>,
}

impl Ending {
    fn new(handler: Arc<Handler>) -> Self {
        let memory = ResponseShare::new(&handler.responses);
        Self { handler, memory }
    }

    /// Returns the next frame of a body, with its memory.
    fn poll_frame(
        &self,
        body: &mut Body,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = self
            .memory
            .follow_poll(|| Pin::new(body).poll_frame(context));
        polled.map_ok(|frame| frame.map_data(|data| self.memory.send(data)))
    }

    /// Handles a request over HTTP/1 that has begun, with the error in its framing.
    async fn answer(
        self,
        mut request: Request<Incoming>,
        error: Option<FramingError>,
    ) -> Response<Answer> {
        let handler = &*self.handler;
        let is_upgrade = request.headers().contains_key(UPGRADE);
        let takeover = is_upgrade.then(Takeover::default);
        if let Some(takeover) = &takeover {
            request.extensions_mut().insert(takeover.clone());
        }
        let mut response = match error {
            Some(error) => handler.close(&request, error.message()),
            None if is_no_path(&request) => {
                handler.close(&request, "The request target must be a path.")
            }
            None if handler.port == Port::PlainOnHttps => {
                handler.close(&request, PLAIN_HTTP_REFUSED)
            }
            None => {
                let is_chunked = request.headers().contains_key(TRANSFER_ENCODING);
                let response = handler.respond_in_turn(request, &self.memory).await;
                // hyper closes the connection if the rest of the body is still to come, or if more
                // than one chunk has not been read. It does not announce this to the client, so the
                // response has to.
                let is_read = !is_chunked || response.status().is_success();
                if handler.exchange.is_sent() && is_read {
                    response
                } else {
                    closing(response)
                }
            }
        };
        if response.status() == StatusCode::SWITCHING_PROTOCOLS
            && let Some(takeover) = takeover
        {
            handler.exchange.hand_over(takeover);
        } else if handler.gateway.inner.is_stopping.load(Ordering::Relaxed)
            || handler.admission == Admission::HealthChecksOnly
        {
            // A TCP load balancer redirects only new connections. A client that kept this connection would lose the
            // request that it sends just as the server closes the socket.
            response = closing(response);
        }
        handler.spelling.apply(&mut response);
        response.map(|body| Answer {
            body,
            ending: self,
            stream: None,
        })
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        self.handler.exchange.end();
    }
}

/// The body of a response.
#[derive(Debug)]
pub(super) struct Answer {
    body: Body,
    ending: Ending,
    /// Boxed, because hyper moves the body of every response several times.
    stream: Option<Box<Stream>>,
}

/// The additional state of a response over HTTP/2.
#[derive(Debug)]
struct Stream {
    pace: Pace,
    clock: Arc<dyn Clock>,
    place: Option<Arc<OwnedSemaphorePermit>>,
    /// The rest of the last frame of the body.
    rest: Bytes,
    /// Whether the body has no more frames.
    is_last: bool,
    /// The trailers end the stream, so they wait until all pieces have been sent.
    trailers: Option<Box<HeaderMap>>,
}

impl Stream {
    /// Returns the next piece of the current frame. The piece holds the place of the request until
    /// it has been sent.
    fn piece(&mut self) -> Bytes {
        let length = self.rest.len().min(tuning::STREAM_PIECE_LEN);
        let bytes = self.rest.split_to(length);
        self.pace.gave(length, self.clock.monotonic());
        Bytes::from_owner(Piece {
            bytes,
            pace: self.pace.clone(),
            _place: self.place.clone(),
        })
    }
}

/// Data that is being sent, with the place of its request.
struct Piece {
    bytes: Bytes,
    pace: Pace,
    _place: Option<Arc<OwnedSemaphorePermit>>,
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.pace.sent();
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl http_body::Body for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = &mut *self;
        let Some(stream) = &mut this.stream else {
            return this.ending.poll_frame(&mut this.body, context);
        };
        if stream.rest.is_empty() && !stream.is_last {
            stream.pace.asked();
            match ready!(this.ending.poll_frame(&mut this.body, context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => stream.rest = data,
                    Err(frame) => {
                        stream.trailers = frame.into_trailers().ok().map(Box::new);
                        stream.is_last = true;
                    }
                },
                None => stream.is_last = true,
                failed => return Poll::Ready(failed),
            }
        }
        if stream.is_last {
            let now = stream.clock.monotonic();
            ready!(stream.pace.poll_sent(now, context));
            return Poll::Ready(
                stream
                    .trailers
                    .take()
                    .map(|last| Ok(Frame::trailers(*last))),
            );
        }
        Poll::Ready(Some(Ok(Frame::data(stream.piece()))))
    }

    fn is_end_stream(&self) -> bool {
        let is_sent = |stream: &Stream| {
            stream.rest.is_empty() && stream.trailers.is_none() && stream.pace.is_sent()
        };
        self.stream.as_deref().is_none_or(is_sent) && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let mut hint = self.body.size_hint();
        let rest = self.stream.as_ref().map_or(0, |stream| stream.rest.len()) as u64;
        if let Some(upper) = hint.upper() {
            hint.set_upper(upper.saturating_add(rest));
        }
        hint.set_lower(hint.lower().saturating_add(rest));
        hint
    }
}

//! Sends plain HTTP requests to a proxy, with the whole URL in their first line. ureq cannot write that form, so hyper does.

use std::convert::Infallible;
use std::io::{self, Read};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_transfer::REQUESTS_MAX;
use cairn_world::lock;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use ureq::http::{self, HeaderValue, Method, header};

use crate::Fatal;

/// A body is sent in pieces of this length. Each piece that leaves shows that the connection is not idle.
const PIECE_LEN: usize = 64 << 10;

type RequestBody = UnsyncBoxBody<Bytes, Infallible>;
type Connection = SendRequest<RequestBody>;

/// What the client shares with the bodies of its responses.
struct Shared {
    idle: Mutex<Vec<Connection>>,
    silence: Duration,
    runtime: Runtime,
}

/// A blocking client for one proxy. It must not be called from asynchronous code.
pub(crate) struct ForwardingClient {
    host: String,
    port: u16,
    authorization: Option<HeaderValue>,
    shared: Arc<Shared>,
}

fn timed_out() -> io::Error {
    io::ErrorKind::TimedOut.into()
}

impl ForwardingClient {
    /// A request fails if its connection is idle for the time `silence`.
    pub(crate) fn new(proxy: &ureq::Proxy, silence: Duration) -> Result<Self, Fatal> {
        let authorization = proxy.username().map(|user| {
            let both = format!("{user}:{}", proxy.password().unwrap_or_default());
            HeaderValue::try_from(format!("Basic {}", STANDARD.encode(both)))
        });
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        Ok(Self {
            host: proxy.host().trim_matches(['[', ']']).to_owned(),
            port: proxy.port(),
            authorization: authorization
                .transpose()
                .map_err(|error| Fatal::new("the proxy", error))?,
            shared: Arc::new(Shared {
                idle: Mutex::default(),
                silence,
                runtime: runtime.map_err(|error| Fatal::new("runtime", error))?,
            }),
        })
    }

    /// Sends a request. `patience` limits the time until the head of the response has arrived.
    pub(crate) fn send(
        &self,
        request: http::Request<&[u8]>,
        patience: Option<Duration>,
    ) -> io::Result<http::Response<ureq::Body>> {
        let has_moved = Arc::new(AtomicBool::new(false));
        let request = self.prepared(request, Arc::clone(&has_moved))?;
        let exchange = async {
            let mut connection = self.connection().await?;
            let mut response = pin!(connection.send_request(request));
            loop {
                match timeout(self.shared.silence, &mut response).await {
                    Ok(response) => return Ok((response.map_err(io::Error::other)?, connection)),
                    Err(_) if has_moved.swap(false, Ordering::Relaxed) => {}
                    Err(_) => return Err(timed_out()),
                }
            }
        };
        let (response, connection) = self.shared.runtime.block_on(async {
            match patience {
                Some(patience) => timeout(patience, exchange).await.map_err(|_| timed_out())?,
                None => exchange.await,
            }
        })?;
        Ok(response.map(|body| {
            ureq::Body::builder().reader(ResponseBody {
                body,
                unread: Bytes::new(),
                connection: Some(connection),
                shared: Arc::clone(&self.shared),
            })
        }))
    }

    fn prepared(
        &self,
        request: http::Request<&[u8]>,
        has_moved: Arc<AtomicBool>,
    ) -> io::Result<http::Request<RequestBody>> {
        let (mut head, body) = request.into_parts();
        if let Some(authority) = head.uri.authority() {
            let host = HeaderValue::try_from(authority.as_str()).map_err(io::Error::other)?;
            head.headers.insert(header::HOST, host);
        }
        if let Some(authorization) = &self.authorization {
            head.headers
                .insert(header::PROXY_AUTHORIZATION, authorization.clone());
        }
        if !matches!(head.method, Method::GET | Method::HEAD) {
            head.headers
                .insert(header::CONTENT_LENGTH, body.len().into());
        }
        let pieces: Vec<Bytes> = body.chunks(PIECE_LEN).map(Bytes::copy_from_slice).collect();
        let frames = pieces.into_iter().map(move |piece| {
            has_moved.store(true, Ordering::Relaxed);
            Ok::<_, Infallible>(Frame::data(piece))
        });
        let body = StreamBody::new(futures_util::stream::iter(frames));
        Ok(http::Request::from_parts(head, body.boxed_unsync()))
    }

    /// Returns an idle connection that is still open, or a new connection.
    async fn connection(&self) -> io::Result<Connection> {
        let silence = self.shared.silence;
        loop {
            let idle = lock(&self.shared.idle).pop();
            let Some(mut idle) = idle else { break };
            if matches!(timeout(silence, idle.ready()).await, Ok(Ok(()))) {
                return Ok(idle);
            }
        }
        let socket = timeout(silence, TcpStream::connect((self.host.as_str(), self.port)));
        let socket = socket.await.map_err(|_| timed_out())??;
        socket.set_nodelay(true)?;
        let opened = http1::handshake(TokioIo::new(socket)).await;
        let (connection, driver) = opened.map_err(io::Error::other)?;
        // An error of the connection also reaches its request, and the task ends with the connection.
        drop(tokio::spawn(driver));
        Ok(connection)
    }
}

struct ResponseBody {
    body: Incoming,
    unread: Bytes,
    /// The connection can carry another request once the body has ended.
    connection: Option<Connection>,
    shared: Arc<Shared>,
}

impl Read for ResponseBody {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            let (shared, body) = (&self.shared, &mut self.body);
            let frame = shared
                .runtime
                .block_on(async { timeout(shared.silence, body.frame()).await });
            let Some(frame) = frame.map_err(|_| timed_out())? else {
                let mut idle = lock(&shared.idle);
                if idle.len() < REQUESTS_MAX {
                    idle.extend(self.connection.take());
                }
                return Ok(0);
            };
            self.unread = frame
                .map_err(io::Error::other)?
                .into_data()
                .unwrap_or_default();
        }
        let piece = self.unread.split_to(buffer.len().min(self.unread.len()));
        piece.as_ref().read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;

    /// Long enough for any machine, so that only a hang reaches it.
    const HANG_LIMIT: Duration = Duration::from_secs(120);

    fn client(listener: &TcpListener, silence: Duration) -> ForwardingClient {
        let url = format!("http://me:a%40b@{}", listener.local_addr().unwrap());
        ForwardingClient::new(&ureq::Proxy::new(&url).unwrap(), silence).unwrap()
    }

    fn put(body: &[u8]) -> http::Request<&[u8]> {
        let request = http::Request::put("http://store.test:9000/b/k?x=1");
        request.body(body).unwrap()
    }

    #[test]
    fn requests_carry_the_whole_url_and_share_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = client(&listener, HANG_LIMIT);
        let content = vec![7; 3 * PIECE_LEN + 1];
        let length = content.len();
        let proxy = std::thread::spawn(move || {
            let mut socket = BufReader::new(listener.accept().unwrap().0);
            let answers = [
                "content-length: 2\r\n\r\nok",
                "content-length: 9\r\n\r\ncut",
            ];
            answers.map(|answer| {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    assert_ne!(socket.read_line(&mut head).unwrap(), 0);
                }
                socket.read_exact(&mut vec![0; length]).unwrap();
                write!(socket.get_mut(), "HTTP/1.1 200 OK\r\n{answer}").unwrap();
                head
            })
        });
        let text = || {
            client
                .send(put(&content), None)
                .unwrap()
                .body_mut()
                .read_to_string()
        };
        assert_eq!(text().unwrap(), "ok");
        assert!(text().is_err(), "a body that was cut short");
        for head in proxy.join().unwrap() {
            assert!(
                head.starts_with("PUT http://store.test:9000/b/k?x=1 HTTP/1.1\r\n"),
                "{head}"
            );
            assert!(
                head.contains("\r\nproxy-authorization: Basic bWU6YUBi\r\n"),
                "{head}"
            );
            assert!(head.contains("\r\nhost: store.test:9000\r\n"), "{head}");
        }
    }

    #[test]
    fn a_proxy_that_never_responds_is_given_up() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = client(&listener, Duration::from_millis(20));
        let error = client.send(put(b"x"), None).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}

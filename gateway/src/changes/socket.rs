//! Changes over a WebSocket (RFC 6455): a text message for each line.
//!
//! The client only has to answer pings, which all libraries do by themselves.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_requests::json::JsonError;
use cairn_s3::Code;
use futures_util::{SinkExt as _, StreamExt as _};
use http::header::{
    CONNECTION, HeaderName, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{HeaderMap, Request, Response, StatusCode};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::Error;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Message, Role, WebSocketConfig};

use super::feed::{Feed, News};
use super::lines;
use crate::serve::Takeover;

/// The text that RFC 6455 appends to the key of a client.
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// The maximum length of a message from the client. Its messages have no meaning.
const MESSAGE_LEN_MAX: usize = 4 << 10;
/// The size of the buffer for messages from the client.
const READ_BUFFER_LEN: usize = 4 << 10;

/// A valid request to continue with a WebSocket.
pub(super) struct Upgrade {
    accept: HeaderValue,
    connection: OnUpgrade,
    takeover: Takeover,
}

impl Upgrade {
    /// Reads the headers of a handshake.
    ///
    /// # Errors
    /// 426 for any other request.
    pub(super) fn of<B>(request: &mut Request<B>) -> Result<Self, JsonError> {
        let headers = request.headers();
        let is_asked =
            has_token(headers, &CONNECTION, "upgrade") && has_token(headers, &UPGRADE, "websocket");
        let key = headers.get(SEC_WEBSOCKET_KEY);
        let version = headers.get(SEC_WEBSOCKET_VERSION);
        let is_version = version.is_some_and(|version| version.as_bytes() == b"13");
        let (true, true, Some(key)) = (is_asked, is_version, key) else {
            return Err(refused(
                "this path needs the handshake of a WebSocket, version 13",
            ));
        };
        let accept = accept(key.as_bytes())?;
        let takeover = request.extensions().get::<Takeover>().cloned();
        let takeover =
            takeover.ok_or_else(|| refused("a WebSocket needs a connection with HTTP/1.1"))?;
        Ok(Self {
            accept,
            connection: hyper::upgrade::on(request),
            takeover,
        })
    }

    /// Creates the response. After it, the connection belongs to the stream.
    pub(super) fn accept(self, feed: Feed) -> Response<axum::body::Body> {
        let connection = self.connection;
        self.takeover.set(async move {
            let ended = match connection.await {
                Ok(socket) => serve(TokioIo::new(socket), feed).await,
                Err(error) => {
                    tracing::debug!(%error, "a connection did not become a WebSocket");
                    return;
                }
            };
            if let Err(error) = ended {
                tracing::debug!(%error, "a WebSocket ended with an error");
            }
        });
        let mut response = Response::new(axum::body::Body::empty());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(SEC_WEBSOCKET_ACCEPT, self.accept);
        response
    }
}

/// Returns whether a header, which is a list, contains a token.
fn has_token(headers: &HeaderMap, name: &HeaderName, token: &str) -> bool {
    let values = headers.get_all(name).iter();
    let mut tokens = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    tokens.any(|found| found.trim().eq_ignore_ascii_case(token))
}

fn refused(message: &'static str) -> JsonError {
    JsonError::new(StatusCode::UPGRADE_REQUIRED, "UpgradeRequired", message)
        .header(UPGRADE, HeaderValue::from_static("websocket"))
        .header(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"))
}

/// Returns the answer to the key of a client.
fn accept(key: &[u8]) -> Result<HeaderValue, JsonError> {
    let digest = Sha1::new().chain_update(key).chain_update(KEY_SUFFIX);
    let text = STANDARD.encode(digest.finalize());
    HeaderValue::try_from(text).map_err(|_| cairn_s3::S3Error::new(Code::InternalError).into())
}

/// Sends changes until the client or the stream ends.
async fn serve<S>(socket: S, mut feed: Feed) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_LEN)
        .max_message_size(Some(MESSAGE_LEN_MAX))
        .max_frame_size(Some(MESSAGE_LEN_MAX));
    let mut socket = WebSocketStream::from_raw_socket(socket, Role::Server, Some(config)).await;
    // Whether the client has not answered the last ping.
    let mut is_silent = false;
    loop {
        let news = tokio::select! {
            news = feed.next() => news,
            received = socket.next() => match received {
                Some(received) => {
                    received?;
                    is_silent = false;
                    continue;
                }
                None => return Ok(()),
            },
        };
        match news {
            Some(News::Changes(page)) => {
                for (_, line) in lines::of_page(&page, &feed.position()) {
                    socket.feed(Message::text(line)).await?;
                }
            }
            Some(News::Heartbeat) if is_silent => return Ok(()),
            Some(News::Heartbeat) => {
                is_silent = true;
                let position = lines::position(&feed.position());
                socket.feed(Message::text(position)).await?;
                socket.feed(Message::Ping(Bytes::new())).await?;
            }
            None => {
                let farewell = CloseFrame {
                    code: CloseCode::Away,
                    reason: "the stream has ended; continue at the last position".into(),
                };
                return socket.close(Some(farewell)).await;
            }
        }
        socket.flush().await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 6455, 1.3.
    #[test]
    fn the_key_of_a_client_is_answered() {
        let answer = accept(b"dGhlIHNhbXBsZSBub25jZQ==").unwrap();
        assert_eq!(answer, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    }
}

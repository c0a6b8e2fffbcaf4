//! The handshake of a WebSocket (RFC 6455).

mod takeover;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_requests::json::JsonError;
use cairn_s3::Code;
use http::header::{
    CONNECTION, HeaderName, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{HeaderMap, Request, Response, StatusCode};
use hyper::upgrade::{OnUpgrade, Upgraded};
use sha1::{Digest as _, Sha1};

pub(crate) use self::takeover::Takeover;

/// The text that RFC 6455 appends to the key of a client.
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// A valid request to continue with a WebSocket.
pub(crate) struct WebSocketUpgrade {
    accept: HeaderValue,
    connection: OnUpgrade,
    takeover: Takeover,
}

impl WebSocketUpgrade {
    /// Reads the headers of a handshake.
    ///
    /// # Errors
    /// 426 for any other request.
    pub(crate) fn of<B>(request: &mut Request<B>) -> Result<Self, JsonError> {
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

    /// Creates the response. After it, the connection belongs to `serve`.
    pub(crate) fn accept<F>(
        self,
        serve: impl FnOnce(Upgraded) -> F + Send + 'static,
    ) -> Response<axum::body::Body>
    where
        F: Future<Output = ()> + Send,
    {
        let connection = self.connection;
        self.takeover.set(async move {
            match connection.await {
                Ok(socket) => serve(socket).await,
                Err(error) => tracing::debug!(%error, "a connection did not become a WebSocket"),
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

//! Changes over a WebSocket (RFC 6455): a text message for each line.
//!
//! The client only has to answer pings, which all libraries do by themselves.

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use http::Response;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::Error;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Message, Role, WebSocketConfig};

use super::feed::{Feed, News};
use super::lines;
use crate::websocket::WebSocketUpgrade;

/// The maximum length of a message from the client. Its messages have no meaning.
const MESSAGE_LEN_MAX: usize = 4 << 10;
/// The size of the buffer for messages from the client.
const READ_BUFFER_LEN: usize = 4 << 10;

/// Creates the response. After it, the connection belongs to the stream.
pub(super) fn accept(upgrade: WebSocketUpgrade, feed: Feed) -> Response<axum::body::Body> {
    upgrade.accept(|socket| async {
        if let Err(error) = serve(TokioIo::new(socket), feed).await {
            tracing::debug!(%error, "a WebSocket ended with an error");
        }
    })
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

//! Changes over a WebSocket.

use futures_util::SinkExt as _;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::*;

const HANDSHAKE: &str = "Connection: keep-alive, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

async fn open(served: &Served) -> WebSocketStream<TcpStream> {
    let target = "/v1/stream?bucket=bucket&after=now";
    let head = served.head(&Method::GET, target, b"", HANDSHAKE);
    let mut stream = served.connect().await;
    stream.write_all(head.as_bytes()).await.unwrap();
    let answer = until(&mut stream, "\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 101 "), "{answer}");
    assert!(answer.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{answer}");
    WebSocketStream::from_raw_socket(stream, Role::Client, None).await
}

/// Returns the next message that is no ping, while time passes.
async fn next(served: &Served, socket: &mut WebSocketStream<TcpStream>) -> Option<Message> {
    let mut passing = tokio::time::interval(Duration::from_millis(5));
    loop {
        tokio::select! {
            message = socket.next() => match message?.unwrap() {
                Message::Ping(_) => {}
                message => return Some(message),
            },
            _ = passing.tick() => served.site.clock.advance(Duration::from_millis(200)),
        }
    }
}

#[tokio::test]
async fn a_websocket_gets_changes_for_as_long_as_it_is_open() {
    let mut served = served(1, 0).await;
    let mut socket = open(&served).await;
    let put = served.site.call(Method::PUT, "/bucket/a", "content").await;
    assert_eq!(put.status, 200);
    let message = next(&served, &mut socket).await.unwrap();
    let line = message.to_text().unwrap();
    assert!(line.contains(r#""event":"ObjectCreated:Put""#), "{line}");
    // The connection outlives the timeout of an idle one, and the client may talk.
    for _ in 0..5 {
        socket.send(Message::text("hello")).await.unwrap();
        let message = next(&served, &mut socket).await.unwrap();
        assert!(message.to_text().unwrap().contains(r#""event":"Position""#));
    }
    served.stop.take().unwrap().send(()).unwrap();
    let farewell = next(&served, &mut socket).await;
    assert!(matches!(farewell, Some(Message::Close(_))), "{farewell:?}");
    drop(socket);
    served.serving.await.unwrap().unwrap();
}

#[tokio::test]
async fn other_requests_to_upgrade_are_answered_as_usual() {
    let served = served(1, 0).await;
    let mut stream = served.connect().await;
    let more = "Connection: Upgrade\r\nUpgrade: h2c\r\n";
    let head = served.head(&Method::GET, "/bucket", b"", more);
    for _ in 0..2 {
        stream.write_all(head.as_bytes()).await.unwrap();
        let answer = until(&mut stream, "</ListBucketResult>").await;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    }
}

use super::*;
use crate::fakes::HandClock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Wake;
use tokio::io::AsyncWriteExt as _;

fn exchange() -> (Arc<HandClock>, Exchange) {
    let clock = Arc::new(HandClock::new());
    (clock.clone(), Exchange::new(clock))
}

#[test]
fn the_first_bytes_show_the_protocol() {
    assert_eq!(Spoken::of(b""), None);
    assert_eq!(Spoken::of(b"P"), None);
    assert_eq!(Spoken::of(b"PUT"), Some(Spoken::Http1));
    assert_eq!(Spoken::of(b"PRI * HTTP/2.0\r\n\r\n"), None);
    assert_eq!(Spoken::of(b"PRI * HTTP/1.1\r\n"), Some(Spoken::Http1));
    assert_eq!(Spoken::of(PREFACE), Some(Spoken::Http2));
    assert_eq!(Spoken::of(b"\x16\x03\x01"), Some(Spoken::Tls));
    assert_eq!(Spoken::of(b"\r\n"), Some(Spoken::Http1));
}

#[test]
fn a_connection_without_a_complete_request_makes_room_sooner_after_a_wait() {
    for (waited, patience) in [(0, 3_000), (2_000, 1_000), (9_000, 500)] {
        for sent in ["", "GET / HT"] {
            let (clock, exchange) = exchange();
            exchange.note_wait(Duration::from_millis(waited));
            exchange.pass(sent.as_bytes());
            let after = |ms| exchange.closable_since(clock.monotonic() + Duration::from_millis(ms));
            assert!(after(patience - 1).is_none() && after(patience).is_some());
            exchange.begin();
            assert_eq!(after(patience), None);
        }
    }
}

#[tokio::test]
async fn peeked_bytes_are_read_again() {
    for (text, spoken) in [
        (&b"GET / HTTP/1.1\r\n\r\n"[..], Spoken::Http1),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nframes", Spoken::Http2),
        (b"PUX", Spoken::Http1),
        (b"PRI", Spoken::Nothing),
    ] {
        let (_clock, exchange) = exchange();
        let (mut client, server) = tokio::io::duplex(64);
        let mut socket = Connection::new(server, exchange.clone());
        let writing = tokio::spawn(async move {
            for byte in text {
                client.write_all(&[*byte]).await.unwrap();
                tokio::task::yield_now().await;
            }
        });
        assert_eq!(socket.sniff().await.unwrap(), spoken);
        writing.await.unwrap();
        match spoken {
            Spoken::Http2 => exchange.http2(),
            _ => exchange.http1(),
        }
        let mut read = Vec::new();
        socket.read_to_end(&mut read).await.unwrap();
        assert_eq!(read, text);
    }
}

#[tokio::test]
async fn the_next_request_waits_for_the_answer_to_this_one() {
    let (_clock, exchange) = exchange();
    let (mut client, server) = tokio::io::duplex(256);
    exchange.http1();
    let mut socket = Connection::new(server, exchange.clone());
    let (one, two) = (b"GET /1 HTTP/1.1\r\n\r\n", b"GET /2 HTTP/1.1\r\n\r\n");
    client.write_all(&[&one[..], two].concat()).await.unwrap();
    let mut buffer = [0; 256];
    let read = socket.read(&mut buffer).await.unwrap();
    assert_eq!(&buffer[..read], one);
    assert_eq!(exchange.begin(), None);
    let early = tokio::time::timeout(Duration::from_millis(20), socket.read(&mut buffer)).await;
    assert!(early.is_err(), "it is held");
    let ending = exchange.clone();
    tokio::spawn(async move { ending.end() });
    let read = socket.read(&mut buffer).await.unwrap();
    assert_eq!(&buffer[..read], two);
}

#[tokio::test]
async fn a_connection_is_idle_only_while_nothing_is_open() {
    let (clock, exchange) = exchange();
    exchange.http2();
    let idle = tokio::spawn({
        let exchange = exchange.clone();
        async move { exchange.idle().await }
    });
    let minute = Duration::from_secs(limits::IDLE_TIMEOUT_SECS);
    exchange.begin();
    exchange.begin();
    exchange.end();
    settle().await;
    clock.advance(minute * 3);
    settle().await;
    exchange.end();
    settle().await;
    clock.advance(minute - Duration::from_secs(1));
    settle().await;
    assert!(!idle.is_finished());
    clock.advance(minute);
    settle().await;
    assert!(idle.is_finished());
}

/// The timer of the first wait is reused.
#[tokio::test]
async fn idle_time_counts_from_the_last_answer() {
    let (clock, exchange) = exchange();
    exchange.http1();
    let (_client, server) = tokio::io::duplex(64);
    let mut socket = Connection::new(server, exchange.clone());
    let reading = tokio::spawn(async move { socket.read(&mut [0; 8]).await });
    let minute = Duration::from_secs(limits::IDLE_TIMEOUT_SECS);
    settle().await;
    clock.advance(minute / 2);
    exchange.begin();
    exchange.end();
    settle().await;
    clock.advance(minute - Duration::from_secs(1));
    settle().await;
    assert!(!reading.is_finished());
    clock.advance(Duration::from_secs(1));
    let ended = reading.await.unwrap().unwrap_err();
    assert_eq!(ended.kind(), io::ErrorKind::TimedOut);
}

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn the_end_of_a_response_wakes_the_reader_only_for_a_new_timer() {
    let (clock, exchange) = exchange();
    exchange.http1();
    let (_client, server) = tokio::io::duplex(64);
    let mut socket = Connection::new(server, exchange.clone());
    let wakes = Arc::new(Wakes::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let mut read = || {
        let mut context = Context::from_waker(&waker);
        Pin::new(&mut socket).poll_read(&mut context, &mut ReadBuf::new(&mut [0; 8]))
    };
    let minute = Duration::from_secs(limits::IDLE_TIMEOUT_SECS);
    assert!(read().is_pending());
    exchange.begin();
    assert!(read().is_pending());
    exchange.end();
    assert_eq!(wakes.0.load(Ordering::Relaxed), 0);

    // The timer fires during this request.
    exchange.begin();
    assert!(read().is_pending());
    clock.advance(minute * 2);
    wakes.0.store(0, Ordering::Relaxed);
    exchange.end();
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    assert!(read().is_pending());
    clock.advance(minute);
    assert!(matches!(read(), Poll::Ready(Err(_))));
}

/// hyper considers a response sent as soon as the rest of it is in its buffer.
#[tokio::test]
async fn idle_time_counts_only_once_the_answer_is_written() {
    let (clock, exchange) = exchange();
    exchange.http1();
    let (mut client, server) = tokio::io::duplex(64);
    let socket = Connection::new(server, exchange.clone());
    let (mut reader, mut writer) = tokio::io::split(socket);
    exchange.begin();
    exchange.end();
    let writing = tokio::spawn(async move { writer.write_all(&[7; 100]).await });
    settle().await;
    let reading = tokio::spawn(async move { reader.read(&mut [0; 8]).await });
    settle().await;
    let minute = Duration::from_secs(limits::IDLE_TIMEOUT_SECS);
    clock.advance(minute + Duration::from_secs(1));
    settle().await;
    assert!(!reading.is_finished(), "the client has its answer to take");
    client.read_exact(&mut [0; 100]).await.unwrap();
    writing.await.unwrap().unwrap();
    settle().await;
    clock.advance(minute - Duration::from_secs(1));
    settle().await;
    assert!(!reading.is_finished(), "it has not been idle for long");
    clock.advance(Duration::from_secs(1));
    let ended = reading.await.unwrap().unwrap_err();
    assert_eq!(ended.kind(), io::ErrorKind::TimedOut);
}

/// The timer of the first head still exists when the second one begins.
#[tokio::test]
async fn a_head_has_its_own_time_however_long_the_request_before_it_took() {
    let (clock, exchange) = exchange();
    exchange.http1();
    let (mut client, server) = tokio::io::duplex(256);
    let mut socket = Connection::new(server, exchange.clone());
    let mut buffer = [0; 256];
    client.write_all(b"GET /1 HTTP/1.1\r\n").await.unwrap();
    assert_eq!(socket.read(&mut buffer).await.unwrap(), 17);
    let patience = Duration::from_millis(20);
    let early = tokio::time::timeout(patience, socket.read(&mut buffer)).await;
    assert!(early.is_err(), "the head goes on");
    client.write_all(b"\r\n").await.unwrap();
    assert_eq!(socket.read(&mut buffer).await.unwrap(), 2);
    assert_eq!(exchange.begin(), None);
    let time = Duration::from_secs(limits::HEADER_TIMEOUT_SECS);
    clock.advance(time * 2);
    client.write_all(b"GET /2 ").await.unwrap();
    exchange.end();
    assert_eq!(socket.read(&mut buffer).await.unwrap(), 7);
    let reading = tokio::spawn(async move { socket.read(&mut [0; 8]).await });
    settle().await;
    clock.advance(time - Duration::from_millis(1));
    settle().await;
    assert!(
        !reading.is_finished(),
        "the second head has time of its own"
    );
    clock.advance(Duration::from_millis(1));
    let ended = reading.await.unwrap().unwrap_err();
    assert_eq!(ended.kind(), io::ErrorKind::TimedOut);
}

/// Returns a connection with a request whose response has been sent. The client has announced a
/// body of 9 bytes and sent `sent`.
async fn answered(
    sent: &[u8],
) -> (
    Arc<HandClock>,
    tokio::io::DuplexStream,
    Connection<tokio::io::DuplexStream>,
) {
    let (clock, exchange) = exchange();
    let (mut client, server) = tokio::io::duplex(64);
    exchange.http1();
    let mut socket = Connection::new(server, exchange.clone());
    client
        .write_all(b"PUT / HTTP/1.1\r\ncontent-length: 9\r\n\r\n")
        .await
        .unwrap();
    client.write_all(sent).await.unwrap();
    let read = socket.read(&mut [0; 256]).await.unwrap();
    assert!(read > 0);
    exchange.begin();
    exchange.end();
    (clock, client, socket)
}

#[tokio::test]
async fn a_complete_request_needs_no_lingering_close() {
    let (_clock, _client, mut socket) = answered(b"all of it").await;
    socket.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_lingering_close_ends_when_the_client_closes_or_stops_sending() {
    let (_clock, client, mut socket) = answered(b"all").await;
    let closing = tokio::spawn(async move { socket.shutdown().await });
    settle().await;
    assert!(!closing.is_finished());
    drop(client);
    closing.await.unwrap().unwrap();

    let (clock, _client, mut socket) = answered(b"all").await;
    let closing = tokio::spawn(async move { socket.shutdown().await });
    settle().await;
    clock.advance(tuning::LINGER_TIMEOUT);
    closing.await.unwrap().unwrap();
}

/// The time limit applies however much the client sends.
#[tokio::test]
async fn a_lingering_close_has_a_time_limit() {
    let (clock, mut client, mut socket) = answered(b"").await;
    let closing = tokio::spawn(async move { socket.shutdown().await });
    for check in 0..tuning::LINGER_CHECKS_MAX {
        assert!(!closing.is_finished(), "{check}");
        client.write_all(&[7; 1_000]).await.unwrap();
        settle().await;
        clock.advance(tuning::LINGER_TIMEOUT);
        settle().await;
    }
    closing.await.unwrap().unwrap();
}

async fn settle() {
    tokio::time::sleep(Duration::from_millis(10)).await;
}

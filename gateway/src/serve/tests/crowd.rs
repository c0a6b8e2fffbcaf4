//! Tests with more clients and requests than the limits allow.

use super::multiplexed::{begin, client, finish};
use super::*;

/// Starts a port with these limits.
async fn port(connections: usize, streams: usize) -> Served {
    let site = Site::new(1, 0).with_bucket().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let port = Port {
        peer: None,
        gateway: site.gateway.clone(),
        tls: None,
        connections: Arc::new(Semaphore::new(connections)),
        streams: Arc::new(Semaphore::new(streams)),
        large_buffers: Arc::new(Semaphore::new(0)),
        buffers: BufferSizes::SMALL,
        console: None,
        spelling: Arc::new(Spelling::learn().await.unwrap()),
        ending: watch::channel(false).1,
    };
    let serving = tokio::spawn(async move {
        let (_stop, stopping) = watch::channel(false);
        port.accept(&listener, &stopping).await;
        Ok(())
    });
    Served {
        site,
        address,
        stop: None,
        serving,
    }
}

#[tokio::test]
async fn connections_beyond_the_limit_wait_for_a_place() {
    let served = port(2, 1).await;
    let (one, _two) = (served.connect().await, served.connect().await);
    settle().await;
    let mut waiting = Vec::new();
    for _ in 0..50 {
        let mut stream = served.connect().await;
        let ask = b"GET /health/live HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        stream.write_all(ask).await.unwrap();
        waiting.push(stream);
    }
    let mut buffer = [0; 1];
    let early = waiting[0].read(&mut buffer);
    let early = tokio::time::timeout(Duration::from_millis(200), early).await;
    assert!(early.is_err(), "both places are taken");
    drop(one);
    for mut stream in waiting {
        assert!(until(&mut stream, "live\n").await.contains("200"));
    }
}

#[tokio::test]
async fn http_2_requests_beyond_the_limit_get_slow_down() {
    let served = port(4, 1).await;
    let (mut one, _connection) = client(&served, 1 << 20).await;
    let (mut two, _connection) = client(&served, 1 << 20).await;
    let mut request = served.over_h2(&Method::PUT, "/bucket/key", b"abc");
    request.headers_mut().insert("content-length", 3.into());
    let (response, mut sending) = begin(&mut one, request, false).await;
    settle().await;
    let other = || served.over_h2(&Method::GET, "/bucket/key", b"");
    let refused = finish(begin(&mut two, other(), true).await.0)
        .await
        .unwrap();
    assert_eq!(refused.0, 503);
    assert!(String::from_utf8(refused.1).unwrap().contains("SlowDown"));
    sending.send_data(b"abc".as_slice().into(), true).unwrap();
    assert_eq!(finish(response).await.unwrap().0, 200);
    let served = finish(begin(&mut two, other(), true).await.0)
        .await
        .unwrap();
    assert_eq!(served, (200, b"abc".to_vec()));
}

/// The client's window has room for one byte of the response. hyper has passed on the response, but
/// h2 cannot send it.
#[tokio::test]
async fn an_answer_whose_end_is_not_taken_gives_its_place_back() {
    let served = port(4, 1).await;
    served.site.call(Method::PUT, "/bucket/key", "abc").await;
    let (mut one, _connection) = client(&served, 1).await;
    let ask = |method: &Method, target: &str| served.over_h2(method, target, b"");
    let request = ask(&Method::GET, "/bucket/none");
    let stalled = begin(&mut one, request, true).await.0.await.unwrap();
    assert_eq!(stalled.status(), 404);
    for _ in 0..4 {
        served.site.clock.advance(Duration::from_secs(30));
        settle().await;
        // These requests keep the connection busy. Responses to HEAD have no body, so they are not
        // blocked.
        let request = ask(&Method::HEAD, "/bucket/none");
        begin(&mut one, request, true).await.0.await.unwrap();
    }
    let (mut two, _connection) = client(&served, 1 << 20).await;
    let request = ask(&Method::GET, "/bucket/key");
    let got = finish(begin(&mut two, request, true).await.0).await;
    assert_eq!(got.unwrap(), (200, b"abc".to_vec()));
}

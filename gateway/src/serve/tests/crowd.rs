//! Tests with more clients and requests than the limits allow.

use super::multiplexed::{begin, client, finish};
use super::*;

/// Starts a port with these limits.
pub(super) async fn port(connections: usize, streams: usize) -> Served {
    port_with_memory(connections, streams, usize::MAX).await
}

async fn port_with_memory(connections: usize, streams: usize, responses: usize) -> Served {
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
        responses: ResponsePool::new(responses, site.clock.clone()),
        admission: Admission::Regular,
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

/// Sends a signed request without its body.
async fn send_head(served: &Served, method: &Method, target: &str, body: &[u8]) -> TcpStream {
    let length = format!("content-length: {}\r\n", body.len());
    let head = served.head(method, target, body, &length);
    let mut stream = served.connect().await;
    stream.write_all(head.as_bytes()).await.unwrap();
    settle().await;
    stream
}

#[tokio::test]
async fn the_longest_idle_connection_makes_room_and_a_busy_one_stays() {
    let served = port(3, 1).await;
    let mut busy = send_head(&served, &Method::PUT, "/bucket/key", b"abc").await;
    let mut idle = Vec::new();
    for _ in 0..2 {
        let mut stream = served.connect().await;
        health(&mut stream, "live", "live\n").await;
        settle().await;
        served.site.clock.advance(tuning::CLOSABLE_AFTER);
        idle.push(stream);
    }
    let mut new = send_head(&served, &Method::GET, "/bucket/none", b"").await;
    assert!(until(&mut new, "</Error>").await.contains("NoSuchKey"));
    assert!(closed(&mut idle[0]).await);
    assert!(health(&mut idle[1], "live", "live\n").await.contains("200"));
    busy.write_all(b"abc").await.unwrap();
    assert!(
        until(&mut busy, "\r\n\r\n")
            .await
            .starts_with("HTTP/1.1 200")
    );
}

#[tokio::test]
async fn a_health_check_passes_the_clients_that_wait_for_busy_connections() {
    let served = port(1, 1).await;
    let mut busy = send_head(&served, &Method::PUT, "/bucket/key", b"abc").await;
    let mut waiting = send_head(&served, &Method::GET, "/bucket/none", b"").await;
    let mut probe = served.connect().await;
    served.site.clock.advance(tuning::PLACE_PATIENCE);
    assert!(health(&mut probe, "live", "live\n").await.contains("200"));
    assert!(until(&mut waiting, "</Error>").await.contains("SlowDown"));
    assert!(closed(&mut waiting).await && closed(&mut probe).await);
    busy.write_all(b"abc").await.unwrap();
    assert!(
        until(&mut busy, "\r\n\r\n")
            .await
            .starts_with("HTTP/1.1 200")
    );
}

#[tokio::test]
async fn a_long_listing_waits_for_the_memory_of_a_slow_reader_and_a_short_one_does_not() {
    let served = port_with_memory(8, 8, 128 << 10).await;
    for number in 0..100 {
        let target = format!("/bucket/{number:03}{}", "k".repeat(900));
        let put = served.site.call(Method::PUT, &target, "").await;
        assert_eq!(put.status, 200);
    }
    // The window of this client has room for one byte of the page.
    let (mut slow, _connection) = client(&served, 1).await;
    let request = served.over_h2(&Method::GET, "/bucket", b"");
    let stalled = begin(&mut slow, request, true).await.0.await.unwrap();
    assert_eq!(stalled.status(), 200);
    let mut long = send_head(&served, &Method::GET, "/bucket", b"").await;
    let mut short = send_head(&served, &Method::GET, "/bucket?prefix=00", b"").await;
    let end = "</ListBucketResult>";
    assert_eq!(until(&mut short, end).await.matches("<Key>").count(), 10);
    settle().await;
    assert!(long.try_read(&mut [0]).is_err(), "the memory is taken");
    drop(stalled);
    assert_eq!(until(&mut long, end).await.matches("<Key>").count(), 100);
}

#[tokio::test]
async fn unread_responses_get_only_their_own_account_refused_and_the_refusal_is_counted() {
    let served = port_with_memory(8, 8, 128 << 10).await;
    let site = &served.site;
    let rule = |number| {
        format!(
            "<Rule><ID>{number:0250}</ID><Status>Enabled</Status><Filter><Prefix>{number}/</Prefix></Filter>\
             <Expiration><Days>1</Days></Expiration></Rule>"
        )
    };
    let rules: String = (0..300).map(rule).collect();
    let rules = format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>");
    let put = site.call(Method::PUT, "/bucket?lifecycle", rules).await;
    assert_eq!(put.status, 200, "{}", put.text());
    let keys = (0..30).map(|number| format!("/other/{number}"));
    for target in std::iter::once("/other".to_owned()).chain(keys) {
        let put = site.call_as("bob", Method::PUT, &target, &[], "").await;
        assert_eq!(put.status, 200);
    }
    let (mut slow, _connection) = client(&served, 1).await;
    let request = served.over_h2(&Method::GET, "/bucket?lifecycle", b"");
    let stalled = begin(&mut slow, request, true).await.0.await.unwrap();
    assert_eq!(stalled.status(), 200);

    let mut stream = send_head(&served, &Method::GET, "/bucket?lifecycle", b"").await;
    assert!(until(&mut stream, "</Error>").await.contains("SlowDown"));
    let listing = site.signer("bob").sign(&Method::GET, "/other", &[], b"");
    let head = wire_head(&listing, "");
    stream.write_all(head.as_bytes()).await.unwrap();
    let listed = until(&mut stream, "</ListBucketResult>").await;
    assert_eq!(listed.matches("<Key>").count(), 30);
    let metrics = get(&mut stream, "/metrics", "# HELP cairn_sent_bytes_total").await;
    for status in [200, 503] {
        let counted = format!("\"GetBucketLifecycleConfiguration\",status=\"{status}\"}} 1\n");
        assert!(metrics.contains(&counted), "{metrics}");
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

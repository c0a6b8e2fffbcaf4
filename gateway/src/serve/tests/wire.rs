//! Tests with input that no correct client sends.

use super::*;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

/// Sends these bytes. Returns everything that the server sends until it closes the connection or
/// stops sending, and whether it closed the connection.
async fn say(served: &Served, bytes: &[u8]) -> (String, bool) {
    let mut stream = served.connect().await;
    // A server that refuses the request may close the connection before everything has been sent.
    stream.write_all(bytes).await.ok();
    hear(&mut stream).await
}

async fn hear(stream: &mut TcpStream) -> (String, bool) {
    let mut reply = Vec::new();
    let mut buffer = [0; 4096];
    let closed = loop {
        let silence = async {
            for _ in 0..6 {
                settle().await;
            }
        };
        let read = tokio::select! {
            biased;
            read = stream.read(&mut buffer) => read,
            () = silence => break false,
        };
        match read {
            Ok(0) | Err(_) => break true,
            Ok(read) => reply.extend_from_slice(&buffer[..read]),
        }
    };
    (String::from_utf8_lossy(&reply).into_owned(), closed)
}

fn statuses(reply: &str) -> Vec<u16> {
    let answers = reply.split("HTTP/1.1 ").skip(1);
    answers.map(|answer| answer[..3].parse().unwrap()).collect()
}

const LIVE: &str = "GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n";

/// Returns a PUT of `abc` by alice with these framing headers, followed by another request.
fn put(served: &Served, framing: &str, rest: &str) -> Vec<u8> {
    let head = served.head(&Method::PUT, "/bucket/key", b"abc", framing);
    [head.as_bytes(), rest.as_bytes(), LIVE.as_bytes()].concat()
}

async fn nothing_was_stored(served: &Served) {
    let got = served.site.call(Method::GET, "/bucket/key", "").await;
    assert_eq!(got.status, 404);
}

#[tokio::test]
async fn two_framings_of_one_body_are_400_and_the_end() {
    let served = served(1, 0).await;
    for framing in [
        "content-length: 3\r\ntransfer-encoding: chunked\r\n",
        "transfer-encoding: chunked\r\ncontent-length: 3\r\n",
        "content-length: 3\r\ncontent-length: 4\r\n",
        "content-length: 3\r\ncontent-length: 3\r\n",
        "content-length: 3, 3\r\n",
        "content-length: +3\r\n",
        "content-length: -3\r\n",
        "content-length: 3 \u{b}\r\n",
        "content-length: 0x3\r\n",
        "content-length: 3 3\r\n",
        "content-length: 99999999999999999999999\r\n",
        "content-length:\r\n",
        "transfer-encoding: chunked, chunked\r\n",
        "transfer-encoding: chunked\r\ntransfer-encoding: chunked\r\n",
        "transfer-encoding: gzip, chunked\r\n",
        "transfer-encoding: chunked, identity\r\n",
        "transfer-encoding: identity\r\n",
        "transfer-encoding: xchunked\r\n",
        "transfer-encoding: \u{b}chunked\r\n",
        "transfer-encoding : chunked\r\n",
        "content-length : 3\r\n",
        "x: y\r\n transfer-encoding: chunked\r\n",
        "x: y\ntransfer-encoding: chunked\r\n",
        "x: y\ncontent-length: 3\n",
        "content-length: 3\r\nx: a\0b\r\n",
        "content-length: 3\r\nx: a\rb\r\n",
        "content-length: 3\r\n: empty\r\n",
        "content-length: 3\r\nno colon\r\n",
    ] {
        let (reply, closed) = say(&served, &put(&served, framing, "abc")).await;
        assert_eq!(statuses(&reply), [400], "{framing:?} {reply}");
        assert!(closed, "{framing:?}");
    }
    nothing_was_stored(&served).await;
}

#[tokio::test]
async fn framing_of_http_1_0_is_length_or_nothing() {
    let served = served(1, 0).await;
    let chunked =
        "PUT /bucket/key HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n";
    let (reply, closed) = say(&served, chunked.as_bytes()).await;
    assert!(reply.contains(" 400 ") && closed, "{reply}");
    let (reply, closed) = say(&served, b"GET /health/live HTTP/1.0\r\n\r\n").await;
    assert!(reply.starts_with("HTTP/1.0 200") && closed, "{reply}");
}

#[tokio::test]
async fn broken_chunks_store_nothing_and_end_the_connection() {
    let served = served(1, 0).await;
    let headers = [
        ("content-encoding", "aws-chunked"),
        ("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
        ("x-amz-decoded-content-length", "3"),
        ("x-amz-trailer", "x-amz-checksum-crc32"),
    ];
    let signer = served.site.signer("alice");
    let request = signer.sign(&Method::PUT, "/bucket/key", &headers, b"");
    let head = wire_head(&request, "transfer-encoding: chunked\r\n");
    for (body, cause) in [
        ("x\r\n", "The size of a chunk must be"),
        ("-3\r\n", "The size of a chunk must be"),
        ("3\n", "The line with the size of a chunk"),
        ("3\r\nabcd\r\n", "A chunk must be as long as its size says"),
        ("10000000000000003\r\nabc\r\n", "of at most 64 bits"),
        ("3;ext=\n\r\nabc\r\n", "The line with the size of a chunk"),
        ("0\r\nx: y\n\r\n", "Lines of the trailer"),
        ("0\r\nx: y\r\n\n", "Lines of the trailer"),
        ("0\r\n\n", "Lines of the trailer"),
        // These inputs exceed a limit of hyper.
        (
            format!("3;ext={}\r\nabc\r\n", "y".repeat(20 << 10)).as_str(),
            "IncompleteBody",
        ),
        (
            format!("0\r\nx: {}\r\n\r\n", "y".repeat(200 << 10)).as_str(),
            "IncompleteBody",
        ),
    ] {
        let (reply, closed) = say(&served, format!("{head}{body}{LIVE}").as_bytes()).await;
        let shown = &body[..body.len().min(20)];
        assert_eq!(statuses(&reply), [400], "{shown:?} {reply}");
        assert!(reply.contains(cause) && closed, "{shown:?} {reply}");
    }
    nothing_was_stored(&served).await;
}

#[tokio::test]
async fn lines_that_are_no_request_are_4xx_and_the_end() {
    let served = served(1, 0).await;
    for text in [
        "GET /\r\n\r\n",
        "GET / HTTP/0.9\r\n\r\n",
        "GET / HTTP/1.2\r\n\r\n",
        "GET / HTTP/2.0\r\n\r\n",
        "GET / HTTP/3\r\n\r\n",
        "GET / HTTP/11\r\n\r\n",
        "GET / http/1.1\r\n\r\n",
        "GET  / HTTP/1.1\r\n\r\n",
        " GET / HTTP/1.1\r\n\r\n",
        "GET /\tHTTP/1.1\r\n\r\n",
        "G@T / HTTP/1.1\r\n\r\n",
        "GET /a b HTTP/1.1\r\n\r\n",
        "GET /\0 HTTP/1.1\r\n\r\n",
        "GET bucket HTTP/1.1\r\n\r\n",
        "PRI * HTTP/1.1\r\n\r\n",
        "SSH-2.0-OpenSSH_9.2\r\n\r\n",
        "\0\0\0\0\r\n\r\n",
    ] {
        let (reply, closed) = say(&served, format!("{text}{LIVE}").as_bytes()).await;
        let answers = statuses(&reply);
        let refused = answers
            .first()
            .is_some_and(|status| (400..=505).contains(status));
        assert!(refused && answers.len() == 1 && closed, "{text:?} {reply}");
    }
}

#[tokio::test]
async fn connect_trace_and_star_reach_nothing() {
    let served = served(1, 0).await;
    for text in [
        "CONNECT other:443 HTTP/1.1\r\nHost: other:443\r\n\r\n",
        "TRACE / HTTP/1.1\r\nHost: a\r\nX-Secret: y\r\n\r\n",
        "TRACE /health/live HTTP/1.1\r\nHost: a\r\nX-Secret: y\r\n\r\n",
        "OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n",
        "BREW /bucket/key HTTP/1.1\r\nHost: a\r\n\r\n",
    ] {
        let (reply, _) = say(&served, text.as_bytes()).await;
        let status = statuses(&reply);
        assert!((400..=501).contains(&status[0]), "{text:?} {reply}");
        assert!(!reply.contains("X-Secret"), "{reply}");
    }
}

#[tokio::test]
async fn an_absolute_target_must_name_the_same_host() {
    let served = served(1, 0).await;
    let request = served
        .site
        .signer("alice")
        .sign(&Method::GET, "/bucket", &[], b"");
    let head = wire_head(&request, "");
    for (authority, wanted) in [("s3.test", 200), ("S3.TEST", 200), ("other.test", 400)] {
        let absolute = head.replacen(" /bucket", &format!(" http://{authority}/bucket"), 1);
        let (reply, _) = say(&served, absolute.as_bytes()).await;
        assert_eq!(statuses(&reply), [wanted], "{authority} {reply}");
    }
    let two = head.replacen("host: s3.test", "host: s3.test\r\nhost: other.test", 1);
    assert_eq!(statuses(&say(&served, two.as_bytes()).await.0), [400]);
    let none = head.replacen("host: s3.test\r\n", "", 1);
    let refused = statuses(&say(&served, none.as_bytes()).await.0);
    assert!(refused == [403] || refused == [400], "{refused:?}");
}

#[tokio::test]
async fn heads_beyond_a_bound_are_4xx() {
    let served = served(1, 0).await;
    let line = |path: &str, more: &str| format!("GET {path} HTTP/1.1\r\nHost: a\r\n{more}\r\n");
    let long = "y".repeat(limits::HEADERS_LEN_MAX + limits::URI_LEN_MAX + 1_024);
    let many: String = (0..=limits::HEADERS_COUNT_MAX)
        .map(|at| format!("x-{at}: y\r\n"))
        .collect();
    for (text, wanted) in [
        // The limits apply to all paths, including those that do not belong to S3.
        (line("/health/live", &format!("x: {long}\r\n")), 431),
        (line("/health/live", &many), 431),
        (line(&format!("/{}", "y".repeat(70 << 10)), ""), 431),
        (
            line(&format!("/{}", "y".repeat(limits::URI_LEN_MAX)), ""),
            400,
        ),
    ] {
        let (reply, closed) = say(&served, text.as_bytes()).await;
        assert_eq!(statuses(&reply), [wanted], "{} {reply}", text.len());
        assert!(closed || wanted == 400);
    }
    // A head without an end is refused when it reaches the limit.
    let endless = format!("GET / HTTP/1.1\r\n{}", "x: y\r\n".repeat(1 << 16));
    let (reply, closed) = say(&served, endless.as_bytes()).await;
    assert!(
        closed && (reply.is_empty() || statuses(&reply) == [431]),
        "{reply}"
    );
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let served = served(1, 0).await;
    let put = |key: &str, body: &[u8], framing: &str| {
        let head = served.head(&Method::PUT, &format!("/bucket/{key}"), body, framing);
        [head.into_bytes(), body.to_vec()].concat()
    };
    let get = |key: &str| {
        let head = served.head(&Method::GET, &format!("/bucket/{key}"), b"", "");
        head.into_bytes()
    };
    let last = "GET /health/live HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    let all = [
        put("one", b"first", "content-length: 5\r\n"),
        get("one"),
        get("none"),
        put("two", b"GET / HTTP/1.1\r\n\r\n", "content-length: 18\r\n"),
        get("two"),
        last.as_bytes().to_vec(),
    ]
    .concat();
    for step in [all.len(), 1_000, 7] {
        let mut stream = served.connect().await;
        for piece in all.chunks(step) {
            stream.write_all(piece).await.unwrap();
        }
        let (reply, closed) = hear(&mut stream).await;
        assert_eq!(statuses(&reply), [200, 200, 404, 200, 200, 200], "{reply}");
        let order = ["first", "NoSuchKey", "GET / HTTP/1.1", "live\n"];
        let places: Vec<usize> = order.iter().map(|text| reply.find(text).unwrap()).collect();
        assert!(places.is_sorted() && closed, "{reply}");
    }
}

/// hyper asks for the next body while the end of the object is still waiting for the client.
#[tokio::test]
async fn a_continue_is_never_sent_inside_the_previous_response() {
    let served = served(1, 0).await;
    let object = pattern(8 << 20);
    let stored = served
        .site
        .call(Method::PUT, "/bucket/long", object.clone());
    assert_eq!(stored.await.status, 200);
    let get = served.head(&Method::GET, "/bucket/long", b"", "");
    let announced = "content-length: 3\r\nexpect: 100-continue\r\n";
    let put = served.head(&Method::PUT, "/bucket/key", b"abc", announced);
    let mut stream = served.connect().await;
    let both = format!("{get}{put}");
    stream.write_all(both.as_bytes()).await.unwrap();
    let (mut reply, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    let go = b"HTTP/1.1 100 Continue\r\n\r\n";
    while reply.len() < object.len() || !reply.ends_with(go) {
        // The client reads more slowly than the server writes, so that the socket stays full until
        // the end.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let read = tokio::time::timeout(HANG_LIMIT, stream.read(&mut buffer));
        match read.await {
            Ok(Ok(read @ 1..)) => reply.extend_from_slice(&buffer[..read]),
            _ => break,
        }
    }
    let head = memchr::memmem::find(&reply, b"\r\n\r\n").unwrap() + 4;
    let body = &reply[head..];
    assert_eq!(body.len(), object.len() + go.len());
    assert!(body.starts_with(&object) && body.ends_with(go));
    stream.write_all(b"abc").await.unwrap();
    let (reply, _) = hear(&mut stream).await;
    assert_eq!(statuses(&reply), [200], "{reply}");
}

#[tokio::test]
async fn an_ambiguous_request_in_a_pipeline_is_the_last() {
    let served = served(1, 0).await;
    let bad = "GET /health/live HTTP/1.1\r\nHost: a\nContent-Length: 0\r\n\r\n";
    let text = format!("{LIVE}{LIVE}{bad}{LIVE}");
    let (reply, closed) = say(&served, text.as_bytes()).await;
    assert_eq!(statuses(&reply), [200, 200, 400], "{reply}");
    assert!(closed);
}

#[tokio::test]
async fn an_expectation_that_is_not_known_is_passed_over() {
    // AWS ignores unknown expectations too, and the public test suite requires it.
    let served = served(1, 0).await;
    for expect in ["200", "", "100-continue, x"] {
        let framing = format!("content-length: 3\r\nexpect: {expect}\r\n");
        let head = served.head(&Method::PUT, "/bucket/key", b"abc", &framing);
        let (reply, _) = say(&served, format!("{head}abc").as_bytes()).await;
        assert_eq!(*statuses(&reply).last().unwrap(), 200, "{expect:?} {reply}");
    }
}

/// A client that receives a final status does not send the body that it has only announced. The
/// server would take the next request for this body. Old versions of botocore, unless told to close
/// the connection, take the status for that of their next request.
#[tokio::test]
async fn an_answer_without_continue_ends_the_connection() {
    let served = served(1, 0).await;
    let announced = "content-length: 3\r\nexpect: 100-continue\r\n";
    let empty = "content-length: 0\r\nexpect: 100-Continue\r\n";
    for (path, body, framing, status) in [
        ("/nowhere/key", b"abc".as_slice(), announced, 404),
        ("/bucket/key", b"".as_slice(), empty, 200),
    ] {
        let head = served.head(&Method::PUT, path, body, framing);
        let (reply, closed) = say(&served, format!("{head}{LIVE}").as_bytes()).await;
        assert_eq!(statuses(&reply), [status], "{reply}");
        assert!(
            reply.contains("\r\nConnection: close\r\n") && closed,
            "{reply}"
        );
    }
    let head = served.head(&Method::PUT, "/bucket/key", b"abc", announced);
    let (reply, _) = say(&served, format!("{head}abc{LIVE}").as_bytes()).await;
    assert_eq!(statuses(&reply), [100, 200, 200], "{reply}");
    assert!(!reply.contains("Connection: close"), "{reply}");
}

/// Most clients send the whole body before they read the response.
#[tokio::test]
async fn a_client_that_still_sends_gets_the_refusal() {
    let served = served(1, 0).await;
    let body = vec![7; 8 << 20];
    let framing = format!("content-length: {}\r\n", body.len());
    let head = served.head(&Method::PUT, "/nowhere/key", &body, &framing);
    let mut stream = served.connect().await;
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&body).await.unwrap();
    let (reply, closed) = hear(&mut stream).await;
    assert_eq!((statuses(&reply), closed), (vec![404], true), "{reply}");
    assert!(reply.contains("\r\nConnection: close\r\n"), "{reply}");
}

/// The response must also announce the end of the connection if the whole body has been received.
/// Otherwise the client would send the next request into a closed connection.
#[tokio::test]
async fn an_early_response_to_a_chunked_body_announces_the_close() {
    let served = served(1, 0).await;
    let framing = "transfer-encoding: chunked\r\n";
    let head = served.head(&Method::PUT, "/nowhere/key", b"abc", framing);
    let chunks = "1\r\na\r\n1\r\nb\r\n1\r\nc\r\n0\r\n\r\n";
    let (reply, closed) = say(&served, format!("{head}{chunks}").as_bytes()).await;
    assert_eq!(statuses(&reply).len(), 1, "{reply}");
    assert!(statuses(&reply)[0] >= 400 && closed, "{reply}");
    assert!(reply.contains("\r\nConnection: close\r\n"), "{reply}");
}

#[tokio::test]
async fn a_body_that_trickles_is_408_and_the_end() {
    let served = served(1, 0).await;
    let mut stream = served.connect().await;
    let head = served.head(
        &Method::PUT,
        "/bucket/key",
        &[7; 9_000],
        "content-length: 9000\r\n",
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    for _ in 0..limits::BODY_RATE_WINDOW_SECS + 2 {
        stream.write_all(b"\x07").await.ok();
        tokio::time::sleep(Duration::from_millis(10)).await;
        served.site.clock.advance(Duration::from_secs(1));
    }
    let (reply, closed) = hear(&mut stream).await;
    assert!(reply.contains("RequestTimeout") && closed, "{reply}");
    nothing_was_stored(&served).await;
}

#[tokio::test]
async fn a_client_that_only_connects_is_cut_off() {
    let served = served(1, 0).await;
    let mut silent = served.connect().await;
    let mut half = served.connect().await;
    half.write_all(b"PRI * HT").await.unwrap();
    settle().await;
    served
        .site
        .clock
        .advance(Duration::from_secs(limits::HEADER_TIMEOUT_SECS));
    assert!(closed(&mut half).await, "a protocol is told at once");
    served
        .site
        .clock
        .advance(Duration::from_secs(limits::IDLE_TIMEOUT_SECS));
    assert!(closed(&mut silent).await);
}

#[tokio::test]
async fn tls_on_the_plain_port_is_closed_without_a_word() {
    let served = served(1, 0).await;
    let hello = b"\x16\x03\x01\x00\xc8\x01\x00\x00\xc4\x03\x03 and so on";
    assert_eq!(say(&served, hello).await, (String::new(), true));
}

/// Generates changes to the bytes of a valid request.
fn mutated() -> impl Strategy<Value = Vec<(u8, usize, String)>> {
    let token = prop_oneof![
        Just("\r\n".to_owned()),
        Just("\n".to_owned()),
        Just("\r".to_owned()),
        Just(" ".to_owned()),
        Just("\t".to_owned()),
        Just(":".to_owned()),
        Just(",".to_owned()),
        Just("\0".to_owned()),
        Just("0".to_owned()),
        Just("content-length: 3\r\n".to_owned()),
        Just("Content-Length: 4\r\n".to_owned()),
        Just("transfer-encoding: chunked\r\n".to_owned()),
        Just("HTTP/1.0".to_owned()),
        "[ -~]{1,3}",
    ];
    proptest::collection::vec((0_u8..3, any::<usize>(), token), 1..4)
}

fn mutate(head: &str, changes: &[(u8, usize, String)]) -> Vec<u8> {
    let mut bytes = head.as_bytes().to_vec();
    for (kind, at, token) in changes {
        let at = at % bytes.len();
        match kind {
            0 => drop(bytes.splice(at..at, token.bytes())),
            1 => drop(bytes.splice(at..=at, token.bytes())),
            _ => drop(bytes.remove(at)),
        }
    }
    bytes
}

/// Returns whether a strict parser of RFC 9112 can determine the end of the request: all lines end
/// in CR LF, and there is at most one length or a single `chunked`.
fn is_clear(head: &[u8]) -> bool {
    let Some(text) = str::from_utf8(head)
        .ok()
        .and_then(|text| text.strip_suffix("\r\n\r\n"))
    else {
        return false;
    };
    let (mut lengths, mut codings) = (Vec::new(), Vec::new());
    for line in text.trim_start_matches("\r\n").split("\r\n").skip(1) {
        let Some((name, value)) = line.split_once(':') else {
            return false;
        };
        if line.contains(['\r', '\n', '\0']) || name.contains([' ', '\t']) {
            return false;
        }
        let value = value.trim_matches([' ', '\t']).to_ascii_lowercase();
        match name.to_ascii_lowercase().as_str() {
            "content-length" => lengths.push(value),
            "transfer-encoding" => codings.push(value),
            _ => {}
        }
    }
    match (lengths.as_slice(), codings.as_slice()) {
        ([], []) => true,
        ([length], []) => length.parse::<u64>().is_ok() && !length.starts_with('+'),
        ([], [coding]) => coding == "chunked",
        _ => false,
    }
}

#[test]
fn a_mutated_head_is_never_acted_on_in_doubt() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let served = runtime.block_on(served(1, 0));
    // The request is unsigned, so that a changed one can still be answered with 200.
    let valid =
        "GET /health/live HTTP/1.1\r\nHost: s3.test\r\nX-Some: thing\r\ncontent-length: 3\r\n\r\n";
    let reply = runtime.block_on(say(&served, format!("{valid}abc{LIVE}").as_bytes()));
    assert_eq!(statuses(&reply.0), [200, 200], "{}", reply.0);
    let mut runner = TestRunner::new(Config::default());
    let outcome = runner.run(&mutated(), |changes| {
        let head = mutate(valid, &changes);
        let Some(end) = head.windows(4).position(|window| window == b"\r\n\r\n") else {
            return Ok(());
        };
        let (first, rest) = head.split_at(end + 4);
        let clear = is_clear(first);
        let sent = [first, rest, b"abc", LIVE.as_bytes()].concat();
        let (reply, closed) = runtime.block_on(async {
            let mut stream = served.connect().await;
            stream.write_all(&sent).await.ok();
            stream.shutdown().await.ok();
            hear(&mut stream).await
        });
        let statuses = statuses(&reply);
        if !clear {
            prop_assert!(
                statuses.first().is_none_or(|status| *status >= 400),
                "{:?} {reply}",
                String::from_utf8_lossy(first)
            );
            prop_assert!(statuses.len() <= 1 && closed, "{reply}");
        }
        Ok(())
    });
    outcome.unwrap();
    let reply = runtime.block_on(say(&served, LIVE.as_bytes()));
    assert_eq!(statuses(&reply.0), [200]);
}

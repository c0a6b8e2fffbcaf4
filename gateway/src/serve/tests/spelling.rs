//! Tests of the spelling of header names in responses.

use super::super::spelling::NAMES;
use super::*;

/// Sends a request that ends the connection, and returns the whole response.
async fn say(served: &Served, bytes: &[u8]) -> String {
    let mut stream = served.connect().await;
    stream.write_all(bytes).await.unwrap();
    let mut received = Vec::new();
    let reading = stream.read_to_end(&mut received);
    let read = tokio::time::timeout(HANG_LIMIT, reading).await;
    read.expect("an end in time").unwrap();
    String::from_utf8_lossy(&received).into_owned()
}

/// Sends a request by alice and returns the response, after checking its header names.
async fn ask(
    served: &Served,
    method: Method,
    target: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> String {
    let signer = served.site.signer("alice");
    let request = signer.sign(&method, target, headers, body.as_bytes());
    let framing = format!("connection: close\r\ncontent-length: {}\r\n", body.len());
    let text = wire_head(&request, &framing) + body;
    checked(say(served, text.as_bytes()).await)
}

/// Checks that S3 spells every header name like this.
fn checked(received: String) -> String {
    let (head, _) = received.split_once("\r\n\r\n").expect("a head");
    for line in head.lines().skip(1) {
        let (name, _) = line.split_once(": ").expect("a header");
        let is_ours = name.starts_with("x-") && name.to_lowercase() == name;
        assert!(is_ours || NAMES.contains(&name), "{name} in {head}");
    }
    received
}

fn has(received: &str, names: &[&str]) {
    for name in names {
        let line = format!("\r\n{name}: ");
        assert!(received.contains(&line), "no {name} in {received}");
    }
}

#[tokio::test]
async fn answers_to_requests_for_objects_name_headers_as_s3_does() {
    let served = served(1, 0).await;
    let stored = [
        ("content-type", "text/plain"),
        ("content-encoding", "gzip"),
        ("content-disposition", "inline"),
        ("content-language", "de"),
        ("cache-control", "no-store"),
        ("expires", "Thu, 01 Jan 2026 00:00:00 GMT"),
        ("X-Amz-Meta-Colour", "red"),
    ];
    let common = ["Date", "Server", "x-amz-request-id", "x-amz-id-2"];
    let put = ask(&served, Method::PUT, "/bucket/key", &stored, "hello").await;
    has(&put, &common);
    has(&put, &["ETag", "Content-Length"]);
    let every = [
        "ETag",
        "Last-Modified",
        "Accept-Ranges",
        "Content-Length",
        "Content-Type",
        "Content-Encoding",
        "Content-Disposition",
        "Content-Language",
        "Cache-Control",
        "Expires",
        "x-amz-meta-colour",
    ];
    for method in [Method::GET, Method::HEAD] {
        let got = ask(&served, method, "/bucket/key", &[], "").await;
        has(&got, &common);
        has(&got, &every);
    }
    let range = [("range", "bytes=1-2")];
    let part = ask(&served, Method::GET, "/bucket/key", &range, "").await;
    assert!(part.starts_with("HTTP/1.1 206"), "{part}");
    has(&part, &["Content-Range"]);
    let known = [("if-none-match", "*")];
    let same = ask(&served, Method::GET, "/bucket/key", &known, "").await;
    assert!(same.starts_with("HTTP/1.1 304"), "{same}");
    has(&same, &["ETag"]);
    let made = ask(&served, Method::PUT, "/another", &[], "").await;
    has(&made, &["Location"]);
}

#[tokio::test]
async fn answers_on_every_path_name_headers_so() {
    let served = served(1, 0).await;
    for (method, target, body) in [
        (Method::PUT, "/bucket/key", "hello"),
        (Method::GET, "/", ""),
        (Method::GET, "/bucket?list-type=2", ""),
        (Method::HEAD, "/bucket", ""),
        (Method::GET, "/bucket/none", ""),
        (Method::HEAD, "/bucket/none", ""),
        (Method::POST, "/bucket/parts?uploads", ""),
        (Method::DELETE, "/bucket/copy", ""),
        (Method::OPTIONS, "/bucket/key", ""),
        (Method::PATCH, "/bucket/key", ""),
        (Method::GET, "/health/live", ""),
        (Method::GET, "/health/ready", ""),
        (Method::PUT, "/health/ready", ""),
        (Method::GET, "/v1/users", ""),
        (Method::GET, "/v1/none", ""),
        (Method::GET, "/cas/none", ""),
        (Method::POST, "/cas/missing", "{}"),
    ] {
        let received = ask(&served, method, target, &[], body).await;
        has(&received, &["Date", "Server", "x-amz-request-id"]);
    }
    let copy = [("x-amz-copy-source", "/bucket/key")];
    let copied = ask(&served, Method::PUT, "/bucket/copy", &copy, "").await;
    assert!(copied.starts_with("HTTP/1.1 200"), "{copied}");
    let hash = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
    let chunk = format!("/cas/chunks/{hash}");
    let put = ask(&served, Method::PUT, &chunk, &[], "hello").await;
    assert!(put.starts_with("HTTP/1.1 201"), "{put}");
    let got = ask(&served, Method::GET, &chunk, &[], "").await;
    has(&got, &["ETag", "x-chunk-hash", "x-chunk-size"]);
    let nobody = format!("GET {chunk} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
    let refused = checked(say(&served, nobody.as_bytes()).await);
    has(&refused, &["WWW-Authenticate"]);
}

#[tokio::test]
async fn refusals_before_a_route_name_headers_so_too() {
    let served = served(1, 0).await;
    for text in [
        "GET / HTTP/1.1\r\nhost: a\n\r\n",
        "PUT /bucket/key HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ncontent-length: 1\r\n\r\n",
        "CONNECT other:443 HTTP/1.1\r\nhost: other:443\r\n\r\n",
        "GET /health/live HTTP/1.0\r\n\r\n",
    ] {
        let received = checked(say(&served, text.as_bytes()).await);
        has(
            &received,
            &["Date", "Server", "Content-Length", "x-amz-id-2"],
        );
    }
}

//! Attacks that have succeeded against other object stores. Tests of a single part, such as the framing of HTTP, are
//! with that part.

use bytes::Bytes;
use http::{Method, Request};
use serde_json::json;

use crate::fakes::{Got, Site};

const EVIL: (&str, &str) = ("origin", "https://evil.example");

async fn unsigned(site: &Site, method: &str, target: &str, headers: &[(&str, &str)]) -> Got {
    let mut request = Request::builder().method(method).uri(target);
    for (name, value) in [&[("host", "s3.test")], headers].concat() {
        request = request.header(name, value);
    }
    let body = Bytes::from_static(b"5\r\nhello\r\n0\r\n\r\n");
    site.send(request.body(Bytes::new()).unwrap(), body).await
}

async fn publish(site: &Site) {
    let everyone = json!({
        "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*",
    });
    let policy = json!({ "Version": "2012-10-17", "Statement": [everyone] }).to_string();
    let got = site.call(Method::PUT, "/bucket?policy", policy).await;
    assert_eq!(got.status, 204, "{}", got.text());
}

/// A body without signed chunks must not replace the signature of the head, wherever the access key is.
#[tokio::test]
async fn an_unsigned_trailer_needs_a_signed_head() {
    let site = Site::new(1, 0).with_bucket().await;
    let date = cairn_s3::Timestamp::from_millis(site.signer("alice").now_ms).to_basic();
    let scope = format!("alicekey/{}/us-east-1/s3/aws4_request", &date[..8]);
    let names = "host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length";
    let signature = "0".repeat(64);
    let header = format!(
        "AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders={names}, Signature={signature}"
    );
    let encoded = scope.replace('/', "%2F");
    let query = format!("/bucket/key?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={encoded}");
    let streamed = [
        ("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
        ("x-amz-decoded-content-length", "5"),
        ("x-amz-date", date.as_str()),
    ];
    let with_header = [&streamed[..], &[("authorization", header.as_str())]].concat();
    for (target, headers) in [
        ("/bucket/key", &streamed[..]),
        ("/bucket/key", &with_header),
        (&query, &streamed),
    ] {
        let got = unsigned(&site, "PUT", target, headers).await;
        assert!(got.status.is_client_error(), "{target}: {}", got.text());
    }
    let got = site.call(Method::GET, "/bucket/key", "").await;
    assert_eq!(got.refusal(), (404, "NoSuchKey".to_owned()));
}

#[tokio::test]
async fn the_admin_api_needs_more_than_the_access_key_of_root() {
    let site = Site::new(1, 0);
    let mut signer = site.signer("root");
    signer.secret_key = String::new();
    for (method, target) in [
        (Method::GET, "/v1/users"),
        (Method::POST, "/v1/users"),
        (Method::DELETE, "/v1/users/alicekey"),
        (Method::GET, "/v1/cluster"),
        (Method::GET, "/v1/clock"),
        (Method::POST, "/v1/clock/accept"),
        (Method::DELETE, "/v1/disks/1"),
        (Method::DELETE, "/v1/nodes/1"),
    ] {
        let request = signer.sign(&method, target, &[], b"");
        let got = site.send(request, Bytes::new()).await;
        assert_eq!(got.status, 403, "{method} {target}: {}", got.text());
    }
    let got = site.call(Method::GET, "/", "").await;
    assert_eq!(got.status, 200, "the user still exists");
}

#[tokio::test]
async fn a_copy_source_with_dots_stays_in_its_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    for bucket in ["/other", "/other/secret"] {
        let got = site.call_as("bob", Method::PUT, bucket, &[], "").await;
        assert_eq!(got.status, 200);
    }
    for source in [
        "bucket/../other/secret",
        "bucket/%2E%2E/other/secret",
        "/bucket/..%2Fother%2Fsecret",
        "bucket//other/secret",
    ] {
        let headers = [("x-amz-copy-source", source)];
        let got = site
            .call_with(Method::PUT, "/bucket/copy", &headers, "")
            .await;
        assert_eq!(got.refusal(), (404, "NoSuchKey".to_owned()), "{source}");
    }
}

/// The stored headers of an object have the names of request headers. User metadata must not become one of them.
#[tokio::test]
async fn user_metadata_never_becomes_another_attribute() {
    let site = Site::new(1, 0).with_bucket().await;
    let headers = [
        ("x-amz-meta-content-type", "text/html"),
        ("x-amz-meta-x-amz-website-redirect-location", "/elsewhere"),
        ("x-amz-meta-etag", "other"),
    ];
    let got = site
        .call_with(Method::PUT, "/bucket/key", &headers, "x")
        .await;
    let etag = got.header("etag").to_owned();
    let got = site.call(Method::GET, "/bucket/key", "").await;
    assert_eq!(got.header("content-type"), "binary/octet-stream");
    assert_eq!(got.header("x-amz-website-redirect-location"), "");
    assert_eq!(got.header("etag"), etag);
    // A client may send back what only responses have, but it changes nothing.
    let sent_back = [("x-amz-replication-status", "bob")];
    let got = site
        .call_with(Method::PUT, "/bucket/key", &sent_back, "x")
        .await;
    assert_eq!(got.status, 200);
    let got = site.call(Method::GET, "/bucket/key", "").await;
    assert_eq!(got.header("x-amz-replication-status"), "");
    for internal in ["x-amz-owner", "x-amz-storage-place"] {
        let headers = [(internal, "bob")];
        let got = site
            .call_with(Method::PUT, "/bucket/key", &headers, "y")
            .await;
        assert_eq!(got.refusal(), (501, "NotImplemented".to_owned()));
    }
}

/// Otherwise a link to a harmless public file could run its content as a page with the origin of the store.
#[tokio::test]
async fn only_signed_requests_choose_the_type_of_a_response() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "<script>").await;
    publish(&site).await;
    let target = "/bucket/key?response-content-type=text%2Fhtml";
    for (method, code) in [("GET", "InvalidRequest"), ("HEAD", "")] {
        let got = unsigned(&site, method, target, &[]).await;
        assert_eq!(got.refusal(), (400, code.to_owned()));
    }
    assert_eq!(unsigned(&site, "GET", "/bucket/key", &[]).await.status, 200);
    let got = site.call(Method::GET, target, "").await;
    assert_eq!(got.header("content-type"), "text/html");
}

#[tokio::test]
async fn an_origin_is_not_reflected_without_a_rule() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "x").await;
    publish(&site).await;
    for target in [
        "/",
        "/bucket",
        "/bucket/key",
        "/v1/users",
        "/cas/token",
        "/health/live",
        "/metrics",
    ] {
        for origin in [EVIL, ("origin", "null")] {
            let got = unsigned(&site, "GET", target, &[origin]).await;
            let names = got.headers.keys();
            let found = names.filter(|name| name.as_str().starts_with("access-control"));
            assert_eq!(found.count(), 0, "{target}");
        }
    }
}

#[tokio::test]
async fn open_pages_name_no_user_bucket_or_key() {
    let site = Site::new(1, 0);
    for target in ["/private-bucket", "/private-bucket/private-key"] {
        assert_eq!(site.call(Method::PUT, target, "").await.status, 200);
    }
    for target in [
        "/metrics",
        "/health",
        "/health/live",
        "/health/ready",
        "/health/writes",
    ] {
        let text = unsigned(&site, "GET", target, &[]).await.text();
        for secret in ["private", "alice", "bob"] {
            assert!(!text.contains(secret), "{target}: {text}");
        }
    }
}

/// A short compressed document can be very long when it is unpacked.
#[tokio::test]
async fn a_compressed_document_is_not_unpacked() {
    let site = Site::new(1, 0).with_bucket().await;
    let headers = [("content-encoding", "gzip")];
    let packed = Bytes::from_static(&[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 3, 0, 0, 0, 0, 0]);
    let target = "/bucket?tagging";
    let got = site.call_with(Method::PUT, target, &headers, packed).await;
    assert_eq!(got.refusal(), (400, "MalformedXML".to_owned()));
}

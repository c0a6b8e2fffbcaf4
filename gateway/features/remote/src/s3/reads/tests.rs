//! What a store's odd responses become for an import.

use std::sync::{Arc, Mutex};

use cairn_s3::client::StoredVersion;
use cairn_s3::sigv4::SecretKey;
use cairn_world::real::RealClock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::s3::{Address, Call, Piece};

type Heads = Arc<Mutex<Vec<String>>>;

fn response(status: u16, headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 {status} X\r\nconnection: close\r\n{headers}content-length: {length}\r\n\r\n{body}"
    )
}

fn error(status: u16, code: &str) -> String {
    response(status, "", &format!("<Error><Code>{code}</Code></Error>"))
}

/// Starts a store that gives these responses in order, and then repeats the last one.
async fn scripted(responses: &[String]) -> (Store, Heads) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (heads, responses) = (Heads::default(), responses.to_vec());
    let seen = Arc::clone(&heads);
    tokio::spawn(async move {
        for at in 0..usize::MAX {
            let (mut socket, mut head) = (listener.accept().await.unwrap().0, String::new());
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            lock(&seen).push(head);
            let response = &responses[at.min(responses.len() - 1)];
            socket.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let address = Address {
        url: &url,
        region: "us-east-1",
        access_key: "key",
        session_token: Some("token"),
        thumbprints: &[],
    };
    let clock = Arc::new(RealClock::new());
    let store = Store::new(address, SecretKey::new("secret"), true, clock);
    (store.unwrap(), heads)
}

fn version() -> StoredVersion {
    let listing = "<R><Contents><Key>a</Key><Size>6</Size><ETag>e-2</ETag>\
        <LastModified>2026-01-01T00:00:00Z</LastModified></Contents></R>";
    client::parse_page(listing.as_bytes()).unwrap().versions[0].clone()
}

#[tokio::test]
async fn no_temporary_error_means_that_something_is_missing() {
    const LATER: Code = Code::ServiceUnavailable;
    let page = |status| response(status, "content-type: text/html\r\n", "<html></html>");
    for (response, expected) in [
        (error(500, "InternalError"), LATER),
        (error(200, "InternalError"), LATER),
        (error(503, "SlowDown"), LATER),
        (error(400, "RequestTimeout"), LATER),
        (error(400, "Throttling"), LATER),
        (error(409, "OperationAborted"), LATER),
        (response(408, "", ""), LATER),
        (response(200, "", "<Tagging><TagSet>"), LATER),
        (response(200, "", "{\"Version\":"), LATER),
        (page(502), LATER),
        (page(404), LATER),
        (page(200), LATER),
        (page(403), LATER),
        (page(401), LATER),
        (error(403, "RequestTimeTooSkewed"), LATER),
        (error(403, "SignatureDoesNotMatch"), Code::InvalidSecurity),
        (error(400, "ExpiredToken"), Code::ExpiredToken),
        (error(403, "InvalidAccessKeyId"), Code::ExpiredToken),
    ] {
        let (store, _) = scripted(std::slice::from_ref(&response)).await;
        let (store, version) = (store.without_repeats(), version());
        store.software.set(client::Software::Cairn).unwrap();
        let errors = [
            store.setting("b", "policy").await.err(),
            store.check("b").await.err(),
            store.annotations("b", &version).await.err(),
            store.parts("b", &version).await.err(),
            store.object("b", &version, &Piece::Whole, true).await.err(),
            store
                .object("b", &version, &Piece::Whole, false)
                .await
                .err(),
        ];
        let codes = errors.map(|error| error.map(|error| error.code()));
        assert_eq!(codes, [Some(expected); 6], "{response}");
        assert!(store.quota("b").await.is_err(), "{response}");
        assert!(store.knows_annotations.get().is_none());
    }
}

#[tokio::test]
async fn a_control_request_survives_a_temporary_error_but_an_unknown_refusal_is_no_absence() {
    let (store, _) = scripted(&[
        error(503, "SlowDown"),
        response(200, "", "<R/>").replace("<R/>", "<"),
        response(200, "", "<R/>"),
        error(404, "NoSuchBucketPolicy"),
        error(400, "InvalidArgument"),
    ])
    .await;
    assert_eq!(store.setting("b", "policy").await.unwrap().unwrap(), "<R/>");
    assert_eq!(store.setting("b", "policy").await.unwrap(), None);
    let unknown = store.setting("b", "policy").await.unwrap_err();
    assert_eq!(unknown.code(), Code::InvalidRequest);
}

#[tokio::test]
async fn a_get_tells_why_a_head_was_refused() {
    let (store, heads) = scripted(&[response(400, "", ""), error(400, "ExpiredToken")]).await;
    let answer = store.call(Call {
        method: Method::HEAD,
        ..Call::default()
    });
    assert_eq!(answer.await.unwrap().refusal().kind, FailureKind::Expired);
    assert!(lock(&heads)[1].starts_with("GET "));
}

#[tokio::test]
async fn gzip_is_accepted_only_for_an_object_that_the_store_has_unpacked() {
    let weak = response(200, "etag: W/\"e\"\r\n", "unpacked");
    let packed = |etag: &str| {
        let headers = format!("etag: {etag}\r\ncontent-encoding: gzip\r\n");
        response(200, &headers, "packed")
    };
    for (responses, expected) in [
        (vec![response(200, "etag: \"e\"\r\n", "plain")], "plain"),
        (vec![weak.clone(), packed("\"e\"")], "packed"),
        // A proxy has compressed this response.
        (vec![weak.clone(), packed("W/\"e\"")], "unpacked"),
    ] {
        let ((store, heads), version) = (scripted(&responses).await, version());
        let object = store.object("b", &version, &Piece::Bytes(0, 5), false);
        let answer = Answer::read(object.await.unwrap()).await.unwrap();
        assert_eq!(answer.body, expected);
        let heads = lock(&heads);
        let accepts = heads.iter().map(|head| head.contains("accept-encoding"));
        assert!(accepts.eq([false, true].into_iter().take(responses.len())));
    }
}

#[tokio::test]
async fn only_minio_and_cairn_are_asked_for_a_quota() {
    for (server, expected) in [("AmazonS3", None), ("MinIO", Some(1)), ("Cairn", Some(1))] {
        let document = response(200, &format!("server: {server}\r\n"), "{\"quota\":1}");
        let (store, heads) = scripted(&[document]).await;
        assert_eq!(store.quota("b").await.unwrap(), expected);
        for (owner, route) in [("MinIO", "/minio/"), ("Cairn", "/v1/buckets/b/usage")] {
            let has_asked = lock(&heads).iter().any(|head| head.contains(route));
            assert_eq!(has_asked, server == owner);
        }
    }
}

#[tokio::test]
async fn a_denial_is_about_the_keys_if_they_no_longer_list_the_bucket() {
    let denial = error(403, "AccessDenied");
    for (listing, expected) in [
        (response(200, "", "<R/>"), Code::AccessDenied),
        (denial.clone(), Code::InvalidSecurity),
    ] {
        let responses: Vec<String> = [&denial, &listing]
            .into_iter()
            .cycle()
            .take(8)
            .cloned()
            .collect();
        let ((store, _), version) = (scripted(&responses).await, version());
        store.software.set(client::Software::Minio).unwrap();
        let errors = [
            store
                .object("b", &version, &Piece::Whole, false)
                .await
                .err(),
            store.tagging("b", &version).await.err(),
            store.setting("b", "policy").await.err(),
            store.quota("b").await.err(),
        ];
        let codes = errors.map(|error| error.map(|error| error.code()));
        assert_eq!(codes, [Some(expected); 4]);
    }
}

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query;
use http::{Method, StatusCode};

use crate::fakes::keyspace::user::UserKey;
use crate::fakes::{Call, DiskFault, Fault, Log, Site, pattern};

fn nothing_was_put(site: &Site) -> bool {
    !site
        .metadata
        .log()
        .iter()
        .any(|command| matches!(command, Command::PutObject(_)))
}

#[tokio::test]
async fn a_body_other_than_the_signed_one_is_not_stored() {
    for length in [10, 10_000, 700_000] {
        let site = Site::new(2, 1).with_bucket().await;
        let signed = pattern(length);
        let mut sent = signed.clone();
        sent[length / 2] ^= 1;
        let request = site
            .signer("alice")
            .sign(&Method::PUT, "/bucket/key", &[], &signed);
        let got = site.send(request, sent.into()).await;
        assert_eq!(got.refusal(), (400, "XAmzContentSHA256Mismatch".to_owned()));
        assert!(nothing_was_put(&site));
    }
}

#[tokio::test]
async fn a_body_with_a_wrong_checksum_is_not_stored() {
    let site = Site::new(2, 1).with_bucket().await;
    for (name, value) in [
        ("content-md5", "AAAAAAAAAAAAAAAAAAAAAA=="),
        ("x-amz-checksum-crc32", "AAAAAA=="),
        (
            "x-amz-checksum-sha256",
            "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
        ),
    ] {
        let got = site
            .call_with(Method::PUT, "/bucket/key", &[(name, value)], pattern(9_000))
            .await;
        assert_eq!(got.refusal(), (400, "BadDigest".to_owned()), "{name}");
    }
    assert!(nothing_was_put(&site));
}

#[tokio::test]
async fn a_short_or_long_body_is_not_stored() {
    let site = Site::new(2, 1).with_bucket().await;
    for (announced, sent) in [
        (10_000_usize, 9_999_usize),
        (10, 9),
        (300_000, 200_000),
        (10, 11),
    ] {
        let length = announced.to_string();
        let headers = [
            ("content-length", length.as_str()),
            ("x-amz-content-sha256", "UNSIGNED-PAYLOAD"),
        ];
        let got = site
            .call_with(Method::PUT, "/bucket/key", &headers, pattern(sent))
            .await;
        assert_eq!(
            got.refusal(),
            (400, "IncompleteBody".to_owned()),
            "{announced} {sent}"
        );
    }
    assert!(nothing_was_put(&site));
}

#[tokio::test]
async fn framed_bodies_are_unwrapped_and_their_trailer_is_checked() {
    let site = Site::new(2, 1).with_bucket().await;
    let body = pattern(100_000);
    let framed = |checksum: &str| {
        let mut framed = Vec::new();
        for piece in body.chunks(70_000) {
            framed.extend_from_slice(format!("{:x}\r\n", piece.len()).as_bytes());
            framed.extend_from_slice(piece);
            framed.extend_from_slice(b"\r\n");
        }
        framed
            .extend_from_slice(format!("0\r\nx-amz-checksum-crc32:{checksum}\r\n\r\n").as_bytes());
        Bytes::from(framed)
    };
    let headers = [
        ("content-encoding", "aws-chunked"),
        ("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
        ("x-amz-decoded-content-length", "100000"),
        ("x-amz-trailer", "x-amz-checksum-crc32"),
    ];
    let wrong = site
        .call_with(Method::PUT, "/bucket/key", &headers, framed("AAAAAA=="))
        .await;
    assert_eq!(wrong.refusal(), (400, "BadDigest".to_owned()));
    assert!(nothing_was_put(&site));
    let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, &body);
    let crc = u32::try_from(crc).unwrap().to_be_bytes();
    let crc = cairn_s3::digest::Checksum::new(cairn_s3::digest::Algorithm::Crc32, &crc).unwrap();
    let put = site
        .call_with(
            Method::PUT,
            "/bucket/key",
            &headers,
            framed(&crc.to_base64()),
        )
        .await;
    assert_eq!(put.status, 200, "{}", put.text());
    let got = site.call(Method::GET, "/bucket/key", "").await;
    assert!(got.body == body);
    assert_eq!(got.header("content-encoding"), "");
}

#[tokio::test]
async fn signatures_that_do_not_fit_are_403_with_an_xml_body() {
    let site = Site::new(1, 0).with_bucket().await;
    let mut signer = site.signer("alice");
    signer.secret_key = "wrong secret".to_owned();
    let request = signer.sign(&Method::GET, "/bucket", &[], b"");
    let got = site.send(request, Bytes::new()).await;
    assert_eq!(got.refusal(), (403, "SignatureDoesNotMatch".to_owned()));
    assert_eq!(got.element("RequestId"), got.header("x-amz-request-id"));
    assert_eq!(got.header("content-type"), "application/xml");
    signer.access_key = "nobody".to_owned();
    let request = signer.sign(&Method::GET, "/bucket", &[], b"");
    let got = site.send(request, Bytes::new()).await;
    assert_eq!(got.refusal(), (403, "InvalidAccessKeyId".to_owned()));
    let anonymous = http::Request::builder()
        .uri("/bucket")
        .header("host", "s3.test");
    let got = site
        .send(anonymous.body(Bytes::new()).unwrap(), Bytes::new())
        .await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
}

#[tokio::test]
async fn the_log_says_what_differs_from_what_was_signed() {
    let log = Log::default();
    let _guard = tracing::subscriber::set_default(log.clone());
    let site = Site::new(1, 0).with_bucket().await;
    let mut request = site.signer("alice").sign(&Method::GET, "/bucket", &[], b"");
    *request.method_mut() = Method::HEAD;
    let got = site.send(request, Bytes::new()).await;
    assert_eq!(got.status, StatusCode::FORBIDDEN);
    let lines = log.lines();
    let [line] = lines.as_slice() else {
        panic!("{lines:?}");
    };
    let id = got.header("x-amz-request-id");
    for part in [
        &format!("id={id:?}"),
        "code=\"SignatureDoesNotMatch\"",
        "note=\"method: signed for GET, sent as HEAD\"",
    ] {
        assert!(line.contains(part), "{part} in {line}");
    }
}

#[tokio::test]
async fn a_removed_user_is_out_within_a_second() {
    let site = Site::new(1, 0).with_bucket().await;
    site.metadata.remove_rows::<UserKey>();
    assert_eq!(
        site.call(Method::GET, "/bucket", "").await.status,
        200,
        "still believed"
    );
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    let got = site.call(Method::GET, "/bucket", "").await;
    assert_eq!(got.refusal(), (403, "InvalidAccessKeyId".to_owned()));
}

/// Delays the next query of a user.
fn slow_user(site: &Site, by: Duration) {
    let clock = Arc::clone(&site.clock);
    site.metadata.before(
        |call| matches!(call, Call::Query(Query::GetUser(_))),
        move |_| clock.advance(by),
    );
}

/// A query takes longer if the leader fails during it. The result must be the same.
#[tokio::test]
async fn a_user_read_slowly_is_a_user() {
    let site = Site::new(1, 0).with_bucket().await;
    for by in [
        cairn_identity::tuning::CACHED_FOR,
        cairn_identity::tuning::CACHED_FOR * 5,
    ] {
        site.clock.advance(cairn_identity::tuning::CACHED_FOR);
        slow_user(&site, by);
        assert_eq!(site.call(Method::GET, "/bucket", "").await.status, 200);
    }
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    slow_user(&site, cairn_identity::tuning::CACHED_FOR);
    site.metadata.remove_rows::<UserKey>();
    let got = site.call(Method::GET, "/bucket", "").await;
    assert_eq!(got.refusal(), (403, "InvalidAccessKeyId".to_owned()));
}

#[tokio::test]
async fn unbuilt_operations_answer_501_with_their_name() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "kept").await;
    for (method, target, name) in [
        (Method::GET, "/bucket/key?torrent=", "GetObjectTorrent"),
        (Method::PUT, "/bucket/key?invented=", "invented"),
        (
            Method::PUT,
            "/bucket?accelerate=",
            "PutBucketAccelerateConfiguration",
        ),
    ] {
        let got = site.call(method.clone(), target, "").await;
        assert_eq!(
            got.refusal(),
            (501, "NotImplemented".to_owned()),
            "{target}"
        );
        assert!(got.text().contains(name), "{}", got.text());
    }
    let copy = [("x-amz-copy-source", "/bucket/key")];
    let target = "/bucket/other?invented=";
    let got = site.call_with(Method::PUT, target, &copy, "").await;
    assert_eq!(got.status, 501);
    assert_eq!(site.call(Method::GET, "/bucket/key", "").await.body, "kept");
}

#[tokio::test]
async fn the_body_of_a_read_or_deletion_is_ignored() {
    let site = Site::new(1, 0).with_bucket().await;
    let headers = [("x-amz-content-sha256", "UNSIGNED-PAYLOAD")];
    for (method, target, status) in [
        (Method::GET, "/bucket", 200),
        (Method::HEAD, "/bucket", 200),
        (Method::GET, "/bucket/key", 200),
        (Method::HEAD, "/bucket/key", 200),
        (Method::GET, "/bucket/key?tagging", 200),
        (Method::DELETE, "/bucket/key", 204),
        (Method::DELETE, "/bucket", 204),
    ] {
        if target.starts_with("/bucket/key") {
            site.call(Method::PUT, "/bucket/key", "kept").await;
        }
        let got = site.call_with(method.clone(), target, &headers, "{}").await;
        assert_eq!(got.status, status, "{method} {target}: {}", got.text());
    }
}

/// Browsers do not sign them.
#[tokio::test]
async fn preflights_are_not_asked_for_a_signature() {
    let site = Site::new(1, 0).with_bucket().await;
    let send = async |method: &str, target: &str, header: (&str, &str)| {
        let request = http::Request::builder().method(method).uri(target);
        let request = request.header("host", "s3.test").header(header.0, header.1);
        site.send(request.body(Bytes::new()).unwrap(), Bytes::new())
            .await
    };
    let origin = ("origin", "https://app.example");
    // The response does not reveal whether the bucket exists.
    for target in ["/bucket/key", "/nowhere/key"] {
        let got = send("OPTIONS", target, origin).await;
        assert_eq!(got.refusal(), (403, "AccessForbidden".to_owned()));
        let message = got.element("Message");
        assert_eq!(
            message,
            "CORSResponse: CORS is not enabled for this bucket."
        );
    }
}

#[tokio::test]
async fn lines_of_the_log_say_which_request_it_was() {
    let log = Log::down_to(tracing::Level::DEBUG);
    let _guard = tracing::subscriber::set_default(log.clone());
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::GET, "/bucket/a%0Ab?response-expires=secret", "")
        .await;
    let lines = log.lines();
    for message in ["refused", "answered"] {
        let end = format!("message={message}");
        let line = lines.iter().rfind(|line| line.contains(&end)).unwrap();
        for part in ["method=\"GET\"", "bucket=\"bucket\"", "key=\"a\\nb\""] {
            assert!(line.contains(part), "{part} in {line}");
        }
        assert!(!line.contains("secret"), "{line}");
    }
}

#[tokio::test]
async fn outcomes_of_the_metadata_are_told_apart() {
    let site = Site::new(1, 0).with_bucket().await;
    let put = async || site.call(Method::PUT, "/bucket/key", "x").await.refusal();
    for refused in [Refusal::RetryUpload, Refusal::SessionEnded] {
        site.metadata.fault(Fault::Refuse(refused));
        assert_eq!(put().await, (503, "ServiceUnavailable".to_owned()));
    }
    site.metadata.fault(Fault::Refuse(Refusal::Malformed));
    assert_eq!(put().await, (500, "InternalError".to_owned()));
    let clock = Arc::clone(&site.clock);
    let passing = tokio::spawn(async move {
        loop {
            clock.advance(Duration::from_millis(100));
            tokio::task::yield_now().await;
        }
    });
    // A full disk does not mean that the previous attempt failed.
    site.metadata.fault(Fault::DoneButUnknown);
    site.metadata.fault(Fault::Full);
    let done = site.call(Method::PUT, "/bucket/key", "x").await;
    assert_eq!(done.status, 200);
    for _ in 0..cairn_data::tuning::RESOLVE_PATIENCE {
        site.metadata.fault(Fault::LostAndUnknown);
    }
    assert_eq!(put().await, (503, "ServiceUnavailable".to_owned()));
    site.metadata.set_down(true);
    assert_eq!(put().await, (503, "ServiceUnavailable".to_owned()));
    passing.abort();
}

#[tokio::test]
async fn disks_without_room_are_said_to_be_full_and_reads_go_on() {
    let site = Site::new(2, 1).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", pattern(10_000)).await;
    for disk in 0..3 {
        site.disks.fault(disk, DiskFault::Full);
    }
    let put = site
        .call(Method::PUT, "/bucket/more", pattern(10_000))
        .await;
    assert_eq!(put.refusal(), (507, "InsufficientStorage".to_owned()));
    assert!(site.call(Method::GET, "/bucket/key", "").await.body == pattern(10_000));
    // The disk of the metadata, which stores short objects, is full too.
    site.metadata.fault(Fault::Full);
    let put = site.call(Method::PUT, "/bucket/more", "little").await;
    assert_eq!(put.refusal(), (507, "InsufficientStorage".to_owned()));
    site.disks.heal();
    assert_eq!(
        site.call(Method::PUT, "/bucket/more", pattern(10_000))
            .await
            .status,
        200
    );
}

#[tokio::test]
async fn reserved_paths_are_no_buckets_but_are_keys_below_a_virtual_host() {
    let site = Site::new(1, 0).with_bucket().await;
    let cas = site.call(Method::GET, "/cas/chunks/x", "").await;
    assert_eq!(cas.status, 400, "no hash");
    assert_eq!(cas.header("content-type"), "application/json");
    let made = site.call(Method::PUT, "/cas", "").await;
    assert_eq!(made.refusal(), (400, "InvalidBucketName".to_owned()));
    assert!(made.text().contains("reserved"), "{}", made.text());
    let sign = |method: &Method, target: &str, body: &[u8]| {
        let mut signer = site.signer("alice");
        signer.host = "bucket.vhost.test".to_owned();
        signer.sign(method, target, &[], body)
    };
    let put = site
        .send(sign(&Method::PUT, "/health/live", b"mine"), "mine".into())
        .await;
    assert_eq!(put.status, 200, "{}", put.text());
    let got = site
        .send(sign(&Method::GET, "/health/live", b""), Bytes::new())
        .await;
    assert_eq!(got.body, "mine");
    let path = site.call(Method::GET, "/bucket/health/live", "").await;
    assert_eq!(path.body, "mine");
}

#[tokio::test]
async fn a_bucket_in_an_unknown_host_name_is_refused_with_what_to_do() {
    let site = Site::new(1, 0).with_bucket().await;
    let from = async |host: &str, method: Method, target: &str| {
        let mut signer = site.signer("alice");
        signer.host = host.to_owned();
        let signed = signer.sign(&method, target, &[], b"");
        site.send(signed, Bytes::new()).await
    };
    let create = from("first.localhost:9000", Method::PUT, "/").await;
    assert_eq!(create.refusal(), (405, "MethodNotAllowed".to_owned()));
    assert!(
        create.text().contains("--domain localhost"),
        "{}",
        create.text()
    );
    let plain = from("localhost:9000", Method::PUT, "/").await;
    assert!(!plain.text().contains("--domain"), "{}", plain.text());
    let read = from("bucket.localhost", Method::GET, "/some-key").await;
    assert_eq!(read.refusal(), (404, "NoSuchBucket".to_owned()));
    assert!(
        read.text().contains("--domain localhost"),
        "{}",
        read.text()
    );
    let mistaken = from("s3.localhost", Method::GET, "/some-key").await;
    assert_eq!(mistaken.refusal(), (404, "NoSuchBucket".to_owned()));
    assert!(
        !mistaken.text().contains("--domain"),
        "no such bucket is there: {}",
        mistaken.text()
    );
}

/// Otherwise clients of MinIO would report a missing bucket.
#[tokio::test]
async fn minios_own_apis_are_refused_by_their_names() {
    let site = Site::new(1, 0);
    for target in ["/minio/kms/v1/key/list", "/minio/prometheus/metrics"] {
        let got = site.call(Method::GET, target, "").await;
        let expected = (501, "NotImplemented".to_owned());
        assert_eq!(got.refusal(), expected, "{target}");
        assert!(got.element("Message").contains("MinIO"), "{}", got.text());
    }
    // A bucket can have this name.
    for (target, body) in [("/minio", ""), ("/minio/kms/a", "content")] {
        let got = site.call(Method::PUT, target, body).await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    let got = site.call(Method::GET, "/minio/kms/a", "").await;
    assert_eq!(got.text(), "content");
}

//! Tests of `CopyObject`.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::limits;
use cairn_s3::digest::{Algorithm, Checksum};
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use http::Method;

use crate::fakes::keyspace::object::ObjectKey;
use crate::fakes::{DiskFault, Fault, Got, Site, pattern};

async fn copy(site: &Site, from: &str, to: &str, headers: &[(&str, &str)]) -> Got {
    copy_as(site, "alice", from, to, headers).await
}

async fn copy_as(site: &Site, who: &str, from: &str, to: &str, headers: &[(&str, &str)]) -> Got {
    let headers = [&[("x-amz-copy-source", from)], headers].concat();
    site.call_as(who, Method::PUT, to, &headers, "").await
}

/// Returns the numbers of `CopyObject` and `PutObject` commands so far.
fn commands(site: &Site) -> (usize, usize) {
    let log = site.metadata.log();
    let copies = log
        .iter()
        .filter(|one| matches!(one, Command::CopyObject(_)));
    let puts = log
        .iter()
        .filter(|one| matches!(one, Command::PutObject(_)));
    (copies.count(), puts.count())
}

async fn put(site: &Site, key: &str, body: Vec<u8>) -> String {
    let got = site.call(Method::PUT, key, body).await;
    assert_eq!(got.status, 200, "{}", got.text());
    got.header("etag").to_owned()
}

fn sha256(body: &[u8]) -> String {
    let sum = <sha2::Sha256 as sha2::Digest>::digest(body);
    Checksum::new(Algorithm::Sha256, &sum).unwrap().to_base64()
}

/// Adds a bucket that belongs to bob. Alice owns the other one.
async fn with_bobs(site: Site) -> Site {
    let made = site.call_as("bob", Method::PUT, "/bobs", &[], "").await;
    assert_eq!(made.status, 200);
    site
}

#[tokio::test]
async fn a_copy_has_the_bytes_and_writes_none() {
    let site = Site::new(2, 1).with_bucket().await;
    for length in [0, 10, 10_000, 700_000] {
        let body = pattern(length);
        let etag = put(&site, "/bucket/a", body.clone()).await;
        let before = (site.disks.uploads(), site.disks.reads(), commands(&site));
        let made = copy(&site, "bucket/a", "/bucket/dir/b", &[]).await;
        assert_eq!(made.status, 200, "{}", made.text());
        assert_eq!(made.element("ETag"), etag.replace('"', "&quot;"));
        assert!(made.element("LastModified").ends_with('Z'));
        assert!(!made.element("ChecksumCRC64NVME").is_empty());
        assert_eq!(made.element("ChecksumType"), "FULL_OBJECT");
        let after = (site.disks.uploads(), site.disks.reads());
        assert_eq!(after, (before.0, before.1), "no shard was touched");
        assert_eq!(commands(&site), (before.2.0 + 1, before.2.1));
        site.call(Method::DELETE, "/bucket/a", "").await;
        let got = site.call(Method::GET, "/bucket/dir/b", "").await;
        assert!(got.body == body && got.whole, "{length}");
        assert_eq!(got.header("etag"), etag);
    }
}

/// If the host names a bucket, the path of the URL is only a key. Here `photos` is a part of the
/// key.
#[tokio::test]
async fn a_url_with_the_bucket_in_its_host_is_not_read_as_another_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    assert_eq!(site.call(Method::PUT, "/photos", "").await.status, 200);
    put(&site, "/photos/a", b"of another bucket".to_vec()).await;
    put(&site, "/bucket/photos/a", b"meant".to_vec()).await;
    let copy_from = async |host: &str, target: &str, source: &str| {
        let mut signer = site.signer("alice");
        signer.host = host.to_owned();
        let headers = [("x-amz-copy-source", source)];
        let signed = signer.sign(&Method::PUT, target, &headers, b"");
        site.send(signed, Bytes::new()).await
    };
    let host = "bucket.vhost.test";
    let refused = copy_from(host, "/b", "http://bucket.vhost.test/photos/a").await;
    assert_eq!(refused.refusal(), (400, "InvalidArgument".to_owned()));
    for (host, target, source) in [
        (host, "/b", "/bucket/photos/a"),
        ("s3.test", "/bucket/b", "http://s3.test/bucket/photos/a"),
    ] {
        let made = copy_from(host, target, source).await;
        assert_eq!(made.status, 200, "{}", made.text());
        assert_eq!(site.call(Method::GET, "/bucket/b", "").await.body, "meant");
    }
}

#[tokio::test]
async fn headers_are_kept_or_replaced() {
    let site = Site::new(1, 0).with_bucket().await;
    let given = [
        ("content-type", "text/plain"),
        ("cache-control", "no-cache"),
        ("x-amz-meta-colour", "blue"),
    ];
    site.call_with(Method::PUT, "/bucket/a", &given, "hello")
        .await;
    let other = [("content-type", "a/b"), ("x-amz-meta-taste", "sweet")];
    copy(&site, "/bucket/a", "/bucket/kept", &other).await;
    let kept = site.call(Method::HEAD, "/bucket/kept", "").await;
    for (name, value) in given {
        assert_eq!(kept.header(name), value);
    }
    assert_eq!(kept.header("x-amz-meta-taste"), "");
    let replace = [other.as_slice(), &[("x-amz-metadata-directive", "REPLACE")]].concat();
    for to in ["/bucket/new", "/bucket/a"] {
        let made = copy(&site, "/bucket/a", to, &replace).await;
        assert_eq!(made.status, 200, "{}", made.text());
        let new = site.call(Method::GET, to, "").await;
        assert_eq!(new.header("content-type"), "a/b");
        assert_eq!(new.header("x-amz-meta-taste"), "sweet");
        assert_eq!(new.header("cache-control"), "");
        assert_eq!(new.header("x-amz-meta-colour"), "");
        assert_eq!(new.body, "hello");
    }
    let nothing = copy(&site, "/bucket/a", "/bucket/a", &[]).await;
    assert_eq!(nothing.refusal(), (400, "InvalidRequest".to_owned()));
}

#[tokio::test]
async fn another_checksum_is_computed_by_reading() {
    let site = Site::new(2, 1).with_bucket().await;
    let mode = [("x-amz-checksum-mode", "ENABLED")];
    for length in [10, 300_000] {
        let body = pattern(length);
        put(&site, "/bucket/a", body.clone()).await;
        let asked = [("x-amz-checksum-algorithm", "SHA256")];
        let made = copy(&site, "/bucket/a", "/bucket/b", &asked).await;
        assert_eq!(made.element("ChecksumSHA256"), sha256(&body));
        let got = site.call_with(Method::GET, "/bucket/b", &mode, "").await;
        assert_eq!(got.header("x-amz-checksum-sha256"), sha256(&body));
        assert!(
            got.body == body,
            "inline bytes are still checked by their CRC"
        );
        // A copy keeps the algorithm of its source, and a stored checksum is not computed again.
        let reads = site.disks.reads();
        let made = copy(&site, "/bucket/b", "/bucket/c", &[]).await;
        assert_eq!(made.element("ChecksumSHA256"), sha256(&body));
        let made = copy(&site, "/bucket/b", "/bucket/d", &asked).await;
        assert_eq!(made.element("ChecksumSHA256"), sha256(&body));
        assert_eq!(site.disks.reads(), reads);
    }
    assert_eq!(commands(&site).1, 2, "never written again");
}

#[tokio::test]
async fn conditions_on_the_source_are_judged_before_the_copy() {
    let site = Site::new(1, 0).with_bucket().await;
    let etag = put(&site, "/bucket/a", b"hello".to_vec()).await;
    let (past, future) = (
        "Fri, 01 Jan 2010 00:00:00 GMT",
        "Fri, 01 Jan 2100 00:00:00 GMT",
    );
    let with = async |headers: &[(&str, &str)]| {
        copy(&site, "/bucket/a", "/bucket/b", headers).await.status
    };
    let [matches, none_match, since, unmodified] = [
        "x-amz-copy-source-if-match",
        "x-amz-copy-source-if-none-match",
        "x-amz-copy-source-if-modified-since",
        "x-amz-copy-source-if-unmodified-since",
    ];
    for refused in [
        (matches, "\"other\""),
        (none_match, etag.as_str()),
        (unmodified, past),
    ] {
        assert_eq!(with(&[refused]).await, 412, "{refused:?}");
    }
    let refused = copy(&site, "/bucket/a", "/bucket/b", &[(none_match, &etag)]).await;
    assert_eq!(
        refused.element("Condition"),
        "x-amz-copy-source-If-None-Match"
    );
    assert_eq!(commands(&site).0, 0);
    for allowed in [
        (matches, etag.as_str()),
        (none_match, "\"other\""),
        (since, past),
        (since, future),
        (unmodified, future),
    ] {
        assert_eq!(with(&[allowed]).await, 200, "{allowed:?}");
    }
    // If a request has conditions on the ETag and on the time, only the ETag counts, as on AWS.
    assert_eq!(with(&[(matches, &etag), (unmodified, past)]).await, 200);
    assert_eq!(with(&[(none_match, &etag), (since, past)]).await, 412);
}

#[tokio::test]
async fn a_source_that_is_not_there_is_named() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", b"hello".to_vec()).await;
    for (source, status, code) in [
        ("/bucket/none", 404, "NoSuchKey"),
        ("/nothing/a", 404, "NoSuchBucket"),
        ("/bucket/a?versionId=abc", 400, "InvalidArgument"),
        ("http://elsewhere.test/bucket/a", 400, "InvalidArgument"),
        ("/bucket", 400, "InvalidArgument"),
        ("", 400, "InvalidArgument"),
    ] {
        let got = copy(&site, source, "/bucket/b", &[]).await;
        assert_eq!(got.refusal(), (status, code.to_owned()), "{source}");
    }
    let got = copy(&site, "/bucket/none", "/bucket/b", &[]).await;
    assert_eq!(got.element("Key"), "none");
    let got = copy(&site, "/bucket/a", "/nothing/b", &[]).await;
    assert_eq!(got.refusal(), (404, "NoSuchBucket".to_owned()));
    for source in ["/bucket/a?versionId=null", "http://s3.test/bucket/a"] {
        let got = copy(&site, source, "/bucket/b", &[]).await;
        assert_eq!(got.status, 200, "{source}");
    }
    let directive = [("x-amz-metadata-directive", "KEEP")];
    let got = copy(&site, "/bucket/a", "/bucket/b", &directive).await;
    assert_eq!(got.refusal(), (400, "InvalidArgument".to_owned()));
}

/// A client that requests a range must not get a copy of the whole object.
#[tokio::test]
async fn a_range_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", b"hello".to_vec()).await;
    for (name, argument) in [
        ("range", "Range"),
        ("x-amz-copy-source-range", "x-amz-copy-source-range"),
    ] {
        let made = copy(&site, "/bucket/a", "/bucket/b", &[(name, "bytes=0-1")]).await;
        assert_eq!(made.refusal(), (400, "InvalidArgument".to_owned()));
        assert_eq!(made.element("ArgumentName"), argument);
    }
    assert_eq!(commands(&site).0, 0);
}

#[tokio::test]
async fn a_body_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", b"hello".to_vec()).await;
    let source = [("x-amz-copy-source", "/bucket/a")];
    let got = site
        .call_with(Method::PUT, "/bucket/b", &source, "body")
        .await;
    assert_eq!(got.refusal(), (400, "UnexpectedContent".to_owned()));
    assert_eq!(commands(&site).0, 0);
}

#[tokio::test]
async fn from_another_domain_the_bytes_are_written_again() {
    let site = with_bobs(Site::new(2, 1).with_bucket().await).await;
    let sha1 = [("x-amz-checksum-algorithm", "SHA1")];
    for length in [0, 10, 10_000, 700_000, (16 << 20) + 5] {
        let body = pattern(length);
        let etag = put(&site, "/bucket/a", body.clone()).await;
        let before = commands(&site);
        let made = copy_as(&site, "root", "/bucket/a", "/bobs/b", &sha1).await;
        assert_eq!(made.status, 200, "{}", made.text());
        assert_eq!(made.element("ETag"), etag.replace('"', "&quot;"));
        assert!(!made.element("ChecksumSHA1").is_empty());
        assert_eq!(commands(&site), (before.0, before.1 + 1));
        site.call(Method::DELETE, "/bucket/a", "").await;
        let got = site.call_as("bob", Method::GET, "/bobs/b", &[], "").await;
        assert!(got.body == body && got.whole, "{length}");
        let kept = copy_as(&site, "root", "/bobs/b", "/bucket/c", &[]).await;
        assert_eq!(
            kept.element("ChecksumSHA1"),
            made.element("ChecksumSHA1"),
            "the algorithm of the source"
        );
    }
    let chunks = site.metadata.chunks();
    let domains: BTreeSet<u64> = chunks.iter().map(|chunk| chunk.domain).collect();
    assert_eq!(domains.len(), 2);
}

#[tokio::test]
async fn an_unreadable_source_is_not_copied() {
    let site = with_bobs(Site::new(1, 0).with_bucket().await).await;
    put(&site, "/bucket/a", pattern(5 << 20)).await;
    site.disks.fault(0, DiskFault::FlipsBits);
    let made = copy_as(&site, "root", "/bucket/a", "/bobs/b", &[]).await;
    assert_eq!(made.refusal(), (422, "DataLost".to_owned()));
    let asked = [("x-amz-checksum-algorithm", "SHA256")];
    let made = copy(&site, "/bucket/a", "/bucket/b", &asked).await;
    assert_eq!(made.refusal(), (422, "DataLost".to_owned()));
    assert_eq!(commands(&site), (0, 1));
}

#[tokio::test]
async fn a_source_that_changes_is_read_again() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", b"hello".to_vec()).await;
    site.metadata.fault(Fault::Refuse(Refusal::SourceChanged));
    let made = copy(&site, "/bucket/a", "/bucket/b", &[]).await;
    assert_eq!(made.status, 200, "{}", made.text());
    for _ in 0..cairn_service::tuning::COPY_TRIES {
        site.metadata.fault(Fault::Refuse(Refusal::SourceChanged));
    }
    let made = copy(&site, "/bucket/a", "/bucket/b", &[]).await;
    assert_eq!(made.refusal(), (503, "ServiceUnavailable".to_owned()));
    assert_eq!(commands(&site).0, 1);
    site.metadata.fault(Fault::Refuse(Refusal::NoSuchBucket));
    let made = copy(&site, "/bucket/a", "/bucket/b", &[]).await;
    assert_eq!(made.refusal(), (404, "NoSuchBucket".to_owned()));
}

#[tokio::test]
async fn an_unheard_outcome_is_asked_for_again_and_not_done_twice() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", b"hello".to_vec()).await;
    site.metadata.fault(Fault::DoneButUnknown);
    let clock = std::sync::Arc::clone(&site.clock);
    let passing = tokio::spawn(async move {
        loop {
            tokio::task::yield_now().await;
            clock.advance(std::time::Duration::from_millis(1));
        }
    });
    // The first attempt has already replaced the source, because the object is copied onto itself.
    let replace = [("x-amz-metadata-directive", "REPLACE")];
    let made = copy(&site, "/bucket/a", "/bucket/a", &replace).await;
    passing.abort();
    assert_eq!(made.status, 200, "{}", made.text());
    assert_eq!(commands(&site).0, 1);
}

#[tokio::test]
async fn a_source_longer_than_one_put_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", b"hello".to_vec()).await;
    let lengthen = |by| {
        site.metadata
            .change_rows::<ObjectKey>(|object| object.length = limits::PUT_LEN_MAX + by);
    };
    lengthen(1);
    let made = copy(&site, "/bucket/a", "/bucket/b", &[]).await;
    assert_eq!(made.refusal(), (400, "InvalidRequest".to_owned()));
    assert!(made.text().contains("5368709120"), "{}", made.text());
    lengthen(0);
    let made = copy(&site, "/bucket/a", "/bucket/b", &[]).await;
    assert_eq!(made.status, 200);
}

//! Reads of the past with `x-cairn-as-of`.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_s3::Timestamp;
use http::{Method, Request};
use serde_json::json;

use super::listing::all;
use crate::fakes::keyspace::cluster::{ClusterKey, CountersKey};
use crate::fakes::{Got, Site};

const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const AS_OF: &str = "x-cairn-as-of";

/// The state-machine time.
fn time(site: &Site) -> String {
    let counters = site.metadata.row(&CountersKey).unwrap();
    Timestamp::from_millis(counters.time_ms).to_iso8601()
}

async fn put(site: &Site, target: &str, body: &'static str) {
    let got = site.call(Method::PUT, target, body).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn versioned() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket?versioning", ENABLED).await;
    site
}

async fn at(site: &Site, time: &str, method: Method, target: &str) -> Got {
    site.call_with(method, target, &[(AS_OF, time)], "").await
}

#[tokio::test]
async fn a_read_names_its_time_in_the_header_or_in_the_query() {
    let site = versioned().await;
    put(&site, "/bucket/a", "one").await;
    let first = time(&site);
    put(&site, "/bucket/a", "other").await;
    let got = at(&site, &first, Method::GET, "/bucket/a").await;
    assert_eq!((got.status.as_u16(), got.text().as_str()), (200, "one"));
    assert!(!got.header("x-amz-version-id").is_empty());
    let head = at(&site, &first, Method::HEAD, "/bucket/a").await;
    assert_eq!(head.header("content-length"), "3");
    let in_query = format!("/bucket/a?x-cairn-as-of={}", first.replace(':', "%3A"));
    let got = site.call(Method::GET, &in_query, "").await;
    assert_eq!(got.text(), "one");
    let asked = [
        (AS_OF, first.as_str()),
        ("x-amz-object-attributes", "ObjectSize"),
    ];
    let got = site.call_with(Method::GET, "/bucket/a?attributes", &asked, "");
    assert_eq!(got.await.element("ObjectSize"), "3");
}

#[tokio::test]
async fn both_versions_of_the_listing_show_the_past() {
    let site = versioned().await;
    put(&site, "/bucket/a", "old").await;
    let then = time(&site);
    site.call(Method::DELETE, "/bucket/a", "").await;
    put(&site, "/bucket/b", "new").await;
    for target in ["/bucket", "/bucket?list-type=2"] {
        let got = at(&site, &then, Method::GET, target).await;
        assert_eq!(all(&got.text(), "Key"), ["a"], "{target}");
        let now = site.call(Method::GET, target, "").await;
        assert_eq!(all(&now.text(), "Key"), ["b"], "{target}");
    }
}

#[tokio::test]
async fn a_time_that_cannot_be_answered_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "/bucket/a", "x").await;
    let unversioned = time(&site);
    put(&site, "/bucket?versioning", ENABLED).await;
    let since = time(&site);
    let invalid = (400, "InvalidArgument".to_owned());
    for target in ["/bucket/a", "/bucket?list-type=2"] {
        let got = at(&site, &unversioned, Method::GET, target).await;
        assert_eq!(got.refusal(), invalid, "{target}");
        assert_eq!(got.element("Earliest"), since);
        let got = at(&site, "2999-01-01T00:00:00Z", Method::GET, target).await;
        assert_eq!(got.refusal(), invalid);
        assert!(!got.element("ServerTime").is_empty());
    }
    for (method, target) in [
        (Method::PUT, "/bucket/a"),
        (Method::DELETE, "/bucket/a"),
        (Method::GET, "/bucket?versions"),
        (Method::GET, "/bucket/a?versionId=null"),
        (Method::GET, "/bucket/a?acl"),
    ] {
        let got = at(&site, &since, method, target).await;
        assert_eq!(
            got.refusal(),
            (400, "InvalidRequest".to_owned()),
            "{target}"
        );
    }
}

fn alias(time: &str) -> String {
    let time_ms = Timestamp::from_rfc3339(time).unwrap().millis();
    format!("/bucket---{time_ms:013}-s3alias")
}

#[tokio::test]
async fn the_alias_of_a_time_is_a_bucket_that_can_only_be_read() {
    let site = versioned().await;
    put(&site, "/bucket/a", "old").await;
    put(&site, "/bucket/gone", "x").await;
    site.call(Method::DELETE, "/bucket/gone", "").await;
    let alias = alias(&time(&site));
    put(&site, "/bucket/a", "new").await;
    put(&site, "/bucket/b", "new").await;
    let call = async |method, rest: &str| site.call(method, &format!("{alias}{rest}"), "").await;
    assert_eq!(call(Method::GET, "/a").await.text(), "old");
    assert_eq!(call(Method::HEAD, "").await.status, 200);
    for rest in ["/b", "/gone", "/gone?tagging"] {
        assert_eq!(call(Method::GET, rest).await.refusal().1, "NoSuchKey");
    }
    for rest in ["", "?list-type=2", "?versions"] {
        assert_eq!(all(&call(Method::GET, rest).await.text(), "Key"), ["a"]);
    }
    for rest in ["", "/a"] {
        for method in [Method::PUT, Method::DELETE] {
            assert_eq!(call(method, rest).await.status, 403, "{rest}");
        }
    }
    let source = format!("{alias}/a");
    let copy = [("x-amz-copy-source", source.as_str())];
    site.call_with(Method::PUT, "/bucket/c", &copy, "").await;
    assert_eq!(site.call(Method::GET, "/bucket/c", "").await.text(), "old");
    for (time, code) in [
        ("0000000000001", "InvalidArgument"),
        ("9999999999999", "InvalidArgument"),
        ("1797956703", "InvalidBucketName"),
    ] {
        for rest in ["/a", "?list-type=2"] {
            let target = format!("/bucket---{time}-s3alias{rest}");
            assert_eq!(site.call(Method::GET, &target, "").await.refusal().1, code);
        }
    }
}

#[tokio::test]
async fn every_reader_fails_if_it_may_need_a_removed_version() {
    let site = versioned().await;
    put(&site, "/bucket/tables/a", "x").await;
    put(&site, "/bucket/tmp/a", "one").await;
    let removed = site.call(Method::PUT, "/bucket/tmp/a", "two").await;
    let then = time(&site);
    put(&site, "/bucket/tmp/a", "three").await;
    let replaced = time(&site);
    let version = removed.header("x-amz-version-id");
    let target = format!("/bucket/tmp/a?versionId={version}");
    site.call(Method::DELETE, &target, "").await;
    let alias = alias(&then);
    for (bucket, time) in [("/bucket", &[(AS_OF, then.as_str())][..]), (&alias, &[])] {
        for rest in ["/tmp/a", "", "?list-type=2&prefix=tmp/"] {
            let target = format!("{bucket}{rest}");
            let got = site.call_with(Method::GET, &target, time, "").await;
            assert_eq!(got.refusal(), (410, "IncompleteHistory".to_owned()));
            assert_eq!(got.element("IncompleteFrom"), then);
            assert_eq!(got.element("IncompleteUntil"), replaced);
            let allowed = [time, &[("x-cairn-allow-incomplete", "true")]].concat();
            let got = site.call_with(Method::GET, &target, &allowed, "").await;
            assert_eq!(got.status, 200, "{target}");
        }
        for rest in ["/tables/a", "?list-type=2&prefix=tables/"] {
            let target = format!("{bucket}{rest}");
            let got = site.call_with(Method::GET, &target, time, "").await;
            assert_eq!(got.status, 200, "{target}");
        }
    }
    let source = format!("{alias}/tmp/a");
    assert_eq!(site.call(Method::HEAD, &source, "").await.status, 410);
    let copy = [("x-amz-copy-source", source.as_str())];
    let copied = site.call_with(Method::PUT, "/bucket/c", &copy, "").await;
    assert_eq!(copied.status, 410);
}

/// A policy that allows `GetObject` does not give access to what was replaced or deleted.
#[tokio::test]
async fn the_past_needs_the_permissions_for_versions() {
    let site = versioned().await;
    put(&site, "/bucket/a", "x").await;
    let then = time(&site);
    let allow = |actions: &[&str]| {
        let resource = ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"];
        json!({ "Statement": {
            "Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resource
        }})
    };
    let read = async |target: &str, header: Option<&str>| {
        let mut request = Request::builder().uri(target).header("host", "s3.test");
        if let Some(time) = header {
            request = request.header(AS_OF, time);
        }
        let request = request.body(Bytes::new()).unwrap();
        site.send(request, Bytes::new()).await.status.as_u16()
    };
    for (actions, past) in [
        (["s3:GetObject", "s3:ListBucket"], 403),
        (["s3:GetObject*", "s3:ListBucket*"], 200),
    ] {
        let policy = allow(&actions).to_string();
        let stored = site.call(Method::PUT, "/bucket?policy", policy).await;
        assert_eq!(stored.status, 204, "{}", stored.text());
        for target in ["/bucket/a?", "/bucket?list-type=2&"] {
            assert_eq!(read(target, None).await, 200, "{target}");
            let in_query = format!("{target}{AS_OF}={then}");
            assert_eq!(read(&in_query, None).await, past, "{target}");
            let aliased = target.replace("/bucket", &alias(&then));
            assert_eq!(read(&aliased, None).await, past, "{target}");
            // A cache that ignores the header would show the past to everyone.
            assert_eq!(read(target, Some(&then)).await, 400, "{target}");
        }
    }
}

/// Below that level, no gap is recorded, so the result could be wrong.
#[tokio::test]
async fn during_an_upgrade_a_read_must_allow_an_incomplete_past() {
    let site = Site::new(1, 0);
    site.metadata
        .change_row(&ClusterKey, |row| row.level = LEVEL_OF_SAFE_DEFAULTS - 1);
    let site = site.with_bucket().await;
    put(&site, "/bucket?versioning", ENABLED).await;
    put(&site, "/bucket/a", "one").await;
    let time = time(&site);
    let allowed = [(AS_OF, time.as_str()), ("x-cairn-allow-incomplete", "true")];
    for target in [
        "/bucket/a",
        "/bucket",
        "/bucket?list-type=2",
        "/cas/objects/bucket/a",
    ] {
        let refused = at(&site, &time, Method::GET, target).await;
        assert_eq!(refused.status, 501, "{target}");
        assert!(refused.text().contains("--allow-incomplete"), "{target}");
        assert!(!refused.text().contains("not implemented"), "{target}");
        let got = site.call_with(Method::GET, target, &allowed, "").await;
        assert_eq!(got.status, 200, "{target}: {}", got.text());
    }
}

//! Annotations of objects.

use cairn_wire::metadata::ChangeEvent;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::json;

use super::policies::allow_bob;
use crate::fakes::keyspace::change::ChangeKey;
use crate::fakes::{Call, Got, Site};

const KEY: &str = "/bucket/key";

fn target(object: &str, name: &str) -> String {
    format!("{object}?annotation=&annotationName={name}")
}

async fn put(site: &Site, object: &str, name: &str, text: impl Into<bytes::Bytes>) -> Got {
    site.call(Method::PUT, &target(object, name), text).await
}

async fn get(site: &Site, object: &str, name: &str) -> Got {
    site.call(Method::GET, &target(object, name), "").await
}

/// Returns the names in a list, separated by blanks.
async fn names(site: &Site, object: &str) -> String {
    let list = format!("{object}?annotation=");
    let got = site.call(Method::GET, &list, "").await;
    assert_eq!(got.status, 200, "{}", got.text());
    super::listing::all(&got.text(), "AnnotationName").join(" ")
}

async fn with_object() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    assert_eq!(site.call(Method::PUT, KEY, "object").await.status, 200);
    site
}

#[tokio::test]
async fn a_text_comes_back_as_it_was_stored() {
    let site = with_object().await;
    let before = site.call(Method::HEAD, KEY, "").await;
    let long = "é".repeat(100_000);
    for (name, text) in [("short", "one"), ("long", long.as_str())] {
        let stored = put(&site, KEY, name, text.to_owned()).await;
        assert_eq!(stored.status, 200, "{}", stored.text());
        assert_eq!(stored.element("AnnotationName"), name);
        let mode = [("x-amz-checksum-mode", "ENABLED")];
        let target = target(KEY, name);
        let got = site.call_with(Method::GET, &target, &mode, "").await;
        assert!(got.whole && got.body == text, "{name}");
        assert_eq!(got.header("etag"), stored.header("etag"));
        let checksum = "x-amz-checksum-crc64nvme";
        assert_eq!(got.header(checksum), stored.header(checksum));
        assert_eq!(got.header("x-amz-checksum-type"), "FULL_OBJECT");
    }
    assert_eq!(names(&site, KEY).await, "long short");
    let after = site.call(Method::HEAD, KEY, "").await;
    assert_eq!(after.header("etag"), before.header("etag"));
    let last = site.metadata.rows::<ChangeKey>().pop().unwrap().1;
    assert_eq!(last.event(), ChangeEvent::AnnotationPut);
    assert_eq!(last.annotation, "long");
    assert!(last.principal.ends_with(":root"), "{}", last.principal);
    for time in ["first", "second"] {
        let got = site.call(Method::DELETE, &target(KEY, "long"), "").await;
        assert_eq!(got.status, 204, "{time}");
    }
    let missing = get(&site, KEY, "long").await;
    assert_eq!(missing.refusal(), (404, "NoSuchAnnotation".to_owned()));
    assert_eq!(site.call(Method::GET, KEY, "").await.body, "object");
}

#[tokio::test]
async fn a_list_has_pages_and_a_prefix() {
    let site = with_object().await;
    for name in ["a1", "a2", "b"] {
        assert_eq!(put(&site, KEY, name, "text").await.status, 200);
    }
    let list = format!("{KEY}?annotation=&annotation-prefix=a&max-annotation-results=1");
    let first = site.call(Method::GET, &list, "").await;
    assert_eq!(first.element("AnnotationName"), "a1");
    assert_eq!(first.element("Size"), "4");
    let token = first.element("NextContinuationToken");
    let list = format!(
        "{KEY}?annotation=&annotation-prefix=a&continuation-token={token}&max-annotation-results=1"
    );
    let second = site.call(Method::GET, &list, "").await;
    assert_eq!(second.element("AnnotationName"), "a2");
    assert_eq!(second.element("NextContinuationToken"), "");
}

#[tokio::test]
async fn impossible_annotations_are_refused() {
    let site = with_object().await;
    let long = "n".repeat(513);
    let big = "x".repeat((1 << 20) + 1);
    for (name, text, status, code) in [
        ("aws-x", "text", 400, "InvalidAnnotationName"),
        ("a%2Fb", "text", 400, "InvalidAnnotationName"),
        (long.as_str(), "text", 400, "AnnotationNameTooLong"),
        ("name", "", 400, "InvalidRequest"),
        ("name", big.as_str(), 400, "EntityTooLarge"),
    ] {
        let got = put(&site, KEY, name, text.to_owned()).await;
        assert_eq!(got.refusal(), (status, code.to_owned()), "{name}");
    }
    for length in [3, 5_000] {
        let got = put(&site, KEY, "name", vec![0xff; length]).await;
        assert_eq!(got.refusal(), (415, "UnsupportedMediaType".to_owned()));
    }
    let got = put(&site, "/bucket/none", "name", "text").await;
    assert_eq!(got.refusal(), (404, "NoSuchKey".to_owned()));
    assert_eq!(names(&site, KEY).await, "");
}

#[tokio::test]
async fn a_change_can_depend_on_the_etag_of_the_object() {
    let site = with_object().await;
    let head = site.call(Method::HEAD, KEY, "").await;
    let name = target(KEY, "name");
    for (etag, status) in [("\"other\"", 412), (head.header("etag"), 200)] {
        let condition = [("x-amz-object-if-match", etag)];
        let got = site.call_with(Method::PUT, &name, &condition, "text");
        assert_eq!(got.await.status, status, "{etag}");
    }
    let condition = [("x-amz-object-if-match", "other")];
    let got = site.call_with(Method::DELETE, &name, &condition, "");
    assert_eq!(got.await.refusal(), (412, "PreconditionFailed".to_owned()));
    assert_eq!(names(&site, KEY).await, "name");
}

#[tokio::test]
async fn a_copy_gets_the_annotations_unless_they_are_excluded() {
    let site = with_object().await;
    assert_eq!(put(&site, KEY, "a", "text").await.status, 200);
    let long = "long ".repeat(2_000);
    assert_eq!(put(&site, KEY, "b", long.clone()).await.status, 200);
    let created = site.call_as("bob", Method::PUT, "/bobs", &[], "").await;
    assert_eq!(created.status, 200, "{}", created.text());
    let source = ("x-amz-copy-source", KEY);
    let directive = |value| ("x-amz-object-annotation-directive", value);
    for (to, headers, expected) in [
        ("/bucket/copy", &[source][..], "a b"),
        ("/bucket/copy", &[source, directive("EXCLUDE")], ""),
        ("/bucket/copy", &[source, directive("COPY")], "a b"),
        ("/bobs/copy", &[source], "a b"),
    ] {
        let copied = site.call_as("root", Method::PUT, to, headers, "").await;
        assert_eq!(copied.status, 200, "{}", copied.text());
        let list = format!("{to}?annotation=");
        let got = site.call_as("root", Method::GET, &list, &[], "").await;
        let found = super::listing::all(&got.text(), "AnnotationName");
        assert_eq!(found.join(" "), expected, "{to} {headers:?}");
    }
    let rewritten = target("/bobs/copy", "b");
    let got = site.call_as("bob", Method::GET, &rewritten, &[], "");
    assert!(got.await.body == long);
    // The copy changes without its source.
    assert_eq!(put(&site, "/bucket/copy", "a", "other").await.status, 200);
    assert_eq!(get(&site, KEY, "a").await.body, "text");
    assert_eq!(get(&site, "/bucket/copy", "a").await.body, "other");
    let wrong = [source, directive("REPLACE")];
    let got = site.call_with(Method::PUT, "/bucket/copy", &wrong, "");
    assert_eq!(got.await.refusal(), (400, "InvalidArgument".to_owned()));
}

#[tokio::test]
async fn annotations_are_encrypted_like_their_object() {
    let site = with_object().await;
    let long = "long ".repeat(2_000);
    for (name, text) in [("a", "text"), ("b", long.as_str())] {
        assert_eq!(put(&site, KEY, name, text.to_owned()).await.status, 200);
    }
    // The copy replaces its source, whose annotations have to be written again.
    let encrypt = [
        ("x-amz-copy-source", KEY),
        ("x-amz-server-side-encryption", "AES256"),
    ];
    let copied = site.call_with(Method::PUT, KEY, &encrypt, "").await;
    assert_eq!(copied.status, 200, "{}", copied.text());
    assert_eq!(put(&site, KEY, "c", "new").await.status, 200);
    let copy = [("x-amz-copy-source", KEY)];
    let copied = site.call_with(Method::PUT, "/bucket/copy", &copy, "").await;
    assert_eq!(copied.status, 200, "{}", copied.text());
    for object in [KEY, "/bucket/copy"] {
        for (name, text) in [("a", "text"), ("b", long.as_str()), ("c", "new")] {
            let got = get(&site, object, name).await;
            assert!(got.whole && got.body == text, "{object} {name}");
            assert_eq!(got.header("x-amz-server-side-encryption"), "AES256");
        }
    }
}

#[tokio::test]
async fn annotations_need_permissions_of_their_own() {
    let site = with_object().await;
    assert_eq!(put(&site, KEY, "name", "text").await.status, 200);
    let bob = async |method: Method, target: &str| {
        let got = site.call_as("bob", method, target, &[], "").await;
        got.status.as_u16()
    };
    let (one, none) = (target(KEY, "name"), json!({}));
    let objects = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"];
    allow_bob(&site, &objects, none.clone()).await;
    assert_eq!(bob(Method::GET, &one).await, 403);
    assert_eq!(bob(Method::DELETE, &one).await, 403);
    allow_bob(&site, &["s3:GetObjectAnnotation"], none.clone()).await;
    assert_eq!(bob(Method::GET, &one).await, 200);
    assert_eq!(bob(Method::DELETE, &one).await, 403);
    allow_bob(&site, &["s3:DeleteObjectAnnotation"], none).await;
    assert_eq!(bob(Method::DELETE, &one).await, 204);
    let open = json!({ "StringEquals": { "s3:annotation-prefix": "open" } });
    allow_bob(&site, &["s3:ListObjectAnnotations"], open).await;
    let list = format!("{KEY}?annotation=");
    assert_eq!(bob(Method::GET, &list).await, 403);
    let list = format!("{list}&annotation-prefix=open");
    assert_eq!(bob(Method::GET, &list).await, 200);
}

#[tokio::test]
async fn a_request_can_name_the_version() {
    let site = with_object().await;
    assert_eq!(put(&site, KEY, "old", "text").await.status, 200);
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let enabled = site.call(Method::PUT, "/bucket?versioning", enabled).await;
    assert_eq!(enabled.status, 200);
    let written = site.call(Method::PUT, KEY, "newer").await;
    let newer = written.header("x-amz-version-id");
    assert_eq!(names(&site, KEY).await, "");
    let stored = put(&site, KEY, "new", "text").await;
    assert_eq!(stored.header("x-amz-object-version-id"), newer);
    let listed = async |version: &str| {
        let list = format!("{KEY}?annotation=&versionId={version}");
        let got = site.call(Method::GET, &list, "").await;
        assert_eq!(got.header("x-amz-object-version-id"), version);
        super::listing::all(&got.text(), "AnnotationName").join(" ")
    };
    assert_eq!(listed("null").await, "old");
    assert_eq!(listed(newer).await, "new");
    let old = format!("{}&versionId=null", target(KEY, "old"));
    assert_eq!(site.call(Method::GET, &old, "").await.body, "text");
    assert_eq!(site.call(Method::DELETE, &old, "").await.status, 204);
    assert_eq!(listed("null").await, "");
}

#[tokio::test]
async fn an_object_that_is_replaced_meanwhile_gets_the_annotation() {
    let site = with_object().await;
    let log = site.metadata.log();
    let Some(Command::PutObject(again)) = log.last().cloned() else {
        panic!("{log:?}");
    };
    let is_due = |call: Call<'_>| matches!(call, Call::Propose(Command::PutAnnotation(_)));
    site.metadata.before(is_due, move |metadata| {
        metadata.run(Command::PutObject(again));
    });
    assert_eq!(put(&site, KEY, "name", "text").await.status, 200);
    assert_eq!(names(&site, KEY).await, "name");
}

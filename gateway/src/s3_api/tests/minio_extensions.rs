//! What clients of MinIO add to S3 requests has its effect, is harmless, or is refused.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;

use crate::fakes::{Got, Site};

const FORCE: [(&str, &str); 1] = [("x-minio-force-delete", "true")];

/// Writes an object, and returns its version ID.
async fn put(site: &Site, key: &str) -> String {
    let got = site.call(Method::PUT, &format!("/bucket/{key}"), "x").await;
    assert_eq!(got.status, 200, "{}", got.text());
    got.header("x-amz-version-id").to_owned()
}

async fn set_versioning(site: &Site, status: &str) {
    let document =
        format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
    let got = site.call(Method::PUT, "/bucket?versioning", document).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn versions(site: &Site) -> String {
    site.call(Method::GET, "/bucket?versions", "").await.text()
}

async fn force(site: &Site, target: &str) -> Got {
    site.call_with(Method::DELETE, target, &FORCE, "").await
}

async fn force_many(site: &Site, keys: &[&str]) -> Got {
    let objects = keys
        .iter()
        .map(|key| ["<Object><Key>", key, "</Key></Object>"].concat());
    let document = format!("<Delete>{}</Delete>", objects.collect::<String>());
    let md5 = STANDARD.encode(cairn_digest::Md5::of(document.as_bytes()));
    let headers = [FORCE[0], ("content-md5", md5.as_str())];
    site.call_with(Method::POST, "/bucket?delete", &headers, document)
        .await
}

#[tokio::test]
async fn a_forced_deletion_is_refused_if_objects_below_the_key_would_remain() {
    let site = Site::new(1, 0).with_bucket().await;
    for key in [
        "a",
        "a.txt",
        "ab/c",
        "dir",
        "dir/",
        "dir/file",
        "only/below",
    ] {
        put(&site, key).await;
    }
    let before = versions(&site).await;
    for target in [
        "/bucket",
        "/bucket/dir",
        "/bucket/dir/",
        "/bucket/only",
        "/bucket/only/",
    ] {
        assert_eq!(force(&site, target).await.status, 501, "{target}");
    }
    let presigned = "/bucket/dir?X-Minio-Force-Delete=true";
    assert_eq!(site.call(Method::DELETE, presigned, "").await.status, 501);
    assert_eq!(force_many(&site, &["a", "dir", "dir/"]).await.status, 501);
    let foreign = site.call_as("bob", Method::DELETE, "/bucket/dir", &FORCE, "");
    assert_eq!(foreign.await.status, 403);
    assert_eq!(versions(&site).await, before);

    let longest = format!("/bucket/{}", "k".repeat(1_024));
    for target in ["/bucket/a", "/bucket/missing", &longest] {
        assert_eq!(force(&site, target).await.status, 204, "{target}");
    }
    let rest = ["a.txt", "ab/c", "dir", "dir/", "dir/file", "only/below"];
    assert_eq!(force_many(&site, &rest).await.status, 200);
    assert_eq!(force(&site, "/bucket").await.status, 204);
}

#[tokio::test]
async fn a_forced_deletion_is_refused_if_a_version_would_remain() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "null").await;
    // The first gateway has cached the bucket without versioning.
    set_versioning(&site.another_gateway(), "Enabled").await;
    assert_eq!(force(&site, "/bucket/null").await.status, 501);
    let (oldest, newest) = (put(&site, "two").await, put(&site, "two").await);
    let before = versions(&site).await;
    for status in ["Enabled", "Suspended"] {
        set_versioning(&site, status).await;
        for target in [
            "/bucket/null",
            "/bucket/missing",
            "/bucket/two",
            &format!("/bucket/two?versionId={oldest}"),
            &format!("/bucket/two?versionId={newest}"),
        ] {
            assert_eq!(force(&site, target).await.status, 501, "{target}");
        }
        assert_eq!(force_many(&site, &["two"]).await.status, 501);
    }
    assert_eq!(versions(&site).await, before);

    let oldest = format!("/bucket/two?versionId={oldest}");
    for (value, status) in [("perhaps", 400), ("1", 501), ("False", 204)] {
        let header = [(FORCE[0].0, value)];
        let got = site.call_with(Method::DELETE, &oldest, &header, "").await;
        assert_eq!(got.status, status, "{value}");
    }
    let last = format!("/bucket/two?versionId={newest}");
    assert_eq!(force(&site, &last).await.status, 204);
    assert!(!versions(&site).await.contains("<Key>two</Key>"));
}

#[tokio::test]
async fn instructions_are_refused_and_hints_are_accepted() {
    const SNOWBALL: &str = "x-amz-meta-snowball-auto-extract";
    let site = Site::new(1, 0).with_bucket().await;
    for (method, target, name, status) in [
        (Method::PUT, "/bucket/a.zip", "x-minio-extract", 200),
        (Method::GET, "/bucket/a.zip", "x-minio-extract", 200),
        (Method::GET, "/bucket/a.zip/b", "x-minio-extract", 501),
        (Method::GET, "/bucket?list-type=2", "x-minio-extract", 200),
        (
            Method::GET,
            "/bucket?list-type=2&prefix=a.zip%2F",
            "x-minio-extract",
            501,
        ),
        (Method::PUT, "/bucket/a.tar", SNOWBALL, 501),
        (Method::PUT, "/bucket/b", "x-minio-meta-colour", 501),
        (Method::PUT, "/bucket/b", "x-minio-invented", 501),
        (
            Method::PUT,
            "/bucket/b",
            "x-minio-source-replication-check",
            501,
        ),
        (
            Method::DELETE,
            "/bucket/a.zip",
            "x-minio-source-replication-check",
            501,
        ),
        (
            Method::DELETE,
            "/bucket/a.zip",
            "x-minio-source-deletemarker",
            501,
        ),
        (
            Method::HEAD,
            "/bucket/a.zip",
            "x-minio-source-deletemarker",
            200,
        ),
        (Method::GET, "/bucket/a.zip", "x-minio-invented", 200),
        (Method::PUT, "/bucket/a.zip", "x-minio-source-mtime", 200),
        (Method::PUT, "/bucket/a.zip", "x-minio-source-etag", 200),
        (
            Method::PUT,
            "/bucket/a.zip",
            "x-minio-source-replication-request",
            200,
        ),
        (Method::PUT, "/other", "x-minio-force-create", 200),
    ] {
        let header = [(name, "true")];
        let got = site.call_with(method.clone(), target, &header, "").await;
        assert_eq!(got.status, status, "{method} {target} {name}");
    }
    let listed = site.call(Method::GET, "/bucket?list-type=2", "").await;
    assert_eq!(listed.element("KeyCount"), "1");
}

#[tokio::test]
async fn an_operation_of_minio_is_never_answered_with_a_listing_or_the_object() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "key").await;
    for (target, status) in [
        ("/bucket?replication-metrics=2", 501),
        ("/bucket?replication-check", 501),
        ("/bucket?minio-inventory&id=a", 501),
        ("/bucket?qos", 501),
        ("/bucket/key?lambdaArn=arn", 501),
        ("/bucket?events=ObjectCreated", 400),
        ("/bucket?events=", 400),
        ("/bucket?list-type=2&metadata=true&unsorted=true", 200),
        ("/bucket/key?qos=1&events=x", 200),
    ] {
        let got = site.call(Method::GET, target, "").await;
        assert_eq!(got.status, status, "{target}");
    }
}

//! Lifecycle rules and storage classes: what responses say about them, and what the jobs do.

use std::time::Duration;

use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;

use crate::fakes::{Got, Site, pattern};

pub(super) const ENABLED: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
/// A day of the rules, and a little more.
const DAY: Duration = Duration::from_millis(1_100);

/// Creates a bucket in a cluster whose days last a second.
async fn with_short_days() -> Site {
    let site = Site::new(2, 1);
    let setting = |name: &str, value: &str| wire::Header {
        name: format!("defaults.{name}"),
        value: value.to_owned(),
    };
    site.metadata.run(Command::PutSettings(wire::PutSettings {
        extra: vec![
            setting("lifecycle_day", "1s"),
            setting("extra_storage_classes", "FAST"),
        ],
        ..wire::PutSettings::default()
    }));
    site.with_bucket().await
}

pub(super) async fn call(
    site: &Site,
    method: Method,
    target: &str,
    body: impl Into<bytes::Bytes>,
) -> Got {
    let got = site.call(method, target, body).await;
    assert!(got.status.is_success(), "{target}: {}", got.text());
    got
}

/// Stores a rule with a prefix.
async fn put_rule(site: &Site, prefix: &str, actions: &str) -> Got {
    let rules = format!(
        "<LifecycleConfiguration><Rule><ID>one</ID><Status>Enabled</Status>\
         <Filter><Prefix>{prefix}</Prefix></Filter>{actions}</Rule></LifecycleConfiguration>"
    );
    site.call(Method::PUT, "/bucket?lifecycle", rules).await
}

/// Lets the gateway work on jobs until a request is answered as expected.
pub(super) async fn until(
    site: &Site,
    method: Method,
    target: &str,
    is_done: impl Fn(&Got) -> bool,
) {
    let gateway = site.gateway.clone();
    let working = tokio::spawn(async move { gateway.inner.jobs.keep().await });
    for _ in 0..1_000 {
        let got = site.call(method.clone(), target, "").await;
        if is_done(&got) {
            working.abort();
            return;
        }
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
        site.clock.advance(Duration::from_secs(1));
    }
    let got = site.call(method, target, "").await;
    panic!("{target}: {} {:?}", got.status, got.headers);
}

#[tokio::test]
async fn rules_are_stored_and_removed() {
    let site = Site::new(1, 0).with_bucket().await;
    let expire = "<Expiration><Days>3</Days></Expiration>";
    let put = put_rule(&site, "a/", expire).await;
    assert_eq!(put.status, 200, "{}", put.text());
    let minimum = "x-amz-transition-default-minimum-object-size";
    assert_eq!(put.header(minimum), "all_storage_classes_128K");
    let got = call(&site, Method::GET, "/bucket?lifecycle", "").await;
    assert_eq!(
        (got.element("ID"), got.element("Days")),
        ("one".into(), "3".into())
    );
    assert_eq!(got.header(minimum), "all_storage_classes_128K");
    let written = call(&site, Method::PUT, "/bucket/a/b", "x").await;
    let expiration = written.header("x-amz-expiration");
    assert!(expiration.starts_with("expiry-date=\""), "{expiration}");
    assert!(
        expiration.ends_with("00:00:00 GMT\", rule-id=\"one\""),
        "{expiration}"
    );
    let head = call(&site, Method::HEAD, "/bucket/a/b", "").await;
    assert_eq!(head.header("x-amz-expiration"), expiration);
    let other = call(&site, Method::PUT, "/bucket/b", "x").await;
    assert_eq!(other.header("x-amz-expiration"), "");
    let refused = put_rule(&site, "", "<Expiration><Days>0</Days></Expiration>").await;
    assert_eq!(refused.refusal(), (400, "InvalidArgument".to_owned()));
    call(&site, Method::DELETE, "/bucket?lifecycle", "").await;
    let missing = site.call(Method::GET, "/bucket?lifecycle", "").await;
    assert_eq!(missing.refusal().1, "NoSuchLifecycleConfiguration");
}

#[tokio::test]
async fn objects_expire_and_the_change_log_says_why() {
    let site = with_short_days().await;
    let expire = "<Expiration><Days>1</Days></Expiration>";
    assert_eq!(put_rule(&site, "a/", expire).await.status, 200);
    for key in ["a/1", "b"] {
        call(&site, Method::PUT, &format!("/bucket/{key}"), "x").await;
    }
    site.metadata.advance(DAY);
    until(&site, Method::GET, "/bucket/a/1", |got| got.status == 404).await;
    call(&site, Method::GET, "/bucket/b", "").await;
    let changes = call(&site, Method::GET, "/v1/changes?bucket=bucket", "").await;
    let changes = changes.text();
    assert!(changes.contains("LifecycleExpiration:Delete"), "{changes}");
}

#[tokio::test]
async fn old_versions_and_lone_markers_are_removed() {
    let site = with_short_days().await;
    call(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
    let rule = "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>\
                <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>";
    assert_eq!(put_rule(&site, "", rule).await.status, 200);
    for _ in 0..2 {
        call(&site, Method::PUT, "/bucket/a", "x").await;
    }
    call(&site, Method::DELETE, "/bucket/a", "").await;
    call(&site, Method::PUT, "/bucket/b", "x").await;
    site.metadata.advance(DAY);
    let is_left = |got: &Got| !got.text().contains("<Key>a</Key>");
    until(&site, Method::GET, "/bucket?versions", is_left).await;
    call(&site, Method::GET, "/bucket/b", "").await;
}

#[tokio::test]
async fn a_version_does_not_expire_before_it_is_replicated() {
    let site = with_short_days().await;
    call(&site, Method::PUT, "/copy", "").await;
    for target in ["/bucket?versioning", "/copy?versioning"] {
        call(&site, Method::PUT, target, ENABLED).await;
    }
    let rules = "<ReplicationConfiguration><Rule><Prefix>a</Prefix><Status>Enabled</Status>\
                 <Destination><Bucket>arn:aws:s3:::copy</Bucket></Destination></Rule></ReplicationConfiguration>";
    call(&site, Method::PUT, "/bucket?replication", rules).await;
    let expire = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>";
    put_rule(&site, "", expire).await;
    // No gateway replicates, and the pass reaches the other key last.
    for target in ["/bucket/a", "/bucket/a", "/bucket/b", "/bucket/b"] {
        call(&site, Method::PUT, target, "1").await;
    }
    site.metadata.advance(3 * DAY);
    let versions = |got: &Got, key: &str| got.text().matches(&format!("<Key>{key}</Key>")).count();
    until(&site, Method::GET, "/bucket?versions", |got| {
        versions(got, "b") == 1
    })
    .await;
    let listed = call(&site, Method::GET, "/bucket?versions", "").await;
    assert_eq!(versions(&listed, "a"), 2);
}

#[tokio::test]
async fn the_objects_of_a_fork_age_from_the_fork_on() {
    // Only an encrypted object is copied by itself, which stores its time in another field.
    for headers in [&[][..], &[("x-amz-server-side-encryption", "AES256")]] {
        let site = with_short_days().await;
        call(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
        for target in ["/bucket/a", "/bucket/z"] {
            site.call_with(Method::PUT, target, headers, "x").await;
        }
        call(&site, Method::PUT, "/bucket--old-s3alias", "").await;
        site.metadata.advance(100 * DAY);
        let fork = "/v1/buckets/bucket/snapshots/old/fork";
        call(&site, Method::POST, fork, r#"{"to": "trial"}"#).await;
        // The second rule shows that a pass has gone beyond the first key.
        let rules = "<LifecycleConfiguration>\
            <Rule><Status>Enabled</Status><Prefix>a</Prefix><Expiration><Days>90</Days></Expiration></Rule>\
            <Rule><Status>Enabled</Status><Prefix>z</Prefix><Expiration><Days>1</Days></Expiration></Rule>\
            </LifecycleConfiguration>";
        until(&site, Method::GET, "/trial/z", |got| got.status == 200).await;
        call(&site, Method::PUT, "/trial?lifecycle", rules).await;
        site.metadata.advance(DAY);
        until(&site, Method::GET, "/trial/z", |got| got.status == 404).await;
        call(&site, Method::GET, "/trial/a", "").await;
    }
}

#[tokio::test]
async fn forgotten_uploads_are_aborted() {
    let site = with_short_days().await;
    let abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>\
                 </AbortIncompleteMultipartUpload>";
    assert_eq!(put_rule(&site, "", abort).await.status, 200);
    let created = call(&site, Method::POST, "/bucket/a?uploads", "").await;
    assert_eq!(created.header("x-amz-abort-rule-id"), "one");
    site.metadata.advance(DAY);
    let is_empty = |got: &Got| !got.text().contains("<UploadId>");
    until(&site, Method::GET, "/bucket?uploads", is_empty).await;
}

#[tokio::test]
async fn a_moved_object_gets_the_coding_of_its_class() {
    let site = with_short_days().await;
    let body = pattern(300_000);
    let target = "/v1/storage-classes/FAST";
    let set = site.call_as("root", Method::PUT, target, &[], r#"{"coding":"1+1"}"#);
    let set = set.await;
    assert_eq!(set.status, 200, "{}", set.text());
    let rule = "<Transition><Days>1</Days><StorageClass>FAST</StorageClass></Transition>";
    assert_eq!(put_rule(&site, "", rule).await.status, 200);
    call(&site, Method::PUT, "/bucket/a", body.clone()).await;
    let coding = || {
        let chunks = site.metadata.chunks();
        let live = chunks.iter().find_map(|chunk| chunk.coding);
        live.map(|coding| (coding.data, coding.parity))
    };
    assert_eq!(coding(), Some((2, 1)));
    site.metadata.advance(DAY);
    until(&site, Method::HEAD, "/bucket/a", |got| {
        got.header("x-amz-storage-class") == "FAST" && coding() == Some((1, 1))
    })
    .await;
    let got = call(&site, Method::GET, "/bucket/a", "").await;
    assert!(got.body == body, "the bytes stay the same");
}

#[tokio::test]
async fn classes_are_labels_and_buckets_have_a_default() {
    let site = with_short_days().await;
    let default = |class: &str| {
        format!(
            "<DefaultStorageClassConfiguration><DefaultStorageClass>{class}</DefaultStorageClass>\
             </DefaultStorageClassConfiguration>"
        )
    };
    let class_of = async |key: &str| {
        let head = call(&site, Method::HEAD, &format!("/bucket/{key}"), "").await;
        head.header("x-amz-storage-class").to_owned()
    };
    let named = [("x-amz-storage-class", "GLACIER")];
    let put = site.call_with(Method::PUT, "/bucket/a", &named, "x").await;
    assert_eq!(put.status, 200, "{}", put.text());
    let head = call(&site, Method::HEAD, "/bucket/a", "").await;
    assert_eq!(head.header("x-amz-storage-class"), "GLACIER");
    assert_eq!(head.header("x-amz-restore"), "ongoing-request=\"false\"");
    let restore = "<RestoreRequest><Days>1</Days></RestoreRequest>";
    call(&site, Method::POST, "/bucket/a?restore", restore).await;
    let unknown = [("x-amz-storage-class", "SLOW")];
    let refused = site
        .call_with(Method::PUT, "/bucket/a", &unknown, "x")
        .await;
    assert_eq!(refused.refusal().1, "InvalidStorageClass");
    call(
        &site,
        Method::PUT,
        "/bucket?default-storage-class",
        default("fast"),
    )
    .await;
    let shown = call(&site, Method::GET, "/bucket?default-storage-class", "").await;
    assert_eq!(shown.element("DefaultStorageClass"), "FAST");
    call(&site, Method::PUT, "/bucket/b", "x").await;
    assert_eq!(class_of("b").await, "FAST");
    let from = [
        ("x-amz-copy-source", "/bucket/a"),
        ("x-amz-storage-class", "STANDARD"),
    ];
    let copied = site.call_with(Method::PUT, "/bucket/c", &from, "").await;
    assert_eq!(copied.status, 200, "{}", copied.text());
    assert_eq!(class_of("c").await, "");
    let listed = call(&site, Method::GET, "/bucket?list-type=2", "").await;
    assert_eq!(listed.element("StorageClass"), "GLACIER");
}

//! Restores of one version, edits of metadata, and the placement of shards.

use cairn_wire::metadata as wire;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Call, Got, Site};

const KEPT: [(&str, &str); 5] = [
    ("cache-control", "no-store"),
    ("x-amz-meta-kept", "yes"),
    ("x-amz-storage-class", "STANDARD_IA"),
    ("x-amz-server-side-encryption", "aws:kms"),
    ("x-amz-website-redirect-location", "/other"),
];
const LOCK: [(&str, &str); 3] = [
    ("x-amz-object-lock-legal-hold", "ON"),
    ("x-amz-object-lock-mode", "COMPLIANCE"),
    (
        "x-amz-object-lock-retain-until-date",
        "2040-01-01T00:00:00Z",
    ),
];

async fn put(site: &Site, target: &str, headers: &[(&str, &str)], body: &'static str) -> Got {
    let got = site.call_with(Method::PUT, target, headers, body).await;
    assert_eq!(got.status, 200, "{}", got.text());
    got
}

/// Returns a site with the public, tagged and locked object `a`, and its version.
async fn with_object() -> (Site, String) {
    let site = Site::new(1, 0);
    let settings = [
        ("x-amz-bucket-object-lock-enabled", "true"),
        ("x-amz-object-ownership", "ObjectWriter"),
    ];
    put(&site, "/bucket", &settings, "").await;
    let mut headers = vec![
        ("x-amz-acl", "public-read"),
        ("x-amz-tagging", "a=b"),
        ("x-amz-meta-old", "1"),
        ("content-md5", "FJYD5sA1FjYqjaI/Yk25RQ=="),
    ];
    headers.extend(KEPT.into_iter().chain(LOCK));
    let written = put(&site, "/bucket/a", &headers, "old").await;
    (site, written.header("x-amz-version-id").to_owned())
}

async fn post(site: &Site, route: &str, document: &Value) -> u16 {
    let target = format!("/v1/buckets/bucket/{route}");
    let got = site.call_as("alice", Method::POST, &target, &[], document.to_string());
    got.await.status.as_u16()
}

async fn read_unchanged(site: &Site) -> Got {
    let got = site.call(Method::GET, "/bucket/a", "").await;
    assert_eq!(got.text(), "old");
    for (name, value) in KEPT.into_iter().chain([("x-amz-tagging-count", "1")]) {
        assert_eq!(got.header(name), value);
    }
    let acl = site.call(Method::GET, "/bucket/a?acl", "").await;
    assert!(acl.text().contains("AllUsers"));
    got
}

#[tokio::test]
async fn an_edit_changes_only_what_it_names() {
    let (site, _) = with_object().await;
    let before = read_unchanged(&site).await;
    for (status, edit) in [
        (412, json!({ "key": "a", "if_match": "other" })),
        (400, json!({ "key": "a", "content_type": "a\nb" })),
        (
            400,
            json!({ "key": "a", "set": { "long": "x".repeat(3_000) } }),
        ),
        (
            204,
            json!({ "key": "a", "content_type": "a/b", "set": { "New": "2" }, "remove": ["old"] }),
        ),
    ] {
        assert_eq!(post(&site, "metadata", &edit).await, status, "{edit}");
    }
    let after = read_unchanged(&site).await;
    assert_eq!(after.header("content-type"), "a/b");
    assert_eq!(after.header("x-amz-meta-new"), "2");
    assert!(!after.headers.contains_key("x-amz-meta-old"));
    for (name, _) in LOCK {
        assert_eq!(after.header(name), before.header(name));
    }
}

#[tokio::test]
async fn an_edit_needs_the_permissions_for_all_that_it_keeps() {
    let (site, _) = with_object().await;
    for action in [
        "GetObject",
        "GetObjectTagging",
        "PutObject",
        "PutObjectAcl",
        "PutObjectTagging",
        "PutObjectRetention",
        "PutObjectLegalHold",
    ] {
        let denial = json!({ "Effect": "Deny", "Principal": "*", "Action": format!("s3:{action}"), "Resource": "arn:aws:s3:::bucket/*" });
        let policy = json!({ "Statement": [denial] }).to_string();
        let set = site.call_as("alice", Method::PUT, "/bucket?policy", &[], policy);
        assert!(set.await.status.is_success());
        assert_eq!(
            post(&site, "metadata", &json!({ "key": "a" })).await,
            403,
            "{action}"
        );
    }
}

#[tokio::test]
async fn a_restore_keeps_the_attributes_and_follows_only_the_named_version() {
    let (site, old) = with_object().await;
    let new = put(&site, "/bucket/a", &[], "new").await;
    let restore =
        json!({ "key": "a", "version_id": old, "if_latest": new.header("x-amz-version-id") });
    assert_eq!(post(&site, "restore-version", &restore).await, 204);
    read_unchanged(&site).await;
    assert_eq!(post(&site, "restore-version", &restore).await, 412);
    let listed = site.call(Method::GET, "/bucket?versions", "").await;
    assert_eq!(listed.text().matches("<Version>").count(), 3);
}

#[tokio::test]
async fn a_copy_in_place_undoes_no_concurrent_change() {
    for route in ["metadata", "restore-version"] {
        for change in ["acl", "tags", "legal hold", "same content"] {
            let (site, version_id) = with_object().await;
            let Some(Command::PutObject(upload)) = site.metadata.log().pop() else {
                panic!("the upload is not the last command");
            };
            let query = wire::GetObject {
                bucket: upload.bucket,
                key: upload.key.clone(),
            };
            let Answer::Object(found) = site.metadata.answer(Query::GetObject(query)) else {
                panic!("unexpected response");
            };
            let (bucket, wire::Object { key, version, .. }) =
                (upload.bucket, *found.object.unwrap());
            let command = match change {
                "acl" => Command::PutObjectAcl(wire::PutObjectAcl {
                    bucket,
                    key,
                    version,
                    ..Default::default()
                }),
                "tags" => Command::PutObjectTags(wire::PutObjectTags {
                    bucket,
                    key,
                    version,
                    ..Default::default()
                }),
                "legal hold" => Command::PutObjectLock(wire::PutObjectLock {
                    bucket,
                    key,
                    version,
                    legal_hold: Some(false),
                    ..Default::default()
                }),
                _ => Command::PutObject(upload),
            };
            site.metadata.before(
                |call| matches!(call, Call::Propose(Command::CopyObject(_))),
                |metadata| drop(metadata.run(command)),
            );
            let mut request = json!({ "key": "a" });
            if route == "restore-version" {
                request["version_id"] = json!(version_id);
            }
            assert_eq!(post(&site, route, &request).await, 412, "{route}, {change}");
            assert_eq!(post(&site, route, &request).await, 204, "{route}, {change}");
        }
    }
}

#[tokio::test]
async fn the_placement_has_each_shard_on_its_own_disk() {
    let site = Site::new(2, 1).with_bucket().await;
    put(&site, "/bucket/a", &[], "x".repeat(1 << 20).leak()).await;
    let target = "/v1/buckets/bucket/placement?key=a";
    let got = site.call_as("root", Method::GET, target, &[], "").await;
    let placement: Value = serde_json::from_str(&got.text()).unwrap();
    assert_eq!(placement["codings"], json!(["2+1"]));
    let disks = placement["disks"].as_array().unwrap();
    assert_eq!(disks.len(), 3);
    assert!(
        disks
            .iter()
            .all(|disk| disk["shards"] == placement["chunks"])
    );
}

//! What restores and deletions leave alone, and what their dry runs say.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_api::jobs::{DryRunPage, PlannedAction, PlannedChange, PlannedTotals};
use cairn_s3::Timestamp;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::{Value, json};

use super::{ENABLED, counts, done, keys, put, submit, until, with_objects, work};
use crate::fakes::keyspace::cluster::CountersKey;
use crate::fakes::{Call, DiskFault, Got, Site, pattern};
use crate::settings::Settings;

pub(super) async fn must(site: &Site, method: Method, target: &str, body: &str) -> Got {
    let md5 = STANDARD.encode(cairn_digest::Md5::of(body));
    let got = site
        .call_with(method, target, &[("content-md5", &md5)], body.to_owned())
        .await;
    assert!(got.status.is_success(), "{target}: {}", got.text());
    got
}

/// Returns the state-machine time.
pub(super) fn now(site: &Site) -> String {
    Timestamp::from_millis(site.metadata.row(&CountersKey).unwrap().time_ms).to_iso8601()
}

/// Returns all pages of the dry run of a job.
pub(super) async fn dry_run(site: &Site, job: &Value) -> (Vec<PlannedChange>, PlannedTotals) {
    let (mut asked, mut changes) = (job.clone(), Vec::new());
    loop {
        let got = must(site, Method::POST, "/v1/dry-runs", &asked.to_string()).await;
        let page: DryRunPage = serde_json::from_slice(&got.body).unwrap();
        changes.extend(page.changes);
        match page.next {
            Some(next) => asked["after"] = next.into(),
            None => return (changes, page.totals),
        }
    }
}

pub(super) async fn snapshot(site: &Site) -> Value {
    must(site, Method::PUT, "/bucket?versioning", ENABLED).await;
    must(
        site,
        Method::PUT,
        "/v1/buckets/bucket/snapshots/monday",
        "{}",
    )
    .await;
    json!({"kind": "restore", "specification": {"objects": {"bucket": "bucket"}, "snapshot": "monday"}})
}

pub(super) async fn report(site: &Site, job: &Value) -> String {
    let target = format!("/v1/jobs/{}/failures", job["name"].as_str().unwrap());
    must(site, Method::GET, &target, "").await.text()
}

#[tokio::test]
async fn a_failure_in_a_late_page_prevents_the_deletions_of_an_early_page() {
    let site = with_objects(&["z"]).await;
    must(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
    let to = now(&site);
    for number in 0..505 {
        put(&site, &format!("{number:03}"), "").await;
    }
    must(&site, Method::DELETE, "/bucket/z", "").await;
    let quota = site.call_as(
        "root",
        Method::PUT,
        "/v1/buckets/bucket/quota",
        &[],
        r#"{"bytes":1}"#,
    );
    assert_eq!(quota.await.status, 200);
    site.clock.advance(Duration::from_secs(9));
    let job =
        json!({"kind": "restore", "specification": {"objects": {"bucket": "bucket"}, "to": to}});
    // Each page begins at a stored cursor, as a job does after a restart.
    let (_, totals) = dry_run(&site, &job).await;
    assert_eq!((totals.deleted, totals.kept, totals.failed), (0, 505, 1));
    let working = work(&site);
    let job = done(&site, &job).await;
    assert_eq!((counts(&job), &job["kept"]), ([0, 0, 505, 1], &json!(505)));
    let report = report(&site, &job).await;
    assert!(
        report.contains("z,,QuotaExceeded") && report.contains("000,,Kept"),
        "{report}"
    );
    assert_eq!(keys(&site, "bucket").await.len(), 505);
    working.abort();
}

#[tokio::test]
async fn a_restore_deletes_nothing_once_its_snapshot_is_gone() {
    let site = with_objects(&["old"]).await;
    let mut job = snapshot(&site).await;
    must(&site, Method::DELETE, "/bucket/old", "").await;
    put(&site, "new", "x").await;
    let found = site
        .gateway
        .inner
        .service
        .bucket_snapshots("bucket", "monday")
        .await
        .unwrap();
    let deletion = wire::DeleteBucketSnapshot {
        bucket: found.bucket.unwrap().id,
        snapshot: Some(wire::BucketSnapshotId {
            name: "monday".to_owned(),
            stamp: found.snapshots[0].stamp.clone(),
        }),
        ..Default::default()
    };
    let is_copy = |call: Call<'_>| matches!(call, Call::Propose(Command::CopyObject(_)));
    site.metadata.before(is_copy, move |metadata| {
        metadata.run(Command::DeleteBucketSnapshot(deletion));
    });
    job["name"] = "back".into();
    assert_eq!(submit(&site, "alice", &job).await.status, 201);
    let working = work(&site);
    assert_eq!(until(&site, "back", "failed").await["objects"], 1);
    assert_eq!(keys(&site, "bucket").await, ["new", "old"]);
    working.abort();
}

#[tokio::test]
async fn a_restore_does_not_take_the_key_of_a_client_away() {
    let settings = Settings {
        customer_keys_over_http: true,
        ..Settings::default()
    };
    let site = Site::with_settings(1, 0, settings).with_bucket().await;
    put(&site, "a", "old").await;
    let job = snapshot(&site).await;
    let (key, md5) = (
        STANDARD.encode([7; 32]),
        STANDARD.encode(cairn_digest::Md5::of([7; 32])),
    );
    let headers = [
        ("x-amz-server-side-encryption-customer-algorithm", "AES256"),
        ("x-amz-server-side-encryption-customer-key", &key),
        ("x-amz-server-side-encryption-customer-key-md5", &md5),
    ];
    assert_eq!(
        site.call_with(Method::PUT, "/bucket/a", &headers, "new")
            .await
            .status,
        200
    );
    let working = work(&site);
    let refused = done(&site, &job).await;
    assert!(
        report(&site, &refused)
            .await
            .contains("delete the object first")
    );
    must(&site, Method::DELETE, "/bucket/a", "").await;
    assert_eq!(counts(&done(&site, &job).await), [1, 0, 0, 0]);
    let got = must(&site, Method::GET, "/bucket/a", "").await;
    assert_eq!(
        (&*got.text(), got.header("x-amz-server-side-encryption")),
        ("old", "AES256")
    );
    assert_eq!(
        counts(&done(&site, &job).await),
        [0; 4],
        "the encrypted copy counts as restored"
    );
    working.abort();
}

#[tokio::test]
async fn lost_data_replaces_no_object() {
    let site = with_objects(&[]).await;
    assert_eq!(
        site.call(Method::PUT, "/bucket/a", pattern(100_000))
            .await
            .status,
        200
    );
    let job = snapshot(&site).await;
    site.disks.fault(0, DiskFault::FlipsBits);
    assert_eq!(
        site.call(Method::GET, "/bucket/a", "").await.refusal().1,
        "DataLost"
    );
    put(&site, "a", "readable").await;
    let working = work(&site);
    let job = done(&site, &job).await;
    assert!(report(&site, &job).await.contains("a,,DataLost"));
    assert_eq!(
        must(&site, Method::GET, "/bucket/a", "").await.text(),
        "readable"
    );
    working.abort();
}

#[tokio::test]
async fn a_deleted_version_is_not_taken_for_absence() {
    let site = with_objects(&["a"]).await;
    must(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
    let to = now(&site);
    for key in ["a", "b/new"] {
        put(&site, key, "new").await;
    }
    must(&site, Method::DELETE, "/bucket/a?versionId=null", "").await;
    let planned = async |prefix: &str| {
        let objects = json!({"bucket": "bucket", "prefix": prefix});
        let mut job = json!({"kind": "restore", "specification": {"objects": objects, "to": to}});
        if prefix.is_empty() {
            let refused = site.call(Method::POST, "/v1/jobs", job.to_string()).await;
            assert_eq!(refused.status, 410, "{}", refused.text());
            job["specification"]["allow_incomplete"] = true.into();
        }
        let (changes, _) = dry_run(&site, &job).await;
        changes.iter().map(|one| one.action).collect::<Vec<_>>()
    };
    assert_eq!(planned("").await, [PlannedAction::Keep; 2]);
    assert_eq!(planned("b/").await, [PlannedAction::Delete]);
}

#[tokio::test]
async fn a_prefix_that_selects_nothing_gets_a_warning() {
    let site = with_objects(&["log/1", "logins.db", "only/1"]).await;
    for (prefix, expected) in [
        ("lag/", Some("No key begins")),
        ("log/", None),
        ("only", None),
        ("logins.db", None),
    ] {
        let job = json!({"kind": "delete", "specification": {"objects": {"bucket": "bucket", "prefix": prefix}}});
        for target in ["/v1/dry-runs", "/v1/jobs"] {
            let got = must(&site, Method::POST, target, &job.to_string()).await;
            let answer: Value = serde_json::from_slice(&got.body).unwrap();
            match (answer["warning"].as_str(), expected) {
                (Some(warning), Some(part)) => assert!(warning.contains(part), "{warning}"),
                (warning, _) => assert_eq!(warning, expected, "{prefix}"),
            }
        }
    }
}

#[tokio::test]
async fn a_job_that_changes_objects_refuses_the_neighbours_of_a_folder() {
    let site = with_objects(&["log", "log/1", "logins.db"]).await;
    for (kind, mut specification) in [
        ("copy", json!({"to": {"bucket": "bucket", "prefix": "out"}})),
        ("tag", json!({"set": {"a": "b"}})),
        ("move", json!({"to": {"prefix": "moved"}})),
        ("delete", json!({})),
    ] {
        specification["objects"] = json!({"bucket": "bucket", "prefix": "log"});
        let mut job = json!({"kind": kind, "specification": specification});
        let got = site.call(Method::POST, "/v1/jobs", job.to_string()).await;
        let message = String::from_utf8_lossy(&got.body);
        assert_eq!(got.status, 400, "{kind}: {message}");
        assert!(
            message.contains("logins.db") && message.contains("log/"),
            "{message}"
        );
        if kind == "delete" {
            job["specification"]["objects"]["plain_prefix"] = true.into();
            assert_eq!(dry_run(&site, &job).await.0.len(), 3);
        }
    }
    let job = json!({"kind": "verify", "specification": {"objects": {"bucket": "bucket", "prefix": "log"}}});
    must(&site, Method::POST, "/v1/jobs", &job.to_string()).await;
}

#[tokio::test]
async fn copies_and_moves_count_what_they_replace() {
    for (kind, to) in [
        ("copy", json!({"bucket": "bucket", "prefix": "out/"})),
        ("move", json!({"prefix": "out/"})),
    ] {
        let site = with_objects(&["in/1", "in/2", "out/2"]).await;
        let job = json!({"kind": kind, "specification": {"objects": {"bucket": "bucket", "prefix": "in/"}, "to": to}});
        let (changes, _) = dry_run(&site, &job).await;
        let named: Vec<_> = changes
            .iter()
            .map(|one| (one.action, one.to.as_deref()))
            .collect();
        assert_eq!(
            named,
            [
                (PlannedAction::Create, Some("out/1")),
                (PlannedAction::Replace, Some("out/2"))
            ]
        );
        assert_eq!(keys(&site, "bucket").await, ["in/1", "in/2", "out/2"]);
        let working = work(&site);
        let job = done(&site, &job).await;
        assert_eq!(
            json!([job["objects"], job["replaced"], job["bucket"]]),
            json!([2, 1, "bucket"])
        );
        working.abort();
    }
}

//! What copies, moves and forks must not write.

use cairn_api::jobs::PlannedAction;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::{Value, json};

use super::restores::{dry_run, must, report, snapshot};
use super::{done, keys, put, submit, until, with_objects, work};
use crate::fakes::{Call, DiskFault, Site, pattern};

async fn content(site: &Site, key: &str) -> String {
    must(site, Method::GET, &format!("/bucket/{key}"), "")
        .await
        .text()
}

/// Runs a job after its dry run. Returns the keys for which both have failed.
async fn failed_keys(site: &Site, job: &Value) -> Vec<String> {
    let (planned, totals) = dry_run(site, job).await;
    let working = work(site);
    let result = done(site, job).await;
    working.abort();
    assert_eq!(
        json!([result["objects"], result["replaced"], result["failures"]]),
        json!([
            totals.created + totals.replaced,
            totals.replaced,
            totals.failed
        ]),
        "{job}"
    );
    let failed = planned
        .into_iter()
        .filter(|one| one.action == PlannedAction::Fail);
    failed.map(|one| one.key).collect()
}

/// Writes objects whose data is then known to be lost.
async fn lose(site: &Site, keys: &[&str]) {
    for key in keys {
        let got = site
            .call(Method::PUT, &format!("/bucket/{key}"), pattern(100_000))
            .await;
        assert_eq!(got.status, 200);
    }
    site.disks.fault(0, DiskFault::FlipsBits);
    for key in keys {
        let got = site.call(Method::GET, &format!("/bucket/{key}"), "").await;
        assert_eq!(got.refusal().1, "DataLost");
    }
}

#[tokio::test]
async fn lost_data_moves_only_to_a_free_name() {
    let site = with_objects(&["out/1"]).await;
    lose(&site, &["in/1", "in/2"]).await;
    for action in ["rename", "copy"] {
        let commit = json!({"operations": [{action: {"from": "in/1", "key": "out/1"}}]});
        let got = site
            .call(
                Method::POST,
                "/v1/buckets/bucket/commit",
                commit.to_string(),
            )
            .await;
        assert_eq!(got.status, 422, "{}", got.text());
    }
    let objects = json!({"bucket": "bucket", "prefix": "in/"});
    let job =
        json!({"kind": "move", "specification": {"objects": objects, "to": {"prefix": "out/"}}});
    assert_eq!(failed_keys(&site, &job).await, ["in/1"]);
    assert_eq!(keys(&site, "bucket").await, ["in/1", "out/1", "out/2"]);
    assert_eq!(content(&site, "out/1").await, "out/1");
}

#[tokio::test]
async fn a_move_replaces_no_object_of_the_folder_that_it_moves() {
    for (from, to, failed, kept) in [
        ("a/", "a/b/", "a/x", "a/b/x"),
        ("", "a/", "x", "a/x"),
        ("a/b/", "a/", "a/b/b/z", "a/b/b/z"),
    ] {
        let site = with_objects(&["a/b/b/z", failed, kept]).await;
        let objects = json!({"bucket": "bucket", "prefix": from});
        let job =
            json!({"kind": "move", "specification": {"objects": objects, "to": {"prefix": to}}});
        assert_eq!(failed_keys(&site, &job).await, [failed]);
        assert_eq!(content(&site, failed).await, failed);
        assert_eq!(content(&site, kept).await, kept);
    }
}

#[tokio::test]
async fn a_job_does_not_continue_in_a_new_bucket_with_the_same_name() {
    let (other, bucket) = (json!({"bucket": "other"}), json!({"bucket": "bucket"}));
    for (kind, specification) in [
        (
            "move",
            json!({"objects": other, "to": {"prefix": "moved/"}}),
        ),
        ("tag", json!({"objects": other, "set": {"a": "b"}})),
        ("copy", json!({"objects": other, "to": bucket})),
        ("copy", json!({"objects": bucket, "to": other})),
    ] {
        let site = with_objects(&["a"]).await;
        must(&site, Method::PUT, "/other", "").await;
        let job = json!({"kind": kind, "name": "late", "specification": specification});
        assert_eq!(submit(&site, "alice", &job).await.status, 201);
        must(&site, Method::DELETE, "/other", "").await;
        must(&site, Method::PUT, "/other", "").await;
        must(&site, Method::PUT, "/other/a", "new").await;
        let working = work(&site);
        let failed = until(&site, "late", "failed").await;
        working.abort();
        assert!(failed.to_string().contains("created again"), "{failed}");
        assert_eq!(must(&site, Method::GET, "/other/a", "").await.text(), "new");
        assert_eq!(content(&site, "a").await, "a");
    }
}

fn copy(objects: &Value, to: &str) -> Value {
    json!({"kind": "copy", "specification": {"objects": objects, "to": {"bucket": "bucket", "prefix": to}}})
}

#[tokio::test]
async fn a_copy_upwards_replaces_none_of_its_sources() {
    let site = with_objects(&["a/b/b/x", "a/b/b/y", "a/b/x", "a/x"]).await;
    let job = copy(&json!({"bucket": "bucket", "prefix": "a/b/"}), "a/");
    assert_eq!(failed_keys(&site, &job).await, ["a/b/b/x"]);
    for (key, expected) in [("a/b/x", "a/b/x"), ("a/x", "a/b/x"), ("a/b/y", "a/b/b/y")] {
        assert_eq!(content(&site, key).await, expected);
    }
}

#[tokio::test]
async fn a_copy_of_a_list_replaces_no_listed_object_and_copies_no_copy() {
    let site = with_objects(&["x", "y", "z", "p/x", "p/y"]).await;
    // The last keys are in a later batch than the copies that are written to them.
    let list = format!("x\nz\n{}p/x\np/z", "y\n".repeat(40));
    let job = copy(&json!({"bucket": "bucket", "list": {"text": list}}), "p/");
    let (planned, _) = dry_run(&site, &job).await;
    let failed = planned
        .iter()
        .filter(|one| one.action == PlannedAction::Fail);
    assert_eq!(
        failed.map(|one| one.key.as_str()).collect::<Vec<_>>(),
        ["x", "p/z"]
    );
    let working = work(&site);
    assert_eq!(done(&site, &job).await["failures"], 2);
    working.abort();
    for (key, expected) in [("p/x", "p/x"), ("p/p/x", "p/x"), ("p/y", "y"), ("p/z", "z")] {
        assert_eq!(content(&site, key).await, expected);
    }
}

#[tokio::test]
async fn a_fork_fails_for_lost_data() {
    let site = with_objects(&[]).await;
    lose(&site, &["lost"]).await;
    put(&site, "good", "good").await;
    snapshot(&site).await;
    let target = "/v1/buckets/bucket/snapshots/monday/fork";
    let got = must(&site, Method::POST, target, r#"{"to": "trial"}"#).await;
    let job: Value = serde_json::from_slice(&got.body).unwrap();
    let working = work(&site);
    let job = until(&site, job["name"].as_str().unwrap(), "done").await;
    working.abort();
    assert!(report(&site, &job).await.contains("lost,,DataLost"));
    assert_eq!(keys(&site, "trial").await, ["good"]);
}

#[tokio::test]
async fn a_restored_object_with_a_stronger_encryption_does_not_differ() {
    let site = with_objects(&["a"]).await;
    let job = snapshot(&site).await;
    let kms = [("x-amz-server-side-encryption", "aws:kms")];
    assert_eq!(
        site.call_with(Method::PUT, "/bucket/a", &kms, "b")
            .await
            .status,
        200
    );
    let differing = async || {
        let got = must(
            &site,
            Method::GET,
            "/v1/buckets/bucket/snapshots/monday/diff",
            "",
        )
        .await;
        let diff: Value = serde_json::from_slice(&got.body).unwrap();
        diff["keys"].as_array().unwrap().len()
    };
    assert_eq!(differing().await, 1);
    assert!(failed_keys(&site, &job).await.is_empty());
    assert_eq!(differing().await, 0);
}

#[tokio::test]
async fn a_job_fails_if_its_bucket_is_deleted_during_the_last_step() {
    let site = with_objects(&["a"]).await;
    let found = site
        .gateway
        .inner
        .service
        .bucket_snapshots("bucket", "")
        .await;
    let bucket = found.unwrap().bucket.unwrap().id;
    let is_deletion = |call: Call<'_>| matches!(call, Call::Propose(Command::DeleteObjects(_)));
    site.metadata.before(is_deletion, move |metadata| {
        let items = vec![wire::DeleteItem {
            key: "a".into(),
            conditions: None,
        }];
        metadata.run(Command::DeleteObjects(wire::DeleteObjects {
            bucket,
            items,
            ..Default::default()
        }));
        let name = "bucket".to_owned();
        metadata.run(Command::DeleteBucket(wire::DeleteBucket {
            name,
            bucket,
            origin: None,
        }));
    });
    let job = json!({"kind": "delete", "name": "late", "specification": {"objects": {"bucket": "bucket"}}});
    assert_eq!(submit(&site, "alice", &job).await.status, 201);
    let working = work(&site);
    let failed = until(&site, "late", "failed").await;
    working.abort();
    assert!(failed.to_string().contains("NoSuchBucket"), "{failed}");
}

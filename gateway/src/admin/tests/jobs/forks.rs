//! A fork is a clone of its snapshot, and serves no objects until its job has ended.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};

use super::restores::{must, snapshot};
use super::{done, keys, steer, until, with_objects, work};
use crate::fakes::{Got, Site, pattern};

const ALIAS: &str = "bucket--monday-s3alias";

/// Forks the snapshot into the bucket `trial`, and returns the name of the job.
async fn fork(site: &Site, user: &str) -> String {
    let target = "/v1/buckets/bucket/snapshots/monday/fork";
    let document = r#"{"to": "trial"}"#;
    let got = site
        .call_as(user, Method::POST, target, &[], document)
        .await;
    assert_eq!(got.status, 201, "{}", got.text());
    let job: Value = serde_json::from_slice(&got.body).unwrap();
    job["name"].as_str().unwrap().to_owned()
}

/// Returns the `LastModified` of each object. These texts sort like the times.
async fn times(site: &Site, bucket: &str) -> Vec<String> {
    let listed = must(site, Method::GET, &format!("/{bucket}"), "")
        .await
        .text();
    let times = listed.split("<LastModified>").skip(1);
    times
        .map(|rest| rest.split_once('<').unwrap().0.to_owned())
        .collect()
}

async fn unfinished_job(site: &Site) -> Value {
    let usage = must(site, Method::GET, "/v1/buckets/trial/usage", "").await;
    serde_json::from_slice::<Value>(&usage.body).unwrap()["fork_job"].take()
}

fn repair(to: &str) -> Value {
    let copy = json!({"objects": {"bucket": ALIAS}, "to": {"bucket": to}, "overwrite": false});
    json!({"kind": "copy", "specification": copy})
}

#[tokio::test]
async fn a_fork_refuses_requests_for_objects_until_its_job_has_ended() {
    let site = with_objects(&["a"]).await;
    snapshot(&site).await;
    let job = fork(&site, "alice").await;
    // The state is in the metadata, so a gateway that starts after a crash knows it too.
    let restarted = site.another_gateway();
    for (method, target) in [
        (Method::GET, "/trial"),
        (Method::GET, "/trial?versions"),
        (Method::GET, "/trial/a"),
        (Method::GET, "/trial/a?tagging"),
        (Method::GET, "/cas/objects/trial/a"),
        (Method::GET, "/v1/catalog?bucket=trial"),
        (Method::PUT, "/trial/a"),
        (Method::POST, "/trial/a?uploads"),
        (Method::DELETE, "/trial/a"),
        (Method::PUT, "/trial--early-s3alias"),
    ] {
        let got = restarted.call(method, target, "").await;
        assert_eq!(got.status, 503, "{target}: {}", got.text());
        assert!(got.text().contains(&job), "{target}: {}", got.text());
    }
    let stranger = site.call_as("bob", Method::GET, "/trial/a", &[], "").await;
    assert_eq!(stranger.status, 403);
    must(&site, Method::HEAD, "/trial", "").await;
    let everything = must(&site, Method::GET, "/v1/catalog", "").await.text();
    assert!(
        everything.contains(r#""importing":["trial"]"#),
        "{everything}"
    );
    assert_eq!(steer(&site, &job, "pause").await, 200);
    assert_eq!(unfinished_job(&site).await, job);
    assert_eq!(steer(&site, &job, "resume").await, 200);

    let working = work(&site);
    until(&site, &job, "done").await;
    working.abort();
    // The refused write has left the row of the bucket in this gateway's cache.
    must(&restarted, Method::PUT, "/trial/b", "").await;
    assert_eq!(keys(&restarted, "trial").await, ["a", "b"]);
    assert_eq!(unfinished_job(&site).await, Value::Null);
}

#[tokio::test]
async fn a_cancelled_fork_is_usable_and_its_repair_keeps_the_times() {
    let site = with_objects(&["a", "b"]).await;
    snapshot(&site).await;
    site.metadata.advance(Duration::from_secs(5));
    let job = fork(&site, "alice").await;
    assert_eq!(steer(&site, &job, "cancel").await, 200);
    assert!(keys(&site, "trial").await.is_empty());
    let working = work(&site);
    done(&site, &repair("trial")).await;
    assert_eq!(times(&site, "trial").await, times(&site, ALIAS).await);

    // A version is never older than the delete marker below it.
    must(&site, Method::DELETE, "/bucket/a", "").await;
    done(&site, &repair("bucket")).await;
    working.abort();
    assert!(times(&site, "bucket").await[0] > times(&site, ALIAS).await[0]);
}

#[tokio::test]
async fn a_fork_keeps_the_times_whether_it_shares_or_copies_the_bytes() {
    let policy = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000003:root"}, "Action": "s3:*",
        "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"],
    }});
    let encrypted = [("x-amz-server-side-encryption", "AES256")];
    for (user, headers) in [("alice", &[][..]), ("alice", &encrypted), ("bob", &[])] {
        let site = with_objects(&["small"]).await;
        let large = site.call_with(Method::PUT, "/bucket/large", headers, pattern(100_000));
        assert_eq!(large.await.status, 200);
        must(&site, Method::PUT, "/bucket?policy", &policy.to_string()).await;
        snapshot(&site).await;
        site.metadata.advance(Duration::from_secs(5));
        fork(&site, user).await;
        let working = work(&site);
        for key in ["small", "large"] {
            let source = must(&site, Method::GET, &format!("/bucket/{key}"), "").await;
            let copy = read_when_filled(&site, user, &format!("/trial/{key}")).await;
            assert_eq!(copy.body, source.body);
            assert_eq!(
                copy.header("last-modified"),
                source.header("last-modified"),
                "{user} {key}"
            );
        }
        working.abort();
    }
}

async fn read_when_filled(site: &Site, user: &str, target: &str) -> Got {
    for _ in 0..2_000 {
        let got = site.call_as(user, Method::GET, target, &[], "").await;
        if got.status != 503 {
            return got;
        }
        tokio::task::yield_now().await;
    }
    panic!("the fork is not filled")
}

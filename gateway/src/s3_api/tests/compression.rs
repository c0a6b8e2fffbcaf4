//! Which objects the job `compression` compresses, and when.

use std::time::Duration;

use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;

use super::lifecycle::{ENABLED, call};
use crate::fakes::Site;

const STATE: &str = "/v1/buckets/bucket/compression";

/// Each object has another length, by which its chunk is recognised.
async fn put(site: &Site, target: &str, length: usize) {
    call(site, Method::PUT, target, vec![b'x'; length]).await;
}

async fn as_operator(site: &Site, method: Method, body: String) -> String {
    let got = site.call_as("root", method, STATE, &[], body).await;
    assert!(got.status.is_success(), "{}", got.text());
    got.text()
}

async fn turn(site: &Site, is_on: bool) {
    as_operator(site, Method::PUT, format!(r#"{{"enabled": {is_on}}}"#)).await;
}

async fn state(site: &Site) -> String {
    as_operator(site, Method::GET, String::new()).await
}

fn compressed(site: &Site) -> Vec<u32> {
    let rows = site.metadata.chunks().into_iter();
    let mut lengths: Vec<u32> = rows
        .filter(|row| !row.frame_ends.is_empty())
        .map(|row| row.length)
        .collect();
    lengths.sort_unstable();
    lengths
}

async fn await_pass(site: &Site) {
    for _ in 0..200 {
        work_for(site, 5).await;
        if state(site).await.contains(r#""scanning":false"#) {
            return;
        }
    }
    panic!("{}", state(site).await);
}

async fn work_for(site: &Site, seconds: u32) {
    for _ in 0..seconds {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        site.clock.advance(Duration::from_secs(1));
    }
}

/// A store in which an hour lasts five minutes.
async fn new_site() -> Site {
    let site = Site::new(2, 1);
    site.metadata.run(Command::PutSettings(wire::PutSettings {
        extra: vec![wire::Header {
            name: "defaults.lifecycle_day".to_owned(),
            value: "7200s".to_owned(),
        }],
        ..wire::PutSettings::default()
    }));
    let gateway = site.gateway.clone();
    tokio::spawn(async move { gateway.inner.jobs.keep().await });
    site.with_bucket().await
}

#[tokio::test]
async fn all_existing_versions_of_the_bucket_are_compressed() {
    let site = new_site().await;
    put(&site, "/bucket/a", 9_001).await;
    call(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
    put(&site, "/bucket/a", 9_002).await;
    call(&site, Method::DELETE, "/bucket/a", "").await;
    put(&site, "/bucket/long", (16 << 20) + 9_003).await;
    for key in 0..10 {
        put(&site, &format!("/bucket/same-{key}"), 9_004).await;
    }
    call(&site, Method::PUT, "/other", "").await;
    put(&site, "/other/a", 9_005).await;
    turn(&site, true).await;
    await_pass(&site).await;
    assert_eq!(compressed(&site), [9_001, 9_002, 9_003, 9_004, 16 << 20]);
    let total: u32 = compressed(&site).iter().sum();
    let shown = state(&site).await;
    assert!(
        shown.contains(&format!(r#""bytes_before":{total}"#)),
        "{shown}"
    );
    assert_eq!(
        call(&site, Method::GET, "/bucket/a?versionId=null", "")
            .await
            .text(),
        "x".repeat(9_001)
    );
}

#[tokio::test]
async fn a_new_object_is_compressed_after_the_delay_and_only_while_compression_is_on() {
    let site = new_site().await;
    turn(&site, true).await;
    await_pass(&site).await;
    put(&site, "/bucket/a", 9_001).await;
    work_for(&site, 250).await;
    assert!(compressed(&site).is_empty());
    work_for(&site, 200).await;
    assert_eq!(compressed(&site), [9_001]);

    turn(&site, false).await;
    put(&site, "/bucket/b", 9_002).await;
    work_for(&site, 450).await;
    assert_eq!(compressed(&site), [9_001]);
    turn(&site, true).await;
    await_pass(&site).await;
    assert_eq!(compressed(&site), [9_001, 9_002]);
}

#[tokio::test]
async fn an_object_whose_change_has_left_the_log_is_found_by_another_pass() {
    let site = new_site().await;
    turn(&site, true).await;
    await_pass(&site).await;
    put(&site, "/bucket/a", 9_001).await;
    put(&site, "/bucket/last", 1).await;
    let before = site.gateway.inner.service.end_of_changes().await.unwrap();
    site.metadata
        .run(Command::TrimChanges(wire::TrimChanges { before }));
    work_for(&site, 100).await;
    assert_eq!(compressed(&site), [9_001]);
}

#[tokio::test]
async fn a_bucket_does_not_inherit_compression_from_one_of_the_same_name() {
    let site = new_site().await;
    turn(&site, true).await;
    call(&site, Method::DELETE, "/bucket", "").await;
    call(&site, Method::PUT, "/bucket", "").await;
    put(&site, "/bucket/a", 9_001).await;
    work_for(&site, 450).await;
    assert!(compressed(&site).is_empty());
    assert!(state(&site).await.contains(r#""enabled":false"#));
}

#[tokio::test]
async fn the_owner_of_a_bucket_learns_no_stored_lengths() {
    let site = new_site().await;
    for target in [STATE, "/v1/savings"] {
        assert_eq!(site.call(Method::GET, target, "").await.status, 403);
    }
}

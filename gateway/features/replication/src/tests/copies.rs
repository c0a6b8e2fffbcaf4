//! A version counts as copied only if the destination keeps it.

use std::sync::Arc;
use std::time::Duration;

use cairn_identity::User;
use http::Method;
use serde_json::json;

use super::destination::answer;
use super::fixture::Fixture;
use crate::Ask;
use crate::fault::{FaultKind, NOT_VERSIONED};
use crate::line::{StoreEndpoint, StoreLine};
use crate::remote::{self, RemoteBucket, SendPermit};

#[tokio::test]
async fn versions_wait_for_a_busy_destination_and_arrive_in_their_order() {
    let fixture = Fixture::with_rule().await;
    fixture.there().intercept = Some(|_| Some(answer(503, "")));
    fixture.write("k", "a b - c").await;
    fixture.run_for(Duration::from_secs(100)).await;
    assert!(fixture.failures().await.is_empty());
    fixture.there().intercept = None;
    assert_eq!(fixture.caught_up().await.copied_versions, 4);
    assert_eq!(fixture.there().history("k"), "a b - c");
}

#[tokio::test]
async fn existing_versions_that_the_destination_has_are_not_sent_again() {
    let fixture = Fixture::new().await;
    fixture.write("k", "a b").await;
    fixture.there().write("k", "a");
    fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
    fixture.ask(Ask::CopyExisting).await;
    assert_eq!(fixture.there().history("k"), "a b");
}

#[tokio::test]
async fn nothing_is_written_while_versioning_is_suspended() {
    let fixture = Fixture::with_rule().await;
    fixture.write("before", "a").await;
    fixture.caught_up().await;
    fixture.there().is_suspended = true;
    fixture.there().write("k", "foreign");
    fixture.write("k", "a b -").await;
    assert_eq!(fixture.caught_up().await.copied_versions, 1);
    assert_eq!(fixture.failures().await, [NOT_VERSIONED; 2]);
    assert_eq!(fixture.there().history("k"), "foreign");

    fixture.there().is_suspended = false;
    fixture.ask(Ask::Retry).await;
    assert_eq!(fixture.there().history("k"), "foreign a b -");
    assert!(fixture.failures().await.is_empty());
}

#[tokio::test]
async fn an_upload_without_a_version_id_has_failed() {
    let fixture = Fixture::with_rule().await;
    fixture.there().gives_no_ids = true;
    fixture.write("k", "a").await;
    fixture.caught_up().await;
    fixture.ask(Ask::Retry).await;
    assert_eq!(fixture.failures().await, [NOT_VERSIONED]);
}

#[tokio::test]
async fn a_completion_without_a_result_is_repeated() {
    let fixture = Fixture::new().await;
    let clock = &fixture.service.clock;
    let endpoint = StoreEndpoint::Cluster(fixture.store.clone(), Arc::new(User::cluster()));
    let remote = RemoteBucket {
        line: Arc::new(StoreLine::new(endpoint, None, clock)),
        permit: &SendPermit::new(clock, Duration::MAX),
        bucket: "copy",
        account: None,
        route: None,
    };
    fixture.there().intercept = Some(|_| {
        let mut cut = answer(200, "<?xml version=\"1.0\"?>  ");
        remote::set(&mut cut.headers, "x-amz-version-id", "1");
        Some(cut)
    });
    let completion = remote::call(Method::POST, "k", &[("uploadId", "1")]);
    let fault = remote.complete_upload("k", completion).await.unwrap_err();
    assert_eq!(fault.kind, FaultKind::Passing);
}

#[tokio::test]
async fn no_key_is_sent_during_the_pause_that_the_destination_asks_for() {
    let fixture = Fixture::with_rule().await;
    fixture.there().intercept = Some(|_| {
        let mut busy = answer(503, "<Code>SlowDown</Code>");
        remote::set(&mut busy.headers, "retry-after", "120");
        Some(busy)
    });
    fixture.write("first", "a").await;
    fixture.until(|rule| rule.problem.is_some()).await;
    fixture.there().intercept = None;
    fixture.there().requests = 0;
    fixture.write("second", "a").await;
    fixture.run_for(Duration::from_secs(115)).await;
    assert_eq!(fixture.there().requests, 0);
    assert_eq!(fixture.caught_up().await.copied_versions, 2);
}

#[tokio::test]
async fn a_request_is_open_until_its_work_can_be_seen() {
    let fixture = Fixture::new().await;
    fixture.write("k", "a").await;
    fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
    let bucket = fixture.bucket().await;
    for ask in [Ask::CopyExisting, Ask::Retry] {
        fixture.replicator.ask(bucket, ask).await.unwrap();
        let asked = fixture.replicator.report(bucket).await.unwrap();
        assert_eq!(asked[0].has_open_request, Some(true), "{ask:?}");
        let served = fixture
            .until(|rule| rule.has_open_request == Some(false))
            .await;
        assert!(served.pass.is_some(), "{ask:?}");
    }
}

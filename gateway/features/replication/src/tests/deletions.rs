//! A delete marker waits for the earlier writes to its destination.

use std::time::Duration;

use cairn_remote::s3::{Answer, Call};
use serde_json::json;

use super::destination::answer;
use super::fixture::Fixture;
use crate::Ask;

const A_WHILE: Duration = Duration::from_secs(30);

fn answer_for_pack(call: &Call, status: u16) -> Option<Answer> {
    let is_pack = call.method == "PUT" && call.key.as_deref() == Some("pack");
    is_pack.then(|| answer(status, ""))
}

fn is_busy(call: &Call) -> Option<Answer> {
    answer_for_pack(call, 503)
}

fn refuses(call: &Call) -> Option<Answer> {
    answer_for_pack(call, 403)
}

/// Replicates `old`, whose key comes before `pack` in a walk.
async fn with_old() -> Fixture {
    let fixture = Fixture::with_rule().await;
    fixture.write("old", "a").await;
    fixture.caught_up().await;
    fixture
}

async fn prune(fixture: &Fixture) {
    fixture.write("pack", "a").await;
    fixture.write("old", "-").await;
}

async fn assert_waits_until_the_pack_arrives(fixture: &Fixture) {
    fixture.write("later", "a").await;
    fixture.run_for(A_WHILE).await;
    assert_eq!(fixture.there().history("old"), "a");
    assert_eq!(fixture.there().history("later"), "a");
    assert!(fixture.failures().await.is_empty());
    fixture.there().intercept = None;
    fixture.caught_up().await;
    assert_eq!(fixture.there().history("pack"), "a");
    assert_eq!(fixture.there().history("old"), "a -");
}

#[tokio::test]
async fn a_marker_waits_for_a_write_under_way_also_after_a_restart() {
    let mut fixture = with_old().await;
    fixture.there().intercept = Some(is_busy);
    prune(&fixture).await;
    fixture.run_for(A_WHILE).await;
    fixture.restart_after(async |_| {}).await;
    assert_waits_until_the_pack_arrives(&fixture).await;
}

#[tokio::test]
async fn a_marker_waits_for_the_comparison_after_a_gap_in_the_log() {
    let mut fixture = with_old().await;
    fixture.there().intercept = Some(is_busy);
    let outage = async |fixture: &Fixture| {
        prune(fixture).await;
        fixture.lose_log().await;
    };
    fixture.restart_after(outage).await;
    fixture.until(|rule| rule.pass.is_some()).await;
    assert_waits_until_the_pack_arrives(&fixture).await;
}

#[tokio::test]
async fn a_marker_waits_for_the_copy_of_existing_objects() {
    let fixture = Fixture::new().await;
    fixture.write("old", "a").await;
    fixture.there().write("old", "a");
    prune(&fixture).await;
    fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
    fixture.there().intercept = Some(is_busy);
    fixture.ask(Ask::CopyExisting).await;
    assert_waits_until_the_pack_arrives(&fixture).await;
}

#[tokio::test]
async fn a_failed_write_holds_back_markers_visibly_until_its_key_has_arrived() {
    for is_written_again in [false, true] {
        let mut fixture = with_old().await;
        fixture.there().intercept = Some(refuses);
        prune(&fixture).await;
        fixture.write("later", "a").await;
        fixture.run_for(A_WHILE).await;
        fixture.restart_after(async |_| {}).await;
        fixture.ask(Ask::Retry).await;
        assert_eq!(fixture.there().history("old"), "a");
        assert_eq!(fixture.there().history("later"), "a");
        assert_eq!(fixture.failures().await, ["Forbidden"]);
        let report = fixture.until(|rule| rule.problem.is_some()).await;
        assert_eq!((report.pending_changes, report.failures), (Some(1), 1));
        let problem = report.problem.unwrap();
        assert!(
            problem.starts_with("1 delete marker waits") && problem.contains("retry from`"),
            "{problem}"
        );

        fixture.there().intercept = None;
        if is_written_again {
            fixture.write("pack", "b").await;
        } else {
            fixture.ask(Ask::Retry).await;
        }
        assert_eq!(fixture.caught_up().await.problem, None);
        assert_eq!(fixture.there().history("old"), "a -");
    }
}

#[tokio::test]
async fn markers_go_on_when_the_failed_version_is_deleted_and_the_writes_before_that_have_arrived()
{
    let fixture = with_old().await;
    fixture.there().is_suspended = true;
    let failed = fixture.gateway.put("from", "first", "a").await.version_id;
    fixture.caught_up().await;
    fixture.there().is_suspended = false;
    fixture.there().intercept = Some(is_busy);
    fixture.write("old", "-").await;
    fixture.until(|rule| rule.problem.is_some()).await;
    fixture.write("pack", "a").await;
    fixture.gateway.delete("from", "first", failed).await;
    assert_waits_until_the_pack_arrives(&fixture).await;
}

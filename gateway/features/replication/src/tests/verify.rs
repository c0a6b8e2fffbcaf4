//! A verification finds what a destination lacks, and a repair sends it without hiding anything.

use std::collections::BTreeMap;

use cairn_objects::Code;
use cairn_wire::metadata::MarkSuspect;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::json;

use super::destination::answer;
use super::fixture::Fixture;
use crate::DifferenceKind::{self, Missing, NotCurrent, OtherMetadata};
use crate::fault::REPLICA_MISSING;
use crate::{Ask, VerifiedPage, tuning};

async fn page(fixture: &Fixture, after: Option<&str>) -> VerifiedPage {
    let bucket = fixture.bucket().await;
    fixture
        .replicator
        .verify(bucket, None, after)
        .await
        .unwrap()
}

async fn differences(fixture: &Fixture) -> Vec<DifferenceKind> {
    let page = page(fixture, None).await;
    page.differences.iter().map(|one| one.kind).collect()
}

async fn repair(fixture: &Fixture) {
    fixture
        .replicator
        .repair(fixture.bucket().await, None)
        .await
        .unwrap();
    fixture
        .until(|rule| rule.pass.as_ref().unwrap().ended.is_some())
        .await;
}

/// Replicates versions of `k`. Then the destination loses some, and gets some from another writer.
async fn damaged(written: &str, lost: &str, foreign: &str) -> Fixture {
    let fixture = Fixture::with_rule().await;
    fixture.write("k", written).await;
    fixture.caught_up().await;
    assert_eq!(differences(&fixture).await, []);
    fixture
        .there()
        .versions
        .retain(|one| !lost.contains(&one.text));
    for text in foreign.split_whitespace() {
        fixture.there().write("k", text);
    }
    fixture
}

#[tokio::test]
async fn a_repair_sends_missing_versions_once_and_in_their_order() {
    for (written, lost) in [
        ("a b", "ab"),
        ("a b c", "bc"),
        ("a -", "a-"),
        ("a - b", "b"),
    ] {
        let fixture = damaged(written, lost, "").await;
        assert_eq!(differences(&fixture).await, vec![Missing; lost.len()]);
        for _ in 0..2 {
            repair(&fixture).await;
            assert_eq!(fixture.there().history("k"), written);
            assert_eq!(differences(&fixture).await, []);
        }
        assert!(fixture.failures().await.is_empty());
    }
}

#[tokio::test]
async fn neither_a_repair_nor_a_later_retry_hides_anything() {
    for (written, lost, foreign, expected) in [
        ("a b", "a", "", Missing),
        ("a -", "a", "", Missing),
        ("a -", "-", "", Missing),
        ("a b", "b", "x", Missing),
        ("a", "a", "x", Missing),
        ("a", "a", "-", Missing),
        ("a", "", "x", NotCurrent),
        ("a", "", "-", NotCurrent),
    ] {
        let fixture = damaged(written, lost, foreign).await;
        let before = fixture.there().history("k");
        repair(&fixture).await;
        fixture.ask(Ask::Retry).await;
        assert_eq!(fixture.there().history("k"), before);
        assert_eq!(differences(&fixture).await, [expected], "{before}");
        assert_eq!(fixture.failures().await, vec![REPLICA_MISSING; lost.len()]);
    }
}

#[tokio::test]
async fn an_old_version_of_a_deleted_key_is_not_put_on_top() {
    let fixture = damaged("a b -", "b-", "").await;
    repair(&fixture).await;
    assert_eq!(fixture.there().history("k"), "a");
}

#[tokio::test]
async fn a_repair_gives_way_to_a_write_that_overtakes_it() {
    let fixture = damaged("a", "a", "").await;
    fixture.there().intercept = Some(|call| {
        let is_conditional =
            call.method == Method::PUT && call.headers.contains_key("if-none-match");
        is_conditional.then(|| answer(412, ""))
    });
    repair(&fixture).await;
    fixture.ask(Ask::Retry).await;
    assert_eq!(fixture.there().history("k"), "");
}

#[tokio::test]
async fn an_interrupted_repair_continues_after_what_has_arrived() {
    let fixture = damaged("a b", "ab", "a").await;
    repair(&fixture).await;
    assert_eq!(fixture.there().history("k"), "a b");
}

#[tokio::test]
async fn copying_the_existing_objects_sends_what_a_repair_holds_back() {
    let fixture = damaged("a b", "a", "").await;
    repair(&fixture).await;
    fixture.ask(Ask::CopyExisting).await;
    assert_eq!(fixture.there().history("k"), "b a b");
    assert_eq!(differences(&fixture).await, []);
}

#[tokio::test]
async fn versions_from_before_the_rule_are_not_missed_but_those_of_an_earlier_filter_are() {
    let fixture = Fixture::new().await;
    fixture.write("old", "a").await;
    fixture.put_rule(json!({"Prefix": "other"})).await.unwrap();
    fixture.write("k", "a").await;
    fixture.run_for(tuning::LINGER).await;
    fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
    assert_eq!(differences(&fixture).await, [Missing]);
    repair(&fixture).await;
    assert_eq!(fixture.there().history("k"), "a");
    assert_eq!(page(&fixture, None).await.not_selected, 1);
}

#[tokio::test]
async fn a_page_takes_one_listing_and_can_end_within_a_key() {
    let fixture = Fixture::with_rule().await;
    for key in 0..170 {
        fixture.write(&format!("{key:03}"), "a b c").await;
    }
    fixture.caught_up().await;
    fixture.there().requests = 0;
    let first = page(&fixture, None).await;
    assert_eq!(first.equal, u64::from(tuning::VERIFIED_PER_PAGE));
    assert_eq!(fixture.there().requests, 1);
    let second = page(&fixture, first.next.as_deref()).await;
    assert_eq!(first.equal + second.equal, 510);
    assert_eq!(second.next, None);
}

#[tokio::test]
async fn a_destination_that_cannot_be_listed_is_an_error_and_not_a_difference() {
    let fixture = damaged("a", "", "").await;
    fixture.there().intercept = Some(|_| Some(answer(404, "<Code>NoSuchBucket</Code>")));
    let bucket = fixture.bucket().await;
    for (arn, after, expected) in [
        (None, None, Code::ServiceUnavailable),
        (Some("other"), None, Code::InvalidArgument),
        (None, Some("00"), Code::InvalidArgument),
    ] {
        let refusal = fixture.replicator.verify(bucket, arn, after).await;
        assert_eq!(refusal.unwrap_err().code(), expected);
    }
}

#[tokio::test]
async fn a_replica_whose_data_is_lost_is_a_difference() {
    let fixture = damaged("a b", "", "").await;
    fixture.there().lost = Some("b");
    assert_eq!(differences(&fixture).await, [DifferenceKind::Unreadable]);
    fixture.there().versions.pop();
    fixture.there().lost = None;
    repair(&fixture).await;
    assert_eq!(fixture.there().history("k"), "a b");
}

#[tokio::test]
async fn a_version_that_the_source_has_lost_is_not_equal_and_its_replica_stays() {
    let fixture = damaged(&"a".repeat(100_000), "", "").await;
    assert_eq!(
        page(&fixture, None).await.destination_damage_unknown,
        Some(true)
    );
    let gateway = &fixture.gateway;
    gateway.disks.edit(BTreeMap::clear);
    for chunk in gateway.metadata.chunks() {
        gateway.metadata.run(Command::MarkSuspect(MarkSuspect {
            domain: chunk.domain,
            sha256: chunk.sha256,
            incarnation: chunk.incarnation,
            reason: "a scrub".to_owned(),
        }));
    }
    repair(&fixture).await;
    let found = differences(&fixture).await;
    assert_eq!(found, [DifferenceKind::SourceUnreadable]);
    assert_eq!(fixture.there().versions.len(), 1);
}

#[tokio::test]
async fn a_replica_with_other_user_metadata_is_a_difference_until_it_is_replaced() {
    let encoded_twice = "=?UTF-8?B?PT9VVEYtOD9CP1lRPT0/PQ==?=";
    for (note, changed) in [
        ("blue", Some("red")),
        ("blue", None),
        ("Zürich", Some("Zurich")),
        (encoded_twice, Some("a")),
    ] {
        let fixture = Fixture::with_rule().await;
        fixture.write_with_note(note).await;
        fixture.caught_up().await;
        assert_eq!(differences(&fixture).await, [], "{note}");
        fixture.there().versions[0].note = changed.map(str::to_owned);
        assert_eq!(differences(&fixture).await, [OtherMetadata], "{note}");
        fixture.there().versions.clear();
        repair(&fixture).await;
        assert_eq!(differences(&fixture).await, [], "{note}");
    }
}

#[tokio::test]
async fn the_advice_for_other_metadata_also_replaces_an_older_replica() {
    for (newer, expected) in [("b", "b a b"), ("-", "- a -")] {
        let fixture = Fixture::with_rule().await;
        fixture.write_with_note("blue").await;
        fixture.write("k", newer).await;
        fixture.caught_up().await;
        fixture.there().versions[0].note = None;
        let found = page(&fixture, None).await.differences;
        assert!(found[0].message.contains("copy-existing from"), "{found:?}");
        fixture.there().versions.remove(0);
        repair(&fixture).await;
        fixture.ask(Ask::CopyExisting).await;
        assert_eq!(fixture.there().history("k"), expected);
        assert_eq!(differences(&fixture).await, []);
    }
}

#[tokio::test]
async fn the_same_bytes_on_top_of_a_replica_hide_it_if_their_metadata_differs() {
    let fixture = Fixture::with_rule().await;
    fixture.write_with_note("blue").await;
    fixture.caught_up().await;
    fixture.there().write("k", "a");
    assert_eq!(differences(&fixture).await, [NotCurrent]);
    fixture.there().versions[1].note = Some("blue".to_owned());
    assert_eq!(differences(&fixture).await, []);
}

#[tokio::test]
async fn a_copy_by_another_tool_counts_only_with_the_user_metadata() {
    let fixture = Fixture::new().await;
    fixture.put_rule(json!({"Prefix": "other"})).await.unwrap();
    fixture.write_with_note("blue").await;
    fixture.run_for(tuning::LINGER).await;
    fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
    fixture.there().write("k", "a");
    assert_eq!(differences(&fixture).await, [Missing]);
    fixture.there().versions[0].note = Some("blue".to_owned());
    assert_eq!(differences(&fixture).await, []);
}

//! A delete marker hides in the destination what it hides in the source, and nothing else.

use serde_json::json;

use super::fixture::{DESTINATION, Fixture};
use crate::Ask;
use crate::fault::NOT_VERSIONED;

#[tokio::test]
async fn a_marker_over_a_replica_hides_its_original_but_no_later_write() {
    for (origin, there, expected) in [
        (DESTINATION, "a", "a -"),
        ("", "a", "a -"),
        (DESTINATION, "b a", "b a -"),
        (DESTINATION, "a b", "a b"),
        (DESTINATION, "a a", "a a"),
        ("elsewhere", "a", "a"),
    ] {
        let fixture = Fixture::with_rule().await;
        for text in there.split(' ') {
            fixture.there().write("k", text);
        }
        fixture.receive(origin, "k", "a").await;
        fixture.write("k", "-").await;
        let report = fixture.caught_up().await;
        assert_eq!(fixture.there().history("k"), expected, "{origin}");
        assert_eq!(report.skipped_versions, u64::from(there == expected));
    }
}

#[tokio::test]
async fn a_marker_arrives_after_both_sides_have_written_at_the_same_time() {
    let fixture = Fixture::with_rule().await;
    fixture.receive(DESTINATION, "k", "theirs").await;
    fixture.write("k", "ours").await;
    fixture.caught_up().await;
    fixture.there().write("k", "theirs");
    fixture.write("k", "-").await;
    fixture.caught_up().await;
    assert_eq!(fixture.there().history("k"), "ours theirs -");
}

#[tokio::test]
async fn a_marker_does_not_replace_the_null_version_of_a_suspended_destination() {
    let fixture = Fixture::with_rule().await;
    fixture.there().is_suspended = true;
    fixture.there().write("k", "foreign");
    fixture.there().is_suspended = false;
    fixture.write("k", "a").await;
    fixture.caught_up().await;
    fixture.there().is_suspended = true;
    fixture.write("k", "-").await;
    fixture.caught_up().await;
    assert_eq!(fixture.there().history("k"), "foreign a");
    assert_eq!(fixture.failures().await, [NOT_VERSIONED]);
}

#[tokio::test]
async fn a_replica_with_the_id_null_is_recognised_by_its_content() {
    for (later, expected) in [("a", "a -"), ("b", "b")] {
        let fixture = Fixture::new().await;
        let write_null = |text| {
            let mut there = fixture.there();
            there.is_suspended = true;
            there.write("k", text);
            there.is_suspended = false;
        };
        write_null("a");
        fixture.write("k", "a").await;
        fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
        fixture.ask(Ask::CopyExisting).await;
        write_null(later);
        fixture.write("k", "-").await;
        fixture.caught_up().await;
        assert_eq!(fixture.there().history("k"), expected);
    }
}

#[tokio::test]
async fn a_second_deletion_arrives_after_the_first_marker_was_removed() {
    let fixture = Fixture::with_rule().await;
    for text in ["a", "-"] {
        fixture.write("k", text).await;
        fixture.caught_up().await;
    }
    fixture
        .there()
        .versions
        .retain(|version| version.text == "a");
    fixture.write("k", "-").await;
    fixture.caught_up().await;
    assert_eq!(fixture.there().history("k"), "a -");
}

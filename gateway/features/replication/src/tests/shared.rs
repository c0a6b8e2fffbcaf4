//! A destination to which other sites send the same versions.

use cairn_service::replication::RuleScope;
use serde_json::json;

use super::fixture::{DESTINATION, Fixture};
use crate::Ask;

pub(super) async fn share_rule(fixture: &Fixture) {
    let rule = json!({"ID": "all", "Status": "Enabled", "Prefix": "", "Destination": {"Bucket": DESTINATION}});
    let rules = serde_json::from_value(json!({"Rule": [rule]})).unwrap();
    let access = fixture.access("from", None).await;
    let stored = fixture
        .service
        .put_replication(&access, Some(&rules), RuleScope::AllSites);
    stored.await.unwrap();
}

#[tokio::test]
async fn only_what_no_site_has_sent_is_sent_and_the_current_version_ends_on_top() {
    for (here, there, expected) in [
        ("a b - c", "", "a b - c"),
        // The marker would hide `b` before the pass has copied the other keys.
        ("a b - c", "a b", "a b c"),
        ("a b - c", "a b - c", "a b - c"),
        ("a a a", "a a", "a a a"),
        ("a b a", "a b", "a b a"),
        ("a b c", "b a c", "b a c"),
        ("a b", "b a", "b a b"),
        ("a b", "b a b", "b a b"),
        ("a b", "b", "b a b"),
        ("a", "a b c d e f g h i j", "a b c d e f g h i j"),
    ] {
        let fixture = Fixture::new().await;
        for text in there.split_whitespace() {
            fixture.there().write("k", text);
        }
        fixture.write("k", here).await;
        share_rule(&fixture).await;
        fixture.ask(Ask::CopyExisting).await;
        assert_eq!(
            fixture.there().history("k"),
            expected,
            "{here} over {there}"
        );
    }
}

#[tokio::test]
async fn a_site_that_follows_step_by_step_sends_nothing() {
    let texts = "a a b a - a - - b";
    let fixture = Fixture::new().await;
    share_rule(&fixture).await;
    for text in texts.split(' ') {
        fixture.there().write("k", text);
    }
    for text in texts.split(' ') {
        fixture.write("k", text).await;
        fixture.caught_up().await;
    }
    assert_eq!(fixture.there().history("k"), texts);
}

#[tokio::test]
async fn a_version_that_two_sites_send_at_the_same_moment_arrives_once() {
    let fixture = Fixture::with_rule().await;
    share_rule(&fixture).await;
    for text in ["a", "b", "-"] {
        fixture.there().rival = Some(text);
        fixture.write("k", text).await;
        assert_eq!(fixture.caught_up().await.failures, 0);
    }
    assert_eq!(fixture.there().history("k"), "a b -");
    assert_eq!(fixture.caught_up().await.copied_versions, 3);
}

#[tokio::test]
async fn a_marker_hides_what_another_site_has_sent_before_the_rule_was_shared() {
    let fixture = Fixture::new().await;
    for (key, there) in [("sent", "a"), ("foreign", "b")] {
        fixture.write(key, "a").await;
        fixture.there().write(key, there);
    }
    share_rule(&fixture).await;
    fixture.write("sent", "-").await;
    fixture.write("foreign", "-").await;
    fixture.caught_up().await;
    assert_eq!(fixture.there().history("sent"), "a -");
    assert_eq!(fixture.there().history("foreign"), "b");
}

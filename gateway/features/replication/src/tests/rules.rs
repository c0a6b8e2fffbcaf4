//! A rule that can copy nothing is refused, and what a rule leaves out is counted.

use cairn_fakes::keyspace::object::ObjectKey;
use serde_json::{Value, json};

use super::destination::answer;
use super::fixture::Fixture;
use crate::progress::StoredProgress;

async fn assert_refused(fixture: &Fixture, rule: Value, reason: &str) {
    let refusal = fixture.put_rule(rule).await.unwrap_err();
    assert!(refusal.message().contains(reason), "{refusal}");
}

#[tokio::test]
async fn the_test_object_has_the_encryption_of_the_bucket_and_the_tags_of_the_rule() {
    let fixture = Fixture::new().await;
    fixture.there().intercept = Some(|call| {
        let unknown = ["x-amz-server-side-encryption", "x-amz-tagging"];
        let is_refused = unknown.iter().any(|name| call.headers.contains_key(*name));
        is_refused.then(|| answer(501, ""))
    });
    fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
    let by_tag = json!({"Filter": {"Tag": {"Key": "a", "Value": "b"}}});
    assert_refused(&fixture, by_tag, "has tags").await;
    fixture.encrypt_by_default("AES256").await;
    assert_refused(&fixture, json!({"Prefix": ""}), "SSE-S3").await;
    assert!(fixture.there().versions.is_empty());
}

#[tokio::test]
async fn versions_with_a_kms_key_are_counted_as_skipped_until_the_rule_names_a_key() {
    let fixture = Fixture::with_rule().await;
    fixture.encrypt_by_default("aws:kms").await;
    fixture.write("k", "a b").await;
    assert_eq!(fixture.caught_up().await.skipped_versions, 2);
    assert_refused(&fixture, json!({"Prefix": ""}), "ReplicaKmsKeyID").await;
    let with_key = json!({
        "Prefix": "",
        "SourceSelectionCriteria": {"SseKmsEncryptedObjects": {"Status": "Enabled"}},
        "Destination": {"EncryptionConfiguration": {"ReplicaKmsKeyID": "far"}},
    });
    fixture.put_rule(with_key).await.unwrap();
    fixture.write("k", "c").await;
    assert_eq!(fixture.caught_up().await.skipped_versions, 2);
    assert_eq!(fixture.there().history("k"), "c");
}

#[tokio::test]
async fn a_destination_without_the_checksum_algorithm_still_gets_the_version() {
    let fixture = Fixture::new().await;
    fixture.write("k", "a").await;
    fixture.gateway.metadata.change_rows::<ObjectKey>(|row| {
        row.attributes.as_mut().unwrap().checksums[0].algorithm = "xxhash3".to_owned();
    });
    fixture.there().intercept = Some(|call| {
        let is_refused = call.headers.contains_key("x-amz-checksum-xxhash3");
        is_refused.then(|| answer(501, "<Error><Code>NotImplemented</Code></Error>"))
    });
    let rule = json!({"Prefix": "", "ExistingObjectReplication": {"Status": "Enabled"}});
    fixture.put_rule(rule).await.unwrap();
    fixture
        .until(|_| !fixture.there().versions.is_empty())
        .await;
    assert_eq!(fixture.there().history("k"), "a");
}

#[test]
fn the_counts_of_any_number_of_rules_fit_into_the_document() {
    let mut progress = StoredProgress::default();
    for rule in 0..1_000 {
        progress.count_skipped(format!("{rule:255}"));
    }
    assert!(progress.to_bytes().len() < 4 << 10);
    assert_eq!(progress.skipped.values().sum::<u64>(), 1_000);
}

//! Versions of another site arrive long after they were written.

use bytes::Bytes;
use cairn_fakes::keyspace::bucket::BucketSettingKey;
use cairn_fakes::keyspace::change::ChangeKey;
use cairn_fakes::keyspace::object::{InlineKey, ObjectKey, ObjectRow};
use cairn_fakes::keyspace::replication::DestinationKey;
use cairn_fakes::keyspace::version::VersionKey;
use cairn_model::RowVersion;
use cairn_sites::settings::SHARED_REPLICATION;
use serde_json::json;

use super::fixture::Fixture;
use super::shared::share_rule;
use crate::tuning;

fn parse(stamp: &[u8]) -> RowVersion {
    RowVersion::from_bytes(stamp).unwrap()
}

/// Returns the stamp that another site would have drawn at the same time.
fn foreign(stamp: &[u8]) -> Bytes {
    let mut timed = parse(stamp).timed().unwrap();
    timed.site ^= 1;
    Bytes::copy_from_slice(&RowVersion::from(timed).to_bytes())
}

/// Lets the next stamp have a later time.
fn tick(fixture: &Fixture) {
    fixture.gateway.clock.advance(tuning::TICK);
    fixture.gateway.metadata.advance(tuning::TICK);
}

/// Returns the row of a version that another site writes now.
async fn write_elsewhere(fixture: &Fixture, text: &'static str) -> ObjectRow {
    let metadata = &fixture.gateway.metadata;
    tick(fixture);
    fixture.gateway.put("copy", "elsewhere", text).await;
    tick(fixture);
    let key = ObjectKey {
        bucket: fixture.access("copy", None).await.bucket().id,
        key: b"elsewhere".to_vec(),
    };
    let mut row = metadata.row(&key).unwrap();
    let inline = metadata.row(&InlineKey(parse(&row.version)));
    row.version = foreign(&row.version);
    if let Some(inline) = inline {
        metadata.put_row(&InlineKey(parse(&row.version)), &inline);
    }
    row
}

/// Adds a version as the oldest one of the key `k`, and logs it as a merge does.
async fn merge(fixture: &Fixture, row: &ObjectRow) {
    let metadata = &fixture.gateway.metadata;
    let (bucket, key) = (fixture.bucket().await, b"k".to_vec());
    let newer = metadata.rows_with::<VersionKey>(&VersionKey::versions_of(bucket, &key));
    let current = ObjectKey {
        bucket,
        key: key.clone(),
    };
    if newer.is_empty() && metadata.row(&current).is_none() {
        metadata.put_row(&current, row);
    } else {
        let older = VersionKey {
            bucket,
            key,
            version: parse(&row.version),
        };
        metadata.put_row(&older, row);
    }
    fixture.write("carrier", "a").await;
    let (position, _) = metadata.rows::<ChangeKey>().pop().unwrap();
    metadata.change_row(&position, |change| {
        change.key = "k".into();
        change.version = row.version.clone();
        change.sender = 2;
    });
}

/// Makes the shared rule one that another site has stored at this time, and that has arrived now.
async fn receive_rule(fixture: &Fixture, stamp: &Bytes) {
    share_rule(fixture).await;
    let metadata = &fixture.gateway.metadata;
    let setting = BucketSettingKey {
        bucket: fixture.bucket().await,
        kind: SHARED_REPLICATION as u8,
    };
    metadata.change_row(&setting, |row| row.stamp = stamp.clone());
    metadata.change_rows::<DestinationKey>(|row| row.shared_since = stamp.clone());
}

#[tokio::test]
async fn a_version_from_before_the_rule_is_copied_when_it_arrives_and_the_current_one_ends_on_top()
{
    for (before, after, expected) in [
        ("", "", "late"),
        ("", "b", "b late b"),
        ("", "b -", "b - late -"),
        ("", "-", "late -"),
        ("b", "", "late b"),
    ] {
        for is_shared in [false, true] {
            let fixture = Fixture::new().await;
            let late = write_elsewhere(&fixture, "late").await;
            fixture.write("k", before).await;
            if is_shared {
                share_rule(&fixture).await;
            } else {
                fixture.put_rule(json!({"Prefix": ""})).await.unwrap();
            }
            fixture.write("k", after).await;
            fixture.caught_up().await;
            merge(&fixture, &late).await;
            fixture.caught_up().await;
            assert_eq!(fixture.there().history("k"), expected, "{is_shared}");
        }
    }
}

#[tokio::test]
async fn a_comparison_finds_a_version_that_is_older_than_the_gap_in_which_it_has_arrived() {
    for (after, expected) in [("", "late"), ("-", "late -")] {
        let mut fixture = Fixture::with_rule().await;
        let late = write_elsewhere(&fixture, "late").await;
        fixture.write("k", after).await;
        fixture.write("other", "a").await;
        fixture.caught_up().await;
        let outage = async |fixture: &Fixture| {
            merge(fixture, &late).await;
            fixture.lose_log().await;
        };
        fixture.restart_after(outage).await;
        assert!(fixture.caught_up().await.pass.is_some());
        assert_eq!(fixture.there().history("k"), expected);
    }
}

#[tokio::test]
async fn a_site_that_hears_of_a_rule_late_sends_what_was_written_since_and_no_existing_object() {
    let mut fixture = Fixture::new().await;
    let existing = write_elsewhere(&fixture, "existing").await;
    fixture.write("before", "a").await;
    let stamp = write_elsewhere(&fixture, "the rule").await.version;
    fixture.write("since", "a").await;
    let arrival = async |fixture: &Fixture| {
        receive_rule(fixture, &stamp).await;
        merge(fixture, &existing).await;
    };
    fixture.restart_after(arrival).await;
    fixture
        .until(|rule| rule.pass.as_ref().is_some_and(|pass| pass.ended.is_some()))
        .await;
    fixture.caught_up().await;
    for (key, expected) in [("before", ""), ("k", ""), ("since", "a")] {
        assert_eq!(fixture.there().history(key), expected, "{key}");
    }
}

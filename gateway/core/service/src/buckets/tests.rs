use std::sync::Arc;
use std::time::Duration;

use cairn_fakes::keyspace::bucket::{BucketKey, BucketNameKey, BucketNameRow};
use cairn_fakes::keyspace::cluster::SettingsKey;
use cairn_fakes::keyspace::object;
use cairn_fakes::keyspace::usage::BucketUsageKey;
use cairn_fakes::{Call, FakeMetadata, Fault, HandClock};
use cairn_objects::settings::Tagging;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_wire::metadata::Versioning::{Enabled, Suspended};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Bucket, Refusal};

use super::*;
use crate::BucketAccess;
use crate::access::BucketRequest;
use crate::fixture::{Fixture, bucket_name, key, plain_bucket, refusal};
use crate::objects::DeleteObject;

/// Creates a bucket for alice.
async fn create(fixture: &Fixture, name: &str, location: &str) -> Option<Code> {
    let name = BucketName::parse(name).unwrap();
    let bucket = CreateBucket {
        location: Some(location.to_owned()),
        ..plain_bucket(&name)
    };
    let alice = fixture.origin("alice").await;
    refusal(fixture.service.create_bucket(&alice, bucket).await)
}

#[tokio::test]
async fn locations_are_those_that_were_allowed() {
    let fixture = Fixture::new(false).await;
    let allow = |name: &str| {
        fixture.metadata.change_row(&SettingsKey, |row| {
            row.location_constraints.push(name.to_owned());
        });
    };
    allow("default");
    let refused = create(&fixture, "mars", "mars").await;
    assert_eq!(refused, Some(Code::InvalidLocationConstraint));
    assert_eq!(create(&fixture, "chosen", "default").await, None);
    assert_eq!(create(&fixture, "virginia", "us-east-1").await, None);
    let chosen = BucketName::parse("chosen").unwrap();
    let chosen = fixture.service.bucket(&chosen).await.unwrap();
    assert_eq!(chosen.unwrap().location, "default");
    // A change of the settings takes effect without a restart.
    allow("mars");
    assert_eq!(create(&fixture, "mars", "mars").await, None);
}

#[tokio::test]
async fn a_page_of_buckets_continues_after_the_last_bucket_that_was_returned() {
    let fixture = Fixture::new(false).await;
    for (name, location) in [("one", "eu-central-1"), ("two", "EU")] {
        assert_eq!(create(&fixture, name, location).await, None);
    }
    let alice = fixture.origin("alice").await.user;
    for (region, after, limit, names, next) in [
        (None, "", 2, &["bucket", "one"][..], Some("one")),
        (None, "one", 2, &["two"], None),
        (Some("us-east-1"), "", 1, &["bucket"], None),
        (Some("eu-central-1"), "bucket", 1, &["one"], None),
        (Some("eu-west-1"), "", 1, &["two"], None),
    ] {
        let list = ListBuckets {
            region,
            prefix: String::new(),
            after: after.to_owned(),
            limit,
        };
        let page = fixture.service.list_buckets(&alice, list).await.unwrap();
        let listed: Vec<&str> = page.buckets.iter().map(|one| one.name.as_str()).collect();
        assert_eq!((listed.as_slice(), page.next.as_deref()), (names, next));
    }
}

/// Otherwise the client would take the tags for stored.
#[tokio::test]
async fn a_bucket_that_exists_is_not_created_again_with_tags() {
    let fixture = Fixture::new(false).await;
    let alice = fixture.origin("alice").await;
    let name = bucket_name();
    for (tags, expected) in [
        (
            Some(Tagging::default()),
            Some(Code::BucketAlreadyOwnedByYou),
        ),
        (None, None),
    ] {
        let bucket = CreateBucket {
            tags,
            ..plain_bucket(&name)
        };
        let again = fixture.service.create_bucket(&alice, bucket).await;
        assert_eq!(refusal(again), expected);
    }
}

/// The command would make every voter read all recently deleted rows of the bucket.
#[tokio::test]
async fn deleting_a_bucket_with_objects_sends_no_command() {
    let fixture = Fixture::new(false).await;
    fixture.write("key", "x").await;
    let alice = fixture.alice().await;
    fixture.metadata.fault(Fault::Refuse(Refusal::NoSuchKey));
    let full = fixture.service.delete_bucket(&alice).await;
    assert_eq!(refusal(full), Some(Code::BucketNotEmpty));
}

#[tokio::test]
async fn a_bucket_is_not_empty_before_all_versions_are_deleted() {
    let fixture = Fixture::versioned().await;
    let alice = fixture.alice().await;
    let refused = async || {
        let full = fixture.service.delete_bucket(&alice).await.unwrap_err();
        assert_eq!(full.code(), Code::BucketNotEmpty);
        assert!(full.message().contains("all versions"), "{full}");
    };
    let written = fixture.write("key", "x").await;
    refused().await;
    let marker = fixture.delete("key", None).await.unwrap();
    for version in [written, marker.version_id] {
        refused().await;
        fixture.delete("key", version).await.unwrap();
    }
    let emptied = fixture.service.delete_bucket(&alice).await;
    assert_eq!(refusal(emptied), None);
}

#[tokio::test]
async fn versioning_that_does_not_change_sends_no_command() {
    let fixture = Fixture::new(false).await;
    for to in [Suspended, Enabled, Suspended] {
        let before = fixture.metadata.log().len();
        for _ in 0..2 {
            fixture.set_versioning(to).await.unwrap();
            assert_eq!(fixture.alice().await.bucket().versioning(), to);
        }
        assert_eq!(fixture.metadata.log().len(), before + 1);
    }
}

/// Runs the clock until the returned task is aborted.
fn pass(clock: &Arc<HandClock>) -> tokio::task::JoinHandle<()> {
    let clock = Arc::clone(clock);
    tokio::spawn(async move {
        loop {
            clock.advance(Duration::from_millis(50));
            tokio::task::yield_now().await;
        }
    })
}

fn is_change(call: Call<'_>) -> bool {
    matches!(call, Call::Propose(Command::PutVersioning(_)))
}

#[tokio::test]
async fn a_bucket_from_before_versions_is_counted_first() {
    let fixture = Fixture::new(false).await;
    let counting = |fake: &FakeMetadata, is_counting| {
        fake.change_rows::<BucketUsageKey>(|row| row.counting = is_counting);
    };
    counting(&fixture.metadata, true);
    let passing = pass(&fixture.clock);
    let refused = fixture.set_versioning(Enabled).await.unwrap_err();
    assert_eq!(refused.code(), Code::ServiceUnavailable);
    assert!(refused.message().contains("counted"), "{refused}");
    // The counting ends after the first attempt.
    fixture.metadata.before(is_change, |_| {});
    let end = move |fake: &FakeMetadata| counting(fake, false);
    fixture.metadata.before(is_change, end);
    let enabled = fixture.set_versioning(Enabled).await;
    assert_eq!(refusal(enabled), None);
    passing.abort();
}

/// Finds the bucket by a row that may be cached.
async fn open_for_write(fixture: &Fixture) -> Result<BucketAccess, S3Error> {
    let (alice, bucket) = (fixture.origin("alice").await, bucket_name());
    let request = BucketRequest::new(&alice, &bucket);
    fixture.service.open_for_write(&request).await
}

async fn put(fixture: &Fixture) -> Option<Code> {
    let access = open_for_write(fixture).await.unwrap();
    let key = key("key");
    let written = fixture.service.put_text(&access, &key, "", "x".into());
    refusal(written.await)
}

async fn delete(fixture: &Fixture) -> Option<Code> {
    let access = open_for_write(fixture).await.unwrap();
    let object = DeleteObject {
        key: &key("key"),
        version_id: None,
        conditions: &Default::default(),
        bypass_governance: false,
    };
    refusal(fixture.service.delete_object(&access, object).await)
}

#[tokio::test]
async fn a_bucket_that_another_gateway_has_removed_takes_no_write() {
    let fixture = Fixture::new(false).await;
    assert_eq!(put(&fixture).await, None);
    let (key, row) = fixture.metadata.rows::<BucketKey>().remove(0);
    fixture.metadata.remove_row(&key);
    assert_eq!(put(&fixture).await, Some(Code::NoSuchBucket));
    fixture.metadata.put_row(&key, &row);
    assert_eq!(put(&fixture).await, None);
    fixture.metadata.remove_row(&key);
    assert_eq!(delete(&fixture).await, Some(Code::NoSuchBucket));
}

/// Replaces the bucket by a new one with the same name, as another gateway can.
fn replace_bucket(metadata: &FakeMetadata, change: fn(&mut Bucket)) {
    let (old, mut bucket) = metadata.rows::<BucketKey>().remove(0);
    bucket.id += 1_000;
    change(&mut bucket);
    let name = BucketNameKey(bucket.name.clone());
    let named = BucketNameRow { id: bucket.id };
    metadata.put_row(&name, &named);
    metadata.put_row(&BucketKey(bucket.id), &bucket);
    metadata.remove_row(&old);
}

#[tokio::test]
async fn a_deletion_reaches_the_bucket_that_was_created_again() {
    let fixture = Fixture::new(false).await;
    assert_eq!(put(&fixture).await, None);
    replace_bucket(&fixture.metadata, |_| {});
    assert_eq!(delete(&fixture).await, None);
}

#[tokio::test]
async fn a_write_reaches_the_bucket_that_was_created_again() {
    let fixture = Fixture::new(false).await;
    assert_eq!(put(&fixture).await, None);
    replace_bucket(&fixture.metadata, |_| {});
    assert_eq!(put(&fixture).await, None);
    let objects = fixture.metadata.rows::<object::ObjectKey>();
    assert_eq!(objects.len(), 2, "one object in each bucket");
}

#[tokio::test]
async fn a_write_does_not_follow_a_bucket_name_to_another_account() {
    let changes: [fn(&mut Bucket); 2] = [
        |bucket| bucket.owner = "bob".to_owned(),
        |bucket| bucket.domain += 1,
    ];
    for change in changes {
        let fixture = Fixture::new(false).await;
        assert_eq!(put(&fixture).await, None);
        replace_bucket(&fixture.metadata, change);
        assert_eq!(put(&fixture).await, Some(Code::ServiceUnavailable));
        assert_eq!(fixture.metadata.rows::<object::ObjectKey>().len(), 1);
    }
}

//! Versions of objects, and reads of the past.

use cairn_objects::conditions::{DeleteConditions, EtagMatch, WriteConditions};
use cairn_objects::object_headers::Imported;
use cairn_objects::results::DeletedObject;
use cairn_objects::{Code, S3Error, Timestamp, VersionId};
use cairn_wire::metadata::Versioning::{Enabled, Suspended};

use super::*;
use crate::fixture::{ALL, Fixture, key, refusal};
use crate::listings::ListObjects;

const NULL: Version = Version::Id(VersionId::Null);

/// Returns the IDs of all versions, from the newest to the oldest of each key.
async fn ids(fixture: &Fixture) -> Vec<VersionId> {
    let alice = fixture.alice().await;
    let page = fixture.service.list_object_versions(&alice, ALL, None);
    let versions = page.await.unwrap().versions;
    let versions = versions.decode().unwrap().into_iter();
    versions.map(|version| version.version_id).collect()
}

#[tokio::test]
async fn a_version_is_deleted_for_good() {
    let fixture = Fixture::versioned().await;
    let first = fixture.write("key", "one").await;
    let second = fixture.write("key", "two").await;
    let deleted = DeletedObject {
        version_id: second,
        is_delete_marker: false,
    };
    // Deleting a missing version succeeds.
    for _ in 0..2 {
        assert_eq!(fixture.delete("key", second).await, Ok(deleted));
    }
    let missing = fixture.read("key", Version::Id(second.unwrap())).await;
    assert_eq!(refusal(missing), Some(Code::NoSuchVersion));
    let newest = fixture.read("key", Version::Newest).await;
    assert_eq!(newest.unwrap(), "one");
    assert_eq!(ids(&fixture).await, [first.unwrap()]);
}

#[tokio::test]
async fn a_suspended_bucket_has_null_versions_and_markers() {
    let fixture = Fixture::new(false).await;
    assert_eq!(fixture.write("key", "before").await, None);
    let gone = fixture.delete("none", Some(VersionId::Null)).await;
    assert_eq!(gone, Ok(DeletedObject::default()));
    fixture.set_versioning(Enabled).await.unwrap();
    let kept = fixture.write("key", "kept").await.unwrap();
    assert_eq!(fixture.read("key", NULL).await.unwrap(), "before");
    fixture.set_versioning(Suspended).await.unwrap();
    let written = fixture.write("key", "after").await;
    assert_eq!(written, None, "as AWS answers a write");
    let newest = fixture.read("key", Version::Newest).await;
    assert_eq!(newest.unwrap(), "after");
    assert_eq!(ids(&fixture).await, [VersionId::Null, kept]);
    let marker = DeletedObject {
        version_id: Some(VersionId::Null),
        is_delete_marker: true,
    };
    assert_eq!(fixture.delete("key", None).await, Ok(marker));
    assert_eq!(ids(&fixture).await, [VersionId::Null, kept]);
    let hidden = fixture.read("key", NULL).await;
    assert_eq!(refusal(hidden), Some(Code::MethodNotAllowed));
    let restored = fixture.delete("key", Some(VersionId::Null)).await;
    assert_eq!(restored, Ok(marker));
    let newest = fixture.read("key", Version::Newest).await;
    assert_eq!(newest.unwrap(), "kept");
}

#[tokio::test]
async fn an_import_keeps_the_null_version_if_versioning_is_suspended_before_its_commit() {
    let fixture = Fixture::new(false).await;
    fixture.write("key", "before").await;
    fixture.set_versioning(Enabled).await.unwrap();
    let (alice, key) = (fixture.alice().await, key("key"));
    fixture.set_versioning(Suspended).await.unwrap();
    let (written, conditions) = (Timestamp::from_millis(1), WriteConditions::default());
    let mut put = plain(&key, "");
    put.headers.imported = Some(Imported {
        written,
        awaits_newer: false,
        skips_default_retention: false,
        is_recovered: false,
    });
    let put = fixture.service.put_made(&alice, put, "text".into()).await;
    let marked = fixture
        .service
        .import_delete_marker(&alice, &key, &conditions, written)
        .await;
    assert_eq!(
        [refusal(put), refusal(marked)],
        [Some(Code::InvalidBucketState); 2]
    );
    assert_eq!(fixture.read("key", NULL).await.unwrap(), "before");
}

fn if_match(tags: &str) -> WriteConditions {
    WriteConditions {
        if_match: EtagMatch::parse(tags),
        if_none_match: None,
    }
}

/// A deleted object does not exist for conditions.
#[tokio::test]
async fn conditions_apply_to_the_newest_version_or_to_the_named_one() {
    let fixture = Fixture::versioned().await;
    let (alice, key) = (fixture.alice().await, key("key"));
    let put = async |conditions| {
        let put = PutObject {
            conditions,
            ..plain(&key, "")
        };
        refusal(fixture.service.put_made(&alice, put, "text".into()).await)
    };
    let absent = || WriteConditions {
        if_match: None,
        if_none_match: EtagMatch::parse("*"),
    };
    assert_eq!(put(absent()).await, None);
    assert_eq!(put(absent()).await, Some(Code::PreconditionFailed));
    fixture.delete("key", None).await.unwrap();
    assert_eq!(put(if_match("*")).await, Some(Code::NoSuchKey));
    assert_eq!(put(absent()).await, None);
    let newest = ids(&fixture).await[0].to_string();
    for (tags, expected) in [("\"other\"", Some(Code::PreconditionFailed)), ("*", None)] {
        let object = DeleteObject {
            key: &key,
            version_id: Some(&newest),
            conditions: &DeleteConditions {
                etags: if_match(tags),
                ..Default::default()
            },
            bypass_governance: false,
        };
        let deleted = fixture.service.delete_object(&alice, object).await;
        assert_eq!(refusal(deleted), expected, "{tags}");
    }
    assert_eq!(ids(&fixture).await.len(), 2);
}

#[tokio::test]
async fn an_object_is_read_as_it_was() {
    let fixture = Fixture::versioned().await;
    let before = fixture.now();
    fixture.write("key", "one").await;
    let first = fixture.now();
    fixture.write("key", "other").await;
    let second = fixture.now();
    fixture.delete("key", None).await.unwrap();
    let deleted = fixture.now();
    fixture.write("key", "again").await;
    for (time, text) in [(first, "one"), (second, "other"), (fixture.now(), "again")] {
        let read = fixture.read("key", Version::AsOf(time)).await;
        assert_eq!(read.unwrap(), text);
    }
    for (time, was_deleted) in [(before, false), (deleted, true)] {
        let missing = fixture.read("key", Version::AsOf(time)).await.unwrap_err();
        assert_eq!(missing.code(), Code::NoSuchKey);
        let mut headers = missing.headers();
        let marker = headers.any(|header| header == ("x-amz-delete-marker", "true"));
        assert_eq!(marker, was_deleted);
    }
}

/// Returns the errors of a read and of a listing of the past.
async fn errors_at(fixture: &Fixture, time: Timestamp) -> [Option<S3Error>; 2] {
    let list = ListObjects {
        as_of: Some(time),
        ..ALL
    };
    let alice = fixture.alice().await;
    let listed = fixture.service.list_objects(&alice, list).await;
    let read = fixture.read("key", Version::AsOf(time)).await;
    [read.err(), listed.err()]
}

#[tokio::test]
async fn a_bucket_knows_its_past_since_its_versioning_was_enabled() {
    let fixture = Fixture::new(false).await;
    fixture.write("key", "one").await;
    let unversioned = fixture.now();
    fixture.write("other", "one").await;
    for error in errors_at(&fixture, unversioned).await {
        let error = error.unwrap();
        assert_eq!(error.code(), Code::InvalidArgument);
        assert!(error.message().contains("has no versioning"), "{error}");
        let present = fixture.now().to_iso8601();
        assert_eq!(error.field("Earliest"), Some(present.as_str()));
    }
    fixture.set_versioning(Enabled).await.unwrap();
    let since = fixture.now();
    fixture.write("key", "two").await;
    for error in errors_at(&fixture, unversioned).await {
        let error = error.unwrap();
        assert_eq!(error.code(), Code::InvalidArgument);
        let earliest = since.to_iso8601();
        assert_eq!(error.field("Earliest"), Some(earliest.as_str()));
    }
    assert_eq!(errors_at(&fixture, since).await, [None, None]);
}

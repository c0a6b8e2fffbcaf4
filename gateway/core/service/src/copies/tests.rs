use cairn_objects::conditions::{EtagMatch, ReadConditions, WriteConditions};
use cairn_objects::{BucketName, Code, CopySource, ObjectLock, ObjectTags, S3Error};
use serde_json::json;

use super::*;
use crate::BucketAccess;
use crate::access::tests::read;
use crate::fixture::{Fixture, key, refusal, s3_request};
use crate::testing::plain_bucket;

const DENIED: Option<Code> = Some(Code::AccessDenied);

/// What a copy asks for besides its source and its key.
#[derive(Default)]
pub(crate) struct Asked<'a> {
    /// The account that must own the source.
    pub(crate) owner: Option<&'a str>,
    /// The conditions on the object that the copy replaces.
    pub(crate) conditions: WriteConditions,
    /// The tags that replace those of the source.
    pub(crate) tags: Option<ObjectTags>,
    /// Whether the copy gets the annotations of its source.
    pub(crate) annotations: bool,
}

async fn access(fixture: &Fixture, user: &str, path: &str) -> Result<BucketAccess, S3Error> {
    let bucket = BucketName::parse(path.split_once('/').unwrap().0).unwrap();
    let origin = fixture.origin(user).await;
    let request = s3_request(&origin, &bucket);
    fixture.service.open_bucket(&request).await
}

/// Copies an object for a user. The paths begin with the bucket. Returns the error code.
pub(crate) async fn copy(
    fixture: &Fixture,
    user: &str,
    from: &str,
    to: &str,
    asked: Asked<'_>,
) -> Option<Code> {
    let access = match access(fixture, user, to).await {
        Ok(access) => access,
        Err(refused) => return Some(refused.code()),
    };
    let (bucket, name) = from.split_once('/').unwrap();
    let source = CopySource {
        bucket: BucketName::parse(bucket).unwrap(),
        key: key(name),
        version_id: None,
    };
    let copy = CopyObject {
        from: CopyFrom {
            object: &source,
            conditions: &ReadConditions::default(),
            expected_owner: asked.owner,
            customer_key: None,
        },
        key: &key(to.split_once('/').unwrap().1),
        any_length: false,
        directives: Default::default(),
        headers: None,
        redirect: None,
        tags: asked.tags.as_ref(),
        annotations: asked.annotations,
        lock: ObjectLock::default(),
        storage_class: None,
        checksum: None,
        conditions: &asked.conditions,
        acl: None,
        encryption: None,
    };
    refusal(fixture.service.copy_object(&access, copy, &|| ()).await)
}

/// Returns a fixture with `bucket/key`, and with the bucket `bobs`, which belongs to bob.
async fn with_two_buckets() -> Fixture {
    let fixture = Fixture::new(false).await;
    let written = fixture.put("alice", "key", Default::default()).await;
    assert_eq!(refusal(written), None);
    let name = BucketName::parse("bobs").unwrap();
    let create = plain_bucket(&name);
    let bob = fixture.origin("bob").await;
    fixture.service.create_bucket(&bob, create).await.unwrap();
    fixture
}

#[tokio::test]
async fn a_copy_needs_access_to_source_and_destination() {
    let fixture = with_two_buckets().await;
    let copy = async |user, from, to| copy(&fixture, user, from, to, Asked::default()).await;
    assert_eq!(copy("bob", "bucket/key", "bobs/copy").await, DENIED);
    // Which keys there are is a secret of alice, too.
    assert_eq!(copy("bob", "bucket/none", "bobs/copy").await, DENIED);
    assert_eq!(copy("alice", "bucket/key", "bobs/copy").await, DENIED);
    fixture.allow_bob(&["s3:GetObject"], json!({})).await;
    assert_eq!(copy("bob", "bucket/key", "bobs/copy").await, None);
    assert_eq!(copy("bob", "bucket/key", "bucket/copy").await, DENIED);
    fixture.allow_bob(&["s3:PutObject"], json!({})).await;
    assert_eq!(copy("bob", "bucket/key", "bucket/copy").await, DENIED);
    let missing = refusal(read(&fixture, "alice", "copy").await);
    assert_eq!(missing, Some(Code::NoSuchKey));
    assert_eq!(copy("bob", "bobs/copy", "bucket/copy").await, None);
}

#[tokio::test]
async fn the_expected_account_must_own_the_source() {
    let fixture = with_two_buckets().await;
    for (owner, refused, copied) in [
        ("bob", DENIED, Some(Code::NoSuchKey)),
        ("alice", None, None),
    ] {
        let asked = Asked {
            owner: Some(owner),
            ..Asked::default()
        };
        let made = copy(&fixture, "alice", "bucket/key", "bucket/copy", asked).await;
        assert_eq!(made, refused, "{owner}");
        let found = refusal(read(&fixture, "alice", "copy").await);
        assert_eq!(found, copied, "{owner}");
    }
}

#[tokio::test]
async fn a_copy_can_depend_on_the_object_that_it_replaces() {
    let fixture = with_two_buckets().await;
    let etag = read(&fixture, "alice", "key").await.unwrap().etag;
    let exists = |etags| WriteConditions {
        if_match: Some(etags),
        if_none_match: None,
    };
    let is_new = WriteConditions {
        if_match: None,
        if_none_match: Some(EtagMatch::Any),
    };
    let has_changed = Some(Code::PreconditionFailed);
    for (conditions, refused) in [
        (exists(EtagMatch::Any), Some(Code::NoSuchKey)),
        (is_new.clone(), None),
        (is_new, has_changed),
        (
            exists(EtagMatch::OneOf(vec!["other".to_owned()])),
            has_changed,
        ),
        (exists(EtagMatch::OneOf(vec![etag])), None),
    ] {
        let asked = Asked {
            conditions: conditions.clone(),
            ..Asked::default()
        };
        let made = copy(&fixture, "alice", "bucket/key", "bucket/copy", asked).await;
        assert_eq!(made, refused, "{conditions:?}");
    }
}

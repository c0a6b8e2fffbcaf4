use cairn_objects::results::ObjectInfo;
use cairn_objects::settings::{BucketPolicy, Kind, PublicAccessBlock, Setting, Tagging};
use cairn_wire::metadata::entry::Command;
use serde_json::{Value, json};

use super::*;
use crate::fixture::{Fixture, bucket_name, key, refusal, s3_request};
use crate::objects::{FoundFor, ReadObject, Version};

/// The name of a caller whose requests are not signed.
pub(crate) const ANYBODY: &str = "";
const DENIED: Option<Code> = Some(Code::AccessDenied);
const ON_POLICY: [&str; 3] = [
    "s3:GetBucketPolicy",
    "s3:PutBucketPolicy",
    "s3:DeleteBucketPolicy",
];

pub(crate) async fn origin(fixture: &Fixture, user: &str) -> Origin {
    if user != ANYBODY {
        return fixture.origin(user).await;
    }
    Origin {
        user: Arc::new(User::anonymous()),
        ..fixture.origin("bob").await
    }
}

/// Authorizes actions on the bucket, or on an object in it.
pub(crate) async fn authorize(
    fixture: &Fixture,
    user: &str,
    actions: &[&'static str],
    name: Option<&str>,
) -> Result<BucketAccess, S3Error> {
    let key = name.map(key);
    let (origin, bucket) = (origin(fixture, user).await, bucket_name());
    let service = &fixture.service;
    let access = service.open_bucket(&s3_request(&origin, &bucket)).await?;
    for action in actions {
        service.check_named(&access, action, key.as_ref()).await?;
    }
    Ok(access)
}

/// Describes an object to a user who may read it.
pub(crate) async fn read(fixture: &Fixture, user: &str, name: &str) -> Result<ObjectInfo, S3Error> {
    let (service, key) = (&fixture.service, key(name));
    let (origin, bucket) = (origin(fixture, user).await, bucket_name());
    let request = s3_request(&origin, &bucket);
    let found = service.find_object(&request, &key, Version::Newest, FoundFor::Head);
    let (access, found) = found.await?;
    let read = ReadObject::default();
    service.head_object(&access, &key, found, read).await
}

/// Replaces a setting of the bucket for alice. Returns the error code.
pub(crate) async fn set(fixture: &Fixture, setting: Setting) -> Option<Code> {
    let action = match setting {
        Setting::Tagging(_) => BucketAction::PutBucketTagging,
        _ => BucketAction::PutBucketPolicy,
    };
    let alice = permit(fixture, action).await;
    refusal(fixture.service.put_setting(&alice, &setting).await)
}

async fn permit(fixture: &Fixture, action: BucketAction) -> BucketPermit {
    let alice = fixture.open("alice").await;
    let permit = fixture.service.permit_bucket(&alice, action.into());
    permit.await.unwrap()
}

/// Replaces the policy of the bucket. Returns the error code.
pub(crate) async fn set_policy(fixture: &Fixture, statements: Value) -> Option<Code> {
    let text = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    set(fixture, Setting::BucketPolicy(BucketPolicy { text })).await
}

/// A statement about everybody, the bucket and its objects.
pub(super) fn statement(effect: &str, action: &str) -> Value {
    let resource = ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"];
    json!({
        "Sid": format!("{effect}1"), "Effect": effect, "Principal": "*", "Action": action, "Resource": resource,
    })
}

async fn with_objects(names: &[&str]) -> Fixture {
    let fixture = Fixture::new(false).await;
    for name in names {
        let written = fixture.put("alice", name, Default::default()).await;
        assert_eq!(refusal(written), None);
    }
    fixture
}

#[tokio::test]
async fn callers_that_may_not_list_the_bucket_do_not_learn_which_objects_exist() {
    let fixture = with_objects(&["key"]).await;
    let bob = async |name| refusal(read(&fixture, "bob", name).await);
    assert_eq!(bob("key").await, DENIED);
    fixture.allow_bob(&["s3:GetObject"], json!({})).await;
    assert_eq!(bob("key").await, None);
    assert_eq!(bob("missing").await, DENIED);
    let both = [
        statement("Allow", "s3:GetObject"),
        statement("Allow", "s3:ListBucket"),
    ];
    assert_eq!(set_policy(&fixture, json!(both)).await, None);
    assert_eq!(bob("missing").await, Some(Code::NoSuchKey));
}

#[tokio::test]
async fn callers_that_may_list_a_key_learn_that_it_is_missing() {
    let fixture = with_objects(&[]).await;
    let mut allow = statement("Allow", "s3:ListBucket");
    allow["Condition"] = json!({ "StringLike": { "s3:prefix": "open/*" } });
    assert_eq!(set_policy(&fixture, allow).await, None);
    let missing = refusal(read(&fixture, "bob", "open/a").await);
    assert_eq!(missing, Some(Code::NoSuchKey));
    assert_eq!(refusal(read(&fixture, "bob", "shut/a").await), DENIED);
}

#[tokio::test]
async fn a_denied_owner_learns_the_statement_and_can_repair_the_policy() {
    let fixture = with_objects(&[]).await;
    let deny = statement("Deny", "s3:*");
    assert_eq!(set_policy(&fixture, deny).await, None);
    let write = async |user| authorize(&fixture, user, &["s3:PutObject"], Some("key")).await;
    let refused = write("alice").await.unwrap_err();
    assert_eq!(refused.code(), Code::AccessDenied);
    let message = refused.message();
    assert!(message.contains("explicit deny"), "{message}");
    assert!(message.contains("Deny1"), "{message}");
    let refused = write("bob").await.unwrap_err();
    assert_eq!(refused.message(), "Access Denied");
    let repair = permit(&fixture, BucketAction::DeleteBucketPolicy).await;
    let deleted = fixture.service.delete_setting(&repair, Kind::BucketPolicy);
    assert_eq!(refusal(deleted.await), None);
    assert_eq!(refusal(write("alice").await), None);
}

/// Only the actions that a policy denies to anyone are evaluated for the owner.
#[tokio::test]
async fn a_denied_owner_keeps_the_access_that_the_policy_does_not_deny() {
    let fixture = with_objects(&["open/a", "shut/a"]).await;
    let get = async |name| refusal(read(&fixture, "alice", name).await);
    let list = async || refusal(authorize(&fixture, "alice", &["s3:ListBucket"], None).await);
    let mut deny = statement("Deny", "s3:GetObject");
    deny["Resource"] = json!("arn:aws:s3:::bucket/shut/*");
    assert_eq!(set_policy(&fixture, deny).await, None);
    assert_eq!(get("shut/a").await, DENIED);
    assert_eq!(get("open/a").await, None);
    assert_eq!(get("open/missing").await, Some(Code::NoSuchKey));
    assert_eq!(list().await, None);
    // Callers that may not list the bucket do not learn that an object is missing.
    let deny = statement("Deny", "s3:ListBucket");
    assert_eq!(set_policy(&fixture, deny).await, None);
    assert_eq!(get("open/a").await, None);
    assert_eq!(get("open/missing").await, DENIED);
    assert_eq!(list().await, DENIED);
}

#[tokio::test]
async fn a_policy_cannot_give_others_control_over_itself() {
    let fixture = with_objects(&[]).await;
    let open = statement("Allow", "s3:*");
    assert_eq!(set_policy(&fixture, open).await, None);
    for action in ON_POLICY {
        for user in ["bob", ANYBODY] {
            let refused = refusal(authorize(&fixture, user, &[action], None).await);
            assert_eq!(refused, Some(Code::MethodNotAllowed), "{user} {action}");
        }
        let owner = refusal(authorize(&fixture, "alice", &[action], None).await);
        assert_eq!(owner, None, "{action}");
    }
}

#[tokio::test]
async fn a_public_access_block_refuses_and_ignores_public_policies() {
    let fixture = with_objects(&["key"]).await;
    let public = statement("Allow", "s3:GetObject");
    assert_eq!(set_policy(&fixture, public.clone()).await, None);
    assert_eq!(refusal(read(&fixture, ANYBODY, "key").await), None);
    let block = PublicAccessBlock {
        block_policy: "true".to_owned(),
        restrict: "true".to_owned(),
        ..PublicAccessBlock::default()
    };
    let blocked = set(&fixture, Setting::PublicAccessBlock(block)).await;
    assert_eq!(blocked, None);
    assert_eq!(refusal(read(&fixture, ANYBODY, "key").await), DENIED);
    assert_eq!(set_policy(&fixture, public).await, DENIED);
}

/// A newer build may have written a setting that this one does not know.
#[tokio::test]
async fn a_setting_that_cannot_be_read_denies_everything_until_root_replaces_it() {
    let fixture = with_objects(&[]).await;
    fixture.allow_bob(&["s3:*"], json!({})).await;
    let alice = fixture.alice().await;
    let newer = wire::PutBucketSetting {
        bucket: alice.bucket().id,
        setting: Some(wire::BucketSetting {
            kind: Kind::Tagging.number(),
            document: bytes::Bytes::from_static(b"{\"Newer\":1}"),
        }),
        settings: None,
        origin: None,
    };
    let command = Command::PutBucketSetting(newer);
    let changed = fixture.service.change_settings(&alice, command).await;
    assert_eq!(refusal(changed), None);
    let write = async |user| authorize(&fixture, user, &["s3:PutObject"], Some("key")).await;
    assert_eq!(refusal(write("bob").await), DENIED);
    let refused = write("alice").await.unwrap_err();
    assert_eq!(refused.code(), Code::AccessDenied);
    let message = refused.message();
    assert!(message.contains("cannot be read"), "{message}");
    let repaired = set(&fixture, Setting::Tagging(Tagging::default())).await;
    assert_eq!(repaired, None);
    assert_eq!(refusal(write("bob").await), None);
}

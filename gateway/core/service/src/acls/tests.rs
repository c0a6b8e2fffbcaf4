use cairn_objects::settings::{OwnershipControls, PublicAccessBlock, Setting};
use cairn_objects::{Code, ObjectKey};
use cairn_policy::CannedAcl::{
    self, AuthenticatedRead, BucketOwnerFullControl, Private, PublicRead, PublicReadWrite,
};
use cairn_policy::{RequestedAcl, RequestedGrant, RequestedGrantee};
use serde_json::json;

use super::*;
use crate::access::tests::{ANYBODY, authorize, read, set, set_policy};
use crate::fixture::{Fixture, key, refusal};
use crate::objects::{DeleteObject, PutObject, plain};

const DENIED: Option<Code> = Some(Code::AccessDenied);

/// Returns a fixture whose bucket has access control lists.
async fn with_lists() -> Fixture {
    let fixture = Fixture::new(false).await;
    assert_eq!(set_ownership(&fixture, "ObjectWriter").await, None);
    fixture
}

async fn set_ownership(fixture: &Fixture, ownership: &str) -> Option<Code> {
    let controls = OwnershipControls::of(ownership);
    set(fixture, Setting::OwnershipControls(controls)).await
}

/// Writes an object with a list. Returns the error code.
async fn write(fixture: &Fixture, user: &str, name: &str, acl: RequestedAcl) -> Option<Code> {
    let access = authorize(fixture, user, &[], None).await.unwrap();
    let key = key(name);
    let put = PutObject {
        acl: Some(acl),
        ..plain(&key, "")
    };
    let text = "text".into();
    refusal(fixture.service.put_made(&access, put, text).await)
}

async fn put(fixture: &Fixture, user: &str, name: &str, acl: CannedAcl) -> Option<Code> {
    write(fixture, user, name, RequestedAcl::Canned(acl)).await
}

/// Replaces the list of an object for alice. Returns the error code.
async fn set_list(fixture: &Fixture, name: &str, acl: CannedAcl) -> Option<Code> {
    let (key, acl) = (key(name), RequestedAcl::Canned(acl));
    let object = request(&key);
    let alice = fixture.alice().await;
    refusal(fixture.service.put_object_acl(&alice, object, &acl).await)
}

/// Replaces the list of the bucket for alice. Returns the error code.
async fn set_bucket_list(fixture: &Fixture, acl: CannedAcl) -> Option<Code> {
    let (alice, acl) = (fixture.alice().await, RequestedAcl::Canned(acl));
    refusal(fixture.service.put_bucket_acl(&alice, &acl).await)
}

fn request(key: &ObjectKey) -> ObjectRequest<'_> {
    ObjectRequest {
        key,
        version_id: None,
    }
}

/// Returns the owner that the list of an object names to a user who may read it.
async fn owner_of(fixture: &Fixture, user: &str, name: &str) -> Result<String, Code> {
    let key = key(name);
    let access = authorize(fixture, user, &[], Some(name)).await.unwrap();
    let object = request(&key);
    let acl = fixture.service.object_acl(&access, object).await;
    acl.map(|acl| acl.owner).map_err(|refused| refused.code())
}

async fn reads(fixture: &Fixture, user: &str, name: &str) -> Option<Code> {
    refusal(read(fixture, user, name).await)
}

#[test]
fn lists_are_the_same_after_they_were_stored() {
    let lists = [
        Private,
        PublicRead,
        PublicReadWrite,
        AuthenticatedRead,
        CannedAcl::BucketOwnerRead,
        BucketOwnerFullControl,
    ];
    for canned in lists {
        let acl = canned.for_object("alice", "bob").unwrap();
        let object = wire::Object {
            owner: "alice".to_owned(),
            attributes: Some(wire::Attributes {
                acl: to_row(&acl),
                ..Default::default()
            }),
            ..Default::default()
        };
        assert_eq!(of_object(&object), acl);
        assert_eq!(to_row(&acl).is_none(), canned == Private);
    }
    let acl = CannedAcl::LogDeliveryWrite.for_bucket("alice");
    let stored = to_setting(&acl).unwrap();
    let grants: Vec<_> = stored.grants.iter().filter_map(of_setting).collect();
    assert_eq!(grants, acl.grants);
}

#[tokio::test]
async fn everybody_can_only_read_a_public_object_until_it_is_replaced() {
    let fixture = with_lists().await;
    assert_eq!(put(&fixture, "alice", "key", PublicRead).await, None);
    assert_eq!(reads(&fixture, ANYBODY, "key").await, None);
    for (action, name) in [
        ("s3:PutObject", Some("key")),
        ("s3:DeleteObject", Some("key")),
        ("s3:ListBucket", None),
    ] {
        let refused = authorize(&fixture, ANYBODY, &[action], name).await;
        assert_eq!(refusal(refused), DENIED, "{action}");
    }
    let owner = owner_of(&fixture, ANYBODY, "key").await;
    assert_eq!(owner, Err(Code::AccessDenied));
    let written = fixture.put("alice", "key", Default::default()).await;
    assert_eq!(refusal(written), None);
    assert_eq!(reads(&fixture, ANYBODY, "key").await, DENIED);
}

#[tokio::test]
async fn an_authenticated_read_needs_any_signature() {
    let fixture = with_lists().await;
    assert_eq!(put(&fixture, "alice", "key", AuthenticatedRead).await, None);
    assert_eq!(reads(&fixture, "bob", "key").await, None);
    assert_eq!(reads(&fixture, ANYBODY, "key").await, DENIED);
    for (acl, is_public) in [(Private, false), (AuthenticatedRead, true)] {
        assert_eq!(set_bucket_list(&fixture, acl).await, None);
        let alice = fixture.alice().await;
        let shown = fixture.service.is_public(&alice).await;
        assert_eq!(shown.unwrap(), is_public, "{acl:?}");
    }
}

#[tokio::test]
async fn anonymous_writes_belong_to_the_owner_of_the_bucket() {
    let fixture = with_lists().await;
    assert_eq!(put(&fixture, ANYBODY, "key", Private).await, DENIED);
    assert_eq!(set_bucket_list(&fixture, PublicReadWrite).await, None);
    assert_eq!(put(&fixture, ANYBODY, "key", Private).await, None);
    let owner = owner_of(&fixture, "alice", "key").await;
    assert_eq!(owner.as_deref(), Ok("alice"));
    // They can list the bucket, but neither read nor delete what they have written.
    let anybody = authorize(&fixture, ANYBODY, &["s3:ListBucket"], None).await;
    assert_eq!(reads(&fixture, ANYBODY, "key").await, DENIED);
    let (anybody, key) = (anybody.unwrap(), key("key"));
    let object = DeleteObject {
        key: &key,
        version_id: None,
        conditions: &Default::default(),
        bypass_governance: false,
    };
    let deleted = fixture.service.delete_object(&anybody, object);
    assert_eq!(refusal(deleted.await), DENIED);
}

#[tokio::test]
async fn the_uploader_owns_the_object_unless_the_bucket_says_otherwise() {
    let fixture = with_lists().await;
    assert_eq!(set_bucket_list(&fixture, PublicReadWrite).await, None);
    for (ownership, of_shared) in [("ObjectWriter", "bob"), ("BucketOwnerPreferred", "alice")] {
        assert_eq!(set_ownership(&fixture, ownership).await, None);
        assert_eq!(put(&fixture, "bob", "own", Private).await, None);
        let shared = put(&fixture, "bob", "shared", BucketOwnerFullControl).await;
        assert_eq!(shared, None);
        let owner = owner_of(&fixture, "bob", "own").await;
        assert_eq!(owner.as_deref(), Ok("bob"), "{ownership}");
        let owner = owner_of(&fixture, "alice", "shared").await;
        assert_eq!(owner.as_deref(), Ok(of_shared), "{ownership}");
        assert_eq!(reads(&fixture, "alice", "own").await, DENIED);
        assert_eq!(reads(&fixture, "bob", "own").await, None);
    }
    // The list of the bucket gives access to others, which would lose it.
    let refused = set_ownership(&fixture, "BucketOwnerEnforced").await;
    assert_eq!(refused, Some(Code::InvalidBucketAclWithObjectOwnership));
    assert_eq!(set_bucket_list(&fixture, Private).await, None);
    assert_eq!(set_ownership(&fixture, "BucketOwnerEnforced").await, None);
    let owner = owner_of(&fixture, "alice", "own").await;
    assert_eq!(owner.as_deref(), Ok("alice"));
    assert_eq!(reads(&fixture, "alice", "own").await, None);
    assert_eq!(reads(&fixture, "bob", "own").await, DENIED);
}

#[tokio::test]
async fn a_public_access_block_refuses_and_ignores_public_lists() {
    let fixture = with_lists().await;
    assert_eq!(put(&fixture, "alice", "key", PublicRead).await, None);
    let block = PublicAccessBlock {
        block_acls: "true".to_owned(),
        ..PublicAccessBlock::default()
    };
    let blocked = set(&fixture, Setting::PublicAccessBlock(block)).await;
    assert_eq!(blocked, None);
    for acl in [PublicRead, PublicReadWrite, AuthenticatedRead] {
        assert_eq!(set_bucket_list(&fixture, acl).await, DENIED, "{acl:?}");
        assert_eq!(set_list(&fixture, "key", acl).await, DENIED, "{acl:?}");
        assert_eq!(put(&fixture, "alice", "new", acl).await, DENIED, "{acl:?}");
    }
    assert_eq!(put(&fixture, "alice", "new", Private).await, None);
    assert_eq!(reads(&fixture, ANYBODY, "key").await, None);
    let block = PublicAccessBlock {
        ignore_acls: "true".to_owned(),
        ..PublicAccessBlock::default()
    };
    let ignored = set(&fixture, Setting::PublicAccessBlock(block)).await;
    assert_eq!(ignored, None);
    assert_eq!(reads(&fixture, ANYBODY, "key").await, DENIED);
}

#[tokio::test]
async fn a_list_for_others_needs_a_permission_of_its_own() {
    let fixture = with_lists().await;
    fixture.allow_bob(&["s3:PutObject"], json!({})).await;
    for (acl, refused) in [
        (Private, None),
        (BucketOwnerFullControl, None),
        (PublicRead, DENIED),
    ] {
        assert_eq!(put(&fixture, "bob", "key", acl).await, refused, "{acl:?}");
    }
    fixture.allow_bob(&["s3:PutObject*"], json!({})).await;
    assert_eq!(put(&fixture, "bob", "key", PublicRead).await, None);
}

/// MinIO ignores access control lists, so applications that send `public-read` worked there with a public policy.
#[tokio::test]
async fn a_list_that_asks_for_what_the_policy_gives_everybody_is_accepted() {
    let fixture = Fixture::new(false).await;
    let unsupported = Some(Code::AccessControlListNotSupported);
    let refused = put(&fixture, "alice", "public/a", PublicRead).await;
    assert_eq!(refused, unsupported);
    let public = json!({
        "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/public/*",
    });
    assert_eq!(set_policy(&fixture, public).await, None);
    for (name, acl, expected) in [
        ("public/a", PublicRead, None),
        ("public/a", AuthenticatedRead, None),
        ("public/a", PublicReadWrite, unsupported),
        ("private/a", PublicRead, unsupported),
    ] {
        let written = put(&fixture, "alice", name, acl).await;
        assert_eq!(written, expected, "{name} {acl:?}");
    }
    assert_eq!(set_list(&fixture, "public/a", PublicRead).await, None);
    let refused = set_bucket_list(&fixture, PublicRead).await;
    assert_eq!(refused, unsupported);
    let everybody = RequestedGrant {
        grantee: RequestedGrantee::Named(Grantee::AllUsers),
        permission: Permission::Read,
    };
    let explicit = RequestedAcl::Explicit {
        owner: None,
        grants: vec![everybody],
    };
    assert_eq!(write(&fixture, "alice", "public/b", explicit).await, None);
    assert_eq!(reads(&fixture, ANYBODY, "public/b").await, None);
}

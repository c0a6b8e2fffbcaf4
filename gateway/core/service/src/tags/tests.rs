use cairn_objects::Code;
use cairn_objects::digest::MultipartChecksum;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::settings::Tag;
use serde_json::json;

use super::*;
use crate::access::tests::read;
use crate::copies::tests::{Asked, copy};
use crate::fixture::{Fixture, key, refusal};
use crate::uploads::CreateUpload;

const DENIED: Option<Code> = Some(Code::AccessDenied);

fn tag(key: &str, value: &str) -> ObjectTags {
    let (key, value) = (key.to_owned(), value.to_owned());
    ObjectTags::new(vec![Tag { key, value }]).unwrap()
}

fn tagged(key: &str, value: &str) -> ObjectHeaders {
    ObjectHeaders {
        tags: tag(key, value),
        ..ObjectHeaders::default()
    }
}

/// Reads the tags of an object for bob. Returns the error code.
async fn read_tags(fixture: &Fixture, name: &str) -> Option<Code> {
    let object = ObjectRequest {
        key: &key(name),
        version_id: None,
    };
    let bob = fixture.open("bob").await;
    refusal(fixture.service.object_tags(&bob, object).await)
}

/// Replaces or deletes the tags of an object for bob. Returns the error code.
async fn replace_tags(fixture: &Fixture, name: &str, tags: Option<&ObjectTags>) -> Option<Code> {
    let object = ObjectRequest {
        key: &key(name),
        version_id: None,
    };
    let (service, bob) = (&fixture.service, fixture.open("bob").await);
    refusal(match tags {
        Some(tags) => service.put_object_tags(&bob, object, tags).await,
        None => service.delete_object_tags(&bob, object).await,
    })
}

#[tokio::test]
async fn a_policy_can_depend_on_the_tags_of_an_object() {
    let fixture = Fixture::new(false).await;
    for name in ["public", "private"] {
        let written = fixture.put("alice", name, tagged("security", name)).await;
        assert_eq!(refusal(written), None);
    }
    let public = json!({ "StringEquals": { "s3:ExistingObjectTag/security": "public" } });
    let actions = ["s3:GetObject", "s3:GetObjectTagging", "s3:PutObjectTagging"];
    fixture.allow_bob(&actions, public).await;
    for (name, refused) in [("public", None), ("private", DENIED), ("missing", DENIED)] {
        assert_eq!(
            refusal(read(&fixture, "bob", name).await),
            refused,
            "{name}"
        );
        assert_eq!(read_tags(&fixture, name).await, refused, "{name}");
        let public = tag("security", "public");
        let replaced = replace_tags(&fixture, name, Some(&public)).await;
        assert_eq!(replaced, refused, "{name}");
        let removed = replace_tags(&fixture, name, None).await;
        assert_eq!(removed, DENIED, "{name}");
    }
}

#[tokio::test]
async fn tags_need_permissions_of_their_own() {
    let fixture = Fixture::new(false).await;
    let written = fixture.put("alice", "old", tagged("a", "b")).await;
    assert_eq!(refusal(written), None);
    let actions = ["s3:PutObject", "s3:GetObject"];
    fixture.allow_bob(&actions, json!({})).await;
    for (headers, refused) in [(ObjectHeaders::default(), None), (tagged("a", "b"), DENIED)] {
        let written = fixture.put("bob", "new", headers).await;
        assert_eq!(refusal(written), refused);
    }
    for (tags, refused) in [(None, DENIED), (Some(ObjectTags::default()), None)] {
        let asked = Asked {
            tags,
            ..Asked::default()
        };
        let copied = copy(&fixture, "bob", "bucket/old", "bucket/new", asked).await;
        assert_eq!(copied, refused);
    }
    let create = CreateUpload {
        key: &key("new"),
        headers: tagged("a", "b"),
        checksum: MultipartChecksum::new(None, None).unwrap(),
        acl: None,
        encryption: None,
    };
    let bob = fixture.open("bob").await;
    let begun = fixture.service.create_multipart_upload(&bob, create).await;
    assert_eq!(refusal(begun), DENIED);
    for (user, shown) in [("alice", tag("a", "b")), ("bob", ObjectTags::default())] {
        let old = read(&fixture, user, "old").await.unwrap();
        assert_eq!(old.headers.tags, shown, "{user}");
    }
}

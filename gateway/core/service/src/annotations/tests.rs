use bytes::Bytes;
use cairn_model::Sha256;
use cairn_model::object_lock::RetentionMode;
use cairn_objects::digest::{Digests, Expect};
use cairn_objects::lock::Retention;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_world::PooledBuf;
use serde_json::json;

use super::*;
use crate::copies::tests::{Asked, copy};
use crate::fixture::{Fixture, key, refusal};

const DENIED: Option<Code> = Some(Code::AccessDenied);
const ALL: AnnotationRange<'static> = AnnotationRange {
    prefix: "",
    after: "",
    limit: 9,
    sent: ListParameters::All,
};

/// A text in memory.
struct Text {
    text: Bytes,
    digests: Digests,
}

impl Source for Text {
    type Proof = Verified;

    fn length(&self) -> u64 {
        self.text.len().try_into().unwrap()
    }

    fn makes_sha256(&self) -> bool {
        false
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        buffer.extend_from_slice(&self.text.split_to(wanted));
        Ok(())
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.digests.update(piece);
        self.digests.crc64nvme()
    }

    async fn finish(self) -> Result<(Verified, Option<Sha256>), S3Error> {
        Ok((self.digests.finish(&[])?, None))
    }
}

/// Attaches an annotation to `key` for alice. Returns the error code.
async fn annotate(fixture: &Fixture, name: &str) -> Option<Code> {
    let (key, name) = (key("key"), AnnotationName::parse(name).unwrap());
    let text = Text {
        text: "text".into(),
        digests: Digests::new(Expect::nothing(Algorithm::Crc64Nvme)),
    };
    let alice = fixture.alice().await;
    let object = ObjectRequest {
        key: &key,
        version_id: None,
    };
    let put = fixture
        .service
        .put_annotation(&alice, object, None, &name, text);
    refusal(put.await)
}

/// Returns the names of the annotations of an object.
async fn names(fixture: &Fixture, object: &str) -> Vec<String> {
    let object = ObjectRequest {
        key: &key(object),
        version_id: None,
    };
    let alice = fixture.alice().await;
    let page = fixture.service.list_annotations(&alice, object, ALL).await;
    let annotations = page.unwrap().annotations.into_iter();
    annotations.map(|annotation| annotation.name).collect()
}

#[tokio::test]
async fn a_copy_needs_permissions_for_the_annotations_of_its_source() {
    let fixture = Fixture::new(false).await;
    let written = fixture.put("alice", "key", ObjectHeaders::default()).await;
    assert_eq!(refusal(written), None);
    let copy = async |annotations| {
        let asked = Asked {
            annotations,
            ..Asked::default()
        };
        copy(&fixture, "bob", "bucket/key", "bucket/copy", asked).await
    };
    let objects = ["s3:GetObject", "s3:PutObject"];
    fixture.allow_bob(&objects, json!({})).await;
    assert_eq!(copy(true).await, None, "there are no annotations");
    assert_eq!(annotate(&fixture, "name").await, None);
    assert_eq!(copy(true).await, DENIED);
    assert_eq!(copy(false).await, None);
    assert!(names(&fixture, "copy").await.is_empty());
    for one in ["s3:GetObjectAnnotation", "s3:PutObjectAnnotation"] {
        let actions = [&objects[..], &[one]].concat();
        fixture.allow_bob(&actions, json!({})).await;
        assert_eq!(copy(true).await, DENIED, "{one}");
    }
    let both = ["s3:GetObjectAnnotation", "s3:PutObjectAnnotation"];
    let actions = [objects, both].concat();
    fixture.allow_bob(&actions, json!({})).await;
    assert_eq!(copy(true).await, None);
    assert_eq!(names(&fixture, "copy").await, ["name"]);
}

#[tokio::test]
async fn nobody_can_change_the_annotations_of_a_locked_version() {
    let fixture = Fixture::new(true).await;
    let written = fixture.put("alice", "key", ObjectHeaders::default()).await;
    assert_eq!(refusal(written), None);
    assert_eq!(annotate(&fixture, "name").await, None);
    let retention = Retention {
        mode: RetentionMode::Governance,
        until: Timestamp::from_millis(fixture.service.clock.wall() + 1_000_000),
    };
    let key = key("key");
    let object = ObjectRequest {
        key: &key,
        version_id: None,
    };
    let (service, alice) = (&fixture.service, fixture.alice().await);
    let locked = service.put_retention(&alice, object, Some(retention), false);
    assert_eq!(refusal(locked.await), None);
    assert_eq!(annotate(&fixture, "another").await, DENIED);
    let name = AnnotationName::parse("name").unwrap();
    let deleted = service.delete_annotation(&alice, object, None, &name);
    assert_eq!(refusal(deleted.await), DENIED);
    assert_eq!(names(&fixture, "key").await, ["name"]);
}

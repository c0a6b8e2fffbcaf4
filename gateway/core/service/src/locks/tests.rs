use cairn_model::object_lock::RetentionMode::{self, Compliance, Governance};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::{Timestamp, VersionId};
use cairn_wire::metadata::Versioning;
use serde_json::json;

use super::*;
use crate::fixture::{Fixture, key, refusal};
use crate::objects::DeleteObject;

const DAY: u64 = 24 * 3_600_000;
/// The wall clock of the fixture begins here.
const NOW: u64 = 1_795_000_000_000;

fn retention(mode: RetentionMode, days: u64) -> Retention {
    Retention {
        mode,
        until: Timestamp::from_millis(NOW + days * DAY),
    }
}

fn locked(retention: Option<Retention>, legal_hold: bool) -> ObjectHeaders {
    ObjectHeaders {
        lock: ObjectLock {
            retention,
            legal_hold,
        },
        ..ObjectHeaders::default()
    }
}

/// Deletes a version of `key` for good, or hides the object. Returns the error code.
async fn delete(
    fixture: &Fixture,
    user: &str,
    version: Option<VersionId>,
    bypass_governance: bool,
) -> Option<Code> {
    let key = key("key");
    let version_id = version.map(|version| version.to_string());
    let object = DeleteObject {
        key: &key,
        version_id: version_id.as_deref(),
        conditions: &Default::default(),
        bypass_governance,
    };
    let access = fixture.open(user).await;
    refusal(fixture.service.delete_object(&access, object).await)
}

/// Replaces the retention of `key`. Returns the error code.
async fn retain(
    fixture: &Fixture,
    user: &str,
    retention: Option<Retention>,
    bypass: bool,
) -> Option<Code> {
    let key = key("key");
    let object = ObjectRequest {
        key: &key,
        version_id: None,
    };
    let access = fixture.open(user).await;
    let service = &fixture.service;
    refusal(
        service
            .put_retention(&access, object, retention, bypass)
            .await,
    )
}

#[tokio::test]
async fn object_lock_needs_versioning_which_then_stays() {
    let fixture = Fixture::new(false).await;
    let (service, alice) = (&fixture.service, fixture.alice().await);
    let refused = service.put_lock_configuration(&alice, None).await;
    assert_eq!(refusal(refused), Some(Code::InvalidBucketState));
    let enabled = service.put_versioning(&alice, Versioning::Enabled).await;
    assert_eq!(refusal(enabled), None);
    let set = service.put_lock_configuration(&alice, None).await;
    assert_eq!(refusal(set), None);
    let alice = fixture.alice().await;
    let refused = service.put_versioning(&alice, Versioning::Suspended).await;
    assert_eq!(refusal(refused), Some(Code::InvalidBucketState));
}

#[tokio::test]
async fn no_deletion_removes_a_locked_version() {
    let fixture = Fixture::new(true).await;
    let locked = locked(Some(retention(Governance, 9)), false);
    let written = fixture.put("alice", "key", locked).await.unwrap();
    let denied = Some(Code::AccessDenied);
    assert_eq!(
        delete(&fixture, "alice", written.version_id, false).await,
        denied
    );
    // A deletion without a version only hides the object.
    assert_eq!(delete(&fixture, "alice", None, false).await, None);
    assert_eq!(
        delete(&fixture, "alice", written.version_id, true).await,
        None
    );
}

#[tokio::test]
async fn a_retention_can_be_extended_and_only_governance_bypassed() {
    let fixture = Fixture::new(true).await;
    let written = fixture.put("alice", "key", ObjectHeaders::default());
    let written = written.await.unwrap();
    let (soon, late) = (9, 99);
    let denied = Some(Code::AccessDenied);
    for (wanted, bypass, expected) in [
        (Some(retention(Governance, soon)), false, None),
        (Some(retention(Governance, late)), false, None),
        (Some(retention(Governance, soon)), false, denied),
        (Some(retention(Compliance, late)), false, denied),
        (None, false, denied),
        (None, true, None),
        (Some(retention(Governance, soon)), false, None),
        (Some(retention(Compliance, soon)), true, None),
        (Some(retention(Compliance, late)), false, None),
        (Some(retention(Compliance, soon)), true, denied),
        (Some(retention(Governance, late)), true, denied),
        (None, true, denied),
    ] {
        let refused = retain(&fixture, "alice", wanted, bypass).await;
        assert_eq!(refused, expected, "{wanted:?}, bypass: {bypass}");
    }
    assert_eq!(
        delete(&fixture, "alice", written.version_id, true).await,
        denied
    );
}

#[tokio::test]
async fn a_retention_must_end_in_the_future() {
    let fixture = Fixture::new(true).await;
    let past = Some(retention(Governance, 0));
    let refused = fixture.put("alice", "key", locked(past, false)).await;
    assert_eq!(refusal(refused), Some(Code::InvalidArgument));
    let written = fixture.put("alice", "key", ObjectHeaders::default());
    assert_eq!(refusal(written.await), None);
    let refused = retain(&fixture, "alice", past, false).await;
    assert_eq!(refused, Some(Code::InvalidArgument));
}

#[tokio::test]
async fn a_bucket_without_object_lock_refuses_locks() {
    let fixture = Fixture::new(false).await;
    let future = Some(retention(Governance, 9));
    for headers in [locked(future, false), locked(None, true)] {
        let refused = fixture.put("alice", "key", headers).await;
        assert_eq!(refusal(refused), Some(Code::InvalidRequest));
    }
    let written = fixture.put("alice", "key", ObjectHeaders::default());
    assert_eq!(refusal(written.await), None);
    let refused = retain(&fixture, "alice", future, false).await;
    assert_eq!(refused, Some(Code::InvalidRequest));
}

#[tokio::test]
async fn a_bypass_needs_its_own_permission() {
    let fixture = Fixture::new(true).await;
    let lock = locked(Some(retention(Governance, 9)), false);
    let written = fixture.put("alice", "key", lock).await.unwrap();
    let version = written.version_id;
    fixture
        .allow_bob(&["s3:DeleteObjectVersion"], json!({}))
        .await;
    let denied = Some(Code::AccessDenied);
    assert_eq!(delete(&fixture, "bob", version, true).await, denied);
    let actions = ["s3:DeleteObjectVersion", "s3:BypassGovernanceRetention"];
    fixture.allow_bob(&actions, json!({})).await;
    assert_eq!(delete(&fixture, "bob", version, false).await, denied);
    assert_eq!(delete(&fixture, "bob", version, true).await, None);
}

//! The stamps of changed attributes, settings, records and access keys.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits;
use cairn_wire::metadata::{
    AccountRecord, BucketSetting, ChangeAccount, ChangeEvent, DeleteAnnotation, DeleteBucket,
    DeleteBucketSetting, ExpireTokens, ObjectLock, PutAnnotation, PutBucketSetting, PutObjectAcl,
    PutObjectLock, PutObjectTags, PutQuota, Quota, Retention, RetentionMode, Tag, Versioning,
};

use super::expired_records::expire_after;
use super::*;
use crate::keyspace::bucket::BucketSettingKey;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::deletion::{self, DeletionKey};
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};
use crate::keyspace::version::VersionKey;
use crate::query::expired_records::has_annotation_names;
use crate::testing::versions::delete_version;

fn row(state: &State) -> ObjectRow {
    let key = b"a".to_vec();
    state.row(&ObjectKey { bucket: 1, key }).unwrap()
}

/// The position of the newest change.
fn last(state: &State) -> Bytes {
    state.changes(&Bytes::new()).pop().unwrap().position
}

fn locked() -> State {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(Command::PutLockConfiguration(
        cairn_wire::metadata::PutLockConfiguration {
            bucket: 1,
            ..Default::default()
        },
    ));
    state
}

#[test]
fn each_attribute_has_the_stamp_of_its_own_last_change() {
    let mut state = locked();
    let version = state.done(put_inline("a", b"x")).version;
    assert_eq!(row(&state).stamps, None, "nothing was changed yet");
    state.done(Command::PutObjectTags(PutObjectTags {
        bucket: 1,
        key: "a".into(),
        version: version.clone(),
        tags: vec![Tag::default()],
        origin: None,
    }));
    let tags = last(&state);
    state.done(Command::PutObjectAcl(PutObjectAcl {
        bucket: 1,
        key: "a".into(),
        version: version.clone(),
        ..PutObjectAcl::default()
    }));
    let acl = last(&state);
    state.done(Command::PutObjectLock(PutObjectLock {
        bucket: 1,
        key: "a".into(),
        version,
        legal_hold: Some(true),
        ..PutObjectLock::default()
    }));
    let stamps = row(&state).stamps.unwrap();
    assert_eq!((&stamps.tags, &stamps.acl), (&tags, &acl));
    assert_eq!(stamps.legal_hold, last(&state));
    assert!(stamps.retention.is_empty() && stamps.encryption.is_empty());
}

#[test]
fn a_change_of_a_lock_says_what_protects_the_version() {
    let mut state = locked();
    let version = state.done(put_inline("a", b"x")).version;
    let retention = Retention {
        mode: RetentionMode::Compliance.into(),
        until_ms: state.now_ms + 1_000,
    };
    state.done(Command::PutObjectLock(PutObjectLock {
        bucket: 1,
        key: "a".into(),
        version,
        retention: Some(retention),
        ..PutObjectLock::default()
    }));
    let change = state.changes(&Bytes::new()).pop().unwrap();
    let expected = ObjectLock {
        retention: Some(retention),
        legal_hold: false,
    };
    assert_eq!(change.lock, Some(expected));
}

/// Gives a version an annotation, and deletes the annotation.
fn add_and_delete_annotation(state: &mut State, key: &str, version: &Bytes, name: String) {
    state.done(Command::PutAnnotation(PutAnnotation {
        bucket: 1,
        key: key.to_owned().into(),
        version: version.clone(),
        name: name.clone(),
        content: Some(Content {
            place: Some(Place::Inline(Bytes::from_static(b"text"))),
            ..Content::default()
        }),
        ..PutAnnotation::default()
    }));
    state.done(Command::DeleteAnnotation(DeleteAnnotation {
        bucket: 1,
        key: key.to_owned().into(),
        version: version.clone(),
        name,
        origin: None,
    }));
}

/// The number of versions that name a deleted annotation.
fn versions_with_names(state: &State) -> usize {
    let newest = state.rows_of::<ObjectKey>().into_iter().map(|(_, row)| row);
    let older = state
        .rows_of::<VersionKey>()
        .into_iter()
        .map(|(_, row)| row);
    newest.chain(older).filter(has_annotation_names).count()
}

#[test]
fn the_names_of_deleted_annotations_are_erased_after_the_upgrade() {
    let mut state = State::with_versioning_at(LEVEL_OF_SAFE_DEFAULTS - 1, Versioning::Enabled);
    let mut version = Bytes::new();
    // More than one step of the search changes.
    for key in (0..120).flat_map(|number| [number; 2]) {
        let key = format!("{key:03}");
        version = state.done(put_inline(&key, b"x")).version;
        add_and_delete_annotation(&mut state, &key, &version, "secret".to_owned());
    }
    expire_after(&mut state, 0);
    assert_eq!(versions_with_names(&state), 240);

    let mut state = state.raised();
    for _ in 0..2 {
        let rows = query::expired_tokens(&state, None).unwrap();
        state.done(Command::ExpireTokens(ExpireTokens { rows }));
    }
    assert_eq!(
        versions_with_names(&state),
        120,
        "the older versions are left"
    );
    // An older version becomes the newest version, which the search has passed.
    state.done(delete_version("119", &version, false));
    expire_after(&mut state, 0);
    assert_eq!(versions_with_names(&state), 0);
    assert!(
        state
            .row(&ClusterKey)
            .unwrap()
            .annotation_names_from
            .is_empty()
    );

    let version = state.done(put_inline("a", b"x")).version;
    add_and_delete_annotation(&mut state, "a", &version, "secret".to_owned());
    assert_eq!(versions_with_names(&state), 0);
}

#[test]
fn earlier_levels_list_deleted_annotations_up_to_a_limit() {
    let mut state = State::with_versioning_at(LEVEL_OF_SAFE_DEFAULTS - 1, Versioning::Enabled);
    let version = state.done(put_inline("a", b"x")).version;
    let mut deleted = Vec::new();
    for number in 0..=limits::DELETED_ANNOTATIONS_MAX {
        add_and_delete_annotation(&mut state, "a", &version, format!("note {number}"));
        deleted.push(last(&state));
    }
    let stamps = row(&state).stamps.unwrap();
    assert_eq!(stamps.annotations.len(), limits::DELETED_ANNOTATIONS_MAX);
    assert_eq!(stamps.annotations_before, deleted[0]);
    assert_eq!(stamps.annotations[0].stamp, deleted[1]);
}

#[test]
fn a_deleted_setting_leaves_its_stamp_and_nothing_else() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let setting = BucketSetting {
        kind: 2,
        document: "{}".into(),
    };
    let stamp = |state: &State| {
        let key = BucketSettingKey { bucket: 1, kind: 2 };
        state.row(&key).unwrap().stamp
    };
    state.done(Command::PutBucketSetting(PutBucketSetting {
        bucket: 1,
        setting: Some(setting),
        ..PutBucketSetting::default()
    }));
    let changed = state.changes(&Bytes::new()).pop().unwrap();
    assert_eq!((changed.setting, &changed.position), (2, &stamp(&state)));
    let delete = Command::DeleteBucketSetting(DeleteBucketSetting {
        bucket: 1,
        kind: 2,
        origin: None,
    });
    state.done(delete.clone());
    let deleted = last(&state);
    assert_eq!(stamp(&state), deleted);
    let query = cairn_wire::metadata::GetBucket {
        name: "photos".into(),
        known_settings: Some(Bytes::new()),
    };
    let Kind::Buckets(found) = state.answer(Asked::GetBucket(query)) else {
        panic!("no answer about the bucket");
    };
    assert!(found.settings.is_empty());
    state.done(delete);
    assert_eq!(last(&state), deleted, "it was deleted already");
}

/// Changes the record of `bob`, and creates or removes its access key.
fn change(state: &mut State, document: &str, removed: &[&str]) -> Reply {
    let key = User {
        access_key: "bob-key".into(),
        user: "bob".into(),
        sealed_secret: vec![1; limits::SEALED_SECRET_OVERHEAD + 20].into(),
        ..User::default()
    };
    let revision = state.row(&AccountKey("alice".into())).unwrap().revision;
    state.done(Command::ChangeAccount(ChangeAccount {
        account: "alice".into(),
        revision,
        records: vec![AccountRecord {
            kind: 1,
            name: "bob".into(),
            document: Bytes::copy_from_slice(document.as_bytes()),
        }],
        keys: removed.is_empty().then_some(key).into_iter().collect(),
        removed_keys: removed.iter().map(|key| (*key).to_owned()).collect(),
        origin: None,
    }))
}

#[test]
fn records_keys_and_buckets_leave_the_stamps_of_their_deletion() {
    let mut state = State::with_versioning_at(27, Versioning::Enabled);
    change(&mut state, "{}", &[]);
    let record = RecordKey {
        account: "alice".into(),
        kind: 1,
        name: "bob".into(),
    };
    let stamp = state.row(&record).unwrap().stamp;
    assert!(!stamp.is_empty());
    assert!(
        !state
            .row(&UserKey("bob-key".into()))
            .unwrap()
            .stamp
            .is_empty()
    );
    change(&mut state, "", &["bob-key"]);
    state.done(Command::DeleteBucket(DeleteBucket {
        name: "photos".into(),
        ..DeleteBucket::default()
    }));
    let deleted = state.rows_of::<DeletionKey>();
    let deleted: Vec<_> = deleted
        .iter()
        .map(|(_, row)| (row.kind, row.name.as_str()))
        .collect();
    assert_eq!(
        deleted,
        [
            (1, "bob"),
            (deletion::ACCESS_KEY, "bob-key"),
            (deletion::BUCKET, "photos")
        ]
    );
    let events: Vec<_> = state
        .changes(&Bytes::new())
        .iter()
        .map(|one| one.event())
        .collect();
    for event in [
        ChangeEvent::RecordPut,
        ChangeEvent::AccessKeyPut,
        ChangeEvent::RecordDeleted,
        ChangeEvent::AccessKeyDeleted,
    ] {
        assert!(events.contains(&event), "{event:?}");
    }
    audit::check(&state);
}

#[test]
fn changes_count_what_a_bucket_has_written() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let before = state.changes(&Bytes::new()).pop().unwrap();
    state.done(put_inline("a", b"12345"));
    state.done(delete("a"));
    state.done(Command::PutQuota(PutQuota {
        bucket: 1,
        quota: Some(Quota {
            bytes: 100,
            versions: 0,
        }),
        ..PutQuota::default()
    }));
    let after = state.changes(&Bytes::new()).pop().unwrap();
    assert_eq!(after.event(), ChangeEvent::QuotaChanged);
    assert_eq!(after.quota.unwrap().bytes, 100);
    assert_eq!(after.changes - before.changes, 3);
    assert_eq!(after.written - before.written, 5);
}

#[test]
fn a_new_account_gets_the_drawn_number_unless_another_one_has_it() {
    let mut state = State::with_versioning(Versioning::None);
    let number = limits::ACCOUNT_NUMBER_MAX;
    let mut put = |id: &str, number: u64| {
        let user = User {
            number,
            secret_key: String::new(),
            sealed_secret: vec![1; limits::SEALED_SECRET_OVERHEAD + 20].into(),
            ..user(id, &format!("{id}-key"))
        };
        let reply = state.run(Command::PutUser(PutUser {
            user: Some(user),
            origin: None,
        }));
        let row = state.row(&AccountKey(id.into()));
        (reply.refusal(), row.map(|row| row.number))
    };
    assert_eq!(put("bob", number), (Refusal::None, Some(number)));
    let other = Some(limits::ACCOUNT_NUMBER_MIN);
    assert_eq!(put("carol", number), (Refusal::None, other));
    assert_eq!(put("carol", 0), (Refusal::None, other), "it stays");
    assert_eq!(put("root", 0), (Refusal::None, Some(0)));
    assert_eq!(put("dave", 5), (Refusal::Malformed, None));
}

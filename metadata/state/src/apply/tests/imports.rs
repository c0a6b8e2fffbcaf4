//! Versions that were imported from another store.

use cairn_model::format_version::{
    LEVEL_OF_SAFE_IMPORTS, LEVEL_OF_SOURCE_TIMES, LEVEL_OF_VERSIONING_CONDITIONS,
};
use cairn_wire::metadata::{
    Attributes, BucketSetting, Conditions, DeleteBucketSetting, ListObjects, PutBucketSetting,
    Versioning,
};

use super::*;
use crate::apply::imports::PERIODS_MAX;
use crate::keyspace::bucket::BucketSettingKey;
use crate::keyspace::object::ObjectKey;

const ORIGINAL_MS: u64 = 5_000;

fn imported(key: &str, original_ms: u64) -> Command {
    let Command::PutObject(put) = put_inline(key, b"old") else {
        unreachable!()
    };
    Command::PutObject(PutObject {
        attributes: Some(Attributes {
            original_ms,
            ..put.attributes.unwrap_or_default()
        }),
        ..put
    })
}

/// The times of the objects in a listing.
fn listed(state: &State, commit_times: bool) -> Vec<u64> {
    let query = ListObjects {
        bucket: 1,
        limit: 10,
        commit_times,
        ..ListObjects::default()
    };
    match state.answer(Asked::ListObjects(query)) {
        Kind::List(page) => {
            let listed = page.listed().unwrap().into_iter();
            listed.map(|one| one.modified_ms).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn clients_see_the_time_of_the_old_store() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(imported("a", ORIGINAL_MS));
    let committed_ms = state.now_ms;
    assert_eq!(listed(&state, false), [ORIGINAL_MS]);
    assert_eq!(listed(&state, true), [committed_ms]);
    assert_eq!(state.versions()[0].modified_ms, ORIGINAL_MS);
    let key = ObjectKey {
        bucket: 1,
        key: b"a".to_vec(),
    };
    assert_eq!(state.row(&key).unwrap().modified_ms, committed_ms);
}

#[test]
fn a_delete_marker_has_the_time_of_the_old_store() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(imported("a", ORIGINAL_MS));
    let Command::DeleteObjects(delete) = delete("a") else {
        unreachable!()
    };
    state.done(Command::DeleteObjects(DeleteObjects {
        original_ms: ORIGINAL_MS + 1,
        ..delete
    }));
    let versions = state.versions();
    assert!(versions[0].delete_marker);
    assert_eq!(versions[0].modified_ms, ORIGINAL_MS + 1);
    audit::check(&state);
}

#[test]
fn no_version_comes_from_the_future() {
    let mut state = State::with_bucket().raised();
    state.done(imported("a", u64::MAX));
    assert_eq!(listed(&state, false), [state.now_ms]);
}

#[test]
fn a_version_from_the_future_keeps_the_time_of_its_source() {
    for (level, source_ms) in [
        (LEVEL_OF_SOURCE_TIMES, u64::MAX),
        (LEVEL_OF_SOURCE_TIMES - 1, 0),
    ] {
        let mut state = State::with_versioning_at(level, Versioning::Enabled);
        state.done(imported("a", u64::MAX));
        let version = state.versions().remove(0);
        assert_eq!((version.imported, version.source_ms), (true, source_ms));
    }
}

#[test]
fn a_write_can_require_that_no_client_has_written_the_newest_version() {
    const LEVEL: u32 = LEVEL_OF_SOURCE_TIMES;
    let (Command::PutObject(mut object), Command::DeleteObjects(mut marker)) =
        (imported("a", ORIGINAL_MS), delete("a"))
    else {
        unreachable!()
    };
    object.attributes.get_or_insert_default().recovered = true;
    (marker.original_ms, marker.recovered) = (ORIGINAL_MS, true);
    for (level, newest, expected) in [
        (LEVEL, put_inline("a", b"old"), Refusal::PreconditionFailed),
        (LEVEL, delete("a"), Refusal::PreconditionFailed),
        (
            LEVEL,
            Command::PutObject(object),
            Refusal::PreconditionFailed,
        ),
        (
            LEVEL,
            Command::DeleteObjects(marker),
            Refusal::PreconditionFailed,
        ),
        (LEVEL, imported("a", ORIGINAL_MS), Refusal::None),
        (LEVEL - 1, delete("a"), Refusal::None),
    ] {
        let Command::PutObject(mut put) = imported("a", u64::MAX) else {
            unreachable!()
        };
        put.conditions.get_or_insert_default().if_no_client_version = true;
        let mut state = State::with_versioning_at(level, Versioning::Enabled);
        state.done(newest);
        assert_eq!(state.run(Command::PutObject(put)).refusal(), expected);
    }
}

#[test]
fn conditions_compare_the_time_that_clients_see() {
    let mut state = State::with_bucket().raised();
    state.done(imported("a", ORIGINAL_MS));
    for (if_match_modified_ms, existed) in [(state.now_ms, false), (ORIGINAL_MS, true)] {
        let reply = state.done(Command::DeleteObjects(DeleteObjects {
            bucket: 1,
            items: vec![DeleteItem {
                key: Bytes::from_static(b"a"),
                conditions: Some(Conditions {
                    if_match_modified_ms,
                    ..Conditions::default()
                }),
            }],
            ..DeleteObjects::default()
        }));
        assert_eq!(reply.deleted[0].existed, existed);
    }
}

#[test]
fn older_builds_store_no_such_time() {
    let mut state = State::with_bucket();
    state.done(imported("a", ORIGINAL_MS));
    assert_eq!(listed(&state, false), [state.now_ms]);
}

/// Returns the refusal of an imported object and that of an imported delete marker, each after a deletion of the key.
fn after_deletion(
    level: u32,
    versioning: Versioning,
    marker_ms: u64,
    since_ms: u64,
) -> [Refusal; 2] {
    let conditions = Some(Conditions {
        if_not_deleted_since_ms: since_ms,
        ..Conditions::default()
    });
    let (Command::PutObject(mut put), Command::DeleteObjects(mut mark)) =
        (imported("a", since_ms), delete("a"))
    else {
        unreachable!()
    };
    let deletion = DeleteObjects {
        original_ms: marker_ms,
        ..mark.clone()
    };
    put.conditions.clone_from(&conditions);
    mark.items[0].conditions = conditions;
    [Command::PutObject(put), Command::DeleteObjects(mark)].map(|command| {
        let mut state = State::with_versioning_at(level, versioning);
        state.done(Command::DeleteObjects(deletion.clone()));
        let reply = state.run(command);
        audit::check(&state);
        match reply.deleted.first() {
            Some(outcome) => outcome.refusal(),
            None => reply.refusal(),
        }
    })
}

#[test]
fn only_a_later_deletion_by_a_client_stops_an_import() {
    const LEVEL: u32 = LEVEL_OF_SAFE_IMPORTS;
    for versioning in [Versioning::Enabled, Versioning::Suspended] {
        for (case, level, marker_ms, since_ms, expected) in [
            ("later", LEVEL, 0, ORIGINAL_MS, Refusal::PreconditionFailed),
            ("earlier", LEVEL, 0, u64::MAX, Refusal::None),
            ("imported", LEVEL, 1, ORIGINAL_MS, Refusal::None),
            ("older build", LEVEL - 1, 0, ORIGINAL_MS, Refusal::None),
        ] {
            let refusals = after_deletion(level, versioning, marker_ms, since_ms);
            assert_eq!(refusals, [expected; 2], "{case} {versioning:?}");
        }
    }
}

#[test]
fn a_write_can_require_enabled_versioning() {
    const LEVEL: u32 = LEVEL_OF_VERSIONING_CONDITIONS;
    for (level, versioning, expected) in [
        (LEVEL, Versioning::Enabled, Refusal::None),
        (LEVEL, Versioning::Suspended, Refusal::BucketState),
        (LEVEL - 1, Versioning::Suspended, Refusal::None),
    ] {
        let Command::PutObject(mut put) = imported("a", ORIGINAL_MS) else {
            unreachable!()
        };
        put.conditions.get_or_insert_default().if_versioning_enabled = true;
        let reply = State::with_versioning_at(level, versioning).run(Command::PutObject(put));
        assert_eq!(reply.refusal(), expected, "{level} {versioning:?}");
    }
}

/// Stores the setting of a live import a second later, and returns that time.
fn begin_import(state: &mut State) -> u64 {
    state.now_ms += 1_000;
    let setting = Some(BucketSetting {
        kind: BucketSettingKey::of_import(1).kind.into(),
        document: "{}".into(),
    });
    state.done(Command::PutBucketSetting(PutBucketSetting {
        bucket: 1,
        setting,
        ..Default::default()
    }));
    state.now_ms
}

/// Deletes that setting a second later, and returns that time.
fn end_import(state: &mut State) -> u64 {
    state.now_ms += 1_000;
    state.done(Command::DeleteBucketSetting(DeleteBucketSetting {
        bucket: 1,
        kind: BucketSettingKey::of_import(1).kind.into(),
        origin: None,
    }));
    state.now_ms
}

fn earliest(state: &State, time_ms: u64) -> u64 {
    let query = ListObjects {
        bucket: 1,
        limit: 1,
        as_of_ms: Some(time_ms),
        ..Default::default()
    };
    match state.answer(Asked::ListObjects(query)) {
        Kind::List(page) => page.earliest_ms,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_past_is_unknown_only_during_live_imports() {
    let state = &mut State::with_versioning(Versioning::Enabled);
    let before = state.now_ms;
    let first = begin_import(state);
    let replaced = begin_import(state);
    let between = end_import(state);
    let second = begin_import(state);
    assert!(earliest(state, second + 10) > second + 10);
    let after = end_import(state);
    assert_eq!(
        [before, first, replaced, between, second, after].map(|time| earliest(state, time)),
        [0, between, between, 0, after, 0]
    );
}

#[test]
fn the_oldest_of_many_live_imports_are_joined() {
    let state = &mut State::with_versioning(Versioning::Enabled);
    let periods: Vec<_> = (0..=PERIODS_MAX)
        .map(|_| (begin_import(state), end_import(state)))
        .collect();
    for (index, (began, ended)) in periods.into_iter().enumerate() {
        assert!(earliest(state, began) >= ended);
        assert_eq!(earliest(state, ended) == 0, index > 0);
    }
}

//! Encryption keys.

use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::{
    AcceptClock, ChangeEncryptionKey, EncryptionKey, GetEncryptionKeys, KeyState, KeyVersion,
};

use super::*;

const DAY: u64 = 24 * 3_600_000;

fn change(id: &str, change: Change) -> Command {
    Command::ChangeEncryptionKey(ChangeEncryptionKey {
        id: id.to_owned(),
        change: Some(change),
        ..Default::default()
    })
}

fn add(id: &str, number: u32) -> Command {
    let sealed = vec![7; 65].into();
    change(
        id,
        Change::Add(KeyVersion {
            number,
            sealed,
            created_ms: 0,
            stamp: Default::default(),
        }),
    )
}

fn set(id: &str, state: KeyState) -> Command {
    change(id, Change::Set(state.into()))
}

fn keys(state: &State, query: GetEncryptionKeys) -> Vec<EncryptionKey> {
    match state.answer(Asked::GetEncryptionKeys(query)) {
        Kind::EncryptionKeys(answer) => answer.keys,
        other => panic!("{other:?}"),
    }
}

fn key(state: &State, id: &str) -> EncryptionKey {
    let id = id.to_owned();
    let query = GetEncryptionKeys {
        id,
        ..GetEncryptionKeys::default()
    };
    keys(state, query).remove(0)
}

/// Moves the time forward with the consent of an operator.
fn pass(state: &mut State, ms: u64) {
    state.now_ms += ms;
    state.done(Command::AcceptClock(AcceptClock::default()));
}

#[test]
fn a_rotation_adds_a_version_and_keeps_the_others() {
    let mut state = State::with_bucket().raised();
    state.done(add("a", 1));
    assert_eq!(state.run(add("a", 1)).refusal(), Refusal::RowChanged);
    assert_eq!(state.run(add("b", 2)).refusal(), Refusal::RowChanged);
    state.done(add("a", 2));
    state.done(add("b", 1));
    let numbers = |id| {
        let versions = key(&state, id).versions.into_iter();
        versions.map(|version| version.number).collect::<Vec<_>>()
    };
    assert_eq!((numbers("a"), numbers("b")), (vec![1, 2], vec![1]));
    let query = GetEncryptionKeys {
        limit: 100,
        ..GetEncryptionKeys::default()
    };
    let after = GetEncryptionKeys {
        after: "a".to_owned(),
        ..query.clone()
    };
    assert_eq!(
        (keys(&state, query).len(), keys(&state, after).len()),
        (2, 1)
    );
    audit::check(&state);
}

#[test]
fn a_key_is_deleted_only_when_its_time_has_come_and_its_id_is_never_used_again() {
    let mut state = State::with_bucket().raised();
    state.done(add("a", 1));
    let delete = || change("a", Change::Delete(true));
    assert_eq!(state.run(delete()).refusal(), Refusal::TooSoon);
    state.done(change("a", Change::DeleteAfterMs(7 * DAY)));
    assert_eq!(key(&state, "a").state(), KeyState::Deleting);
    assert_eq!(state.run(add("a", 2)).refusal(), Refusal::InUse);
    pass(&mut state, 6 * DAY);
    assert_eq!(state.run(delete()).refusal(), Refusal::TooSoon);
    assert_eq!(query::encryption_key_to_delete(&state), Ok(None));
    state.done(set("a", KeyState::Enabled));
    pass(&mut state, 2 * DAY);
    assert_eq!(state.run(delete()).refusal(), Refusal::TooSoon, "cancelled");
    state.done(change("a", Change::DeleteAfterMs(0)));
    let due = query::encryption_key_to_delete(&state);
    assert_eq!(due, Ok(Some("a".to_owned())));
    state.done(delete());
    let deleted = key(&state, "a");
    assert_eq!(deleted.state(), KeyState::Deleted);
    assert!(deleted.versions.is_empty());
    for again in [add("a", 1), set("a", KeyState::Enabled), delete()] {
        assert_eq!(state.run(again).refusal(), Refusal::NoSuchKey);
    }
    assert_eq!(query::encryption_key_to_delete(&state), Ok(None));
}

#[test]
fn no_key_is_deleted_while_the_clock_is_in_doubt() {
    let mut state = State::with_bucket().raised();
    state.done(add("a", 1));
    state.done(change("a", Change::DeleteAfterMs(DAY)));
    state.now_ms += 2 * DAY;
    let refused = state.run(change("a", Change::Delete(true)));
    assert_eq!(refused.refusal(), Refusal::ClockSuspended);
    assert_eq!(query::encryption_key_to_delete(&state), Ok(None));
}

#[test]
fn malformed_changes_and_unknown_keys_are_refused() {
    let mut state = State::with_bucket().raised();
    state.done(add("a", 1));
    let long = "k".repeat(limits::ENCRYPTION_KEY_ID_LEN_MAX + 1);
    let years = limits::ENCRYPTION_KEY_DELETION_DAYS_MAX + 1;
    for command in [
        add("", 1),
        add(&long, 1),
        set("a", KeyState::Deleted),
        change("a", Change::Add(KeyVersion::default())),
        change("a", Change::DeleteAfterMs(years * DAY)),
        Command::ChangeEncryptionKey(ChangeEncryptionKey {
            id: "a".to_owned(),
            change: None,
            ..Default::default()
        }),
    ] {
        let reply = state.run(command.clone());
        assert_eq!(reply.refusal(), Refusal::Malformed, "{command:?}");
    }
    let unknown = state.run(set("b", KeyState::Disabled));
    assert_eq!(unknown.refusal(), Refusal::NoSuchKey);
}

#[test]
fn below_its_level_the_command_is_unknown() {
    let mut state = State::with_bucket();
    let reply = state.run(add("a", 1));
    assert_eq!(reply.refusal(), Refusal::Malformed);
    assert_eq!(reply.detail, "unknown command");
}

//! Encrypted secret keys, the master key, and the rows that older builds have written.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SEALED_SECRETS;
use cairn_wire::metadata::{
    GetUser, KeyStatus, ListUsers, RemoveUser, SealSecrets, SealedSecret, UseMasterKey,
};

use super::*;
use crate::keyspace::master_key::{MasterKeyKey, MasterKeyRow};
use crate::keyspace::user::{AccountKey, UserKey};

pub(super) const SEALED: &[u8] = &[7; 40];

pub(super) fn put(user: User) -> Command {
    Command::PutUser(PutUser {
        user: Some(user),
        ..Default::default()
    })
}

pub(super) fn sealed(id: &str, access_key: &str) -> User {
    User {
        secret_key: String::new(),
        sealed_secret: Bytes::from_static(SEALED),
        ..user(id, access_key)
    }
}

pub(super) fn use_key(check: u8) -> Command {
    let check = vec![check; 16].into();
    Command::UseMasterKey(UseMasterKey { check })
}

pub(super) fn seal(access_keys: &[&str], last: bool) -> Command {
    let secret = |access_key: &&str| SealedSecret {
        access_key: (*access_key).to_owned(),
        sealed: Bytes::from_static(SEALED),
    };
    let secrets = access_keys.iter().map(secret).collect();
    Command::SealSecrets(SealSecrets { secrets, last })
}

pub(super) fn raised_with_key() -> State {
    let mut state = State::with_bucket();
    state.done(raise(LEVEL_OF_SEALED_SECRETS));
    state.done(use_key(1));
    state
}

pub(super) fn found(state: &State, access_key: &str, sealed: bool) -> Option<User> {
    let asked = Asked::GetUser(GetUser {
        access_key: access_key.to_owned(),
        sealed,
    });
    let answer = query::answer(state, Query { query: Some(asked) }).unwrap();
    match answer.answer {
        Some(Kind::Users(mut found)) => found.users.pop(),
        other => panic!("{other:?}"),
    }
}

fn master_key(state: &State) -> Option<MasterKeyRow> {
    let value = state.rows.get(&MasterKeyKey.encode())?;
    Some(MasterKeyKey::decode_row(value).unwrap())
}

/// Voters of older builds apply the same entries and must write the same bytes.
#[test]
fn below_the_level_everything_is_as_older_builds_do_it() {
    let mut state = State::with_bucket();
    for unknown in [use_key(1), seal(&["alice-key"], true)] {
        let reply = state.run(unknown);
        assert_eq!(reply.refusal(), Refusal::Malformed);
        assert_eq!(reply.detail, "unknown command");
    }
    assert_eq!(
        state.run(put(sealed("bob", "bob-key"))).refusal(),
        Refusal::Malformed
    );
    let before = state.clone();
    let plain = user("bob", "bob-key");
    let newer = User {
        sealed_secret: Bytes::from_static(SEALED),
        user: "carol".to_owned(),
        status: KeyStatus::Inactive.into(),
        ..plain.clone()
    };
    let (mut ours, mut theirs) = (before.clone(), before);
    ours.done(put(newer));
    theirs.done(put(plain));
    assert_eq!(ours.rows, theirs.rows);
    let account = ours
        .rows
        .get(&AccountKey("bob".to_owned()).encode())
        .unwrap();
    assert_eq!(account.as_ref(), b"\x01\x0a\x07bob-key\x10\x02");
}

#[test]
fn from_the_level_on_no_secret_key_is_stored_in_clear_text() {
    let mut state = raised_with_key();
    let refused = state.run(put(user("bob", "bob-key")));
    assert_eq!(refused.refusal(), Refusal::Malformed);
    let domain = state.done(put(sealed("bob", "bob-key"))).number;
    let row = state
        .rows
        .get(&UserKey("bob-key".to_owned()).encode())
        .unwrap();
    let row = UserKey::decode_row(row).unwrap();
    let expected = User {
        id: "bob".to_owned(),
        sealed_secret: Bytes::from_static(SEALED),
        ..User::default()
    };
    assert_eq!(row, expected, "the account has the rest");
    let whole = User {
        domain,
        ..sealed("bob", "bob-key")
    };
    assert_eq!(found(&state, "bob-key", true), Some(whole));
    // An older gateway would take the secret key for an empty one.
    assert_eq!(found(&state, "bob-key", false), None);
    let short = User {
        sealed_secret: Bytes::from_static(&[7; 36]),
        ..sealed("bob", "bob-key")
    };
    assert_eq!(state.run(put(short)).refusal(), Refusal::Malformed);
}

#[test]
fn stored_secret_keys_are_encrypted_once_and_their_owners_keep_everything() {
    let mut state = raised_with_key();
    let before = found(&state, "alice-key", true).unwrap();
    assert!(!before.secret_key.is_empty());
    let clear = query::users_in_clear_text(&state, 9).unwrap();
    assert_eq!(clear, std::slice::from_ref(&before));
    state.done(seal(&["alice-key", "nobodys-key"], false));
    assert!(query::users_in_clear_text(&state, 9).unwrap().is_empty());
    let after = found(&state, "alice-key", true).unwrap();
    let expected = User {
        secret_key: String::new(),
        sealed_secret: Bytes::from_static(SEALED),
        ..before
    };
    assert_eq!(after, expected);
    let row = |is_sealed| MasterKeyRow {
        check: vec![1; 16].into(),
        is_sealed,
        had_clear_text: true,
        ..MasterKeyRow::default()
    };
    assert_eq!(master_key(&state), Some(row(false)));
    state.done(seal(&[], true));
    assert_eq!(master_key(&state), Some(row(true)));
    // Another user has taken the place of the one that the leader saw.
    let rows = state.rows.clone();
    state.done(seal(&["alice-key"], false));
    assert_eq!(state.rows, rows);
    // New buckets still find the account and its domain.
    state.done(create_bucket("later", "alice"));
}

/// The files of the voters still contain a secret key that was replaced or removed.
#[test]
fn secret_keys_in_clear_text_are_remembered_although_none_is_left_to_encrypt() {
    let remove = || {
        Command::RemoveUser(RemoveUser {
            access_key: "alice-key".to_owned(),
            ..Default::default()
        })
    };
    let had_clear_text = |mut state: State| {
        state.done(seal(&[], true));
        let row = master_key(&state).unwrap();
        assert!(row.is_sealed);
        row.had_clear_text
    };
    for change in [put(sealed("alice", "alice-key")), remove()] {
        let mut state = raised_with_key();
        state.done(change);
        assert!(had_clear_text(state));
    }
    let mut state = State::with_bucket();
    state.done(remove());
    state.done(raise(LEVEL_OF_SEALED_SECRETS));
    state.done(use_key(1));
    assert!(had_clear_text(state));

    let mut state = State {
        now_ms: 1_000_000,
        ..State::default()
    };
    state.done(init());
    state.done(raise(LEVEL_OF_SEALED_SECRETS));
    state.done(use_key(1));
    state.done(put(sealed("alice", "alice-key")));
    assert!(!had_clear_text(state), "a new cluster");
}

#[test]
fn a_cluster_keeps_its_first_master_key() {
    let mut state = raised_with_key();
    state.done(use_key(1));
    assert_eq!(state.run(use_key(2)).refusal(), Refusal::AlreadyInitialized);
    assert_eq!(master_key(&state).unwrap().check, vec![1; 16]);
    let mut state = State::with_bucket();
    state.done(raise(LEVEL_OF_SEALED_SECRETS));
    let refused = state.run(seal(&["alice-key"], true));
    assert_eq!(refused.refusal(), Refusal::NotInitialized);
}

#[test]
fn an_account_outlives_its_access_keys() {
    let mut state = raised_with_key();
    state.done(seal(&["alice-key"], true));
    let domain = found(&state, "alice-key", true).unwrap().domain;
    // New keys replace the old ones, and another account cannot take them.
    state.done(put(sealed("alice", "new-key")));
    assert_eq!(found(&state, "alice-key", true), None);
    let stolen = state.run(put(sealed("bob", "new-key")));
    assert_eq!(stolen.refusal(), Refusal::UserConflict);
    state.done(Command::RemoveUser(RemoveUser {
        access_key: "new-key".to_owned(),
        ..Default::default()
    }));
    let all = Asked::ListUsers(ListUsers { sealed: true });
    let answer = query::answer(&state, Query { query: Some(all) }).unwrap();
    assert!(matches!(answer.answer, Some(Kind::Users(none)) if none.users.is_empty()));
    assert_eq!(state.done(put(sealed("alice", "third-key"))).number, domain);
}

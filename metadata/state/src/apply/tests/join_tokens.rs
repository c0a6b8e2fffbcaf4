//! The ends of join tokens, and the events that wait for the audit log.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::audit_events::{AUDIT_EVENTS, AUDIT_EVENTS_MAX};
use cairn_wire::join_tokens::site_token_document;
use cairn_wire::metadata::{
    AuditEvent, BumpGeneration, LoseNode, Node, PutJoinToken, PutReader, RegisterNode, RemoveNode,
    RevokeJoinTokens, Role,
};

use super::secrets::{put, raised_with_key, seal, sealed};
use super::*;
use crate::keyspace::change::ReaderKey;
use crate::keyspace::node::JoinTokenKey;

const VOTER: u32 = Role::Metadata as u32;

fn root(access_key: &str, secret: u8) -> User {
    User {
        root: true,
        sealed_secret: vec![secret; 40].into(),
        ..sealed("root", access_key)
    }
}

fn token(name: u8, creator: u64) -> Command {
    Command::PutJoinToken(PutJoinToken {
        digest: vec![name; 32].into(),
        roles: VOTER,
        lifetime_ms: 3_600_000,
        creator,
    })
}

fn revoke(name: u8) -> Command {
    let digests = vec![vec![name; 32].into()];
    Command::RevokeJoinTokens(RevokeJoinTokens { digests })
}

/// The voters 7 and 8 have created the tokens 7 and 8, and there is a site token.
fn with_tokens(level: u32) -> State {
    let mut state = raised_with_key();
    state.done(seal(&["alice-key"], true));
    let mut state = state.raised_to(level);
    state.done(put(root("first", 1)));
    for name in [7, 8] {
        state.done(token(name, 0));
        state.done(Command::RegisterNode(RegisterNode {
            token: vec![name; 32].into(),
            node: Some(Node {
                node: name.into(),
                address: format!("10.0.0.{name}:9100"),
                public_key: vec![name; 32].into(),
                roles: VOTER,
                ..Node::default()
            }),
        }));
        state.done(token(name, name.into()));
    }
    state.done(Command::PutReader(PutReader {
        name: site_token_document(&[1; 16]),
        document: "{}".into(),
        ..PutReader::default()
    }));
    state
}

/// Returns the names of the cluster's tokens, and whether the site token exists.
fn left(state: &State) -> (Vec<u8>, bool) {
    let rows = state.rows_of::<JoinTokenKey>();
    let site_token = state.row(&ReaderKey(site_token_document(&[1; 16])));
    let names = rows.iter().map(|(key, _)| key.0[0]);
    (names.collect(), site_token.is_some())
}

fn operations(state: &State) -> Vec<String> {
    let rows = state.rows_of::<ReaderKey>().into_iter();
    rows.filter(|(key, _)| key.0.starts_with(AUDIT_EVENTS))
        .map(|(_, row)| AuditEvent::from_bytes(row.document).unwrap().operation)
        .collect()
}

#[test]
fn tokens_end_with_the_root_keys_their_creator_and_a_restore() {
    let renamed = User {
        display_name: "operator".to_owned(),
        ..root("first", 1)
    };
    let restore = BumpGeneration {
        site: 2,
        ..BumpGeneration::default()
    };
    let (all, none) = ((vec![7, 8], true), (vec![], false));
    let without_7 = (vec![8], true);
    for (command, expected) in [
        (put(root("first", 2)), &none),
        (put(root("second", 1)), &none),
        (Command::BumpGeneration(restore), &none),
        (Command::RemoveNode(RemoveNode { node: 7 }), &without_7),
        (Command::LoseNode(LoseNode { node: 7 }), &without_7),
        (put(renamed), &all),
        (put(sealed("alice", "other-key")), &all),
    ] {
        let mut state = with_tokens(LEVEL_OF_SAFE_DEFAULTS);
        state.done(command.clone());
        assert_eq!(&left(&state), expected, "{command:?}");

        // Voters of the previous release must reach the same rows.
        let mut older = with_tokens(LEVEL_OF_SAFE_DEFAULTS - 1);
        older.done(command);
        assert_eq!((left(&older), operations(&older)), (all.clone(), vec![]));
        let rows = older.rows_of::<JoinTokenKey>();
        assert!(rows.iter().all(|(_, row)| row.creator == 0));
    }
}

#[test]
fn each_change_has_one_event_and_only_the_newest_events_wait() {
    let mut state = with_tokens(LEVEL_OF_SAFE_DEFAULTS);
    let before = operations(&state).len();
    for command in [token(9, 7), revoke(9), put(root("second", 2))] {
        state.done(command.clone());
        state.done(command);
    }
    assert_eq!(
        operations(&state)[before..],
        ["CreateJoinToken", "RevokeJoinToken", "ReplaceRootKeys"]
    );
    for _ in 0..AUDIT_EVENTS_MAX / 2 {
        state.done(token(9, 7));
        state.done(revoke(9));
    }
    let waiting = operations(&state);
    assert_eq!(waiting.len(), AUDIT_EVENTS_MAX);
    assert!(waiting.iter().all(|name| name.ends_with("JoinToken")));
}

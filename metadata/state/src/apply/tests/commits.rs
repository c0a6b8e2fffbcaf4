//! Renames and atomic changes.

use cairn_model::format_version::{LEVEL_OF_ATOMIC_CHANGES, LEVEL_OF_SAFE_RESTORES};
use cairn_wire::metadata::commit_operation::Operation;
use cairn_wire::metadata::{
    Commit, CommitCopy, CommitOperation, Conditions, ExpireTokens, PutQuota, Quota, Versioning,
};

use super::*;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::commit_token::CommitTokenKey;
use crate::keyspace::object::ObjectRow;

const MODES: [Versioning; 3] = [Versioning::None, Versioning::Enabled, Versioning::Suspended];

fn current(state: &State, key: &str) -> Option<ObjectRow> {
    state.row(&crate::apply::objects::newest(1, key.as_bytes()))
}

fn commit(state: &State, operations: impl IntoIterator<Item = Operation>) -> Commit {
    let operations = operations.into_iter().map(Some);
    Commit {
        bucket: 1,
        operations: operations
            .map(|operation| CommitOperation { operation })
            .collect(),
        settings: state.row(&BucketKey(1)).unwrap().settings,
        ..Commit::default()
    }
}

fn send(state: &mut State, operations: impl IntoIterator<Item = Operation>) -> Reply {
    state.run(Command::Commit(commit(state, operations)))
}

fn rename(state: &State, from: &'static str, to: &'static str) -> Operation {
    Operation::Rename(CommitCopy {
        source_key: from.into(),
        source_version: current(state, from).unwrap().version,
        key: to.into(),
        keeps_time: true,
        ..CommitCopy::default()
    })
}

fn put(key: &str, bytes: &'static [u8]) -> Operation {
    let Command::PutObject(put) = put_inline(key, bytes) else {
        unreachable!()
    };
    Operation::Put(Box::new(put))
}

fn removal(key: &str) -> Operation {
    Operation::Delete(DeleteItem {
        key: key.to_owned().into(),
        conditions: None,
    })
}

#[test]
fn a_rename_keeps_the_content_and_the_time_and_touches_no_chunk() {
    for mode in MODES {
        let mut state = State::with_versioning(mode);
        let session = state.begin();
        let large = state.put(session, "a", &[1, 2]);
        state.done_in(session, large);
        let before = current(&state, "a").unwrap();
        let chunks = state.rows_of::<ChunkKey>();
        for (from, to) in [("a", "b"), ("b", "c")] {
            state.now_ms += 5_000;
            let operation = rename(&state, from, to);
            assert_eq!(send(&mut state, [operation]).refusal(), Refusal::None);
            assert_eq!(current(&state, from), None);
        }
        let after = current(&state, "c").unwrap();
        assert_eq!(after.content, before.content);
        assert_eq!(after.shown_ms(), before.modified_ms);
        assert_eq!(after.modified_ms, state.now_ms);
        assert_eq!(state.versions().pop().unwrap().renamed_ms, state.now_ms);
        assert_eq!(state.rows_of::<ChunkKey>(), chunks);
        audit::check(&state);
    }
}

/// Returns the outcomes of a scenario at the last level without safe renames, and at the first level with them.
fn before_and_after<T>(mode: Versioning, scenario: impl Fn(&mut State) -> T) -> [T; 2] {
    [LEVEL_OF_SAFE_RESTORES - 1, LEVEL_OF_SAFE_RESTORES]
        .map(|level| scenario(&mut State::with_versioning_at(level, mode)))
}

/// Renames an object a few seconds later. Returns whether it has kept its time.
fn keeps_time(state: &mut State, from: &'static str, to: &'static str) -> bool {
    state.now_ms += 5_000;
    let before_ms = current(state, from).unwrap().shown_ms();
    let operation = rename(state, from, to);
    assert_eq!(send(state, [operation]).refusal(), Refusal::None);
    let after_ms = current(state, to).unwrap().shown_ms();
    assert!([before_ms, state.now_ms].contains(&after_ms));
    after_ms == before_ms
}

#[test]
fn a_rename_keeps_the_time_unless_the_new_name_has_a_later_version_or_marker() {
    for mode in MODES {
        let onto = |from, to| {
            before_and_after(mode, |state| {
                for key in ["older", "newer"] {
                    state.now_ms += 5_000;
                    state.done(put_inline(key, b"content"));
                }
                keeps_time(state, from, to)
            })
        };
        assert_eq!(onto("newer", "older"), [true, true]);
        assert_eq!(onto("older", "newer"), [true, false]);
        let there_and_back = before_and_after(mode, |state| {
            state.done(put_inline("a", b"content"));
            keeps_time(state, "a", "b") && keeps_time(state, "b", "a")
        });
        assert_eq!(there_and_back, [true, mode == Versioning::None]);
    }
}

#[test]
fn a_rename_stores_its_reading_and_tells_whether_it_has_replaced_an_object() {
    let outcomes = before_and_after(Versioning::Enabled, |state| {
        state.done(put_inline("a", b"source"));
        state.done(put_inline("b", b"replaced"));
        let Operation::Rename(copy) = rename(state, "a", "b") else {
            unreachable!()
        };
        let guessed = Operation::Rename(CommitCopy { reading: 7, ..copy });
        let record = send(state, [guessed, put("c", b"new")]).commit.unwrap();
        let replaced: Vec<_> = record.outcomes.iter().map(|one| one.replaced).collect();
        let stored = current(state, "b").unwrap().attributes.unwrap();
        (stored.rename_reading, replaced)
    });
    let expected = [(0, vec![None, None]), (7, vec![Some(true), Some(false)])];
    assert_eq!(outcomes, expected);
}

#[test]
fn if_modified_since_needs_an_object_at_the_new_name() {
    let refusals = before_and_after(Versioning::None, |state| {
        state.done(put_inline("a", b"source"));
        let Operation::Rename(mut copy) = rename(state, "a", "b") else {
            unreachable!()
        };
        copy.if_modified_since_ms = Some(0);
        send(state, [Operation::Rename(copy)]).refusal()
    });
    assert_eq!(refusals, [Refusal::None, Refusal::PreconditionFailed]);
}

#[test]
fn a_source_that_was_replaced_since_it_was_read_is_not_renamed() {
    for mode in MODES {
        let mut state = State::with_versioning(mode);
        state.done(put_inline("a", b"read"));
        let operation = rename(&state, "a", "b");
        state.done(put_inline("a", b"newer"));
        assert_eq!(
            send(&mut state, [operation]).refusal(),
            Refusal::SourceChanged
        );
    }
}

#[test]
fn a_refused_operation_is_named_and_leaves_no_row_of_the_others() {
    for mode in MODES {
        let mut state = State::with_versioning(mode);
        for key in ["a", "b", "taken"] {
            state.done(put_inline(key, b"old"));
        }
        let check = Operation::Check(DeleteItem {
            key: "taken".into(),
            conditions: Some(Conditions {
                if_none_match: vec!["*".into()],
                ..Conditions::default()
            }),
        });
        let operations = [
            put("c", b"new"),
            rename(&state, "a", "d"),
            removal("b"),
            check,
        ];
        let before = state.rows.clone();
        let reply = send(&mut state, operations);
        assert_eq!(reply.refusal(), Refusal::PreconditionFailed);
        assert_eq!(reply.detail, "operation 3: If-None-Match");
        assert!(state.rows == before);
    }
}

#[test]
fn a_quota_is_checked_for_the_sum_of_the_operations() {
    for (bucket, account) in [(1, false), (0, true)] {
        let mut state = State::with_versioning(Versioning::None);
        state.done(put_inline("a", b"four"));
        let owner = state.row(&BucketKey(1)).unwrap().owner;
        state.done(Command::PutQuota(PutQuota {
            bucket,
            account: if account { owner } else { String::new() },
            quota: Some(Quota {
                bytes: 4,
                versions: 1,
            }),
            origin: None,
        }));
        let operation = rename(&state, "a", "b");
        assert_eq!(send(&mut state, [operation]).refusal(), Refusal::None);
        let same = send(&mut state, [put("c", b"four"), removal("b")]);
        assert_eq!(same.refusal(), Refusal::None);
        let before = state.rows.clone();
        let more = send(&mut state, [removal("c"), put("d", b"five!")]);
        assert_eq!(more.refusal(), Refusal::QuotaExceeded);
        assert!(state.rows == before);
    }
}

#[test]
fn the_changes_of_a_commit_are_numbered_and_name_the_other_key_of_a_rename() {
    let mut state = State::with_versioning(Versioning::None);
    let position = state.done(put_inline("a", b"old")).position;
    let operations = [
        removal("missing"),
        rename(&state, "a", "b"),
        put("c", b"new"),
    ];
    send(&mut state, operations);
    let changes = state.changes(&position);
    let numbers = changes
        .iter()
        .map(|one| [one.commit_index, one.commit_count]);
    assert_eq!(numbers.collect::<Vec<_>>(), [[1, 3], [2, 3], [3, 3]]);
    assert_eq!([&changes[0].key, &changes[0].renamed_from], ["b", "a"]);
    assert_eq!([&changes[1].key, &changes[1].renamed_to], ["a", "b"]);
}

#[test]
fn a_token_lasts_an_hour_and_leaves_no_row_after_two() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let command = Command::Commit(Commit {
        token: vec![1; 16].into(),
        parameters: vec![2; 16].into(),
        ..commit(&state, [put("a", b"once")])
    });
    let first = state.done(command.clone()).commit;
    for _ in 0..4 {
        state.now_ms += 15 * 60_000;
        assert_eq!(state.done(command.clone()).commit, first);
        assert!(query::expired_tokens(&state, None).unwrap().is_empty());
    }
    assert_eq!(state.versions().len(), 1);
    let rows = vec![state.rows_of::<CommitTokenKey>()[0].0.encode().into()];
    let expire = Command::ExpireTokens(ExpireTokens { rows: rows.clone() });
    assert_eq!(state.run(expire.clone()).refusal(), Refusal::Malformed);
    audit::check(&state);
    for _ in 0..4 {
        state.now_ms += 15 * 60_000;
        state.done(put_inline("b", b"time passes"));
    }
    assert_eq!(query::expired_tokens(&state, None).unwrap(), rows);
    state.done(expire);
    assert!(state.rows_of::<CommitTokenKey>().is_empty());
}

#[test]
fn a_commit_frees_no_more_chunks_than_an_entry_may() {
    let mut state = State::with_versioning(Versioning::None);
    let session = state.begin();
    for object in 0..65_u8 {
        let extents = (0..16).map(|chunk| ExtentWrite {
            sha256: [object, chunk].repeat(16).into(),
            ..state.extent(session, chunk)
        });
        let extents = extents.collect();
        let manifest = state.stamp(session);
        let place = Place::Extents(Extents { manifest, extents });
        state.done_in(session, put_content(&object.to_string(), place));
    }
    let removals = |count| (0..count).map(|object: u8| removal(&object.to_string()));
    assert_eq!(send(&mut state, removals(65)).refusal(), Refusal::TooMany);
    assert_eq!(send(&mut state, removals(64)).refusal(), Refusal::None);
    audit::check(&state);
}

#[test]
fn a_commit_needs_its_feature_level_and_the_current_settings() {
    let mut state = State::with_versioning_at(LEVEL_OF_ATOMIC_CHANGES - 1, Versioning::Enabled);
    assert_eq!(send(&mut state, [removal("a")]).detail, "unknown command");
    let mut state = state.raised();
    let outdated = Commit {
        settings: vec![9; 12].into(),
        ..commit(&state, [removal("a")])
    };
    assert_eq!(
        state.run(Command::Commit(outdated)).refusal(),
        Refusal::RowChanged
    );
}

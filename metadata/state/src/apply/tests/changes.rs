//! The change log.

use cairn_model::format_version::LEVEL_OF_RECEIPTS;
use cairn_wire::metadata::{
    BucketSetting, BumpGeneration, ChangeEvent, ChangeLogLimits, ChangeLogStatus, ChangeRecord,
    ChangesAnswer, CreateBucket, DeleteBucket, DeleteBucketSetting, GetChanges, GetReader,
    LeavingDisk, ListReaders, MarkDisk, Origin, PutBucketSetting, PutObjectTags, PutReader,
    PutSettings, Tag, TrimChanges, Versioning,
};

use super::*;

fn events(changes: &[ChangeRecord]) -> Vec<ChangeEvent> {
    changes.iter().map(|one| one.event()).collect()
}

fn page(state: &State, after: &Bytes, bucket: u64, limit: u32) -> ChangesAnswer {
    let query = GetChanges {
        after: after.clone(),
        bucket,
        limit,
        since_ms: 0,
    };
    match state.answer(Asked::GetChanges(query)) {
        Kind::Changes(page) => page,
        other => panic!("{other:?}"),
    }
}

/// The position of the newest change.
fn end_of_log(state: &State) -> Bytes {
    state.changes(&Bytes::new()).pop().unwrap().position
}

fn trim(before: &Bytes) -> Command {
    Command::TrimChanges(TrimChanges {
        before: before.clone(),
    })
}

#[test]
fn a_change_says_what_happened_and_who_did_it() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let start = end_of_log(&state);
    state.now_ms += 7;
    let Command::PutObject(put) = put_inline("a", b"one") else {
        unreachable!()
    };
    let origin = Origin {
        principal: "arn:aws:iam::000000000001:user/ann".into(),
        request: "request".into(),
        salt: vec![7; 16].into(),
        replica_of: None,
    };
    let reply = state.done(Command::PutObject(PutObject {
        origin: Some(origin.clone()),
        ..put
    }));
    let change = state.changes(&start).remove(0);
    let expected = ChangeRecord {
        position: reply.version.clone(),
        event: ChangeEvent::ObjectPut.into(),
        time_ms: state.now_ms,
        bucket: 1,
        bucket_name: "photos".into(),
        key: "a".into(),
        version: reply.version,
        versioned: true,
        length: 3,
        etag: "etag of a".into(),
        principal: origin.principal.clone(),
        request: origin.request.clone(),
        salt: change.salt.clone(),
        changes: 2,
        written: 3,
        ..ChangeRecord::default()
    };
    assert_eq!(change, expected);
    assert_eq!(change.salt.len(), limits::SALT_LEN);
    assert_ne!(change.salt, origin.salt, "another one for each change");
}

#[test]
fn changes_of_buckets_name_the_caller_too() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let start = end_of_log(&state);
    let origin = Some(Origin {
        principal: "ann".into(),
        ..Origin::default()
    });
    let create = CreateBucket {
        name: "second".into(),
        owner: "alice".into(),
        origin: origin.clone(),
        ..CreateBucket::default()
    };
    let bucket = state.done(Command::CreateBucket(create)).number;
    let setting = Some(BucketSetting {
        kind: 1,
        document: "{}".into(),
    });
    state.done(Command::PutBucketSetting(PutBucketSetting {
        bucket,
        setting,
        settings: None,
        origin: origin.clone(),
    }));
    state.done(Command::DeleteBucketSetting(DeleteBucketSetting {
        bucket,
        kind: 1,
        origin: origin.clone(),
    }));
    state.done(Command::DeleteBucket(DeleteBucket {
        name: "second".into(),
        bucket,
        origin,
    }));
    let changes = state.changes(&start);
    assert_eq!(changes.len(), 4);
    assert!(changes.iter().all(|change| change.principal == "ann"));
}

#[test]
fn a_long_origin_is_refused_and_changes_nothing() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let rows = state.rows.clone();
    let Command::PutObject(put) = put_inline("a", b"one") else {
        unreachable!()
    };
    let origin = Origin {
        principal: "x".repeat(limits::PRINCIPAL_LEN_MAX + 1),
        ..Origin::default()
    };
    let refused = state.run(Command::PutObject(PutObject {
        origin: Some(origin),
        ..put
    }));
    assert_eq!(refused.refusal(), Refusal::Malformed);
    assert_eq!(state.rows, rows);
}

#[test]
fn refused_and_repeated_commands_are_not_logged_again() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let session = state.begin();
    let start = end_of_log(&state);
    for _ in 0..2 {
        state.run_as(session, 1, put_inline("a", b"one"));
    }
    state.run_as(session, 2, put_inline("", b"no key"));
    assert_eq!(events(&state.changes(&start)), [ChangeEvent::ObjectPut]);
}

#[test]
fn readers_get_every_change_once_and_in_order() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let second = state.done(create_bucket("second", "alice")).number;
    for key in ["a", "b", "c"] {
        state.done(put_inline(key, b"x"));
        state.done(delete(key));
    }
    let all = state.changes(&Bytes::new());
    assert!(all.is_sorted_by(|one, next| one.position < next.position));
    let end = page(&state, &Bytes::new(), 0, 0);
    assert_eq!((end.position, end.changes), (end_of_log(&state), vec![]));
    for (bucket, limit) in [(0, 1), (0, 4), (1, 2), (second, 1)] {
        let (mut position, mut read) = (Bytes::new(), Vec::new());
        loop {
            let answer = page(&state, &position, bucket, limit);
            assert!(answer.changes.len() <= limit as usize && !answer.gap);
            read.extend(answer.changes);
            position = answer.position;
            if !answer.more {
                break;
            }
        }
        let wanted = all.iter().filter(|one| bucket == 0 || one.bucket == bucket);
        assert_eq!(read, wanted.cloned().collect::<Vec<_>>());
        assert_eq!(position, end_of_log(&state), "also past other buckets");
        assert_eq!(page(&state, &position, bucket, limit).position, position);
    }
}

#[test]
fn a_reader_behind_the_trimmed_part_learns_of_the_gap() {
    let mut state = State::with_versioning(Versioning::Enabled);
    for key in ["a", "b", "c"] {
        state.done(put_inline(key, b"x"));
    }
    let all = state.changes(&Bytes::new());
    let [.., old, last_deleted, first_kept] = all.as_slice() else {
        panic!("{all:?}");
    };
    state.done(trim(&first_kept.position));
    audit::check(&state);
    assert_eq!(
        state.changes(&Bytes::new()),
        std::slice::from_ref(first_kept)
    );
    assert_eq!(
        state.changes(&last_deleted.position),
        std::slice::from_ref(first_kept)
    );
    let answer = page(&state, &old.position, 0, 10);
    assert!(answer.gap && answer.changes.is_empty());
    assert_eq!(answer.position, first_kept.position);
    let rows = state.rows.clone();
    state.done(trim(&old.position));
    assert_eq!(state.rows, rows, "the log never begins earlier again");
    let future = vec![0xff; 12].into();
    state.done(trim(&future));
    assert!(state.changes(&first_kept.position).is_empty());
    assert_eq!(
        page(&state, &old.position, 0, 10).position,
        first_kept.position
    );
    assert_eq!(state.run(trim(&Bytes::new())).refusal(), Refusal::Malformed);
}

#[test]
fn a_reader_can_begin_before_the_first_change() {
    let state = State::default();
    let start = page(&state, &Bytes::new(), 0, 0).position;
    assert_eq!(start, vec![0; 12]);
    assert_eq!(page(&state, &Bytes::new(), 0, 10).position, start);
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(put_inline("a", b"x"));
    assert_eq!(state.changes(&start), state.changes(&Bytes::new()));
    let end = end_of_log(&state);
    state.done(trim(&end));
    assert!(page(&state, &start, 0, 10).gap, "now it has missed some");
}

#[test]
fn the_extent_of_the_log_is_known() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let status = |state: &State| query::change_log(state).unwrap();
    let all = state.changes(&Bytes::new());
    assert_eq!(status(&state).changes, all.len() as u64);
    assert_eq!(status(&state).oldest_ms, all[0].time_ms);
    state.done(trim(&vec![0xff; 12].into()));
    assert_eq!(status(&state), ChangeLogStatus::default());
}

/// After a restore from a backup, a reader can be at a position that this history does not have.
#[test]
fn a_reader_from_an_abandoned_history_learns_of_the_gap() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(put_inline("a", b"x"));
    let backup = state.clone();
    state.done(put_inline("a", b"lost"));
    let reader = end_of_log(&state);
    let mut state = backup;
    state.done(Command::BumpGeneration(BumpGeneration {
        site: 2,
        ..BumpGeneration::default()
    }));
    state.done(put_inline("a", b"y"));
    assert!(page(&state, &reader, 0, 10).gap);
}

#[test]
fn events_of_disks_are_in_the_log() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let start = end_of_log(&state);
    let mark = |stay| {
        let disk = LeavingDisk {
            disk: vec![2; 16].into(),
            lost: false,
        };
        Command::MarkDisk(MarkDisk {
            disk: Some(disk),
            stay,
        })
    };
    state.done(mark(false));
    state.done(mark(true));
    let changes = state.changes(&start);
    assert_eq!(
        events(&changes),
        [ChangeEvent::DiskLeaving, ChangeEvent::DiskStays]
    );
    assert_eq!((changes[0].node, &changes[0].disk[..]), (1, &[2; 16][..]));
}

#[test]
fn old_changes_are_trimmed_but_not_because_of_a_jump_of_the_clock() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(put_inline("a", b"x"));
    assert_eq!(query::changes_to_trim(&state), Ok(None));
    state.now_ms += limits::CHANGES_KEPT_MS + 1;
    let kept = state.done(put_inline("b", b"x")).version;
    assert_eq!(query::changes_to_trim(&state), Ok(None), "a jump");
    state.done(Command::AcceptClock(Default::default()));
    assert_eq!(query::changes_to_trim(&state), Ok(Some(kept.clone())));
    state.done(trim(&kept));
    assert_eq!(query::changes_to_trim(&state), Ok(None));
    let events = events(&state.changes(&Bytes::new()));
    assert_eq!(events, [ChangeEvent::ObjectPut, ChangeEvent::ClockAccepted]);
}

#[test]
fn forms_and_removed_tags_have_events_of_their_own() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let start = end_of_log(&state);
    let Command::PutObject(put) = put_inline("a", b"one") else {
        unreachable!()
    };
    let form = PutObject { form: true, ..put };
    let version = state.done(Command::PutObject(form)).version;
    for tags in [vec![Tag::default()], vec![]] {
        state.done(Command::PutObjectTags(PutObjectTags {
            bucket: 1,
            key: "a".into(),
            version: version.clone(),
            tags,
            origin: None,
        }));
    }
    let expected = [
        ChangeEvent::ObjectPosted,
        ChangeEvent::TagsChanged,
        ChangeEvent::TagsRemoved,
    ];
    assert_eq!(events(&state.changes(&start)), expected);
}

#[test]
fn the_place_of_a_reader_changes_only_from_its_known_revision() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let put = |name: &str, revision: &Bytes, document: &str| {
        Command::PutReader(PutReader {
            name: name.to_owned(),
            revision: revision.clone(),
            document: document.to_owned().into(),
            ..Default::default()
        })
    };
    let none = Bytes::new();
    let first = state.done(put("a", &none, "{}")).version;
    let second = state.done(put("a", &first, "[]")).version;
    for outdated in [&none, &first] {
        let refused = state.run(put("a", outdated, "{}"));
        assert_eq!(refused.refusal(), Refusal::RowChanged);
    }
    let name = "a".to_owned();
    let Kind::Reader(answer) = state.answer(Asked::GetReader(GetReader { name })) else {
        panic!("another answer");
    };
    assert_eq!(
        (answer.revision, &answer.document[..]),
        (second, &b"[]"[..])
    );
    let long = "x".repeat(limits::READER_WITH_TOKEN_LEN_MAX + 1);
    for (name, document) in [("", "{}"), ("b", &long), (&long, "{}")] {
        let refused = state.run(put(name, &none, document));
        assert_eq!(refused.refusal(), Refusal::Malformed);
    }
    audit::check(&state);
}

fn put_reader(name: &str, revision: &Bytes, document: &str) -> Command {
    Command::PutReader(PutReader {
        name: name.to_owned(),
        revision: revision.clone(),
        document: document.to_owned().into(),
        ..Default::default()
    })
}

#[test]
fn readers_are_listed_by_prefix_and_deleted_from_their_known_revision() {
    let (mut state, none) = (State::with_versioning(Versioning::Enabled), Bytes::new());
    let names = (0..=limits::READERS_PER_ANSWER).map(|number| format!("b/{number:03}"));
    for name in names.chain(["a".to_owned(), "c".to_owned()]) {
        state.done(put_reader(&name, &none, "{}"));
    }
    let list = |state: &State, after: &str| {
        let (prefix, after) = ("b/".to_owned(), after.to_owned());
        let Kind::Readers(page) = state.answer(Asked::ListReaders(ListReaders { prefix, after }))
        else {
            panic!("another answer");
        };
        page
    };
    let first = list(&state, "");
    assert!(first.truncated && first.readers[0].name == "b/000");
    let second = list(&state, &first.readers.last().unwrap().name);
    let ([last], false) = (second.readers.as_slice(), second.truncated) else {
        panic!("{second:?}");
    };
    assert_eq!(
        state.run(put_reader(&last.name, &none, "")).refusal(),
        Refusal::RowChanged
    );
    state.done(put_reader(&last.name, &last.revision, ""));
    assert!(!list(&state, "").truncated);
    audit::check(&state);
}

#[test]
fn from_the_level_of_receipts_on_a_reply_has_the_position_of_its_last_change() {
    for level in [LEVEL_OF_RECEIPTS - 1, LEVEL_OF_RECEIPTS] {
        let (mut state, is_new) = (
            State::with_bucket().raised_to(level),
            level == LEVEL_OF_RECEIPTS,
        );
        let deletion = || {
            Command::DeleteObjects(DeleteObjects {
                bucket: 1,
                items: ["a", "b"]
                    .map(|key| DeleteItem {
                        key: key.into(),
                        conditions: None,
                    })
                    .into(),
                ..Default::default()
            })
        };
        for command in [put_inline("a", b"x"), put_inline("b", b"x"), deletion()] {
            let position = state.done(command).position;
            assert_eq!(
                position,
                if is_new {
                    end_of_log(&state)
                } else {
                    Bytes::new()
                }
            );
        }
        assert_eq!(
            state.done(deletion()).position,
            "",
            "nothing is left to delete"
        );
        let refusal = state.run(put_reader("a", &Bytes::new(), "")).refusal();
        assert_eq!(
            refusal,
            if is_new {
                Refusal::None
            } else {
                Refusal::Malformed
            }
        );
    }
}

/// Puts an object, and returns the position of the change.
fn put_at(state: &mut State, now_ms: u64) -> Bytes {
    state.now_ms = now_ms;
    state.done(put_inline("a", b"x")).version
}

fn register(state: &mut State, position: &Bytes) {
    let name = "replication".to_owned();
    let query = GetReader { name: name.clone() };
    let Kind::Reader(known) = state.answer(Asked::GetReader(query)) else {
        panic!("no answer about the reader");
    };
    state.done(Command::PutReader(PutReader {
        name,
        revision: known.revision,
        document: "{}".into(),
        position: position.clone(),
    }));
}

#[test]
fn the_log_keeps_what_a_registered_reader_has_not_seen_up_to_a_second_limit() {
    const HOUR_MS: u64 = 3_600_000;
    let mut state = State::with_versioning(Versioning::Enabled);
    let limits = ChangeLogLimits {
        changes: 0,
        age_ms: HOUR_MS,
    };
    state.done(Command::PutSettings(PutSettings {
        change_log: Some(limits),
        ..PutSettings::default()
    }));
    let begun = state.now_ms;
    let seen = put_at(&mut state, begun);
    put_at(&mut state, begun + 1);
    register(&mut state, &seen);
    let half = put_at(&mut state, begun + HOUR_MS / 2);
    let now = put_at(&mut state, begun + HOUR_MS + 2);
    // The reader is at `seen`, and all before it can go.
    assert_eq!(query::changes_to_trim(&state), Ok(Some(seen.clone())));
    state.done(trim(&seen));
    assert_eq!(
        query::changes_to_trim(&state),
        Ok(None),
        "the reader is behind"
    );
    assert!(!page(&state, &seen, 0, 10).gap);
    register(&mut state, &now);
    assert_eq!(query::changes_to_trim(&state), Ok(Some(half)));
    // After the second limit, a reader that was not heard of counts as removed.
    register(&mut state, &seen);
    for step in 3..=12 {
        put_at(&mut state, begun + step * HOUR_MS / 2);
    }
    assert!(query::changes_to_trim(&state).unwrap().unwrap() > seen);
}

#[test]
fn an_operator_cannot_let_the_log_keep_everything() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let limits = ChangeLogLimits {
        changes: limits::CHANGES_KEPT_HIGHEST + 1,
        age_ms: 0,
    };
    let refused = state.run(Command::PutSettings(PutSettings {
        change_log: Some(limits),
        ..PutSettings::default()
    }));
    assert_eq!(refused.refusal(), Refusal::Malformed);
}

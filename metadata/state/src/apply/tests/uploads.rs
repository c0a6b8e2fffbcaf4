//! Multipart uploads.

use cairn_model::format_version::{LEVEL_OF_ORGANISATIONS, LEVEL_OF_SAFE_DEFAULTS};
use cairn_wire::metadata::{
    AbortUpload, CompleteUpload, Conditions, CountUsage, CreateUpload, DeleteBucket, GetUsage,
    PutPart, PutQuota, Quota, Versioning,
};

use super::*;
use crate::keyspace::manifest::PageKey;
use crate::keyspace::object::ObjectKey;
use crate::keyspace::upload::{DeadUploadKey, PartKey, UploadKey};

struct Upload {
    session: u64,
    stamp: Bytes,
}

fn begin(state: &mut State) -> Upload {
    let session = state.begin();
    let stamp = state.stamp(session);
    let create = CreateUpload {
        bucket: 1,
        key: "big".into(),
        upload: stamp.clone(),
        owner: "alice".into(),
        ..Default::default()
    };
    state.done_in(session, Command::CreateUpload(create));
    Upload { session, stamp }
}

fn part(state: &mut State, upload: &Upload, number: u32, name: u8, length: u32) -> Reply {
    let command = put_part(state, upload, number, name, length);
    state.run_in(upload.session, command)
}

fn put_part(state: &mut State, upload: &Upload, number: u32, name: u8, length: u32) -> Command {
    let mut extent = state.extent(upload.session, name);
    (extent.length, extent.chunk_length) = (length, length);
    let manifest = state.stamp(upload.session);
    let place = Place::Extents(Extents {
        manifest,
        extents: vec![extent],
    });
    Command::PutPart(PutPart {
        bucket: 1,
        key: "big".into(),
        upload: upload.stamp.clone(),
        number,
        content: Some(Content {
            place: Some(place),
            ..Default::default()
        }),
        etag: format!("part {name}"),
        checksums: Vec::new(),
        ..Default::default()
    })
}

const LONG: u32 = limits::PART_LEN_MIN as u32;

fn complete(upload: &Upload, revision: u64, parts: &[(u32, u64, &str)]) -> Command {
    Command::CompleteUpload(CompleteUpload {
        bucket: 1,
        key: "big".into(),
        upload: upload.stamp.clone(),
        revision,
        parts_digest: parts_digest(parts.iter().copied()).to_vec().into(),
        numbers: parts.iter().map(|(number, ..)| *number).collect(),
        ..CompleteUpload::default()
    })
}

#[test]
fn complete_hands_the_parts_over_and_answers_a_repeat() {
    let mut state = State::with_bucket();
    let upload = begin(&mut state);
    for (number, name) in [(1, 1), (2, 2), (7, 3)] {
        assert_eq!(
            part(&mut state, &upload, number, name, LONG).refusal(),
            Refusal::None
        );
    }
    audit::check(&state);
    let long = u64::from(LONG);
    let chosen = [(1, long, "part 1"), (7, long, "part 3")];
    let first = state.done_in(upload.session, complete(&upload, 3, &chosen));
    audit::check(&state);
    let rows = state.rows_of::<ObjectKey>();
    assert_eq!(rows.len(), 1);
    assert_eq!(rows[0].1.length, 2 * long);
    assert!(state.rows_of::<UploadKey>().is_empty());
    assert_eq!(
        state.rows_of::<DeadUploadKey>().len(),
        1,
        "part 2 was left over"
    );
    let again = state.done_in(upload.session, complete(&upload, 3, &chosen));
    assert_eq!(first.version, again.version);
    settle(&mut state);
    assert!(state.rows_of::<PartKey>().is_empty());
    state.done(delete("big"));
    settle(&mut state);
    assert_eq!(state.rows_of::<PageKey>().len(), 1, "a read may need it");
    let later = state.begin();
    state.done(end(upload.session));
    settle(&mut state);
    assert!(state.rows_of::<PageKey>().is_empty());
    let gone = state.run_in(later, complete(&upload, 3, &chosen));
    assert_eq!(gone.refusal(), Refusal::NoSuchUpload);
}

#[test]
fn an_imported_upload_does_not_undo_a_deletion() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let upload = begin(&mut state);
    part(&mut state, &upload, 1, 1, 100);
    state.done(delete("big"));
    let Command::CompleteUpload(mut command) = complete(&upload, 1, &[(1, 100, "part 1")]) else {
        unreachable!()
    };
    command.conditions = Some(Conditions {
        if_not_deleted_since_ms: 1,
        ..Conditions::default()
    });
    let reply = state.run_in(upload.session, Command::CompleteUpload(command));
    assert_eq!(reply.refusal(), Refusal::PreconditionFailed);
}

#[test]
fn a_part_sent_again_replaces_the_first() {
    let mut state = State::with_bucket();
    let upload = begin(&mut state);
    part(&mut state, &upload, 1, 1, LONG);
    part(&mut state, &upload, 1, 2, LONG);
    audit::check(&state);
    assert_eq!(state.rows_of::<PartKey>().len(), 1);
    assert_eq!(state.rows_of::<PartKey>()[0].1.etag, "part 2");
}

#[test]
fn complete_refuses_what_it_did_not_see() {
    let mut state = State::with_bucket();
    let upload = begin(&mut state);
    part(&mut state, &upload, 1, 1, 100);
    part(&mut state, &upload, 2, 2, 100);
    let refusal = |state: &mut State, command| state.run_in(upload.session, command).refusal();
    let one = [(1, 100, "part 1")];
    let two = [(1, 100, "part 1"), (2, 100, "part 2")];
    assert_eq!(
        refusal(&mut state, complete(&upload, 1, &one)),
        Refusal::PartSetChanged
    );
    assert_eq!(
        refusal(&mut state, complete(&upload, 2, &two)),
        Refusal::PartTooSmall
    );
    assert_eq!(
        refusal(&mut state, complete(&upload, 2, &[(3, 1, "x")])),
        Refusal::InvalidPart
    );
    assert_eq!(
        refusal(&mut state, complete(&upload, 2, &[(1, 100, "other")])),
        Refusal::PartSetChanged
    );
    assert_eq!(
        refusal(&mut state, complete(&upload, 2, &[])),
        Refusal::Malformed
    );
    assert_eq!(
        refusal(&mut state, complete(&upload, 2, &[two[1], two[0]])),
        Refusal::Malformed
    );
    assert!(state.rows_of::<ObjectKey>().is_empty());
    assert_eq!(
        refusal(&mut state, complete(&upload, 2, &one)),
        Refusal::None
    );
    assert_eq!(
        part(&mut state, &upload, 3, 3, 100).refusal(),
        Refusal::NoSuchUpload
    );
}

#[test]
fn an_abort_is_seen_at_once_and_goes_in_bounded_steps() {
    let mut state = State::with_bucket();
    let upload = begin(&mut state);
    let count = limits::ABORT_PARTS_PER_ENTRY as u32 + 5;
    for number in 1..=count {
        part(&mut state, &upload, number, number as u8, 100);
    }
    let abort = || {
        Command::AbortUpload(AbortUpload {
            bucket: 1,
            key: "big".into(),
            upload: upload.stamp.clone(),
        })
    };
    assert_eq!(state.done(abort()).number, 1, "parts are left");
    audit::check(&state);
    assert!(state.rows_of::<UploadKey>().is_empty());
    assert_eq!(
        part(&mut state, &upload, 1, 1, 100).refusal(),
        Refusal::NoSuchUpload
    );
    settle(&mut state);
    assert!(state.rows_of::<PartKey>().is_empty());
    assert_eq!(state.run(abort()).refusal(), Refusal::NoSuchUpload);
}

#[test]
fn uploads_go_with_their_bucket() {
    let mut state = State::with_bucket();
    let upload = begin(&mut state);
    part(&mut state, &upload, 1, 1, 100);
    state.done(Command::DeleteBucket(DeleteBucket {
        bucket: 0,
        name: "photos".into(),
        origin: None,
    }));
    assert_eq!(
        part(&mut state, &upload, 2, 2, 100).refusal(),
        Refusal::NoSuchBucket
    );
    settle(&mut state);
    assert!(state.rows_of::<PartKey>().is_empty());
    assert!(state.rows_of::<UploadKey>().is_empty());
}

/// Two uploads with one stamp would lead to two objects that share pages. The deletion of one would
/// delete the pages of the other.
#[test]
fn a_stamp_names_one_upload() {
    let mut state = State::with_bucket().raised();
    let upload = begin(&mut state);
    let create = |key: &str| {
        Command::CreateUpload(CreateUpload {
            bucket: 1,
            key: key.to_owned().into(),
            upload: upload.stamp.clone(),
            ..CreateUpload::default()
        })
    };
    let refusal = |state: &mut State, command| state.run_in(upload.session, command).refusal();
    assert_eq!(refusal(&mut state, create("big")), Refusal::Malformed);
    // With another key the repetition is noticed only once the object exists.
    state.done_in(upload.session, create("other"));
    part(&mut state, &upload, 1, 1, 100);
    let one = [(1, 100, "part 1")];
    state.done_in(upload.session, complete(&upload, 1, &one));
    for key in ["big", "third"] {
        assert_eq!(refusal(&mut state, create(key)), Refusal::Malformed);
    }
    let Command::PutPart(twin) = put_part(&mut state, &upload, 1, 1, 100) else {
        unreachable!()
    };
    let key = Bytes::from("other");
    let twin = PutPart {
        key: key.clone(),
        ..twin
    };
    state.done_in(upload.session, Command::PutPart(twin));
    let Command::CompleteUpload(twin) = complete(&upload, 1, &one) else {
        unreachable!()
    };
    let twin = Command::CompleteUpload(CompleteUpload { key, ..twin });
    assert_eq!(refusal(&mut state, twin), Refusal::Malformed);
    audit::check(&state);
}

#[test]
fn the_parts_of_an_object_keep_their_etags_from_their_level_on() {
    let levels = [
        (State::with_bucket(), ""),
        (State::with_bucket().raised(), "part 1"),
    ];
    for (mut state, etag) in levels {
        let upload = begin(&mut state);
        part(&mut state, &upload, 1, 1, LONG);
        let chosen = [(1, u64::from(LONG), "part 1")];
        state.done_in(upload.session, complete(&upload, 1, &chosen));
        let (_, page) = state.rows_of::<PageKey>().remove(0);
        assert_eq!(page.parts[0].etag, etag);
    }
}

#[test]
fn a_digest_has_a_kind_only_from_its_level_on_and_if_all_parts_have_one() {
    let hash = cairn_digest::Sha256::of([7; 64]);
    let of_kind = |kind: &str| [&hash[..], kind.as_bytes()].concat();
    for (level, kinds, expected) in [
        (12, ["", ""], Some(of_kind(""))),
        (12, ["", "bytes"], None),
        (13, ["", "other"], None),
        (13, ["", "bytes"], Some(of_kind(""))),
        (13, ["", "salted"], Some(Vec::new())),
        (13, ["salted", "salted"], Some(of_kind("list:2x5242880s"))),
    ] {
        let mut state = State::with_bucket().raised_to(level);
        let upload = begin(&mut state);
        for (name, kind) in (1..).zip(kinds) {
            let mut command = put_part(&mut state, &upload, u32::from(name), name, LONG);
            if let Command::PutPart(part) = &mut command {
                part.digest = [&[7; 32][..], kind.as_bytes()].concat().into();
            }
            state.run_in(upload.session, command);
        }
        let chosen = [(1, LONG.into(), "part 1"), (2, LONG.into(), "part 2")];
        state.run_in(upload.session, complete(&upload, 2, &chosen));
        let object = state.rows_of::<ObjectKey>().pop();
        assert_eq!(
            object.map(|(_, row)| row.digest.to_vec()),
            expected,
            "{level} {kinds:?}"
        );
    }
}

/// The number and the bytes of the open uploads of a bucket, or of the account for the bucket 0.
fn open_uploads(state: &State, bucket: u64) -> Option<(u64, u64)> {
    audit::check(state);
    let account = "alice".to_owned();
    match state.answer(Asked::GetUsage(GetUsage { bucket, account })) {
        Kind::Usage(answer) => answer.open_uploads.map(|open| (open.count, open.bytes)),
        other => panic!("{other:?}"),
    }
}

fn abortion(upload: &Upload) -> Command {
    Command::AbortUpload(AbortUpload {
        bucket: 1,
        key: "big".into(),
        upload: upload.stamp.clone(),
    })
}

#[test]
fn the_usage_has_the_uploads_until_they_end() {
    let mut state = State::with_bucket().raised();
    assert_eq!(open_uploads(&state, 1), Some((0, 0)));
    let (first, second) = (begin(&mut state), begin(&mut state));
    part(&mut state, &first, 1, 1, 100);
    part(&mut state, &first, 1, 2, 70);
    part(&mut state, &first, 2, 3, 5);
    part(&mut state, &second, 1, 4, 200);
    assert_eq!(open_uploads(&state, 1), Some((2, 275)));
    let refused = state.run_in(first.session, complete(&first, 2, &[(1, 70, "part 2")]));
    assert_eq!(refused.refusal(), Refusal::PartSetChanged);
    assert_eq!(open_uploads(&state, 0), Some((2, 275)));
    state.done_in(first.session, complete(&first, 3, &[(1, 70, "part 2")]));
    assert_eq!(open_uploads(&state, 1), Some((1, 200)));
    state.done(delete("big"));
    state.done(Command::DeleteBucket(DeleteBucket {
        name: "photos".into(),
        bucket: 1,
        origin: None,
    }));
    assert_eq!(open_uploads(&state, 0), Some((1, 200)));
    state.done(abortion(&second));
    assert_eq!(open_uploads(&state, 0), Some((0, 0)));
}

#[test]
fn uploads_from_before_the_counters_are_counted_while_they_change() {
    let mut state = State::with_bucket().raised_to(LEVEL_OF_ORGANISATIONS - 1);
    let (early, aborted) = (begin(&mut state), begin(&mut state));
    let others = limits::COUNT_OBJECTS_PER_ENTRY;
    for _ in 0..others {
        let create = CreateUpload {
            bucket: 1,
            key: "other".into(),
            upload: state.stamp(early.session),
            ..Default::default()
        };
        state.done_in(early.session, Command::CreateUpload(create));
    }
    part(&mut state, &early, 1, 1, 100);
    part(&mut state, &aborted, 1, 2, 30);
    assert_eq!(open_uploads(&state, 1), None);
    let mut state = state.raised();
    part(&mut state, &early, 2, 3, 10);
    state.done(abortion(&aborted));
    let late = begin(&mut state);
    part(&mut state, &late, 1, 4, 1);
    let count = || Command::CountUsage(CountUsage { bucket: 0 });
    assert_eq!(state.done(count()).number, 1);
    assert_eq!(open_uploads(&state, 1), None, "the figure would be too low");
    part(&mut state, &early, 1, 5, 200);
    assert_eq!(state.done(count()).number, 0);
    let all = Some((u64::try_from(others).unwrap() + 2, 211));
    assert_eq!([open_uploads(&state, 1), open_uploads(&state, 0)], [all; 2]);
}

/// Sets the quota of the bucket with this ID, or that of its account for 0.
fn limit(state: &mut State, bucket: u64, bytes: u64) {
    state.done(Command::PutQuota(PutQuota {
        bucket,
        account: if bucket == 0 { "alice" } else { "" }.into(),
        quota: Some(Quota { bytes, versions: 0 }),
        ..Default::default()
    }));
}

#[test]
fn a_quota_limits_each_upload_and_the_parts_of_all_uploads() {
    for holder in [1, 0] {
        let mut state = State::with_versioning(Versioning::None);
        limit(&mut state, holder, 100);
        state.done(put_inline("other", &[0; 30]));
        let (first, second) = (begin(&mut state), begin(&mut state));
        for (upload, number, name, length, expected) in [
            (&first, 1, 1, 60, Refusal::None),
            (&first, 2, 2, 11, Refusal::QuotaExceeded),
            (&first, 1, 3, 70, Refusal::None),
            (&second, 1, 4, 31, Refusal::QuotaExceeded),
            (&second, 1, 5, 30, Refusal::None),
        ] {
            let reply = part(&mut state, upload, number, name, length);
            assert_eq!(reply.refusal(), expected, "part {name}");
        }
        assert_eq!(open_uploads(&state, holder), Some((2, 100)));
        state.done_in(first.session, complete(&first, 2, &[(1, 70, "part 3")]));
    }
}

#[test]
fn an_upload_replaces_an_object_in_a_full_bucket_unless_that_object_stays() {
    for (versioning, expected) in [
        (Versioning::None, Refusal::None),
        (Versioning::Suspended, Refusal::None),
        (Versioning::Enabled, Refusal::QuotaExceeded),
    ] {
        let mut state = State::with_versioning(versioning);
        state.done(put_inline("big", &[0; 100]));
        limit(&mut state, 1, 50);
        let upload = begin(&mut state);
        assert_eq!(
            part(&mut state, &upload, 1, 1, 101).refusal(),
            Refusal::QuotaExceeded
        );
        assert_eq!(part(&mut state, &upload, 1, 2, 100).refusal(), expected);
        if expected == Refusal::None {
            state.done_in(upload.session, complete(&upload, 1, &[(1, 100, "part 2")]));
        }
    }
}

#[test]
fn parts_from_before_the_upgrade_count_and_can_be_completed() {
    let mut state = State::with_versioning_at(LEVEL_OF_SAFE_DEFAULTS - 1, Versioning::None);
    limit(&mut state, 1, 100);
    let (first, second) = (begin(&mut state), begin(&mut state));
    part(&mut state, &first, 1, 1, 90);
    part(&mut state, &second, 1, 2, 90);
    let mut state = state.raised();
    assert_eq!(open_uploads(&state, 1), Some((2, 180)));
    let refused = part(&mut state, &second, 2, 3, 1);
    assert_eq!(refused.detail, "bucket part-bytes 1 100 180 1");
    state.done_in(first.session, complete(&first, 1, &[(1, 90, "part 1")]));
    state.done(abortion(&second));
    assert_eq!(open_uploads(&state, 1), Some((0, 0)));
}

//! Encrypted objects. The state machine sees the encrypted bytes only.

use cairn_model::segments;
use cairn_wire::metadata::{
    Attributes, ChangeEvent, CompleteUpload, CopyObject, CreateUpload, Encryption, EncryptionMode,
    GetChunks, GetObject, Object, PutLockConfiguration, PutObjectEncryption, PutObjectLock,
    PutPart, Versioning,
};

use super::*;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::object::{InlineKey, ObjectKey};
use crate::testing::versions::{delete_version, put_versioning};

const BODY: &[u8] = b"the id of a body";

fn sealed(key: &'static [u8]) -> Encryption {
    Encryption {
        mode: EncryptionMode::S3.into(),
        sealed_key: Bytes::from_static(key),
        ..Encryption::default()
    }
}

fn attributes() -> Option<Attributes> {
    Some(Attributes {
        encryption: Some(sealed(b"sealed")),
        ..Attributes::default()
    })
}

/// Encrypted content of this length in clear text.
fn encrypted(place: Place, body_length: u64) -> Option<Content> {
    Some(Content {
        place: Some(place),
        body: Bytes::from_static(BODY),
        body_length,
    })
}

fn small(length: u64) -> Place {
    let stored = usize::try_from(segments::stored_len(length)).unwrap();
    Place::Inline(vec![0xee; stored].into())
}

fn put(key: &str, attributes: Option<Attributes>, content: Option<Content>) -> Command {
    Command::PutObject(PutObject {
        bucket: 1,
        key: Bytes::copy_from_slice(key.as_bytes()),
        attributes,
        content,
        ..PutObject::default()
    })
}

fn object(state: &State, key: &str) -> Object {
    let key = Bytes::copy_from_slice(key.as_bytes());
    match state.answer(Asked::GetObject(GetObject { bucket: 1, key })) {
        Kind::Object(answer) => *answer.object.unwrap(),
        other => panic!("{other:?}"),
    }
}

/// Encrypted extents of one chunk, and the length of their body.
fn chunk(state: &mut State, session: u64, name: u8) -> (Place, u64) {
    let extent = ExtentWrite {
        encrypted: true,
        ..state.extent(session, name)
    };
    let length = segments::body_len(extent.length.into());
    let manifest = state.stamp(session);
    let extents = vec![extent];
    (Place::Extents(Extents { manifest, extents }), length)
}

#[test]
fn an_encrypted_object_has_the_length_that_it_had_before() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    state.done(put("small", attributes(), encrypted(small(9), 9)));
    let (place, length) = chunk(&mut state, session, 5);
    state.done_in(
        session,
        put("large", attributes(), encrypted(place, length)),
    );
    state.done(put("empty", attributes(), encrypted(small(0), 0)));
    for (key, length) in [("small", 9), ("large", length), ("empty", 0)] {
        let found = object(&state, key);
        assert_eq!((found.length, &found.body[..]), (length, BODY), "{key}");
        assert!(found.place.is_some(), "{key}");
        assert!(found.attributes.unwrap().encryption.is_some(), "{key}");
    }
    assert_eq!(state.rows_of::<InlineKey>().len(), 1);
    let longest = limits::INLINE_LEN_MAX - segments::TAG_LEN;
    state.done(put(
        "longest",
        attributes(),
        encrypted(small(longest), longest),
    ));
    let longer = put(
        "longer",
        attributes(),
        encrypted(small(longest + 1), longest + 1),
    );
    assert_eq!(state.run(longer).refusal(), Refusal::Malformed);
    audit::check(&state);
}

#[test]
fn an_object_is_encrypted_as_a_whole_or_not_at_all() {
    let mut state = State::with_bucket().raised();
    let plain = || {
        Some(Content {
            place: Some(small(9)),
            ..Content::default()
        })
    };
    for command in [
        put("a", attributes(), plain()),
        put("a", None, encrypted(small(9), 9)),
        put("a", attributes(), encrypted(small(9), 8)),
        put("a", attributes(), encrypted(small(9), u64::MAX)),
    ] {
        let reply = state.run(command.clone());
        assert_eq!(reply.refusal(), Refusal::Malformed, "{command:?}");
    }
    let long = Attributes {
        encryption: Some(Encryption {
            context: "c".repeat(limits::ENCRYPTION_CONTEXT_LEN_MAX + 1),
            ..sealed(b"sealed")
        }),
        ..Attributes::default()
    };
    let reply = state.run(put("a", Some(long), encrypted(small(9), 9)));
    assert_eq!(reply.refusal(), Refusal::Malformed);
}

#[test]
fn versions_and_copies_keep_the_body_and_a_copy_has_a_key_of_its_own() {
    let mut state = State::with_versioning(Versioning::None);
    state.done(put_versioning(Versioning::Enabled));
    state.done(put("a", attributes(), encrypted(small(9), 9)));
    let first = object(&state, "a");
    let copy = |attributes| {
        Command::CopyObject(CopyObject {
            source_bucket: 1,
            source_key: "a".into(),
            source_version: first.version.clone(),
            bucket: 1,
            key: "b".into(),
            attributes,
            ..CopyObject::default()
        })
    };
    let newer = state.done(put_inline("a", b"not encrypted"));
    assert_eq!(state.run(copy(None)).refusal(), Refusal::Malformed);
    let other = Attributes {
        encryption: Some(sealed(b"sealed again")),
        ..Attributes::default()
    };
    state.done(copy(Some(other)));
    let copied = object(&state, "b");
    assert_eq!((&copied.body, &copied.place), (&first.body, &first.place));
    let key = copied.attributes.unwrap().encryption.unwrap().sealed_key;
    assert_eq!(&key[..], b"sealed again");
    assert!(object(&state, "a").body.is_empty());
    state.done(delete_version("a", &newer.version, false));
    assert_eq!(object(&state, "a"), first);
    audit::check(&state);
}

#[test]
fn the_parts_of_an_encrypted_upload_are_encrypted() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    let upload = state.stamp(session);
    let create = CreateUpload {
        bucket: 1,
        key: "big".into(),
        upload: upload.clone(),
        attributes: attributes(),
        ..CreateUpload::default()
    };
    state.done_in(session, Command::CreateUpload(create));
    let part = |content| {
        Command::PutPart(PutPart {
            bucket: 1,
            key: "big".into(),
            upload: upload.clone(),
            number: 1,
            content,
            ..PutPart::default()
        })
    };
    let plain = Content {
        place: Some(small(9)),
        ..Content::default()
    };
    let refused = state.run(part(Some(plain)));
    assert_eq!(refused.refusal(), Refusal::Malformed);
    let (place, length) = chunk(&mut state, session, 5);
    state.done_in(session, part(encrypted(place, length)));
    let complete = CompleteUpload {
        bucket: 1,
        key: "big".into(),
        upload: upload.clone(),
        revision: 1,
        parts_digest: parts_digest([(1, length, "")]).to_vec().into(),
        numbers: vec![1],
        ..CompleteUpload::default()
    };
    state.done_in(session, Command::CompleteUpload(complete));
    let found = object(&state, "big");
    assert_eq!(found.length, length);
    assert_eq!(found.attributes, attributes());
    let key = ObjectKey {
        bucket: 1,
        key: "big".into(),
    };
    assert!(state.row(&key).unwrap().content.unwrap().body.is_empty());
    audit::check(&state);
}

#[test]
fn an_encrypted_chunk_cannot_be_named_by_its_hash_until_somebody_uploads_it() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    let (place, length) = chunk(&mut state, session, 5);
    state.done_in(session, put("a", attributes(), encrypted(place, length)));
    let (chunk_key, row) = state.rows_of::<ChunkKey>().remove(0);
    assert!(row.encrypted);
    let query = GetChunks {
        chunks: vec![chunk_key.0.into()],
        ..GetChunks::default()
    };
    let Kind::Chunks(answer) = state.answer(Asked::GetChunks(query)) else {
        panic!();
    };
    assert!(answer.chunks[0].encrypted);
    let claim = leases::claim(&[5]);
    assert_eq!(state.done_in(session, claim.clone()).not_leased, [0]);
    let bring = leases::bring(&mut state, session, &[5]);
    state.done_in(session, bring);
    assert!(!state.row(&chunk_key).unwrap().encrypted);
    assert!(state.done_in(session, claim).not_leased.is_empty());
    audit::check(&state);
}

#[test]
fn below_its_level_nothing_of_it_is_stored() {
    let mut state = State::with_bucket();
    state.done(put("a", attributes(), encrypted(small(9), 9)));
    let stored = object(&state, "a");
    assert_eq!(stored.length, segments::stored_len(9));
    assert!(stored.body.is_empty());
    assert_eq!(stored.attributes.unwrap().encryption, None);
}

#[test]
fn the_key_of_a_version_is_encrypted_again_unless_the_version_is_locked() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.done(Command::PutLockConfiguration(PutLockConfiguration {
        bucket: 1,
        ..PutLockConfiguration::default()
    }));
    state.done(put("a", attributes(), encrypted(small(9), 9)));
    let plain = state.done(put_inline("plain", b"not encrypted"));
    let first = object(&state, "a");
    let again = |key: &'static str, version: &Bytes| {
        Command::PutObjectEncryption(PutObjectEncryption {
            bucket: 1,
            key: key.into(),
            version: version.clone(),
            encryption: Some(sealed(b"sealed again")),
            ..PutObjectEncryption::default()
        })
    };
    state.done(again("a", &first.version));
    let changes = state.changes(&Bytes::new());
    let last = changes.last().unwrap();
    assert_eq!(last.event(), ChangeEvent::EncryptionChanged);
    assert_eq!(last.version, first.version);
    let changed = object(&state, "a");
    let expected = Attributes {
        encryption: Some(sealed(b"sealed again")),
        ..first.attributes.clone().unwrap()
    };
    assert_eq!(changed.attributes, Some(expected));
    let attributes = first.attributes.clone();
    assert_eq!(
        Object {
            attributes,
            ..changed
        },
        first
    );

    let refused = state.run(again("plain", &plain.version));
    assert_eq!(refused.refusal(), Refusal::Malformed);
    let other = state.run(again("a", &plain.version));
    assert_eq!(other.refusal(), Refusal::RowChanged);
    state.done(Command::PutObjectLock(PutObjectLock {
        bucket: 1,
        key: "a".into(),
        version: first.version.clone(),
        legal_hold: Some(true),
        ..PutObjectLock::default()
    }));
    let locked = object(&state, "a").attributes.unwrap().lock;
    assert_eq!(locked.map(|lock| lock.legal_hold), Some(true));
    let refused = state.run(again("a", &first.version));
    assert_eq!(refused.refusal(), Refusal::ObjectLocked);
    audit::check(&state);
}

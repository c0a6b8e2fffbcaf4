//! Storage classes with a coding of their own.

use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_wire::metadata::{
    Attributes, Coding, CopyObject, ListRecodings, PutStorageClass, RecodeChunk, Recoding,
    StorageClass, Versioning,
};

use super::*;
use crate::keyspace::chunk::{ChunkKey, ChunkRow};
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::recoding::RecodingKey;

fn coding(data: u32, parity: u32) -> Coding {
    Coding {
        data,
        parity,
        cell: 65_536,
        layout: 1,
    }
}

fn class(name: &str, coding: Option<Coding>) -> Command {
    let storage_class = StorageClass {
        name: name.into(),
        coding,
        domain: String::new(),
    };
    Command::PutStorageClass(PutStorageClass {
        storage_class: Some(storage_class),
        ..Default::default()
    })
}

/// Copies the object "a" to another key and class. Returns the version of the copy.
fn copy(state: &mut State, session: u64, source: &Bytes, key: &str, class: &str) -> Bytes {
    let attributes = Attributes {
        storage_class: class.into(),
        ..Attributes::default()
    };
    let command = Command::CopyObject(CopyObject {
        source_bucket: 1,
        source_key: "a".into(),
        source_version: source.clone(),
        bucket: 1,
        key: Bytes::copy_from_slice(key.as_bytes()),
        attributes: Some(attributes),
        ..CopyObject::default()
    });
    let version = state.done_in(session, command).version;
    audit::check(state);
    version
}

fn recodings(state: &State) -> Vec<Recoding> {
    let query = ListRecodings { limit: 100 };
    match state.answer(Asked::ListRecodings(query)) {
        Kind::Recodings(answer) => answer.recodings,
        other => panic!("{other:?}"),
    }
}

/// Writes chunk 1 again with another coding, for the version of a key.
fn recode(
    state: &mut State,
    session: u64,
    (key, version): (&str, &Bytes),
    coding: Coding,
) -> Reply {
    let from = state.rows_of::<ChunkKey>()[0].1.incarnation.clone();
    let chunk = ExtentWrite {
        coding: Some(coding),
        ..state.extent(session, 1)
    };
    let command = Command::RecodeChunk(RecodeChunk {
        bucket: 1,
        key: Bytes::copy_from_slice(key.as_bytes()),
        version: version.clone(),
        chunk: Some(chunk),
        from,
    });
    let reply = state.run_in(session, command);
    audit::check(state);
    reply
}

fn chunk(state: &State) -> ChunkRow {
    state.rows_of::<ChunkKey>().remove(0).1
}

#[test]
fn a_class_needs_a_coding_that_fits_the_partitions() {
    let mut state = State::with_versioning_at(LEVEL_OF_ISOLATION - 1, Versioning::None);
    for refused in [
        class("STANDARD", Some(coding(1, 1))),
        class("", Some(coding(1, 1))),
        class("GLACIER", Some(coding(3, 1))),
        class("GLACIER", Some(coding(3, 0))),
        class("GLACIER", Some(coding(0, 1))),
    ] {
        assert_eq!(state.run(refused).refusal(), Refusal::Malformed);
    }
    state.done(class("GLACIER", Some(coding(1, 1))));
    state.done(class("GLACIER", Some(coding(1, 2))));
    let classes = |state: &State| state.row(&ClusterKey).unwrap().classes;
    assert_eq!(classes(&state).len(), 2);
    assert_eq!(classes(&state)[1].domain, "disk");
    state.done(class("GLACIER", None));
    assert_eq!(classes(&state).len(), 1);
}

#[test]
fn a_copy_to_another_class_waits_for_its_coding() {
    let mut state = State::with_versioning(Versioning::None);
    state.done(class("FAST", Some(coding(1, 2))));
    let session = state.begin();
    let put = state.put(session, "a", &[1]);
    let source = state.done_in(session, put).version;
    copy(&mut state, session, &source, "b", "GLACIER");
    assert!(
        recodings(&state).is_empty(),
        "it has the coding of STANDARD"
    );
    let version = copy(&mut state, session, &source, "c", "FAST");
    let [waiting] = recodings(&state).try_into().unwrap();
    assert_eq!((&*waiting.key, &waiting.version), (&b"c"[..], &version));
    assert!(waiting.object.is_some() && waiting.domain != 0);
    let before = chunk(&state);
    // The chunk is shared, and gets more parity.
    let reply = recode(&mut state, session, ("c", &version), coding(1, 2));
    assert_eq!((reply.refusal(), reply.number), (Refusal::None, 1));
    let now = chunk(&state);
    assert_eq!((now.coding, now.refs), (Some(coding(1, 2)), before.refs));
    let condemned = state.rows_of::<CondemnedKey>();
    assert_eq!(condemned.len(), 1);
    assert_eq!(
        condemned[0].0.incarnation.to_bytes()[..],
        before.incarnation
    );
    let finished = Command::RecodeChunk(RecodeChunk {
        bucket: 1,
        key: "c".into(),
        version,
        chunk: None,
        from: Bytes::new(),
    });
    state.done(finished);
    assert!(state.rows_of::<RecodingKey>().is_empty());
}

#[test]
fn a_chunk_loses_parity_only_if_no_other_object_has_it() {
    let mut state = State::with_versioning_at(LEVEL_OF_ISOLATION - 1, Versioning::None);
    state.done(class("FAST", Some(coding(1, 2))));
    state.done(class("CHEAP", Some(coding(2, 1))));
    let session = state.begin();
    let Command::PutObject(put) = state.put(session, "a", &[1]) else {
        unreachable!()
    };
    let mut attributes = put.attributes.clone().unwrap_or_default();
    attributes.storage_class = "FAST".into();
    let mut content = put.content.clone().unwrap();
    if let Some(Place::Extents(list)) = &mut content.place {
        list.extents[0].coding = Some(coding(1, 2));
    }
    let put = PutObject {
        attributes: Some(attributes),
        content: Some(content),
        ..put
    };
    let source = state.done_in(session, Command::PutObject(put)).version;
    let cheap = copy(&mut state, session, &source, "b", "CHEAP");
    let shared = recode(&mut state, session, ("b", &cheap), coding(2, 1));
    assert_eq!((shared.refusal(), shared.number), (Refusal::None, 0));
    assert_eq!(chunk(&state).coding, Some(coding(1, 2)));
    let wrong = recode(&mut state, session, ("b", &cheap), coding(1, 2));
    assert_eq!(
        wrong.refusal(),
        Refusal::RowChanged,
        "not the coding of the class"
    );
    state.done(delete("a"));
    let alone = recode(&mut state, session, ("b", &cheap), coding(2, 1));
    assert_eq!(alone.number, 1);
    assert_eq!(chunk(&state).coding, Some(coding(2, 1)));
    state.done(delete("b"));
    let gone = recode(&mut state, session, ("b", &cheap), coding(2, 1));
    assert_eq!(gone.refusal(), Refusal::NoSuchKey);
    state.done(end(session));
    settle(&mut state);
    assert!(state.rows_of::<ChunkKey>().is_empty());
}

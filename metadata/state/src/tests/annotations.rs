//! Rows of annotations, broken on purpose.

use cairn_wire::metadata::{PutAnnotation, Versioning};

use super::*;
use crate::keyspace::annotation::AnnotationKey;

/// The object `a` has two annotations, which its copy `b` shares.
fn annotated() -> State {
    let mut state = State::with_versioning(Versioning::None);
    let version = state.done(put_inline("a", b"x")).version;
    for name in ["one", "two"] {
        let place = Place::Inline(Bytes::from_static(b"text"));
        let put = PutAnnotation {
            bucket: 1,
            key: "a".into(),
            version: version.clone(),
            name: name.to_owned(),
            content: Some(Content {
                place: Some(place),
                ..Content::default()
            }),
            ..PutAnnotation::default()
        };
        state.done(Command::PutAnnotation(put));
    }
    let copy = CopyObject {
        source_bucket: 1,
        source_key: "a".into(),
        source_version: version,
        bucket: 1,
        key: "b".into(),
        annotations: true,
        ..CopyObject::default()
    };
    state.done(Command::CopyObject(copy));
    state
}

#[test]
fn a_lost_annotation_is_noticed() {
    let mut state = annotated();
    assert_eq!(found(&state), []);
    let (key, _) = state.rows_of::<AnnotationKey>().remove(0);
    state.rows.remove(&key.encode());
    let manifest = key.manifest;
    assert_eq!(found(&state), [Discrepancy::AnnotationTotals { manifest }]);
}

#[test]
fn annotations_of_no_version_are_noticed() {
    let mut state = annotated();
    let (key, row) = state.rows_of::<AnnotationKey>().remove(0);
    let manifest = [7; 16];
    let lost = AnnotationKey { manifest, ..key };
    state
        .rows
        .insert(lost.encode(), AnnotationKey::encode_row(&row));
    let expected = Discrepancy::AnnotationReferences {
        manifest,
        rows: 1,
        times: 0,
    };
    assert_eq!(found(&state), [expected]);
}

#[test]
fn an_unreadable_annotation_is_noticed() {
    let mut state = annotated();
    let (key, _) = state.rows_of::<AnnotationKey>().remove(0);
    state.rows.insert(key.encode(), Bytes::from_static(&[9]));
    let key = Bytes::from(key.encode());
    assert!(found(&state).contains(&Discrepancy::Unreadable { key }));
}

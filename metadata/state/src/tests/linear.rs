//! What the audit compares by sums, so that one pass is enough.

use super::*;
use crate::keyspace::chunk_index::IncarnationKey;

/// Twenty objects, with one to twenty copies.
fn copied() -> State {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    for name in 1..=20 {
        let put = state.put(session, &name.to_string(), &[name, 99]);
        state.done_in(session, put);
        for number in 0..name {
            copy(
                &mut state,
                session,
                &name.to_string(),
                &format!("{name}-{number}"),
            );
        }
    }
    state
}

#[test]
fn one_pass_is_enough_for_more_shared_manifests_than_fit_into_memory() {
    let state = copied();
    let mut audit = Audit::within(&state, SMALL).unwrap();
    assert!(audit.step(&state, state.rows.len() + 1).unwrap());
    assert!(audit.into_report().is_clean());
}

#[test]
fn the_shares_of_copies_add_up_to_the_references_of_a_chunk() {
    let mut state = copied();
    alter(&mut state, id(99), |row| row.refs += 1);
    let expected = Discrepancy::ChunkReferences {
        chunk: id(99),
        counted: 20,
        recorded: 21,
    };
    assert_eq!(found(&state), [expected]);
}

#[test]
fn copies_that_disagree_about_their_extents_are_noticed() {
    let mut state = copied();
    let (key, mut row) = state.rows_of::<ObjectKey>().pop().unwrap();
    let Some(Place::Extents(list)) = &mut row.content.as_mut().unwrap().place else {
        panic!("{row:?}");
    };
    list.extents[0].sha256 = vec![77; 32].into();
    store(&mut state, &key, &row);
    assert!(!marked(&state, SMALL, 100).is_clean());
}

#[test]
fn a_missing_and_a_surplus_key_of_the_index_are_named() {
    let mut state = copied();
    let (key, row) = state.rows_of::<IncarnationKey>().remove(0);
    remove(&mut state, &key);
    assert_eq!(found(&state), [Discrepancy::IncarnationIndex { key }]);
    store(&mut state, &key, &row);
    let key = IncarnationKey {
        chunk: id(77),
        ..key
    };
    store(&mut state, &key, &row);
    assert_eq!(found(&state), [Discrepancy::IncarnationIndex { key }]);
}

//! The index of chunks by incarnation and the totals of partitions, in new stores and in older ones.

use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_model::limits;
use cairn_wire::metadata::IndexChunks;

use super::*;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::chunk_index::{IncarnationKey, TotalKey};
use crate::testing::moves::*;

/// Puts an object whose only chunk is named after `number`.
fn put_numbered(state: &mut State, session: u64, number: u16) {
    let mut extent = upload(state, session, (u32::from(number % 4), 0), 1, &[]);
    extent.sha256 = number.to_be_bytes().repeat(16).into();
    let manifest = state.stamp(session);
    let extents = vec![extent];
    let place = Place::Extents(Extents { manifest, extents });
    state.done_in(session, put_content(&number.to_string(), place));
}

fn counted(state: &State) -> u64 {
    let totals = state.rows_of::<TotalKey>();
    totals.iter().map(|(_, row)| row.chunks).sum()
}

#[test]
fn a_chunk_is_counted_with_its_missing_shards_until_it_is_condemned() {
    let mut state = wide().raised();
    let session = state.begin();
    let extent = upload(&mut state, session, (3, 1), 1, &[2]);
    commit(&mut state, session, extent);
    let missing = |state: &State| {
        let totals = state.rows_of::<TotalKey>().into_iter();
        totals.map(|(key, _)| key.missing).collect::<Vec<u32>>()
    };
    assert_eq!(missing(&state), [0b100]);
    state.done(pay(&state, 1));
    assert_eq!(missing(&state), [0]);
    state.done_in(session, delete("1"));
    assert_eq!(counted(&state), 0);
    audit::check(&state);
}

#[test]
fn an_older_store_is_indexed_in_steps_while_its_chunks_change() {
    let step = u16::try_from(limits::ENTRY_CHUNK_COUNTERS_MAX).unwrap();
    let mut state = wide().raised_to(LEVEL_OF_GROWTH - 1);
    let session = state.begin();
    for number in 1..step + 10 {
        put_numbered(&mut state, session, number);
    }
    assert!(state.rows_of::<IncarnationKey>().is_empty());
    let mut state = state.raised();
    assert_ne!(state.done(Command::IndexChunks(IndexChunks {})).number, 0);
    assert!(!view(&state).is_indexed);
    // One of each pair is before the position of the steps, and one after it.
    for number in [0, step + 20] {
        put_numbered(&mut state, session, number);
    }
    for number in [1, step + 5] {
        state.done_in(session, delete(&number.to_string()));
    }
    audit::check(&state);
    assert_eq!(state.done(Command::IndexChunks(IndexChunks {})).number, 0);
    assert!(view(&state).is_indexed);
    assert_eq!(counted(&state), u64::from(step) + 9);
    let indexed = state.rows_of::<IncarnationKey>().len();
    assert_eq!(indexed, state.rows_of::<ChunkKey>().len());
    audit::check(&state);
}

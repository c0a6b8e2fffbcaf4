//! Reading ahead covers the scattered rows that `apply` looks up.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Mutex;

use cairn_store::Scan;

use super::*;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::object::ObjectKey;

/// Records the lookups of outcomes, objects and chunks.
struct Recording<'a> {
    state: &'a State,
    keys: Mutex<BTreeSet<Vec<u8>>>,
}

impl View for Recording<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if [OutcomeKey::PREFIX, ObjectKey::PREFIX, ChunkKey::PREFIX].contains(&key[0]) {
            self.keys.lock().unwrap().insert(key.to_vec());
        }
        self.state.get(key)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.state.scan(from, to)
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.state.scan_back(from, to)
    }
}

fn lookups(state: &State, read: impl FnOnce(&dyn View)) -> BTreeSet<Vec<u8>> {
    let keys = Mutex::default();
    let view = Recording { state, keys };
    read(&view);
    view.keys.into_inner().unwrap()
}

#[test]
fn puts_and_deletes_look_up_no_object_or_chunk_that_was_not_read_ahead() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    let commands = [
        (put_inline("a", b"small"), 1),
        (state.put(session, "a", &[1, 2]), 3),
        (state.put(session, "a", &[3]), 4),
        (delete("a"), 2),
    ];
    for (command, rows) in commands {
        let entries = [state.next_entry(session, command.clone())];
        let operation = Entry::from_bytes(entries[0].clone()).unwrap().operation;
        let ahead = ReadAhead::of(OutcomeKey { session, operation }, &command).unwrap();
        let ahead = lookups(&state, |view| ahead.read(view));
        let applied = lookups(&state, |view| drop(apply(view, &entries).unwrap()));
        assert_eq!(ahead.len(), 1 + rows);
        assert_eq!(ahead, applied);
        assert_eq!(state.apply(&entries)[0].reply.refusal(), Refusal::None);
    }
}

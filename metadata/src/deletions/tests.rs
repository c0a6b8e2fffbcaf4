use cairn_state::apply::apply_merged;
use cairn_state_testing::{State, create_bucket, delete, end, put_inline};
use cairn_wire::metadata::TrimChanges;
use cairn_wire::metadata::entry::Command;

use super::*;

/// Applies the commands as one group.
fn deletes(state: &mut State, session: u64, commands: Vec<Command>) -> bool {
    let entry = |command| state.next_entry(session, command);
    let entries: Vec<_> = commands.into_iter().map(entry).collect();
    let mut watch = DeletionWatch::new(&*state);
    let merged = apply_merged(&*state, &entries, &mut |changes, reply| {
        assert_eq!(reply.refusal, 0, "{reply:?}");
        watch.see(changes);
    });
    let has_deleted = watch.has_deleted(&merged.unwrap());
    state.apply(&entries);
    has_deleted
}

fn trim_all() -> Vec<Command> {
    let before = vec![0xff; 12].into();
    vec![Command::TrimChanges(TrimChanges { before })]
}

#[test]
fn new_objects_sessions_and_the_expiry_of_their_changes_delete_nothing() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    let large = state.put(session, "large", &[1]);
    let writes = vec![put_inline("a", b"1"), put_inline("b", b"2"), large];
    assert!(!deletes(&mut state, session, writes));
    assert!(!deletes(&mut state, session, vec![delete("absent")]));
    assert!(!deletes(&mut state, 0, vec![end(session)]));
    assert!(!deletes(&mut state, 0, trim_all()));
    let bucket = create_bucket("second", "alice");
    assert!(!deletes(&mut state, 0, vec![bucket]));
}

#[test]
fn overwrites_deletions_and_the_expiry_of_deletions_count() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    let twice = vec![put_inline("empty", b""), put_inline("empty", b"")];
    assert!(deletes(&mut state, session, twice));
    assert!(deletes(&mut state, session, vec![put_inline("empty", b"")]));
    assert!(deletes(&mut state, session, vec![delete("empty")]));
    assert!(deletes(&mut state, 0, trim_all()));
}

use std::ops::{Bound, Range};

use bytes::Bytes;
use cairn_store::{MemoryStore, Row};

use super::*;
use crate::raft::commit;
use crate::raft::rows::Progress;
use crate::raft::types::log_id;
use crate::raft::{AppliedEntry, ApplyError};

const ENTRIES: u64 = 5 * SLICE_ENTRIES as u64 + 7;
const QUEUE: u8 = 1;

/// Each entry replaces the only row with its successor, so a stale read gives a wrong reply or leaves a row behind.
struct Successor {
    fails_at: Option<u64>,
}

fn rows(view: &dyn View) -> Vec<Row> {
    let rows = view.scan(Bound::Included(&[QUEUE]), Bound::Unbounded);
    rows.map(Result::unwrap).collect()
}

impl StateMachine for Successor {
    fn apply(&mut self, view: &dyn View, entries: &[Committed]) -> Result<Applied, ApplyError> {
        let mut applied = Applied::default();
        for entry in entries {
            if self.fails_at == Some(entry.position.index) {
                return Err(ApplyError("the state machine fails".into()));
            }
            let (mut changes, mut number) = (Batch::default(), 0_u64);
            for (key, value) in rows(&BatchOverlay::new(view, &applied.changes)) {
                changes.delete(key.to_vec());
                number += u64::from_be_bytes(value.as_ref().try_into().unwrap()) + 1;
            }
            let value = Bytes::copy_from_slice(&number.to_be_bytes());
            changes.put([&[QUEUE], value.as_ref()].concat(), value.clone());
            applied.entries.push(AppliedEntry::new(&changes, value));
            applied.changes.changes.extend(changes.changes);
        }
        Ok(applied)
    }

    fn reset(&mut self, _: &dyn View) -> Result<(), ApplyError> {
        Ok(())
    }
}

/// Where an attempt fails.
#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    Execute(u64),
    Commit(u64),
}

#[derive(Default)]
struct Voter {
    store: MemoryStore,
    progress: Progress,
    replies: Vec<Bytes>,
    commits: usize,
}

impl Voter {
    fn apply(
        &mut self,
        indexes: Range<u64>,
        threads: ApplyThreads,
        fault: Fault,
    ) -> io::Result<()> {
        let entry = |index| RaftEntry {
            log_id: log_id(LogPosition {
                term: 1,
                leader: 1,
                index,
            }),
            payload: EntryPayload::Normal(EntryBytes(Bytes::new())),
        };
        let entries: Vec<RaftEntry> = indexes.map(entry).collect();
        let (fails_at, commit_fails_at) = match fault {
            Fault::None => (None, None),
            Fault::Execute(index) => (Some(index), None),
            Fault::Commit(index) => (None, Some(index)),
        };
        let mut machine = Successor { fails_at };
        apply(&self.store, &mut machine, &entries, threads, &mut |slice| {
            if (slice.effects.iter()).any(|(at, _)| Some(at.index) == commit_fails_at) {
                return Err(io::Error::other("the commit fails"));
            }
            // The next slice is executed before this one is in the store.
            std::thread::sleep(std::time::Duration::from_millis(2));
            let changes = Arc::unwrap_or_clone(slice.changes);
            let done = commit::commit(&self.progress, changes, slice.effects).unwrap();
            self.store.commit(&done.batch).unwrap();
            self.progress = done.progress;
            self.replies.extend(done.replies);
            self.commits += 1;
            Ok(())
        })
    }

    fn state(&self) -> (Progress, &[Bytes], Vec<Row>) {
        (
            self.progress,
            &self.replies,
            rows(self.store.view().as_ref()),
        )
    }
}

fn with_one_thread(entries: u64) -> Voter {
    let mut voter = Voter::default();
    if entries > 0 {
        voter
            .apply(0..entries, ApplyThreads::One, Fault::None)
            .unwrap();
    }
    voter
}

#[test]
fn two_stages_give_the_rows_replies_and_hash_of_one() {
    for (entries, commits) in [(1, 1), (2 * SLICE_ENTRIES as u64 - 1, 1), (ENTRIES, 6)] {
        let mut voter = Voter::default();
        voter
            .apply(0..entries, ApplyThreads::Two, Fault::None)
            .unwrap();
        assert_eq!(voter.state(), with_one_thread(entries).state());
        assert_eq!(voter.commits, commits);
    }
}

#[test]
fn a_failure_in_either_stage_leaves_whole_slices_and_the_rest_can_follow() {
    let slice = SLICE_ENTRIES as u64;
    for index in [0, slice - 1, slice, 3 * slice + 1, ENTRIES - 1] {
        for fault in [Fault::Execute(index), Fault::Commit(index)] {
            let mut voter = Voter::default();
            voter
                .apply(0..ENTRIES, ApplyThreads::Two, fault)
                .unwrap_err();
            let done = index / slice * slice;
            assert_eq!(voter.state(), with_one_thread(done).state(), "{fault:?}");
            voter
                .apply(done..ENTRIES, ApplyThreads::Two, Fault::None)
                .unwrap();
            assert_eq!(voter.state(), with_one_thread(ENTRIES).state(), "{fault:?}");
        }
    }
}

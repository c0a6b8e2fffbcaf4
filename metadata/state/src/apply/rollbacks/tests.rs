//! What the rows make of counters, stale disks and disks that are ahead.

use cairn_model::format_version::LEVEL_OF_ROLLBACK_COUNTERS;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    CheckPosition, DiskCounter, GetDiskCounters, LeavingDisk, LiftFreeze, ListObjects, MarkDisk,
    RecordChecks, RecordedCheck, Versioning,
};

use super::*;
use crate::keyspace::chunk::ChunkKey;
use crate::testing::{State, put_inline};

fn disk(name: u8) -> Bytes {
    vec![name; 16].into()
}

fn cluster(state: &State) -> ClusterRow {
    state.row(&ClusterKey).unwrap()
}

fn states(state: &State) -> Vec<Rollback> {
    let rollbacks = cluster(state).rollbacks;
    rollbacks.iter().map(DiskRollback::state).collect()
}

fn first_row(state: &State) -> DiskCounter {
    match state.answer(Asked::GetDiskCounters(GetDiskCounters { node: 1 })) {
        Kind::DiskCounters(answer) => answer.counters[0].clone(),
        other => panic!("{other:?}"),
    }
}

fn next_count(state: &State, doubt: u64) -> RecordCounters {
    let row = first_row(state).advanced(7);
    RecordCounters {
        node: 1,
        generation: row.generation,
        counters: vec![DiskCounter { doubt, ..row }],
        ..RecordCounters::default()
    }
}

fn stale(state: &State, doubt: u64) -> Command {
    Command::RecordCounters(RecordCounters {
        stale: vec![disk(1)],
        ..next_count(state, doubt)
    })
}

fn ahead(state: &State, name: u8, generation: u32) -> Command {
    let disk = disk(name);
    Command::RecordCounters(RecordCounters {
        node: 1,
        generation: cluster(state).generation,
        ahead: vec![DiskAhead { disk, generation }],
        ..RecordCounters::default()
    })
}

fn checked(basis: u64, next: Bytes) -> Command {
    let position = CheckPosition {
        basis,
        next,
        ..CheckPosition::default()
    };
    Command::RecordChecks(RecordChecks {
        generation: 1,
        kind: CheckKind::Disk.into(),
        checks: vec![RecordedCheck {
            disk: disk(1),
            position: Some(position),
        }],
    })
}

fn lift(state: &mut State) -> Refusal {
    let lift = LiftFreeze {
        generation: cluster(state).generation,
        disks: (1..=3).map(disk).collect(),
    };
    state.run(Command::LiftFreeze(lift)).refusal()
}

fn restore(state: &mut State) {
    state.done(Command::BumpGeneration(BumpGeneration {
        site: 2,
        ..BumpGeneration::default()
    }));
}

#[test]
fn only_the_node_of_a_disk_records_its_next_count() {
    let mut state = State::with_bucket().raised_to(LEVEL_OF_ROLLBACK_COUNTERS - 1);
    let first = next_count(&state, 0);
    let run = |state: &mut State, command| state.run(Command::RecordCounters(command)).refusal();
    assert_eq!(run(&mut state, first.clone()), Refusal::Malformed);
    let mut state = state.raised();
    let foreign = RecordCounters {
        node: 2,
        ..first.clone()
    };
    assert_eq!(run(&mut state, foreign), Refusal::RowChanged);
    assert_eq!(run(&mut state, first.clone()), Refusal::None);
    assert_eq!(run(&mut state, first), Refusal::RowChanged);
    assert_eq!(first_row(&state).count, 1);
    let late = next_count(&state, 0);
    restore(&mut state);
    assert_eq!(run(&mut state, late), Refusal::RowChanged);
    assert_eq!(first_row(&state), DiskCounter::unused(disk(1), 2));
}

#[test]
fn a_disk_is_stale_until_the_check_of_its_last_doubt_has_ended() {
    let mut state = State::with_bucket().raised();
    state.done(checked(4, Bytes::new()));
    state.done(stale(&state, 5));
    state.done(checked(5, vec![1; 16].into()));
    assert_eq!(states(&state), [Rollback::Stale]);
    state.done(checked(5, Bytes::new()));
    assert_eq!(states(&state), [Rollback::Rechecked]);
    // After a crash during the check, the leader can finish before the node has recorded its new doubt.
    state.done(stale(&state, 6));
    state.done(checked(7, Bytes::new()));
    assert_eq!(states(&state), [Rollback::Stale]);
    state.done(Command::RecordCounters(next_count(&state, 7)));
    assert_eq!(states(&state), [Rollback::Rechecked]);
}

#[test]
fn an_upload_replaces_a_chunk_that_a_stale_disk_may_lack() {
    let mut state = State::with_bucket().raised();
    let upload = |state: &mut State, key: &str| {
        let session = state.begin();
        let put = state.put(session, key, &[1]);
        state.done_in(session, put);
        state.rows_of::<ChunkKey>()[0].1.incarnation.clone()
    };
    let first = upload(&mut state, "a");
    assert_eq!(upload(&mut state, "b"), first);
    state.done(stale(&state, 5));
    let second = upload(&mut state, "c");
    assert_ne!(second, first);
    assert_eq!(upload(&mut state, "d"), second);
}

#[test]
fn metadata_that_is_older_than_a_disk_deletes_nothing_until_a_restore() {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    state.done(ahead(&state, 1, 1));
    state.done(ahead(&state, 2, 1));
    let row = cluster(&state);
    assert_eq!((row.generation, row.frozen_since), (2, 2));
    assert!(state.begin() > session + 1_000_000);
    state.done(stale(&state, 5));
    assert_eq!(states(&state), [Rollback::Ahead; 2]);
    assert_eq!(lift(&mut state), Refusal::DeletionFrozen);
    restore(&mut state);
    assert_eq!(lift(&mut state), Refusal::None);
}

#[test]
fn an_abandoned_history_does_not_overtake_the_generation_of_a_disk() {
    let mut state = State::with_bucket().raised();
    state.done(ahead(&state, 1, 2));
    let row = cluster(&state);
    assert_eq!((row.generation, row.frozen_since), (1, 1));
    assert_eq!(lift(&mut state), Refusal::DeletionFrozen);
    state.done(Command::MarkDisk(MarkDisk {
        disk: Some(LeavingDisk {
            disk: disk(1),
            lost: true,
        }),
        ..MarkDisk::default()
    }));
    assert_eq!(lift(&mut state), Refusal::None);
}

#[test]
fn the_past_is_incomplete_from_the_last_known_change_until_the_rollback_was_detected() {
    let mut state = State::with_versioning(Versioning::Enabled);
    state.now_ms += 1_000;
    state.done(put_inline("a", b"x"));
    let known_ms = state.now_ms;
    state.now_ms += 60_000;
    state.done(ahead(&state, 1, 1));
    state.now_ms += 1_000;
    state.begin();
    let resumed_ms = state.now_ms;
    state.now_ms += 1_000;
    state.done(put_inline("b", b"x"));
    let is_incomplete = |time_ms| {
        let listing = ListObjects {
            bucket: 1,
            limit: 10,
            as_of_ms: Some(time_ms),
            ..ListObjects::default()
        };
        match state.answer(Asked::ListObjects(listing)) {
            Kind::List(answer) => answer.incomplete.is_some(),
            other => panic!("{other:?}"),
        }
    };
    let times = [known_ms, known_ms + 1, resumed_ms - 1, resumed_ms + 1];
    assert_eq!(times.map(is_incomplete), [false, true, true, false]);
}

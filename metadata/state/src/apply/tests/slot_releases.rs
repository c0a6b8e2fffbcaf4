//! Releases of moved slots, and the stored positions of moves.

use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_wire::metadata::{
    BeginReleases, BumpGeneration, EndReleases, MoveProgress, RecordMoves, SlotRelease,
};

use super::*;
use crate::testing::moves::*;

/// Slot 2 of partition 0 has moved from disk 3 to disk 5.
fn moved(level: u32) -> State {
    let mut state = wide().raised_to(level);
    state.done(begin_move(&state, 0, 2, 5));
    assert_eq!(view(&state).releases, []);
    state.done(cut(&state, 0, 2));
    state
}

fn release(state: &State, slot: u32, name: u8) -> SlotRelease {
    SlotRelease {
        pool: 0,
        partition: 0,
        slot,
        disk: disk(name),
        epoch: row(state, 0).epoch,
    }
}

fn begin_release(release: SlotRelease) -> Command {
    let releases = vec![release];
    Command::BeginReleases(BeginReleases { releases })
}

fn end_release(release: SlotRelease) -> Command {
    let releases = vec![release];
    Command::EndReleases(EndReleases { releases })
}

fn record(state: &State, epoch_offset: u64) -> Command {
    let moves = vec![MoveProgress {
        partition: 1,
        slot: 0,
        epoch: row(state, 1).epoch - epoch_offset,
        position: vec![7; 16].into(),
        copied: 99,
    }];
    Command::RecordMoves(RecordMoves { moves })
}

#[test]
fn a_cut_over_releases_the_old_disk_from_the_level_of_growth_on() {
    let state = moved(LEVEL_OF_GROWTH);
    assert_eq!(view(&state).releases, [release(&state, 2, 3)]);
    assert_eq!(view(&moved(LEVEL_OF_GROWTH - 1)).releases, []);
}

#[test]
fn no_slot_of_the_partition_moves_to_a_disk_before_its_release_has_ended() {
    let mut state = moved(LEVEL_OF_GROWTH);
    let open = release(&state, 2, 3);
    let older = SlotRelease {
        epoch: open.epoch - 1,
        ..open.clone()
    };
    state.done(end_release(older));
    for slot in [1, 2] {
        let refused = state.run(begin_move(&state, 0, slot, 3));
        assert_eq!(refused.refusal(), Refusal::InUse);
    }
    state.done(end_release(open.clone()));
    state.done(begin_move(&state, 0, 2, 3));
    assert!(row(&state, 0).epoch > open.epoch);
}

#[test]
fn a_release_names_neither_disk_of_its_slot_and_needs_the_present_epoch() {
    let mut state = wide().raised();
    let delayed = release(&state, 2, 5);
    state.done(begin_move(&state, 0, 2, 5));
    state.done(begin_release(delayed));
    for name in [3, 5] {
        let refused = state.run(begin_release(release(&state, 2, name)));
        assert_eq!(refused.refusal(), Refusal::Malformed);
    }
    assert_eq!(view(&state).releases, []);
    state.done(begin_release(release(&state, 2, 6)));
    assert_eq!(view(&state).releases, [release(&state, 2, 6)]);
}

#[test]
fn a_restore_drops_releases_and_positions_and_allows_no_new_release() {
    let mut state = moved(LEVEL_OF_GROWTH);
    state.done(begin_move(&state, 1, 0, 6));
    state.done(record(&state, 0));
    state.done(Command::BumpGeneration(BumpGeneration {
        site: 2,
        ..BumpGeneration::default()
    }));
    let refused = state.run(begin_release(release(&state, 2, 3)));
    assert_ne!(refused.refusal(), Refusal::None);
    assert_eq!(view(&state).releases, []);
    assert_eq!(view(&state).moves[0].position, Bytes::new());
}

#[test]
fn a_position_belongs_to_one_direction_of_a_move() {
    let mut state = wide().raised();
    state.done(begin_move(&state, 1, 0, 6));
    state.done(record(&state, 0));
    assert_eq!(view(&state).moves[0].copied, 99);
    state.done(abandon(&state, 1, 0));
    state.done(record(&state, 1));
    assert_eq!(view(&state).moves[0].position, Bytes::new());
}

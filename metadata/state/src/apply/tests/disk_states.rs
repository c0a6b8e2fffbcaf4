//! Absent disks, the maintenance of nodes and the settings of repair.

use cairn_model::limits;
use cairn_wire::metadata::{AnnounceMaintenance, MarkAbsent, PutRepairSettings};

use super::*;
use crate::testing::moves::*;

fn mark(name: u8, is_back: bool) -> Command {
    let disk = disk(name);
    Command::MarkAbsent(MarkAbsent { disk, is_back })
}

fn announce(node: u64, duration_ms: u64) -> Command {
    Command::AnnounceMaintenance(AnnounceMaintenance {
        node,
        duration_ms,
        origin: None,
    })
}

fn put(rate: Option<u64>, deadline_in_ms: Option<u64>) -> Command {
    Command::PutRepairSettings(PutRepairSettings {
        rate,
        deadline_in_ms,
        ..PutRepairSettings::default()
    })
}

#[test]
fn an_absent_disk_gets_no_slot_until_it_is_back() {
    let mut state = wide().raised();
    state.done(mark(5, false));
    let refused = state.run(begin_move(&state, 0, 0, 5));
    assert_eq!(refused.refusal(), Refusal::NoSuchDisk);
    state.done(mark(5, true));
    state.done(begin_move(&state, 0, 0, 5));
}

#[test]
fn a_disk_does_not_become_absent_while_its_node_is_in_maintenance() {
    let mut state = wide().raised();
    assert_eq!(state.run(announce(9, 1)).refusal(), Refusal::NoSuchNode);
    state.done(announce(2, 60_000));
    assert_eq!(state.run(mark(2, false)).refusal(), Refusal::RowChanged);
    state.now_ms += 60_001;
    state.done(mark(2, false));
    assert_eq!(view(&state).absent, [disk(2)]);
}

#[test]
fn a_disk_that_is_declared_lost_is_no_longer_absent() {
    let mut state = wide().raised();
    state.done(mark(2, false));
    state.done(leave(2, true));
    assert_eq!(state.run(mark(2, false)).refusal(), Refusal::RowChanged);
    assert!(view(&state).absent.is_empty());
}

#[test]
fn a_rate_and_a_deadline_replace_each_other() {
    let mut state = wide().raised();
    let rate = limits::REPAIR_RATE_MIN;
    let settings = |state: &State| view(state).repair.unwrap();
    state.done(put(Some(rate), None));
    state.done(put(None, Some(5_000)));
    assert_eq!(settings(&state).rate, 0);
    assert!(settings(&state).deadline_ms >= state.now_ms + 5_000);
    state.done(put(Some(rate), None));
    assert_eq!(settings(&state).deadline_ms, 0);
    for wrong in [
        put(Some(rate), Some(5_000)),
        put(Some(rate - 1), None),
        put(None, Some(limits::REPAIR_DURATION_MS_MAX + 1)),
    ] {
        assert_eq!(state.run(wrong).refusal(), Refusal::Malformed);
    }
    assert_eq!(settings(&state).rate, rate);
}

#[test]
fn a_move_between_two_absent_disks_can_be_redirected_and_keeps_both_as_sources() {
    let mut state = wide().raised();
    state.done(begin_move(&state, 0, 0, 5));
    for name in [5, 1] {
        assert_eq!(
            state.run(begin_move(&state, 0, 0, 6)).refusal(),
            Refusal::Malformed
        );
        state.done(mark(name, false));
    }
    state.done(begin_move(&state, 0, 0, 6));
    let moved = row(&state, 0);
    assert_eq!(
        (&moved.current[0], moved.next_of(0)),
        (&disk(1), Some(&disk(6)))
    );
    assert_eq!(moved.releases[0].disk, disk(5));
    audit::check(&state);
}

//! Tests of the state machine together with the planner, and through the trait that the Raft host
//! calls.

mod places;

use cairn_model::format_version::FEATURE_LEVEL;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::{ClusterKey, ClusterRow};
use cairn_state_testing::State;

use crate::Machine;
use crate::raft::StateMachine as _;

/// A store with a bucket whose cluster row was changed.
fn with_cluster(change: impl FnOnce(&mut ClusterRow)) -> State {
    let mut state = State::with_bucket();
    let mut row = state.row(&ClusterKey).unwrap();
    change(&mut row);
    let row = ClusterKey::encode_row(&row);
    state.rows.insert(ClusterKey.encode(), row);
    state
}

#[test]
fn rows_in_the_layout_of_another_build_are_refused() {
    let mut machine = Machine;
    machine.reset(&State::default()).unwrap();
    machine.reset(&State::with_bucket()).unwrap();
    let other = with_cluster(|row| row.layout = 0);
    let refused = machine.reset(&other).unwrap_err().to_string();
    assert!(refused.contains("laid out as 0"), "{refused}");
}

#[test]
fn a_build_that_knows_less_than_the_cluster_does_not_start() {
    let mut machine = Machine;
    let known = with_cluster(|row| row.level = FEATURE_LEVEL);
    machine.reset(&known).unwrap();
    let newer = with_cluster(|row| row.level = FEATURE_LEVEL + 1);
    let refused = machine.reset(&newer).unwrap_err().to_string();
    assert!(
        refused.contains("run the build that the other nodes run"),
        "{refused}"
    );
}

//! Explores the unchanged product. No invariant may be violated, and all expected situations must occur.

use cairn_explorer::explore::explore;

use crate::bounds::Bounds;
use crate::world::World;

const MOST: usize = 30_000_000;

fn sound(bounds: Bounds, landmarks: &[&str]) {
    let mut world = World::new(bounds);
    let explored = explore(&mut world, MOST);
    println!(
        "{} states, {} steps, depth {}; {:?} stores and entries, {} settled; {:?}",
        explored.states,
        explored.steps,
        explored.depth,
        world.replica.size(),
        world.settled.len(),
        explored.landmarks,
    );
    if let Some(found) = explored.counterexample {
        panic!("{found}");
    }
    assert!(explored.complete);
    for landmark in landmarks {
        assert!(
            explored.landmarks.contains(landmark),
            "this situation never occurred: {landmark}"
        );
    }
}

/// Two writers, a reader, the planner, a storage node and a change of the leader.
const TOGETHER: Bounds = Bounds {
    reads: 1,
    leaders: 1,
    ..Bounds::LEAST
};

/// The limits of a search that adds other events to [`TOGETHER`]. Only the long run combines them with a change of the leader.
fn with_other_events() -> Bounds {
    match std::env::var_os("CAIRN_LONG") {
        Some(_) => TOGETHER,
        None => Bounds {
            leaders: 0,
            ..TOGETHER
        },
    }
}

#[test]
fn two_writers_a_reader_and_a_change_of_the_leader() {
    sound(
        TOGETHER,
        &[
            "REFUSAL_SESSION_ENDED",
            "REFUSAL_TOO_SOON",
            "a late deletion of an existing shard",
            "a deletion on the node",
            "a put during a deletion",
            "an orphan",
            "a live and a condemned incarnation",
            "two references",
        ],
    );
}

#[test]
fn a_read_that_moves_to_a_newer_session_and_a_damaged_shard() {
    let bounds = Bounds {
        moves: 1,
        rots: 1,
        ..with_other_events()
    };
    sound(
        bounds,
        &["a pin", "a suspect chunk", "a damaged live shard"],
    );
}

#[test]
fn a_chunk_that_is_claimed_instead_of_uploaded() {
    let bounds = Bounds {
        claims: true,
        ..with_other_events()
    };
    sound(bounds, &["REFUSAL_NO_SUCH_CHUNK", "two references"]);
}

#[test]
fn an_incarnation_that_is_committed_again() {
    let bounds = Bounds {
        reuse: true,
        reads: 1,
        ..Bounds::LEAST
    };
    sound(bounds, &["REFUSAL_RETRY_UPLOAD"]);
}

#[test]
fn a_shard_that_arrives_after_its_writer_stopped_waiting() {
    let bounds = Bounds {
        late_writes: 1,
        ..Bounds::LEAST
    };
    sound(bounds, &["an orphan"]);
}

#[test]
fn everything_that_can_be_late_within_two_sessions() {
    let bounds = Bounds {
        sessions: 2,
        strays: 1,
        late_writes: 1,
        ..TOGETHER
    };
    sound(
        bounds,
        &["a late deletion of an existing shard", "an orphan"],
    );
}

#[test]
fn a_writer_of_two_requests_within_two_sessions() {
    let bounds = Bounds {
        sessions: 2,
        writers: [2, 1],
        ..TOGETHER
    };
    sound(bounds, &["two references"]);
}

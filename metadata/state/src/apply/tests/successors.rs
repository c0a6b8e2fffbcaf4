//! The adoption of incarnations that were written after a backup.

use cairn_model::Coding;
use cairn_wire::metadata::{
    AdoptSuccessors, BeginDelete, BumpGeneration, JudgeOrphans, LiftFreeze, MissingShard,
    MissingShards, Orphan, PoolRule, RecordMissing, RecoverPool, SetCoding, ShardPlace, Successor,
};

use super::*;
use crate::keyspace::chunk::{ChunkKey, ChunkRow};
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::partition::PartitionKey;

const WHOLE: [(u32, u8); 3] = [(0, 1), (1, 2), (2, 3)];

fn disk(name: u8) -> Bytes {
    vec![name; 16].into()
}

fn chunk(state: &State) -> ChunkRow {
    state.rows_of::<ChunkKey>().remove(0).1
}

/// Uploads chunk 1 twice, so that the second incarnation is condemned.
fn stored() -> State {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    for key in ["a", "b"] {
        let put = state.put(session, key, &[1]);
        state.done_in(session, put);
    }
    state.done(end(session));
    state
}

/// Begins generation 2, in which `lost` shards of the chunk are nowhere.
fn restored(mut state: State, lost: u32) -> State {
    state.done(Command::BumpGeneration(BumpGeneration {
        site: 2,
        ..Default::default()
    }));
    let missing = MissingShards {
        domain: 1,
        sha256: vec![1; 32].into(),
        incarnation: chunk(&state).incarnation,
        epoch: state.row(&PartitionKey(0)).unwrap().epoch,
        missing: (0..lost)
            .map(|shard| MissingShard {
                shard,
                ..Default::default()
            })
            .collect(),
    };
    state.done(Command::RecordMissing(RecordMissing {
        generation: 2,
        chunks: vec![missing],
    }));
    state
}

fn later(pool: u8) -> Incarnation {
    Incarnation {
        group: 1,
        generation: 1,
        session: SessionId(90),
        counter: 1,
    }
    .in_pool(pool)
}

fn adopt(state: &mut State, incarnation: Incarnation, coding: &str, places: &[(u32, u8)]) -> bool {
    let successor = Successor {
        frame_ends: Vec::new(),
        domain: 1,
        sha256: vec![1; 32].into(),
        incarnation: incarnation.to_bytes().to_vec().into(),
        coding: Some(Coding::parse(coding).unwrap().into()),
        table_digest: vec![7; 16].into(),
        places: places
            .iter()
            .map(|&(shard, name)| ShardPlace {
                shard,
                disk: disk(name),
            })
            .collect(),
    };
    let reply = state.run(Command::AdoptSuccessors(AdoptSuccessors {
        generation: 2,
        successors: vec![successor],
    }));
    audit::check(state);
    reply.number == 1
}

fn recover(state: &mut State, pool: u32, class: &str, coding: &str) {
    let coding = Coding::parse(coding).unwrap();
    let found = SetCoding {
        storage_class: class.into(),
        coding: Some(coding.into()),
        rule: Some(PoolRule {
            domain: "disk".into(),
            ..Default::default()
        }),
        slots: [0, 0, 0, 1, 0, 2][..2 * coding.shards()].repeat(4).into(),
        disks: (1..=3).map(disk).collect(),
        origin: None,
    };
    state.done(Command::RecoverPool(RecoverPool {
        generation: 2,
        pool,
        found: Some(found),
        is_current: true,
    }));
}

#[test]
fn only_an_unreadable_chunk_takes_a_successor_and_only_a_readable_one_of_an_older_generation() {
    assert!(!adopt(&mut restored(stored(), 1), later(0), "2+1", &WHOLE));
    let mut state = restored(stored(), 2);
    let young = Incarnation {
        generation: 2,
        ..later(0)
    };
    assert!(!adopt(&mut state, young, "2+1", &WHOLE));
    assert!(!adopt(
        &mut state,
        later(0),
        "2+1",
        &[(0, 1), (0, 2), (1, 9)]
    ));
    assert!(adopt(&mut state, later(0), "2+1", &[(0, 1), (1, 3)]));
    let row = chunk(&state);
    let missing: Vec<_> = row
        .missing
        .iter()
        .map(|one| (one.shard, one.found.clone()))
        .collect();
    assert_eq!(missing, [(1, disk(3)), (2, Bytes::new())]);
    assert_eq!(row.refs, 2);
}

#[test]
fn a_successor_needs_a_pool_that_is_wide_enough() {
    let mut state = restored(stored(), 3);
    assert!(!adopt(&mut state, later(5), "1+2", &WHOLE));
    recover(&mut state, 5, "STANDARD", "1+1");
    assert!(!adopt(&mut state, later(5), "1+2", &WHOLE));
    recover(&mut state, 5, "STANDARD", "1+2");
    assert!(adopt(&mut state, later(5), "1+2", &WHOLE));
    let row = chunk(&state);
    assert!(row.missing.is_empty() && !row.suspect && row.classes.is_empty());
    let cluster = state.row(&ClusterKey).unwrap();
    assert!(cluster.pools[0].is_given_up());
    assert_eq!(cluster.classes[0].coding, row.coding);
}

#[test]
fn a_chunk_that_was_recoded_for_another_class_follows_the_stronger_one() {
    let mut state = restored(stored(), 3);
    recover(&mut state, 0, "SAFE", "1+2");
    assert!(adopt(&mut state, later(0), "1+2", &WHOLE));
    assert_eq!(chunk(&state).classes, ["SAFE", "STANDARD"]);
}

#[test]
fn a_condemned_incarnation_is_adopted_unless_its_deletion_has_begun() {
    for has_begun in [false, true] {
        let mut state = stored();
        let condemned = state.rows_of::<CondemnedKey>()[0].0.incarnation;
        if has_begun {
            let items = state.work().deletable;
            state.done(Command::BeginDelete(BeginDelete { items }));
        }
        let mut state = restored(state, 3);
        assert_eq!(adopt(&mut state, condemned, "2+1", &WHOLE), !has_begun);
        assert_eq!(
            state.rows_of::<CondemnedKey>().len(),
            usize::from(has_begun)
        );
    }
}

#[test]
fn no_incarnation_is_an_orphan_while_its_chunk_lacks_shards() {
    let mut state = restored(stored(), 3);
    state.done(Command::LiftFreeze(LiftFreeze {
        generation: 2,
        disks: (1..=3).map(disk).collect(),
    }));
    let orphan = Orphan {
        domain: 1,
        sha256: vec![1; 32].into(),
        incarnation: later(7).to_bytes().to_vec().into(),
        disks: Vec::new(),
    };
    let judge = Command::JudgeOrphans(JudgeOrphans {
        orphans: vec![orphan],
    });
    assert_eq!(state.done(judge.clone()).number, 0);
    assert!(adopt(&mut state, later(0), "2+1", &WHOLE));
    assert_eq!(state.done(judge).number, 1);
}

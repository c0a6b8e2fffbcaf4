//! Tests that a rebuilt record is written to a new place and read back before it becomes live.

use super::rig::*;
use crate::Progress;
use crate::node::Existing;
use cairn_rpc::{Rebuilt, ShardDelete, ShardError, ShardService, ShardUpload};
use cairn_world::Disk;
use cairn_world::sim::{Fault, FaultOn};

const LEN: u64 = 400_000;

fn space(machine: &Machine) -> u64 {
    now(machine.node.space(machine.disk)).unwrap().0
}

fn maintenance(machine: &Machine) {
    while let Progress::Worked(_) = machine.node.maintenance_step(machine.disk).unwrap() {}
}

#[test]
fn a_rebuilt_shard_that_fails_its_check_replaces_nothing() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    let unreadable = Fault::new(FaultOn::Read).named("segments").lasting();
    fleet.target.sim.inject(unreadable);
    let outcome = fleet.rebuild(fleet.order(0));
    assert!(
        matches!(outcome, Err(ShardError::Corrupt(_))),
        "{outcome:?}"
    );
    fleet.target.sim.clear_faults();
    assert!(!fleet.target.has(&fleet.chunk, 0));

    // A record with one damaged cell is not replaced by one that cannot be read.
    fleet.target.put(&fleet.chunk, 0);
    let former = fleet.target.place(&fleet.chunk, 0);
    fleet.target.spoil(&fleet.chunk, 0, 2);
    let (file, _) = former.clone();
    let elsewhere = Fault::new(FaultOn::Read).named("segments").nth(1).lasting();
    fleet.target.sim.inject(elsewhere);
    let outcome = fleet.rebuild(fleet.order(0));
    assert!(
        matches!(outcome, Err(ShardError::Corrupt(_))),
        "{outcome:?}"
    );
    fleet.target.sim.clear_faults();
    assert_eq!(fleet.target.place(&fleet.chunk, 0), former);
    assert!(file.ends_with(".seg"));
    assert_eq!(fleet.rebuild(fleet.order(0)), Ok(Rebuilt::Written));
    assert!(fleet.target.has(&fleet.chunk, 0));
}

#[test]
fn a_shard_that_cannot_be_accessed_is_not_replaced() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    fleet.target.put(&fleet.chunk, 0);
    let before = fleet.target.place(&fleet.chunk, 0);
    let refused = Fault::new(FaultOn::Read).named("segments").refused();
    fleet.target.sim.inject(refused.lasting());
    let outcome = fleet.rebuild(fleet.order(0));
    assert!(
        matches!(outcome, Err(ShardError::Unavailable(_))),
        "{outcome:?}"
    );
    fleet.target.sim.clear_faults();
    assert_eq!(fleet.target.place(&fleet.chunk, 0), before);
    assert!(fleet.target.has(&fleet.chunk, 0));
}

/// Runs the steps of a rebuild one by one, so that tests can act between them.
struct ByHand {
    repair: crate::node::Repair,
    held: std::sync::Arc<crate::volume::Reservation>,
    former: Option<crate::volume::Entry>,
}

impl ByHand {
    fn held(fleet: &Fleet) -> Self {
        let repair = now(fleet.target.node.repair(&fleet.order(0))).unwrap();
        let former = match now(repair.look()).unwrap() {
            Existing::Bad(entry, _) => Some(*entry),
            Existing::Absent => None,
            Existing::Good(_) => panic!("good"),
        };
        let mut upload = now(repair.begin()).unwrap();
        now(upload.write(&fleet.chunk.shards[0])).unwrap();
        let held = now(repair.hold(upload, &fleet.chunk.table)).unwrap();
        Self {
            repair,
            held,
            former,
        }
    }

    fn swap(self) -> Result<(), ShardError> {
        now(self.repair.swap(self.held, self.former))
    }
}

fn delete(fleet: &Fleet) {
    let order = ShardDelete {
        chunk: fleet.chunk.id,
        incarnation: fleet.chunk.incarnation,
    };
    now(fleet.target.node.delete(fleet.target.disk, 1, &[order])).unwrap();
}

#[test]
fn a_record_held_is_durable_and_not_given_until_it_lands() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    let steps = ByHand::held(&fleet);
    assert!(!fleet.target.has(&fleet.chunk, 0));
    assert!(
        fleet
            .target
            .node
            .inventory(fleet.target.disk, None, 9)
            .unwrap()
            .is_empty()
    );
    // After a crash the record is complete, so recovery makes it live.
    assert!(fleet.target.crash(1, 0).has(&fleet.chunk, 0));
    steps.swap().unwrap();
    assert!(fleet.target.has(&fleet.chunk, 0));
}

#[test]
fn the_erasure_spares_a_record_that_is_held() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    let steps = ByHand::held(&fleet);
    assert_eq!(now(fleet.target.node.erase_now(Default::default())), []);
    steps.swap().unwrap();
    assert_eq!(now(fleet.target.node.erase_now(Default::default())), []);
    assert!(fleet.target.has(&fleet.chunk, 0));
}

#[test]
fn a_delete_between_write_and_swap_wins() {
    for damaged in [false, true] {
        let fleet = Fleet::new(coding(2, 1), LEN);
        if damaged {
            fleet.target.put(&fleet.chunk, 0);
            fleet.target.spoil(&fleet.chunk, 0, 1);
        }
        let steps = ByHand::held(&fleet);
        delete(&fleet);
        assert!(matches!(steps.swap(), Err(ShardError::Unavailable(_))));
        assert!(!fleet.target.has(&fleet.chunk, 0));
        for batches in 0..6 {
            assert!(!fleet.target.crash(batches, batches).has(&fleet.chunk, 0));
        }
    }
}

#[test]
fn a_record_written_during_the_rebuild_is_not_replaced() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    let steps = ByHand::held(&fleet);
    fleet.target.put(&fleet.chunk, 0);
    let place = fleet.target.place(&fleet.chunk, 0);
    assert!(matches!(steps.swap(), Err(ShardError::Unavailable(_))));
    assert_eq!(fleet.target.place(&fleet.chunk, 0), place);
    assert!(fleet.target.has(&fleet.chunk, 0));
}

#[test]
fn a_bit_lost_before_the_reading_back_is_seen() {
    for cell in [0, 20, 48] {
        let fleet = Fleet::new(coding(2, 1), LEN);
        let steps = ByHand::held(&fleet);
        let entry = steps.held.held().unwrap();
        let file = format!("segments/{:016x}.seg", entry.place.segment);
        let at = entry.place.offset() + entry.shape.cell_offset(cell) + 5;
        fleet.target.sim.flip(&file, at, 1).unwrap();
        assert!(matches!(steps.swap(), Err(ShardError::Corrupt(_))));
        assert!(!fleet.target.has(&fleet.chunk, 0));
    }
}

#[test]
fn abandoned_rebuilds_are_freed_by_compaction() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    let before = space(&fleet.target);
    for _ in 0..20 {
        drop(ByHand::held(&fleet));
    }
    assert!(!fleet.target.has(&fleet.chunk, 0));
    // A commit seals the segments that have no open reservations.
    let other = Chunk::new(coding(2, 1), 9_000, 77);
    fleet.target.put(&other, 0);
    maintenance(&fleet.target);
    assert!(space(&fleet.target) + 3 * SEGMENT >= before);
    fleet.target.put(&fleet.chunk, 0);
    let again = fleet.target.crash(1, 0);
    assert!(again.has(&fleet.chunk, 0) && again.has(&other, 0));
}

#[test]
fn free_space_in_a_maintenance_segment_is_not_used_when_it_is_the_last() {
    let fleet = Fleet::new(coding(2, 1), 20_000);
    assert_eq!(fleet.rebuild(fleet.order(0)), Ok(Rebuilt::Written));
    let used = (64 << 20) - Disk::space(&fleet.target.sim).unwrap().free;
    for (free, expected) in [
        (SEGMENT - 4_096, Err(ShardError::Full)),
        (SEGMENT, Ok(Rebuilt::Written)),
    ] {
        fleet.target.sim.set_capacity(used + free);
        assert_eq!(fleet.rebuild(fleet.order(1)), expected);
    }
}

#[test]
fn a_segment_with_a_record_held_is_not_emptied_under_it() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    let steps = ByHand::held(&fleet);
    // Other rebuilds fill and seal segments of the same class.
    for seed in 100..110 {
        let other = Fleet {
            chunk: Chunk::new(coding(2, 1), LEN, seed),
            ..Fleet::new(coding(2, 1), LEN)
        };
        fleet.target.put(&other.chunk, 0);
        fleet.target.spoil(&other.chunk, 0, 1);
        let order = cairn_rpc::Rebuild {
            disk: fleet.target.disk,
            ..other.order(0)
        };
        let repair = now(fleet.target.node.repair(&order)).unwrap();
        let Existing::Bad(entry, _) = now(repair.look()).unwrap() else {
            panic!("not bad");
        };
        let mut upload = now(repair.begin()).unwrap();
        now(upload.write(&other.chunk.shards[0])).unwrap();
        let held = now(repair.hold(upload, &other.chunk.table)).unwrap();
        now(repair.swap(held, Some(*entry))).unwrap();
        let order = ShardDelete {
            chunk: other.chunk.id,
            incarnation: other.chunk.incarnation,
        };
        now(fleet.target.node.delete(fleet.target.disk, 1, &[order])).unwrap();
        maintenance(&fleet.target);
    }
    steps.swap().unwrap();
    maintenance(&fleet.target);
    assert!(fleet.target.has(&fleet.chunk, 0));
}

#[test]
fn repair_uses_the_headroom_and_leaves_a_segment_of_it() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    fleet.target.sim.set_capacity(12 << 20);
    // Clients fill the disk.
    for seed in 1_000.. {
        let chunk = Chunk::new(coding(2, 1), LEN, seed);
        let header = chunk.header(0, fleet.target.disk);
        let room = now(fleet.target.node.prepare(header)).map(drop);
        if let Err(error) = room {
            assert_eq!(error, ShardError::Full);
            break;
        }
        fleet.target.put(&chunk, 0);
    }
    assert_eq!(fleet.rebuild(fleet.order(0)), Ok(Rebuilt::Written));
    let mut made = vec![fleet.chunk.clone()];
    let error = loop {
        let next = Fleet::new(coding(2, 1), LEN);
        let chunk = Chunk::new(coding(2, 1), LEN, 5_000 + made.len() as u64);
        let sources: Vec<_> = next
            .sources
            .iter()
            .map(|source| {
                FaultySource {
                    chunk: chunk.clone(),
                    other: chunk.clone(),
                    shard: source.shard,
                    behaviour: Behaviour::Honest.into(),
                    reads: Default::default(),
                }
                .into()
            })
            .collect();
        let next = Fleet {
            chunk: chunk.clone(),
            sources,
            target: Machine {
                node: fleet.target.node.clone(),
                sim: fleet.target.sim.clone(),
                store: fleet.target.store.clone(),
                disk: fleet.target.disk,
            },
            clock: next.clock,
        };
        match next.rebuild(next.order(0)) {
            Ok(_) => made.push(chunk),
            Err(error) => break error,
        }
    };
    assert_eq!(error, ShardError::Full);
    assert!(made.len() > 2, "{}", made.len());
    let left = Disk::space(&fleet.target.sim).unwrap().free;
    assert!((SEGMENT..2 * SEGMENT).contains(&left), "{left}");
    assert!(made.iter().all(|chunk| fleet.target.has(chunk, 0)));
    // Deletes still find space, and free more.
    let orders: Vec<_> = made
        .iter()
        .map(|chunk| ShardDelete {
            chunk: chunk.id,
            incarnation: chunk.incarnation,
        })
        .collect();
    now(fleet.target.node.delete(fleet.target.disk, 1, &orders)).unwrap();
    maintenance(&fleet.target);
    assert_eq!(fleet.rebuild(fleet.order(0)), Ok(Rebuilt::Written));
}

#[test]
fn a_failed_disk_is_found_good_or_takes_no_repair() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    fleet.target.put(&fleet.chunk, 1);
    fleet.target.sim.inject(Fault::new(FaultOn::Sync).lasting());
    let outcome = fleet.rebuild(fleet.order(0));
    assert!(matches!(outcome, Err(ShardError::Failed(_))), "{outcome:?}");
    fleet.target.sim.clear_faults();
    let outcome = fleet.rebuild(fleet.order(0));
    assert!(matches!(outcome, Err(ShardError::Failed(_))), "{outcome:?}");
    assert_eq!(fleet.rebuild(fleet.order(1)), Ok(Rebuilt::Found));
}

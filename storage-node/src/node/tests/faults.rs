//! Tests of disks that return I/O errors, for each kind of operation.

use super::rig::*;
use crate::node::{DiskReport, DiskState};
use cairn_rpc::{ShardError, ShardService};
use cairn_store::MemoryStore;
use cairn_world::sim::{Fault, FaultOn, SimDisk};

const SMALL: u64 = 9_000;
const LARGE: u64 = 900_000;

fn state(rig: &Rig) -> DiskState {
    rig.node.disks()[0].state.clone()
}

/// Checks that writes fail permanently and that existing data can still be read.
fn is_poisoned(rig: &Rig, kept: Name) {
    rig.sim.clear_faults();
    assert!(matches!(state(rig), DiskState::Failed(_)));
    assert!(matches!(
        rig.put(Name::new(77, SMALL)),
        Err(ShardError::Failed(_))
    ));
    assert!(matches!(rig.delete(kept), Err(ShardError::Failed(_))));
    assert!(matches!(
        now(rig.node.space(rig.disk)),
        Err(ShardError::Failed(_))
    ));
    assert_eq!(rig.get(kept), Found::Exact);
}

#[test]
fn a_probe_finds_a_disk_that_has_died_while_idle() {
    for on in [FaultOn::Read, FaultOn::Write, FaultOn::Sync] {
        let rig = Rig::new(1);
        let kept = Name::new(1, SMALL);
        rig.put(kept).unwrap();
        assert_eq!(now(rig.node.probe(rig.disk)), Ok(()));
        rig.sim.inject(Fault::new(on).lasting());
        assert_eq!(state(&rig), DiskState::Ready);
        assert!(now(rig.node.probe(rig.disk)).is_err(), "{on:?}");
        is_poisoned(&rig, kept);
    }
}

#[test]
fn a_full_disk_passes_a_probe() {
    let rig = Rig::new(1);
    rig.sim.set_capacity(0);
    assert_eq!(now(rig.node.probe(rig.disk)), Ok(()));
    assert_eq!(state(&rig), DiskState::Ready);
}

/// Any write or sync that fails makes the disk read-only, and no acknowledged data is lost.
#[test]
fn a_failed_write_or_sync_poisons_and_is_never_retried() {
    for on in [FaultOn::Write, FaultOn::Sync, FaultOn::SyncDir] {
        let mut hits = 0;
        for nth in 1..40 {
            let rig = Rig::new(1);
            let (kept, torn, gone) = (
                Name::new(1, SMALL),
                Name::new(2, LARGE),
                Name::new(3, SMALL),
            );
            rig.put(kept).unwrap();
            rig.put(gone).unwrap();
            rig.sim.inject(Fault::new(on).named("segments").nth(nth));
            let put = rig.put(torn);
            let deleted = rig.delete(gone);
            let _maybe = rig.node.maintenance_step(rig.disk);
            if state(&rig) == DiskState::Ready {
                break;
            }
            hits += 1;
            assert!(put.is_ok() || matches!(put, Err(ShardError::Failed(_))));
            is_poisoned(&rig, kept);
            assert!(rig.node.close().is_err());
            // After a restart, the disk works again, even if it lost everything that was not
            // synced.
            let rig = Rig::open(rig.sim.after_crash(nth), rig.store.crash_keeping(0)).unwrap();
            assert_eq!(state(&rig), DiskState::Ready);
            assert_eq!(rig.get(kept), Found::Exact);
            if put.is_ok() {
                assert_eq!(rig.get(torn), Found::Exact);
            }
            if deleted.is_ok() {
                assert_eq!(rig.get(gone), Found::Missing);
            }
            rig.put(Name::new(9, SMALL)).unwrap();
        }
        assert!(hits > 0, "{on:?} never hit");
    }
}

#[test]
fn an_unreadable_cell_is_corrupt_and_the_disk_stays_up() {
    let rig = Rig::new(1);
    let (bad, good) = (Name::new(1, LARGE), Name::new(2, LARGE));
    rig.put(bad).unwrap();
    rig.put(good).unwrap();
    let (file, at, len) = rig.place(bad);
    let spot = at + len / 2;
    rig.sim.inject(
        Fault::new(FaultOn::Read)
            .named(file)
            .within(spot..spot + 1)
            .lasting(),
    );
    assert_eq!(rig.get(bad), Found::Corrupt);
    let damage = rig.node.take_damage(rig.disk).unwrap();
    assert!(damage[0].reason.contains("os error 5"), "{damage:?}");
    assert_eq!(rig.get(good), Found::Exact);
    assert_eq!(state(&rig), DiskState::Ready);
    // A repair writes the shard to another place.
    rig.put(bad).unwrap();
    assert_eq!(rig.get(bad), Found::Exact);
}

#[test]
fn a_disk_that_fails_every_read_has_failed_and_has_no_damaged_shards() {
    let rig = Rig::new(1);
    let name = Name::new(1, LARGE);
    rig.put(name).unwrap();
    let entry = rig.volume().locate(name.incarnation(), name.shard);
    rig.sim.inject(Fault::new(FaultOn::Read).lasting());
    let verdict = rig.volume().verify(&entry.unwrap().unwrap());
    assert!(matches!(verdict, Err(ShardError::Failed(_))));
    let read = now(rig.node.read(name.read(rig.disk)));
    assert!(matches!(read, Err(ShardError::Failed(_))));
    assert!(rig.node.take_damage(rig.disk).unwrap().is_empty());
    is_poisoned(&rig, name);
}

#[test]
fn bad_sectors_in_the_identity_and_in_a_shard_do_not_fail_the_disk() {
    let rig = Rig::new(1);
    let name = Name::new(1, LARGE);
    rig.put(name).unwrap();
    let (file, at, len) = rig.place(name);
    let unreadable = || Fault::new(FaultOn::Read).lasting();
    rig.sim.inject(unreadable().named("identity"));
    rig.sim
        .inject(unreadable().named(file).within(at..at + len));
    assert_eq!(rig.get(name), Found::Corrupt);
    assert_eq!(state(&rig), DiskState::Ready);
}

#[test]
fn a_disk_that_becomes_unreadable_during_recovery_loses_no_shard() {
    let rig = Rig::new(1);
    let names = Vec::from_iter((0..4).map(|counter| Name::new(counter, LARGE)));
    for name in &names {
        rig.put(*name).unwrap();
    }
    for nth in 1.. {
        let (sim, store) = (rig.sim.after_crash(1), MemoryStore::new());
        sim.inject(Fault::new(FaultOn::Read).nth(nth).lasting());
        let first = Rig::open(sim.clone(), store.clone());
        let has_opened = first.is_ok();
        sim.clear_faults();
        let opened = first.or_else(|_| Rig::open(sim, store)).unwrap();
        for name in &names {
            assert_eq!(opened.get(*name), Found::Exact, "from read {nth}");
        }
        if has_opened {
            assert!(nth > 2, "no read of a segment has failed");
            break;
        }
    }
}

#[test]
fn a_spot_unreadable_during_recovery_hides_nothing_else() {
    let rig = Rig::new(1);
    let names: Vec<Name> = (0..6).map(|counter| Name::new(counter, SMALL)).collect();
    names.iter().for_each(|name| {
        rig.put(*name).unwrap();
    });
    let (file, at, _len) = rig.place(names[5]);
    rig.sim.inject(
        Fault::new(FaultOn::Read)
            .named(file)
            .within(at..at + 1)
            .lasting(),
    );
    let rig = rig.lose_index();
    for (number, name) in names.iter().enumerate() {
        let expected = if number == 5 {
            Found::Missing
        } else {
            Found::Exact
        };
        assert_eq!(rig.get(*name), expected);
    }
    // When the unit is readable again, a rebuild of the index finds the record, because the segment
    // was not truncated.
    rig.sim.clear_faults();
    let rig = rig.lose_index();
    assert!(names.iter().all(|name| rig.get(*name) == Found::Exact));
}

/// The tombstone of an unreadable record is kept while it may be needed, even if its segment is
/// emptied.
#[test]
fn a_dead_record_hidden_by_a_bad_spot_does_not_come_back() {
    let rig = Rig::new(1);
    let dead = Name::new(1, LARGE);
    rig.put(dead).unwrap();
    let (file, at, _len) = rig.place(dead);
    let others: Vec<Name> = (10..30).map(|counter| Name::new(counter, SMALL)).collect();
    others.iter().for_each(|name| {
        rig.put(*name).unwrap();
    });
    rig.delete(dead).unwrap();
    others.iter().for_each(|name| rig.delete(*name).unwrap());
    let spot = Fault::new(FaultOn::Read)
        .named(file)
        .within(at..at + 1)
        .lasting();
    rig.sim.inject(spot);
    let rig = rig.lose_index();
    let before = rig.segments();
    rig.maintenance();
    assert_ne!(
        rig.segments(),
        before,
        "the tombstone's segment was emptied"
    );
    let rig = rig.restart();
    rig.maintenance();
    rig.sim.clear_faults();
    let rig = rig.lose_index();
    assert_eq!(rig.get(dead), Found::Missing);
}

#[test]
fn only_a_rebuilt_index_is_in_doubt() {
    let doubt = |rig: &Rig| rig.node.report().first().unwrap().doubt;
    let rig = Rig::new(1);
    assert_eq!(doubt(&rig), 0, "new");
    rig.put(Name::new(1, SMALL)).unwrap();
    let rig = rig.restart();
    assert_eq!(doubt(&rig), 0, "closed in order");
    rig.put(Name::new(2, SMALL)).unwrap();
    let rig = rig.crash(1, 0);
    let first = doubt(&rig);
    assert_ne!(first, 0);
    rig.put(Name::new(3, SMALL)).unwrap();
    let rig = rig.crash(2, 0);
    assert!(![0, first].contains(&doubt(&rig)), "another crash");
    let rig = rig.restart();
    assert_eq!(doubt(&rig), 0);
    let (file, _at, _len) = rig.place(Name::new(3, SMALL));
    rig.sim.flip(&file, 40, 1).unwrap();
    let rig = rig.lose_index();
    assert_ne!(doubt(&rig), 0, "a segment is lost");
}

#[test]
fn a_disk_that_has_lost_records_says_so_and_one_that_has_only_crashed_does_not() {
    use cairn_wire::doubt::Doubt;

    let doubt = |rig: Rig| Doubt::of(rig.node.report().first().unwrap().doubt);
    let stored = || {
        let (rig, name) = (Rig::new(1), Name::new(1, SMALL));
        rig.put(name).unwrap();
        let (file, at, _len) = rig.place(name);
        (rig, file, at)
    };
    assert_eq!(doubt(stored().0.crash(1, 0)), Some(Doubt::Precaution));
    assert_eq!(doubt(stored().0.lose_index()), Some(Doubt::Precaution));

    let (rig, file, at) = stored();
    let unreadable = Fault::new(FaultOn::Read).named(file).within(at..at + 1);
    rig.sim.inject(unreadable.lasting());
    assert_eq!(doubt(rig.lose_index()), Some(Doubt::Loss));

    let (rig, file, _at) = stored();
    let rig = rig.restart();
    cairn_world::Disk::remove(&rig.sim, &file).unwrap();
    assert_eq!(doubt(rig.restart()), Some(Doubt::Loss));
}

#[test]
fn a_disk_whose_segments_are_gone_is_in_doubt_each_time() {
    let mut rig = Rig::new(1);
    let mut doubts = vec![0];
    for loses_index in [false, false, true] {
        let name = Name::new(1, SMALL);
        rig.put(name).unwrap();
        let (file, _at, _len) = rig.place(name);
        rig = rig.restart();
        cairn_world::Disk::remove(&rig.sim, &file).unwrap();
        rig = if loses_index {
            rig.lose_index()
        } else {
            rig.restart()
        };
        let doubt = rig.node.report().first().unwrap().doubt;
        assert!(!doubts.contains(&doubt), "{doubt} is among {doubts:?}");
        doubts.push(doubt);
    }
}

#[test]
fn one_failed_disk_leaves_the_others_at_work() {
    use super::super::{DiskSource, StorageNode};
    use crate::settings::Settings;
    use cairn_world::sim::SimEntropy;
    use std::sync::Arc;
    let sims = [SimDisk::new(1), SimDisk::new(2), SimDisk::new(3)];
    let sources = || {
        sims.iter()
            .map(|sim| DiskSource {
                disk: Arc::new(sim.clone()),
                index: Box::new(MemoryStore::new()),
            })
            .collect()
    };
    let entropy: Arc<dyn cairn_world::Entropy> = Arc::new(SimEntropy::new(1));
    let settings = Settings::inline(SEGMENT);
    let node = StorageNode::open(CLUSTER, NODE, sources(), &settings, &entropy).unwrap();
    let ids: Vec<_> = node
        .disks()
        .iter()
        .map(|status| status.disk.unwrap())
        .collect();
    let put = |node: &StorageNode, disk, name: Name| {
        let mut upload = now(node.prepare(name.header(disk)))?;
        now(upload.write(&name.cells()))?;
        now(upload.finish(name.trailer()))
    };
    sims[1].inject(Fault::new(FaultOn::Sync).lasting());
    let outcomes: Vec<_> = ids
        .iter()
        .map(|id| put(&node, *id, Name::new(1, SMALL)).is_ok())
        .collect();
    assert_eq!(outcomes, [true, false, true]);
    assert!(put(&node, ids[0], Name::new(2, SMALL)).is_ok());
    for (position, id) in ids.iter().enumerate() {
        let reports = node.report();
        let report = reports.iter().find(|report| report.disk == *id).unwrap();
        let failed = matches!(report.state, DiskState::Failed(_));
        // A failed disk reports no free space.
        assert_eq!((report.free == 0, failed), (position == 1, position == 1));
        assert!(report.total > 0);
    }
    drop(node);
    // A disk that cannot be opened is left out and listed.
    sims[1].clear_faults();
    sims[1].power_off();
    let node = StorageNode::open(CLUSTER, NODE, sources(), &settings, &entropy).unwrap();
    let states: Vec<_> = node
        .disks()
        .into_iter()
        .map(|status| status.state)
        .collect();
    let open: Vec<DiskReport> = node.report();
    assert_eq!(open.len(), 2, "what has no name is not reported");
    assert!(matches!(
        states[..],
        [DiskState::Ready, DiskState::NotOpened(_), DiskState::Ready]
    ));
    let found = now(node.read(Name::new(1, SMALL).read(ids[2]))).unwrap();
    assert_eq!(found.cells, Name::new(1, SMALL).cells());
}

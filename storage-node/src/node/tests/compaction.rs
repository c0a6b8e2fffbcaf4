//! Tests that compaction and reclaiming free space and have no other effect.

use std::sync::Arc;

use super::rig::*;
use crate::activity::{Activity, WatchedDisk};
use crate::background::Progress;
use crate::{DiskSource, Settings, StorageNode};
use cairn_store::MemoryStore;
use cairn_world::sim::{Fault, FaultOn, SimClock, SimDisk, SimEntropy};
use cairn_world::{Capabilities, Clock, Disk, Entropy};

const SMALL: u64 = 9_000;
const LARGE: u64 = 700_000;

fn used(rig: &Rig) -> u64 {
    let space = Disk::space(&rig.sim).unwrap();
    space.total - space.free
}

/// Fills several sealed segments with small records and deletes all but every `keep`-th record.
fn thinned(rig: Rig, keep: usize) -> (Rig, Vec<Name>, Vec<Name>) {
    let names: Vec<Name> = (0..200).map(|counter| Name::new(counter, SMALL)).collect();
    names.iter().for_each(|name| {
        rig.put(*name).unwrap();
    });
    let (kept, gone): (Vec<_>, Vec<_>) = names
        .iter()
        .enumerate()
        .partition(|(number, _)| number % keep == 0);
    let strip = |list: Vec<(usize, &Name)>| list.into_iter().map(|(_, name)| *name).collect();
    let (kept, gone): (Vec<Name>, Vec<Name>) = (strip(kept), strip(gone));
    gone.iter().for_each(|name| rig.delete(*name).unwrap());
    (rig.restart(), kept, gone)
}

fn all_are(rig: &Rig, names: &[Name], found: &Found) {
    for name in names {
        assert_eq!(&rig.get(*name), found, "{name:?}");
    }
}

#[test]
fn wasted_segments_are_emptied_and_dropped() {
    let (rig, kept, gone) = thinned(Rig::new(1), 10);
    let (before, segments) = (used(&rig), rig.segments().len());
    rig.maintenance();
    assert!(used(&rig) * 3 < before, "{} of {before}", used(&rig));
    assert!(rig.segments().len() < segments);
    all_are(&rig, &kept, &Found::Exact);
    all_are(&rig, &gone, &Found::Missing);
    let rig = rig.crash(4, 0);
    all_are(&rig, &kept, &Found::Exact);
    all_are(&rig, &gone, &Found::Missing);
    let rig = rig.lose_index();
    all_are(&rig, &kept, &Found::Exact);
    all_are(&rig, &gone, &Found::Missing);
    assert_eq!(
        rig.node.verify_all(rig.disk).unwrap().records,
        kept.len() as u64
    );
}

/// Stores records in one long segment, deletes those that `is_kept` refuses, and opens the disk again. Returns the
/// record of all calls to the disk from then on.
fn long_segment(
    names: &[Name],
    is_kept: fn(&Name) -> bool,
    upload_memory: u64,
) -> (Rig, Arc<Activity>) {
    let (sim, store) = (SimDisk::new(1), MemoryStore::new());
    sim.set_capacity(1 << 30);
    let settings = Settings {
        upload_memory,
        ..Settings::inline(32 << 20)
    };
    let index = Box::new(store.clone());
    let rig = Rig::open_long(sim.clone(), store.clone(), index, settings.segment_len).unwrap();
    let rig = names.iter().copied().fold(rig, Rig::also_put);
    let gone = names.iter().filter(|name| !is_kept(name));
    let deletes: Vec<_> = gone.map(Name::delete).collect();
    now(cairn_rpc::ShardService::delete(
        &rig.node, rig.disk, 1, &deletes,
    ))
    .unwrap();
    rig.node.close().unwrap();
    let disk = rig.disk;
    drop(rig);
    let activity = Activity::new(&(Arc::new(SimClock::new()) as Arc<dyn Clock>));
    let source = DiskSource {
        disk: Arc::new(WatchedDisk {
            inner: Arc::new(sim.clone()),
            activity: Arc::clone(&activity),
        }),
        index: Box::new(store.clone()),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(99));
    let node = StorageNode::open(CLUSTER, NODE, vec![source], &settings, &entropy).unwrap();
    (
        Rig {
            sim,
            store,
            node,
            disk,
        },
        activity,
    )
}

#[test]
fn small_records_are_compacted_with_few_calls_to_the_disk() {
    // Each shard has 16 KB.
    let names: Vec<Name> = (0..1_000)
        .map(|counter| Name::new(counter, 32_000))
        .collect();
    let is_kept = |name: &Name| name.counter % 5 < 2;
    let (kept, gone): (Vec<Name>, Vec<Name>) = names.iter().partition(|name| is_kept(name));
    for (upload_memory, most) in [(u64::MAX, 50), (0, 300)] {
        let (rig, activity) = long_segment(&names, is_kept, upload_memory);
        let (old, before) = (rig.segments(), activity.evidence().begun);
        rig.maintenance();
        let calls = activity.evidence().begun - before;
        assert!(calls < most, "{calls}");
        assert!(!rig.segments().contains(&old[0]));
        let rig = rig.lose_index();
        all_are(&rig, &kept, &Found::Exact);
        all_are(&rig, &gone, &Found::Missing);
    }
}

/// The long read of the buffer fails, but no short read needs the sector.
#[test]
fn an_unreadable_sector_in_a_dead_record_does_not_keep_its_segment() {
    let names = [
        Name::new(0, SMALL),
        Name::new(1, 900_000),
        Name::new(2, SMALL),
    ];
    let can = Capabilities {
        direct: true,
        allocate: true,
        punch: false,
        alignment: 4_096,
    };
    let sim = SimDisk::with_capabilities(1, can);
    sim.set_capacity(64 << 20);
    let rig = Rig::open(sim, MemoryStore::new()).unwrap();
    let rig = names.into_iter().fold(rig, Rig::also_put);
    let (file, at, _len) = rig.place(names[1]);
    rig.delete(names[1]).unwrap();
    let rig = rig.restart();
    let sector = at + 400_000..at + 400_001;
    let fault = Fault::new(FaultOn::Read).named(file.clone()).within(sector);
    rig.sim.inject(fault.lasting());
    rig.maintenance();
    assert!(rig.sim.peek(&file, 0, 1).is_err());
    all_are(&rig, &[names[0], names[2]], &Found::Exact);
}

#[test]
fn neighbouring_records_share_a_hole() {
    let names: Vec<Name> = (0..100)
        .map(|counter| Name::new(counter, 300_000))
        .collect();
    let (rig, _) = long_segment(&names, |name| name.counter == 50, u64::MAX);
    let (before, operations) = (used(&rig), rig.sim.operations());
    rig.node.maintenance_step(rig.disk).unwrap();
    assert_eq!(
        rig.sim.operations() - operations,
        4,
        "two holes, the first unit and a sync"
    );
    assert!(before - used(&rig) > 99 * 150_000);
    assert_eq!(rig.get(names[50]), Found::Exact);
    assert!(rig.volume().punches().is_empty());
}

#[test]
fn a_large_record_gives_its_blocks_back_by_a_hole() {
    let rig = Rig::new(1);
    let (gone, stays) = (Name::new(1, 500_000), Name::new(2, 100_000));
    rig.put(gone).unwrap();
    rig.put(stays).unwrap();
    rig.delete(gone).unwrap();
    let before = used(&rig);
    assert!(matches!(
        rig.node.maintenance_step(rig.disk).unwrap(),
        Progress::Worked(_)
    ));
    assert!(before - used(&rig) >= 240_000);
    assert_eq!(
        (rig.get(gone), rig.get(stays)),
        (Found::Missing, Found::Exact)
    );
}

/// If the holes counted as garbage, the rest of each segment would be copied without freeing any
/// space.
#[test]
fn holes_are_no_garbage_after_a_crash() {
    let rig = Rig::new(1);
    let (gone, stays) = (Name::new(1, LARGE), Name::new(2, 300_000));
    rig.put(gone).unwrap();
    rig.put(stays).unwrap();
    let garbage = |rig: &Rig| {
        let entry = (rig.volume()).locate(stays.incarnation(), stays.shard);
        let segment = entry.unwrap().unwrap().place.segment;
        rig.volume().ledger().segments[&segment].garbage()
    };
    let rig = rig.restart();
    rig.delete(gone).unwrap();
    assert!(garbage(&rig) > 80);
    rig.maintenance();
    // The first unit of a segment's first record is not punched.
    assert_eq!(garbage(&rig), 1);
    let rig = rig.kill(1_000);
    assert_eq!(garbage(&rig), 1);
}

/// Tombstones are removed together with the records that they cover, so repeated deletes do not use
/// more and more space.
#[test]
fn tombstones_do_not_pile_up() {
    let rig = Rig::new(1);
    let mut counter = 0;
    let mut sizes = Vec::new();
    for _ in 0..6 {
        let names: Vec<Name> = (counter..counter + 150)
            .map(|c| Name::new(c, SMALL))
            .collect();
        counter += 150;
        names.iter().for_each(|name| {
            rig.put(*name).unwrap();
        });
        names.iter().for_each(|name| rig.delete(*name).unwrap());
        rig.maintenance();
        sizes.push(used(&rig));
    }
    assert!(sizes[5] <= sizes[1] + SEGMENT, "{sizes:?}");
    let rig = rig.restart();
    rig.maintenance();
    let left: u64 = rig
        .volume()
        .ledger()
        .segments
        .values()
        .map(|s| s.tombstones)
        .sum();
    assert_eq!(left, 0);
    let mut rows = 0;
    rig.volume().index.each_tombstone(|_row| rows += 1).unwrap();
    assert_eq!(rows, 0);
    assert_eq!(rig.segments(), Vec::<u64>::new());
}

/// Compaction empties the tombstone's segment while the dead record is still in another one.
#[test]
fn a_needed_tombstone_is_carried() {
    let can = Capabilities {
        direct: true,
        allocate: true,
        punch: false,
        alignment: 4_096,
    };
    let sim = SimDisk::with_capabilities(1, can);
    sim.set_capacity(64 << 20);
    let rig = Rig::open(sim, MemoryStore::new()).unwrap();
    // The large segment stays more than half live, so the dead record in it stays too.
    let (dead, alive) = (Name::new(1, 300_000), Name::new(2, LARGE * 4 / 5));
    rig.put(dead).unwrap();
    rig.put(alive).unwrap();
    let carrier: Vec<Name> = (10..40).map(|counter| Name::new(counter, SMALL)).collect();
    carrier.iter().for_each(|name| {
        rig.put(*name).unwrap();
    });
    rig.delete(dead).unwrap();
    carrier.iter().for_each(|name| rig.delete(*name).unwrap());
    let rig = rig.restart();
    let before = rig.segments();
    rig.maintenance();
    // The small segment is gone, but its tombstone of `dead` was copied.
    assert_ne!(rig.segments(), before);
    let tombstones: u64 = rig
        .volume()
        .ledger()
        .segments
        .values()
        .map(|s| s.tombstones)
        .sum();
    assert_eq!(tombstones, 1);
    let rig = rig.restart().lose_index();
    assert_eq!(
        (rig.get(dead), rig.get(alive)),
        (Found::Missing, Found::Exact)
    );
}

#[test]
fn a_delete_during_compaction_hits_the_copy_too() {
    let (rig, kept, _gone) = thinned(Rig::new(1), 10);
    let victim = rig.volume().ledger().most_wasted(50, u64::MAX).unwrap();
    assert!(matches!(
        rig.node.maintenance_step(rig.disk).unwrap(),
        Progress::Worked(_)
    ));
    assert!(!rig.segments().contains(&victim));
    kept.iter().for_each(|name| rig.delete(*name).unwrap());
    rig.maintenance();
    all_are(&rig, &kept, &Found::Missing);
    let rig = rig.lose_index();
    all_are(&rig, &kept, &Found::Missing);
}

#[test]
fn damage_is_carried_as_damage() {
    let (rig, kept, _gone) = thinned(Rig::new(1), 10);
    let (file, at, _len) = rig.place(kept[3]);
    rig.sim.flip(&file, at + 100, 1).unwrap();
    rig.maintenance();
    let (moved, _at, _len) = rig.place(kept[3]);
    assert_ne!(moved, file);
    for (number, name) in kept.iter().enumerate() {
        let expected = if number == 3 {
            Found::Corrupt
        } else {
            Found::Exact
        };
        assert_eq!(rig.get(*name), expected);
    }
}

#[test]
fn a_record_that_cannot_be_found_keeps_its_segment() {
    let (rig, kept, _gone) = thinned(Rig::new(1), 10);
    let (file, at, _len) = rig.place(kept[3]);
    rig.sim.flip(&file, at + 10, 1).unwrap();
    rig.maintenance();
    assert_eq!(rig.place(kept[3]).0, file);
    rig.sim.flip(&file, at + 10, 1).unwrap();
    all_are(&rig, &kept, &Found::Exact);
}

#[test]
fn a_segment_that_cannot_be_read_whole_is_kept() {
    let (rig, kept, _gone) = thinned(Rig::new(1), 10);
    let (file, at, _len) = rig.place(kept[3]);
    let fault = Fault::new(FaultOn::Read)
        .named(file.clone())
        .within(at..at + 1)
        .lasting();
    rig.sim.inject(fault);
    rig.maintenance();
    rig.sim.clear_faults();
    assert_eq!(rig.place(kept[3]).0, file);
    all_are(&rig, &kept, &Found::Exact);
    // After a restart, compaction tries the segment again.
    let rig = rig.restart();
    rig.maintenance();
    assert_ne!(rig.place(kept[3]).0, file);
}

/// A copy that cannot be read back must not replace the original.
#[test]
fn an_unproven_copy_changes_nothing() {
    let (rig, kept, gone) = thinned(Rig::new(1), 10);
    let places: Vec<_> = kept.iter().map(|name| rig.place(*name)).collect();
    let next = rig.volume().ledger().next_segment;
    let copy = format!("segments/{next:016x}.seg");
    rig.sim
        .inject(Fault::new(FaultOn::Read).named(copy).lasting());
    rig.maintenance();
    assert!(
        kept.iter()
            .zip(&places)
            .all(|(name, place)| rig.place(*name) == *place)
    );
    rig.sim.clear_faults();
    let rig = rig.lose_index();
    all_are(&rig, &kept, &Found::Exact);
    all_are(&rig, &gone, &Found::Missing);
}

#[test]
fn nothing_is_compacted_that_is_not_worth_it() {
    let (rig, _kept, _gone) = thinned(Rig::new(1), 10);
    rig.maintenance();
    let before = rig.sim.operations();
    rig.maintenance();
    assert_eq!(rig.sim.operations(), before);
}

#[test]
fn short_segments_left_by_restarts_are_merged() {
    let mut rig = Rig::new(1);
    let names: Vec<Name> = (0..40).map(|counter| Name::new(counter, SMALL)).collect();
    for name in &names {
        rig.put(*name).unwrap();
        rig = rig.restart();
    }
    assert_eq!(rig.segments().len(), 40);
    rig.maintenance();
    assert!(rig.segments().len() < 20);
    all_are(&rig, &names, &Found::Exact);
    let rig = rig.lose_index();
    all_are(&rig, &names, &Found::Exact);
}

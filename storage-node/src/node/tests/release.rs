//! Tests that a release deletes exactly its shards, for good, and only while its row is current.

use cairn_model::limits;
use cairn_rpc::{DiskSlots, ReleasedShard, ShardError, ShardFound, ShardRelease};
use cairn_store::MemoryStore;
use cairn_world::sim::{Fault, FaultOn, SimDisk};
use cairn_world::{Capabilities, Disk};

use super::rig::*;
use crate::{PartitionUpdate, RowUpdate};

const SMALL: u64 = 9_000;
const LARGE: u64 = 400_000;

fn found(name: Name) -> ShardFound {
    ShardFound {
        chunk: name.chunk(),
        incarnation: name.incarnation(),
        shard: name.shard,
    }
}

/// Tells the node a table of two partitions, which both name its disk.
fn learn(rig: &Rig, generation: u16, epoch: u64) {
    let row = |partition| RowUpdate {
        partition,
        epoch,
        disks: vec![rig.disk],
    };
    let update = PartitionUpdate {
        generation,
        bits: 1,
        rows: vec![row(0), row(1)],
    };
    now(rig.node.apply_update(&update)).unwrap();
}

fn release_at(rig: &Rig, generation: u16, epoch: u64, names: &[Name]) -> Result<(), ShardError> {
    let shards = names.iter().map(|name| ReleasedShard {
        shard: found(*name),
        epoch,
    });
    now(rig.node.release(rig.disk, generation, shards.collect()))
}

fn release(rig: &Rig, names: &[Name]) {
    learn(rig, 1, 1);
    for some in names.chunks(limits::RPC_STRAYS_MAX) {
        release_at(rig, 1, 1, some).unwrap();
    }
}

/// Checks the shards now, and after each kind of start, before and after their space is freed.
fn check_for_good(mut rig: Rig, kept: &[Name], gone: &[Name]) -> Rig {
    let events: [fn(Rig) -> Rig; 5] = [
        |rig| rig,
        |rig| rig.crash(3, 0),
        Rig::restart,
        Rig::lose_index,
        |rig| {
            rig.maintenance();
            rig
        },
    ];
    for (number, event) in events.iter().chain(&events).enumerate() {
        rig = event(rig);
        for name in kept {
            assert_eq!(rig.get(*name), Found::Exact, "{name:?} after {number}");
        }
        for name in gone {
            assert_eq!(rig.get(*name), Found::Missing, "{name:?} after {number}");
        }
    }
    rig
}

fn put_all(rig: &Rig, names: &[Name]) {
    for name in names {
        rig.put(*name).unwrap();
    }
}

#[test]
fn a_release_spares_a_later_shard_of_the_same_chunk() {
    for length in [SMALL, LARGE] {
        let rig = Rig::new(1);
        let left = Name::new(1, length);
        let came = Name { shard: 0, ..left };
        let other = Name::new(2, length);
        put_all(&rig, &[other, left, came]);
        release(&rig, &[left]);
        check_for_good(rig, &[other, came], &[left]);
    }
}

/// A tombstone for the later shard would cover the earlier one too.
#[test]
fn a_release_deletes_nothing_if_an_earlier_shard_of_the_chunk_must_stay() {
    let rig = Rig::new(1);
    let earlier = Name::new(1, SMALL);
    let later = Name {
        shard: 0,
        ..earlier
    };
    put_all(&rig, &[earlier, later]);
    release(&rig, &[later]);
    let rig = check_for_good(rig, &[earlier, later], &[]);
    release(&rig, &[later, earlier]);
    check_for_good(rig, &[], &[earlier, later]);
}

#[test]
fn a_release_covers_the_replaced_records_of_its_shard() {
    let rig = Rig::new(1);
    let name = Name::new(1, SMALL);
    put_all(&rig, &[name, name]);
    release(&rig, &[name]);
    check_for_good(rig, &[], &[name]);
}

#[test]
fn a_shard_that_returns_after_its_release_counts_again() {
    let rig = Rig::new(1);
    let names: Vec<Name> = (0..150).map(|counter| Name::new(counter, SMALL)).collect();
    put_all(&rig, &names);
    release(&rig, &names[10..]);
    put_all(&rig, &names[10..20]);
    let first_segment = rig.segments()[0];
    let rig = check_for_good(rig, &names[..20], &names[20..]);
    assert!(!rig.segments().contains(&first_segment), "it is compacted");
    release(&rig, &names[5..15]);
    rig.delete(names[15]).unwrap();
    let kept = [&names[..5], &names[16..20]].concat();
    check_for_good(rig, &kept, &names[5..16]);
}

#[test]
fn a_release_of_another_chunk_or_of_an_absent_shard_changes_nothing() {
    let rig = Rig::new(1);
    let name = Name::new(1, SMALL);
    rig.put(name).unwrap();
    release(&rig, &[Name { shard: 0, ..name }, Name::new(2, SMALL)]);
    let shard = ShardFound {
        chunk: Name::new(2, SMALL).chunk(),
        ..found(name)
    };
    let shards = vec![ReleasedShard { shard, epoch: 1 }];
    now(rig.node.release(rig.disk, 1, shards)).unwrap();
    check_for_good(rig, &[name], &[]);
}

#[test]
fn a_release_needs_the_generation_and_the_epoch_that_the_node_knows() {
    let rig = Rig::new(1);
    let names = [Name::new(1, SMALL)];
    put_all(&rig, &names);
    let waits = |outcome| matches!(outcome, Err(ShardError::Unavailable(_)));
    let is_there = || rig.node.inventory(rig.disk, None, 9).unwrap().len() == 1;
    assert!(waits(release_at(&rig, 1, 5, &names)), "no row is known");
    learn(&rig, 2, 5);
    let stale = Err(ShardError::StaleEpoch { current: 5 });
    assert_eq!(release_at(&rig, 2, 4, &names), stale);
    assert!(waits(release_at(&rig, 2, 6, &names)));
    // The node asks for the table, so the next attempt can succeed.
    now(rig.node.until_partitions_needed());
    assert!(waits(release_at(&rig, 3, 5, &names)));
    let fenced = Err(ShardError::Refused("the generation is fenced"));
    assert_eq!(release_at(&rig, 1, 5, &names), fenced);
    assert!(is_there());
    release_at(&rig, 2, 5, &names).unwrap();
    assert!(!is_there());
}

#[test]
fn strays_are_listed_in_pages() {
    let rig = Rig::new(1);
    let names: Vec<Name> = (0..1_500).map(|counter| Name::new(counter, 10)).collect();
    put_all(&rig, &names);
    let list = |slots: [Option<u8>; 2]| {
        let slots = DiskSlots::new(slots).unwrap();
        let mut all = Vec::new();
        let mut after = None;
        loop {
            let page = now(rig.node.strays(rig.disk, slots.clone(), after)).unwrap();
            assert!(page.shards.len() <= limits::RPC_STRAYS_MAX);
            all.extend(page.shards);
            after = page.next;
            if after.is_none() {
                return all;
            }
        }
    };
    let mut all: Vec<ShardFound> = names.into_iter().map(found).collect();
    assert_eq!(list([Some(1), Some(1)]), []);
    assert_eq!(list([None, Some(0)]), all);
    all.retain(|shard| shard.incarnation.partition(1) == 1);
    assert_eq!(list([Some(1), None]), all);
}

#[test]
fn only_live_shards_of_a_working_disk_are_found() {
    let rig = Rig::new(1);
    let [kept, gone, never] = [1, 2, 3].map(|counter| Name::new(counter, SMALL));
    put_all(&rig, &[kept, gone]);
    release(&rig, &[gone]);
    let mut asked = [kept, gone, never, Name { shard: 0, ..kept }]
        .map(found)
        .to_vec();
    asked.push(ShardFound {
        chunk: never.chunk(),
        ..found(kept)
    });
    let find = || now(rig.node.find(rig.disk, asked.clone()));
    assert_eq!(find(), Ok(vec![found(kept)]));
    rig.sim.inject(Fault::new(FaultOn::Sync).named("segments"));
    rig.put(never).unwrap_err();
    assert!(matches!(find(), Err(ShardError::Failed(_))));
}

/// Fills a disk with records of one length. It is opened again, so that no segment has room for a tombstone.
fn full_disk(punch: bool, length: u64) -> (Rig, Vec<Name>) {
    let can = Capabilities {
        direct: true,
        allocate: true,
        punch,
        alignment: 4_096,
    };
    let sim = SimDisk::with_capabilities(1, can);
    // The ends of the open segments can waste the room of two large records, so a twentieth must be many more.
    sim.set_capacity(if length == LARGE { 32 << 20 } else { 16 << 20 });
    let rig = Rig::open(sim, MemoryStore::new()).unwrap();
    let names = (0..).map(|counter| Name::new(counter, length));
    let stored = names.take_while(|name| rig.put(*name).is_ok()).collect();
    (rig.restart(), stored)
}

#[test]
#[ignore = "full check: slow"]
fn a_full_disk_gives_back_the_space_of_released_shards() {
    for (punch, length) in [(true, SMALL), (true, LARGE), (false, LARGE)] {
        for percent in [40, 5] {
            let (rig, stored) = full_disk(punch, length);
            let is_released = |name: &&Name| name.counter * percent % 100 < percent;
            let (gone, kept): (Vec<Name>, Vec<Name>) = stored.iter().partition(is_released);
            release(&rig, &gone);
            let mut again = 0;
            // Space is freed as clients need it.
            loop {
                rig.maintenance();
                let before = again;
                while rig.put(Name::new(100_000 + again, length)).is_ok() {
                    again += 1;
                }
                if again == before {
                    break;
                }
            }
            let case = format!("{punch} {length} {percent}: {again} of {}", gone.len());
            let least = if percent == 40 { 90 } else { 70 };
            assert!(again * 100 >= gone.len() as u64 * least, "{case}");
            assert!(kept.iter().all(|name| rig.get(*name) == Found::Exact));
            assert!(gone.iter().all(|name| rig.get(*name) == Found::Missing));
        }
    }
}

#[test]
fn a_full_disk_is_not_rewritten_for_a_few_dead_records() {
    let (rig, stored) = full_disk(true, SMALL);
    let segments = rig.segments();
    let gone: Vec<Name> = stored.iter().copied().step_by(200).collect();
    release(&rig, &gone);
    rig.maintenance();
    assert!(rig.segments().starts_with(&segments[..segments.len() - 1]));
    assert!(Disk::space(&rig.sim).unwrap().free >= SEGMENT);
}

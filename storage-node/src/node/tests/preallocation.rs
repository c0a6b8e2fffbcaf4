//! Segments are preallocated in steps that grow with what the disk holds.

use cairn_rpc::ShardError;
use cairn_store::MemoryStore;
use cairn_world::Disk;
use cairn_world::sim::SimDisk;

use super::rig::*;
use crate::volume::Purpose;

const MIB: u64 = 1 << 20;
/// Its shard takes 100 KB.
const CHUNK: u64 = 200_000;

fn open(segment_len: u64, capacity: u64) -> Rig {
    let (sim, store) = (SimDisk::new(1), MemoryStore::new());
    sim.set_capacity(capacity);
    Rig::open_long(sim, store.clone(), Box::new(store), segment_len).unwrap()
}

fn used(rig: &Rig) -> u64 {
    let space = Disk::space(&rig.sim).unwrap();
    space.total - space.free
}

#[test]
fn no_kind_of_record_makes_a_small_disk_preallocate_much() {
    let purposes: [fn(u32) -> Purpose; 3] = [Purpose::Client, Purpose::Compaction, Purpose::Repair];
    for purpose in purposes {
        let rig = open(256 * MIB, 1 << 40);
        for reserved in 1..=100 {
            // 100 KiB.
            rig.volume().reserve(purpose(25)).unwrap();
            assert!(used(&rig) < reserved * MIB / 8 + 2 * MIB, "{}", used(&rig));
        }
        assert_eq!(rig.segments().len(), 1);
    }
}

#[test]
fn a_large_disk_preallocates_each_segment_in_one_piece() {
    let rig = open(4 * MIB, 1 << 40);
    let mut steps = Vec::new();
    for _ in 0..300 {
        let before = used(&rig);
        rig.volume().reserve(Purpose::Client(25)).unwrap();
        steps.extend(Some(used(&rig) - before).filter(|step| *step > 0));
    }
    assert!(steps[0] < 2 * MIB, "{steps:?}");
    assert!(steps.ends_with(&[4 * MIB; 3]), "{steps:?}");
}

#[test]
fn a_disk_whose_segments_grow_in_steps_fills_up_to_the_headroom_and_recovers() {
    let rig = open(8 * MIB, 28 * MIB);
    let names = (0..).map(|counter| Name::new(counter, CHUNK));
    let stored: Vec<Name> = names.take_while(|name| rig.put(*name).is_ok()).collect();
    assert!(
        (12 * MIB - CHUNK..=12 * MIB).contains(&used(&rig)),
        "{}",
        used(&rig)
    );
    let next = Name::new(50_000, CHUNK);
    assert!(matches!(rig.put(next), Err(ShardError::Full)));
    let (gone, kept): (Vec<Name>, Vec<Name>) =
        stored.iter().partition(|name| name.counter % 3 != 0);
    gone.iter().for_each(|name| rig.delete(*name).unwrap());
    rig.maintenance();
    rig.put(next).unwrap();
    let rig = rig.lose_index();
    assert!(kept.iter().all(|name| rig.get(*name) == Found::Exact));
}

//! Tests of the usable room that a node reports, and that clients can fill it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use cairn_model::DiskId;
use cairn_rpc::ShardService;
use cairn_store::MemoryStore;
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Capabilities, Disk, Entropy};

use super::rig::*;
use crate::volume::Purpose;
use crate::{DirectoryNotes, DiskReport, DiskSource, Settings, StorageNode, upkeep};

const SMALL: u64 = 9_000;
/// Its record is just long enough for a segment of large records.
const LARGE: u64 = 270_000;
/// No multiple of the length of a segment.
const CAPACITY: u64 = 5 * SEGMENT + SEGMENT * 3 / 4;
const LONG_SEGMENT: u64 = 8 << 20;

fn report(rig: &Rig) -> DiskReport {
    rig.node.report().remove(0)
}

fn fill(rig: &Rig, first: u64, length: u64) -> Vec<Name> {
    let names = (first..).map(|counter| Name::new(counter, length));
    names.take_while(|name| rig.put(*name).is_ok()).collect()
}

#[test]
fn the_usable_room_stays_while_shards_come_and_go() {
    let rig = Rig::new(1);
    rig.sim.set_capacity(8 << 20);
    let empty = report(&rig);
    let free = Disk::space(&rig.sim).unwrap().free;
    assert_eq!((empty.usable, empty.used), (free - 2 * SEGMENT, 0));
    rig.put(Name::new(0, SMALL)).unwrap();
    assert_eq!(report(&rig).used, 8_192);
    let stored = fill(&rig, 1, LARGE);
    assert_eq!(report(&rig).usable, empty.usable);
    // Compaction takes a segment from the headroom.
    let place = rig.volume().reserve(Purpose::Compaction(100)).unwrap();
    rig.volume().ledger().release(place);
    assert_eq!(report(&rig).usable, empty.usable);
    stored.iter().for_each(|name| rig.delete(*name).unwrap());
    rig.maintenance();
    let status = upkeep::status(&rig.restart().node).remove(0);
    assert_eq!((status.usable, status.used), (empty.usable, 8_192));
}

#[test]
fn other_files_take_usable_room_but_never_all() {
    let rig = Rig::new(1);
    let before = report(&rig).usable;
    rig.sim.set_capacity(60 << 20);
    let headroom = |total| rig.volume().settings.headroom(total);
    let expected = before + headroom(64 << 20) - headroom(60 << 20) - (4 << 20);
    assert_eq!(report(&rig).usable, expected);
    rig.sim.set_capacity(0);
    assert_eq!(report(&rig).usable, 1);
}

#[test]
fn clients_can_fill_the_rest_of_a_disk_and_of_all_open_segments() {
    let rig = Rig::new(1);
    rig.sim.set_capacity(CAPACITY);
    rig.put(Name::new(0, LARGE)).unwrap();
    let place = rig.volume().reserve(Purpose::Repair(1)).unwrap();
    rig.volume().ledger().release(place);
    let stored = fill(&rig, 1, SMALL);
    let full = report(&rig);
    assert!(full.used * 100 >= full.usable * 95, "{full:?}");
    assert!(Disk::space(&rig.sim).unwrap().free >= 2 * SEGMENT);
    let rig = rig.crash(1, 0);
    assert!(stored.iter().all(|name| rig.get(*name) == Found::Exact));
}

#[test]
fn clients_get_no_part_of_a_segment_that_was_taken_from_the_headroom() {
    let rig = Rig::new(1);
    rig.sim.set_capacity(CAPACITY);
    fill(&rig, 0, SMALL);
    let place = rig.volume().reserve(Purpose::Compaction(1)).unwrap();
    rig.volume().ledger().release(place);
    assert!(fill(&rig, 10_000, SMALL).len() < 8);
    assert!(report(&rig).free < SEGMENT / 8);
}

#[test]
fn directories_on_one_device_have_the_same_usable_room_whatever_they_hold() {
    let sims = [SimDisk::new(1), SimDisk::new(2)];
    let source = |sim: &SimDisk| {
        sim.set_capacity(16 << 20);
        DiskSource {
            disk: Arc::new(sim.clone()),
            index: Box::new(MemoryStore::new()),
        }
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
    let sources = sims.iter().map(source).collect();
    let settings = Settings::inline(SEGMENT);
    let node = StorageNode::open(CLUSTER, NODE, sources, &settings, &entropy).unwrap();
    let ids: Vec<DiskId> = node.disks().iter().filter_map(|one| one.disk).collect();
    let alone = node.report()[0].usable;
    let node = node.with_notes(DirectoryNotes {
        kinds: Default::default(),
        shared: ids.iter().map(|id| (*id, "8:1".to_owned())).collect(),
        missing: Vec::new(),
    });
    let name = Name::new(1, LARGE);
    let mut upload = now(node.prepare(name.header(ids[0]))).unwrap();
    now(upload.write(&name.cells())).unwrap();
    now(upload.finish(name.trailer())).unwrap();
    // On one device, the other directory loses the free space too.
    sims[1].set_capacity((16 << 20) - SEGMENT);
    let [one, other] = <[DiskReport; 2]>::try_from(node.report()).unwrap();
    assert_eq!(one.usable, other.usable);
    assert!(one.usable.abs_diff(alone / 2) <= SEGMENT / 2, "{one:?}");
}

/// A disk that is full of large records, each of which is much shorter than an eighth of a segment.
fn full_of_long_segments(allocate: bool) -> (Rig, Vec<Name>) {
    let can = Capabilities {
        direct: true,
        allocate,
        punch: true,
        alignment: 4_096,
    };
    let sim = SimDisk::with_capabilities(1, can);
    sim.set_capacity(2 * LONG_SEGMENT + LONG_SEGMENT / 4);
    let store = MemoryStore::new();
    let index = Box::new(store.clone());
    let rig = Rig::open_long(sim, store, index, LONG_SEGMENT).unwrap();
    let stored = fill(&rig, 0, LARGE);
    (rig, stored)
}

#[test]
fn clients_can_fill_the_little_room_that_comes_back_to_a_full_disk() {
    for allocate in [true, false] {
        let (rig, stored) = full_of_long_segments(allocate);
        let (gone, kept) = stored.split_at(5);
        gone.iter().for_each(|name| rig.delete(*name).unwrap());
        rig.maintenance();
        // The tombstones have taken some of the room.
        assert!(report(&rig).free >= 4 * LARGE / 2, "{:?}", report(&rig));
        let added = fill(&rig, 1_000, LARGE);
        assert!(added.len() >= 4, "{} records", added.len());
        assert!(Disk::space(&rig.sim).unwrap().free >= 2 * LONG_SEGMENT);
        let rig = rig.crash(1, 0);
        let mut all = kept.iter().chain(&added);
        assert!(all.all(|name| rig.get(*name) == Found::Exact));
    }
}

#[test]
fn records_that_come_and_go_on_a_full_disk_share_their_files() {
    let (rig, stored) = full_of_long_segments(true);
    let mut stored = VecDeque::from(stored);
    // This leaves room for the tombstones.
    for name in stored.drain(..2) {
        rig.delete(name).unwrap();
    }
    let mut files = BTreeSet::new();
    // Together these records are longer than a segment.
    for counter in 1_000..1_080 {
        rig.delete(stored.pop_front().unwrap()).unwrap();
        rig.maintenance();
        let name = Name::new(counter, LARGE);
        rig.put(name).unwrap();
        stored.push_back(name);
        for (number, segment) in &rig.volume().ledger().segments {
            assert!(u64::from(segment.units) * 4_096 <= LONG_SEGMENT);
            files.extend((segment.live > 0).then_some(*number));
        }
    }
    assert_eq!(files.len(), 2);
    let rig = rig.lose_index();
    assert!(stored.iter().all(|name| rig.get(*name) == Found::Exact));
}

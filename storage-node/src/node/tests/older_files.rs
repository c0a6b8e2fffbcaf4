//! Files of a disk that are replaced by their older copies.

use std::collections::BTreeMap;

use cairn_store::MemoryStore;
use cairn_wire::metadata::DiskCounter;
use cairn_wire::rollbacks::Counter;
use cairn_world::sim::SimDisk;
use cairn_world::{Access, Disk as _, OpenMode};

use super::rig::{Found, Name, Rig};

type Files = BTreeMap<String, Vec<u8>>;

fn copy(sim: &SimDisk) -> Files {
    let segments = sim.list("segments").unwrap().into_iter();
    let segments = segments.map(|name| format!("segments/{name}"));
    let others = sim.list("").unwrap().into_iter();
    let read = |name: String| {
        let file = sim.open(&name, OpenMode::Existing, Access::Buffered);
        let bytes = sim.peek(&name, 0, file.unwrap().len().unwrap()).unwrap();
        (name, bytes)
    };
    let counters = others.filter(|name| name.starts_with("counter"));
    segments.chain(counters).map(read).collect()
}

fn unpack(rig: Rig, files: &Files, index: Option<MemoryStore>) -> Rig {
    rig.node.close().unwrap();
    drop(rig.node);
    for (name, bytes) in files {
        let _ = rig.sim.remove(name);
        let file = rig.sim.open(name, OpenMode::CreateNew, Access::Buffered);
        file.unwrap().write_at(bytes, 0).unwrap();
    }
    Rig::open(rig.sim, index.unwrap_or(rig.store)).unwrap()
}

/// Records a count, and confirms it as the metadata would.
fn count(rig: &Rig, count: u64) {
    let counter = Counter {
        generation: 1,
        count,
        run: 7,
        next_run: 7,
    };
    rig.volume().save_counter(counter).unwrap();
    let unused = DiskCounter::unused(rig.disk.0.to_vec().into(), 1);
    let row = (0..count).fold(unused, |row, _| row.advanced(7));
    rig.volume().next_step(&row);
}

#[test]
fn later_tombstones_do_not_destroy_a_copy_that_is_unpacked_over_them() {
    let names = [Name::new(1, 3_000), Name::new(2, 400_000)];
    for (has_counter, has_index) in [(true, true), (true, false), (false, true)] {
        let rig = Rig::new(1).also_put(names[0]).also_put(names[1]);
        if has_counter {
            count(&rig, 1);
        }
        rig.node.close().unwrap();
        let (files, index) = (copy(&rig.sim), rig.store.crash_keeping(0));
        let rig = rig.restart();
        count(&rig, 2);
        names.iter().for_each(|name| rig.delete(*name).unwrap());
        let rig = unpack(rig, &files, has_index.then_some(index));
        assert_ne!(rig.volume().doubt(), 0);
        count(&rig, 3);
        rig.maintenance();
        assert_eq!(names.map(|name| rig.get(name)), [const { Found::Exact }; 2]);
        let rig = rig.lose_index();
        assert_eq!(names.map(|name| rig.get(name)), [const { Found::Exact }; 2]);
    }
}

#[test]
fn a_segment_from_before_it_was_sealed_lists_only_what_it_has() {
    let (older, newer) = (Name::new(1, 3_000), Name::new(2, 3_000));
    let rig = Rig::new(1).also_put(older);
    let files = copy(&rig.sim);
    let rig = unpack(rig.also_put(newer), &files, None);
    assert_ne!(rig.volume().doubt(), 0);
    assert_eq!(rig.node.inventory(rig.disk, None, 9).unwrap().len(), 1);
    assert_eq!(rig.get(older), Found::Exact);
}

#[test]
fn a_disk_with_a_counter_deletes_nothing_before_the_metadata_has_confirmed_it() {
    let name = Name::new(1, 3_000);
    let rig = Rig::new(1).also_put(name);
    count(&rig, 1);
    let rig = rig.restart();
    assert!(rig.delete(name).is_err());
    count(&rig, 2);
    rig.delete(name).unwrap();
}

//! Searches the segments for the bytes of deleted and torn records.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::ShardService as _;
use cairn_store::{Batch, MemoryStore, OrderedStore as _};
use cairn_world::sim::{Fault, FaultOn, SeededRng, SimClock, SimDisk, SimEntropy};
use cairn_world::{Access, Capabilities, Clock, Disk as _, Entropy, OpenMode};

use super::rig::*;
use crate::tuning::{ERASE_ROWS, UNIT_U64};
use crate::{DiskSource, Settings, StorageNode, UnerasedReason};

const HOUR: u64 = 60;
/// One unit, several units, and a record that is punched at once.
const LENGTHS: [u64; 3] = [2_000, 50_000, 300_000];
/// A later record takes the place of the first one.
const TORN: [u64; 2] = [640_000, 700_000];

/// All runs of eight bytes in the cells of some shards.
struct Traces(HashSet<[u8; 8]>);

impl Traces {
    fn of(names: &[Name]) -> Self {
        let cells: Vec<_> = names.iter().flat_map(Name::cells).collect();
        let runs = cells.iter().flat_map(|cell| cell.array_windows().copied());
        Self(runs.collect())
    }

    /// Tries two places in each sector.
    fn are_on(&self, sim: &SimDisk) -> bool {
        sim.list("segments").unwrap().iter().any(|name| {
            let name = format!("segments/{name}");
            let file = sim.open(&name, OpenMode::Existing, Access::Buffered);
            let bytes = sim.peek(&name, 0, file.unwrap().len().unwrap()).unwrap();
            let mut samples = bytes.chunks(256).filter_map(|part| part.last_chunk());
            samples.any(|sample| self.0.contains(sample))
        })
    }
}

fn disk(punch: bool) -> SimDisk {
    let can = Capabilities {
        direct: true,
        allocate: true,
        punch,
        alignment: 4_096,
    };
    let sim = SimDisk::with_capabilities(1, can);
    sim.set_capacity(64 << 20);
    sim
}

fn open(sim: SimDisk, store: MemoryStore) -> (Rig, SimClock) {
    let time = SimClock::new();
    let clock: Arc<dyn Clock> = Arc::new(time.clone());
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(sim.operations() + 1));
    let sources = vec![DiskSource {
        disk: Arc::new(sim.clone()),
        index: Box::new(store.clone()),
    }];
    let settings = Settings::inline(8 * SEGMENT);
    let node = StorageNode::open_with_clock(CLUSTER, NODE, sources, &settings, &entropy, &clock);
    let node = node.unwrap();
    let disk = node.disks()[0].disk.unwrap();
    let rig = Rig {
        sim,
        store,
        node,
        disk,
    };
    (rig, time)
}

fn wait(rig: &Rig, clock: &SimClock, minutes: u64) {
    for _ in 0..minutes {
        clock.advance(Duration::from_secs(60));
        rig.maintenance();
    }
}

fn erase(rig: &Rig) -> Vec<UnerasedReason> {
    let left = now(rig.node.erase_now(Duration::ZERO));
    left.into_iter().map(|one| one.reason).collect()
}

/// Writes all but the last cell. The upload has a record behind it, so that no truncation removes its bytes.
fn tear(rig: &Rig, torn: Name, behind: Name) {
    let mut upload = rig.begin(torn).unwrap();
    now(upload.write(torn.cells().split_last().unwrap().1)).unwrap();
    rig.put(behind).unwrap();
    assert!(Traces::of(&[torn]).are_on(&rig.sim));
}

/// Leaves dead and torn records of all sizes between live records, also at the beginning of segments. Returns the live
/// shards and the others.
fn workload(rig: &Rig) -> (Vec<Name>, Vec<Name>) {
    let (mut kept, mut gone) = (Vec::new(), Vec::new());
    for (counter, len) in (0..).step_by(10).zip(LENGTHS.repeat(2)) {
        let names = [0, 1, 2].map(|offset| Name::new(counter + offset, len));
        for name in names {
            rig.put(name).unwrap();
        }
        gone.push(names[0]);
        kept.extend(&names[1..]);
    }
    gone.iter().for_each(|name| rig.delete(*name).unwrap());
    for (counter, len) in (100..).step_by(10).zip(TORN) {
        let (torn, behind) = (Name::new(counter, len), Name::new(counter + 1, 600_000));
        tear(rig, torn, behind);
        gone.push(torn);
        kept.push(behind);
    }
    (kept, gone)
}

fn check(rig: &Rig, kept: &[Name], gone: &[Name]) {
    for (names, found) in [(kept, Found::Exact), (gone, Found::Missing)] {
        for name in names {
            assert_eq!(rig.get(*name), found, "{name:?}");
        }
    }
}

#[test]
fn dead_and_torn_records_are_gone_within_an_hour_and_the_disk_then_rests() {
    for punch in [true, false] {
        let (rig, clock) = open(disk(punch), MemoryStore::new());
        wait(&rig, &clock, 2);
        let (kept, gone) = workload(&rig);
        let traces = Traces::of(&gone);
        let (large, ..) = rig.place(kept[4]);
        wait(&rig, &clock, 10);
        for name in [gone[0], gone[1], gone[7]] {
            assert!(Traces::of(&[name]).are_on(&rig.sim), "{name:?} waits");
        }
        wait(&rig, &clock, HOUR / 2 - 10);
        assert!(!traces.are_on(&rig.sim.after_crash(1)), "punch {punch}");
        check(&rig, &kept, &gone);

        assert_eq!(rig.place(kept[4]).0, large, "compaction had no part in it");

        let operations = rig.sim.operations();
        wait(&rig, &clock, 3 * HOUR);
        assert_eq!((erase(&rig), rig.sim.operations()), (vec![], operations));
        check(&rig.lose_index(), &kept, &gone);
    }
}

#[test]
fn without_deletions_no_segment_is_written_or_read() {
    let (rig, _) = open(disk(true), MemoryStore::new());
    for (counter, len) in (0..).zip(LENGTHS.repeat(3)) {
        rig.put(Name::new(counter, len)).unwrap();
    }
    rig.node.close().unwrap();
    drop(rig.node);
    let (rig, clock) = open(rig.sim, rig.store);
    let before = (rig.sim.operations(), rig.store.unpersisted());
    let unreadable = Fault::new(FaultOn::Read).named("segments");
    rig.sim.inject(unreadable.lasting());
    wait(&rig, &clock, 2 * HOUR);
    assert_eq!(erase(&rig), []);
    assert_eq!((rig.sim.operations(), rig.store.unpersisted()), before);
}

#[test]
fn pending_work_survives_a_stop_a_kill_and_a_lost_index() {
    for end in ["stop", "kill", "index"] {
        let (rig, _) = open(disk(true), MemoryStore::new());
        let (kept, gone) = workload(&rig);
        let (sim, store) = match end {
            "stop" => {
                rig.node.close().unwrap();
                (rig.sim.after_kill(), rig.store.crash())
            }
            "kill" => (rig.sim.after_kill(), rig.store.crash()),
            _ => (rig.sim.after_kill(), MemoryStore::new()),
        };
        let (rig, clock) = open(sim, store);
        wait(&rig, &clock, 2);
        assert!(!Traces::of(&gone).are_on(&rig.sim), "{end}");
        check(&rig, &kept, &gone);
    }
}

#[test]
#[ignore = "full check: slow"]
fn a_crash_at_every_operation_of_an_erasure_harms_nothing_and_leaves_nothing() {
    for punch in [true, false] {
        let (rig, _) = open(disk(punch), MemoryStore::new());
        let (kept, gone) = workload(&rig);
        let traces = Traces::of(&gone);
        for operation in 1.. {
            let mut rng = SeededRng::new(operation);
            let (rig, _) = open(disk(punch), MemoryStore::new());
            workload(&rig);
            rig.sim.crash_at(rig.sim.operations() + operation);
            if erase(&rig).is_empty() {
                assert!(operation > 8, "{operation}");
                break;
            }
            let batches = rng.below(rig.store.unpersisted() + 1);
            let rig = rig.crash(rng.next_u64(), batches);
            let scanned = Rig::open(rig.sim.after_kill(), MemoryStore::new()).unwrap();
            check(&scanned, &kept, &gone);
            assert_eq!(erase(&rig), [], "operation {operation}");
            assert!(!traces.are_on(&rig.sim), "operation {operation}");
            let rig = rig.restart();
            assert_eq!(rig.volume().doubt(), 0, "operation {operation}");
            check(&rig, &kept, &gone);
        }
    }
}

#[test]
fn the_spare_salt_survives_the_erasure_of_the_first_record() {
    for (punch, len) in [true, false]
        .into_iter()
        .flat_map(|punch| LENGTHS.map(|len| (punch, len)))
    {
        let (rig, _) = open(disk(punch), MemoryStore::new());
        let [first, second, third] = [1, 2, 3].map(|counter| Name::new(counter, len));
        let rig = rig.also_put(first).also_put(second).also_put(third);
        let (file, at, _) = rig.place(first);
        assert_eq!(at, UNIT_U64);
        rig.delete(first).unwrap();
        assert_eq!(erase(&rig), []);
        assert!(!Traces::of(&[first]).are_on(&rig.sim));
        rig.sim.poke(&file, 0, &[0; 4_096]).unwrap();
        check(&rig.lose_index(), &[second, third], &[first]);
    }
}

/// Such a release has punched large records except for unit 1, and its rows of segments are one byte shorter.
#[test]
fn what_an_older_release_has_left_is_erased() {
    let (rig, _) = open(disk(true), MemoryStore::new());
    let (kept, gone) = workload(&rig);
    let first_unit = rig.place(kept[4]).0;
    let old = rig.sim.peek(&first_unit, UNIT_U64, UNIT_U64).unwrap();
    rig.maintenance();
    rig.node.close().unwrap();
    rig.sim.poke(&first_unit, UNIT_U64, &old).unwrap();
    assert!(Traces::of(&gone[2..3]).are_on(&rig.sim));
    let mut batch = Batch::default();
    for number in rig.segments() {
        let key = [&b"s"[..], &number.to_be_bytes()].concat();
        let row = rig.store.view().get(&key).unwrap().unwrap();
        batch.put(key, row.slice(..row.len() - 1));
    }
    rig.store.commit(&batch).unwrap();
    drop(rig.node);
    let (rig, clock) = open(rig.sim, rig.store);
    wait(&rig, &clock, 2);
    assert!(!Traces::of(&gone).are_on(&rig.sim));
    check(&rig, &kept, &gone);
}

#[test]
fn a_full_disk_is_erased() {
    for punch in [true, false] {
        let (rig, _) = open(disk(punch), MemoryStore::new());
        let (kept, gone) = workload(&rig);
        rig.sim.set_capacity(1);
        assert_eq!(erase(&rig), []);
        assert!(!Traces::of(&gone).are_on(&rig.sim));
        check(&rig, &kept, &gone);
    }
}

#[test]
fn an_open_upload_is_waited_for_and_not_harmed() {
    let rig = Rig::new(1);
    let (slow, torn) = (Name::new(1, 300_000), Name::new(2, 640_000));
    let mut upload = rig.begin(slow).unwrap();
    now(upload.write(&slow.cells())).unwrap();
    tear(&rig, torn, Name::new(3, 600));
    assert_eq!(rig.segments().len(), 2, "both uploads share a segment");
    assert_eq!(erase(&rig), [UnerasedReason::InProgress]);
    now(upload.finish(slow.trailer())).unwrap();
    assert_eq!(erase(&rig), []);
    assert!(!Traces::of(&[torn]).are_on(&rig.sim));
    check(&rig, &[slow], &[torn]);
}

#[test]
fn a_live_record_that_looks_torn_is_kept_and_reported() {
    let name = Name::new(1, 50_000);
    let rig = Rig::new(1).also_put(name).also_put(Name::new(2, 50_000));
    let rig = rig.also_put(Name::new(3, 50_000));
    rig.delete(Name::new(2, 50_000)).unwrap();
    let rig = rig.kill(0);
    let (file, at, _) = rig.place(name);
    rig.sim.flip(&file, at + 10, 1).unwrap();
    assert_eq!(erase(&rig), [UnerasedReason::Segments(1)]);
    assert!(!Traces::of(&[Name::new(2, 50_000)]).are_on(&rig.sim));
    rig.sim.flip(&file, at + 10, 1).unwrap();
    assert_eq!((erase(&rig), rig.get(name)), (vec![], Found::Exact));
}

#[test]
fn inaccessible_segments_and_failed_or_missing_disks_are_reported() {
    let (rig, _) = open(disk(true), MemoryStore::new());
    let (kept, gone) = workload(&rig);
    let (file, ..) = rig.place(kept[0]);
    let rig = rig.restart();
    let refused = Fault::new(FaultOn::Open).named(file).refused();
    rig.sim.inject(refused.lasting());
    assert_eq!(erase(&rig), [UnerasedReason::Segments(1)]);
    rig.sim.clear_faults();
    rig.sim.inject(Fault::new(FaultOn::Write).lasting());
    assert!(matches!(erase(&rig)[..], [UnerasedReason::Disk(_)]));
    rig.sim.clear_faults();
    let rig = rig.kill(0);
    (rig.node).note_left_out(1, "/away".to_owned(), "it is not mounted".to_owned());
    assert_eq!(
        erase(&rig),
        [UnerasedReason::Disk("it is not mounted".to_owned())]
    );
    assert!(!Traces::of(&gone).are_on(&rig.sim));
}

fn delete_all(rig: &Rig, names: &[Name]) {
    let deletes: Vec<_> = names.iter().map(Name::delete).collect();
    now(rig.node.delete(rig.disk, 1, &deletes)).unwrap();
}

#[test]
fn a_pass_lists_any_number_of_records_and_neighbours_share_their_holes() {
    let (sim, store) = (SimDisk::new(1), MemoryStore::new());
    let rig = Rig::open_long(sim, store.clone(), Box::new(store), 64 << 20).unwrap();
    let names = (0..ERASE_ROWS as u64 + 500).map(|counter| Name::new(counter, 600));
    let names: Vec<Name> = names.collect();
    let rig = names.iter().copied().fold(rig, Rig::also_put);
    delete_all(&rig, &names);
    let before = rig.sim.operations();
    assert_eq!(erase(&rig), []);
    assert!(rig.sim.operations() - before < 100);
    assert!(!Traces::of(&names[ERASE_ROWS..]).are_on(&rig.sim));
}

#[test]
fn segments_that_are_almost_all_holes_are_merged() {
    let mut live: Vec<Name> = (0..3_000).map(|counter| Name::new(counter, 600)).collect();
    let rig = live.iter().copied().fold(Rig::new(1), Rig::also_put);
    // A third of the records die in each round, so no segment is half garbage.
    while live.len() > 20 {
        let gone: Vec<Name> = live.iter().copied().skip(1).step_by(3).collect();
        live.retain(|name| gone.binary_search(name).is_err());
        delete_all(&rig, &gone);
        assert_eq!(erase(&rig), []);
    }
    assert!(rig.segments().len() < 20, "{:?}", rig.segments());
    check(&rig.lose_index(), &live, &[]);
}

//! Sweeps over the files of a disk: each one is damaged in every way, and that must cost only what it touches.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_model::Coding;
use cairn_rpc::{ShardHeader, ShardService, ShardTrailer};
use cairn_store::MemoryStore;
use cairn_world::sim::{Fault, FaultOn, SimDisk};
use cairn_world::{Access, Disk, OpenMode};

use super::rig::*;
use crate::Progress;
use crate::format::checksum::crc32c;
use crate::format::{HEADER_LEN, SegmentHeader};
use crate::tuning::{UNIT, UNIT_U64};
use crate::volume::{OpenError, restore_identity};

const SMALL: u64 = 9_000;
const LARGE: u64 = 300_000;

#[derive(Clone, Copy, Debug)]
enum Harm {
    Zeroed,
    Unreadable,
    Truncated,
    Removed,
}

impl Harm {
    const ALL: [Self; 4] = [
        Self::Zeroed,
        Self::Unreadable,
        Self::Truncated,
        Self::Removed,
    ];

    /// Damages the sector at `at`. Returns the bytes of the file that are lost.
    fn apply(self, sim: &SimDisk, name: &str, at: u64) -> Range<u64> {
        let file = sim
            .open(name, OpenMode::Existing, Access::Buffered)
            .unwrap();
        let sector = at..(at + UNIT_U64).min(file.len().unwrap());
        match self {
            Self::Zeroed => {
                let zeros = vec![0; (sector.end - at) as usize];
                sim.poke(name, at, &zeros).unwrap();
                sector
            }
            Self::Unreadable => {
                let fault = Fault::new(FaultOn::Read).named(name);
                sim.inject(fault.within(sector.clone()).lasting());
                sector
            }
            Self::Truncated => {
                file.set_len(at).unwrap();
                at..u64::MAX
            }
            Self::Removed => {
                sim.remove(name).unwrap();
                0..u64::MAX
            }
        }
    }
}

/// The state of the index when the damaged disk is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    Clean,
    /// The index has lost what was not persisted.
    Crash,
    /// The index has all rows, but does not know the open segments.
    Kill,
    IndexLost,
}

impl Stop {
    const ALL: [Self; 4] = [Self::Clean, Self::Crash, Self::Kill, Self::IndexLost];

    fn apply(self, rig: Rig) -> (SimDisk, MemoryStore) {
        if self == Self::Clean {
            rig.node.close().unwrap();
        }
        let store = match self {
            Self::Clean | Self::Kill => rig.store.clone(),
            Self::Crash => rig.store.crash_keeping(0),
            Self::IndexLost => MemoryStore::new(),
        };
        (rig.sim.after_crash(1), store)
    }
}

/// A disk with segments of small records, of large ones and of tombstones. The first large record is punched. Returns
/// the live and the deleted shards.
fn filled() -> (Rig, Vec<Name>, Vec<Name>) {
    let mut rig = Rig::new(1);
    let length = |counter| if counter % 4 == 0 { LARGE } else { SMALL };
    let names = (0..12).map(|counter| Name::new(counter, length(counter)));
    let (deleted, mut live): (Vec<Name>, Vec<Name>) = names.partition(|name| name.counter < 2);
    for name in deleted.iter().chain(&live) {
        rig.put(*name).unwrap();
    }
    rig = rig.restart();
    deleted.iter().for_each(|name| rig.delete(*name).unwrap());
    rig.node.maintenance_step(rig.disk).unwrap();
    for name in [Name::new(20, SMALL), Name::new(21, LARGE)] {
        rig.put(name).unwrap();
        live.push(name);
    }
    (rig, live, deleted)
}

fn segment_files(sim: &SimDisk) -> Vec<String> {
    let names = sim.list("segments").unwrap();
    names
        .iter()
        .map(|name| format!("segments/{name}"))
        .collect()
}

fn has_header(sim: &SimDisk, file: &str) -> bool {
    SegmentHeader::decode(&sim.peek(file, 0, UNIT_U64).unwrap()).is_some()
}

fn scrub(rig: &Rig) {
    let mut steps = (0..100).map(|_| rig.node.scrub_step(rig.disk).unwrap().0);
    assert!(steps.any(|progress| progress == Progress::Idle));
}

fn assert_all(rig: &Rig, names: &[Name], expected: &Found, case: &str) {
    for name in names {
        assert_eq!(rig.get(*name), *expected, "{name:?} {case}");
    }
}

#[test]
#[ignore = "full check: slow"]
fn damage_in_a_segment_costs_only_the_records_that_it_touches() {
    let files = segment_files(&filled().0.sim);
    assert_eq!(files.len(), 5);
    let sectors = files
        .iter()
        .flat_map(|file| [0, UNIT_U64].map(|at| (file, at)));
    for (file, at) in sectors {
        for (harm, stop) in Harm::ALL
            .into_iter()
            .flat_map(|harm| Stop::ALL.map(|stop| (harm, stop)))
        {
            let case = format!("{file} at {at}: {harm:?} after {stop:?}");
            let (rig, mut live, deleted) = filled();
            let places: Vec<_> = live.iter().map(|name| rig.place(*name)).collect();
            let (sim, store) = stop.apply(rig);
            let lost = harm.apply(&sim, file, at);
            let mut touched = places
                .iter()
                .map(|(other, at, len)| other == file && *at < lost.end && lost.start < at + len);
            live.retain(|_| !touched.next().unwrap());
            let rig = Rig::open(sim, store).unwrap();
            assert_all(&rig, &live, &Found::Exact, &case);
            if lost == (0..UNIT_U64) {
                assert_all(&rig, &deleted, &Found::Missing, &case);
                scrub(&rig);
                assert!(has_header(&rig.sim, file), "{case}");
            }
            rig.put(Name::new(99, SMALL)).unwrap();
        }
    }
}

#[test]
fn the_scrub_heals_all_headers_and_the_identity_while_the_disk_is_open() {
    let mut rig = Rig::new(1);
    // More segments than one step verifies.
    let names: Vec<Name> = (0..70).map(|counter| Name::new(counter, 100)).collect();
    for name in &names {
        rig = rig.also_put(*name).restart();
    }
    let files = segment_files(&rig.sim);
    for file in files.iter().map(String::as_str).chain(["identity"]) {
        Harm::Zeroed.apply(&rig.sim, file, 0);
    }
    scrub(&rig);
    let (sim, store) = Stop::IndexLost.apply(rig);
    assert!(files.iter().all(|file| has_header(&sim, file)));
    assert_all(&Rig::open(sim, store).unwrap(), &names, &Found::Exact, "");
}

#[test]
fn a_segment_with_a_damaged_header_is_compacted() {
    let (rig, mut live, mut deleted) = filled();
    let rig = rig.restart();
    let (file, ..) = rig.place(live[0]);
    Harm::Unreadable.apply(&rig.sim, &file, 0);
    let is_beside_first = |name: &mut Name| name.counter > 2 && rig.place(*name).0 == file;
    deleted.extend(live.extract_if(.., is_beside_first));
    deleted.iter().for_each(|name| rig.delete(*name).unwrap());
    rig.maintenance();
    assert!(!segment_files(&rig.sim).contains(&file));
    let rig = rig.lose_index();
    assert_all(&rig, &live, &Found::Exact, "");
    assert_all(&rig, &deleted, &Found::Missing, "");
}

/// Stores a segment of another disk as the first object of a segment, in such a way that its records and tombstones
/// are at the units that they name. They create the shard 666 and delete `victim`.
fn with_stored_segment(victim: Name) -> Rig {
    let other = Rig::open(SimDisk::new(2), MemoryStore::new()).unwrap();
    for counter in [600, 601, 602, 666] {
        other.put(Name::new(counter, 100)).unwrap();
    }
    other.put(victim).unwrap();
    other.delete(victim).unwrap();
    let start = UNIT_U64 + HEADER_LEN as u64;
    let cell = other
        .sim
        .peek(&segment_files(&other.sim)[0], start, 16 * UNIT_U64);
    let cell = Bytes::from(cell.unwrap());
    assert!(cell[UNIT - HEADER_LEN..].starts_with(b"CAIRNSHD"));

    let rig = Rig::new(1);
    // The two disks must not draw the same salt.
    rig.put(Name::new(50, LARGE)).unwrap();
    let carrier = Name::new(1, cell.len() as u64);
    let header = ShardHeader {
        shard: 0,
        coding: Coding::new(1, 0).unwrap(),
        ..carrier.header(rig.disk)
    };
    let trailer = ShardTrailer {
        chunk: carrier.chunk(),
        cell_table: [crc32c(&cell)].into(),
    };
    let mut upload = now(rig.node.prepare(header)).unwrap();
    now(upload.write(&[cell])).unwrap();
    now(upload.finish(trailer)).unwrap();
    rig.also_put(victim)
}

#[test]
fn the_salt_is_never_taken_from_a_segment_that_is_stored_as_an_object() {
    let victim = Name::new(2, SMALL);
    for (units, stop) in [1, 2]
        .into_iter()
        .flat_map(|units| Stop::ALL.map(|stop| (units, stop)))
    {
        let rig = with_stored_segment(victim);
        let (file, ..) = rig.place(victim);
        let (sim, store) = stop.apply(rig);
        let before = sim.peek(&file, 0, units * UNIT_U64).unwrap();
        sim.poke(&file, 0, &vec![0; before.len()]).unwrap();
        let rig = Rig::open(sim, store).unwrap();
        assert_eq!(
            rig.get(Name::new(666, 100)),
            Found::Missing,
            "{units} {stop:?}"
        );
        if units == 1 || matches!(stop, Stop::Clean | Stop::Kill) {
            assert_eq!(rig.get(victim), Found::Exact, "{units} {stop:?}");
            continue;
        }
        // Nothing confirms a salt, so the segment is reported and stays as it is.
        assert_eq!(rig.get(victim), Found::Missing);
        assert_ne!(rig.volume().doubt(), 0);
        rig.maintenance();
        rig.sim.poke(&file, 0, &before).unwrap();
        assert_eq!(rig.lose_index().get(victim), Found::Exact);
    }
}

#[test]
fn an_index_that_has_to_be_rebuilt_still_gives_its_salts() {
    let (rig, live, _) = filled();
    let (file, ..) = rig.place(live[0]);
    let (last, ..) = rig.place(live[live.len() - 1]);
    let (sim, store) = Stop::Clean.apply(rig);
    sim.poke(&file, 0, &[0; 2 * UNIT]).unwrap();
    sim.remove(&last).unwrap();
    let rig = Rig::open(sim, store).unwrap();
    assert_all(&rig, &live[..live.len() - 1], &Found::Exact, "");
}

#[test]
fn a_lost_identity_is_rebuilt_and_the_damaged_file_kept() {
    for (harm, stop) in Harm::ALL
        .into_iter()
        .flat_map(|harm| Stop::ALL.map(|stop| (harm, stop)))
    {
        let case = format!("{harm:?} after {stop:?}");
        let (rig, live, _) = filled();
        let id = rig.disk;
        let (sim, store) = stop.apply(rig);
        match harm {
            // The file that replaces it is in another sector.
            Harm::Unreadable => sim.inject(Fault::new(FaultOn::Read).named("identity")),
            _ => drop(harm.apply(&sim, "identity", 0)),
        }
        if stop == Stop::IndexLost {
            let disk: Arc<dyn Disk> = Arc::new(sim.clone());
            assert!(
                restore_identity(&disk, CLUSTER, NODE, &[id]).unwrap(),
                "{case}"
            );
        }
        let rig = Rig::open(sim, store).unwrap().crash(1, 0);
        assert_eq!(rig.disk, id, "{case}");
        assert_all(&rig, &live, &Found::Exact, &case);
        let is_kept = rig
            .sim
            .list("")
            .unwrap()
            .contains(&"identity.damaged".to_owned());
        assert_eq!(is_kept, !matches!(harm, Harm::Removed), "{case}");
    }
}

#[test]
fn an_identity_is_not_guessed() {
    let (rig, ..) = filled();
    let other = Rig::open(disk_of_another_id(), MemoryStore::new()).unwrap();
    other.put(Name::new(1, SMALL)).unwrap();
    assert_ne!(other.disk, rig.disk);
    let (id, other_id) = (rig.disk, other.disk);
    let (sim, store) = Stop::Clean.apply(rig);
    let (other_sim, other_store) = Stop::Clean.apply(other);
    sim.remove("identity").unwrap();
    let refusal = |store: &MemoryStore| match Rig::open(sim.clone(), store.clone()) {
        Err(OpenError::Damaged(why)) => why,
        _ => panic!("it is not refused"),
    };
    assert!(refusal(&MemoryStore::new()).contains(&id.to_string()));
    assert!(refusal(&other_store).contains(&other_id.to_string()));
    let disk: Arc<dyn Disk> = Arc::new(sim.clone());
    assert!(!restore_identity(&disk, CLUSTER, NODE, &[other_id]).unwrap());
    let file = &segment_files(&other_sim)[0];
    let header = other_sim.peek(file, 0, UNIT_U64).unwrap();
    sim.poke(file, 0, &header).unwrap();
    assert!(refusal(&store).contains(file));
    assert!(!sim.list("").unwrap().contains(&"identity".to_owned()));

    // An empty folder may be a mount point, so the index does not make it the old disk.
    let empty = Rig::open(disk_of_another_id(), store).unwrap();
    assert_ne!(empty.disk, id);
}

/// An empty disk that gets another id than that of [`Rig::new`], whose entropy follows from the number of operations.
fn disk_of_another_id() -> SimDisk {
    let sim = SimDisk::new(2);
    sim.open("Thumbs.db", OpenMode::CreateNew, Access::Buffered)
        .unwrap();
    sim
}

#[test]
fn a_disk_without_segments_keeps_its_id_beside_foreign_files() {
    let rig = Rig::new(1);
    let id = rig.disk;
    let (sim, store) = Stop::Clean.apply(rig);
    sim.open("segments/.DS_Store", OpenMode::CreateNew, Access::Buffered)
        .unwrap();
    sim.remove("identity").unwrap();
    assert_eq!(Rig::open(sim, store).unwrap().disk, id);
}

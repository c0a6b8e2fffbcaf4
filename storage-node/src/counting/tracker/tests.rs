//! Drives the steps with the real files on a simulated disk, and with a row that accepts what `apply` accepts.

use std::collections::BTreeMap;

use cairn_model::DiskId;
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Access, Disk as _, OpenMode};

use super::*;
use crate::volume::counter;

const ID: DiskId = DiskId([3; 16]);

type Files = BTreeMap<String, Vec<u8>>;

struct Store {
    disk: SimDisk,
    row: DiskCounter,
    tracker: Tracker,
    entropy: SimEntropy,
    /// Proposals that may still be committed.
    delayed: Vec<DiskCounter>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Fits,
    Stale,
    Ahead,
}

impl Store {
    fn new(seed: u64) -> Self {
        Self {
            disk: SimDisk::new(seed),
            row: DiskCounter::unused(ID.0.to_vec().into(), 1),
            tracker: Tracker::new(RecordedCounter::default(), 0),
            entropy: SimEntropy::new(seed),
            delayed: Vec::new(),
        }
    }

    fn open(&mut self) {
        self.disk.sync_dir("").unwrap();
        self.tracker = Tracker::new(RecordedCounter::read(&self.disk, ID).unwrap(), 0);
    }

    fn commit(&mut self, next: DiskCounter) {
        if (next.generation, next.count) == (self.row.generation, self.row.count + 1) {
            self.row = next;
        }
    }

    fn save(&mut self, counter: Counter) {
        if counter::write(&self.disk, ID, counter).is_ok() {
            self.tracker.note_saved(counter);
        }
    }

    fn settle(&mut self) -> Verdict {
        let mut verdict = Verdict::Fits;
        for _ in 0..crate::counting::ROUNDS_MAX {
            match self.tracker.next(&self.row, &self.entropy) {
                Step::Rest => return verdict,
                Step::Ahead(_) => return Verdict::Ahead,
                Step::Save(counter) => self.save(counter),
                Step::Advance(next) => self.commit(next),
                Step::AdvanceStale(next) => {
                    verdict = Verdict::Stale;
                    self.commit(next);
                }
            }
        }
        panic!("the steps do not end");
    }

    fn start(&mut self) -> Verdict {
        self.open();
        self.settle()
    }

    fn write(&mut self) {
        self.tracker.note_write();
        assert_eq!(self.settle(), Verdict::Fits);
    }

    fn files(&self) -> Files {
        let read = |name: String| {
            let file = self.disk.open(&name, OpenMode::Existing, Access::Buffered);
            let file = file.unwrap();
            let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
            file.read_at(&mut bytes, 0).unwrap();
            (name, bytes)
        };
        self.disk.list("").unwrap().into_iter().map(read).collect()
    }

    fn unpack(&self, files: &Files) {
        for (name, bytes) in files {
            let _ = self.disk.remove(name);
            let file = self.disk.open(name, OpenMode::CreateNew, Access::Buffered);
            file.unwrap().write_at(bytes, 0).unwrap();
        }
    }

    fn replace(&mut self, files: &Files) {
        self.disk = SimDisk::new(0);
        self.unpack(files);
    }
}

fn started() -> Store {
    let mut store = Store::new(1);
    assert_eq!(store.start(), Verdict::Fits);
    store.write();
    store
}

#[test]
#[ignore = "full check: slow"]
fn no_crash_and_no_lost_or_late_proposal_looks_like_a_rollback() {
    for seed in 0..300 {
        let (mut store, dice) = (Store::new(seed), SimEntropy::new(!seed));
        let roll = |sides: u64| dice.next_u64() % sides;
        for _ in 0..200 {
            if roll(2) == 0 {
                store.tracker.note_write();
            }
            let is_cut = roll(4) == 0;
            if is_cut {
                store.disk.crash_at(store.disk.operations() + roll(12));
            }
            match store.tracker.next(&store.row, &store.entropy) {
                Step::Rest => {}
                Step::Save(counter) => store.save(counter),
                Step::Advance(next) if roll(3) == 0 => store.delayed.push(next),
                Step::Advance(next) => store.commit(next),
                alarm => panic!("seed {seed}: {alarm:?}"),
            }
            if is_cut {
                store.disk = match roll(2) {
                    0 => store.disk.after_crash(roll(1_000)),
                    _ => store.disk.after_kill(),
                };
                store.open();
                assert!(!store.tracker.recorded.is_mixed, "seed {seed}");
            }
            if let Some(late) = store.delayed.pop_if(|_| roll(3) == 0) {
                store.commit(late);
            }
            if roll(60) == 0 {
                store.row = DiskCounter::unused(store.row.disk.clone(), store.row.generation + 1);
            }
        }
        assert_eq!(store.settle(), Verdict::Fits, "seed {seed}");
    }
}

#[test]
fn an_idle_disk_rests_and_a_consistent_copy_starts() {
    let mut store = started();
    let (files, row) = (store.files(), store.row.clone());
    assert_eq!(store.settle(), Verdict::Fits);
    assert_eq!((store.files(), &store.row), (files.clone(), &row));
    store.start();
    store.write();
    store.replace(&files);
    store.row = row;
    assert_eq!(store.start(), Verdict::Fits);
}

#[test]
fn one_start_leaves_a_copy_of_the_disk_behind() {
    let mut store = started();
    let older = store.files();
    store.start();
    let newer = store.files();
    // The second is a copy from before the counters, and the last undoes the mistake.
    for files in [older, Files::new(), newer] {
        let doubt = store.row.doubt;
        store.replace(&files);
        assert_eq!(store.start(), Verdict::Stale);
        assert_ne!(store.tracker.doubt(), doubt);
        let doubt = store.tracker.doubt();
        assert_eq!(store.start(), Verdict::Fits);
        assert_eq!(store.tracker.doubt(), doubt, "the check outlives a restart");
    }
}

#[test]
fn one_write_leaves_a_copy_of_the_metadata_behind() {
    let mut store = started();
    let older = store.row.clone();
    store.write();
    let newer = std::mem::replace(&mut store.row, older);
    store.open();
    assert!(!store.tracker.allows_deletion());
    assert_eq!(store.settle(), Verdict::Ahead);
    assert!(!store.tracker.allows_deletion());
    store.row = newer;
    assert_eq!(store.start(), Verdict::Fits);
    assert!(store.tracker.allows_deletion());
}

#[test]
fn the_metadata_of_a_copy_that_has_caught_up_does_not_fit() {
    for writes in 0..4 {
        let mut original = started();
        let mut copy = Store::new(2);
        copy.replace(&original.files());
        copy.row = original.row.clone();
        original.start();
        original.write();
        copy.start();
        (0..writes).for_each(|_| copy.write());
        original.row = copy.row;
        assert_eq!(original.start(), Verdict::Ahead, "{writes}");
    }
}

#[test]
fn only_an_older_copy_over_newer_files_is_a_mixture() {
    let mut store = started();
    let older = store.files();
    store.write();
    let newer = store.files();
    store.unpack(&older);
    store.open();
    assert!(store.tracker.recorded.is_mixed);
    store.unpack(&newer);
    assert_eq!(store.start(), Verdict::Fits);
    store.unpack(&older);
    assert_eq!(store.start(), Verdict::Stale);
    assert_eq!(store.files().len(), 2);
    assert_eq!(store.start(), Verdict::Fits);
}

#[test]
fn each_file_replaces_the_other() {
    let mut store = started();
    for lost in 0..3 {
        match store.files().keys().nth(lost) {
            Some(name) => store.disk.remove(name).unwrap(),
            None => store.disk.flip("counter", 20, 0).unwrap(),
        }
        assert_eq!(store.start(), Verdict::Fits);
        assert_eq!(store.files().len(), 2);
    }
    let of_another_disk = RecordedCounter::read(&store.disk, DiskId([4; 16]));
    assert_eq!(of_another_disk.unwrap(), RecordedCounter::default());
}

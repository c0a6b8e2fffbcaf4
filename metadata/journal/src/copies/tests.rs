use cairn_world::sim::{Fault, FaultOn, SimDisk, SimEntropy};

use super::*;
use crate::{Driver, Journal, LogEntry, LogPosition};

fn settings() -> JournalSettings {
    JournalSettings {
        segment_len: 64 << 10,
        entry_len_max: 8_000,
        driver: Driver::Inline,
        ..JournalSettings::new([7; 16], 3)
    }
}

/// Appends entries, and returns the index at which the log ends.
fn append(disk: &Arc<dyn Disk>, indexes: std::ops::Range<u64>) -> Option<u64> {
    let journal = Journal::open(Arc::clone(disk), settings(), &SimEntropy::new(9)).unwrap();
    for index in indexes {
        let position = LogPosition {
            term: 1,
            leader: 3,
            index,
        };
        let payload = Bytes::from_static(b"entry");
        let entry = LogEntry { position, payload };
        journal.append(vec![entry], Box::new(drop)).unwrap();
    }
    let last = journal.state().last;
    journal.close().unwrap();
    last.map(|last| last.index)
}

#[test]
fn without_its_later_segments_an_unpacked_journal_is_the_older_copy() {
    let sim = SimDisk::new(1);
    let disk: Arc<dyn Disk> = Arc::new(sim.clone());
    append(&disk, 0..20);
    let read = |name: String| {
        let name = format!("journal/{name}");
        let file = sim.open(&name, OpenMode::Existing, Access::Buffered);
        let bytes = sim.peek(&name, 0, file.unwrap().len().unwrap()).unwrap();
        (name, bytes)
    };
    let older: Vec<_> = sim.list("journal").unwrap().into_iter().map(read).collect();
    append(&disk, 20..150);
    remove_later_segments(&disk, &settings()).unwrap();
    assert_eq!(append(&disk, 0..0), Some(149));

    for (name, bytes) in older.iter().filter(|(_, bytes)| !bytes.is_empty()) {
        sim.poke(name, 0, bytes).unwrap();
    }
    assert!(Journal::open(Arc::clone(&disk), settings(), &SimEntropy::new(9)).is_err());
    remove_later_segments(&disk, &settings()).unwrap();
    assert_eq!(append(&disk, 0..0), Some(19));
}

#[test]
fn a_copy_whose_repair_could_not_be_synced_does_not_look_repaired() {
    let good = SimDisk::new(1);
    append(&(Arc::new(good.clone()) as Arc<dyn Disk>), 0..5);
    let (bad, name) = (good.after_kill(), "journal/segment-000001");
    bad.poke(name, 2 * BLOCK as u64, &[0; SECTOR]).unwrap();
    bad.inject(Fault::new(FaultOn::Sync).named(name));
    let disks = [good, bad.clone()].map(|disk| Arc::new(disk) as Arc<dyn Disk>);
    mend(&disks, &settings()).unwrap();
    let opened = Journal::open(Arc::new(bad.after_kill()), settings(), &SimEntropy::new(9));
    assert!(matches!(opened, Err(JournalError::Damaged { .. })));
    mend(&disks, &settings()).unwrap();
    let after_crash: Arc<dyn Disk> = Arc::new(bad.after_crash(1));
    assert_eq!(append(&after_crash, 0..0), Some(4));
}

use std::sync::Arc;

use super::*;
use crate::{Driver, JournalSettings, LogEntry, LogPosition};
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Access, Disk, OpenMode};

const SECRET: &[u8] = b"a secret in an entry";

fn open(disk: &SimDisk) -> Journal {
    let settings = JournalSettings {
        segment_len: 64 << 10,
        entry_len_max: 8_000,
        driver: Driver::Inline,
        ..JournalSettings::new([7; 16], 3)
    };
    Journal::open(Arc::new(disk.clone()), settings, &SimEntropy::new(9)).unwrap()
}

fn at(index: u64) -> LogPosition {
    LogPosition {
        term: 1,
        leader: 3,
        index,
    }
}

fn append(journal: &Journal, indexes: std::ops::Range<u64>, payload: &[u8]) {
    for index in indexes {
        let entry = LogEntry {
            position: at(index),
            payload: bytes::Bytes::copy_from_slice(payload),
        };
        journal.append(vec![entry], Box::new(drop)).unwrap();
    }
}

/// How many files of the journal contain the secret.
fn files_with_secret(disk: &SimDisk) -> usize {
    let names = disk.list("journal").unwrap();
    let contains = |name: &String| {
        let path = format!("journal/{name}");
        let file = disk
            .open(&path, OpenMode::Existing, Access::Buffered)
            .unwrap();
        let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
        file.read_at(&mut bytes, 0).unwrap();
        bytes.windows(SECRET.len()).any(|part| part == SECRET)
    };
    names.iter().filter(|name| contains(name)).count()
}

#[test]
fn purged_entries_leave_no_trace_after_a_renewal() {
    let disk = SimDisk::new(1);
    let journal = open(&disk);
    // Several segments contain the secret, and some of them are used again.
    append(&journal, 0..60, SECRET);
    journal.purge(at(40), Box::new(drop)).unwrap();
    append(&journal, 60..80, SECRET);
    assert!(files_with_secret(&disk) > 1);

    assert_eq!(journal.renew().unwrap(), Some(79));
    assert!(!journal.is_renewed());
    append(&journal, 80..90, b"harmless");
    journal.purge(at(78), Box::new(drop)).unwrap();
    assert!(!journal.is_renewed(), "entry 79 is still needed");
    assert!(files_with_secret(&disk) > 0);
    journal.purge(at(79), Box::new(drop)).unwrap();
    assert!(journal.is_renewed());
    assert_eq!(files_with_secret(&disk), 0);

    append(&journal, 90..200, b"harmless");
    let entries = journal.entries(80..200, usize::MAX).unwrap();
    assert_eq!(entries.len(), 120);
    journal.close().unwrap();
    let journal = open(&disk);
    let state = journal.state();
    assert_eq!((state.first_index, state.entries), (Some(80), 120));
    assert_eq!(journal.entries(80..200, usize::MAX).unwrap(), entries);
}

#[test]
fn a_crash_during_a_renewal_loses_nothing() {
    let script = |disk: &SimDisk| {
        let journal = open(disk);
        append(&journal, 0..60, SECRET);
        let before = disk.operations();
        journal.renew().unwrap();
        append(&journal, 60..62, b"harmless");
        journal.purge(at(59), Box::new(drop)).unwrap();
        (before, disk.operations())
    };
    let (from, to) = script(&SimDisk::new(2));
    for operation in from + 1..=to {
        let disk = SimDisk::new(2);
        disk.crash_at(operation);
        let crashed = std::panic::AssertUnwindSafe(|| script(&disk));
        let _ = std::panic::catch_unwind(crashed);
        let journal = open(&disk.after_crash(operation));
        let state = journal.state();
        let last = state.last.map(|last| last.index);
        assert!(last >= Some(59), "operation {operation}: {state:?}");
    }
}

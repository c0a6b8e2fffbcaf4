use std::ops::Bound;

use cairn_store::{Batch, MemoryStore, OrderedStore, Row, memory};
use cairn_world::Disk;
use cairn_world::sim::SimDisk;

use super::*;
use crate::shelf::tests::{meta, shelf, store};

/// Changes one row, and builds a checkpoint.
fn build(shelf: &Shelf, store: &MemoryStore, index: u8) -> Result<SnapshotHandle, SnapshotError> {
    let mut batch = Batch::default();
    batch.put([2], vec![index]);
    store.commit(&batch)?;
    shelf.build_checkpoint(
        &meta(index.into()),
        CheckpointOrigin::default(),
        &store.export()?,
    )
}

fn rows(store: &MemoryStore) -> Vec<Row> {
    store
        .view()
        .scan(Bound::Unbounded, Bound::Unbounded)
        .map(Result::unwrap)
        .collect()
}

fn imported(snapshot: &SnapshotHandle) -> Vec<Row> {
    let store = MemoryStore::new();
    memory::import(&store, snapshot.image().unwrap()).unwrap();
    rows(&store)
}

/// Sends a checkpoint in pieces of an odd length. Stops at the offset `end`, and returns the number of bytes sent.
fn send(snapshot: &SnapshotHandle, to: &Shelf, end: u64) -> Result<u64, SnapshotError> {
    let mut incoming = to.receive()?;
    let mut sent = 0;
    while incoming.len() < end {
        let mut piece = snapshot.read(incoming.len())?;
        piece.truncate(if sent < 40 { 7 } else { 9_999 });
        incoming.write(&piece)?;
        sent += piece.len() as u64;
    }
    incoming.finish().map(|_| sent)
}

fn flip_first_table(disk: &SimDisk, shelf: &Shelf) -> TableSum {
    let sum = shelf.tables().pop_first().unwrap();
    disk.flip(&shelf.tables.path(sum), 3, 1).unwrap();
    sum
}

#[test]
fn only_the_tables_that_the_receiver_lacks_are_sent() {
    let store = store(2_000);
    let here = shelf(&SimDisk::new(1));
    let there = shelf(&SimDisk::new(2));
    let first = build(&here, &store, 1).unwrap();
    assert_eq!(send(&first, &there, first.len()).unwrap(), first.len());
    let second = build(&here, &store, 2).unwrap();
    assert!(send(&second, &there, second.len()).unwrap() < second.len() / 5);
    assert_eq!(imported(&there.newest().unwrap()), rows(&store));
}

#[test]
fn a_transfer_continues_after_a_restart_with_a_newer_checkpoint() {
    let store = store(2_000);
    let here = shelf(&SimDisk::new(1));
    let disk = SimDisk::new(2);
    let first = build(&here, &store, 1).unwrap();
    let there = shelf(&disk);
    send(&first, &there, first.len() * 3 / 4).unwrap_err();
    there.prune(2).unwrap();
    let there = shelf(&disk.after_kill());
    there.prune(2).unwrap();
    assert!(there.newest().is_none());
    let second = build(&here, &store, 2).unwrap();
    assert!(send(&second, &there, second.len()).unwrap() < second.len() / 2);
    assert_eq!(imported(&there.newest().unwrap()), rows(&store));
}

#[test]
fn a_table_stays_exactly_as_long_as_a_checkpoint_needs_it() {
    let store = store(300);
    let disk = SimDisk::new(1);
    let shelf = shelf(&disk);
    let first = build(&shelf, &store, 1).unwrap();
    let files = disk.list("snapshots").unwrap().len();
    let second = build(&shelf, &store, 2).unwrap();
    shelf.prune(1).unwrap();
    first.verify().unwrap();
    drop(first);
    shelf.prune(1).unwrap();
    second.verify().unwrap();
    assert_eq!(disk.list("snapshots").unwrap().len(), files);
}

#[test]
fn a_damaged_table_is_not_sent_and_the_next_checkpoint_replaces_it() {
    let store = store(300);
    let disk = SimDisk::new(1);
    let here = shelf(&disk);
    let first = build(&here, &store, 1).unwrap();
    flip_first_table(&disk, &here);
    send(&first, &shelf(&SimDisk::new(2)), first.len()).unwrap_err();
    assert!(first.is_damaged());
    build(&here, &store, 1).unwrap().verify().unwrap();
    assert!(!first.is_damaged());
}

#[test]
fn a_damaged_table_of_the_receiver_is_sent_again() {
    let store = store(300);
    let first = build(&shelf(&SimDisk::new(1)), &store, 1).unwrap();
    let disk = SimDisk::new(2);
    send(&first, &shelf(&disk), first.len()).unwrap();
    let there = shelf(&disk);
    flip_first_table(&disk, &there);
    send(&first, &there, first.len()).unwrap_err();
    assert!(send(&first, &there, first.len()).unwrap() < first.len());
    assert_eq!(imported(&there.newest().unwrap()), rows(&store));
}

#[test]
fn a_scrub_replaces_a_damaged_table_with_that_of_the_store() {
    let store = store(300);
    let disk = SimDisk::new(1);
    let shelf = shelf(&disk);
    let first = build(&shelf, &store, 1).unwrap();
    let sum = flip_first_table(&disk, &shelf);
    shelf.scrub(sum, None).unwrap_err();
    assert!(first.is_damaged());
    let tables = store.export().unwrap().tables;
    let stored = tables.iter().find(|table| table.sum() == sum).unwrap();
    shelf.scrub(sum, Some(stored.as_ref())).unwrap();
    assert!(!first.is_damaged());
    first.verify().unwrap();
}

#[test]
fn every_flipped_byte_of_a_manifest_is_noticed() {
    let first = build(&shelf(&SimDisk::new(1)), &store(100), 1).unwrap();
    let whole = first.manifest().unwrap().as_bytes();
    for at in 0..whole.len() {
        let mut bytes = whole.to_vec();
        bytes[at] ^= 1;
        CheckpointManifest::decode(bytes).unwrap_err();
        CheckpointManifest::decode(whole[..at].to_vec()).unwrap_err();
    }
}

#[test]
fn a_crash_at_any_operation_leaves_only_complete_checkpoints() {
    let script = |disk: &SimDisk, published: &mut u8| -> Result<(), SnapshotError> {
        let store = store(100);
        let shelf = Shelf::open(Arc::new(disk.clone()), "snapshots", [4; 16])?;
        for index in 1..=4 {
            if index == 3 {
                shelf.adopt(&build(&self::shelf(&SimDisk::new(1)), &store, index)?)?;
            } else {
                build(&shelf, &store, index)?;
            }
            *published = index;
            shelf.prune(2)?;
        }
        Ok(())
    };
    let whole = SimDisk::new(9);
    script(&whole, &mut 0).unwrap();
    for operation in 1..=whole.operations() {
        let disk = SimDisk::new(9);
        disk.crash_at(operation);
        let mut published = 0;
        let _ = script(&disk, &mut published);
        for survivor in 0..3 {
            let snapshots = shelf(&disk.after_crash(survivor * 1_000 + operation)).snapshots();
            snapshots
                .iter()
                .for_each(|snapshot| snapshot.verify().unwrap());
            let newest = snapshots
                .first()
                .map_or(0, |one| one.meta().position.unwrap().index);
            assert!(newest >= published.into(), "operation {operation}");
        }
    }
}

#[test]
fn the_next_checkpoint_replaces_all_tables_that_were_removed() {
    let store = store(300);
    let disk = SimDisk::new(1);
    let shelf = shelf(&disk);
    build(&shelf, &store, 1).unwrap();
    for sum in shelf.tables() {
        disk.remove(&shelf.tables.path(sum)).unwrap();
    }
    build(&shelf, &store, 2).unwrap().verify().unwrap();
}

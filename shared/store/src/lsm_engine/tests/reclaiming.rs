//! Rows that were replaced or removed give their space back.

use std::collections::BTreeSet;

use super::apart::apart;
use super::*;
use crate::TableSum;
use crate::lsm_engine::reclaiming::TreeReclaimer;

const ROWS: u32 = 4_000;

pub(super) fn key(kind: u8, number: u32) -> Vec<u8> {
    [&[kind][..], &number.to_be_bytes()].concat()
}

/// A value of 1 KiB that cannot be compressed.
pub(super) fn value(number: u32) -> Vec<u8> {
    (0..64)
        .flat_map(|part| TableSum::of(&key(part, number)).0.to_le_bytes())
        .collect()
}

/// An engine without threads.
fn engine(dir: &Path) -> Engine {
    let settings = LsmSettings {
        write_buffer_bytes: 1 << 20,
        ..apart(b'a')
    };
    Engine::open(dir, &settings).unwrap()
}

fn change(engine: &Engine, numbers: impl Iterator<Item = u32>, edit: impl Fn(&mut Batch, u32)) {
    let settle = || {
        engine.save().unwrap();
        engine
            .trees
            .all()
            .for_each(|tree| engine.merge(tree).unwrap());
        engine.save().unwrap();
    };
    for number in numbers {
        let mut batch = Batch::default();
        edit(&mut batch, number);
        if engine.commit(&batch).unwrap() {
            settle();
        }
    }
    settle();
}

fn put(engine: &Engine, kind: u8, numbers: impl Iterator<Item = u32>) {
    change(engine, numbers, |batch, number| {
        batch.put(key(kind, number), value(number))
    });
}

fn delete(engine: &Engine, kind: u8, numbers: impl Iterator<Item = u32>) {
    change(engine, numbers, |batch, number| {
        batch.delete(key(kind, number))
    });
}

fn reclaim(engine: &Engine) {
    for tree in engine.trees.all() {
        let mut reclaimer = TreeReclaimer::default();
        (0..3).for_each(|_| reclaimer.round(engine, tree).unwrap());
    }
    engine.save().unwrap();
}

/// The bytes below a directory. The links of a checkpoint count a second time.
fn used(dir: &Path) -> u64 {
    let len = |path: std::path::PathBuf| {
        if path.is_dir() {
            used(&path)
        } else {
            path.metadata().unwrap().len()
        }
    };
    files::list(dir).unwrap().into_iter().map(len).sum()
}

fn blob_files(engine: &Engine) -> BTreeSet<u64> {
    let usage = engine.trees.of(b"a").blob_usage();
    usage.iter().map(|usage| usage.file.id()).collect()
}

/// Opens the store again, and compares all rows.
fn check(engine: Engine, kind: u8, numbers: impl Iterator<Item = u32>) {
    let home = engine.home.clone();
    drop(engine);
    let store = LsmStore::open(home, apart(b'a')).unwrap();
    let expected: Vec<Row> = numbers
        .map(|number| copied(&key(kind, number), &value(number)))
        .collect();
    assert!(rows(&*store.view()) == expected);
    assert!(rows(&*store.saved_view().unwrap()) == expected);
}

#[test]
#[ignore = "full check: slow"]
fn deleted_rows_give_their_space_back() {
    for (kind, every) in [(b'a', 1), (b'a', 2), (b'a', 4), (b'b', 1), (b'b', 2)] {
        let dir = tempfile::tempdir().unwrap();
        let engine = engine(dir.path());
        put(&engine, kind, 0..ROWS);
        let full = used(dir.path());
        delete(
            &engine,
            kind,
            (0..ROWS).filter(|number| number % every == 0),
        );
        reclaim(&engine);
        let left = used(dir.path());
        let deleted = full / u64::from(every);
        assert!(
            left < full - deleted * 9 / 10,
            "{kind}, every {every}: {left} of {full}"
        );
        check(engine, kind, (0..ROWS).filter(|number| number % every != 0));
    }
}

#[test]
#[ignore = "full check: slow"]
fn a_large_tree_gives_its_space_back_in_small_merges() {
    let dir = tempfile::tempdir().unwrap();
    // Buffers and tables have a 256th of their real size.
    let settings = LsmSettings {
        write_buffer_bytes: 128 << 10,
        ..apart(b'a')
    };
    let mut engine = Engine::open(dir.path(), &settings).unwrap();
    engine.sizes.table_min = 32 << 10;
    engine.sizes.whole_max = 0;
    let scattered = || (0..3 * ROWS).map(|number| number * 7_919 % (3 * ROWS));
    put(&engine, b'b', scattered());
    let full = used(dir.path());
    delete(&engine, b'b', scattered().filter(|number| number % 10 != 0));
    reclaim(&engine);
    let left = used(dir.path());
    assert!(left < full / 4, "{left} of {full}");
    check(engine, b'b', (0..3 * ROWS).step_by(10));
}

#[test]
fn an_overwritten_value_does_not_make_merges_copy_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    put(&engine, b'a', 0..ROWS);
    let before = blob_files(&engine);
    assert!(before.len() > 4);
    for number in 0..20 {
        put(&engine, b'a', [number, ROWS - 1 - number].into_iter());
    }
    reclaim(&engine);
    assert!(blob_files(&engine).is_superset(&before));
    assert!(engine.trees.of(b"a").tables_len() < 200 << 10);
    check(engine, b'a', 0..ROWS);
}

#[test]
fn a_trickle_of_values_leaves_few_files() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    (0..70).for_each(|number| put(&engine, b'a', number..=number));
    assert!(engine.trees.of(b"a").lsm.table_count() <= 5);
    reclaim(&engine);
    assert_eq!(blob_files(&engine).len(), 1);
    check(engine, b'a', 0..70);
}

#[test]
fn a_move_brings_back_no_value_that_was_changed_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    change(&engine, 0..3, |batch, number| {
        batch.put(key(b'a', number), value(2))
    });
    let tree = engine.trees.of(b"a");
    let file = tree.blob_usage().remove(0).file;
    let read: Vec<_> = blobs::scan(&file).unwrap().map(Result::unwrap).collect();
    delete(&engine, b'a', 0..1);
    put(&engine, b'a', 1..2);
    engine.commit_again(tree, &read).unwrap();
    assert!(read.iter().all(|blob| !tree.points_to(blob).unwrap()));
    engine.save().unwrap();
    check(engine, b'a', 1..3);
}

#[test]
fn blob_files_dropped_after_the_last_checkpoint_are_still_there() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path());
    put(&engine, b'a', 0..100);
    let tree = engine.trees.of(b"a");
    let before = blob_files(&engine);
    engine
        .move_values(tree, &tree.blob_usage()[0].file)
        .unwrap();
    tree.lsm.flush_active_memtable(0).unwrap();
    engine.merge_all(tree).unwrap();
    engine.live_blob_files(tree).unwrap();
    assert!(blob_files(&engine).is_disjoint(&before));
    check(engine, b'a', 0..100);
}

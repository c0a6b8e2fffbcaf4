//! The state after a crash. The tests copy the files at some moment and open the copy.

use super::*;
use std::fs;

/// The files of a store as they would be after a crash now.
fn crash(lsm: &Lsm) -> tempfile::TempDir {
    let left = tempfile::tempdir().unwrap();
    // A crash stops everything at one moment. No checkpoint may therefore be made during the copy.
    let _still = lsm.store.as_ref().unwrap().0.engine.hold_flushes();
    copy(lsm.dir.path(), left.path());
    left
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else if let Err(error) = fs::copy(entry.path(), target) {
            // A merge has removed a file that no version of the tree needs any more.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{error}");
        }
    }
}

fn put(lsm: &Lsm, key: &str, value: Vec<u8>) {
    let mut batch = Batch::default();
    batch.put(key, value);
    lsm.store().commit(&batch).unwrap();
}

/// Waits until a full buffer of the tree at `place` was flushed.
fn flushed(lsm: &Lsm, place: usize, more_than: usize) {
    let trees = &lsm.store.as_ref().unwrap().0.engine.trees;
    let tree = trees.all().nth(place).unwrap();
    // Five minutes, which only a hang needs.
    for _ in 0..300_000 {
        if tree.lsm.table_count() > more_than && tree.lsm.sealed_memtable_count() == 0 {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    panic!("nothing was flushed");
}

#[test]
fn a_tree_flushed_after_the_last_checkpoint_goes_back_with_the_others() {
    let lsm = Lsm::with(LsmSettings {
        apart: Some(b'a'),
        ..SETTINGS
    });
    put(&lsm, "apart 1", vec![1; 100]);
    put(&lsm, "row 1", vec![1; 100]);
    lsm.store().persist().unwrap();
    let before = rows(&*lsm.store().view());
    let mut batch = Batch::default();
    batch.delete("apart 1");
    batch.put("apart 2", vec![2; 80 << 10]);
    batch.put("row 2", vec![2; 100]);
    lsm.store().commit(&batch).unwrap();
    flushed(&lsm, 1, 1);

    let left = crash(&lsm);
    let store = LsmStore::open(left.path(), lsm.settings).unwrap();
    let (found, after) = (rows(&*store.view()), rows(&*lsm.store().view()));
    // On a very slow machine a checkpoint can have been made in between.
    assert!(found == before || found == after, "{found:?}");
    // The lost rows must not reappear when their sequence numbers are used again.
    for _ in 0..20 {
        let mut batch = Batch::default();
        batch.delete("none");
        store.commit(&batch).unwrap();
    }
    assert_eq!(rows(&*store.view()), found);
}

#[test]
fn tables_merged_after_the_last_checkpoint_are_still_there() {
    let lsm = Lsm::new();
    for part in 0..3_u8 {
        put(&lsm, &format!("row {part}"), vec![part; 100]);
        put(&lsm, "every", vec![part; 100]);
        lsm.store().persist().unwrap();
    }
    let before = rows(&*lsm.store().view());
    let engine = &lsm.store.as_ref().unwrap().0.engine;
    let tree = engine.trees.all().next().unwrap();
    let tables = || fs::read_dir(lsm.dir.path().join("rows/tables")).unwrap();
    let names =
        |dir: fs::ReadDir| -> Vec<_> { dir.map(|file| file.unwrap().file_name()).collect() };
    let old = names(tables());
    tree.lsm.major_compact(64 << 20, u64::MAX).unwrap();
    engine.merge(tree).unwrap();
    assert!(names(tables()).iter().all(|name| !old.contains(name)));

    let left = crash(&lsm);
    let store = LsmStore::open(left.path(), SETTINGS).unwrap();
    assert_eq!(rows(&*store.view()), before);
}

#[test]
fn files_without_a_checkpoint_are_deleted() {
    let lsm = Lsm::new();
    for part in 0..40_u8 {
        put(&lsm, "every", vec![part; 1_000]);
        lsm.store().persist().unwrap();
    }
    // Merges can lag behind on a slow machine.
    let engine = &lsm.store.as_ref().unwrap().0.engine;
    engine.merge(engine.trees.all().next().unwrap()).unwrap();
    put(&lsm, "every", vec![40; 1_000]);
    lsm.store().persist().unwrap();
    let kept = fs::read_dir(lsm.dir.path().join("kept/rows")).unwrap();
    assert!(kept.count() < 20);
}

#[test]
fn a_damaged_checkpoint_and_files_of_others_are_refused() {
    let lsm = Lsm::new();
    put(&lsm, "row", vec![1; 100]);
    lsm.store().persist().unwrap();
    let left = crash(&lsm);
    let checkpoint = left.path().join("checkpoint");
    let whole = fs::read(&checkpoint).unwrap();
    for place in [0, whole.len() / 2, whole.len() - 1] {
        let mut damaged = whole.clone();
        damaged[place] ^= 1;
        fs::write(&checkpoint, damaged).unwrap();
        let refused = LsmStore::open(left.path(), SETTINGS).unwrap_err();
        assert!(refused.to_string().contains("damaged"), "{refused}");
    }
    fs::write(&checkpoint, &whole[..5]).unwrap();
    LsmStore::open(left.path(), SETTINGS).unwrap_err();
    fs::write(&checkpoint, &whole).unwrap();
    let store = LsmStore::open(left.path(), SETTINGS).unwrap();
    assert_eq!(rows(&*store.view()).len(), 1);

    let other = tempfile::tempdir().unwrap();
    fs::write(other.path().join("0.jnl"), "x").unwrap();
    let refused = LsmStore::open(other.path(), SETTINGS).unwrap_err();
    assert!(refused.to_string().contains("0.jnl"), "{refused}");
}

#[test]
fn a_partly_created_store_is_created_again() {
    let lsm = Lsm::new();
    put(&lsm, "row", vec![1; 100]);
    lsm.store().persist().unwrap();
    let left = crash(&lsm);
    fs::rename(
        left.path().join("checkpoint"),
        left.path().join("checkpoint.new"),
    )
    .unwrap();
    fs::write(left.path().join("rows/current"), "half").unwrap();
    let store = LsmStore::open(left.path(), SETTINGS).unwrap();
    assert!(rows(&*store.view()).is_empty());
}

#[test]
fn after_a_flush_that_failed_nothing_more_is_taken() {
    let lsm = Lsm::new();
    put(&lsm, "row", vec![1; 100]);
    fs::remove_dir_all(lsm.dir.path().join("rows/tables")).unwrap();
    lsm.store().persist().unwrap_err();
    let mut batch = Batch::default();
    batch.put("more", "x");
    let refused = lsm.store().commit(&batch).unwrap_err();
    assert!(!refused.to_string().is_empty());
    lsm.store().persist().unwrap_err();
}

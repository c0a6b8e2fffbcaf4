//! Rows of one kind in a separate tree. The store behaves as with one tree.

use super::*;
use crate::suite::model;

pub(super) const fn apart(kind: u8) -> LsmSettings {
    LsmSettings {
        apart: Some(kind),
        ..SETTINGS
    }
}

check_engine!(|| Lsm::with(apart(b'a')));

#[test]
#[ignore = "full check: slow"]
fn the_first_and_the_last_kind_can_have_a_separate_tree() {
    model::run(|| Lsm::with(apart(0)));
    model::run(|| Lsm::with(apart(u8::MAX)));
}

#[test]
fn a_store_with_a_separate_tree_is_not_opened_without_it() {
    let mut lsm = Lsm::with(apart(b'a'));
    let mut batch = Batch::default();
    batch.put("a row", "x");
    lsm.store().commit(&batch).unwrap();
    lsm.store().persist().unwrap();
    lsm.store = None;
    for settings in [SETTINGS, apart(b'b')] {
        let refused = LsmStore::open(lsm.dir.path(), settings).unwrap_err();
        assert!(refused.to_string().contains("values-61"), "{refused}");
    }
    lsm.store = Some(LsmStore::open(lsm.dir.path(), lsm.settings).unwrap());
    assert_eq!(rows(&*lsm.store().view()).len(), 1);
}

#[test]
fn the_values_of_an_earlier_build_move_into_blob_files() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path();
    let settings = apart(b'a');
    let layout = trees::ValueLayout::InTables;
    let next = lsm_tree::SequenceNumberCounter::default();
    checkpoint::make_dirs(home, &trees::names(&settings, layout)).unwrap();
    let old = trees::Trees::open(home, &settings, layout, &next).unwrap();
    for key in ["a1", "a2", "a3", "b1"] {
        let tree = &old.of(key.as_bytes()).lsm;
        tree.insert(key, key.repeat(500), next.next());
        tree.remove("a2", next.next());
        tree.flush_active_memtable(0).unwrap();
    }
    checkpoint::Checkpoint::save(home, &old, next.get()).unwrap();
    drop(old);
    // An earlier attempt was interrupted.
    std::fs::create_dir(home.join("values-61")).unwrap();
    std::fs::write(home.join("values-61/current"), "half").unwrap();

    let expected = ["a1", "a3", "b1"].map(|key| copied(key.as_bytes(), key.repeat(500).as_bytes()));
    for _ in 0..2 {
        let store = LsmStore::open(home, settings).unwrap();
        assert_eq!(rows(&*store.view()), expected);
        assert_eq!(rows(&*store.saved_view().unwrap()), expected);
        assert_eq!(store.0.engine.trees.of(b"a").lsm.blob_file_count(), 1);
        assert!(!home.join("kind-61").exists() && !home.join("kept/kind-61").exists());
        let descriptors = files::list(Path::new("/proc/self/fd")).unwrap();
        let mut open = descriptors.iter().filter_map(|link| link.read_link().ok());
        assert!(!open.any(|file| file.starts_with(home.join("kind-61"))));
    }
}

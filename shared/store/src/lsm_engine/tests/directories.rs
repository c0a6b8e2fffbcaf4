//! Durable directory names, and inaccessible files.

use super::*;
use crate::lsm_engine::files::tests::SYNCED;

#[test]
fn the_name_of_every_new_directory_is_synced() {
    let dir = tempfile::tempdir().unwrap();
    let _earlier = SYNCED.take();
    drop(Engine::open(&dir.path().join("new/store"), &SETTINGS).unwrap());
    let synced = SYNCED.take();
    for made in [
        "new",
        "new/store",
        "new/store/rows",
        "new/store/kept",
        "new/store/kept/rows",
    ] {
        let made = dir.path().join(made);
        assert!(made.is_dir());
        assert!(synced.contains(made.parent().unwrap()), "{made:?}");
    }
}

/// The tests can run as root, which ignores permissions. A symbolic link to itself is inaccessible
/// to all users.
#[test]
fn a_file_that_cannot_be_accessed_is_named_and_is_no_damage() {
    let mut lsm = Lsm::new();
    let mut batch = Batch::default();
    batch.put("key", "value");
    lsm.store().commit(&batch).unwrap();
    lsm.store().persist().unwrap();
    lsm.store = None;
    let mut kept = std::fs::read_dir(lsm.dir.path().join("kept/rows")).unwrap();
    let table = kept.next().unwrap().unwrap().file_name();
    let tables = lsm.dir.path().join("rows/tables");
    for file in [lsm.dir.path().join("checkpoint"), tables.join(table)] {
        let aside = lsm.dir.path().with_extension("aside");
        std::fs::rename(&file, &aside).unwrap();
        std::os::unix::fs::symlink(&file, &file).unwrap();
        let refused = LsmStore::open(lsm.dir.path(), SETTINGS).unwrap_err();
        let path = file.to_str().unwrap();
        let named =
            matches!(&refused, StoreError::Inaccessible(why) if why.to_string().contains(path));
        assert!(named, "{refused:?}");
        std::fs::rename(&aside, &file).unwrap();
    }
    lsm.store = Some(LsmStore::open(lsm.dir.path(), SETTINGS).unwrap());
    assert_eq!(rows(&*lsm.store().view()).len(), 1);
}

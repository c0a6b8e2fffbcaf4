//! Files and folders of other programs in a store.

use std::path::PathBuf;

use super::*;

const FILES: [&str; 5] = [".nfs0001", ".DS_Store", "._0", "Thumbs.db", "view.txt"];
const FOLDERS: [&str; 2] = ["@eaDir", "lost+found"];

/// All entries below a folder, and the folder itself.
fn entries(top: &Path) -> Vec<PathBuf> {
    let below = files::list(top).unwrap_or_default();
    let below = below.iter().flat_map(|entry| entries(entry));
    below.chain([top.to_owned()]).collect()
}

/// Returns the number of files that it has written.
fn litter(folder: &Path) -> usize {
    let in_folders = FOLDERS.map(|name| folder.join(name).join("thumbnail"));
    let all: Vec<_> = FILES
        .map(|name| folder.join(name))
        .into_iter()
        .chain(in_folders)
        .collect();
    for path in &all {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "foreign").unwrap();
    }
    all.len()
}

#[test]
fn foreign_entries_in_every_folder_cost_no_row_and_are_kept() {
    let mut lsm = Lsm::with(LsmSettings {
        apart: Some(7),
        ..SETTINGS
    });
    fill(&lsm, 1);
    lsm.reopen();
    let mut folders = entries(lsm.dir.path());
    folders.retain(|entry| entry.is_dir());
    assert!(folders.iter().any(|folder| folder.ends_with("blobs")));
    let written: usize = folders.iter().map(|folder| litter(folder)).sum();
    fill(&lsm, 2);
    lsm.reopen();
    // A file server creates its folder again after it was renamed.
    let again = lsm.dir.path().join("rows/tables/@eaDir");
    std::fs::create_dir(again).unwrap();
    lsm.reopen();
    let seen = rows(&*lsm.store().view());
    assert_eq!(seen.len(), 40 * 32);
    assert!(seen.iter().all(|(_, value)| *value == vec![2; 256]));
    lsm.store = None;
    let is_foreign = |path: &&PathBuf| std::fs::read(path).is_ok_and(|bytes| bytes == b"foreign");
    assert_eq!(
        entries(lsm.dir.path()).iter().filter(is_foreign).count(),
        written
    );
}

#[test]
fn a_store_is_created_beside_foreign_entries_but_not_beside_another_engine() {
    let dir = tempfile::tempdir().unwrap();
    litter(dir.path());
    let refused = LsmStore::open(dir.path(), SETTINGS).unwrap_err();
    assert!(refused.to_string().contains("view.txt"), "{refused}");
    std::fs::remove_file(dir.path().join("view.txt")).unwrap();
    LsmStore::open(dir.path(), SETTINGS).unwrap();
}

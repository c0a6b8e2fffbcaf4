//! Sweeps over the files that say what a directory is, and over the loss of whole directories.

use std::sync::Arc;

use cairn_metadata::journal::Journal;
use cairn_metadata::raft::RaftSettings;
use cairn_storage_node::{DiskSource, Settings, StorageNode};
use cairn_store::MemoryStore;
use cairn_world::real::{OsEntropy, RealDisk};

use super::*;
use crate::damaged_metadata::StoredFacts;
use crate::fast_dirs::{FastDirChoice, FastDirSettings, FastDirs};
use crate::layout::{self, METADATA};
use crate::start_check;

/// A way to damage a file, and whether anything is left of the file.
type Harm = (fn(&Path), bool);

const HARMS: [Harm; 4] = [
    (|path| std::fs::write(path, [0; 512]).unwrap(), true),
    (
        |path| std::fs::write(path, &std::fs::read(path).unwrap()[..9]).unwrap(),
        true,
    ),
    // Reading this file at offset 0 fails with EIO.
    (|path| replace_by_link(path, "/proc/self/mem"), true),
    (|path| std::fs::remove_file(path).unwrap(), false),
];

fn replace_by_link(path: &Path, target: &str) {
    std::fs::remove_file(path).unwrap();
    std::os::unix::fs::symlink(target, path).unwrap();
}

fn folder(path: PathBuf) -> Arc<RealDisk> {
    files::create_dir(&path).unwrap();
    Arc::new(RealDisk::open(path).unwrap())
}

/// Creates directories with the identities that a first start leaves in them.
fn store(root: &Path, count: usize) -> Directories {
    let dirs: Vec<PathBuf> = (0..count)
        .map(|number| root.join(format!("d{number}")))
        .collect();
    let store = Directories::open(&dirs, &OsEntropy).unwrap();
    let source = |dir: &PathBuf| DiskSource {
        disk: folder(dir.join(SHARDS)),
        index: Box::new(MemoryStore::new()),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
    let sources = dirs.iter().map(source).collect();
    let settings = Settings::inline(1 << 20);
    StorageNode::open(store.cluster, store.node, sources, &settings, &entropy).unwrap();
    store.note_founded().unwrap();
    store
}

fn add_journal(dir: &Path, store: &Directories) {
    let settings = RaftSettings::new(store.cluster, store.node.0).journal;
    let journal = Journal::open(folder(dir.join(METADATA)), settings, &OsEntropy);
    journal.unwrap().close().unwrap();
}

/// Starts, after the check of `cairn doctor`, which must predict the outcome.
fn start(dirs: &[PathBuf]) -> Result<Directories, String> {
    let predicted =
        start_check::check(dirs, None, &StoredFacts::default()).map_err(|error| error.to_string());
    let opened = Directories::open(dirs, &OsEntropy).map_err(|error| error.to_string());
    assert_eq!(predicted.err().as_ref(), opened.as_ref().err());
    opened
}

fn kept_aside(path: &Path) -> bool {
    path.with_added_extension("damaged")
        .symlink_metadata()
        .is_ok()
}

#[test]
fn every_file_that_repeats_ids_is_rebuilt_and_the_damaged_one_kept() {
    for count in [1, 2, 4] {
        let root = tempfile::tempdir().unwrap();
        let store = store(root.path(), count);
        let dirs = [0, count - 1].map(|at| &store.paths[at]);
        let paths = dirs
            .iter()
            .flat_map(|dir| [FILE, SEEN].map(|name| dir.join(name)));
        for (path, (harm, has_remains)) in
            paths.flat_map(|path| HARMS.map(|harm| (path.clone(), harm)))
        {
            let before = std::fs::read(&path).unwrap();
            harm(&path);
            start_check::check(&store.paths, None, &StoredFacts::default()).unwrap();
            assert!(!kept_aside(&path), "the check changes nothing");
            assert_eq!(start(&store.paths).as_ref(), Ok(&store), "{path:?}");
            assert_eq!(std::fs::read(&path).unwrap(), before, "{path:?}");
            assert_eq!(kept_aside(&path), has_remains, "{path:?}");
            let _ = std::fs::remove_file(path.with_added_extension("damaged"));
        }
    }
}

#[test]
fn the_journal_replaces_the_file_too_and_sources_that_disagree_are_named() {
    let (root, other_root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (ours, other) = (store(root.path(), 1), store(other_root.path(), 1));
    let dir = &ours.paths[0];
    add_journal(dir, &ours);
    std::fs::remove_dir_all(dir.join(SHARDS)).unwrap();
    std::fs::remove_file(dir.join(FILE)).unwrap();
    assert_eq!(start(&ours.paths).as_ref(), Ok(&ours));

    std::fs::rename(other.paths[0].join(SHARDS), dir.join(SHARDS)).unwrap();
    let refused = start(&ours.paths).unwrap_err();
    assert!(
        refused.contains(FILE) && refused.contains("d0/shards"),
        "{refused}"
    );
    std::fs::remove_file(dir.join(FILE)).unwrap();
    let refused = start(&ours.paths).unwrap_err();
    assert!(
        refused.contains("d0/metadata") && refused.contains("d0/shards"),
        "{refused}"
    );
    assert!(!dir.join(FILE).exists());
}

#[test]
fn a_directory_of_another_store_is_not_adopted_when_its_file_is_lost() {
    for (harm, _) in HARMS {
        let (root, other_root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (ours, other) = (store(root.path(), 2), store(other_root.path(), 1));
        harm(&other.paths[0].join(FILE));
        std::fs::remove_dir_all(&ours.paths[1]).unwrap();
        std::fs::rename(&other.paths[0], &ours.paths[1]).unwrap();
        let refused = start(&ours.paths).unwrap_err();
        assert!(refused.contains("another store"), "{refused}");
        assert!(!matches!(
            file::state(&ours.paths[1]),
            Ok(FileState::Intact(_))
        ));
    }
}

#[test]
fn any_two_of_four_directories_may_be_missing_empty_or_unreadable() {
    let losses: [fn(&Path); 3] = [
        |_| {},
        |dir| std::fs::create_dir(dir).unwrap(),
        |dir| std::os::unix::fs::symlink(dir, dir).unwrap(),
    ];
    let root = tempfile::tempdir().unwrap();
    let store = store(root.path(), 4);
    let pairs = (0..4).flat_map(|second| (0..second).map(move |first| [first, second]));
    for (pair, lose) in pairs.flat_map(|pair| losses.map(|lose| (pair, lose))) {
        let lost = pair.map(|at| store.paths[at].clone());
        for dir in &lost {
            std::fs::rename(dir, dir.with_extension("away")).unwrap();
            lose(dir);
        }
        assert_eq!(start(&store.paths).unwrap().left_out, lost);
        // The lists of the directories may be damaged too.
        for dir in store.paths.iter().filter(|dir| !lost.contains(dir)) {
            std::fs::write(dir.join(SEEN), [0; 512]).unwrap();
        }
        assert_eq!(start(&store.paths).unwrap().left_out, lost);
        for dir in &lost {
            std::fs::remove_dir_all(dir).unwrap();
            std::fs::rename(dir.with_extension("away"), dir).unwrap();
        }
    }
}

#[test]
fn the_files_of_a_fast_directory_are_rebuilt() {
    let root = tempfile::tempdir().unwrap();
    let store = store(root.path(), 1);
    let fast = root.path().join("fast");
    let settings = FastDirSettings {
        metadata: FastDirChoice::At(vec![fast.clone()]),
        metadata_copies: None,
        index: FastDirChoice::Off,
    };
    let start = || {
        let found = FastDirs::open(&settings, &store).unwrap();
        found.remember(&store);
        assert_eq!(found.metadata.current, std::slice::from_ref(&fast));
    };
    start();
    add_journal(&fast, &store);
    let (mark, note) = (
        fast.join(layout::OWNER),
        store.paths[0].join("cairn-fast-dirs"),
    );
    let before = std::fs::read(&mark).unwrap();
    for (harm, has_remains) in HARMS {
        harm(&mark);
        start();
        assert_eq!(std::fs::read(&mark).unwrap(), before);
        // A missing note is what a copy from before the first use of the directory has.
        if has_remains {
            harm(&note);
            start();
        }
    }
    assert!(kept_aside(&mark) && kept_aside(&note));
}

#[test]
#[ignore = "full check: its child process would hold the file locks of other tests"]
fn a_copy_of_a_store_never_takes_the_directories_of_the_original() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path().canonicalize().unwrap();
    let dirs = |name: &str| ["d0", "d1"].map(|dir| root.join(name).join(dir));
    let copy = |from: &str, to: &str| {
        let mut cp = std::process::Command::new("cp");
        let status = cp.current_dir(&root).args(["-a", from, to]).status();
        assert!(status.unwrap().success());
    };
    let siblings_in = |name: &str| siblings(&dirs(name)[0]);
    store(&root.join("first"), 2);
    copy("first", "second");
    assert!(siblings_in("second").is_empty());
    let missing = || crate::data_dirs::store_in(&dirs("second"));
    assert_eq!(
        missing(),
        Some(crate::data_dirs::StoreIn::Server(Vec::new()))
    );
    Directories::open(&dirs("second"), &OsEntropy).unwrap();
    assert_eq!(
        missing(),
        Some(crate::data_dirs::StoreIn::Server(Vec::new()))
    );
    assert_eq!(siblings_in("first"), dirs("first"));
    assert_eq!(siblings_in("second"), dirs("second"));

    // Now both stores list all four directories.
    std::fs::remove_dir_all(root.join("first")).unwrap();
    copy("second", "first");
    assert!(siblings_in("first").is_empty() && siblings_in("second").is_empty());
}

//! Opens the index of a data directory, and its mirror in `--index-dir`.
//!
//! The index is always `DIR/index`. The file `DIR/cairn-index` names the folder of the mirror in `INDEX_DIR/index`, and
//! [`MirroredIndex`] decides whether the mirror is current. Only it writes the stamps, so a start without `--index-dir` removes
//! that file.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use cairn_host::files;
use cairn_storage_node::{Drive, IndexEngine, MirroredIndex};
use cairn_store::lsm_engine::link_store;
use cairn_store::{LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::{Fault, FaultKind, lock};
use tempfile::TempDir;

use crate::dir_probe;
use crate::fast_dirs::{self, FastDir};
use crate::identity::Directories;
use crate::index_pointer::{MIRROR, POINTER, any_pointer_of, is_name, pointer_of};
use crate::layout::INDEX;
use crate::metadata_files::remove_store;
use crate::world::World;

/// The folder of a data directory with an index that is arriving.
const MOVING: &str = "index-moving";

/// The engine for the index of the data directory `data`.
pub(super) fn engine(
    data: &Path,
    fast: &FastDir,
    owner: &Directories,
    mut settings: LsmSettings,
    world: &World,
) -> Box<dyn IndexEngine> {
    let index = |mirror, settings| SegmentIndex {
        data: data.to_path_buf(),
        fast: fast.clone(),
        mirror,
        settings,
        copy: Mutex::default(),
    };
    let Some(root) = &fast.chosen else {
        return Box::new(index(None, settings));
    };
    // The index and its mirror share the budget.
    settings.cache_bytes /= 2;
    settings.write_buffer_bytes /= 2;
    settings.open_tables = settings.open_tables.div_ceil(2);
    let name = pointer_of(data, MIRROR);
    let name = name.unwrap_or_else(|| format!("{:016x}", world.entropy.next_u64()));
    let ssd = Box::new(MirrorFolder {
        root: root.clone(),
        path: root.join(INDEX).join(&name),
        owner: owner.clone(),
        settings,
    });
    let fault = Fault {
        kind: FaultKind::ShardDisk,
        part: root.display().to_string(),
        problem: "this --index-dir has no current mirror of the shard indexes, so lookups use the data disks, which may be slower. No data is lost".to_owned(),
        remedy: format!(
            "Check the disk, its mount point and its free space: the mirror is rebuilt when the disk works. {}",
            fast_dirs::new_disk_advice(root)
        ),
    };
    let primary = Box::new(index(Some(name), settings));
    let mirrored = MirroredIndex::new(primary, ssd, fault, Drive::Threads, &world.entropy);
    Box::new(mirrored)
}

/// The index of the segments in one data directory.
struct SegmentIndex {
    data: PathBuf,
    fast: FastDir,
    /// The name of the mirror in `--index-dir`.
    mirror: Option<String>,
    settings: LsmSettings,
    /// The copy that is used while the data directory is read-only.
    copy: Mutex<Option<TempDir>>,
}

impl SegmentIndex {
    /// The index as it is now. Releases up to 0.5.0 have moved it to `--index-dir`.
    fn found(&self) -> Option<PathBuf> {
        let home = self.data.join(INDEX);
        if home.exists() {
            return Some(home);
        }
        let name = pointer_of(&self.data, "")?;
        let mut places = self.fast.both().map(|root| root.join(INDEX).join(&name));
        places.find(|place| place.exists())
    }

    fn move_home(&self) -> io::Result<()> {
        let (home, moving) = (self.data.join(INDEX), self.data.join(MOVING));
        remove_store(&moving).map_err(io::Error::other)?;
        if let Some(old) = self.found().filter(|old| *old != home) {
            copy_index(&old, &moving)?;
            fs::rename(&moving, &home)?;
            files::sync_parent(&home)?;
        }
        Ok(())
    }

    /// Makes the pointer name the mirror, and nothing else.
    fn update_pointer(&self) -> io::Result<()> {
        let pointer = self.data.join(POINTER);
        if self.mirror.is_some() && pointer_of(&self.data, MIRROR) == self.mirror {
            return Ok(());
        }
        if pointer.exists() {
            fs::remove_file(&pointer)?;
            files::sync_parent(&pointer)?;
        }
        if let Some(name) = &self.mirror {
            // Without the pointer, the next start only fills another mirror.
            let _ = files::replace(&pointer, format!("{MIRROR}{name}").as_bytes(), files::OPEN);
        }
        Ok(())
    }
}

impl IndexEngine for SegmentIndex {
    /// The files are changed only now, when the disk is locked against other processes.
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        *lock(&self.copy) = None;
        if let Err(error) = self.move_home() {
            tracing::error!(dir = %self.data.display(), %error, "the index of this directory could not be moved");
        }
        self.update_pointer()?;
        let store = LsmStore::open(self.data.join(INDEX), self.settings)?;
        Ok(Arc::new(store))
    }

    fn open_copy(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let copy = lock(&self.copy)
            .insert(TempDir::with_prefix("cairn-index-")?)
            .path()
            .join(INDEX);
        files::create_dir(&copy).map_err(io::Error::other)?;
        if let Some(index) = self.found() {
            link_store(&index, &copy)?;
        }
        Ok(Arc::new(LsmStore::open(copy, self.settings)?))
    }

    fn discard(&self) -> Result<(), StoreError> {
        discard(&self.data.join(INDEX))
    }
}

/// The folder of a mirror in `--index-dir`.
struct MirrorFolder {
    root: PathBuf,
    path: PathBuf,
    owner: Directories,
    settings: LsmSettings,
}

impl IndexEngine for MirrorFolder {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        files::create_dir(&self.root.join(INDEX)).map_err(io::Error::other)?;
        Ok(Arc::new(LsmStore::open(&self.path, self.settings)?))
    }

    fn discard(&self) -> Result<(), StoreError> {
        discard(&self.path)
    }

    fn check_present(&self) -> Result<(), StoreError> {
        if dir_probe::is_hung(&self.root) || !fast_dirs::claim(&self.root, &self.owner) {
            let why = "it is not mounted, cannot be read, or belongs to another store or node";
            return Err(StoreError::Inaccessible(why.into()));
        }
        Ok(())
    }
}

fn discard(store: &Path) -> Result<(), StoreError> {
    // It may be unreadable, or contain a folder of another user.
    remove_store(store).or_else(|error| {
        files::keep_damaged(store);
        if store.exists() { Err(error) } else { Ok(()) }
    })
}

/// Removes the folders of a former `--index-dir`, and those that none of the data directories names.
pub(super) fn remove_unused(fast: &FastDir, data: &[PathBuf]) {
    let names = data.iter().filter_map(|dir| any_pointer_of(dir));
    let place = |name: String| Some(fast.current.as_ref()?.join(INDEX).join(name));
    let used: BTreeSet<PathBuf> = names.filter_map(place).collect();
    let folders = fast
        .both()
        .filter_map(|root| fs::read_dir(root.join(INDEX)).ok());
    for entry in folders.flatten().flatten() {
        if is_name(&entry.file_name().to_string_lossy())
            && !used.contains(&entry.path())
            && let Err(error) = remove_store(&entry.path())
        {
            tracing::warn!(%error, "an old index could not be removed");
        }
    }
}

/// Copies an index durably. A copy that fails leaves no files, which may have filled the disk.
fn copy_index(from: &Path, to: &Path) -> io::Result<()> {
    tracing::info!(from = %from.display(), to = %to.display(), "moving an index");
    let copied = copy_folder(from, to).and_then(|()| files::sync_parent(to));
    copied.inspect_err(|_| drop(fs::remove_dir_all(to)))
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), &target)?;
            File::open(&target)?.sync_all()?;
        }
    }
    File::open(to)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairn_store::Batch;
    use cairn_world::real::OsEntropy;

    use super::*;
    use crate::fast_dirs::{FastDirChoice, FastDirSettings, FastDirs};

    fn put(store: &dyn OrderedStore, value: &'static str) {
        let mut batch = Batch::default();
        batch.put(*b"key", value);
        store.commit(&batch).unwrap();
        store.persist().unwrap();
    }

    fn get(store: &dyn OrderedStore) -> String {
        let value = store.view().get(b"key").unwrap().unwrap_or_default();
        String::from_utf8(value.to_vec()).unwrap()
    }

    /// Returns what a start finds in the index, and replaces it with `now`.
    fn start(owner: &Directories, ssd: Option<&Path>, now: &'static str) -> String {
        let settings = FastDirSettings {
            index: ssd.map_or(FastDirChoice::Off, |ssd| FastDirChoice::At(ssd.into())),
            ..FastDirSettings::default()
        };
        let (fast, world) = (FastDirs::open(&settings, owner).unwrap(), World::real());
        let data = &owner.paths[0];
        let index = engine(data, &fast.index, owner, LsmSettings::default(), &world);
        let store = index.open().unwrap();
        index.tend(Duration::ZERO);
        let before = get(store.as_ref());
        put(store.as_ref(), now);
        remove_unused(&fast.index, &owner.paths);
        fast.remember(owner);
        before
    }

    fn folders(ssd: &Path) -> Vec<PathBuf> {
        let entries = fs::read_dir(ssd.join(INDEX)).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    #[test]
    fn a_mirror_follows_the_option_and_leaves_nothing() {
        let home = tempfile::tempdir().unwrap();
        let [data, one, other] = ["data", "one", "other"].map(|name| home.path().join(name));
        let owner = Directories::open(&[data], &OsEntropy).unwrap();
        start(&owner, None, "a");
        assert_eq!(start(&owner, Some(&one), "b"), "a");
        let mirror = LsmStore::open(&folders(&one)[0], LsmSettings::default());
        assert_eq!(get(&mirror.unwrap()), "b");
        assert_eq!(start(&owner, Some(&other), "c"), "b");
        assert_eq!(start(&owner, None, "d"), "c");
        assert!(folders(&one).is_empty() && folders(&other).is_empty());
    }

    #[test]
    fn a_mirror_that_has_missed_commits_is_never_read() {
        let home = tempfile::tempdir().unwrap();
        let [data, ssd, away] = ["data", "ssd", "away"].map(|name| home.path().join(name));
        let owner = Directories::open(&[data], &OsEntropy).unwrap();
        for option in [Some(ssd.as_path()), None] {
            start(&owner, Some(&ssd), "old");
            fs::rename(&ssd, &away).unwrap();
            assert_eq!(start(&owner, option, "new"), "old");
            // This fails if the start has written to the mount point.
            fs::rename(&away, &ssd).unwrap();
            assert_eq!(start(&owner, Some(&ssd), "last"), "new");
        }
    }

    #[test]
    fn a_new_ssd_gets_the_mirror_without_a_restart_once_it_is_declared_new() {
        let home = tempfile::tempdir().unwrap();
        let [data, ssd] = ["data", "ssd"].map(|name| home.path().join(name));
        let owner = Directories::open(std::slice::from_ref(&data), &OsEntropy).unwrap();
        start(&owner, Some(&ssd), "a");
        fs::remove_dir_all(&ssd).unwrap();
        fs::create_dir(&ssd).unwrap();
        let fast = FastDirs::open(&FastDirSettings::default(), &owner).unwrap();
        let world = World::real();
        let index = engine(&data, &fast.index, &owner, LsmSettings::default(), &world);
        let store = index.open().unwrap();
        put(store.as_ref(), "b");
        index.tend(Duration::ZERO);
        assert_eq!(index.fault().unwrap().part, ssd.display().to_string());
        assert_eq!(fs::read_dir(&ssd).unwrap().count(), 0);

        fs::write(ssd.join(crate::identity::NEW_DISK), "").unwrap();
        // One step opens the mirror, and the next step fills it.
        index.tend(Duration::ZERO);
        index.tend(Duration::ZERO);
        assert_eq!(index.fault(), None);
        drop(store);
        let mirror = LsmStore::open(&folders(&ssd)[0], LsmSettings::default());
        assert_eq!(get(&mirror.unwrap()), "b");
    }

    #[test]
    fn a_copy_of_a_data_directory_leaves_the_open_mirror_of_the_original_alone() {
        let home = tempfile::tempdir().unwrap();
        let [data, copy, ssd] = ["data", "copy", "ssd"].map(|name| home.path().join(name));
        let owner = Directories::open(std::slice::from_ref(&data), &OsEntropy).unwrap();
        start(&owner, Some(&ssd), "a");
        fs::create_dir(&copy).unwrap();
        fs::copy(data.join(POINTER), copy.join(POINTER)).unwrap();
        let fast = FastDirs::open(&FastDirSettings::default(), &owner).unwrap();
        let world = World::real();
        let [original, other] = [&data, &copy]
            .map(|dir| engine(dir, &fast.index, &owner, LsmSettings::default(), &world));
        let stores = [original.open().unwrap(), other.open().unwrap()];
        assert!(original.fault().is_none() && other.fault().is_some());
        drop(stores);
        let mirror = LsmStore::open(&folders(&ssd)[0], LsmSettings::default());
        assert_eq!(get(&mirror.unwrap()), "a");
    }

    #[test]
    fn the_index_that_an_earlier_release_has_moved_returns_to_its_disk() {
        let home = tempfile::tempdir().unwrap();
        let [data, ssd] = ["data", "ssd"].map(|name| home.path().join(name));
        let owner = Directories::open(std::slice::from_ref(&data), &OsEntropy).unwrap();
        start(&owner, Some(&ssd), "a");
        let name = "0123456789abcdef";
        fs::rename(data.join(INDEX), ssd.join(INDEX).join(name)).unwrap();
        fs::write(data.join(POINTER), name).unwrap();
        // A crash has interrupted the first attempt.
        fs::create_dir_all(data.join(MOVING).join("tables")).unwrap();
        assert_eq!(start(&owner, Some(&ssd), "b"), "a");
        assert!(data.join(INDEX).exists() && !ssd.join(INDEX).join(name).exists());
    }

    #[test]
    fn a_start_goes_on_without_an_ssd_whose_mark_can_be_neither_read_nor_written() {
        let home = tempfile::tempdir().unwrap();
        let [data, ssd] = ["data", "ssd"].map(|name| home.path().join(name));
        let owner = Directories::open(&[data], &OsEntropy).unwrap();
        start(&owner, Some(&ssd), "a");
        let mark = ssd.join(crate::layout::OWNER);
        fs::remove_file(&mark).unwrap();
        fs::create_dir(files::temporary(&mark)).unwrap();
        assert_eq!(start(&owner, Some(&ssd), "b"), "a");
    }
}

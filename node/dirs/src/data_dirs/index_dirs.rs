//! Finds the index of a data directory, and moves it to or from `--index-dir`.
//!
//! An index that has missed writes must never be used again, while a missing one is only rebuilt. Two rules ensure that:
//!
//! - If `DIR/index` exists, it is the index. So its renaming is the moment of a move in both directions.
//! - Otherwise the file `DIR/cairn-index` names a folder in `INDEX_DIR/index`. The name changes at every start, so a data
//!   directory that is put back from a backup does not find the index of later times.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use cairn_host::files;
use cairn_storage_node::IndexEngine;
use cairn_store::lsm_engine::link_store;
use cairn_store::{LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::lock;
use tempfile::TempDir;

use crate::dir_probe;
use crate::fast_dirs::FastDir;
use crate::index_pointer::{POINTER, is_name, pointer_of};
use crate::layout::INDEX;
use crate::metadata_files::remove_store;
use crate::world::World;

/// The folder of a data directory with an index that is arriving, or being deleted.
const MOVING: &str = "index-moving";

/// The index of the segments in one data directory.
#[derive(Debug)]
pub(super) struct SegmentIndex {
    data: PathBuf,
    fast: FastDir,
    /// The name in `--index-dir` from this start on.
    name: String,
    settings: LsmSettings,
    place: OnceLock<PathBuf>,
    /// The copy that is used while the data directory is read-only.
    copy: Mutex<Option<TempDir>>,
}

impl SegmentIndex {
    pub(super) fn new(data: &Path, fast: &FastDir, settings: LsmSettings, world: &World) -> Self {
        Self {
            data: data.to_path_buf(),
            fast: fast.clone(),
            name: format!("{:016x}", world.entropy.next_u64()),
            settings,
            place: OnceLock::new(),
            copy: Mutex::default(),
        }
    }

    /// Moves the index at its first use, because only then is the disk locked against other processes.
    fn place(&self) -> Result<&Path, StoreError> {
        if let Some(place) = self.place.get() {
            return Ok(place);
        }
        let moved = remove_store(&self.data.join(MOVING)).map_err(io::Error::other);
        let moved = moved.and_then(|()| match &self.fast.current {
            Some(root) => self.move_out(root),
            None => self.move_home(),
        });
        let place = moved.unwrap_or_else(|error| {
            tracing::error!(dir = %self.data.display(), %error, "the index of this directory could not be moved");
            self.found().unwrap_or_else(|| self.data.join(INDEX))
        });
        let pointer = self.data.join(POINTER);
        if place == self.data.join(INDEX) && pointer.exists() {
            fs::remove_file(&pointer)?;
            files::sync_parent(&pointer)?;
        }
        Ok(self.place.get_or_init(|| place))
    }

    /// The index as it is now.
    fn found(&self) -> Option<PathBuf> {
        let home = self.data.join(INDEX);
        if home.exists() {
            return Some(home);
        }
        let name = pointer_of(&self.data)?;
        let mut places = self.fast.both().map(|root| root.join(INDEX).join(&name));
        places.find(|place| place.exists())
    }

    fn move_out(&self, root: &Path) -> io::Result<PathBuf> {
        let folder = root.join(INDEX);
        files::create_dir(&folder).map_err(io::Error::other)?;
        files::sync_parent(&folder)?;
        let target = folder.join(&self.name);
        let point = || files::replace(&self.data.join(POINTER), self.name.as_bytes(), files::OPEN);
        match self.found() {
            None => point()?,
            Some(old) if old.parent() == Some(&folder) => {
                point()?;
                rename(&old, &target)?;
            }
            Some(old) => {
                copy_index(&old, &target)?;
                point()?;
                if old == self.data.join(INDEX) {
                    rename(&old, &self.data.join(MOVING))?;
                    fs::remove_dir_all(self.data.join(MOVING))?;
                }
            }
        }
        Ok(target)
    }

    fn move_home(&self) -> io::Result<PathBuf> {
        let home = self.data.join(INDEX);
        if let Some(old) = self.found().filter(|old| *old != home) {
            copy_index(&old, &self.data.join(MOVING))?;
            rename(&self.data.join(MOVING), &home)?;
        }
        Ok(home)
    }
}

impl IndexEngine for SegmentIndex {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        *lock(&self.copy) = None;
        Ok(Arc::new(LsmStore::open(self.place()?, self.settings)?))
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

    fn check_writable(&self) -> io::Result<()> {
        let place = self.place().map_err(io::Error::other)?;
        dir_probe::write(place.parent().unwrap_or(place))
    }

    fn discard(&self) -> Result<(), StoreError> {
        let place = self.place()?;
        // It may be unreadable, or contain a folder of another user.
        remove_store(place).or_else(|error| {
            files::keep_damaged(place);
            if place.exists() { Err(error) } else { Ok(()) }
        })
    }
}

/// Removes the indexes that none of the data directories names: those of replaced disks, and what moves have left.
pub(super) fn remove_unused(fast: &FastDir, data: &[PathBuf]) {
    let used: BTreeSet<String> = data.iter().filter_map(|dir| pointer_of(dir)).collect();
    let folders = fast
        .both()
        .filter_map(|root| fs::read_dir(root.join(INDEX)).ok());
    for entry in folders.flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if is_name(&name)
            && !used.contains(&name)
            && let Err(error) = remove_store(&entry.path())
        {
            tracing::warn!(%error, "an old index could not be removed");
        }
    }
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    files::sync_parent(to)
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
    use super::*;

    /// Returns what a start finds in the index, and replaces it with `now`.
    fn start(data: &Path, current: Option<&Path>, former: Option<&Path>, now: &str) -> String {
        let fast = FastDir {
            current: current.map(Path::to_path_buf),
            former: former.map(Path::to_path_buf),
        };
        let index = SegmentIndex::new(data, &fast, LsmSettings::default(), &World::real());
        let place = index.place().unwrap();
        assert!(place.starts_with(current.unwrap_or(data)));
        let before = fs::read_to_string(place.join("tables/1")).unwrap_or_default();
        fs::create_dir_all(place.join("tables")).unwrap();
        fs::write(place.join("tables/1"), now).unwrap();
        remove_unused(&fast, &[data.to_path_buf()]);
        before
    }

    #[test]
    fn an_index_moves_with_its_contents_and_leaves_nothing() {
        let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let [data, one, other] = dirs.each_ref().map(|dir| dir.path());
        start(data, None, None, "a");
        assert_eq!(start(data, Some(one), None, "b"), "a");
        assert!(!data.join(INDEX).exists());
        assert_eq!(start(data, Some(one), None, "c"), "b");
        assert_eq!(start(data, Some(other), Some(one), "d"), "c");
        // A crash has interrupted the move back.
        fs::create_dir_all(data.join(MOVING).join("tables")).unwrap();
        assert_eq!(start(data, None, Some(other), "e"), "d");
        for root in [one, other] {
            assert_eq!(fs::read_dir(root.join(INDEX)).unwrap().count(), 0);
        }
    }

    #[test]
    fn an_index_of_another_time_is_never_used() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [data, fast] = dirs.each_ref().map(|dir| dir.path());
        start(data, Some(fast), None, "a");
        assert_eq!(start(data, None, None, "b"), "", "the disk is not mounted");
        fs::remove_dir_all(data.join(INDEX)).unwrap();
        assert_eq!(start(data, Some(fast), None, "c"), "");
        let backup = pointer_of(data).unwrap();
        start(data, Some(fast), None, "d");
        fs::write(data.join(POINTER), backup).unwrap();
        assert_eq!(start(data, Some(fast), None, "e"), "");
    }
}

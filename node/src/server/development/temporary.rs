//! The directory of a development server without `DIR`. It is locked while the server runs, so that a later start can tell
//! what a killed server has left.

use std::fs::{self, File};
use std::io;
use std::os::fd::IntoRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_dirs::layout::DEVELOPMENT_MARKER;
use rustix::fs::{AtFlags, FileType, Mode, OFlags};
use rustix::io::FdFlags;

const PREFIX: &str = "cairn-dev-";
/// The file that tells such a directory from one that a user has named.
const MARKER: &str = "temporary-store";
const DATA: &str = "data";
const ATTEMPTS_MAX: usize = 10;

/// A temporary directory with a store. It is removed when this is dropped.
#[derive(Debug)]
pub struct TemporaryStore(PathBuf);

impl TemporaryStore {
    /// Creates a directory in `parent`, and removes those of killed servers there.
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        remove_abandoned(parent);
        let dir = tempfile::Builder::new().prefix(PREFIX).tempdir_in(parent)?;
        let lock = File::open(dir.path())?;
        // Another start may hold the lock for a moment, while it looks for the marker.
        lock.lock()?;
        // The lock must last until the process ends, also across resets.
        rustix::io::fcntl_setfd(&lock, FdFlags::empty())?;
        let _never_closed = lock.into_raw_fd();
        fs::write(dir.path().join(MARKER), "")?;
        Ok(Self(dir.keep()))
    }

    /// Continues with the directory that this process has created before a reset.
    pub(super) fn inherit(dir: PathBuf) -> io::Result<Self> {
        if !is_marked(&open_directory(&dir)?) {
            return Err(io::Error::other("it is not that of a development server"));
        }
        Ok(Self(dir))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.0.join(DATA)
    }
}

impl Drop for TemporaryStore {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

/// Removes a directory. This follows no links.
fn remove(dir: &Path) {
    // The last merge of a store can still create a file. It fails once its folder is gone.
    let mut removed = fs::remove_dir_all(dir);
    for _ in 1..ATTEMPTS_MAX {
        if matches!(&removed, Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty) {
            removed = fs::remove_dir_all(dir);
        }
    }
    if let Err(error) = removed {
        tracing::warn!(%error, "the temporary directory {} could not be removed", dir.display());
    }
}

fn open_directory(path: &Path) -> io::Result<File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

/// Whether this user's server has created the directory, and `cairn server` has not made its store an ordinary one since.
fn is_marked(dir: &File) -> bool {
    let kind_of = |name: &str| {
        let found = rustix::fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW);
        found
            .ok()
            .map(|found| FileType::from_raw_mode(found.st_mode))
    };
    let is_own = |found: fs::Metadata| found.uid() == rustix::process::geteuid().as_raw();
    dir.metadata().is_ok_and(is_own)
        && kind_of(MARKER) == Some(FileType::RegularFile)
        && kind_of(DATA) == Some(FileType::Directory)
        && kind_of(&format!("{DATA}/{}", DEVELOPMENT_MARKER)) == Some(FileType::RegularFile)
}

fn remove_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && let Ok(dir) = open_directory(&path)
            && is_marked(&dir)
            && dir.try_lock().is_ok()
            // Somebody may have named the data directory to another server.
            && !cairn_dirs::data_dirs::is_in_use(&path.join(DATA))
        {
            remove(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use cairn_dirs::layout::DEVELOPMENT_MARKER as STORE_MARKER;

    use super::*;

    fn abandoned(parent: &Path, name: &str) -> PathBuf {
        let dir = parent.join(name);
        fs::create_dir_all(dir.join(DATA)).unwrap();
        fs::write(dir.join(MARKER), "").unwrap();
        fs::write(dir.join(DATA).join(STORE_MARKER), "").unwrap();
        dir
    }

    #[test]
    fn only_marked_and_unlocked_directories_of_this_user_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let parent = parent.path();
        let running = TemporaryStore::create(parent).unwrap();
        fs::create_dir(running.data_dir()).unwrap();
        fs::write(running.data_dir().join(STORE_MARKER), "").unwrap();
        let named = abandoned(parent, "cairn-dev-named");
        fs::remove_file(named.join(MARKER)).unwrap();
        let ordinary = abandoned(parent, "cairn-dev-ordinary");
        fs::remove_file(ordinary.join(DATA).join(STORE_MARKER)).unwrap();
        let other = abandoned(parent, "other");
        let link = parent.join("cairn-dev-link");
        symlink(&other, &link).unwrap();
        let killed = abandoned(parent, "cairn-dev-killed");
        symlink(&other, killed.join(DATA).join("metadata")).unwrap();
        let mut kept = vec![
            running.data_dir(),
            named,
            ordinary,
            link,
            other.join(MARKER),
        ];
        let foreign = abandoned(parent, "cairn-dev-foreign");
        // Only root can give a directory away.
        if std::os::unix::fs::chown(&foreign, Some(54_321), None).is_ok() {
            kept.push(foreign);
        }

        remove_abandoned(parent);
        assert!(!killed.exists());
        for path in kept {
            assert!(path.exists(), "{}", path.display());
        }
    }
}

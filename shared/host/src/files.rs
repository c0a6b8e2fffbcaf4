//! Writes small files atomically, and creates directories.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use cairn_world::real::{flushes, io_errors};

use crate::{Fatal, dir_probe};

/// Permissions of a file with a secret.
pub const SECRET: u32 = 0o600;
/// Permissions of a file without secrets.
pub const OPEN: u32 = 0o644;
/// Permissions of a directory.
pub const PRIVATE: u32 = 0o700;

/// Replaces the contents of `path` durably. A reader sees either the old contents or all of the new ones.
///
/// # Errors
/// A file that cannot be written.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let bytes = bytes.to_vec();
    let written = dir_probe::call(path, move |path| write_and_rename(path, &bytes, mode));
    written.inspect_err(|error| io_errors::note(path, error))
}

/// Reads a small file that Cairn has written.
pub fn read_text(path: &Path) -> io::Result<String> {
    dir_probe::call(path, |path| std::fs::read_to_string(path))
}

/// Removes a file. On a frozen file system, even the removal of a missing file blocks.
pub fn remove(path: &Path) -> io::Result<()> {
    dir_probe::call(path, |path| std::fs::remove_file(path))
}

fn write_and_rename(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let temporary = temporary(path);
    // The file of an interrupted write may have other permissions.
    match std::fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temporary)?;
    file.write_all(bytes)?;
    flushes::sync_all(&file)?;
    std::fs::rename(&temporary, path)?;
    sync_parent(path)
}

/// Renames a damaged file before it is replaced, because its remains may still be of use. A failure is only logged: the
/// caller has an intact source.
pub fn keep_damaged(path: &Path) {
    keep_unless_starved(path, std::fs::File::open(path).err().as_ref());
}

/// A file that cannot be opened for lack of descriptors only seems damaged, and its replacement could not be written.
fn keep_unless_starved(path: &Path, open_error: Option<&io::Error>) {
    if open_error.is_some_and(|error| cairn_world::is_shortage(error)) {
        return;
    }
    let name = |count: u16| {
        let mut name = path.as_os_str().to_owned();
        name.push(".damaged");
        if count > 1 {
            name.push(format!("-{count}"));
        }
        PathBuf::from(name)
    };
    let free = (1..u16::MAX)
        .map(name)
        .find(|aside| aside.symlink_metadata().is_err());
    let aside = free.unwrap_or_else(|| name(u16::MAX));
    let target = aside.clone();
    match dir_probe::call(path, move |path| std::fs::rename(path, target)) {
        Ok(()) => {
            tracing::warn!(path = %path.display(), kept = %aside.display(), "a damaged file is replaced")
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "a damaged file could not be kept")
        }
    }
}

/// Whether a process has locked this file.
pub fn is_locked(path: &Path) -> bool {
    let file = std::fs::File::open(path);
    file.is_ok_and(|file| {
        matches!(
            file.try_lock_shared(),
            Err(std::fs::TryLockError::WouldBlock)
        )
    })
}

/// A path as one word of a shell command.
#[must_use]
pub fn pasteable(path: &Path) -> String {
    cairn_model::typed::shell_word(&path.to_string_lossy())
}

/// Makes it durable that `path` was created, renamed or removed.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    flushes::sync_all(&std::fs::File::open(parent.unwrap_or(Path::new(".")))?)
}

/// Creates a directory that only its owner can access, because it will contain secret keys or user data. An existing
/// directory stays as it is.
pub fn create_dir(dir: &Path) -> Result<(), Fatal> {
    let create = |dir: &Path| DirBuilder::new().recursive(true).mode(PRIVATE).create(dir);
    dir_probe::call(dir, create).map_err(|error| Fatal::caused_by(dir.display(), error))
}

/// The temporary name of a file while it is written.
pub fn temporary(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    name.into()
}

/// The absolute path, in quotes if a shell needs them.
pub fn shell_word(dir: &Path) -> String {
    let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf());
    pasteable(&absolute)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_file_is_replaced_and_leftovers_are_no_hindrance() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.toml");
        std::fs::write(temporary(&path), "half of").unwrap();
        replace(&path, b"first", SECRET).unwrap();
        replace(&path, b"second", SECRET).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"second");
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, SECRET);
        assert!(!temporary(&path).exists());
        assert!(replace(&dir.path().join("no/such"), b"", OPEN).is_err());
    }

    #[test]
    fn a_file_is_not_set_aside_for_lack_of_descriptors() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        std::fs::write(&path, "intact").unwrap();
        keep_unless_starved(&path, Some(&rustix::io::Errno::MFILE.into()));
        assert!(path.exists());
        keep_damaged(&path);
        assert!(!path.exists() && dir.path().join("key.damaged").exists());
    }
}

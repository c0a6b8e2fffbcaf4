//! File operations with errors that name the file.

use cairn_world::real::flushes;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use crate::access::named;

pub(super) fn at<T>(path: &Path, done: io::Result<T>) -> io::Result<T> {
    done.map_err(|error| named(path, &error))
}

pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    at(path, fs::read(path))
}

/// The paths of all entries in a directory.
pub(super) fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let list = || -> io::Result<Vec<PathBuf>> {
        let entries = fs::read_dir(dir)?;
        entries.map(|entry| Ok(entry?.path())).collect()
    };
    at(dir, list())
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    at(path, fs::remove_file(path))
}

pub(super) fn remove_dir(path: &Path) -> io::Result<()> {
    at(path, fs::remove_dir_all(path))
}

/// Writes a file, replacing an existing one. Its contents are durable when this returns.
pub(super) fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let write = || {
        let mut file = File::create(path)?;
        file.write_all(bytes)?;
        flushes::sync_all(&file)
    };
    at(path, write())
}

/// Replaces the contents of `name` atomically.
pub(super) fn replace(dir: &Path, unfinished: &str, name: &str, bytes: &[u8]) -> io::Result<()> {
    write(&dir.join(unfinished), bytes)?;
    at(dir, fs::rename(dir.join(unfinished), dir.join(name)))?;
    sync_dir(dir)
}

/// Gives a file a second name, unless that exists already.
pub(super) fn link(from: &Path, to: &Path) -> io::Result<()> {
    match crate::access::hard_link(from, to) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(named(from, &error)),
        _ => Ok(()),
    }
}

/// Removes a directory if it exists.
pub(super) fn discard_dir(path: &Path) -> io::Result<()> {
    match remove_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// The free bytes of the file system of `dir`. If it does not report them, it is assumed to have enough.
pub(super) fn free_space(dir: &Path) -> u64 {
    let space = rustix::fs::statvfs(dir);
    space.map_or(u64::MAX, |space| {
        space.f_bavail.saturating_mul(space.f_frsize)
    })
}

/// Creates a directory and its missing parents. Its name is durable when this returns. That holds
/// even if a killed process created the directory and did not sync its parent.
pub(super) fn create_dir(path: &Path) -> io::Result<()> {
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let made = match fs::create_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound && parent != path => {
            create_dir(parent)?;
            fs::create_dir(path)
        }
        made => made,
    };
    match made {
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => {}
        made => at(path, made)?,
    }
    sync_dir(parent)
}

/// Makes the names in a directory durable.
pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    #[cfg(test)]
    tests::SYNCED.with_borrow_mut(|synced| synced.insert(dir.to_owned()));
    at(dir, File::open(dir).and_then(|dir| flushes::sync_all(&dir)))
}

#[cfg(test)]
pub(super) mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeSet;
    use std::path::PathBuf;

    thread_local! {
        /// The directories that this thread has synced.
        pub(in crate::lsm_engine) static SYNCED: RefCell<BTreeSet<PathBuf>> = RefCell::default();
    }
}

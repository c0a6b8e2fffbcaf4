//! A directory in the real file system.
//!
//! The features of the file system are tested when the directory is opened. If one of them fails
//! later all the same, there is a fallback: buffered I/O, or writing zeros where space cannot be
//! reserved.
//!
//! Directories are durable when [`Disk::create_dir`] returns. For files, the rules of
//! [`crate::disk`] apply.

mod early_syncs;
mod file;
mod full;
mod in_place;
mod probe;
mod request_len;

use crate::disk::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};
use crate::real::io_errors;
use crate::{is_shortage, name};
use early_syncs::EarlySyncs;
use file::RealFile;
use full::full;
use rustix::fs::{FlockOperation, OFlags};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt as _, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Only the owner can access files.
const FILE_MODE: u32 = 0o600;
/// How long a lock that is held by another process may take to become free.
const LOCK_RETRY_AFTER: std::time::Duration = std::time::Duration::from_millis(20);
/// Only the owner can access directories.
const DIR_MODE: u32 = 0o700;

/// A directory in the real file system.
#[derive(Debug)]
pub struct RealDisk {
    root: Arc<Path>,
    /// Names the file system when no descriptor is free.
    root_handle: File,
    capabilities: Capabilities,
    /// The longest request of the device, in bytes.
    request_len: u64,
    early_syncs: Arc<EarlySyncs>,
}

impl RealDisk {
    /// Opens an existing directory and tests its features. A missing directory is not created,
    /// because it may be a mount point that is not mounted.
    ///
    /// # Errors
    /// `NotFound`, `NotADirectory`, `ReadOnlyFilesystem` or another error of the tests. A full file
    /// system is no error.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<Self> {
        Self::open_with(path.into(), probe::probe)
    }

    /// Like [`RealDisk::open`], but also opens a directory of a read-only file system.
    ///
    /// # Errors
    /// The other errors of [`RealDisk::open`].
    pub fn open_even_read_only(path: impl Into<PathBuf>) -> io::Result<Self> {
        Self::open_with(path.into(), |root| match probe::probe(root) {
            Err(error) if is_read_only(&error) => Ok(probe::unprobed()),
            probed => probed,
        })
    }

    fn open_with(root: PathBuf, probe: fn(&Path) -> io::Result<Capabilities>) -> io::Result<Self> {
        let found = fs::metadata(&root)?;
        if !found.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        let capabilities = probe(&root).inspect_err(|error| io_errors::note(&root, error))?;
        Ok(Self {
            root_handle: File::open(&root)?,
            root: root.into(),
            capabilities,
            request_len: request_len::of_device(found.dev()),
            early_syncs: Arc::default(),
        })
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        match File::open(path) {
            Ok(directory) => super::flushes::sync_all(&directory),
            // Callers take every error of a sync for a failure of the disk. This is slower, but opens nothing.
            Err(error) if is_shortage(&error) => Ok(rustix::fs::syncfs(&self.root_handle)?),
            Err(error) => Err(error),
        }
    }

    fn noting<T>(&self, outcome: io::Result<T>) -> io::Result<T> {
        outcome.inspect_err(|error| io_errors::note(&self.root, error))
    }

    fn file_path(&self, name: &str) -> io::Result<PathBuf> {
        Ok(self.root.join(name::file(name)?))
    }

    fn dir_path(&self, dir: &str) -> io::Result<PathBuf> {
        Ok(if name::directory(dir)?.is_empty() {
            self.root.to_path_buf()
        } else {
            self.root.join(dir)
        })
    }
}

impl Disk for RealDisk {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.file_path(name)?;
        let buffered = match open_buffered(&path, mode) {
            Err(error) if is_read_only(&error) && mode == OpenMode::Existing => File::open(&path)?,
            opened => self.noting(opened)?,
        };
        // The file is first created without `O_DIRECT`, because a file system that refuses the flag
        // may leave the file behind.
        let is_direct = access == Access::Direct && self.capabilities.direct;
        // A direct write waits for the disk like a flush.
        let direct = (is_direct && !super::flushes::are_skipped())
            .then(|| open_direct(&path))
            .transpose()?
            .flatten();
        Ok(Arc::new(RealFile::new(
            buffered,
            direct,
            access,
            self.capabilities,
            self.request_len,
            Arc::clone(&self.early_syncs),
            Arc::clone(&self.root),
        )))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in self.noting(fs::read_dir(self.dir_path(dir)?))? {
            let entry = entry?;
            // Cairn's own file names are always valid UTF-8.
            if let (false, Ok(name)) =
                (entry.file_type()?.is_dir(), entry.file_name().into_string())
            {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        let mut path = self.root.to_path_buf();
        for part in name::directory(dir)?
            .split('/')
            .filter(|part| !part.is_empty())
        {
            let parent = path.clone();
            path.push(part);
            match DirBuilder::new().mode(DIR_MODE).create(&path) {
                // Another process may have created the directory without syncing it yet.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
                made => made.map_err(full)?,
            }
            self.sync_directory(&parent)?;
        }
        Ok(())
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        in_place::overwrite_in_place(&self.dir_path(dir)?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.noting(fs::remove_file(self.file_path(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.file_path(from)?, self.file_path(to)?);
        if fs::symlink_metadata(&from)?.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        self.noting(fs::rename(from, to).map_err(full))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.noting(self.sync_directory(&self.dir_path(dir)?))
    }

    fn space(&self) -> io::Result<Space> {
        let stat = rustix::fs::statvfs(&*self.root)?;
        Ok(Space {
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
        })
    }

    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            .open(self.file_path(name)?)
            .map_err(full)?;
        let lock = || rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive);
        // A command that tests whether the directory is in use holds a shared lock for a moment.
        lock().or_else(|_| {
            std::thread::sleep(LOCK_RETRY_AFTER);
            lock()
        })?;
        Ok(Box::new(RealLock { _file: file }))
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.dir_path(name).ok()
    }
}

/// The lock is held as long as the file is open.
#[derive(Debug)]
struct RealLock {
    _file: File,
}

impl DiskLock for RealLock {}

fn is_read_only(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ReadOnlyFilesystem
}

fn open_buffered(path: &Path, mode: OpenMode) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create_new(mode == OpenMode::CreateNew)
        .mode(FILE_MODE)
        .open(path)
        .map_err(full)
}

/// Opens a file with `O_DIRECT`. Returns `None` if the file system does not support it, or if no descriptor is free.
fn open_direct(path: &Path) -> io::Result<Option<File>> {
    let flags = OFlags::DIRECT.bits().cast_signed();
    match OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(flags)
        .open(path)
    {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(None),
        Err(error) if is_shortage(&error) || is_read_only(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;

//! The interface to a data directory: files, positioned reads and writes, and a reliable `sync`.
//! All calls block, so callers need threads for them.
//!
//! After a crash, the following holds. The simulation implements exactly these rules. A real system
//! behaves like this or better:
//!
//! * Bytes that were written but not covered by a later successful [`DiskFile::sync`] of the file
//!   may exist, be missing, or be torn at sector boundaries, in any combination.
//! * The creation, removal or renaming of a file is durable only after [`Disk::sync_dir`] of its
//!   directory. The content of the file needs its own `sync`, which also covers its allocation and
//!   length.
//! * After a failed `sync`, the state of all bytes since the last successful one is unknown. It
//!   must not be retried.

use std::io;
use std::ops::Range;
use std::sync::Arc;

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// The file must not exist.
    CreateNew,
}

/// Whether reads and writes use the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// With the page cache. Offsets and lengths can have any value.
    Buffered,
    /// Without the page cache, if the directory supports this ([`Capabilities::direct`]). Offsets,
    /// lengths and buffer addresses must be multiples of [`Capabilities::alignment`]. If the
    /// directory does not support it, the page cache is used, with the same rules for the caller.
    Direct,
}

/// The features of the file system under a directory. They are tested when the directory is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// `O_DIRECT` reads and writes work.
    pub direct: bool,
    /// `fallocate` reserves space.
    pub allocate: bool,
    /// Holes can be punched.
    pub punch: bool,
    /// The alignment for [`Access::Direct`] in bytes.
    pub alignment: u32,
}

/// The size of the file system under a directory, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The total size.
    pub total: u64,
    /// The space that is free for this process.
    pub free: u64,
}

/// A data directory. Names are relative, separated by `/`, and have no `.` or `..` parts.
pub trait Disk: Send + Sync + std::fmt::Debug + 'static {
    /// Opens a file.
    ///
    /// # Errors
    /// `NotFound`, `AlreadyExists`, or an error of the file system.
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>>;

    /// Lists the names of the files in directory `dir` in sorted order. `""` is the root.
    /// Directories are left out.
    ///
    /// # Errors
    /// `NotFound` if the directory does not exist.
    fn list(&self, dir: &str) -> io::Result<Vec<String>>;

    /// Creates a directory and its parents if they do not exist.
    ///
    /// # Errors
    /// An error of the file system.
    fn create_dir(&self, dir: &str) -> io::Result<()>;

    /// Requests that new files in directory `dir` are overwritten in place, so that writing to an
    /// existing file needs no free space. This matters for copy-on-write file systems that support
    /// both modes. It has no effect on others.
    ///
    /// # Errors
    /// `NotFound`, or an error of the file system.
    fn overwrite_in_place(&self, dir: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// `NotFound`, or an error of the file system.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Renames a file and replaces the target.
    ///
    /// # Errors
    /// `NotFound`, or an error of the file system.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Makes the file names in `dir` durable.
    ///
    /// # Errors
    /// An error of the file system. The caller must not continue to use the disk after it.
    fn sync_dir(&self, dir: &str) -> io::Result<()>;

    /// Returns the size of the file system and its free space.
    ///
    /// # Errors
    /// An error of the file system.
    fn space(&self) -> io::Result<Space>;

    /// The features of this directory.
    fn capabilities(&self) -> Capabilities;

    /// Takes the exclusive advisory lock `name`. It is released when the guard is dropped or the
    /// process ends.
    ///
    /// # Errors
    /// `WouldBlock` if the lock is held already.
    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>>;

    /// The real path of `name`, for engines that do their own I/O (lsm-tree). `None` in simulation.
    fn path(&self, name: &str) -> Option<std::path::PathBuf>;

    /// The disks on which this one keeps a replica of each file. Callers only read them. A plain disk has none.
    fn replicas(&self) -> Vec<Arc<dyn Disk>> {
        Vec::new()
    }
}

/// A lock that is held until it is dropped.
pub trait DiskLock: Send + Sync + std::fmt::Debug {}

/// An open file.
pub trait DiskFile: Send + Sync + std::fmt::Debug {
    /// Reads into `buf` from `offset`. Returns fewer bytes only at the end of the file.
    ///
    /// # Errors
    /// An error of the file system. EIO means that these bytes are lost on this disk.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Like [`DiskFile::read_at`], but through the page cache, even if the file was opened for direct
    /// access. The kernel reads ahead, and the bytes stay in memory for the next reader.
    ///
    /// # Errors
    /// See [`DiskFile::read_at`]. If the result is damaged, only the page in memory may be wrong.
    fn read_cached(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.read_at(buf, offset)
    }

    /// Like [`DiskFile::read_cached`], but never waits for the disk.
    ///
    /// # Errors
    /// `WouldBlock` if the page cache does not have all the bytes.
    fn read_now(&self, _buf: &mut [u8], _offset: u64) -> io::Result<usize> {
        Err(io::ErrorKind::WouldBlock.into())
    }

    /// Begins to load a range into the page cache, in as few requests as the device allows. This is only a hint.
    fn read_ahead(&self, _bytes: Range<u64>) {}

    /// Writes all of `bytes` at `offset` and extends the file if necessary. The data is not durable
    /// yet.
    ///
    /// # Errors
    /// `StorageFull`, or an error of the file system.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes all completed writes and the length of the file durable (fdatasync).
    ///
    /// # Errors
    /// An error must not be followed by a retry, see the module documentation.
    fn sync(&self) -> io::Result<()>;

    /// Makes completed writes durable early, on disks on which that is worthwhile, so that the next
    /// [`DiskFile::sync`] has less to wait for. It replaces none: it may do nothing.
    ///
    /// # Errors
    /// An error that `sync` could have returned. The caller must treat it in the same way.
    fn sync_early(&self) -> io::Result<()> {
        Ok(())
    }

    /// Drops the cached copies of the file's pages, so that later reads show what the device has. After a failed sync,
    /// the page cache can keep bytes that were never written, and that no later sync will write.
    ///
    /// # Errors
    /// An error of the file system.
    fn forget_cached(&self) -> io::Result<()> {
        Ok(())
    }

    /// The length in bytes.
    ///
    /// # Errors
    /// An error of the file system.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file is empty.
    ///
    /// # Errors
    /// An error of the file system.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Truncates the file or extends it with zeros.
    ///
    /// # Errors
    /// An error of the file system.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Reserves blocks for a range and extends the file if necessary. The range reads as zeros
    /// until it is written. If `fallocate` does not work, this writes zeros.
    ///
    /// # Errors
    /// `StorageFull`, or an error of the file system.
    fn allocate(&self, offset: u64, len: u64) -> io::Result<()>;

    /// Frees the blocks of a range. The range then reads as zeros.
    ///
    /// # Errors
    /// `Unsupported` if [`Capabilities::punch`] is false.
    fn punch(&self, offset: u64, len: u64) -> io::Result<()>;
}

#[cfg(test)]
mod tests;

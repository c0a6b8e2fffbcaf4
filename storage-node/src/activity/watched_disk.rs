//! A disk that records each of its operations in an [`Activity`].

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_world::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};

use super::{Activity, Operation};

#[derive(Debug)]
pub(crate) struct WatchedDisk {
    pub(crate) inner: Arc<dyn Disk>,
    pub(crate) activity: Arc<Activity>,
}

#[derive(Debug)]
struct WatchedFile {
    inner: Arc<dyn DiskFile>,
    activity: Arc<Activity>,
}

impl Disk for WatchedDisk {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let _running = self.activity.begin(Operation::File);
        Ok(Arc::new(WatchedFile {
            inner: self.inner.open(name, mode, access)?,
            activity: Arc::clone(&self.activity),
        }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.activity
            .during(Operation::File, || self.inner.list(dir))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.create_dir(dir))
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.overwrite_in_place(dir))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.remove(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.rename(from, to))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.activity
            .during(Operation::Sync, || self.inner.sync_dir(dir))
    }

    fn space(&self) -> io::Result<Space> {
        self.activity.during(Operation::File, || self.inner.space())
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.activity
            .during(Operation::File, || self.inner.lock(name))
    }

    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.inner.path(name)
    }
}

impl DiskFile for WatchedFile {
    fn read_now(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_now(buf, offset)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.activity
            .during(Operation::Read, || self.inner.read_at(buf, offset))
    }

    fn read_cached(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.activity
            .during(Operation::Read, || self.inner.read_cached(buf, offset))
    }

    fn read_ahead(&self, bytes: Range<u64>) {
        self.activity
            .during(Operation::Read, || self.inner.read_ahead(bytes));
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.activity
            .during(Operation::Write, || self.inner.write_at(bytes, offset))
    }

    fn sync(&self) -> io::Result<()> {
        self.activity.during(Operation::Sync, || self.inner.sync())
    }

    fn sync_early(&self) -> io::Result<()> {
        // It does nothing on a slow disk, which must not make syncs look quick.
        self.activity
            .during(Operation::File, || self.inner.sync_early())
    }

    fn forget_cached(&self) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.forget_cached())
    }

    fn len(&self) -> io::Result<u64> {
        self.activity.during(Operation::File, || self.inner.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.set_len(len))
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.allocate(offset, len))
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.activity
            .during(Operation::File, || self.inner.punch(offset, len))
    }
}

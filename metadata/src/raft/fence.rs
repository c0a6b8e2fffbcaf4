//! Keeps the tasks of a replaced host away from the files of its successor.

use cairn_world::{
    Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space, read_lock, write_lock,
};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, RwLock};

/// A disk that can be closed. Files that are open stay usable, but no name can be used any more.
#[derive(Debug)]
pub(super) struct FencedDisk {
    pub(super) unfenced: Arc<dyn Disk>,
    is_closed: RwLock<bool>,
}

impl FencedDisk {
    pub(super) fn new(unfenced: Arc<dyn Disk>) -> Self {
        Self {
            unfenced,
            is_closed: RwLock::new(false),
        }
    }

    /// Waits for the operations in progress, and makes all later ones fail.
    pub(super) fn close(&self) {
        *write_lock(&self.is_closed) = true;
    }

    fn pass<T>(&self, operation: impl FnOnce(&dyn Disk) -> io::Result<T>) -> io::Result<T> {
        let is_closed = read_lock(&self.is_closed);
        if *is_closed {
            return Err(io::Error::other("the metadata was set aside"));
        }
        operation(self.unfenced.as_ref())
    }
}

impl Disk for FencedDisk {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        self.pass(|disk| disk.open(name, mode, access))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.pass(|disk| disk.list(dir))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.pass(|disk| disk.create_dir(dir))
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        self.pass(|disk| disk.overwrite_in_place(dir))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.pass(|disk| disk.remove(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.pass(|disk| disk.rename(from, to))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.pass(|disk| disk.sync_dir(dir))
    }

    fn space(&self) -> io::Result<Space> {
        self.unfenced.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.unfenced.capabilities()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.pass(|disk| disk.lock(name))
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.unfenced.path(name)
    }

    fn replicas(&self) -> Vec<Arc<dyn Disk>> {
        self.unfenced.replicas()
    }
}

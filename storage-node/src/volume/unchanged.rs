//! A disk that drops all changes, so that the usual recovery can build the index of a read-only disk.
//!
//! Nothing but that recovery may use it. The recovery runs again on the real disk when that takes writes.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_world::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};

#[derive(Debug)]
pub(super) struct UnchangedDisk(pub(super) Arc<dyn Disk>);

#[derive(Debug)]
struct UnchangedFile(Arc<dyn DiskFile>);

impl Disk for UnchangedDisk {
    fn open(&self, name: &str, _: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(UnchangedFile(self.0.open(
            name,
            OpenMode::Existing,
            access,
        )?)))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.0.list(dir)
    }

    fn create_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn overwrite_in_place(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn space(&self) -> io::Result<Space> {
        self.0.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.0.lock(name)
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.0.path(name)
    }
}

impl DiskFile for UnchangedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn allocate(&self, _: u64, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn punch(&self, _: u64, _: u64) -> io::Result<()> {
        Ok(())
    }
}

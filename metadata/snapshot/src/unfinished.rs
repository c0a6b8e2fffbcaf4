//! A file that gets its name once it is complete and durable.

use std::io::{self, Write};
use std::sync::Arc;

use cairn_model::planted::{Bug, planted};
use cairn_world::{Access, Disk, DiskFile, OpenMode};

use crate::SnapshotError;

/// The names of such files begin with this.
pub(crate) const INCOMING: &str = "incoming-";
/// Number of bytes after which the file is synced. A single sync at the end would delay the journal on the same disk
/// for too long.
const SYNC_EVERY: u64 = 4 << 20;

/// Whether a disk has room for `more` bytes besides `min_free`. If it does not report its free space, it is assumed to have
/// enough.
pub(crate) fn has_room(disk: &dyn Disk, min_free: u64, more: u64) -> bool {
    min_free == 0
        || disk
            .space()
            .map_or(true, |space| space.free >= min_free + more)
}

/// The file. It is removed if this value is dropped before it has its name.
#[derive(Debug)]
pub(crate) struct UnfinishedFile {
    disk: Arc<dyn Disk>,
    pub(crate) name: String,
    pub(crate) file: Arc<dyn DiskFile>,
    /// Writes fail if the disk has fewer free bytes.
    min_free: u64,
    len: u64,
    synced: u64,
    is_named: bool,
}

impl UnfinishedFile {
    pub(crate) fn create(
        disk: Arc<dyn Disk>,
        name: String,
        min_free: u64,
    ) -> Result<Self, SnapshotError> {
        let file = disk.open(&name, OpenMode::CreateNew, Access::Buffered);
        let file = file.map_err(SnapshotError::in_file(&name))?;
        Ok(Self {
            disk,
            name,
            file,
            min_free,
            len: 0,
            synced: 0,
            is_named: false,
        })
    }

    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.write_all(bytes)
            .map_err(SnapshotError::in_file(&self.name))
    }

    pub(crate) fn sync(&self) -> Result<(), SnapshotError> {
        if planted(Bug::SnapshotNotSynced) {
            return Ok(());
        }
        self.file.sync().map_err(SnapshotError::in_file(&self.name))
    }

    /// Gives the file its name. The caller syncs the directory.
    pub(crate) fn rename(mut self, name: &str) -> Result<(), SnapshotError> {
        self.disk
            .rename(&self.name, name)
            .map_err(SnapshotError::in_file(name))?;
        self.is_named = true;
        Ok(())
    }
}

impl Write for UnfinishedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(bytes, self.len)?;
        self.len += bytes.len() as u64;
        if self.len - self.synced >= SYNC_EVERY {
            if !has_room(self.disk.as_ref(), self.min_free, 0) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.file.sync()?;
            self.synced = self.len;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for UnfinishedFile {
    fn drop(&mut self) {
        if !self.is_named {
            // If this fails, the next start removes the file.
            let _ = self.disk.remove(&self.name);
        }
    }
}

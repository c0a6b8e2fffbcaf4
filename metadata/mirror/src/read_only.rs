//! A [`Disk`] that shows the copies of the metadata as a start would find them, and changes nothing.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_world::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};

/// The files of all copies. Each is opened on the first copy that has it.
///
/// Creating folders, syncing them and removing leftovers succeed without effect, because readers do that when they open a
/// folder. All other changes fail.
#[derive(Debug)]
pub struct ReadOnlyCopies {
    first: Arc<dyn Disk>,
    others: Vec<Arc<dyn Disk>>,
}

impl ReadOnlyCopies {
    /// `None` without any disk.
    #[must_use]
    pub fn new(disks: &[Arc<dyn Disk>]) -> Option<Self> {
        let read_only = |disk: &Arc<dyn Disk>| -> Arc<dyn Disk> {
            Arc::new(Self {
                first: Arc::clone(disk),
                others: Vec::new(),
            })
        };
        let (first, others) = disks.split_first()?;
        Some(Self {
            first: Arc::clone(first),
            others: others.iter().map(read_only).collect(),
        })
    }
}

fn refused<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyCopies {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        if mode == OpenMode::CreateNew {
            return refused();
        }
        match self.first.open(name, mode, access) {
            Ok(file) => Ok(Arc::new(ReadOnlyFile(file))),
            Err(error) => {
                let open = |disk: &Arc<dyn Disk>| disk.open(name, mode, access).ok();
                self.others.iter().find_map(open).ok_or(error)
            }
        }
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut names = BTreeSet::new();
        for disk in std::iter::once(&self.first).chain(&self.others) {
            match disk.list(dir) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                listed => names.extend(listed?),
            }
        }
        Ok(names.into_iter().collect())
    }

    fn create_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn overwrite_in_place(&self, _: &str) -> io::Result<()> {
        refused()
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        refused()
    }

    fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn space(&self) -> io::Result<Space> {
        self.first.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.first.capabilities()
    }

    fn lock(&self, _: &str) -> io::Result<Box<dyn DiskLock>> {
        refused()
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.first.path(name)
    }

    fn replicas(&self) -> Vec<Arc<dyn Disk>> {
        let first: Arc<dyn Disk> = Arc::new(Self {
            first: Arc::clone(&self.first),
            others: Vec::new(),
        });
        std::iter::once(first).chain(self.others.clone()).collect()
    }
}

#[derive(Debug)]
struct ReadOnlyFile(Arc<dyn DiskFile>);

impl DiskFile for ReadOnlyFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        refused()
    }

    fn sync(&self) -> io::Result<()> {
        refused()
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        refused()
    }

    fn allocate(&self, _: u64, _: u64) -> io::Result<()> {
        refused()
    }

    fn punch(&self, _: u64, _: u64) -> io::Result<()> {
        refused()
    }
}

//! The [`Disk`] that callers use. It reads from the first disk and writes to all of them.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cairn_world::{
    Access, AlignedBuf, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space, is_shortage,
};

use super::replicas::{self, Replicas};
use super::writer_thread::{Files, Job};

/// Several disks that are used like one.
#[derive(Debug)]
pub(super) struct Mirrored {
    replicas: Arc<Replicas>,
    capabilities: Capabilities,
    opened: AtomicU64,
    _held: Vec<Box<dyn DiskLock>>,
}

/// Whether an error is a normal answer of a disk that works.
const fn is_answer(kind: io::ErrorKind) -> bool {
    use io::ErrorKind::{
        AlreadyExists, InvalidInput, NotFound, StorageFull, Unsupported, WouldBlock,
    };
    matches!(
        kind,
        AlreadyExists | InvalidInput | NotFound | StorageFull | Unsupported | WouldBlock
    )
}

/// Passes on the result of the first disk. If the disk failed, the next start reads another one.
fn watched<T>(replicas: &Replicas, done: io::Result<T>) -> io::Result<T> {
    if let Err(error) = &done
        && !is_answer(error.kind())
        && !is_shortage(error)
    {
        replicas.first_failed();
    }
    done
}

impl Mirrored {
    /// Creates the disk, which keeps the locks in `held`.
    pub(super) fn new(replicas: Arc<Replicas>, held: Vec<Box<dyn DiskLock>>) -> Self {
        Self {
            capabilities: replicas.capabilities(),
            replicas,
            opened: AtomicU64::new(0),
            _held: held,
        }
    }

    /// Queues an operation on a file or folder for every copy.
    fn send(
        &self,
        name: &str,
        act: impl Fn(&dyn Disk, &str) -> io::Result<()> + Clone + Send + 'static,
    ) {
        self.replicas.send(self.replicas.is_log(name), 0, |disk| {
            let (act, name) = (act.clone(), name.to_owned());
            Box::new(move |_| act(disk.as_ref(), &name))
        });
    }
}

impl Disk for Mirrored {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let file = watched(&self.replicas, self.replicas.first.open(name, mode, access))?;
        let number = self.opened.fetch_add(1, Ordering::Relaxed);
        let is_log = self.replicas.is_log(name);
        self.replicas.send(is_log, 0, |disk| {
            let name = name.to_owned();
            Box::new(move |files| {
                if mode == OpenMode::CreateNew {
                    replicas::has_room(disk.as_ref())?;
                }
                files.insert(number, disk.open(&name, mode, access)?);
                Ok(())
            })
        });
        Ok(Arc::new(MirroredFile {
            file,
            number,
            is_log,
            replicas: Arc::clone(&self.replicas),
        }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.replicas.first.list(dir)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        watched(&self.replicas, self.replicas.first.create_dir(dir))?;
        self.send(dir, |disk, dir| disk.create_dir(dir));
        self.replicas.wait(self.replicas.is_log(dir))
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        // This is only a hint, so a copy may ignore it.
        self.send(dir, |disk, dir| {
            let _ = disk.overwrite_in_place(dir);
            Ok(())
        });
        self.replicas.first.overwrite_in_place(dir)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        // Any one of the disks may have lost the file.
        let is_missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
        let removed = watched(&self.replicas, self.replicas.first.remove(name));
        if removed.as_ref().err().is_none_or(is_missing) {
            self.send(name, move |disk, name| match disk.remove(name) {
                Err(error) if is_missing(&error) => Ok(()),
                removed => removed,
            });
        }
        removed
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        watched(&self.replicas, self.replicas.first.rename(from, to))?;
        let is_log = self.replicas.is_log(from);
        if is_log != self.replicas.is_log(to) {
            self.replicas.wait(!is_log)?;
        }
        let to = to.to_owned();
        self.send(from, move |disk, from| disk.rename(from, &to));
        if is_log != self.replicas.is_log(from) {
            self.replicas.wait(is_log)?;
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.send(dir, |disk, dir| disk.sync_dir(dir));
        watched(&self.replicas, self.replicas.first.sync_dir(dir))?;
        self.replicas.wait(self.replicas.is_log(dir))
    }

    fn space(&self) -> io::Result<Space> {
        self.replicas.first.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        let locks = self.replicas.disks().map(|disk| disk.lock(name));
        Ok(Box::new(Locks {
            _held: locks.collect::<io::Result<_>>()?,
        }))
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.replicas.first.path(name)
    }

    fn replicas(&self) -> Vec<Arc<dyn Disk>> {
        // A replica may not have written the newest files yet. If it fails to, it is left out.
        let _ = self.replicas.wait(false);
        self.replicas.disks().cloned().collect()
    }
}

#[derive(Debug)]
struct Locks {
    _held: Vec<Box<dyn DiskLock>>,
}

impl DiskLock for Locks {}

/// A file that is open on all disks.
#[derive(Debug)]
struct MirroredFile {
    file: Arc<dyn DiskFile>,
    number: u64,
    is_log: bool,
    replicas: Arc<Replicas>,
}

impl MirroredFile {
    /// Queues an operation on the file for every copy. The operation holds `bytes` in memory until it is done.
    fn send(
        &self,
        bytes: usize,
        act: impl Fn(&dyn DiskFile) -> io::Result<()> + Clone + Send + 'static,
    ) {
        let number = self.number;
        self.replicas.send(self.is_log, bytes, |_| {
            let act = act.clone();
            let job = move |files: &mut Files| {
                let file = files.get(&number).ok_or(io::ErrorKind::NotFound)?;
                act(file.as_ref())
            };
            Box::new(job) as Job
        });
    }
}

impl DiskFile for MirroredFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        watched(&self.replicas, self.file.read_at(buf, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let len = bytes.len();
        let mut copy = AlignedBuf::unfilled(len);
        if let Some(room) = copy.as_mut_slice().get_mut(..len) {
            room.copy_from_slice(bytes);
        }
        let copy = Arc::new(copy);
        // The copies write at the same time as the first disk, not after it: a write that fails there may have changed
        // the file all the same.
        self.send(len, move |file| {
            file.write_at(copy.as_slice().get(..len).unwrap_or_default(), offset)
        });
        watched(&self.replicas, self.file.write_at(bytes, offset))
    }

    fn sync(&self) -> io::Result<()> {
        self.send(0, |file| file.sync());
        watched(&self.replicas, self.file.sync())?;
        self.replicas.wait(self.is_log)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        watched(&self.replicas, self.file.set_len(len))?;
        self.send(0, move |file| file.set_len(len));
        Ok(())
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        watched(&self.replicas, self.file.allocate(offset, len))?;
        self.send(0, move |file| file.allocate(offset, len));
        Ok(())
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        watched(&self.replicas, self.file.punch(offset, len))?;
        self.send(0, move |file| file.punch(offset, len));
        Ok(())
    }
}

impl Drop for MirroredFile {
    fn drop(&mut self) {
        let number = self.number;
        self.replicas.send(self.is_log, 0, |_| {
            Box::new(move |files| {
                files.remove(&number);
                Ok(())
            })
        });
    }
}

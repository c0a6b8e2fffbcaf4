//! The [`Disk`] that callers use. It reads from the first disk and writes to all of them.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLockReadGuard};

use cairn_world::{
    Access, AlignedBuf, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space, is_shortage, lock,
    read_lock,
};

use super::replica::Lane;
use super::replicas::{self, Replicas};
use super::source::{self, OpenFile};
use super::writer_thread::{Files, Job, WriterFailure};

/// Several disks that are used like one.
#[derive(Debug)]
pub(super) struct Mirrored {
    replicas: Arc<Replicas>,
    capabilities: Capabilities,
    opened: AtomicU64,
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

/// Carries out an operation on the first disk. If the disk fails, the superblocks leave it out.
fn watched<T>(
    replicas: &Replicas,
    lane: Lane,
    operation: impl FnOnce(&dyn Disk) -> io::Result<T>,
) -> io::Result<T> {
    let done = replicas.first.run_in(lane, operation);
    if let Err(error) = &done
        && !is_answer(error.kind())
        && !is_shortage(error)
    {
        replicas.first_failed(&error.to_string());
    }
    done
}

/// Keeps a refill from looking at the files of a lane during a change.
fn changing(replicas: &Replicas, lane: Lane) -> RwLockReadGuard<'_, ()> {
    read_lock(lane.of(&replicas.gates))
}

impl Mirrored {
    pub(super) fn new(replicas: Arc<Replicas>, first: Capabilities) -> Self {
        Self {
            capabilities: replicas.capabilities(first),
            replicas,
            opened: AtomicU64::new(0),
        }
    }

    /// Queues an operation on a file or folder for every copy.
    fn send(
        &self,
        name: &str,
        act: impl Fn(&dyn Disk, &str) -> io::Result<()> + Clone + Send + 'static,
    ) {
        self.replicas.send(self.replicas.lane(name), 0, |disk| {
            let (act, name) = (act.clone(), name.to_owned());
            Box::new(move |_| act(disk.as_ref(), &name))
        });
    }

    fn note(&self, name: &str) {
        let lane = self.replicas.lane(name);
        self.replicas.note(lane, |changes| changes.note_file(name));
    }

    fn copied<'a>(&self, name: &'a str) -> Option<&'a str> {
        self.replicas.folders.has(name).then_some(name)
    }
}

impl Disk for Mirrored {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let lane = self.replicas.lane(name);
        let _changing = changing(&self.replicas, lane);
        let open = OpenFile {
            file: watched(&self.replicas, lane, |disk| disk.open(name, mode, access))?,
            name: self.copied(name).map(str::to_owned),
            access,
            lane,
        };
        let number = self.opened.fetch_add(1, Ordering::Relaxed);
        self.replicas.first.handles().files.insert(number, open);
        if mode == OpenMode::CreateNew {
            self.note(name);
        }
        self.replicas.send(lane, 0, |disk| {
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
            number,
            lane,
            replicas: Arc::clone(&self.replicas),
        }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.replicas.first.run(|disk| disk.list(dir))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        let lane = self.replicas.lane(dir);
        watched(&self.replicas, lane, |disk| disk.create_dir(dir))?;
        self.send(dir, |disk, dir| disk.create_dir(dir));
        self.replicas.wait(lane)
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        // This is only a hint, so a copy may ignore it.
        self.send(dir, |disk, dir| {
            let _ = disk.overwrite_in_place(dir);
            Ok(())
        });
        self.replicas.first.run(|disk| disk.overwrite_in_place(dir))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let lane = self.replicas.lane(name);
        let _changing = changing(&self.replicas, lane);
        // Any one of the disks may have lost the file.
        let is_missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
        let removed = watched(&self.replicas, lane, |disk| disk.remove(name));
        if removed.as_ref().err().is_none_or(is_missing) {
            self.replicas.first.note_moved(name, None);
            self.note(name);
            self.send(name, move |disk, name| match disk.remove(name) {
                Err(error) if is_missing(&error) => Ok(()),
                removed => removed,
            });
        }
        removed
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (lane, next) = (self.replicas.lane(from), self.replicas.lane(to));
        let _changing = changing(&self.replicas, lane);
        watched(&self.replicas, lane, |disk| disk.rename(from, to))?;
        self.replicas.first.note_moved(to, None);
        self.replicas.first.note_moved(from, self.copied(to));
        self.note(from);
        self.note(to);
        if lane != next {
            // A refill treats the lanes one after the other, so it begins again.
            let all = self.replicas.all();
            let filling = all.iter().filter(|one| one.is_fed() && !one.is_complete());
            let moved = WriterFailure::Fault("files were moved during the copy".to_owned());
            filling.for_each(|one| one.fail(&moved));
            self.replicas.wait(next)?;
        }
        let to = to.to_owned();
        self.send(from, move |disk, from| disk.rename(from, &to));
        Ok(())
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.send(dir, |disk, dir| disk.sync_dir(dir));
        let lane = self.replicas.lane(dir);
        watched(&self.replicas, lane, |disk| disk.sync_dir(dir))?;
        self.replicas.wait(lane)
    }

    fn space(&self) -> io::Result<Space> {
        self.replicas.first.run(|disk| disk.space())
    }

    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        let first = self.replicas.first.run(|disk| disk.lock(name))?;
        (self.replicas.first.handles().locks).insert(name.to_owned(), first);
        let locks = Locks {
            name: name.to_owned(),
            replicas: Arc::clone(&self.replicas),
        };
        for replica in self.replicas.all().iter().filter(|one| one.has_copy()) {
            // A refill has locked the log already.
            if !lock(&replica.locks).contains_key(name) {
                let held = replica.disk.lock(name)?;
                lock(&replica.locks).insert(name.to_owned(), held);
            }
        }
        Ok(Box::new(locks))
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.replicas.first.disk()?.path(name)
    }

    fn replicas(&self) -> Vec<Arc<dyn Disk>> {
        // A replica may not have written the newest files yet. If it fails to, it is left out.
        let _ = self.replicas.wait(Lane::Files);
        if self.replicas.all().is_empty() || self.replicas.first.check_open().is_err() {
            return Vec::new();
        }
        self.replicas.disks()
    }
}

/// Releases a lock on all disks when it is dropped. The disks keep the locks, so that a closed mirror can release them.
#[derive(Debug)]
struct Locks {
    name: String,
    replicas: Arc<Replicas>,
}

impl DiskLock for Locks {}

impl Drop for Locks {
    fn drop(&mut self) {
        let first = self.replicas.first.handles().locks.remove(&self.name);
        drop(first);
        for replica in self.replicas.all() {
            let held = lock(&replica.locks).remove(&self.name);
            drop(held);
        }
    }
}

/// A file that is open on all disks.
#[derive(Debug)]
struct MirroredFile {
    number: u64,
    lane: Lane,
    replicas: Arc<Replicas>,
}

impl MirroredFile {
    fn open_file(&self) -> io::Result<OpenFile> {
        let handles = self.replicas.first.handles();
        let open = handles.files.get(&self.number);
        open.cloned().ok_or_else(source::closed)
    }

    /// Queues an operation on the file for every copy. The operation holds `bytes` in memory until it is done.
    fn send(
        &self,
        open: &OpenFile,
        bytes: usize,
        act: impl Fn(&dyn DiskFile) -> io::Result<()> + Clone + Send + 'static,
    ) {
        let (number, is_copied) = (self.number, open.name.is_some());
        self.replicas.send(self.lane, bytes, |_| {
            let act = act.clone();
            let job = move |files: &mut Files| match files.get(&number) {
                Some(file) => act(file.as_ref()),
                None if is_copied => Err(io::ErrorKind::NotFound.into()),
                None => Ok(()),
            };
            Box::new(job) as Job
        });
    }

    /// Changes the length or the blocks of the file, on the first disk and then on the others.
    fn reshape(
        &self,
        act: impl Fn(&dyn DiskFile) -> io::Result<()> + Clone + Send + 'static,
    ) -> io::Result<()> {
        let _changing = changing(&self.replicas, self.lane);
        let open = self.open_file()?;
        let done = watched(&self.replicas, self.lane, |_| act(open.file.as_ref()));
        if let Some(name) = &self.open_file()?.name {
            (self.replicas).note(self.lane, |changes| changes.note_file(name));
        }
        done.map(|()| self.send(&open, 0, act))
    }
}

impl DiskFile for MirroredFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let file = self.open_file()?.file;
        watched(&self.replicas, self.lane, |_| file.read_at(buf, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let _changing = changing(&self.replicas, self.lane);
        let (open, len) = (self.open_file()?, bytes.len());
        let all = self.replicas.all();
        if all.iter().any(|one| one.gets_writes(self.lane)) {
            let mut copy = AlignedBuf::unfilled(len);
            if let Some(room) = copy.as_mut_slice().get_mut(..len) {
                room.copy_from_slice(bytes);
            }
            let copy = Arc::new(copy);
            // The copies write at the same time as the first disk, not after it: a write that fails there may have changed
            // the file all the same.
            self.send(&open, len, move |file| {
                file.write_at(copy.as_slice().get(..len).unwrap_or_default(), offset)
            });
        }
        let done = watched(&self.replicas, self.lane, |_| {
            open.file.write_at(bytes, offset)
        });
        // Another thread may have renamed the file meanwhile.
        if let Some(name) = &self.open_file()?.name {
            self.replicas.note(self.lane, |changes| {
                changes.note_write(name, offset, len as u64);
            });
        }
        done
    }

    fn sync(&self) -> io::Result<()> {
        let open = self.open_file()?;
        self.send(&open, 0, |file| file.sync());
        watched(&self.replicas, self.lane, |_| open.file.sync())?;
        self.replicas.wait(self.lane)
    }

    fn forget_cached(&self) -> io::Result<()> {
        // A replica whose sync has failed is not part of the mirror any more.
        let file = self.open_file()?.file;
        self.replicas.first.run(|_| file.forget_cached())
    }

    fn len(&self) -> io::Result<u64> {
        let file = self.open_file()?.file;
        self.replicas.first.run(|_| file.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.reshape(move |file| file.set_len(len))
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.reshape(move |file| file.allocate(offset, len))
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.reshape(move |file| file.punch(offset, len))
    }
}

impl Drop for MirroredFile {
    fn drop(&mut self) {
        let number = self.number;
        let open = self.replicas.first.handles().files.remove(&number);
        drop(open);
        self.replicas.send(self.lane, 0, |_| {
            Box::new(move |files| {
                files.remove(&number);
                Ok(())
            })
        });
    }
}

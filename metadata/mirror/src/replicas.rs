//! The disks beside the first one, and the superblocks of all disks.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_world::{Capabilities, Disk, Entropy, lock};

use super::superblock::{self, Superblock};
use super::writer_thread::{Job, WriterThread};
use super::{Folders, copying};
use cairn_journal::two_slot::TwoSlot;

/// How long an operation of a disk may take before the mirror continues without the disk.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A new copy leaves one fiftieth of its disk free. Later the copy creates no file while less than that is free,
/// or less than [`FREE_MAX`] on a large disk: the last space is for deletes.
const FREE_PART: u64 = 50;
const FREE_MAX: u64 = 32 << 20;

/// Fails if a copy may not create another file on a disk.
pub(super) fn has_room(disk: &dyn Disk) -> io::Result<()> {
    let space = disk.space()?;
    if space.free < (space.total / FREE_PART).min(FREE_MAX) {
        Err(io::ErrorKind::StorageFull.into())
    } else {
        Ok(())
    }
}

/// A disk beside the first one. Every such disk has a superblock, but not every one holds a copy.
#[derive(Debug)]
pub(super) struct Replica {
    number: u64,
    /// The place of the disk in the list of the caller.
    place: usize,
    disk: Arc<dyn Disk>,
    superblock: Arc<Mutex<TwoSlot>>,
    /// Writes the log. It has a thread of its own so that no log entry waits for a snapshot.
    log: WriterThread,
    /// Writes all other files.
    files: WriterThread,
    /// Writes the superblock. It still works when the others have failed, so that the disk itself records that
    /// its copy is incomplete.
    superblocks: WriterThread,
    is_complete: AtomicBool,
    is_wanted: bool,
}

impl Replica {
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        place: usize,
        is_complete: bool,
        entropy: &dyn Entropy,
    ) -> io::Result<Self> {
        let (slot, number) = superblock::slot(disk.as_ref(), entropy)?;
        Ok(Self {
            number,
            place,
            disk,
            superblock: Arc::new(Mutex::new(slot)),
            log: WriterThread::start(TIMEOUT)?,
            files: WriterThread::start(TIMEOUT)?,
            superblocks: WriterThread::start(TIMEOUT)?,
            is_complete: AtomicBool::new(is_complete),
            is_wanted: false,
        })
    }

    fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    fn has_failed(&self) -> bool {
        self.log.has_failed() || self.files.has_failed() || self.superblocks.has_failed()
    }

    fn writer(&self, is_log: bool) -> &WriterThread {
        if is_log { &self.log } else { &self.files }
    }

    fn write_superblock(&self, superblock: &Superblock) {
        let (slot, bytes) = (Arc::clone(&self.superblock), superblock.encode(self.number));
        self.superblocks
            .send(0, Box::new(move |_| lock(&slot).write_both(&bytes)));
    }
}

/// The last superblock that was written to all disks, and how to write it to the first one.
#[derive(Debug)]
struct Announced {
    superblock: Superblock,
    slot: TwoSlot,
    number: u64,
    /// False once the first disk has failed. Then the next start reads another one.
    is_first_complete: bool,
}

/// All disks of the mirror.
#[derive(Debug)]
pub(super) struct Replicas {
    pub(super) first: Arc<dyn Disk>,
    folders: Folders,
    all: Vec<Replica>,
    announced: Mutex<Announced>,
    /// How many disks have a complete copy.
    copies: AtomicUsize,
    entropy: Arc<dyn Entropy>,
}

impl Replicas {
    pub(super) fn new(
        first: Arc<dyn Disk>,
        folders: Folders,
        newest: Superblock,
        entropy: &Arc<dyn Entropy>,
    ) -> io::Result<Self> {
        let (slot, number) = superblock::slot(first.as_ref(), entropy.as_ref())?;
        let announced = Announced {
            superblock: newest,
            slot,
            number,
            is_first_complete: true,
        };
        Ok(Self {
            first,
            folders,
            all: Vec::new(),
            announced: Mutex::new(announced),
            copies: AtomicUsize::new(1),
            entropy: Arc::clone(entropy),
        })
    }

    /// Adds a disk. It gets a copy if `is_wanted`.
    pub(super) fn add(&mut self, replica: Replica, is_wanted: bool) {
        self.all.push(Replica {
            is_wanted,
            ..replica
        });
    }

    /// Makes the wanted copies equal to the first disk, one after the other, and removes all others. If a disk
    /// fails or has no room, another one takes its place.
    pub(super) fn make_equal(&self) -> io::Result<()> {
        let (first, folders) = (self.first.as_ref(), &self.folders);
        let is_equal = |replica: &Replica| {
            let equal = copying::are_equal(first, replica.disk.as_ref(), folders);
            replica.is_complete() && equal.unwrap_or(false)
        };
        let (wanted, others): (Vec<&Replica>, _) =
            self.all.iter().partition(|replica| replica.is_wanted);
        let copies = 1 + wanted.len();
        let stale: Vec<&Replica> = wanted
            .into_iter()
            .filter(|replica| !is_equal(replica))
            .collect();
        for replica in stale.iter().filter(|replica| replica.is_complete()) {
            if let Err(error) = copying::complete_snapshots(replica.disk.as_ref(), first, folders) {
                tracing::warn!(target: crate::LOG_TARGET, disk = ?replica.disk, %error, "the snapshots of this copy of the metadata could not be compared");
            }
        }
        for replica in &others {
            replica.is_complete.store(false, Ordering::Release);
        }
        // Write a new superblock even if nothing has changed. A disk that was away still has an old one, which must
        // not count while the disk is overwritten.
        lock(&self.announced).superblock.complete.clear();
        self.announce()?;
        for replica in stale {
            self.fill(replica)?;
        }
        for replica in others {
            if self.copies() < copies && self.fill(replica)? {
                continue;
            }
            if let Err(error) = copying::clear(replica.disk.as_ref(), folders) {
                tracing::warn!(target: crate::LOG_TARGET, disk = ?replica.disk, %error, "an old copy of the metadata could not be removed");
            }
        }
        Ok(())
    }

    /// Copies everything to a disk. Returns whether that succeeded.
    fn fill(&self, replica: &Replica) -> io::Result<bool> {
        // The superblocks must say that the copy is incomplete before anything is written to it.
        let was_complete = replica.is_complete.swap(false, Ordering::AcqRel);
        self.announce()?;
        if let Err(error) = self.copy_to(replica, was_complete) {
            tracing::error!(target: crate::LOG_TARGET, disk = ?replica.disk, %error, "this disk gets no copy of the metadata");
            let _ = copying::clear(replica.disk.as_ref(), &self.folders);
            return Ok(false);
        }
        replica.is_complete.store(true, Ordering::Release);
        self.announce()?;
        Ok(true)
    }

    fn copy_to(&self, replica: &Replica, was_complete: bool) -> io::Result<()> {
        let (from, to) = (self.first.as_ref(), replica.disk.as_ref());
        let (space, needed) = (to.space()?, copying::needed(from, to, &self.folders)?);
        // A disk that had a complete copy has room for it.
        let spare = if was_complete {
            0
        } else {
            space.total / FREE_PART
        };
        if space.free < needed + spare {
            return Err(io::ErrorKind::StorageFull.into());
        }
        copying::copy(from, to, &self.folders, was_complete)
    }

    /// Writes to every superblock which disks have a complete copy. Disks that have failed are left out, and get no
    /// further writes.
    ///
    /// # Errors
    /// Every disk has failed, or the first one could not write its superblock.
    fn announce(&self) -> io::Result<()> {
        let mut announced = lock(&self.announced);
        loop {
            let replicas = self.all.iter();
            let replicas =
                replicas.filter(|replica| replica.is_complete() && !replica.has_failed());
            let first = announced.is_first_complete.then_some(announced.number);
            let complete = first.into_iter().chain(replicas.map(|one| one.number));
            let complete: Vec<u64> = complete.collect();
            if complete.is_empty() {
                return Err(io::Error::other("every disk of the metadata has failed"));
            }
            if complete == announced.superblock.complete {
                break;
            }
            let next = (announced.superblock).changed(complete, self.entropy.as_ref());
            if announced.is_first_complete {
                let bytes = next.encode(announced.number);
                announced.slot.write_both(&bytes)?;
            }
            self.all.iter().for_each(|one| one.write_superblock(&next));
            // If one of these writes fails, the next round leaves its disk out.
            self.all.iter().for_each(|one| drop(one.superblocks.wait()));
            announced.superblock = next;
        }
        // A failed replica counts as complete until now, so that a sync that it missed waits for the superblocks.
        let complete = &announced.superblock.complete;
        self.copies.store(complete.len(), Ordering::Relaxed);
        let is_left_out = |one: &&Replica| !complete.contains(&one.number);
        for replica in self.all.iter().filter(is_left_out) {
            if replica.is_complete.swap(false, Ordering::AcqRel) {
                tracing::error!(target: crate::LOG_TARGET, disk = ?replica.disk, "this disk's copy of the metadata is incomplete from now on: the next start copies it again");
            }
        }
        Ok(())
    }

    pub(super) fn is_log(&self, name: &str) -> bool {
        name.split('/').next() == Some(&self.folders.log)
    }

    fn complete(&self) -> impl Iterator<Item = &Replica> {
        self.all.iter().filter(|replica| replica.is_complete())
    }

    /// Queues a job for every copy. Each job holds `bytes` in memory until it is done.
    pub(super) fn send(&self, is_log: bool, bytes: usize, job: impl Fn(Arc<dyn Disk>) -> Job) {
        for replica in self.complete() {
            let job = job(Arc::clone(&replica.disk));
            replica.writer(is_log).send(bytes, job);
        }
    }

    /// Waits until every copy has done its jobs, or is recorded as incomplete.
    ///
    /// # Errors
    /// Every disk has failed.
    pub(super) fn wait(&self, is_log: bool) -> io::Result<()> {
        let failed =
            |replica: &Replica| replica.writer(is_log).wait().is_err() || replica.has_failed();
        match self.complete().filter(|replica| failed(replica)).count() {
            0 => Ok(()),
            _ => self.announce(),
        }
    }

    /// Notes that the first disk has lost data. The copies have it, and the next start reads one of them.
    pub(super) fn first_failed(&self) {
        if self.complete().next().is_none() || !lock(&self.announced).is_first_complete {
            return;
        }
        let done = self.wait(true).and_then(|()| self.wait(false));
        lock(&self.announced).is_first_complete = false;
        match done.and_then(|()| self.announce()) {
            Ok(()) => {
                tracing::error!(target: crate::LOG_TARGET, disk = ?self.first, "the metadata's disk failed: the next start reads the copy on another disk");
            }
            Err(error) => {
                tracing::error!(target: crate::LOG_TARGET, %error, "the metadata's disk failed, and no copy can replace it");
            }
        }
    }

    /// How many disks have a complete copy.
    pub(super) fn copies(&self) -> usize {
        self.copies.load(Ordering::Relaxed)
    }

    /// Whether the disk at `place` is written to, beside the first.
    pub(super) fn has_copy(&self, place: usize) -> bool {
        let mut complete = self.complete().filter(|replica| !replica.has_failed());
        complete.any(|replica| replica.place == place)
    }

    /// The disks that are written to, including the first.
    pub(super) fn disks(&self) -> impl Iterator<Item = &Arc<dyn Disk>> {
        std::iter::once(&self.first).chain(self.complete().map(|replica| &replica.disk))
    }

    /// The capabilities that all disks have.
    pub(super) fn capabilities(&self) -> Capabilities {
        let all = self.disks().map(|disk| disk.capabilities());
        all.fold(self.first.capabilities(), |all, one| Capabilities {
            direct: all.direct && one.direct,
            allocate: all.allocate && one.allocate,
            punch: all.punch && one.punch,
            alignment: all.alignment.max(one.alignment),
        })
    }
}

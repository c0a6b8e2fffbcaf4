//! All disks of the mirror, and their superblocks.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};

use cairn_journal::two_slot::TwoSlot;
use cairn_world::{Capabilities, Disk, Entropy, lock, read_lock, write_lock};

use super::refill::Changes;
use super::replica::{Feed, Lane, Replica};
use super::source::Source;
use super::superblock::{self, Found, Superblock};
use super::writer_thread::{Job, WriterFailure, WriterThread};
use super::{Folders, copying, directory_of};

/// A new copy leaves one fiftieth of its disk free. Later the copy creates no file while less than that is free,
/// or less than [`FREE_MAX`] on a large disk: the last space is for deletes.
pub(super) const FREE_PART: u64 = 50;
const FREE_MAX: u64 = 32 << 20;

/// The bytes that a copy leaves free on a disk of this size.
pub(super) fn left_free(total: u64) -> u64 {
    (total / FREE_PART).min(FREE_MAX)
}

/// Fails if a copy may not create another file on a disk.
pub(super) fn has_room(disk: &dyn Disk) -> io::Result<()> {
    let space = disk.space()?;
    if space.free < left_free(space.total) {
        Err(io::ErrorKind::StorageFull.into())
    } else {
        Ok(())
    }
}

/// The last superblock that was sent to the disks, and how to write it to the first one.
#[derive(Debug, Default)]
pub(super) struct Announced {
    pub(super) superblock: Superblock,
    /// False while a disk that works may lack the superblock.
    is_written: bool,
    /// The file on the first disk and the number of that disk. A disk that is used alone needs neither.
    slot: Option<(TwoSlot, u64)>,
    /// The numbers of the disks that have had a complete copy since the mirror was opened.
    pub(super) were_complete: BTreeSet<u64>,
}

#[derive(Debug)]
pub(super) struct Replicas {
    pub(super) first: Source,
    pub(super) folders: Folders,
    pub(super) all: RwLock<Vec<Arc<Replica>>>,
    /// For each lane. Locked for reading during a change, and for writing while a refill must see no change in progress.
    pub(super) gates: [RwLock<()>; 2],
    /// Locked while superblocks are written, which a hanging disk can prolong without limit.
    pub(super) announced: Mutex<Announced>,
    /// Why the first disk is to be left out, so that the next start reads another one.
    first_failure: Mutex<Option<String>>,
    /// False once the superblocks leave the first disk out.
    is_first_complete: AtomicBool,
    pub(super) entropy: Arc<dyn Entropy>,
}

impl Replicas {
    /// The first disk alone, without a superblock.
    pub(super) fn new(first: Arc<dyn Disk>, folders: Folders, entropy: &Arc<dyn Entropy>) -> Self {
        Self {
            first: Source::new(first),
            folders,
            all: RwLock::default(),
            gates: Default::default(),
            announced: Mutex::default(),
            first_failure: Mutex::default(),
            is_first_complete: AtomicBool::new(true),
            entropy: Arc::clone(entropy),
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<Replica>> {
        read_lock(&self.all).clone()
    }

    pub(super) fn at(&self, place: usize) -> Option<Arc<Replica>> {
        let all = read_lock(&self.all);
        all.iter().find(|one| one.place == place).cloned()
    }

    /// Gives the first disk a superblock if it has none.
    pub(super) fn open_superblock(&self, announced: &mut Announced) -> io::Result<()> {
        if announced.slot.is_none() {
            let open = |disk: &dyn Disk| superblock::slot(disk, self.entropy.as_ref());
            announced.slot = Some(self.first.run(open)?);
        }
        Ok(())
    }

    /// Records that only the first disk has a complete copy, whatever other disks say.
    pub(super) fn claim(&self, now: u64) -> io::Result<()> {
        let mut announced = lock(&self.announced);
        let found = self.first.run(|disk| {
            superblock::claim(disk, now, self.entropy.as_ref())?;
            Found::on(disk, "")
        })?;
        *announced = Announced {
            superblock: found.superblock.unwrap_or_default(),
            is_written: true,
            ..Announced::default()
        };
        self.open_superblock(&mut announced)
    }

    /// Makes the first of the `others` equal to the first disk, one after the other, until there are enough `copies`, and
    /// removes all further copies. If a disk fails or has no room, another one takes its place.
    pub(super) fn make_equal(
        &self,
        first: &dyn Disk,
        newest: Superblock,
        others: Vec<Arc<Replica>>,
        copies: usize,
    ) -> io::Result<()> {
        let mut announced = lock(&self.announced);
        announced.superblock = newest;
        self.open_superblock(&mut announced)?;
        drop(announced);
        write_lock(&self.all).clone_from(&others);
        let folders = &self.folders;
        let is_stale = |replica: &&Arc<Replica>| {
            let equal = copying::are_equal(first, replica.disk.as_ref(), folders);
            !(replica.is_complete() && equal.unwrap_or(false))
        };
        let (wanted, spare) = others.split_at(copies.saturating_sub(1).min(others.len()));
        let stale: Vec<&Arc<Replica>> = wanted.iter().filter(is_stale).collect();
        for replica in stale.iter().filter(|replica| replica.is_complete()) {
            if let Err(error) = copying::complete_snapshots(replica.disk.as_ref(), first, folders) {
                tracing::warn!(disk = directory_of(replica.disk.as_ref()), %error, "the snapshots of this copy of the metadata could not be compared");
            }
        }
        for replica in spare {
            replica.set_complete(false);
        }
        // This writes a new superblock even if nothing has changed. A disk that was away still has an old one, which must
        // not count while the disk is overwritten.
        self.announce()?;
        for replica in stale {
            self.fill(first, replica)?;
        }
        for replica in spare {
            if self.copies() < copies && self.fill(first, replica)? {
                continue;
            }
            if let Err(error) = copying::clear(replica.disk.as_ref(), folders) {
                tracing::warn!(disk = directory_of(replica.disk.as_ref()), %error, "an old copy of the metadata could not be removed");
            }
        }
        Ok(())
    }

    /// Copies everything to a disk. Returns whether that succeeded.
    fn fill(&self, first: &dyn Disk, replica: &Replica) -> io::Result<bool> {
        // The superblocks must say that the copy is incomplete before anything is written to it.
        let was_complete = replica.set_complete(false);
        self.announce()?;
        if let Err(error) = self.copy(first, replica.disk.as_ref(), was_complete) {
            tracing::error!(disk = directory_of(replica.disk.as_ref()), %error, "this disk gets no copy of the metadata");
            let _ = copying::clear(replica.disk.as_ref(), &self.folders);
            return Ok(false);
        }
        self.admit(replica)?;
        Ok(true)
    }

    fn copy(&self, from: &dyn Disk, to: &dyn Disk, was_complete: bool) -> io::Result<()> {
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

    /// Counts a replica that is equal to the first disk as complete, unless it has failed meanwhile.
    pub(super) fn admit(&self, replica: &Replica) -> io::Result<()> {
        let mut announced = lock(&self.announced);
        if !replica.has_failed() {
            replica.set_complete(true);
        }
        self.write_superblocks(&mut announced)
    }

    fn announce(&self) -> io::Result<()> {
        self.write_superblocks(&mut lock(&self.announced))
    }

    /// Writes to every superblock which disks have a complete copy. Disks that have failed are left out, and get no
    /// further writes.
    ///
    /// # Errors
    /// Every disk has failed, the first one could not write its superblock, or the mirror is closed.
    pub(super) fn write_superblocks(&self, announced: &mut Announced) -> io::Result<()> {
        let all = self.all();
        let Some((slot, own)) = &mut announced.slot else {
            return self.first.check_open();
        };
        loop {
            self.first.check_open()?;
            let replicas = all.iter().filter(|replica| replica.has_copy());
            let mut complete: Vec<u64> = replicas.map(|one| one.number).collect();
            if complete.is_empty() && self.is_first_complete() {
                *lock(&self.first_failure) = None;
            }
            let has_first = self.first_failure().is_none();
            if has_first {
                complete.insert(0, *own);
            }
            if complete.is_empty() {
                return Err(io::Error::other("every disk of the metadata has failed"));
            }
            if announced.is_written && complete == announced.superblock.complete {
                self.is_first_complete.store(has_first, Ordering::Release);
                break;
            }
            // The replicas come first. If the first disk hangs and wakes up after they have continued without it, its
            // superblock must be part of their history.
            announced.superblock = (announced.superblock).changed(complete, self.entropy.as_ref());
            announced.is_written = false;
            let next = &announced.superblock;
            all.iter().for_each(|one| one.write_superblock(next));
            let written = if has_first {
                self.first.run(|_| slot.write_both(&next.encode(*own)))
            } else {
                Ok(())
            };
            // If one of these writes fails, the next round leaves its disk out.
            let working = all.iter().filter(|one| !one.hangs());
            WriterThread::wait_for_all(&working.map(|one| &one.superblocks).collect::<Vec<_>>());
            written?;
            announced.is_written = true;
        }
        // A failed replica counts as complete until now, so that a sync that it missed waits for the superblocks.
        let complete = &announced.superblock.complete;
        announced.were_complete.extend(complete);
        for replica in all.iter().filter(|one| !complete.contains(&one.number)) {
            if let Some(failure) = replica.failure()
                && replica.set_complete(false)
                && let WriterFailure::Fault(why) = failure
            {
                tracing::error!(
                    disk = directory_of(replica.disk.as_ref()),
                    why,
                    "this disk's copy of the metadata is incomplete until the disk works again"
                );
            }
        }
        Ok(())
    }

    pub(super) fn lane(&self, name: &str) -> Lane {
        if name.split('/').next() == Some(&self.folders.log) {
            Lane::Log
        } else {
            Lane::Files
        }
    }

    /// Queues a job for every replica that gets the writes. Each job holds `bytes` in memory until it is done.
    pub(super) fn send(&self, lane: Lane, bytes: usize, job: impl Fn(Arc<dyn Disk>) -> Job) {
        for replica in self.all().iter().filter(|one| one.gets_writes(lane)) {
            let job = job(Arc::clone(&replica.disk));
            replica.writer(lane).send(bytes, job);
        }
    }

    /// Tells the replicas that are being filled about a change of the first disk, after it has happened.
    pub(super) fn note(&self, lane: Lane, note: impl Fn(&mut Changes)) {
        for replica in read_lock(&self.all).iter() {
            if let Feed::Changes(changes) = &mut *replica.feed(lane) {
                note(changes);
            }
        }
    }

    /// Waits until every copy has done its jobs, or is recorded as incomplete.
    ///
    /// # Errors
    /// Every disk has failed, or the mirror is closed.
    pub(super) fn wait(&self, lane: Lane) -> io::Result<()> {
        let mut fed = self.all();
        fed.retain(|one| one.gets_writes(lane));
        WriterThread::wait_for_all(&fed.iter().map(|one| one.writer(lane)).collect::<Vec<_>>());
        if fed.iter().any(|one| one.has_failed()) {
            self.announce()?;
        }
        self.first.check_open()
    }

    /// Notes that the first disk has lost data. The copies have it, and the next start reads one of them.
    pub(super) fn first_failed(&self, why: &str) {
        let has_other = self.all().iter().any(|one| one.has_copy());
        if !has_other || self.first_failure().is_some() || self.first.check_open().is_err() {
            return;
        }
        // The replicas decide alone from now on, so an error of the first disk must not end this.
        *lock(&self.first_failure) = Some(why.to_owned());
        let done = Lane::BOTH.into_iter().try_for_each(|lane| self.wait(lane));
        let done = done.and_then(|()| self.announce());
        let disk = self.first.disk().map(|disk| directory_of(disk.as_ref()));
        if done.is_ok() && !self.is_first_complete() {
            tracing::error!(
                disk,
                why,
                "the metadata's disk failed, so the copy on another disk takes its place"
            );
        } else {
            tracing::error!(
                disk,
                why,
                "the metadata's disk failed, and no copy can replace it"
            );
        }
    }

    pub(super) fn first_failure(&self) -> Option<String> {
        lock(&self.first_failure).clone()
    }

    pub(super) fn is_first_complete(&self) -> bool {
        self.is_first_complete.load(Ordering::Acquire)
    }

    /// How many disks have a complete copy.
    pub(super) fn copies(&self) -> usize {
        let replicas = self.all().iter().filter(|one| one.has_copy()).count();
        usize::from(self.is_first_complete()) + replicas
    }

    /// Makes every later operation fail, and every sync that has not returned yet.
    pub(super) fn close(&self) {
        self.first.close();
        self.all().iter().for_each(|one| one.close());
    }

    /// Lets go of the first disk of a closed mirror. Returns false while an operation can still change it.
    pub(super) fn release_first(&self) -> bool {
        if !self.first.release() {
            return false;
        }
        // A thread that has the lock gets no further than its next look at the first disk.
        lock(&self.announced).slot = None;
        true
    }

    /// Lets go of a replica. Returns false while the mirror needs it, or an operation can still change it.
    pub(super) fn release(&self, place: usize) -> bool {
        let Some(replica) = self.at(place) else {
            return true;
        };
        if self.first.check_open().is_ok() {
            // A sync that the replica has missed must not return before the superblocks leave it out.
            if replica.is_fed() || replica.is_complete() && self.announce().is_err() {
                return false;
            }
        }
        replica.close();
        let is_released = replica.release();
        if is_released {
            write_lock(&self.all).retain(|one| !Arc::ptr_eq(one, &replica));
        }
        is_released
    }

    /// The disks that are written to, including the first.
    pub(super) fn disks(&self) -> Vec<Arc<dyn Disk>> {
        let complete = self.all().into_iter().filter(|one| one.is_complete());
        let others = complete.map(|replica| Arc::clone(&replica.disk));
        self.first.disk().into_iter().chain(others).collect()
    }

    /// The capabilities that all disks have.
    pub(super) fn capabilities(&self, first: Capabilities) -> Capabilities {
        let all = self.disks().into_iter().map(|disk| disk.capabilities());
        all.fold(first, |all, one| Capabilities {
            direct: all.direct && one.direct,
            allocate: all.allocate && one.allocate,
            punch: all.punch && one.punch,
            alignment: all.alignment.max(one.alignment),
        })
    }
}

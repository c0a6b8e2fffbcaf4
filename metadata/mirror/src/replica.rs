//! A disk beside the one that is read. Every such disk has a superblock, but not every one holds a copy.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_journal::two_slot::TwoSlot;
use cairn_world::{Disk, DiskLock, Entropy, lock};

use super::refill::Changes;
use super::superblock::{self, Superblock};
use super::writer_thread::{WriterFailure, WriterThread};

/// How long an operation of a disk may take before the mirror continues without the disk.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The log and the other files are written independently, so that no log entry waits for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Log,
    Files,
}

impl Lane {
    pub(super) const BOTH: [Self; 2] = [Self::Files, Self::Log];

    /// The item of this lane in a pair.
    pub(super) const fn of<T>(self, pair: &[T; 2]) -> &T {
        let [log, files] = pair;
        match self {
            Self::Log => log,
            Self::Files => files,
        }
    }
}

/// What a replica gets of the writes in a lane.
#[derive(Debug, Default)]
pub(super) enum Feed {
    #[default]
    Nothing,
    /// Only their places, because the replica is being filled.
    Changes(Changes),
    /// All writes, and every sync waits for the replica.
    Writes,
}

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) number: u64,
    /// The place of the disk in the list of the caller.
    pub(super) place: usize,
    pub(super) disk: Arc<dyn Disk>,
    superblock: Arc<Mutex<TwoSlot>>,
    writers: [WriterThread; 2],
    feeds: [Mutex<Feed>; 2],
    /// Writes the superblock. It still works when the others have failed, so that the disk itself records that
    /// its copy is incomplete.
    pub(super) superblocks: WriterThread,
    /// Stays true after a failure until the superblocks leave the replica out. Nothing is acknowledged in between.
    is_complete: AtomicBool,
    pub(super) locks: Mutex<BTreeMap<String, Box<dyn DiskLock>>>,
}

impl Replica {
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        place: usize,
        entropy: &dyn Entropy,
    ) -> io::Result<Self> {
        let (slot, number) = superblock::slot(disk.as_ref(), entropy)?;
        Ok(Self {
            number,
            place,
            disk,
            superblock: Arc::new(Mutex::new(slot)),
            writers: [WriterThread::start(TIMEOUT)?, WriterThread::start(TIMEOUT)?],
            feeds: Default::default(),
            superblocks: WriterThread::start(TIMEOUT)?,
            is_complete: AtomicBool::new(false),
            locks: Mutex::default(),
        })
    }

    pub(super) fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    /// Returns whether the replica was complete before.
    pub(super) fn set_complete(&self, is_complete: bool) -> bool {
        for lane in Lane::BOTH {
            *self.feed(lane) = if is_complete {
                Feed::Writes
            } else {
                Feed::Nothing
            };
        }
        self.is_complete.swap(is_complete, Ordering::AcqRel)
    }

    /// Whether the replica is complete and works.
    pub(super) fn has_copy(&self) -> bool {
        self.is_complete() && !self.has_failed()
    }

    /// Whether the replica works, and has a copy or is getting one.
    pub(super) fn is_fed(&self) -> bool {
        !matches!(*self.feed(Lane::Log), Feed::Nothing) && !self.has_failed()
    }

    pub(super) fn gets_writes(&self, lane: Lane) -> bool {
        matches!(*self.feed(lane), Feed::Writes)
    }

    pub(super) fn feed(&self, lane: Lane) -> MutexGuard<'_, Feed> {
        lock(lane.of(&self.feeds))
    }

    pub(super) fn writer(&self, lane: Lane) -> &WriterThread {
        lane.of(&self.writers)
    }

    fn threads(&self) -> impl Iterator<Item = &WriterThread> {
        self.writers.iter().chain([&self.superblocks])
    }

    pub(super) fn has_failed(&self) -> bool {
        self.threads().any(WriterThread::has_failed)
    }

    pub(super) fn failure(&self) -> Option<WriterFailure> {
        self.threads().find_map(WriterThread::failure)
    }

    pub(super) fn hangs(&self) -> bool {
        self.threads().any(WriterThread::has_timed_out)
    }

    /// Writes nothing to the copy any more.
    pub(super) fn fail(&self, why: &WriterFailure) {
        self.writers.iter().for_each(|writer| writer.fail(why));
    }

    /// Takes no further jobs. A queued superblock is still written, because other disks may have it already.
    pub(super) fn close(&self) {
        let closed = || WriterFailure::Fault("it was closed".to_owned());
        self.fail(&self.failure().unwrap_or_else(closed));
        self.superblocks.close();
    }

    /// Releases the locks of a closed replica, unless a blocked operation can still change its disk. Returns whether it did.
    pub(super) fn release(&self) -> bool {
        if !self.threads().all(WriterThread::join) {
            return false;
        }
        let locks = std::mem::take(&mut *lock(&self.locks));
        drop(locks);
        true
    }

    pub(super) fn write_superblock(&self, superblock: &Superblock) {
        let (slot, bytes) = (Arc::clone(&self.superblock), superblock.encode(self.number));
        self.superblocks
            .send(0, Box::new(move |_| lock(&slot).write_both(&bytes)));
    }
}

//! The handle with which the owner of a mirror watches its copies, replaces lost ones, and closes it.

use std::io;
use std::sync::Arc;

use cairn_world::Disk;

use super::replica::Lane;
use super::replicas::Replicas;
use super::writer_thread::WriterFailure;
use super::{MirrorError, refill};

/// What a disk has of the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyState {
    /// Everything that was synced.
    Complete,
    /// A part, because [`Copies::refill`] is under way.
    Filling,
    /// Only the superblock.
    Spare,
    /// The disk has failed in this way.
    Failed(String),
    /// The mirror does not use the disk.
    Absent,
}

/// The copies of the metadata. A `place` is that of a disk in the list that [`super::open`] was given. Further disks get
/// further numbers. Only functions that say so wait for a disk.
#[derive(Clone, Debug)]
pub struct Copies {
    pub(super) source: usize,
    pub(super) replicas: Arc<Replicas>,
}

impl Copies {
    /// How many disks have a complete copy now.
    #[must_use]
    pub fn count(&self) -> usize {
        self.replicas.copies()
    }

    /// Whether a disk has a complete copy now. The disk that is read always counts.
    #[must_use]
    pub fn is_on(&self, place: usize) -> bool {
        place == self.source || self.state(place) == CopyState::Complete
    }

    /// What a disk has now.
    #[must_use]
    pub fn state(&self, place: usize) -> CopyState {
        if place == self.source {
            let failure = self.replicas.first_failure();
            return failure.map_or(CopyState::Complete, CopyState::Failed);
        }
        let Some(replica) = self.replicas.at(place) else {
            return CopyState::Absent;
        };
        match replica.failure() {
            Some(why) => CopyState::Failed(why.to_string()),
            None if replica.is_complete() => CopyState::Complete,
            None if replica.is_fed() => CopyState::Filling,
            None => CopyState::Spare,
        }
    }

    /// The number of the oldest unfinished operation on the disk that is read. If it stays the same, the disk hangs.
    #[must_use]
    pub fn oldest_operation(&self) -> Option<u64> {
        self.replicas.first.oldest_operation()
    }

    /// The number of the unfinished operation on the log of a complete copy. Commits wait for it.
    #[must_use]
    pub fn log_operation(&self, place: usize) -> Option<u64> {
        if place == self.source {
            return self.replicas.first.log_operation();
        }
        let replica = self.replicas.at(place).filter(|one| one.has_copy())?;
        replica.writer(Lane::Log).operation()
    }

    /// Treats a disk beside the one that is read as if it hung: no sync waits for it any more.
    pub fn leave_out(&self, place: usize, why: &str) {
        if let Some(replica) = self.replicas.at(place) {
            for lane in Lane::BOTH {
                replica.writer(lane).time_out(why);
            }
        }
    }

    /// Gives up the copy on a disk beside the one that is read, because there are enough others. [`Copies::refill`] then
    /// removes its files.
    pub fn retire(&self, place: usize) {
        // As after a failure, no sync that the disk has missed returns before the superblocks leave the disk out.
        if let Some(replica) = self.replicas.at(place) {
            replica.fail(&WriterFailure::Retired);
        }
    }

    /// Makes the next start read another disk, if there is one. The caller has seen errors in other files on the first one.
    /// Waits for the other disks.
    pub fn leave_first(&self, why: &str) {
        self.replicas.first_failed(why);
    }

    /// Takes a disk into the mirror, or takes it back after a failure, while the metadata is in use. The disk gets a copy if
    /// there are fewer than `copies`, and otherwise loses an old one. `prepare` runs before a copy is made, when no earlier
    /// operation can change the disk any more. Waits for the disk without a limit.
    ///
    /// # Errors
    /// The disk has no complete copy. The call can be repeated.
    pub fn refill(
        &self,
        place: usize,
        disk: Arc<dyn Disk>,
        copies: usize,
        prepare: &dyn Fn() -> io::Result<()>,
    ) -> Result<(), MirrorError> {
        if place == self.source {
            return Err(MirrorError::Locked);
        }
        refill::refill(&self.replicas, place, disk, copies, prepare)
    }

    /// Like [`super::claim`], for the disk of [`super::open_alone`]. Waits for that disk.
    ///
    /// # Errors
    /// The superblock could not be written.
    pub fn claim(&self, now: u64) -> io::Result<()> {
        self.replicas.claim(now)
    }

    /// Ends the use of all disks as a crash would: no sync succeeds from now on, not even one that is in progress. Returns
    /// the places of the disks that have everything that was synced. Other disks may have a superblock that says so too.
    #[must_use]
    pub fn close(&self) -> Vec<usize> {
        self.replicas.close();
        let first = self.replicas.is_first_complete().then_some(self.source);
        let complete = self.replicas.all().into_iter();
        let others = complete.filter(|one| one.is_complete());
        first
            .into_iter()
            .chain(others.map(|one| one.place))
            .collect()
    }

    /// Closes the files and locks on a disk that has no copy, or on any disk of a closed mirror. Returns false while a
    /// blocked operation can still change the disk. Waits for that disk.
    #[must_use]
    pub fn release(&self, place: usize) -> bool {
        if place == self.source {
            self.replicas.release_first()
        } else {
            self.replicas.release(place)
        }
    }
}

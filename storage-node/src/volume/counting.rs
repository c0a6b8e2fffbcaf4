//! The counter of an open disk.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};

use cairn_rpc::ShardError;
use cairn_wire::metadata::DiskCounter;
use cairn_wire::rollbacks::Counter;
use cairn_world::lock;
use tokio::sync::Notify;

use super::{Volume, counter};
use crate::counting::tracker::{Step, Tracker};

#[derive(Debug)]
pub(super) struct Counting {
    /// Never locked during I/O, because heartbeats read it.
    tracker: Mutex<Tracker>,
    /// Locked while the files are written.
    saving: Mutex<()>,
    has_written: AtomicBool,
    written: Notify,
}

impl Counting {
    pub(super) fn new(tracker: Tracker) -> Self {
        Self {
            tracker: Mutex::new(tracker),
            saving: Mutex::default(),
            has_written: AtomicBool::new(false),
            written: Notify::new(),
        }
    }

    /// Notes that a record or a tombstone was committed.
    pub(super) fn note_commit(&self) {
        if !self.has_written.swap(true, Ordering::SeqCst) {
            self.written.notify_one();
        }
    }
}

impl Volume {
    pub(crate) fn tracker(&self) -> MutexGuard<'_, Tracker> {
        lock(&self.counting.tracker)
    }

    /// Not 0 if the disk may have lost records without knowing which. Each such loss has another number.
    pub(crate) fn doubt(&self) -> u64 {
        self.tracker().doubt()
    }

    /// Waits for the first commit after [`Volume::note_writes`]. It can also return for an earlier one.
    pub(crate) async fn until_written(&self) {
        self.counting.written.notified().await;
    }

    /// Makes the counter advance if there were commits since the last call.
    pub(crate) fn note_writes(&self) {
        if self.counting.has_written.swap(false, Ordering::SeqCst) {
            self.tracker().note_write();
        }
    }

    pub(crate) fn next_step(&self, row: &DiskCounter) -> Step {
        self.tracker().next(row, self.entropy.as_ref())
    }

    /// Durably records the counter. A failure only stops the counter, and does not fail the disk.
    pub(crate) fn save_counter(&self, next: Counter) -> Result<(), ShardError> {
        self.check()?;
        let unavailable = |why: &dyn std::fmt::Display| ShardError::Unavailable(why.to_string());
        // On a disk that hangs, each attempt would otherwise occupy another thread.
        let saving = self.counting.saving.try_lock();
        let _saving = saving.map_err(|error| unavailable(&error))?;
        if !self.tracker().is_beyond(next) {
            counter::write(self.disk(), self.id(), next).map_err(|error| unavailable(&error))?;
            self.tracker().note_saved(next);
        }
        Ok(())
    }

    /// Refuses to delete shards until the metadata is known not to be older than the disk.
    pub(crate) fn check_deletion(&self) -> Result<(), ShardError> {
        if self.tracker().allows_deletion() {
            return Ok(());
        }
        let why = "the metadata may be older than the disk, so nothing is deleted";
        Err(ShardError::Unavailable(why.to_owned()))
    }
}

//! Group commit: the only place where client records become live and records are deleted.
//!
//! ```text
//!  jobs --> [ finish | delete | finish | .. ]           one group
//!              |        |
//!              v        v
//!           last runs, tombstone units                  merged into contiguous writes
//!              |
//!           one sync per file
//!              |
//!           one index batch, ledger, acknowledgements
//! ```
//!
//! The record of a rebuild is recorded as not live, and becomes live once it was read back
//! ([`Volume::land`]). A tombstone is durable before the index drops the record, and long before
//! the record's space is freed. Each step is deterministic; the committer thread only repeats it.

mod group;
mod queue;

use cairn_rpc::{ShardDelete, ShardError, ShardFound};
use cairn_world::lock;
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, oneshot};

use super::index::{SegmentRow, StateRow};
use super::{Reservation, Volume};
use crate::format::writer::Finished;
use crate::settings::Drive;
use group::Group;
pub(super) use queue::Queue;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Receives the result of a job.
pub(crate) type Ack = oneshot::Sender<Result<(), ShardError>>;

/// A job for the committer.
#[derive(Debug)]
pub(crate) enum Job {
    /// Completes a record after its other runs were written.
    Finish {
        /// The space of the record.
        reservation: Arc<Reservation>,
        /// The end of the record.
        finished: Box<Finished>,
        /// The permit of a client's upload. It is held until the job is done, even if the client no
        /// longer waits.
        permit: Option<OwnedSemaphorePermit>,
        /// Notified when the record is durable.
        ack: Ack,
    },
    /// Carries out deletes that metadata has committed.
    Delete {
        /// The incarnations to delete.
        deletes: Vec<ShardDelete>,
        /// Notified when the deletes are durable.
        ack: Ack,
    },
    /// Deletes the shards of slots that have left the disk.
    Release {
        /// The shards. Other shards of their incarnations stay.
        shards: Vec<ShardFound>,
        /// The lock of the disk's releases. It is held until the job is done, even if the caller no longer waits.
        lock: OwnedMutexGuard<()>,
        /// Notified when the deletes are durable.
        ack: Ack,
    },
}

/// The state that only the committer changes.
#[derive(Debug)]
pub(super) struct CommitState {
    pub(super) next_sequence: u64,
}

impl Volume {
    /// Adds a job to the queue. With [`Drive::Inline`], the job is done when this returns.
    pub(crate) fn submit(&self, job: Job) -> Result<(), ShardError> {
        self.check()?;
        self.queue.push(job)?;
        if self.settings.drive == Drive::Inline {
            while self.step() > 0 {}
        }
        Ok(())
    }

    /// Commits one group of jobs and returns their number.
    pub(crate) fn step(&self) -> usize {
        self.committer.work(|| self.commit_group())
    }

    fn commit_group(&self) -> usize {
        let mut commit_state = lock(&self.commit_state);
        let jobs = self.queue.take();
        let count = jobs.len();
        if count > 0 {
            let mut group = Group::new(jobs);
            let outcome = self.carry_out(&mut group, &mut commit_state);
            group.answer(outcome);
        }
        if self.fault().is_none() {
            // An error makes the disk read-only, so the next call reports it.
            let _poisoned = self.seal_drained(commit_state.next_sequence);
        }
        count
    }

    fn carry_out(
        &self,
        group: &mut Group,
        commit_state: &mut CommitState,
    ) -> Result<(), ShardError> {
        // `close` waits for the queued jobs, so `check` would be too strict here.
        if let Some(fault) = self.fault() {
            return Err(ShardError::Failed(fault.to_owned()));
        }
        group.stamp(self, commit_state)?;
        group.write(self)?;
        group.sync(self)?;
        self.counting.note_commit();
        let effects = self
            .index
            .edit(|edit| group.settle(edit))
            .map_err(|error| self.index_failed(&error))?;
        self.apply(effects);
        group.hand_over();
        group.release_tombstones(self);
        Ok(())
    }

    /// Sleeps until there are jobs for [`Volume::step`] or `stop` returns true.
    pub(crate) fn wait_for_jobs(&self, stop: &dyn Fn() -> bool) {
        self.queue.wait(stop);
    }

    /// Wakes all callers of [`Volume::wait_for_jobs`].
    pub(crate) fn wake(&self) {
        self.queue.wake();
    }

    pub(super) fn state_row(&self, clean: bool, next_sequence: u64) -> StateRow {
        StateRow {
            disk: self.id(),
            clean,
            next_segment: self.ledger().next_segment,
            next_sequence,
        }
    }

    /// Refuses new work, commits the queued jobs, seals all segments and marks the index as clean.
    pub(crate) fn close(&self) -> Result<(), ShardError> {
        if self.closed.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        while self.step() > 0 {}
        let commit_state = lock(&self.commit_state);
        if let Some(fault) = self.fault() {
            return Err(ShardError::Failed(fault.to_owned()));
        }
        self.ledger().drain_all();
        self.seal_drained(commit_state.next_sequence)?;
        // An upload that is still open keeps its segment unsealed. The next start then scans that
        // segment.
        let sealed = self.sealed_rows();
        let state = self.state_row(sealed.is_some(), commit_state.next_sequence);
        self.index
            .edit(|edit| {
                for (number, row) in sealed.iter().flatten() {
                    edit.put_segment(*number, row);
                }
                edit.put_state(&state);
                Ok(())
            })
            .and_then(|_| self.index.persist().map(drop))
            .map_err(|error| self.index_failed(&error))
    }

    /// The index rows of all segments, or `None` if one of them is not sealed.
    fn sealed_rows(&self) -> Option<Vec<(u64, SegmentRow)>> {
        let ledger = self.ledger();
        let all_sealed = ledger
            .segments
            .values()
            .all(|segment| segment.phase == super::Phase::Sealed);
        let numbers: Vec<u64> = ledger.segments.keys().copied().collect();
        drop(ledger);
        all_sealed.then(|| {
            numbers
                .into_iter()
                .filter_map(|number| Some((number, self.segment_row(number)?)))
                .collect()
        })
    }
}

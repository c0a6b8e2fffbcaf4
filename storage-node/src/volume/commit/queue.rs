//! The queue of the committer.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard};

use cairn_rpc::ShardError;
use cairn_world::{buggify, ignore_poison, lock};

use super::Job;
use crate::tuning::{GROUP_JOBS, GROUP_LONG_LEN, GROUP_RECORD_LEN_MIN, QUEUE_JOBS, RUN_LEN};

/// A bounded queue of jobs.
#[derive(Debug, Default)]
pub(in crate::volume) struct Queue {
    jobs: Mutex<VecDeque<Job>>,
    arrived: Condvar,
}

impl Queue {
    fn jobs(&self) -> MutexGuard<'_, VecDeque<Job>> {
        lock(&self.jobs)
    }

    /// Adds a job, or refuses it if the queue is full.
    pub(super) fn push(&self, job: Job) -> Result<(), ShardError> {
        let mut jobs = self.jobs();
        if jobs.len() >= QUEUE_JOBS {
            return Err(ShardError::Unavailable(
                "too many commits are waiting".to_owned(),
            ));
        }
        jobs.push_back(job);
        drop(jobs);
        self.arrived.notify_one();
        Ok(())
    }

    /// Removes the jobs of the next group. The group takes few long records, and other jobs pass those that are left. A
    /// long record for which nobody waits any more is dropped.
    pub(super) fn take(&self) -> Vec<Job> {
        let mut jobs = self.jobs();
        let most = if buggify("commit-group-of-one") {
            1
        } else {
            GROUP_JOBS
        };
        let mut group = Vec::with_capacity(jobs.len().min(most));
        let (mut passed, mut abandoned) = (Vec::new(), Vec::new());
        let mut long_len = 0;
        while group.len() < most
            && let Some(job) = jobs.pop_front()
        {
            match &job {
                Job::Finish { finished, ack, .. } if finished.unwritten() > RUN_LEN => {
                    if ack.is_closed() {
                        abandoned.push(job);
                    } else if long_len >= GROUP_LONG_LEN {
                        passed.push(job);
                    } else {
                        long_len += finished.unwritten().max(GROUP_RECORD_LEN_MIN);
                        group.push(job);
                    }
                }
                Job::Finish { .. } | Job::Delete { .. } | Job::Release { .. } => group.push(job),
            }
        }
        for job in passed.into_iter().rev() {
            jobs.push_front(job);
        }
        // Their reservations lock the ledger when they end.
        drop(jobs);
        drop(abandoned);
        group
    }

    /// Drops all jobs. Nothing of theirs was committed, and their callers get an error.
    pub(in crate::volume) fn clear(&self) {
        let jobs = std::mem::take(&mut *self.jobs());
        drop(jobs);
    }

    pub(in crate::volume) fn is_empty(&self) -> bool {
        self.jobs().is_empty()
    }

    /// Sleeps until there is a job or `stop` returns true. After changing what `stop` returns, call
    /// [`Queue::wake`].
    pub(super) fn wait(&self, stop: &dyn Fn() -> bool) {
        let mut jobs = self.jobs();
        while jobs.is_empty() && !stop() {
            jobs = ignore_poison(self.arrived.wait(jobs));
        }
    }

    pub(super) fn wake(&self) {
        // Holding the lock ensures that no thread is between its check of `stop` and its sleep.
        let jobs = self.jobs();
        self.arrived.notify_all();
        drop(jobs);
    }
}

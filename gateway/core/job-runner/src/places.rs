//! Limits how many submitted jobs a gateway works on at the same time.

use std::collections::BTreeSet;
use std::sync::Mutex;

use cairn_world::lock;

use super::tuning;

/// The names of the jobs that have a place.
#[derive(Debug, Default)]
pub(super) struct Places(Mutex<BTreeSet<String>>);

impl Places {
    /// Returns whether the job has a place now.
    pub(super) fn take(&self, job: &str) -> bool {
        let mut taken = lock(&self.0);
        taken.contains(job) || (taken.len() < tuning::JOBS_AT_ONCE && taken.insert(job.to_owned()))
    }

    /// Returns whether the job had a place.
    pub(super) fn free(&self, job: &str) -> bool {
        lock(&self.0).remove(job)
    }
}

//! What a running job and its archiver share: the progress, the rate limit and the permission to go on.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use cairn_api::backups::{ChunkProgress, Details, Phase};
use cairn_boxed::boxed;
use cairn_job_runner::Interim;
use cairn_service::Service;
use cairn_world::lock;

use crate::target::{self, Target};
use crate::{BackupError, BackupName};

#[derive(Debug, Default)]
pub(crate) struct RunState {
    pub(crate) details: Details,
    pub(crate) problem: Option<String>,
    pub(crate) rate: Option<u64>,
    /// Until when no other gateway can have the job, by the monotonic clock.
    pub(crate) confirmed_until: Duration,
    /// Counts every sign of progress.
    pub(crate) advances: u64,
    /// The number of objects in the backup, once all rows are copied.
    objects: Option<u64>,
    unreported_bytes: u64,
}

/// The work of one job on one gateway.
#[derive(Debug)]
pub struct Run {
    pub(crate) service: Arc<Service>,
    /// The name of the job.
    pub(crate) job: String,
    /// The name of the target.
    pub(crate) target: String,
    state: Mutex<RunState>,
}

impl Run {
    pub(crate) fn new(service: Arc<Service>, job: String, target: String) -> Self {
        Self {
            service,
            job,
            target,
            state: Mutex::default(),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, RunState> {
        lock(&self.state)
    }

    /// Notes the number of rows that were copied so far.
    pub fn note_rows(&self, rows: u64) {
        let mut state = self.state();
        state.details.phase = Phase::Rows;
        state.details.rows = rows;
        state.details.chunks = ChunkProgress::default();
        state.objects = None;
        state.advances += 1;
    }

    /// Notes the progress with the chunks of a backup that has this many objects.
    pub fn note_chunks(&self, progress: ChunkProgress, objects: u64) {
        let mut state = self.state();
        state.details.phase = Phase::Chunks;
        state.details.chunks = progress;
        state.objects = Some(objects);
        state.advances += 1;
    }

    /// Counts bytes that were written to the target.
    pub fn note_sent(&self, bytes: u64) {
        self.state().unreported_bytes += bytes;
    }

    /// Returns the current rate limit in bytes per second.
    pub fn rate(&self) -> Option<u64> {
        self.state().rate
    }

    /// Notes a sign of progress that has no number.
    pub fn note_progress(&self) {
        self.state().advances += 1;
    }

    /// Records a backup as this store's own, so that the store knows it after a crash, and also after a restore from that
    /// very backup. `backups` are those that the target has now.
    ///
    /// # Errors
    /// The metadata cannot be written, or another job or another copy of the store has the target.
    #[boxed]
    pub async fn announce(
        &self,
        name: &BackupName,
        backups: &[BackupName],
    ) -> Result<(), BackupError> {
        let announce = |target: &mut Target| {
            target.check_owner(backups)?;
            target.announced = Some(name.clone());
            Ok(())
        };
        self.update(&announce).await.map(drop)
    }

    /// Changes the document of the target, provided that this job still has the claim.
    pub(crate) async fn update(
        &self,
        change: &(dyn Fn(&mut Target) -> Result<(), BackupError> + Sync),
    ) -> Result<Target, BackupError> {
        let checked = |target: &mut Target| {
            self.check_claim(target)?;
            change(target)
        };
        target::update(&self.service, &self.target, &checked).await
    }

    /// As [`Run::update`], for a change that cannot be refused.
    pub(crate) async fn record(
        &self,
        change: &(dyn Fn(&mut Target) + Sync),
    ) -> Result<Target, BackupError> {
        let change = |target: &mut Target| {
            change(target);
            Ok(())
        };
        self.update(&change).await
    }

    pub(crate) fn check_claim(&self, target: &Target) -> Result<(), BackupError> {
        if target.worker.as_ref() == Some(&self.job) {
            return Ok(());
        }
        let why = "another job has taken the target";
        Err(BackupError::Passing(why.to_owned()))
    }

    /// Returns the progress for the row of the job.
    pub(crate) fn interim(&self) -> Interim {
        let mut state = self.state();
        // A backup does not go object by object, so the count of the job is an estimate from the bytes.
        let (objects, chunks) = (state.objects.unwrap_or(0), state.details.chunks);
        let done = u128::from(objects) * u128::from(chunks.done_bytes);
        let done = done.checked_div(chunks.total_bytes.into());
        Interim {
            objects: done
                .and_then(|done| done.try_into().ok())
                .unwrap_or(objects),
            expected: state.objects,
            new_bytes: std::mem::take(&mut state.unreported_bytes),
            details: serde_json::to_value(&state.details).unwrap_or_default(),
            problem: state.problem.clone(),
        }
    }

    /// Polls `work` only while no other gateway can have the job. A target checks no session, so a gateway that wakes up
    /// after a long pause must stop itself before it writes or deletes another file.
    pub(crate) async fn while_confirmed(
        &self,
        work: impl Future<Output = Result<(), BackupError>>,
    ) -> Result<(), BackupError> {
        let mut work = pin!(work);
        poll_fn(|context| {
            if self.service.clock.monotonic() < self.state().confirmed_until {
                return work.as_mut().poll(context);
            }
            let why = "the gateway has lost contact with the metadata";
            Poll::Ready(Err(BackupError::Passing(why.to_owned())))
        })
        .await
    }
}

//! Carries out one job: claims the target, makes attempts, and watches each of them.
//!
//! ```text
//!   claim ──> attempt: open, hold, rows, chunks, manifest, record, prune        in a task of its own
//!     ▲          │ every second: progress, rate limit, free space, stall        in the step of the job
//!     └─ pause ──┘ after a failure that may pass
//! ```

use std::sync::Arc;
use std::time::Duration;

use cairn_api::backups::Phase;
use cairn_api::shell_word;
use cairn_job_runner::{Work, describe_unchecked};
use cairn_service::cluster::SpaceWatch;
use tokio::sync::SemaphorePermit;
use tokio::task::JoinSet;

use crate::attempt::Attempt;
use crate::hold;
use crate::job::Specification;
use crate::target::{self, Target};
use crate::{BackupError, Backups, Run, tuning};

/// The step of a job.
pub(crate) struct Supervisor<'a> {
    backups: &'a Arc<Backups>,
    work: &'a Work<'a>,
    specification: Specification,
    run: Arc<Run>,
}

impl<'a> Supervisor<'a> {
    pub(crate) fn new(
        backups: &'a Arc<Backups>,
        work: &'a Work<'a>,
        specification: Specification,
    ) -> Self {
        let (job, target) = (work.name.to_owned(), specification.target.clone());
        Self {
            run: Arc::new(Run::new(Arc::clone(&backups.service), job, target)),
            backups,
            work,
            specification,
        }
    }

    fn now(&self) -> Duration {
        self.work.service.clock.monotonic()
    }

    /// Makes attempts until one succeeds, or further ones are pointless.
    pub(crate) async fn carry_out(self) -> Result<(), BackupError> {
        let mut failures = 0;
        loop {
            let begun = self.now();
            let outcome = self.claim_and_attempt().await;
            // If this fails, the hold ends with the job.
            self.end_hold().await.ok();
            if self.now().saturating_sub(begun) >= tuning::LONG_ATTEMPT {
                failures = 0;
            }
            failures += 1;
            let error = match outcome {
                Err(error) if error.may_pass() && failures < tuning::ATTEMPTS_MAX => error,
                outcome => {
                    self.report().await;
                    return outcome;
                }
            };
            tracing::warn!(job = self.run.job, %error, "a backup job will try again");
            self.run.state().details.phase = Phase::Waiting;
            self.run.state().problem = Some(format!("{error}; trying again"));
            let pause = tuning::TICK * 2_u32.pow(failures - 1);
            let until = self.now() + pause.min(tuning::ATTEMPT_PAUSE_MAX);
            while self.now() < until {
                self.wait().await;
            }
        }
    }

    /// Stores the progress. This also confirms that the gateway still holds the job.
    async fn report(&self) {
        let asked = self.now();
        self.work.save(self.run.interim()).await;
        self.run.state().confirmed_until = asked + tuning::UNCONFIRMED_MAX;
    }

    async fn wait(&self) {
        self.report().await;
        self.work.service.clock.sleep(tuning::TICK).await;
    }

    async fn end_hold(&self) -> Result<(), BackupError> {
        if self.run.state().details.hold_since_ms.is_some() {
            hold::remove(self.work.service, &self.run.job).await?;
            self.run.state().details.hold_since_ms = None;
        }
        Ok(())
    }

    /// Waits until no other job works on the target, and until the gateway has memory for another run.
    async fn claim(&self) -> Result<SemaphorePermit<'a>, BackupError> {
        let service = self.work.service;
        loop {
            let known = target::read(service, &self.run.target).await?;
            let mut waits_for = None;
            if let Some(other) = known.worker.as_ref().filter(|job| **job != self.run.job) {
                let job = describe_unchecked(service, other).await?;
                waits_for = job.and_then(|job| job.gateway.map(|_| job.name));
            }
            if waits_for.is_none()
                && let Ok(place) = self.backups.places.try_acquire()
            {
                if let Some(earlier) = &known.worker {
                    hold::remove(service, earlier).await?;
                }
                // A job also renews its own claim, because another job may just have found that claim lapsed.
                let claim = |target: &mut Target| {
                    if target.claims == known.claims {
                        let is_first = self.run.check_claim(target).is_err();
                        if let Some(schedule) = target.schedule
                            && self.specification.scheduled
                            && is_first
                        {
                            target.rate = schedule.rate;
                        }
                        target.worker = Some(self.run.job.clone());
                        target.claims += 1;
                    }
                    Ok(())
                };
                let claimed = target::update(service, &known.name, &claim).await?;
                if self.run.check_claim(&claimed).is_ok() {
                    let mut state = self.run.state();
                    (state.rate, state.details.waits_for) = (claimed.rate, None);
                    state.details.resumed |= self.run.check_claim(&known).is_ok();
                    return Ok(place);
                }
            }
            self.run.state().details.waits_for = waits_for;
            self.wait().await;
        }
    }

    async fn claim_and_attempt(&self) -> Result<(), BackupError> {
        let _place = self.claim().await?;
        self.run.state().problem = None;
        self.report().await;
        let attempt = Attempt {
            backups: Arc::clone(self.backups),
            specification: self.specification.clone(),
            run: Arc::clone(&self.run),
        };
        // Copying takes processor time, which the other jobs of the gateway must not wait for. Dropping the set aborts it.
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { attempt.run.while_confirmed(attempt.carry_out()).await });
        let outcome = self.watch(&mut tasks).await;
        tasks.shutdown().await;
        outcome
    }

    /// Returns the outcome of an attempt, or the reason for which it must be aborted.
    async fn watch(
        &self,
        attempt: &mut JoinSet<Result<(), BackupError>>,
    ) -> Result<(), BackupError> {
        let service = self.work.service;
        let mut space = SpaceWatch::default();
        let mut short_disk = None;
        let (mut advances, mut advanced) = (0, self.now());
        let ended = loop {
            tokio::select! {
                ended = attempt.join_next() => break ended,
                () = service.clock.sleep(tuning::TICK) => self.report().await,
            }
            let now_advances = self.run.state().advances;
            if std::mem::replace(&mut advances, now_advances) != now_advances {
                advanced = self.now();
            }
            self.check_stall(self.now().saturating_sub(advanced))?;
            // A failed query is no reason to give up the rows, which may have taken hours.
            if let Ok(known) = target::read(service, &self.run.target).await {
                self.run.check_claim(&known)?;
                self.run.state().rate = known.rate;
            }
            let holds = self.run.state().details.hold_since_ms.is_some();
            if holds
                && let Ok(status) = service.cluster().read_status().await
                && let Some(directory) = space.short_disk(&status)
                && status.work.as_ref().is_none_or(|work| work.condemned > 0)
            {
                tracing::warn!(
                    job = self.run.job,
                    directory,
                    "a disk is short of space, so the backup no longer delays deletions"
                );
                self.end_hold().await?;
                short_disk = Some(directory.to_owned());
            }
        };
        match (ended, short_disk) {
            (Some(Ok(Err(BackupError::Outdated))), Some(disk)) => Err(self.out_of_space(&disk)),
            (Some(Ok(outcome)), _) => outcome,
            (Some(Err(_)) | None, _) => Err(BackupError::Passing("its task has ended".to_owned())),
        }
    }

    /// Shows that a target hangs, and later ends the job. Verifying and pruning report no progress, and delay no deletion.
    fn check_stall(&self, silence: Duration) -> Result<(), BackupError> {
        let mut state = self.run.state();
        state.problem = None;
        let comparing = Duration::from_secs(state.details.rows / tuning::ROWS_PER_SECOND_MIN);
        if matches!(state.details.phase, Phase::Verifying | Phase::Pruning)
            || silence < tuning::SILENCE_SHOWN + comparing
        {
            return Ok(());
        }
        let why = format!(
            "the job has made no progress for {} minutes: check that {} responds",
            silence.as_secs() / 60,
            self.run.target
        );
        if silence >= tuning::STALL + comparing {
            return Err(BackupError::Refused(why));
        }
        state.problem = Some(why);
        Ok(())
    }

    fn out_of_space(&self, disk: &str) -> BackupError {
        BackupError::Refused(format!(
            "the disk {disk} was filling up, so deleted data was removed before the backup had copied it. Free some \
             space or raise the rate limit. `cairn backup create {}` then continues with the data that the target lacks",
            shell_word(&self.run.target)
        ))
    }
}

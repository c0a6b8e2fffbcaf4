//! One attempt of a job that has claimed its target.
//!
//! ```text
//!   open ──> back up ──> lock ──> verify a share ──> prune ──> survey
//!               └─ the target is full ─────────────> prune
//! ```
//!
//! Only a schedule verifies and prunes after a backup. A failure of these two steps does not fail the backup.

use std::sync::Arc;
use std::time::Duration;

use cairn_api::backups::{Phase, Pruned};

use crate::job::{Specification, Task};
use crate::retention::PruneOrder;
use crate::schedule::Schedule;
use crate::target::{self, Target};
use crate::watcher::TargetSurvey;
use crate::{BackupError, Backups, MadeBackup, OpenTarget, Run, hold};

pub(crate) struct Attempt {
    pub(crate) backups: Arc<Backups>,
    pub(crate) specification: Specification,
    pub(crate) run: Arc<Run>,
}

impl Attempt {
    pub(crate) async fn carry_out(&self) -> Result<(), BackupError> {
        let run = &self.run;
        let known = target::read(&run.service, &run.target).await?;
        let open = self.backups.open_known(&known).await?;
        let open = open.as_ref();
        if let Some(order) = self.specification.prune {
            self.prune(open, order).await?;
            if !order.dry_run {
                run.record(&|target| target.maintenance_failure = None)
                    .await?;
            }
            return self.survey(open).await.map(drop);
        }
        let mut backed_up = self.back_up(open).await;
        if let Err(BackupError::Full(why)) = &mut backed_up
            && let Some(schedule) = self.schedule().await?
        {
            // Otherwise what this run has sent would keep the target full, even after the store has shrunk.
            self.note_maintenance(self.prune_by(open, schedule).await)
                .await?;
            // The prune may have found damage. The job reports the full target even if the survey fails.
            self.survey(open).await.ok();
            let pruned = run.state().details.pruned.clone();
            if pruned.is_some_and(|pruned| pruned.kept_as_versions) {
                *why = format!("{why}. However, {}", Pruned::VERSIONING_WARNING);
            }
        }
        backed_up?;
        if !known.unrecorded.is_empty() {
            self.verify_all(open).await?;
        }
        let mut survey = self.survey(open).await?;
        if let Some(schedule) = self.schedule().await? {
            self.note_maintenance(self.maintain(open, schedule).await)
                .await?;
            survey = self.survey(open).await.unwrap_or(survey);
        }
        survey.check_newest(&run.target)?;
        self.check_imports()?;
        run.record(&|target| target.failure = None).await.map(drop)
    }

    /// A backup during a live import lacks objects, so whoever waits for it must not be told that it is complete. A schedule
    /// goes on, because its retries would lack the objects too, and the status reports its backup as incomplete.
    fn check_imports(&self) -> Result<(), BackupError> {
        let made = self.run.state().details.backup.clone();
        match made.filter(|made| made.importing_buckets > 0 && !self.specification.scheduled) {
            Some(made) => Err(BackupError::Refused(format!(
                "the backup {} was written while {} of the buckets were being imported, and lacks the objects that had not \
                 arrived. Keep the source, and take another backup when the import has finished",
                made.id, made.importing_buckets
            ))),
            None => Ok(()),
        }
    }

    /// Returns the current schedule, if it has started this job.
    async fn schedule(&self) -> Result<Option<Schedule>, BackupError> {
        let known = target::read(&self.run.service, &self.run.target).await?;
        Ok(known.schedule.filter(|_| self.specification.scheduled))
    }

    /// Checks that the store owns the target, and continues after its newest backup.
    async fn adopt(&self, open: &dyn OpenTarget) -> Result<Target, BackupError> {
        let backups = open.backups().await?;
        let adopt = |target: &mut Target| {
            target.check_owner(&backups)?;
            target.continue_after(&backups);
            target.unusable = None;
            Ok(())
        };
        self.run.update(&adopt).await
    }

    async fn survey(&self, open: &dyn OpenTarget) -> Result<TargetSurvey, BackupError> {
        let survey = TargetSurvey::take(open, &self.adopt(open).await?).await?;
        self.run.record(&|target| survey.note_in(target)).await?;
        Ok(survey)
    }

    async fn back_up(&self, open: &dyn OpenTarget) -> Result<(), BackupError> {
        let run = &self.run;
        self.adopt(open).await?;
        // An earlier attempt may have failed only after its backup.
        let earlier = run.state().details.backup.clone();
        let made = match earlier {
            Some(written) => written.into(),
            None => self.copy(open).await?,
        };
        // A manual backup counts for the status and the retention, so it needs the schedule's lock too.
        let known = target::read(&run.service, &run.target).await?;
        let scheduled = known.schedule.and_then(|schedule| schedule.lock_seconds);
        if let Some(seconds) = scheduled.max(self.specification.lock_seconds) {
            run.state().details.phase = Phase::Locking;
            let until_ms = open
                .lock(run, &made.name, Duration::from_secs(seconds))
                .await?;
            run.state().details.locked_until_ms = Some(until_ms);
        }
        if made.gaps > 0 {
            return Err(BackupError::Refused(format!(
                "the backup {} lacks {} of {} chunks, which could not be read. It has all other data, but counts neither \
                 for --keep nor for the age. `cairn admin repair` shows the cause, and `cairn admin lost` lists lost objects",
                made.name.id, made.gaps, made.chunks
            )));
        }
        Ok(())
    }

    async fn copy(&self, open: &dyn OpenTarget) -> Result<MadeBackup, BackupError> {
        let run = &self.run;
        run.state().details.hold_since_ms = Some(run.service.clock.wall());
        hold::place(&run.service, &run.job).await?;
        run.note_rows(0);
        let made = open.back_up(run).await;
        // If this fails, the supervisor tries again.
        if hold::remove(&run.service, &run.job).await.is_ok() {
            run.state().details.hold_since_ms = None;
        }
        let made = made?;
        tracing::info!(
            target_name = run.target,
            backup = made.name.id,
            gaps = made.gaps,
            "a backup is written"
        );
        run.state().details.backup = Some(made.clone().into());
        let warning = open.warning().await;
        run.record(&|target| target.warning.clone_from(&warning))
            .await?;
        run.state().details.warning = warning;
        Ok(made)
    }

    /// Settles unrecorded damage once the target accepts files again. The new backup may have reused the damaged data.
    async fn verify_all(&self, open: &dyn OpenTarget) -> Result<(), BackupError> {
        self.run.state().details.phase = Phase::Verifying;
        match open.verify(100, 0).await {
            Ok(_) => self
                .run
                .record(&|target| target.unrecorded.clear())
                .await
                .map(drop),
            // The survey takes over the result.
            Err(BackupError::Damaged(_)) if !open.unrecorded_damage().is_empty() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Verifies first, so that no intact backup gives way to a damaged one.
    async fn maintain(&self, open: &dyn OpenTarget, schedule: Schedule) -> Result<(), BackupError> {
        let run = &self.run;
        if let Some(percent) = schedule.verified_percent() {
            run.state().details.phase = Phase::Verifying;
            let turn = target::read(&run.service, &run.target).await?.verifications;
            let bytes = open.verify(percent, turn).await?;
            run.state().details.verified_bytes = bytes;
            run.record(&|target| target.verifications = turn + 1)
                .await?;
        }
        // The operator may have changed the rule during a long verification.
        match self.schedule().await? {
            Some(schedule) if !schedule.rule.keeps_all() => self.prune_by(open, schedule).await,
            Some(_) | None => Ok(()),
        }
    }

    async fn note_maintenance(&self, outcome: Result<(), BackupError>) -> Result<(), BackupError> {
        let run = &self.run;
        let Err(error) = outcome else {
            return run
                .record(&|target| target.maintenance_failure = None)
                .await
                .map(drop);
        };
        tracing::warn!(target_name = run.target, %error, "pruning or verifying backups has failed");
        target::record_failure(&run.service, &run.target, Task::Prune, &error).await
    }

    async fn prune_by(&self, open: &dyn OpenTarget, schedule: Schedule) -> Result<(), BackupError> {
        let order = PruneOrder {
            rule: schedule.rule,
            ..PruneOrder::default()
        };
        self.prune(open, order).await
    }

    async fn prune(&self, open: &dyn OpenTarget, order: PruneOrder) -> Result<(), BackupError> {
        let plan = self.adopt(open).await?.plan(order);
        self.run.state().details.phase = Phase::Pruning;
        let pruned = open.prune(plan).await?;
        let target_name = &self.run.target;
        if let Some(file) = pruned.damaged_files.first() {
            tracing::warn!(target_name, file, "a prune has found a damaged file");
        }
        if pruned.kept_as_versions && pruned.freed_bytes > 0 && !order.dry_run {
            tracing::warn!(target_name, "{}", Pruned::VERSIONING_WARNING);
        }
        let retained = pruned.retained;
        self.run.state().details.pruned = Some(pruned);
        let note = |target: &mut Target| {
            if !order.dry_run {
                target.retained_backups = retained;
            }
        };
        self.run.record(&note).await.map(drop)
    }
}

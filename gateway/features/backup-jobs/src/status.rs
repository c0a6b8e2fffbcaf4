//! The status of the backups, which the JSON API, the CLI, the console and the metrics show.

use cairn_api::backups::{
    BackupFailure, BackupSchedule, BackupStatus, BackupTargetStatus, Details, LastBackup,
    RunningBackup,
};
use cairn_api::jobs::Job;
use cairn_api::states::JobState;
use cairn_boxed::boxed;
use cairn_job_runner::describe_unchecked;
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use serde::Deserialize as _;

use crate::Backups;
use crate::target::{self, Failure, Target};

/// The age at which the backup of a target without a schedule is overdue. It allows for a weekly command from cron.
const UNSCHEDULED_AGE_MAX: u64 = 8 * 86_400;

const UNRECORDED_DAMAGE: &str = "some backups are damaged, and the target has refused the record of the damage. \
    `cairn backup verify` names them, but `cairn backup list` may not. The next backup verifies all data";

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

/// Returns the job that has claimed a target, unless it has ended.
pub(crate) async fn open_job(service: &Service, known: &Target) -> Result<Option<Job>, S3Error> {
    let Some(name) = &known.worker else {
        return Ok(None);
    };
    let job = describe_unchecked(service, name).await?;
    Ok(job.filter(|job| job.ended.is_none()))
}

fn running(job: Job, now_ms: u64) -> RunningBackup {
    let details = Details::deserialize(&job.details).ok();
    // The details of a job that no gateway works on are those of the past.
    let details = details.filter(|_| job.status == JobState::Running);
    let details = details.unwrap_or_default();
    let seconds_since = |since_ms: u64| now_ms.saturating_sub(since_ms) / 1_000;
    RunningBackup {
        status: job.status,
        bytes: job.bytes,
        hold_seconds: details.hold_since_ms.map(seconds_since),
        details,
        problem: job.problem,
        job: job.name,
    }
}

fn status_of(known: &Target, now_ms: u64) -> BackupTargetStatus {
    let good = known.last_good.as_ref();
    let since_ms = good.map_or(known.added_ms, |good| good.time_ms);
    let age_seconds = now_ms.saturating_sub(since_ms) / 1_000;
    let age_max = known.schedule.map_or(UNSCHEDULED_AGE_MAX, |schedule| {
        2 * schedule.every_seconds + 3_600
    });
    let failed = |failure: &Failure| BackupFailure {
        time: Some(time(failure.time_ms)),
        message: failure.message.clone(),
    };
    let unusable = known.unusable.clone().map(|message| BackupFailure {
        time: None,
        message,
    });
    let unrecorded = (!known.unrecorded.is_empty()).then(|| BackupFailure {
        time: None,
        message: UNRECORDED_DAMAGE.to_owned(),
    });
    let numbers = |(first, last): &(u64, u64)| {
        if first == last {
            first.to_string()
        } else {
            format!("{first}-{last}")
        }
    };
    BackupTargetStatus {
        target: known.name.clone(),
        last_backup: good.map(|good| LastBackup {
            importing_buckets: good.importing_buckets,
            id: good.name.id.clone(),
            time: time(good.time_ms),
        }),
        age_seconds,
        overdue: age_seconds > age_max,
        failure: unusable.or_else(|| known.failure.as_ref().map(failed)),
        maintenance_failure: known
            .maintenance_failure
            .as_ref()
            .map(failed)
            .or(unrecorded),
        damaged_backups: known.damaged_backups,
        retained_backups: known.retained_backups,
        abandoned: known.abandoned.iter().map(numbers).collect(),
        warning: known.warning.clone(),
        schedule: known.schedule.map(|schedule| BackupSchedule {
            every_seconds: schedule.every_seconds,
            at: schedule
                .at_minute
                .map(|at| format!("{:02}:{:02}", at / 60, at % 60)),
            keep: schedule.rule.keep,
            keep_daily: schedule.rule.keep_daily,
            keep_weekly: schedule.rule.keep_weekly,
            keep_monthly: schedule.rule.keep_monthly,
            verify_percent: schedule.verified_percent(),
            lock_seconds: schedule.lock_seconds,
            rate: schedule.rate,
            next: Some(time(schedule.next_ms(known.failure.as_ref(), now_ms))),
        }),
        running: None,
    }
}

impl Backups {
    /// Returns the names of the targets with a schedule, also in a restored store before its release.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn scheduled_targets(&self) -> Result<Vec<String>, S3Error> {
        let all = target::all(&self.service).await?.into_iter();
        let scheduled = all.filter(|stored| stored.document.schedule.is_some());
        Ok(scheduled.map(|stored| stored.document.name).collect())
    }

    /// Returns the status of all targets.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn status(&self) -> Result<BackupStatus, S3Error> {
        let known = self.known_targets().await?;
        let mut status = self.status_of_targets(&known).await?;
        // A restored store has proven the copy of its key.
        if !status.unreleased {
            status.uncopied_key = self.uncopied_key(&known).await?;
        }
        Ok(status)
    }

    /// Returns the number of targets that are not forgotten.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn target_count(&self) -> Result<usize, S3Error> {
        Ok(self.known_targets().await?.len())
    }

    /// Returns the targets that are not forgotten.
    pub(crate) async fn known_targets(&self) -> Result<Vec<Target>, S3Error> {
        let all = target::all(&self.service).await?.into_iter();
        let all = all.map(|stored| stored.document);
        Ok(all.filter(|known| !known.is_forgotten).collect())
    }

    /// Returns the status without the part about the master key.
    pub(crate) async fn status_of_targets(&self, all: &[Target]) -> Result<BackupStatus, S3Error> {
        let service = &self.service;
        // The targets of a rehearsal are those of the original, which the advice to forget them could reach.
        let unreleased = !all.is_empty() && service.path.views.is_unreleased().await?;
        let shown = if unreleased { &[] } else { all };
        let now_ms = service.clock.wall();
        let mut targets = Vec::new();
        for known in shown {
            let mut status = status_of(known, now_ms);
            let job = open_job(service, known).await?;
            status.running = job.map(|job| running(job, now_ms));
            targets.push(status);
        }
        targets.sort_by(|one, other| one.target.cmp(&other.target));
        Ok(BackupStatus {
            targets,
            unreleased,
            uncopied_key: None,
        })
    }
}

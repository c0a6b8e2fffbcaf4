//! The status of the backups, which the JSON API, the CLI, the console and the metrics show.

use cairn_api::backups::{
    BackupFailure, BackupSchedule, BackupStatus, BackupTargetStatus, Details, LastBackup,
    RunningBackup,
};
use cairn_boxed::boxed;
use cairn_job_runner::{JobInfo, JobStatus, describe_unchecked};
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use serde::Deserialize as _;

use crate::target::{self, Target};
use crate::{Backups, History};

/// The age at which the backup of a target without a schedule is overdue. It allows for a weekly command from cron.
const UNSCHEDULED_AGE_MAX: u64 = 8 * 86_400;

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

/// Returns the job that has claimed a target, unless it has ended.
pub(crate) async fn open_job(
    service: &Service,
    known: &Target,
) -> Result<Option<JobInfo>, S3Error> {
    let Some(name) = &known.worker else {
        return Ok(None);
    };
    let job = describe_unchecked(service, name).await?;
    Ok(job.filter(|job| job.ended.is_none()))
}

fn running(job: JobInfo, now_ms: u64) -> RunningBackup {
    let details = Details::deserialize(&job.details).ok();
    // The details of a job that no gateway works on are those of the past.
    let details = details.filter(|_| job.status == JobStatus::Running);
    let details = details.unwrap_or_default();
    let seconds_since = |since_ms: u64| now_ms.saturating_sub(since_ms) / 1_000;
    RunningBackup {
        status: job.status.name().to_owned(),
        bytes: job.bytes,
        hold_seconds: details.hold_since_ms.map(seconds_since),
        details,
        problem: job.problem,
        job: job.name,
    }
}

fn status_of(known: &Target, now_ms: u64) -> BackupTargetStatus {
    let good = known.good_backup();
    let since_ms = good.map_or(known.added_ms, |good| good.time_ms);
    let age_seconds = now_ms.saturating_sub(since_ms) / 1_000;
    let age_max = known.schedule.map_or(UNSCHEDULED_AGE_MAX, |schedule| {
        2 * schedule.every_seconds + 3_600
    });
    BackupTargetStatus {
        target: known.name.clone(),
        last_backup: good.map(|good| LastBackup {
            importing_buckets: good.importing_buckets,
            id: good.name.id.clone(),
            time: time(good.time_ms),
        }),
        age_seconds,
        overdue: age_seconds > age_max,
        failure: known.failure.as_ref().map(|failure| BackupFailure {
            time: Some(time(failure.time_ms)),
            message: failure.message.clone(),
        }),
        schedule: known.schedule.map(|schedule| BackupSchedule {
            every_seconds: schedule.every_seconds,
            keep: schedule.keep,
            rate: schedule.rate,
            next: Some(time(schedule.next_ms(known.failure.as_ref(), now_ms))),
        }),
        running: None,
    }
}

/// Shows a target from before a restore. Its backups and its running job are not those of this store.
fn disown(status: &mut BackupTargetStatus, message: String) {
    status.last_backup = None;
    status.failure = Some(BackupFailure {
        time: None,
        message,
    });
    if let Some(schedule) = &mut status.schedule {
        schedule.next = None;
    }
}

impl Backups {
    /// Returns the status of all targets.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn status(&self) -> Result<BackupStatus, S3Error> {
        let service = &self.service;
        let mut all = target::all(service).await?;
        all.retain(|stored| !stored.document.is_forgotten);
        // The targets of a rehearsal are those of the original, which the advice to forget them could reach.
        if all.is_empty() || service.path.views.is_unreleased().await? {
            return Ok(BackupStatus::default());
        }
        let history = History::of(service).await?;
        let now_ms = service.clock.wall();
        let mut targets = Vec::new();
        for stored in all {
            let known = stored.document;
            let mut status = status_of(&known, now_ms);
            match known.check_history(&history) {
                Ok(()) => {
                    let job = open_job(service, &known).await?;
                    status.running = job.map(|job| running(job, now_ms));
                }
                Err(error) => disown(&mut status, error.to_string()),
            }
            targets.push(status);
        }
        targets.sort_by(|one, other| one.target.cmp(&other.target));
        Ok(BackupStatus { targets })
    }
}

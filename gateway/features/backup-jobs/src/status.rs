//! The status of the backups, which the JSON API, the CLI, the console and the metrics show.

use cairn_boxed::boxed;
use cairn_job_runner::{JobInfo, JobStatus, describe_unchecked};
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use serde::{Deserialize as _, Serialize};

use crate::run::Details;
use crate::target::{self, Target};
use crate::{Backups, History};

/// The age at which the backup of a target without a schedule is overdue. It allows for a weekly command from cron.
const UNSCHEDULED_AGE_MAX: u64 = 8 * 86_400;

/// The status of all targets.
#[derive(Clone, Debug, Default, Serialize)]
pub struct BackupStatus {
    /// The targets, by name.
    pub targets: Vec<TargetStatus>,
}

/// The status of a target. It has no credentials.
#[derive(Clone, Debug, Serialize)]
pub struct TargetStatus {
    pub(crate) target: String,
    /// The newest backup without gaps. There is none while the target is known to be damaged.
    pub(crate) last_backup: Option<LastBackup>,
    /// Its age. Without such a backup, the time since the target was added.
    pub(crate) age_seconds: u64,
    /// The rule is that of the alert `CairnBackupTooOld`.
    pub(crate) overdue: bool,
    pub(crate) failure: Option<LastFailure>,
    pub(crate) schedule: Option<ScheduleStatus>,
    pub(crate) running: Option<RunningJob>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct LastBackup {
    pub(crate) id: String,
    time: String,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct LastFailure {
    /// Unknown if the target cannot be used, and nothing was tried.
    time: Option<String>,
    pub(crate) message: String,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct ScheduleStatus {
    pub(crate) every_seconds: u64,
    keep: u64,
    rate: Option<u64>,
    next: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct RunningJob {
    job: String,
    status: &'static str,
    details: Details,
    bytes: u64,
    /// For how long the job has delayed the deletion of chunks, if it does.
    pub(crate) hold_seconds: Option<u64>,
    problem: Option<String>,
}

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

impl RunningJob {
    fn new(job: JobInfo, now_ms: u64) -> Self {
        let details = Details::deserialize(&job.details).ok();
        // The details of a job that no gateway works on are those of the past.
        let details = details.filter(|_| job.status == JobStatus::Running);
        let details = details.unwrap_or_default();
        let seconds_since = |since_ms: u64| now_ms.saturating_sub(since_ms) / 1_000;
        Self {
            status: job.status.name(),
            bytes: job.bytes,
            hold_seconds: details.hold_since_ms.map(seconds_since),
            details,
            problem: job.problem,
            job: job.name,
        }
    }
}

impl TargetStatus {
    fn new(known: &Target, now_ms: u64) -> Self {
        let good = known.good_backup();
        let since_ms = good.map_or(known.added_ms, |good| good.time_ms);
        let age_seconds = now_ms.saturating_sub(since_ms) / 1_000;
        let age_max = known.schedule.map_or(UNSCHEDULED_AGE_MAX, |schedule| {
            2 * schedule.every_seconds + 3_600
        });
        Self {
            target: known.name.clone(),
            last_backup: good.map(|good| LastBackup {
                id: good.name.id.clone(),
                time: time(good.time_ms),
            }),
            age_seconds,
            overdue: age_seconds > age_max,
            failure: known.failure.as_ref().map(|failure| LastFailure {
                time: Some(time(failure.time_ms)),
                message: failure.message.clone(),
            }),
            schedule: known.schedule.map(|schedule| ScheduleStatus {
                every_seconds: schedule.every_seconds,
                keep: schedule.keep,
                rate: schedule.rate,
                next: Some(time(schedule.next_ms(known.failure.as_ref(), now_ms))),
            }),
            running: None,
        }
    }

    /// Shows a target from before a restore. Its backups and its running job are not those of this store.
    fn disown(&mut self, message: String) {
        self.last_backup = None;
        self.failure = Some(LastFailure {
            time: None,
            message,
        });
        if let Some(schedule) = &mut self.schedule {
            schedule.next = None;
        }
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
            let mut status = TargetStatus::new(&known, now_ms);
            match known.check_history(&history) {
                Ok(()) => {
                    let job = open_job(service, &known).await?;
                    status.running = job.map(|job| RunningJob::new(job, now_ms));
                }
                Err(error) => status.disown(error.to_string()),
            }
            targets.push(status);
        }
        targets.sort_by(|one, other| one.target.cmp(&other.target));
        Ok(BackupStatus { targets })
    }
}

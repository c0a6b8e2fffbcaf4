//! The kinds of jobs. Each job is one long step, because a backup has no cursor: the target itself records what was sent.

use std::sync::Arc;

use bytes::Bytes;
use cairn_api::jobs::NewJob;
use cairn_boxed::boxed;
use cairn_identity::OperatorAction;
use cairn_job_runner::{AfterRest, Kind, Prepared, Step, Submission, Tally, Work, open_of_kind};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::requests::{check_lock, require_released};
use crate::retention::PruneOrder;
use crate::supervisor::Supervisor;
use crate::{BackupError, Backups, target, tuning};

/// What a job does with its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    BackUp,
    Prune,
}

impl Task {
    const ALL: [Self; 2] = [Self::BackUp, Self::Prune];

    fn kind(self) -> &'static str {
        match self {
            Self::BackUp => "backup",
            Self::Prune => "backup-prune",
        }
    }
}

/// The specification of a job. It names a target that the store knows, and so contains no credentials.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Specification {
    pub(crate) target: String,
    /// Whether a good backup is followed by pruning, as the schedule says at that time.
    #[serde(default)]
    pub(crate) scheduled: bool,
    /// What a job of the kind `backup-prune` deletes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) prune: Option<PruneOrder>,
    /// For how long a backup is locked, unless a schedule says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lock_seconds: Option<u64>,
}

impl Specification {
    pub(crate) fn of(target: &str) -> Self {
        Self {
            target: target.to_owned(),
            ..Self::default()
        }
    }

    pub(crate) fn scheduled(target: &str) -> Self {
        Self {
            scheduled: true,
            ..Self::of(target)
        }
    }

    pub(crate) fn into_job(self, task: Task) -> NewJob {
        NewJob {
            kind: task.kind().to_owned(),
            name: None,
            specification: json!(self),
            share: None,
            report: None,
        }
    }
}

/// The cursor of a job that waits for a gateway with its directory.
#[derive(Debug, Serialize, Deserialize)]
struct Search {
    target: String,
    since_ms: u64,
}

impl Search {
    fn is_over(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.since_ms) >= tuning::ABSENT_MAX_MS
    }
}

/// Returns the names of the jobs for a target that have not ended.
pub(crate) async fn open_jobs(service: &Service, target: &str) -> Result<Vec<String>, S3Error> {
    let mut names = Vec::new();
    for task in Task::ALL {
        for (name, specification) in open_of_kind(service, task.kind()).await? {
            if specification.get("target").and_then(Value::as_str) == Some(target) {
                names.push(name);
            }
        }
    }
    Ok(names)
}

/// Returns an error that ends a job, or refuses its submission.
fn final_error(error: BackupError) -> S3Error {
    S3Error::because(Code::InvalidRequest, error.to_string())
}

/// Returns an error after which a step is repeated, if that can help.
#[must_use]
pub fn job_error(error: BackupError) -> S3Error {
    if error.may_pass() {
        S3Error::because(Code::ServiceUnavailable, error.to_string())
    } else {
        final_error(error)
    }
}

/// A kind of job.
#[derive(Debug)]
pub(crate) struct BackupJob {
    pub(crate) backups: Arc<Backups>,
    pub(crate) task: Task,
}

impl BackupJob {
    async fn check(&self, specification: &Specification) -> Result<(), BackupError> {
        let service = &self.backups.service;
        require_released(service).await?;
        match (self.task, specification.prune) {
            (Task::BackUp, None) => check_lock(specification.lock_seconds)?,
            (Task::Prune, Some(order)) => order.check()?,
            (Task::BackUp, Some(_)) | (Task::Prune, None) => {
                let why = "a job has `prune` exactly if its kind is backup-prune";
                return Err(BackupError::Invalid(why.to_owned()));
            }
        }
        let known = target::read(service, &specification.target).await?;
        let open = open_jobs(service, &known.name).await?;
        if open.len() >= tuning::OPEN_JOBS_MAX {
            return Err(BackupError::Refused(format!(
                "these jobs for {} have not ended yet: {}. Wait for them, or cancel one with `cairn admin job cancel NAME`",
                known.name,
                open.join(", ")
            )));
        }
        Ok(())
    }

    /// Leaves the job to the other gateways of a cluster, one of which may have the directory. Returns `None` if there is
    /// no point in waiting for them.
    async fn leave_to_others(work: &Work<'_>, target: &str) -> Result<Option<Step>, S3Error> {
        let now_ms = work.service.clock.wall();
        // After an interrupted step, the cursor is that of a search that had succeeded.
        let earlier = work.cursor::<Search>()?.filter(|_| !work.is_repeated);
        let search = earlier.unwrap_or_else(|| Search {
            target: target.to_owned(),
            since_ms: now_ms,
        });
        let cluster = work.service.cluster().read_cluster().await?;
        if cluster.nodes.is_empty() || search.is_over(now_ms) {
            return Ok(None);
        }
        Step::rest(&search, Timestamp::from_millis(now_ms), Tally::default()).map(Some)
    }
}

#[boxed]
impl Kind for BackupJob {
    fn name(&self) -> &'static str {
        self.task.kind()
    }

    fn operator_action(&self) -> Option<OperatorAction> {
        Some(OperatorAction::ControlBackups)
    }

    /// The jobs of users must not delay a backup.
    fn waits_for_other_jobs(&self) -> bool {
        false
    }

    /// A backup writes no objects, and no rule prunes by the current time.
    fn waits_for_clock(&self) -> bool {
        false
    }

    async fn prepare(&self, _: &Service, submission: &Submission<'_>) -> Result<Prepared, S3Error> {
        let specification: Specification = submission.read()?;
        self.check(&specification).await.map_err(job_error)?;
        Prepared::of(Bytes::new(), &specification)
    }

    async fn after_rest(&self, service: &Service, cursor: &Value) -> Result<AfterRest, S3Error> {
        let search = Search::deserialize(cursor).ok();
        let Some(search) = search.filter(|search| !search.is_over(service.clock.wall())) else {
            return Ok(AfterRest::Work);
        };
        let open = async {
            let known = target::read(service, &search.target).await?;
            self.backups.open_known(&known).await.map(drop)
        };
        let is_elsewhere = tokio::select! {
            opened = open => matches!(opened, Err(BackupError::Absent(_))),
            () = service.clock.sleep(tuning::LOOK_WITHIN) => true,
        };
        Ok(if is_elsewhere {
            AfterRest::Wait(tuning::LOOK_EVERY)
        } else {
            AfterRest::Work
        })
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let specification: Specification = work.specification()?;
        let name = specification.target.clone();
        let is_dry_run = specification.prune.is_some_and(|order| order.dry_run);
        let supervisor = Supervisor::new(&self.backups, work, specification);
        let Err(error) = supervisor.carry_out().await else {
            return Ok(Step::done(Tally::default()));
        };
        if matches!(error, BackupError::Absent(_))
            && let Some(rest) = Self::leave_to_others(work, &name).await?
        {
            return Ok(rest);
        }
        if !is_dry_run {
            let recorded = target::record_failure(work.service, &name, self.task, &error).await;
            recorded.map_err(job_error)?;
        }
        Err(match error {
            // The job waits. Each step reads the stored credentials, which the operator can replace meanwhile.
            BackupError::Expired(why) => S3Error::because(Code::ServiceUnavailable, why),
            error => final_error(error),
        })
    }
}

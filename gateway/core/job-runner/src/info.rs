//! The description of a job.

use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::JobState;
use serde_json::Value;

use super::progress::{self, Accuracy, Order, Progress};
use super::submitter::KeyRule;

/// What a job is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobStatus {
    /// It waits for a gateway.
    Waiting,
    /// A gateway works on it.
    Running,
    /// It is permanent, and there is nothing to do for a while.
    Resting,
    /// A gateway finishes or drops the last step before the job is paused.
    Pausing,
    /// An operator or its submitter has paused it.
    Paused,
    /// It was cancelled.
    Cancelled,
    /// It is complete.
    Done,
    /// It has ended with an error.
    Failed,
}

impl JobStatus {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Resting => "resting",
            Self::Pausing => "pausing",
            Self::Paused => "paused",
            Self::Cancelled => "cancelled",
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }

    fn of(job: &wire::Job) -> Self {
        let is_held = job.session != 0;
        match job.state() {
            JobState::Active if is_held => Self::Running,
            JobState::Active if job.rests_until_ms != 0 => Self::Resting,
            JobState::Active | JobState::Unknown => Self::Waiting,
            JobState::Paused if is_held => Self::Pausing,
            JobState::Paused => Self::Paused,
            JobState::Cancelled => Self::Cancelled,
            JobState::Done => Self::Done,
            JobState::Failed => Self::Failed,
        }
    }
}

/// The description of a job.
#[derive(Clone, Debug, PartialEq)]
pub struct JobInfo {
    /// The name.
    pub name: String,
    /// The kind.
    pub kind: String,
    /// What it is doing.
    pub status: JobStatus,
    /// The gateway that works on it.
    pub gateway: Option<String>,
    /// The ARN of its submitter.
    pub submitter: Option<String>,
    /// What it is to do.
    pub specification: Value,
    /// When it was submitted.
    pub submitted: Option<Timestamp>,
    /// When its last step was stored.
    pub changed: Option<Timestamp>,
    /// When it ended.
    pub ended: Option<Timestamp>,
    /// When a job that rests goes on.
    pub rests_until: Option<Timestamp>,
    /// The objects that it has processed.
    pub objects: u64,
    /// Their length.
    pub bytes: u64,
    /// The objects for which there was nothing to do.
    pub skipped: u64,
    /// The objects for which it has failed.
    pub failures: u64,
    /// The versions whose lost data it has replaced.
    pub healed: u64,
    /// The objects or versions that it has deleted.
    pub deleted: u64,
    /// The objects that it has replaced.
    pub replaced: u64,
    /// The skipped objects for which its report has a reason.
    pub kept: u64,
    /// How well these counts describe its changes.
    pub accuracy: Accuracy,
    /// The objects that it will have looked at when it is complete, if this is known.
    pub expected: Option<u64>,
    /// The bytes of shards that repair or balancing has yet to write, if this is known.
    pub bytes_left: Option<u64>,
    /// The expected time for them in seconds.
    pub seconds_left: Option<u64>,
    /// The objects that it looks at in a second.
    pub objects_per_second: f64,
    /// The bytes that it processes in a second.
    pub bytes_per_second: f64,
    /// Why it has failed, or why it makes no progress.
    pub problem: Option<String>,
    /// The objects to which it has written its report.
    pub reports: Vec<String>,
    /// What else its kind reports about its progress or its result.
    pub details: Value,
    /// What its submitter may not have intended. Only the result of a submission has it.
    pub warning: Option<String>,
}

impl JobInfo {
    /// Describes background work of the cluster.
    pub(super) fn of_system(name: &str, status: JobStatus) -> Self {
        Self {
            name: name.to_owned(),
            kind: "system".to_owned(),
            status,
            gateway: None,
            submitter: None,
            specification: Value::Null,
            submitted: None,
            changed: None,
            ended: None,
            rests_until: None,
            objects: 0,
            bytes: 0,
            skipped: 0,
            failures: 0,
            healed: 0,
            deleted: 0,
            replaced: 0,
            kept: 0,
            accuracy: Accuracy::Unknown,
            expected: None,
            bytes_left: None,
            seconds_left: None,
            objects_per_second: 0.0,
            bytes_per_second: 0.0,
            problem: None,
            reports: Vec::new(),
            details: Value::Null,
            warning: None,
        }
    }

    /// Describes a job.
    ///
    /// # Errors
    /// `InvalidArgument` if a newer release has written its row.
    pub(super) fn new(job: wire::Job, order: Order, now_ms: u64) -> Result<Self, S3Error> {
        let mut progress: Progress = progress::read(&job.progress)?;
        if progress.is_interim && job.session == 0 {
            progress.lose_step();
        }
        let shown = progress.shown();
        let status = JobStatus::of(&job);
        let time = |millis| Some(Timestamp::from_millis(millis)).filter(|_| millis != 0);
        let is_running = status == JobStatus::Running;
        // A permanent job without work rests beyond the time in its row.
        let is_rest_known = order.submitter.is_some() || job.rests_until_ms > now_ms;
        // The row has the reason of such a pause until the next step.
        let is_outdated = progress.keys == KeyRule::Lacking
            && matches!(
                status,
                JobStatus::Waiting | JobStatus::Running | JobStatus::Cancelled
            );
        let problem = match (status, progress.waits_for) {
            (JobStatus::Waiting | JobStatus::Running, Some(rival)) => Some(format!(
                "it waits for the job {rival}, which writes the same keys"
            )),
            _ if is_outdated => None,
            _ => progress.problem,
        };
        let rate = |rate: f64| if is_running { rate } else { 0.0 };
        let report = |number| {
            let report = order.report.as_ref()?;
            let (bucket, prefix) = (&report.bucket, &report.prefix);
            Some(format!("s3://{bucket}/{prefix}{}-{number}.csv", job.name))
        };
        Ok(Self {
            status,
            gateway: Some(job.gateway).filter(|gateway| !gateway.is_empty()),
            submitted: time(job.submitted_ms),
            changed: time(job.changed_ms),
            ended: time(job.ended_ms),
            rests_until: time(job.rests_until_ms)
                .filter(|_| status == JobStatus::Resting && is_rest_known),
            objects: shown.objects,
            bytes: shown.bytes,
            skipped: shown.looked_at.saturating_sub(shown.objects),
            failures: progress.failures,
            healed: progress.healed,
            deleted: progress.deleted,
            replaced: progress.replaced,
            kept: progress.kept,
            accuracy: progress.accuracy,
            expected: progress.expected,
            bytes_left: None,
            seconds_left: None,
            objects_per_second: rate(progress.objects_per_second),
            bytes_per_second: rate(progress.bytes_per_second),
            problem,
            details: progress.details,
            warning: None,
            reports: (1..=progress.report_objects).filter_map(report).collect(),
            submitter: order.submitter.map(|submitter| submitter.arn),
            specification: order.specification,
            name: job.name,
            kind: job.kind,
        })
    }
}

//! The description of a job.

use std::time::Duration;

use cairn_model::limits;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::JobState;
use serde_json::Value;

use super::progress::{self, Accuracy, Order, Progress};
use super::submitter::KeyRule;
use super::tuning;

/// What a job is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobStatus {
    /// It waits for a gateway, or for a job that writes the same keys.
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

    pub(super) fn of(job: &wire::Job) -> Self {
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

/// Returns the problem of a job whose gateway has promised to report, and has not done so.
fn silence(job: &wire::Job, progress: &Progress, now_ms: u64) -> Option<String> {
    let heartbeat = progress.heartbeat?;
    // A resume also changes the row. The gateway stores nothing between a pause and a resume.
    let last_ms = heartbeat.wall_ms.max(job.changed_ms);
    let silent = Duration::from_millis(now_ms.saturating_sub(last_ms));
    if JobStatus::of(job) == JobStatus::Pausing && silent >= tuning::JOB_SILENCE {
        return Some(format!(
            "its gateway has not confirmed the pause for {} seconds: it is finishing long items, or has stopped. The job is \
             paused about {} seconds after such a stop",
            silent.as_secs(),
            limits::SESSION_EXPIRY_SECS
        ));
    }
    let is_promised = JobStatus::of(job) == JobStatus::Running && heartbeat.session == job.session;
    (is_promised && silent >= tuning::JOB_SILENCE).then(|| {
        format!(
            "its gateway has not reported for {} seconds; if that gateway has stopped, another gateway will take over about {} \
             seconds after the stop",
            silent.as_secs(),
            limits::SESSION_EXPIRY_SECS + tuning::JOBS_EVERY.as_secs()
        )
    })
}

fn stall(seconds: u64) -> String {
    format!(
        "it has finished no object for {seconds} seconds: its transfers are large or hang, or its share makes it wait"
    )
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

    /// Describes a job. `blocker` is the job for which it waits.
    ///
    /// # Errors
    /// `InvalidArgument` if a newer release has written its row.
    pub(super) fn new(
        job: wire::Job,
        order: Order,
        blocker: Option<String>,
        now_ms: u64,
    ) -> Result<Self, S3Error> {
        let mut progress: Progress = progress::read(&job.progress)?;
        if progress.is_interim && job.session == 0 {
            progress.lose_step();
        }
        let shown = progress.shown();
        let status = match JobStatus::of(&job) {
            JobStatus::Running if blocker.is_some() => JobStatus::Waiting,
            status => status,
        };
        let silence = silence(&job, &progress, now_ms);
        let time = |millis| Some(Timestamp::from_millis(millis)).filter(|_| millis != 0);
        let is_of_holder = progress
            .heartbeat
            .is_none_or(|heartbeat| heartbeat.session == job.session);
        let has_rates = status == JobStatus::Running && is_of_holder && silence.is_none();
        // A permanent job without work rests beyond the time in its row.
        let is_rest_known = order.submitter.is_some() || job.rests_until_ms > now_ms;
        // The row has the reason of such a pause until the next step.
        let is_outdated = progress.keys == KeyRule::Lacking
            && matches!(
                status,
                JobStatus::Waiting | JobStatus::Running | JobStatus::Cancelled
            );
        let problem = match (status, blocker) {
            (JobStatus::Waiting, Some(rival)) => Some(format!(
                "it waits for the job {rival}, which writes the same keys"
            )),
            (JobStatus::Cancelled, _) if job.session != 0 => {
                Some("its last step has not stopped yet, and may change more objects".to_owned())
            }
            _ if is_outdated => None,
            _ => progress.problem,
        };
        let stall = progress.stalled_seconds.filter(|_| has_rates).map(stall);
        let rate = |rate: f64| if has_rates { rate } else { 0.0 };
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
            problem: silence.or(problem).or(stall),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::Heartbeat;

    #[test]
    fn a_pause_that_is_not_confirmed_is_a_problem() {
        let progress = Progress {
            heartbeat: Some(Heartbeat {
                session: 7,
                wall_ms: 0,
            }),
            ..Progress::default()
        };
        for (session, now_ms, is_missed) in
            [(7, 9_000, false), (7, 15_000, true), (0, 15_000, false)]
        {
            let job = wire::Job {
                state: JobState::Paused.into(),
                session,
                ..wire::Job::default()
            };
            assert_eq!(silence(&job, &progress, now_ms).is_some(), is_missed);
        }
    }

    #[test]
    fn only_a_gateway_that_has_promised_to_report_is_missed() {
        // A gateway of an earlier release leaves no heartbeat, or that of the previous holder.
        for (session, now_ms, is_missed, has_rate) in [
            (Some(7), 9_000, false, true),
            (Some(7), 15_000, true, false),
            (Some(6), 80_000, false, false),
            (None, 80_000, false, true),
        ] {
            let progress = Progress {
                heartbeat: session.map(|session| Heartbeat {
                    session,
                    wall_ms: 0,
                }),
                objects_per_second: 7.0,
                ..Progress::default()
            };
            let job = wire::Job {
                state: JobState::Active.into(),
                session: 7,
                progress: progress::write(&progress).unwrap(),
                ..wire::Job::default()
            };
            let info = JobInfo::new(job, Order::default(), None, now_ms).unwrap();
            let shown = (info.problem.is_some(), info.objects_per_second > 0.0);
            assert_eq!(shown, (is_missed, has_rate), "{session:?} at {now_ms}");
        }
    }
}

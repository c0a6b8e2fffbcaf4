//! The description of a job.

use std::time::Duration;

use cairn_api::jobs::Job;
use cairn_api::states::JobState;
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_model::limits;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use serde_json::Value;

use super::progress::{self, Accuracy, Order, Progress};
use super::submitter::KeyRule;
use super::tuning;

/// Returns what a job is doing.
pub(super) fn status_of(job: &wire::Job) -> JobState {
    let is_held = job.session != 0;
    match job.state() {
        wire::JobState::Active if is_held => JobState::Running,
        wire::JobState::Active if job.rests_until_ms != 0 => JobState::Resting,
        wire::JobState::Active | wire::JobState::Unknown => JobState::Waiting,
        wire::JobState::Paused if is_held => JobState::Pausing,
        wire::JobState::Paused => JobState::Paused,
        wire::JobState::Cancelled => JobState::Cancelled,
        wire::JobState::Done => JobState::Done,
        wire::JobState::Failed => JobState::Failed,
    }
}

/// Returns whether the last step of a cancelled job is still running, so that the counts are not final.
fn is_cancelling(job: &wire::Job) -> bool {
    job.state() == wire::JobState::Cancelled && job.session != 0
}

/// Returns the problem of a job whose gateway has promised to report, and has not done so.
fn silence(job: &wire::Job, progress: &Progress, now_ms: u64) -> Option<String> {
    let heartbeat = progress.heartbeat?;
    // A resume also changes the row. The gateway stores nothing between a pause and a resume.
    let last_ms = heartbeat.wall_ms.max(job.changed_ms);
    let silent = Duration::from_millis(now_ms.saturating_sub(last_ms));
    if status_of(job) == JobState::Pausing && silent >= tuning::JOB_SILENCE {
        return Some(format!(
            "its gateway has not confirmed the pause for {} seconds: it is finishing long items, or has stopped. The job is \
             paused about {} seconds after such a stop",
            silent.as_secs(),
            limits::SESSION_EXPIRY_SECS
        ));
    }
    let is_promised = status_of(job) == JobState::Running && heartbeat.session == job.session;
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

/// Formats a time of a row, in which 0 means none.
fn time(millis: u64) -> Option<String> {
    (millis != 0).then(|| Timestamp::from_millis(millis).to_iso8601())
}

/// Returns the bucket that a job works on. An import names its bucket in `to`.
fn bucket_of(specification: &Value) -> Option<String> {
    let places = ["/objects/bucket", "/to", "/bucket"];
    let name = places
        .iter()
        .find_map(|place| specification.pointer(place)?.as_str())?;
    let bucket = BucketSnapshotAlias::split(name).map_or(name, |alias| alias.bucket);
    Some(bucket.to_owned())
}

/// Describes a job. `blocker` is the job for which it waits.
///
/// # Errors
/// `InvalidArgument` if a newer release has written its row.
pub(super) fn describe(
    job: wire::Job,
    order: Order,
    blocker: Option<String>,
    now_ms: u64,
) -> Result<Job, S3Error> {
    let mut progress: Progress = progress::read(&job.progress)?;
    if (progress.is_interim && job.session == 0) || job.is_abandoned || is_cancelling(&job) {
        progress.lose_step();
    }
    let shown = progress.shown();
    let status = match status_of(&job) {
        JobState::Running if blocker.is_some() => JobState::Waiting,
        status => status,
    };
    let silence = silence(&job, &progress, now_ms);
    let is_of_holder = progress
        .heartbeat
        .is_none_or(|heartbeat| heartbeat.session == job.session);
    let has_rates = status == JobState::Running && is_of_holder && silence.is_none();
    // A permanent job without work rests beyond the time in its row.
    let is_rest_known = order.submitter.is_some() || job.rests_until_ms > now_ms;
    // The row has the reason of such a pause until the next step.
    let is_outdated = progress.keys == KeyRule::Lacking
        && matches!(
            status,
            JobState::Waiting | JobState::Running | JobState::Cancelled
        );
    let problem = match (&status, blocker) {
        (JobState::Waiting, Some(rival)) => Some(format!(
            "it waits for the job {rival}, which writes the same keys"
        )),
        _ if is_cancelling(&job) => {
            Some("its last step has not stopped yet, and may change more objects".to_owned())
        }
        _ if is_outdated => None,
        _ => progress.problem,
    };
    let stall = progress.stalled_seconds.filter(|_| has_rates).map(stall);
    let rate = |rate: f64| if has_rates { rate.round() } else { 0.0 };
    let report = |number| {
        let report = order.report.as_ref()?;
        let (bucket, prefix) = (&report.bucket, &report.prefix);
        Some(format!("s3://{bucket}/{prefix}{}-{number}.csv", job.name))
    };
    let is_counted = progress.accuracy != Accuracy::Unknown;
    Ok(Job {
        bucket: bucket_of(&order.specification),
        gateway: Some(job.gateway).filter(|gateway| !gateway.is_empty()),
        submitted: time(job.submitted_ms),
        changed: time(job.changed_ms),
        ended: time(job.ended_ms),
        rests_until: time(job.rests_until_ms)
            .filter(|_| status == JobState::Resting && is_rest_known),
        status,
        objects: shown.objects,
        bytes: shown.bytes,
        skipped: shown.looked_at.saturating_sub(shown.objects),
        failures: progress.failures,
        healed: progress.healed,
        deleted: is_counted.then_some(progress.deleted),
        replaced: is_counted.then_some(progress.replaced),
        kept: progress.kept,
        undercounted: progress.accuracy == Accuracy::LowerBound,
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
                state: wire::JobState::Paused.into(),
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
                state: wire::JobState::Active.into(),
                session: 7,
                progress: progress::write(&progress).unwrap(),
                ..wire::Job::default()
            };
            let info = describe(job, Order::default(), None, now_ms).unwrap();
            let shown = (info.problem.is_some(), info.objects_per_second > 0.0);
            assert_eq!(shown, (is_missed, has_rate), "{session:?} at {now_ms}");
        }
    }
}

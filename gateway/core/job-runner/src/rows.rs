//! Reads the rows of jobs.

use bytes::Bytes;
use cairn_api::jobs::Job;
use cairn_api::states::JobState;
use cairn_boxed::boxed;
use cairn_identity::Origin;
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_model::limits;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use serde_json::Value;

use super::info::{describe, status_of};
use super::progress::{Order, Progress};
use super::submitter::{KeyRule, Standing};
use super::{pages, progress, rivals, submitter};

/// A job on which requests depend.
#[derive(Clone, Debug)]
pub struct UnfinishedJob {
    /// For whom it acts, or `None` if the submitter was removed or has no access key that works.
    pub origin: Option<Origin>,
    /// What it is to do.
    pub specification: Value,
    /// The data that belongs to the specification.
    pub data: Bytes,
    /// When it was submitted, in state-machine time.
    pub submitted: Timestamp,
}

/// Returns all jobs by name, or only those that no gateway works on.
pub(super) async fn all(service: &Service, free: bool) -> Result<Vec<wire::Job>, S3Error> {
    let mut jobs: Vec<wire::Job> = Vec::new();
    loop {
        let query = wire::ListJobs {
            after: jobs.last().map_or_else(String::new, |job| job.name.clone()),
            limit: limits::JOBS_PER_ANSWER,
            free,
        };
        let page = service.path.metadata.jobs(query).await?;
        jobs.extend(page.jobs);
        if !page.truncated {
            return Ok(jobs);
        }
    }
}

/// Returns a job, if there is one with this name.
pub(super) async fn one(service: &Service, name: &str) -> Result<Option<wire::Job>, S3Error> {
    let query = wire::GetJob {
        name: name.to_owned(),
        ..wire::GetJob::default()
    };
    Ok(service.path.metadata.job(query).await?.job)
}

/// Returns the names of all jobs of a kind that the cluster remembers.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn names_of_kind(service: &Service, kind: &str) -> Result<Vec<String>, S3Error> {
    let jobs = all(service, false).await?.into_iter();
    let found = jobs.filter(|job| job.kind == kind);
    Ok(found.map(|job| job.name).collect())
}

/// Returns the names and specifications of the jobs of a kind that are active or paused.
///
/// # Errors
/// `ServiceUnavailable`, and `InvalidArgument` if a newer release has written one of them.
#[boxed]
pub async fn open_of_kind(service: &Service, kind: &str) -> Result<Vec<(String, Value)>, S3Error> {
    specifications(service, |job| job.kind == kind && is_open(job)).await
}

/// Like [`open_of_kind`], with the cancelled jobs whose last step may still write.
///
/// # Errors
/// Those of [`open_of_kind`].
#[boxed]
pub async fn unsettled_of_kind(
    service: &Service,
    kind: &str,
) -> Result<Vec<(String, Value)>, S3Error> {
    let is_stopping =
        |job: &wire::Job| job.state() == wire::JobState::Cancelled && job.session != 0;
    specifications(service, |job| {
        job.kind == kind && (is_open(job) || is_stopping(job))
    })
    .await
}

/// Returns the names and specifications of the jobs of a kind that were submitted after `time` and are done.
///
/// # Errors
/// Those of [`open_of_kind`].
#[boxed]
pub async fn done_of_kind_since(
    service: &Service,
    kind: &str,
    time: Timestamp,
) -> Result<Vec<(String, Value)>, S3Error> {
    specifications(service, |job| {
        job.kind == kind && job.state() == wire::JobState::Done && job.submitted_ms > time.millis()
    })
    .await
}

pub(super) fn is_open(job: &wire::Job) -> bool {
    matches!(job.state(), wire::JobState::Active | wire::JobState::Paused)
}

async fn specifications(
    service: &Service,
    is_wanted: impl Fn(&wire::Job) -> bool,
) -> Result<Vec<(String, Value)>, S3Error> {
    let mut open = Vec::new();
    for job in all(service, false).await? {
        if is_wanted(&job) {
            let order: Order = progress::read(&job.specification)?;
            open.push((job.name, order.specification));
        }
    }
    Ok(open)
}

/// Returns the names and specifications of all jobs that are active or paused.
///
/// # Errors
/// `ServiceUnavailable`, and `InvalidArgument` if a newer release has written one of them.
#[boxed]
pub async fn open_jobs(service: &Service) -> Result<Vec<(String, Value)>, S3Error> {
    specifications(service, is_open).await
}

/// Returns the aliases of the bucket snapshots that a job reads. A restore names the bucket and the snapshot. Other jobs
/// name the alias, as their source or as the place of their list.
pub fn snapshots_read_by(specification: &Value) -> Vec<String> {
    let text = |place| specification.pointer(place).and_then(Value::as_str);
    let buckets = [text("/objects/bucket"), text("/objects/list/object/bucket")];
    let named = buckets.into_iter().flatten();
    let restored = text("/objects/bucket").zip(text("/snapshot"));
    named
        .filter_map(BucketSnapshotAlias::split)
        .chain(restored.map(|(bucket, name)| BucketSnapshotAlias { bucket, name }))
        .map(|alias| alias.to_string())
        .collect()
}

/// Describes a job for the feature that owns it, without checking a permission.
///
/// # Errors
/// `ServiceUnavailable`, and `InvalidArgument` if a newer release has written the job.
#[boxed]
pub async fn describe_unchecked(service: &Service, name: &str) -> Result<Option<Job>, S3Error> {
    let Some(job) = one(service, name).await? else {
        return Ok(None);
    };
    let order = progress::read(&job.specification)?;
    let blocker = rivals::blocker(service, &job).await;
    describe(job, order, blocker, service.clock.wall()).map(Some)
}

/// Returns a job that is neither complete nor cancelled. One that has failed can be resumed.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn unfinished(service: &Service, name: &str) -> Result<Option<UnfinishedJob>, S3Error> {
    let is_over = |job: &wire::Job| {
        matches!(
            job.state(),
            wire::JobState::Done | wire::JobState::Cancelled
        )
    };
    let Some(job) = one(service, name).await?.filter(|job| !is_over(job)) else {
        return Ok(None);
    };
    let order: Order = progress::read(&job.specification)?;
    let origin = match &order.submitter {
        // Any key of the user will do, so that a key rotation fails no request.
        Some(submitter) => match submitter.standing(service, name, KeyRule::Lacking).await {
            Ok(Standing::Acting(origin, _)) => Some(origin),
            Ok(Standing::Locked(_)) => None,
            Err(gone) if gone.code() == Code::AccessDenied => None,
            Err(error) => return Err(error),
        },
        None => Some(submitter::origin_of(service, None).await?),
    };
    Ok(Some(UnfinishedJob {
        origin,
        specification: order.specification,
        data: pages::read(service, name, pages::DATA, 0).await?,
        submitted: Timestamp::from_millis(job.submitted_ms),
    }))
}

/// The state of a job, without its counts.
#[derive(Clone, Debug)]
pub struct JobOutline {
    /// The name.
    pub name: String,
    /// What the job is to do.
    pub specification: Value,
    /// When the job was submitted, in state-machine time.
    pub submitted: Timestamp,
    /// What the job is doing.
    pub status: JobState,
    /// The error of its latest step.
    pub error: Option<String>,
}

/// Describes all jobs of a kind that the cluster remembers.
///
/// # Errors
/// Those of [`open_of_kind`].
#[boxed]
pub async fn outlines_of_kind(service: &Service, kind: &str) -> Result<Vec<JobOutline>, S3Error> {
    let outline = |job: wire::Job| {
        Ok(JobOutline {
            specification: progress::read::<Order>(&job.specification)?.specification,
            submitted: Timestamp::from_millis(job.submitted_ms),
            status: status_of(&job),
            error: progress::read::<Progress>(&job.progress)?.problem,
            name: job.name,
        })
    };
    all(service, false)
        .await?
        .into_iter()
        .filter(|job| job.kind == kind)
        .map(outline)
        .collect()
}

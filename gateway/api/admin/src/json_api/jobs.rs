//! `/v1/jobs`: submits, shows and steers jobs. Every user can submit jobs, which act with its permissions.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use bytes::Bytes;
use cairn_api::jobs::{
    DryRun, DryRunPage, Job, JobList, NewJob, PlannedAction, PlannedChange, PlannedTotals,
};
use cairn_api::states::JobState;
use cairn_identity::{OperatorAction, Origin, Scope};
use cairn_jobs::{Accuracy, Destination, Effect, JobError, JobInfo, Steer, Tally};
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_model::limits;
use cairn_requests::json;
use cairn_s3::Timestamp;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use serde_json::Value;
use utoipa::OpenApi;

use super::{admit_in_scope, continuation, reply, tasks};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, submit, dry_run, show, failures, steer))]
pub(super) struct Description;

impl From<JobError> for ApiError {
    fn from(error: JobError) -> Self {
        match error {
            JobError::Invalid(reason) => Self::invalid(reason),
            JobError::NoSuchJob => {
                let message = "there is no job with this name";
                Self::new(StatusCode::NOT_FOUND, "NoSuchJob", message)
            }
            JobError::NameTaken => {
                let message = "there is a job with this name";
                Self::new(StatusCode::CONFLICT, "JobExists", message)
            }
            JobError::TooMany => {
                let message = "there are too many jobs that have not ended: cancel one";
                Self::new(StatusCode::CONFLICT, "TooManyJobs", message)
            }
            JobError::NotNow(reason) => Self::new(StatusCode::CONFLICT, "NotNow", reason),
            JobError::Other(error) => error.into(),
        }
    }
}

/// Admits a request of any user. The service decides what the user may do.
async fn admit(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<(Bytes, Origin), ApiError> {
    admit_in_scope(
        |_| Ok(()),
        Some(Scope::Jobs),
        gateway,
        request,
        limits::JOB_SUBMISSION_LEN_MAX,
    )
    .await
}

/// Returns the bucket that a job works on. An import names its bucket in `to`.
fn bucket_of(specification: &Value) -> Option<String> {
    let places = ["/objects/bucket", "/to", "/bucket"];
    let name = places
        .iter()
        .find_map(|place| specification.pointer(place)?.as_str())?;
    Some(
        BucketSnapshotAlias::split(name)
            .map_or(name, |alias| alias.bucket)
            .to_owned(),
    )
}

pub(super) fn render(job: &JobInfo) -> Job {
    let time = |time: Option<Timestamp>| time.map(Timestamp::to_iso8601);
    Job {
        name: job.name.clone(),
        kind: job.kind.clone(),
        status: JobState::named(job.status.name()),
        bucket: bucket_of(&job.specification),
        gateway: job.gateway.clone(),
        submitter: job.submitter.clone(),
        specification: job.specification.clone(),
        submitted: time(job.submitted),
        changed: time(job.changed),
        ended: time(job.ended),
        rests_until: time(job.rests_until),
        objects: job.objects,
        bytes: job.bytes,
        skipped: job.skipped,
        failures: job.failures,
        deleted: (job.accuracy != Accuracy::Unknown).then_some(job.deleted),
        replaced: (job.accuracy != Accuracy::Unknown).then_some(job.replaced),
        undercounted: job.accuracy == Accuracy::LowerBound,
        kept: job.kept,
        healed: job.healed,
        expected: job.expected,
        bytes_left: job.bytes_left,
        seconds_left: job.seconds_left,
        objects_per_second: job.objects_per_second.round(),
        bytes_per_second: job.bytes_per_second.round(),
        problem: job.problem.clone(),
        reports: job.reports.clone(),
        details: job.details.clone(),
        warning: job.warning.clone(),
    }
}

/// Lists jobs, the newest first
#[utoipa::path(
    get, path = "/v1/jobs", operation_id = "listJobs", tag = "jobs", security(("signature" = []), ("token" = [])),
    params((
        "system" = Option<bool>, Query, example = true,
        description = "Lists the jobs without a submitter, and adds `tasks`. Needs cairn.admin:ReadJobs."
    )),
    responses((status = 200, body = JobList))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    let (_, origin) = admit(&gateway, request).await?;
    let listing = match query.get("system") {
        None | Some("false") => {
            let jobs = gateway.jobs.list(&origin).await?;
            JobList {
                jobs: jobs.iter().map(render).collect(),
                tasks: None,
            }
        }
        Some("true") => {
            let identities = &gateway.service.identities;
            identities.check_operator(&origin, OperatorAction::ReadJobs)?;
            let mut jobs = gateway.jobs.list(&origin).await?;
            jobs.retain(|job| job.submitter.is_none());
            JobList {
                jobs: jobs.iter().map(render).collect(),
                tasks: Some(tasks::list(&gateway).await?),
            }
        }
        Some(_) => return Err(ApiError::invalid("system: it must be true or false")),
    };
    reply(StatusCode::OK, &listing)
}

/// Submits a job
#[utoipa::path(
    post, path = "/v1/jobs", operation_id = "submitJob", tag = "jobs", security(("signature" = []), ("token" = [])),
    request_body(
        content = NewJob,
        example = json!({"kind": "delete", "name": "old-photos", "specification": {"objects": {"bucket": "photos", "prefix": "2019/"}}})
    ),
    responses((status = 201, body = Job))
)]
pub(crate) async fn submit(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let job: NewJob = json::read(&document, "a job").map_err(ApiError::invalid)?;
    let job = cairn_jobs::NewJob {
        kind: job.kind,
        name: job.name,
        specification: job.specification,
        share: job.share,
        report: job.report.map(|report| Destination {
            bucket: report.bucket,
            prefix: report.prefix,
        }),
    };
    let job = gateway.jobs.submit(&origin, job).await?;
    reply(StatusCode::CREATED, &render(&job))
}

/// Shows a part of what a job would do, without changing anything
#[utoipa::path(
    post, path = "/v1/dry-runs", operation_id = "dryRunJob", tag = "jobs", security(("signature" = []), ("token" = [])),
    request_body(
        content = DryRun,
        example = json!({"kind": "delete", "specification": {"objects": {"bucket": "photos", "prefix": "2019/"}}})
    ),
    responses((status = 200, body = DryRunPage))
)]
pub(crate) async fn dry_run(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let asked: DryRun = json::read(&document, "a dry run").map_err(ApiError::invalid)?;
    let (mut totals, after): (PlannedTotals, Option<Value>) = match &asked.after {
        Some(after) => continuation::read(after)?,
        None => Default::default(),
    };
    let step = gateway
        .jobs
        .dry_run(&origin, &asked.kind, &asked.specification, after)
        .await?;
    let changes = planned(step.tally);
    for change in &changes {
        totals.add(change.action);
    }
    let next = step.next.map(|next| continuation::write(&(totals, next)));
    let page = DryRunPage {
        changes,
        totals,
        next: next.transpose()?,
        warning: step.warning,
    };
    reply(StatusCode::OK, &page)
}

fn planned(tally: Tally) -> Vec<PlannedChange> {
    let changes = tally.changes.into_iter().map(|change| {
        let (action, reason) = match change.effect {
            Effect::Created => (PlannedAction::Create, None),
            Effect::Replaced => (PlannedAction::Replace, None),
            Effect::Deleted => (PlannedAction::Delete, None),
            Effect::Kept(reason) => (PlannedAction::Keep, Some(reason.to_owned())),
        };
        PlannedChange {
            action,
            key: change.key,
            version_id: change.version_id,
            to: change.to,
            reason,
        }
    });
    let failures = tally.failures.into_iter().map(|failure| PlannedChange {
        action: PlannedAction::Fail,
        key: failure.key,
        version_id: failure.version_id,
        to: None,
        reason: Some(failure.error.to_string()),
    });
    changes.chain(failures).collect()
}

/// Shows a job
#[utoipa::path(
    get, path = "/v1/jobs/{name}", operation_id = "showJob", tag = "jobs", security(("signature" = []), ("token" = [])),
    params(("name" = String, Path, example = "old-photos")),
    responses((status = 200, body = Job))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let job = gateway.jobs.describe(&origin, &name).await?;
    reply(StatusCode::OK, &render(&job))
}

/// Lists the objects for which a job has failed, and those that it has kept or healed
#[utoipa::path(
    get, path = "/v1/jobs/{name}/failures", operation_id = "jobFailures", tag = "jobs",
    security(("signature" = []), ("token" = [])),
    params(("name" = String, Path, example = "old-photos")),
    responses((status = 200, body = String, content_type = "text/csv"))
)]
pub(crate) async fn failures(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let report = gateway.jobs.report(&origin, &name).await?;
    let mut response = Response::new(Body::from(report));
    let kind = HeaderValue::from_static("text/csv");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    Ok(response)
}

/// Pauses, resumes or cancels a job
#[utoipa::path(
    post, path = "/v1/jobs/{name}/{change}", operation_id = "steerJob", tag = "jobs",
    security(("signature" = []), ("token" = [])),
    params(
        ("name" = String, Path, example = "old-photos"),
        ("change" = String, Path, example = "pause", description = "`pause`, `resume` or `cancel`."),
        ("force" = Option<bool>, Query, description = "Cancels a live import although its uncopied objects disappear.")
    ),
    responses((status = 200, body = Job))
)]
pub(crate) async fn steer(
    State(gateway): State<Arc<AdminState>>,
    Path((name, change)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let steer = match change.as_str() {
        "pause" => Steer::Pause,
        "resume" => Steer::Resume,
        "cancel" => Steer::Cancel,
        _ => return Err(ApiError::not_found()),
    };
    let query = cairn_s3::Query::try_from(request.uri().query());
    let (_, origin) = admit(&gateway, request).await?;
    if steer == Steer::Cancel && query?.get("force") != Some("true") {
        gateway.jobs.check_cancellation(&origin, &name).await?;
    }
    let job = gateway.jobs.steer(&origin, &name, steer).await?;
    reply(StatusCode::OK, &render(&job))
}

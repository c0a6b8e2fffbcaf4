//! `/v1/jobs`: submits, shows and steers jobs. Every user can submit jobs, which act with its permissions.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use bytes::Bytes;
use cairn_identity::{OperatorAction, Origin, Scope};
use cairn_jobs::{Destination, JobError, JobInfo, NewJob, Steer};
use cairn_model::limits;
use cairn_requests::json;
use cairn_s3::Timestamp;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{admit_in_scope, tasks};
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::typed;

/// The document that submits a job.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct JobDocument {
    kind: String,
    name: Option<String>,
    specification: Value,
    #[serde(default, deserialize_with = "typed::percent")]
    share: Option<u32>,
    report: Option<Destination>,
}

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

pub(super) fn render(job: &JobInfo) -> Value {
    let time = |time: Option<Timestamp>| time.map(Timestamp::to_iso8601);
    json!({
        "name": job.name,
        "kind": job.kind,
        "status": job.status.name(),
        "gateway": job.gateway,
        "submitter": job.submitter,
        "specification": job.specification,
        "submitted": time(job.submitted),
        "changed": time(job.changed),
        "ended": time(job.ended),
        "rests_until": time(job.rests_until),
        "objects": job.objects,
        "bytes": job.bytes,
        "skipped": job.skipped,
        "failures": job.failures,
        "healed": job.healed,
        "expected": job.expected,
        "bytes_left": job.bytes_left,
        "seconds_left": job.seconds_left,
        "objects_per_second": job.objects_per_second.round(),
        "bytes_per_second": job.bytes_per_second.round(),
        "problem": job.problem,
        "reports": job.reports,
        "details": job.details,
    })
}

/// `GET /v1/jobs`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    let (_, origin) = admit(&gateway, request).await?;
    let listing = match query.get("system") {
        None | Some("false") => {
            let jobs = gateway.jobs.list(&origin).await?;
            json!({ "jobs": jobs.iter().map(render).collect::<Vec<_>>() })
        }
        Some("true") => {
            let identities = &gateway.service.identities;
            identities.check_operator(&origin, OperatorAction::ReadJobs)?;
            let mut jobs = gateway.jobs.list(&origin).await?;
            jobs.retain(|job| job.submitter.is_none());
            let jobs: Vec<Value> = jobs.iter().map(render).collect();
            json!({ "jobs": jobs, "tasks": tasks::list(&gateway).await? })
        }
        Some(_) => return Err(ApiError::invalid("system: it must be true or false")),
    };
    Ok(json::answer(StatusCode::OK, &listing))
}

/// `POST /v1/jobs`
pub(crate) async fn submit(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let job: JobDocument = json::read(&document, "a job").map_err(ApiError::invalid)?;
    let job = NewJob {
        kind: job.kind,
        name: job.name,
        specification: job.specification,
        share: job.share,
        report: job.report,
    };
    let job = gateway.jobs.submit(&origin, job).await?;
    Ok(json::answer(StatusCode::CREATED, &render(&job)))
}

/// `GET /v1/jobs/{name}`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let job = gateway.jobs.describe(&origin, &name).await?;
    Ok(json::answer(StatusCode::OK, &render(&job)))
}

/// `GET /v1/jobs/{name}/failures`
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

/// `POST /v1/jobs/{name}/{pause,resume,cancel}`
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
    let (_, origin) = admit(&gateway, request).await?;
    let job = gateway.jobs.steer(&origin, &name, steer).await?;
    Ok(json::answer(StatusCode::OK, &render(&job)))
}

//! `/v1/backups`: complete backups, their schedules and their targets.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::backups::{
    BackupStatus, KEY_NOT_COPIED, NewBackup, NewBackupSchedule, PruneRequest,
};
use cairn_api::jobs::Job;
use cairn_backup_jobs::BackupError;
use cairn_requests::{json, trail};
use cairn_s3::Query;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, admit_caller, jobs, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, create, prune, put_schedule, remove_schedule, forget))]
pub(super) struct Description;

impl From<BackupError> for ApiError {
    fn from(error: BackupError) -> Self {
        let (status, code) = match error {
            BackupError::Store(error) => return error.into(),
            BackupError::Invalid(why) => return Self::invalid(why),
            BackupError::NoSuchTarget(_) => (StatusCode::NOT_FOUND, "NoSuchTarget"),
            BackupError::KeyNotCopied(_) => (StatusCode::CONFLICT, KEY_NOT_COPIED),
            BackupError::Absent(_)
            | BackupError::Refused(_)
            | BackupError::Full(_)
            | BackupError::Damaged(_) => (StatusCode::CONFLICT, "BackupRefused"),
            BackupError::Passing(_) | BackupError::Outdated => {
                (StatusCode::SERVICE_UNAVAILABLE, "TargetUnavailable")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

async fn status(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    reply(StatusCode::OK, &gateway.backups.status().await?)
}

/// Admits a request that names a target in its query.
async fn admit_for_target(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<String, ApiError> {
    let query = Query::try_from(request.uri().query())?;
    admit(gateway, request).await?;
    let name = query.get("target").map(str::to_owned);
    if let Some(name) = &name {
        trail::target("backup-target", name);
    }
    name.ok_or_else(|| ApiError::invalid("target: this parameter is required"))
}

/// Shows the targets of complete backups, with their schedules and last results
#[utoipa::path(
    get, path = "/v1/backups", operation_id = "backups", tag = "backups",
    responses((status = 200, body = BackupStatus))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    status(&gateway).await
}

/// Submits a job that takes a complete backup
///
/// The job waits for earlier jobs on the same target. Its `details` are `BackupDetails`, its `bytes` count what was written
/// to the target, and its `objects` are an estimate. A backup with gaps, or during a live import, ends with the status
/// `failed`.
#[utoipa::path(
    post, path = "/v1/backups", operation_id = "createBackup", tag = "backups",
    request_body(content = NewBackup, example = json!({"target": "/mnt/backup", "rate": "50MB"})),
    responses((status = 201, body = Job))
)]
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let new: NewBackup = json::read(&document, "a backup").map_err(ApiError::invalid)?;
    let job = gateway.backups.create(&gateway.jobs, &origin, new);
    reply(StatusCode::CREATED, &jobs::render(&job.await?))
}

/// Submits a job that deletes old backups
///
/// The job's `details.pruned` has the result.
#[utoipa::path(
    post, path = "/v1/backups/prune", operation_id = "pruneBackups", tag = "backups",
    request_body(content = PruneRequest, example = json!({"target": "/mnt/backup", "keep": 7})),
    responses((status = 201, body = Job))
)]
pub(crate) async fn prune(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let document: PruneRequest =
        json::read(&document, "a request to prune").map_err(ApiError::invalid)?;
    let backups = &gateway.backups;
    let job = backups.prune(&gateway.jobs, &origin, document);
    reply(StatusCode::CREATED, &jobs::render(&job.await?))
}

/// Sets the schedule of a target
///
/// With a new interval or time of day, the first backup starts at once.
#[utoipa::path(
    put, path = "/v1/backups/schedule", operation_id = "putBackupSchedule", tag = "backups",
    request_body(content = NewBackupSchedule, example = json!({"target": "/mnt/backup", "every": "1d", "keep": 7})),
    responses((status = 200, body = BackupStatus))
)]
pub(crate) async fn put_schedule(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: NewBackupSchedule =
        json::read(&document, "a schedule").map_err(ApiError::invalid)?;
    let backups = &gateway.backups;
    backups.put_schedule(&gateway.jobs, document).await?;
    status(&gateway).await
}

/// Ends the schedule of a target, and keeps its backups
#[utoipa::path(
    delete, path = "/v1/backups/schedule", operation_id = "deleteBackupSchedule", tag = "backups",
    params(("target" = String, Query, example = "/mnt/backup")),
    responses((status = 200, body = BackupStatus))
)]
pub(crate) async fn remove_schedule(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let name = admit_for_target(&gateway, request).await?;
    gateway.backups.delete_schedule(&name).await?;
    status(&gateway).await
}

/// Forgets a target with its schedule and credentials, and keeps its backups
#[utoipa::path(
    delete, path = "/v1/backups/target", operation_id = "forgetBackupTarget", tag = "backups",
    params(("target" = String, Query, example = "/mnt/backup")),
    responses((status = 200, body = BackupStatus))
)]
pub(crate) async fn forget(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let name = admit_for_target(&gateway, request).await?;
    gateway.backups.forget(&name).await?;
    status(&gateway).await
}

//! `/v1/backups`: complete backups, their schedules and their targets.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_backup_jobs::{BackupError, NewSchedule, PruneOrder, TargetChoice, parse_interval};
use cairn_requests::{json, trail};
use cairn_s3::Query;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::{admit, admit_caller, jobs};
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::typed;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BackupDocument {
    target: TargetChoice,
    #[serde(default, deserialize_with = "typed::size")]
    rate: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PruneDocument {
    target: String,
    #[serde(deserialize_with = "typed::count")]
    keep: Option<u64>,
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScheduleDocument {
    target: TargetChoice,
    #[serde(deserialize_with = "typed::text")]
    every: Option<String>,
    #[serde(deserialize_with = "typed::count")]
    keep: Option<u64>,
    #[serde(default, deserialize_with = "typed::size")]
    rate: Option<u64>,
}

impl From<BackupError> for ApiError {
    fn from(error: BackupError) -> Self {
        let (status, code) = match error {
            BackupError::Store(error) => return error.into(),
            BackupError::Invalid(why) => return Self::invalid(why),
            BackupError::NoSuchTarget(_) => (StatusCode::NOT_FOUND, "NoSuchTarget"),
            BackupError::Absent(_) | BackupError::Refused(_) | BackupError::Damaged(_) => {
                (StatusCode::CONFLICT, "BackupRefused")
            }
            BackupError::Passing(_) | BackupError::Outdated => {
                (StatusCode::SERVICE_UNAVAILABLE, "TargetUnavailable")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

async fn status(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    let status = gateway.backups.status().await?;
    Ok(json::answer(StatusCode::OK, &json!(status)))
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

/// `GET /v1/backups`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    status(&gateway).await
}

/// `POST /v1/backups`
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let BackupDocument { target, rate } =
        json::read(&document, "a backup").map_err(ApiError::invalid)?;
    let job = gateway.backups.create(&gateway.jobs, &origin, target, rate);
    Ok(json::answer(
        StatusCode::CREATED,
        &jobs::render(&job.await?),
    ))
}

/// `POST /v1/backups/prune`
pub(crate) async fn prune(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let document: PruneDocument =
        json::read(&document, "a request to prune").map_err(ApiError::invalid)?;
    let order = PruneOrder {
        keep: document.keep.unwrap_or_default(),
        dry_run: document.dry_run,
    };
    let backups = &gateway.backups;
    let job = backups.prune(&gateway.jobs, &origin, &document.target, order);
    Ok(json::answer(
        StatusCode::CREATED,
        &jobs::render(&job.await?),
    ))
}

/// `PUT /v1/backups/schedule`
pub(crate) async fn put_schedule(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: ScheduleDocument =
        json::read(&document, "a schedule").map_err(ApiError::invalid)?;
    let every = parse_interval(&document.every.unwrap_or_default());
    let schedule = NewSchedule {
        every_seconds: every.map_err(|why| ApiError::invalid(format!("every: {why}")))?,
        keep: document.keep.unwrap_or_default(),
        rate: document.rate,
    };
    let backups = &gateway.backups;
    backups
        .put_schedule(&gateway.jobs, document.target, schedule)
        .await?;
    status(&gateway).await
}

/// `DELETE /v1/backups/schedule`
pub(crate) async fn remove_schedule(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let name = admit_for_target(&gateway, request).await?;
    gateway.backups.delete_schedule(&name).await?;
    status(&gateway).await
}

/// `DELETE /v1/backups/target`
pub(crate) async fn forget(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let name = admit_for_target(&gateway, request).await?;
    gateway.backups.forget(&name).await?;
    status(&gateway).await
}

//! `/v1/buckets/{bucket}/snapshots` and their schedules, for every user whom the policies allow it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::IntoResponse as _;
use bytes::Bytes;
use cairn_api::bucket_snapshots::{
    self as api, BucketSnapshot, BucketSnapshotDiff, BucketSnapshotScheduleChange,
    NewBucketSnapshotSchedule, NewFork,
};
use cairn_bucket_snapshots::{BucketSnapshots, JOB_NAME, ScheduleName};
use cairn_identity::Origin;
use cairn_jobs::NewJob;
use cairn_model::{limits, typed};
use cairn_requests::json;
use cairn_s3::{BucketName, Query};
use http::{Request, Response, StatusCode};
use serde_json::json;
use utoipa::OpenApi;

use super::{DOCUMENT_LEN_MAX, admit_if, jobs, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(
    list,
    create,
    remove,
    diff,
    fork,
    put_default_schedule,
    remove_default_schedule,
    put_schedule,
    remove_schedule
))]
pub(super) struct Description;

async fn admit(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<(Bytes, Origin), ApiError> {
    admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await
}

/// Refuses other parameters. Policies would judge a request by a delimiter that has no effect here.
fn check_parameters(query: &Query) -> Result<(), ApiError> {
    for (name, value) in query.pairs() {
        if !matches!(name, "to" | "prefix" | "after") || value.len() > limits::KEY_LEN_MAX {
            let most = limits::KEY_LEN_MAX;
            let message = format!(
                "{name}: the parameters are to, prefix and after, each of at most {most} bytes"
            );
            return Err(ApiError::invalid(message));
        }
    }
    Ok(())
}

/// Lists the snapshots of a bucket, the oldest first, and its schedules
///
/// Needs `s3:ListBucketVersions`.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/snapshots", operation_id = "listSnapshots", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums")),
    responses((status = 200, body = api::BucketSnapshots))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    reply(StatusCode::OK, &snapshots.describe().await?)
}

/// Freezes a bucket with versioning
///
/// Needs `cairn:CreateSnapshot`.
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/snapshots/{name}", operation_id = "createSnapshot", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums"), ("name" = String, Path, example = "monday")),
    responses((status = 201, body = BucketSnapshot))
)]
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    reply(StatusCode::CREATED, &snapshots.create(&name).await?)
}

/// Deletes a snapshot; its versions stay
///
/// Needs `cairn:DeleteSnapshot`.
#[utoipa::path(
    delete, path = "/v1/buckets/{bucket}/snapshots/{name}", operation_id = "deleteSnapshot", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums"), ("name" = String, Path, example = "monday")),
    responses((status = 204))
)]
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    snapshots.delete(&name).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Lists the next objects that differ from a snapshot
///
/// Needs `s3:ListBucketVersions`. A page can be empty although another one follows.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/snapshots/{name}/diff", operation_id = "diffSnapshot", tag = "snapshots",
    params(
        ("bucket" = String, Path, example = "albums"), ("name" = String, Path, example = "monday"),
        ("to" = Option<String>, Query, description = "Another snapshot. By default the present."),
        ("prefix" = Option<String>, Query, description = "What the keys begin with."),
        ("after" = Option<String>, Query, description = "`next` of the previous page."),
    ),
    responses((status = 200, body = BucketSnapshotDiff))
)]
pub(crate) async fn diff(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::try_from(request.uri().query())?;
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    check_parameters(&query)?;
    let text = |name| query.get(name).unwrap_or_default();
    let page = snapshots
        .diff(&name, query.get("to"), text("prefix"), text("after"))
        .await?;
    reply(StatusCode::OK, &page)
}

/// Creates a bucket, and a job that copies the snapshot into it by reference
///
/// Needs `s3:CreateBucket`, `s3:CreateJob` and the permissions for the copies. The job `restore` restores a snapshot.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/snapshots/{name}/fork", operation_id = "forkSnapshot", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums"), ("name" = String, Path, example = "monday")),
    request_body(content = NewFork, example = json!({"to": "trial"})),
    responses((status = 201, body = cairn_api::jobs::Job))
)]
pub(crate) async fn fork(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    let NewFork { to } = json::read(&document, "a fork").map_err(ApiError::invalid)?;
    let specification = json!({
        "objects": { "bucket": snapshots.alias(&name).to_string() },
        "to": { "bucket": to },
        "overwrite": false,
        "preserve": true,
    });
    let job = NewJob {
        kind: "copy".to_owned(),
        name: None,
        specification,
        share: None,
        report: None,
    };
    let job = snapshots
        .fork(
            &name,
            &BucketName::parse(&to)?,
            gateway.jobs.submit(&origin, job),
        )
        .await?;
    reply(StatusCode::CREATED, &jobs::render(&job))
}

/// Replaces the default schedule, and carries it out at once
///
/// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`. If the period changes, the earlier snapshots stay.
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/snapshot-schedule", operation_id = "putSnapshotSchedule", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums")),
    request_body(content = NewBucketSnapshotSchedule, example = json!({"every": "1d", "keep": 7})),
    responses((status = 200, body = BucketSnapshotScheduleChange))
)]
pub(crate) async fn put_default_schedule(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    set_schedule(&gateway, &bucket, api::DEFAULT_SCHEDULE, request).await
}

/// Ends the default schedule; its snapshots stay
///
/// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`.
#[utoipa::path(
    delete, path = "/v1/buckets/{bucket}/snapshot-schedule", operation_id = "deleteSnapshotSchedule", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums")),
    responses((status = 204))
)]
pub(crate) async fn remove_default_schedule(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    end_schedule(&gateway, &bucket, api::DEFAULT_SCHEDULE, request).await
}

/// Adds or replaces a named schedule, and carries it out at once
///
/// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`. If the period changes, the earlier snapshots stay.
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/snapshot-schedules/{name}", operation_id = "putNamedSnapshotSchedule", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums"), ("name" = String, Path, example = "weekly")),
    request_body(content = NewBucketSnapshotSchedule, example = json!({"every": "7d", "keep": 4})),
    responses((status = 200, body = BucketSnapshotScheduleChange))
)]
pub(crate) async fn put_schedule(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    set_schedule(&gateway, &bucket, &name, request).await
}

/// Ends a named schedule; its snapshots stay
///
/// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`.
#[utoipa::path(
    delete, path = "/v1/buckets/{bucket}/snapshot-schedules/{name}", operation_id = "deleteNamedSnapshotSchedule", tag = "snapshots",
    params(("bucket" = String, Path, example = "albums"), ("name" = String, Path, example = "weekly")),
    responses((status = 204))
)]
pub(crate) async fn remove_schedule(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    end_schedule(&gateway, &bucket, &name, request).await
}

async fn set_schedule(
    gateway: &Arc<AdminState>,
    bucket: &str,
    name: &str,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, bucket, None).await?;
    let name = ScheduleName::parse(name)?;
    let NewBucketSnapshotSchedule { every, keep, force } =
        json::read(&document, "a schedule").map_err(ApiError::invalid)?;
    let every = typed::interval(&every.unwrap_or_default()).map_err(ApiError::invalid)?;
    let keep = keep.unwrap_or_default();
    if !force {
        snapshots.check_lower_keep(&name, every, keep).await?;
    }
    let change = snapshots.put_schedule(&name, every, keep).await?;
    gateway.jobs.require(JOB_NAME).await?;
    reply(StatusCode::OK, &change)
}

async fn end_schedule(
    gateway: &Arc<AdminState>,
    bucket: &str,
    name: &str,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, bucket, None).await?;
    snapshots
        .delete_schedule(&ScheduleName::parse(name)?)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

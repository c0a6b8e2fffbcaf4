//! `/v1/buckets/{bucket}/snapshots` and their schedule, for every user whom the policies allow it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::IntoResponse as _;
use bytes::Bytes;
use cairn_bucket_snapshots::{BucketSnapshotSchedule, BucketSnapshots, JOB_NAME};
use cairn_identity::Origin;
use cairn_jobs::NewJob;
use cairn_model::{limits, typed};
use cairn_requests::json;
use cairn_s3::{BucketName, Query, Timestamp, VersionId};
use cairn_wire::metadata::{
    BucketSnapshotState, DifferingKey, ListedBucketSnapshot, ListedVersion,
};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{DOCUMENT_LEN_MAX, admit_if, jobs};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ForkDocument {
    /// The name of the new bucket.
    to: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ScheduleDocument {
    /// A duration such as `1h`, or a number of seconds.
    #[serde(deserialize_with = "crate::typed::text")]
    every: Option<String>,
    #[serde(deserialize_with = "crate::typed::count")]
    keep: Option<u64>,
}

async fn admit(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<(Bytes, Origin), ApiError> {
    admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await
}

fn render(snapshots: &BucketSnapshots<'_>, one: &ListedBucketSnapshot) -> Value {
    let state = match one.state() {
        BucketSnapshotState::Complete => "complete",
        BucketSnapshotState::Unconfirmed => "unconfirmed",
        BucketSnapshotState::Incomplete => "incomplete",
        BucketSnapshotState::Arriving => "arriving",
        BucketSnapshotState::Shadowed => "shadowed",
    };
    json!({
        "name": one.name,
        "alias": snapshots.alias(&one.name).to_string(),
        "created": Timestamp::from_millis(one.created_ms).to_iso8601(),
        "objects": one.objects,
        "scheduled": one.scheduled,
        "state": state,
    })
}

fn render_schedule(schedule: &BucketSnapshotSchedule) -> Value {
    json!({
        "every_seconds": schedule.every_seconds,
        "keep": schedule.keep,
        "next": schedule.next().to_iso8601(),
        "problem": schedule.problem,
    })
}

fn render_version(version: &ListedVersion) -> Value {
    json!({
        "version_id": VersionId::of_row(version.versioned, &version.version).to_string(),
        "size": version.length,
        "etag": version.etag,
        "modified": Timestamp::from_millis(version.modified_ms).to_iso8601(),
    })
}

fn render_difference(one: &DifferingKey) -> Value {
    let change = match (&one.from, &one.to) {
        (None, _) => "added",
        (_, None) => "deleted",
        _ => "changed",
    };
    json!({
        "key": String::from_utf8_lossy(&one.key),
        "change": change,
        "from": one.from.as_ref().map(render_version),
        "to": one.to.as_ref().map(render_version),
    })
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

/// `GET /v1/buckets/{bucket}/snapshots`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    let all: Vec<Value> = snapshots
        .list()
        .await?
        .iter()
        .map(|one| render(&snapshots, one))
        .collect();
    let schedule = snapshots.schedule().await?.as_ref().map(render_schedule);
    Ok(json::answer(
        StatusCode::OK,
        &json!({ "snapshots": all, "schedule": schedule }),
    ))
}

/// `PUT /v1/buckets/{bucket}/snapshots/{name}`
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    let created = snapshots.create(&name).await?;
    Ok(json::answer(
        StatusCode::CREATED,
        &render(&snapshots, &created),
    ))
}

/// `DELETE /v1/buckets/{bucket}/snapshots/{name}`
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

/// `GET /v1/buckets/{bucket}/snapshots/{name}/diff`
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
    let keys: Vec<Value> = page.keys.iter().map(render_difference).collect();
    let next = (!page.next.is_empty()).then(|| String::from_utf8_lossy(&page.next));
    Ok(json::answer(
        StatusCode::OK,
        &json!({ "keys": keys, "next": next }),
    ))
}

/// `POST /v1/buckets/{bucket}/snapshots/{name}/fork`
pub(crate) async fn fork(
    State(gateway): State<Arc<AdminState>>,
    Path((bucket, name)): Path<(String, String)>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    let ForkDocument { to } = json::read(&document, "a fork").map_err(ApiError::invalid)?;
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
    let mut answer = jobs::render(&job);
    if let (Some(fields), Some(warning)) = (answer.as_object_mut(), snapshots.warning_for_fork(&to))
    {
        fields.insert("warning".to_owned(), warning.into());
    }
    Ok(json::answer(StatusCode::CREATED, &answer))
}

/// `PUT /v1/buckets/{bucket}/snapshot-schedule`
pub(crate) async fn put_schedule(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    let ScheduleDocument { every, keep } =
        json::read(&document, "a schedule").map_err(ApiError::invalid)?;
    let every = typed::interval(&every.unwrap_or_default()).map_err(ApiError::invalid)?;
    let schedule = snapshots
        .put_schedule(every, keep.unwrap_or_default())
        .await?;
    gateway.jobs.require(JOB_NAME).await?;
    Ok(json::answer(StatusCode::OK, &render_schedule(&schedule)))
}

/// `DELETE /v1/buckets/{bucket}/snapshot-schedule`
pub(crate) async fn remove_schedule(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let snapshots = BucketSnapshots::open(&gateway.service, &origin, &bucket, None).await?;
    snapshots.delete_schedule().await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

//! `/v1/buckets/{bucket}/snapshots` and their schedules, for every user whom the policies allow it.

use cairn_api::bucket_snapshots::{
    self as api, BucketSnapshot, BucketSnapshotDiff, BucketSnapshotScheduleChange,
    NewBucketSnapshotSchedule, NewFork,
};
use cairn_api::jobs::{Job, NewJob};
use cairn_api::route::{NoContent, Route};
use cairn_api::routes;
use cairn_bucket_snapshots::{BucketSnapshots, JOB_NAME, ScheduleName};
use cairn_model::{limits, typed};
use cairn_s3::{BucketName, Query};
use serde_json::json;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

async fn open<'a, R>(call: &'a Call<R>, bucket: &str) -> ApiResult<BucketSnapshots<'a>> {
    Ok(BucketSnapshots::open(&call.service, &call.origin, bucket, None).await?)
}

/// Refuses other parameters. Policies would judge a request by a delimiter that has no effect here.
fn check_parameters(query: &Query) -> ApiResult<()> {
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

pub(super) async fn list(call: Call<routes::ListSnapshots>) -> ApiResult<api::BucketSnapshots> {
    let snapshots = open(&call, &call.route.bucket).await?;
    Ok(snapshots.describe().await?)
}

pub(super) async fn create(call: Call<routes::CreateSnapshot>) -> ApiResult<BucketSnapshot> {
    let snapshots = open(&call, &call.route.bucket).await?;
    Ok(snapshots.create(&call.route.name).await?)
}

pub(super) async fn remove(call: Call<routes::DeleteSnapshot>) -> ApiResult<NoContent> {
    let snapshots = open(&call, &call.route.bucket).await?;
    snapshots.delete(&call.route.name).await?;
    Ok(NoContent)
}

pub(super) async fn diff(call: Call<routes::DiffSnapshot>) -> ApiResult<BucketSnapshotDiff> {
    let snapshots = open(&call, &call.route.bucket).await?;
    let query = call.query();
    check_parameters(query)?;
    let text = |name| query.get(name).unwrap_or_default();
    let to = query.get("to");
    Ok(snapshots
        .diff(&call.route.name, to, text("prefix"), text("after"))
        .await?)
}

pub(super) async fn fork(call: Call<routes::ForkSnapshot>) -> ApiResult<Job> {
    let snapshots = open(&call, &call.route.bucket).await?;
    let NewFork { to } = call.document("a fork")?;
    let specification = json!({
        "objects": { "bucket": snapshots.alias(&call.route.name).to_string() },
        "to": { "bucket": to },
        "overwrite": false,
        "preserve": true,
    });
    let name = call.jobs.name_for("copy");
    let job = NewJob {
        kind: "copy".to_owned(),
        name: Some(name.clone()),
        specification,
        share: None,
        report: None,
    };
    let (to, submit) = (BucketName::parse(&to)?, call.jobs.submit(&call.origin, job));
    Ok(snapshots.fork(&call.route.name, &to, &name, submit).await?)
}

pub(super) async fn put_default_schedule(
    call: Call<routes::PutSnapshotSchedule>,
) -> ApiResult<BucketSnapshotScheduleChange> {
    set_schedule(&call, &call.route.bucket, api::DEFAULT_SCHEDULE).await
}

pub(super) async fn remove_default_schedule(
    call: Call<routes::DeleteSnapshotSchedule>,
) -> ApiResult<NoContent> {
    end_schedule(&call, &call.route.bucket, api::DEFAULT_SCHEDULE).await
}

pub(super) async fn put_schedule(
    call: Call<routes::PutNamedSnapshotSchedule>,
) -> ApiResult<BucketSnapshotScheduleChange> {
    set_schedule(&call, &call.route.bucket, &call.route.name).await
}

pub(super) async fn remove_schedule(
    call: Call<routes::DeleteNamedSnapshotSchedule>,
) -> ApiResult<NoContent> {
    end_schedule(&call, &call.route.bucket, &call.route.name).await
}

async fn set_schedule<R: Route<Request = NewBucketSnapshotSchedule>>(
    call: &Call<R>,
    bucket: &str,
    name: &str,
) -> ApiResult<BucketSnapshotScheduleChange> {
    let snapshots = open(call, bucket).await?;
    let name = ScheduleName::parse(name)?;
    let NewBucketSnapshotSchedule { every, keep, force } = call.document("a schedule")?;
    let every = typed::interval(&every.unwrap_or_default()).map_err(ApiError::invalid)?;
    let keep = keep.unwrap_or_default();
    if !force {
        snapshots.check_lower_keep(&name, every, keep).await?;
    }
    let change = snapshots.put_schedule(&name, every, keep).await?;
    call.jobs.require(JOB_NAME).await?;
    Ok(change)
}

async fn end_schedule<R>(call: &Call<R>, bucket: &str, name: &str) -> ApiResult<NoContent> {
    let snapshots = open(call, bucket).await?;
    snapshots
        .delete_schedule(&ScheduleName::parse(name)?)
        .await?;
    Ok(NoContent)
}

//! `/v1/replication` and `/v1/buckets/{bucket}/replication`: the numbers of replication rules, and their failures.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use bytes::Bytes;
use cairn_api::replication::{FailurePage, RuleReports, VerifiedPage};
use cairn_replication::Ask;
use cairn_s3::{BucketName, Code, Query, S3Error};
use cairn_service::BucketAccess;
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_wire::metadata::Bucket;
use http::{Request, Response, StatusCode};
use serde_json::Map;
use utoipa::OpenApi;

use super::{DOCUMENT_LEN_MAX, RouteAccess, admit, admit_if, oversees, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(all, bucket, failures, differences, repair, retry, copy_existing))]
pub(super) struct Description;

/// The actions for the numbers of the rules.
pub(super) const READ: &[BucketAction] = &[BucketAction::GetReplicationConfiguration];
/// The actions for the failures, which name keys and versions.
const LIST: &[BucketAction] = &[
    BucketAction::GetReplicationConfiguration,
    BucketAction::ListBucketVersions,
];
/// The actions for more work.
pub(super) const CHANGE: &[BucketAction] = &[BucketAction::PutReplicationConfiguration];

/// Like [`admit_to_bucket`], but returns only the ID of the bucket.
async fn admit_to(
    gateway: &Arc<AdminState>,
    bucket: &str,
    actions: &[BucketAction],
    request: Request<Body>,
) -> Result<u64, ApiError> {
    let (bucket, _) = admit_to_bucket(gateway, bucket, actions, request).await?;
    Ok(bucket.id)
}

/// Admits a caller that has the operator action of the route, or may carry out these actions on a bucket. Returns the bucket
/// and the document of the request.
pub(super) async fn admit_to_bucket(
    gateway: &Arc<AdminState>,
    bucket: &str,
    actions: &[BucketAction],
    request: Request<Body>,
) -> Result<(Bucket, Bytes), ApiError> {
    let action = RouteAccess::of(&request).and_then(RouteAccess::action);
    let (document, origin) = admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await?;
    if action.is_some_and(|action| oversees(&gateway.service, &origin, action)) {
        let found = gateway.service.bucket(&BucketName::parse(bucket)?).await?;
        let found = found.ok_or_else(|| S3Error::new(Code::NoSuchBucket))?;
        return Ok((found, document));
    }
    let (service, bucket) = (&gateway.service, BucketName::parse(bucket)?);
    let request = BucketRequest::new(&origin, &bucket);
    let access = service.open_bucket(&request).await?;
    for action in actions {
        service.permit_bucket(&access, (*action).into()).await?;
    }
    Ok((access.bucket().clone(), document))
}

/// Admits a caller that may carry out an action on a bucket. Returns its access, and the document of the request.
pub(super) async fn admit_with_document(
    gateway: &Arc<AdminState>,
    bucket: &str,
    action: BucketAction,
    request: Request<Body>,
) -> Result<(BucketAccess, Bytes), ApiError> {
    let (document, origin) = admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await?;
    let bucket = BucketName::parse(bucket)?;
    let request = BucketRequest::new(&origin, &bucket);
    let permit = gateway.service.authorize(&request, action).await?;
    Ok((permit.into_access(), document))
}

/// Shows the numbers of the replication rules of all buckets
#[utoipa::path(
    get, path = "/v1/replication", operation_id = "replication", tag = "replication",
    responses((status = 200, body = RuleReports))
)]
pub(crate) async fn all(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let rules = gateway.replicator.report_all().await?;
    reply(StatusCode::OK, &RuleReports { rules })
}

/// Shows the numbers of the replication rules of a bucket
///
/// Policies must allow `s3:GetReplicationConfiguration`. A bucket without rules has an empty list.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/replication", operation_id = "bucketReplication", tag = "replication",
    responses((status = 200, body = RuleReports))
)]
pub(crate) async fn bucket(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let bucket = admit_to(&gateway, &bucket, READ, request).await?;
    let rules = gateway.replicator.report(bucket).await?;
    reply(StatusCode::OK, &RuleReports { rules })
}

/// Lists the versions that could not be copied, by destination and key
///
/// Policies must allow `s3:GetReplicationConfiguration` and `s3:ListBucketVersions`.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/replication/failures", operation_id = "replicationFailures", tag = "replication",
    params(("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = FailurePage))
)]
pub(crate) async fn failures(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    let bucket = admit_to(&gateway, &bucket, LIST, request).await?;
    let page = gateway
        .replicator
        .failures(bucket, query.non_empty("after"))
        .await?;
    reply(StatusCode::OK, &page)
}

/// Compares a page of the versions with a destination
///
/// Policies must allow `s3:GetReplicationConfiguration` and `s3:ListBucketVersions`. Contents are not read.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/replication/differences", operation_id = "replicationDifferences", tag = "replication",
    params(
        ("destination" = Option<String>, Query, description = "The ARN. It is needed if the bucket has several destinations."),
        ("after" = Option<String>, Query, description = "The `next` of the previous page."),
    ),
    responses((status = 200, body = VerifiedPage))
)]
pub(crate) async fn differences(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    let bucket = admit_to(&gateway, &bucket, LIST, request).await?;
    let destination = query.non_empty("destination");
    let page = gateway
        .replicator
        .verify(bucket, destination, query.non_empty("after"))
        .await?;
    reply(StatusCode::OK, &page)
}

/// Begins a pass that sends what a destination lacks, unless that would hide something there
///
/// Policies must allow `s3:PutReplicationConfiguration`. A bucket without rules gets the status 404.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/replication/repair", operation_id = "repairReplication", tag = "replication",
    params(("destination" = Option<String>, Query, description = "The ARN. It is needed if the bucket has several destinations.")),
    responses((status = 202, body = Object))
)]
pub(crate) async fn repair(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    let bucket = admit_to(&gateway, &bucket, CHANGE, request).await?;
    let destination = query.non_empty("destination");
    gateway.replicator.repair(bucket, destination).await?;
    reply(StatusCode::ACCEPTED, &Map::new())
}

async fn ask(
    gateway: &Arc<AdminState>,
    bucket: &str,
    ask: Ask,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let bucket = admit_to(gateway, bucket, CHANGE, request).await?;
    gateway.replicator.ask(bucket, ask).await?;
    reply(StatusCode::ACCEPTED, &Map::new())
}

/// Retries the versions that could not be copied
///
/// Policies must allow `s3:PutReplicationConfiguration`. A bucket without rules gets the status 404.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/replication/retry", operation_id = "retryReplication", tag = "replication",
    responses((status = 202, body = Object))
)]
pub(crate) async fn retry(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    ask(&gateway, &bucket, Ask::Retry, request).await
}

/// Copies the objects that are older than their rules
///
/// Policies must allow `s3:PutReplicationConfiguration`. A bucket without rules gets the status 404.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/replication/existing", operation_id = "replicateExisting", tag = "replication",
    responses((status = 202, body = Object))
)]
pub(crate) async fn copy_existing(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    ask(&gateway, &bucket, Ask::CopyExisting, request).await
}

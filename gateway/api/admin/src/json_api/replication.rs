//! `/v1/replication` and `/v1/buckets/{bucket}/replication`: the numbers of replication rules, and their failures.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use bytes::Bytes;
use cairn_replication::Ask;
use cairn_requests::json;
use cairn_s3::{BucketName, Code, Query, S3Error};
use cairn_service::BucketAccess;
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_wire::metadata::Bucket;
use http::{Request, Response, StatusCode};
use serde_json::json;

use super::{DOCUMENT_LEN_MAX, RouteAccess, admit, admit_if, oversees};
use crate::api_error::ApiError;
use crate::state::AdminState;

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

/// `GET /v1/replication`
pub(crate) async fn all(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let rules = gateway.replicator.report_all().await?;
    Ok(json::answer(StatusCode::OK, &json!({ "rules": rules })))
}

/// `GET /v1/buckets/{bucket}/replication`
pub(crate) async fn bucket(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let bucket = admit_to(&gateway, &bucket, READ, request).await?;
    let rules = gateway.replicator.report(bucket).await?;
    Ok(json::answer(StatusCode::OK, &json!({ "rules": rules })))
}

/// `GET /v1/buckets/{bucket}/replication/failures`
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
    Ok(json::answer(StatusCode::OK, &json!(page)))
}

/// `GET /v1/buckets/{bucket}/replication/differences`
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
    Ok(json::answer(StatusCode::OK, &json!(page)))
}

/// `POST /v1/buckets/{bucket}/replication/repair`
pub(crate) async fn repair(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    let bucket = admit_to(&gateway, &bucket, CHANGE, request).await?;
    let destination = query.non_empty("destination");
    gateway.replicator.repair(bucket, destination).await?;
    Ok(json::answer(StatusCode::ACCEPTED, &json!({})))
}

async fn ask(
    gateway: &Arc<AdminState>,
    bucket: &str,
    ask: Ask,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let bucket = admit_to(gateway, bucket, CHANGE, request).await?;
    gateway.replicator.ask(bucket, ask).await?;
    Ok(json::answer(StatusCode::ACCEPTED, &json!({})))
}

/// `POST /v1/buckets/{bucket}/replication/retry`
pub(crate) async fn retry(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    ask(&gateway, &bucket, Ask::Retry, request).await
}

/// `POST /v1/buckets/{bucket}/replication/existing`
pub(crate) async fn copy_existing(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    ask(&gateway, &bucket, Ask::CopyExisting, request).await
}

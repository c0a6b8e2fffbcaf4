//! `/v1/receipts`, and the routes that manage the log of a bucket or of the cluster.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::extract::{Path, State};
use bytes::Bytes;
use cairn_api::receipts::{AllReceiptLogs, EraseEntries, LogSettings, ReceiptLogs, ResumeLog};
use cairn_identity::Origin;
use cairn_receipts::{Asked, ReceiptError, Subject};
use cairn_requests::json;
use cairn_s3::{BucketName, Query};
use cairn_service::access::{BucketAction, BucketRequest};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use serde::Serialize;
use utoipa::OpenApi;

use super::replication::admit_with_document;
use super::{admit, admit_caller, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(
    enable,
    show,
    disable,
    erase,
    resume,
    enable_of_cluster,
    show_of_cluster,
    disable_of_cluster,
    resume_of_cluster,
    list,
    prove
))]
pub(super) struct Description;

pub(super) type Gateway = State<Arc<AdminState>>;
pub(super) type Answer = Result<Response<Body>, ApiError>;
/// The bucket in the path. The routes of the cluster have none.
type Bucket = Option<Path<String>>;

impl From<ReceiptError> for ApiError {
    fn from(error: ReceiptError) -> Self {
        let (status, code, why) = match error {
            ReceiptError::Invalid(why) => return Self::invalid(why),
            ReceiptError::Other(error) => return error.into(),
            ReceiptError::NoLog(why) => (StatusCode::NOT_FOUND, "NoSuchLog", why),
            ReceiptError::NoReceipt(why) => (StatusCode::NOT_FOUND, "NoSuchReceipt", why),
            ReceiptError::Pending(why) => (StatusCode::CONFLICT, "ReceiptPending", why),
            ReceiptError::State(why) => (StatusCode::CONFLICT, "InvalidLogState", why),
            ReceiptError::Damaged(why) => (StatusCode::CONFLICT, "LogDamaged", why),
        };
        Self::new(status, code, why)
    }
}

pub(super) fn done(outcome: Result<impl Serialize, ReceiptError>) -> Answer {
    reply(StatusCode::OK, &outcome?)
}

pub(super) fn text(status: u16, kind: &'static str, body: String) -> Answer {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or_default();
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    Ok(response)
}

/// Admits a caller that may carry out an action on a bucket, or one with the operator action of the route for the cluster.
async fn admit_to(
    gateway: &Arc<AdminState>,
    bucket: Option<&str>,
    action: BucketAction,
    request: Request<Body>,
) -> Result<(Subject, Origin, Bytes), ApiError> {
    let Some(bucket) = bucket else {
        let (document, origin) = admit_caller(gateway, request).await?;
        return Ok((Subject::Cluster(origin.user.id.clone()), origin, document));
    };
    let (access, document) = admit_with_document(gateway, bucket, action, request).await?;
    let origin = access.origin().clone();
    Ok((Subject::Bucket(access), origin, document))
}

async fn admit_manager(
    gateway: &Arc<AdminState>,
    bucket: Bucket,
    request: Request<Body>,
) -> Result<(Subject, Origin, Bytes), ApiError> {
    let bucket = bucket.as_ref().map(|name| name.as_str());
    admit_to(gateway, bucket, BucketAction::ManageReceipts, request).await
}

/// Begins the log of a bucket, or changes its settings
///
/// Policies must allow `cairn:ManageReceipts`.
/// The bucket for the files needs `cairn:ManageReceipts` too, and belongs to the same account.
#[utoipa::path(
    put, path = "/v1/buckets/{bucket}/receipts", operation_id = "enableReceipts", tag = "receipts",
    request_body(content = LogSettings, example = json!({"to": "logs"})),
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn enable(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, origin, document) = admit_manager(&gateway, bucket, request).await?;
    let enable: LogSettings =
        json::read(&document, "the settings of a log").map_err(ApiError::invalid)?;
    let target = BucketName::parse(enable.to.trim())?;
    let request = BucketRequest::new(&origin, &target);
    let target = gateway
        .service
        .authorize(&request, BucketAction::ManageReceipts)
        .await?;
    cairn_requests::trail::target("bucket", enable.to.trim());
    let log = gateway
        .receipts
        .enable(&subject, target.bucket(), &enable)
        .await?;
    gateway.jobs.require(cairn_receipts::JOB_NAME).await?;
    done(Ok(log))
}

/// Shows the logs of a bucket
///
/// Policies must allow `cairn:GetReceipt`.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/receipts", operation_id = "receiptLogs", tag = "receipts",
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn show(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let bucket = bucket.as_ref().map(|name| name.as_str());
    let (subject, ..) = admit_to(&gateway, bucket, BucketAction::GetReceipt, request).await?;
    done(gateway.receipts.report(&subject).await)
}

/// Ends the log of a bucket
///
/// Policies must allow `cairn:ManageReceipts`.
#[utoipa::path(
    delete, path = "/v1/buckets/{bucket}/receipts", operation_id = "disableReceipts", tag = "receipts",
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn disable(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, ..) = admit_manager(&gateway, bucket, request).await?;
    done(gateway.receipts.disable(&subject).await)
}

/// Removes all entries about an object from the logs
///
/// Policies must allow `cairn:ManageReceipts`.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/receipts/erase", operation_id = "eraseEntries", tag = "receipts",
    request_body(content = EraseEntries, example = json!({"key": "a.jpg"})),
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn erase(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, _, document) = admit_manager(&gateway, bucket, request).await?;
    let erase: EraseEntries =
        json::read(&document, "the key of an object").map_err(ApiError::invalid)?;
    done(gateway.receipts.erase(&subject, &erase).await)
}

/// Begins the next log of a bucket after a restore
///
/// Policies must allow `cairn:ManageReceipts`.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/receipts/resume", operation_id = "resumeReceipts", tag = "receipts",
    request_body(content = ResumeLog, example = json!({})),
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn resume(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, _, document) = admit_manager(&gateway, bucket, request).await?;
    let resume: ResumeLog = json::read(&document, "a checkpoint").map_err(ApiError::invalid)?;
    done(gateway.receipts.resume(&subject, &resume).await)
}

/// Begins the log of the cluster, or changes its settings
///
/// The bucket for the files needs `cairn:ManageReceipts` too, and belongs to the same account.
#[utoipa::path(
    put, path = "/v1/cluster/receipts", operation_id = "enableReceiptsOfCluster", tag = "receipts",
    request_body(content = LogSettings, example = json!({"to": "cluster-logs"})),
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn enable_of_cluster(gateway: Gateway, request: Request<Body>) -> Answer {
    enable(gateway, None, request).await
}

/// Shows the logs of the cluster
#[utoipa::path(
    get, path = "/v1/cluster/receipts", operation_id = "receiptLogsOfCluster", tag = "receipts",
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn show_of_cluster(gateway: Gateway, request: Request<Body>) -> Answer {
    show(gateway, None, request).await
}

/// Ends the log of the cluster
#[utoipa::path(
    delete, path = "/v1/cluster/receipts", operation_id = "disableReceiptsOfCluster", tag = "receipts",
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn disable_of_cluster(gateway: Gateway, request: Request<Body>) -> Answer {
    disable(gateway, None, request).await
}

/// Begins the next log of the cluster after a restore
#[utoipa::path(
    post, path = "/v1/cluster/receipts/resume", operation_id = "resumeReceiptsOfCluster", tag = "receipts",
    request_body(content = ResumeLog, example = json!({})),
    responses((status = 200, body = ReceiptLogs))
)]
pub(crate) async fn resume_of_cluster(gateway: Gateway, request: Request<Body>) -> Answer {
    resume(gateway, None, request).await
}

/// Lists the logs of all buckets
#[utoipa::path(
    get, path = "/v1/receipts/logs", operation_id = "allReceiptLogs", tag = "receipts",
    responses((status = 200, body = AllReceiptLogs))
)]
pub(crate) async fn list(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    let logs = gateway.receipts.report_all().await?;
    reply(StatusCode::OK, &AllReceiptLogs { logs })
}

/// Returns a receipt in the format C2SP tlog-proof
///
/// Policies must allow `cairn:GetReceipt` on the bucket, and the log of the cluster needs the operator action. The request
/// names one of `position`, `key` and `extends`. A receipt that is not there yet is a conflict with the code `ReceiptPending`.
#[utoipa::path(
    get, path = "/v1/receipts", operation_id = "receipt", tag = "receipts",
    params(
        ("bucket" = Option<String>, Query, description = "The bucket.", example = "photos"),
        ("cluster" = Option<bool>, Query, description = "Selects the log of the cluster instead."),
        ("position" = Option<String>, Query, description = "The position of a change.", example = "ffffffffffffffffffffffff"),
        ("key" = Option<String>, Query, description = "The object whose writing is to be proven."),
        ("version" = Option<String>, Query, description = "Its version. By default the current one."),
        ("extends" = Option<u64>, Query, description = "The size of an earlier checkpoint."),
        ("log" = Option<String>, Query, description = "The origin of that checkpoint. By default the current log."),
        ("wait" = Option<u64>, Query, description = "The seconds to wait, at most 60."),
    ),
    responses((status = 200, body = String, content_type = "text/plain; charset=utf-8"))
)]
pub(crate) async fn prove(State(gateway): Gateway, request: Request<Body>) -> Answer {
    let query = Query::parse(request.uri().query().unwrap_or_default())?;
    let asked = Asked::parse(query.pairs())?;
    let (subject, origin, _) = admit_to(
        &gateway,
        asked.bucket.as_deref(),
        BucketAction::GetReceipt,
        request,
    )
    .await?;
    let _place = gateway.service.reserve_reader(origin.user.domain)?;
    let may_wait = || !gateway.is_stopping.load(Ordering::Relaxed);
    let receipt = gateway.receipts.prove(&subject, &asked, may_wait).await?;
    text(200, cairn_tlog::witness::TEXT, receipt.to_string())
}

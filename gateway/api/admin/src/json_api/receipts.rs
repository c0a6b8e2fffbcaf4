//! `/v1/receipts`, and the routes that manage the log of a bucket or of the cluster.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::extract::{Path, State};
use bytes::Bytes;
use cairn_identity::Origin;
use cairn_receipts::{Asked, Enable, Erase, ReceiptError, Resume, Subject};
use cairn_requests::json;
use cairn_s3::{BucketName, Query};
use cairn_service::access::{BucketAction, BucketRequest};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use serde::Serialize;
use serde_json::json;

use super::replication::admit_with_document;
use super::{admit, admit_caller};
use crate::api_error::ApiError;
use crate::state::AdminState;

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
    Ok(json::answer(StatusCode::OK, &json!(outcome?)))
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

/// `PUT /v1/buckets/{bucket}/receipts` and `PUT /v1/cluster/receipts`
pub(crate) async fn enable(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, origin, document) = admit_manager(&gateway, bucket, request).await?;
    let enable: Enable =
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

/// `GET /v1/buckets/{bucket}/receipts` and `GET /v1/cluster/receipts`
pub(crate) async fn show(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let bucket = bucket.as_ref().map(|name| name.as_str());
    let (subject, ..) = admit_to(&gateway, bucket, BucketAction::GetReceipt, request).await?;
    done(gateway.receipts.report(&subject).await)
}

/// `DELETE /v1/buckets/{bucket}/receipts` and `DELETE /v1/cluster/receipts`
pub(crate) async fn disable(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, ..) = admit_manager(&gateway, bucket, request).await?;
    done(gateway.receipts.disable(&subject).await)
}

/// `POST /v1/buckets/{bucket}/receipts/erase`
pub(crate) async fn erase(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, _, document) = admit_manager(&gateway, bucket, request).await?;
    let erase: Erase = json::read(&document, "the key of an object").map_err(ApiError::invalid)?;
    done(gateway.receipts.erase(&subject, &erase).await)
}

/// `POST /v1/buckets/{bucket}/receipts/resume` and `POST /v1/cluster/receipts/resume`
pub(crate) async fn resume(
    State(gateway): Gateway,
    bucket: Bucket,
    request: Request<Body>,
) -> Answer {
    let (subject, _, document) = admit_manager(&gateway, bucket, request).await?;
    let resume: Resume = json::read(&document, "a checkpoint").map_err(ApiError::invalid)?;
    done(gateway.receipts.resume(&subject, &resume).await)
}

/// `GET /v1/receipts/logs`
pub(crate) async fn list(State(gateway): Gateway, request: Request<Body>) -> Answer {
    admit(&gateway, request).await?;
    done(
        gateway
            .receipts
            .report_all()
            .await
            .map(|logs| json!({ "logs": logs })),
    )
}

/// `GET /v1/receipts`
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

//! `/v1/receipts`, and the routes that manage the log of a bucket or of the cluster.

use std::sync::atomic::Ordering;

use cairn_api::receipts::{AllReceiptLogs, LogSettings, ReceiptLogs};
use cairn_api::route::Route;
use cairn_api::routes;
use cairn_identity::OperatorAction;
use cairn_receipts::{Asked, ReceiptError, Subject};
use cairn_s3::{BucketName, Query};
use cairn_service::access::{BucketAction, BucketRequest};
use http::{StatusCode, Uri};

use super::call::{Call, PathParameters};
use super::handler::{RawResponse, raw_response};
use crate::api_error::{ApiError, ApiResult};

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

/// Returns the log of a bucket, if the caller may carry out an action on it.
async fn of_bucket<R>(call: &Call<R>, bucket: &str, action: BucketAction) -> ApiResult<Subject> {
    let bucket = BucketName::parse(bucket)?;
    let request = BucketRequest::new(&call.origin, &bucket);
    let permit = call.service.authorize(&request, action).await?;
    Ok(Subject::Bucket(permit.into_access()))
}

fn of_cluster<R>(call: &Call<R>) -> Subject {
    Subject::Cluster(call.origin.user.id.clone())
}

pub(super) async fn enable(call: Call<routes::EnableReceipts>) -> ApiResult<ReceiptLogs> {
    let subject = of_bucket(&call, &call.route.bucket, BucketAction::ManageReceipts).await?;
    enable_log(&call, &subject).await
}

async fn enable_log<R: Route<Request = LogSettings>>(
    call: &Call<R>,
    subject: &Subject,
) -> ApiResult<ReceiptLogs> {
    let enable = call.document("the settings of a log")?;
    let target = BucketName::parse(enable.to.trim())?;
    let request = BucketRequest::new(&call.origin, &target);
    let target = call
        .service
        .authorize(&request, BucketAction::ManageReceipts)
        .await?;
    cairn_requests::trail::target("bucket", enable.to.trim());
    let log = call
        .receipts
        .enable(subject, target.bucket(), &enable)
        .await?;
    call.jobs.require(cairn_receipts::JOB_NAME).await?;
    Ok(log)
}

pub(super) async fn show(call: Call<routes::ReceiptLogs>) -> ApiResult<ReceiptLogs> {
    let subject = of_bucket(&call, &call.route.bucket, BucketAction::GetReceipt).await?;
    Ok(call.receipts.report(&subject).await?)
}

pub(super) async fn disable(call: Call<routes::DisableReceipts>) -> ApiResult<ReceiptLogs> {
    let subject = of_bucket(&call, &call.route.bucket, BucketAction::ManageReceipts).await?;
    Ok(call.receipts.disable(&subject).await?)
}

pub(super) async fn erase(call: Call<routes::EraseEntries>) -> ApiResult<ReceiptLogs> {
    let subject = of_bucket(&call, &call.route.bucket, BucketAction::ManageReceipts).await?;
    let erase = call.document("the key of an object")?;
    Ok(call.receipts.erase(&subject, &erase).await?)
}

pub(super) async fn resume(call: Call<routes::ResumeReceipts>) -> ApiResult<ReceiptLogs> {
    let subject = of_bucket(&call, &call.route.bucket, BucketAction::ManageReceipts).await?;
    let resume = call.document("a checkpoint")?;
    Ok(call.receipts.resume(&subject, &resume).await?)
}

pub(super) async fn enable_of_cluster(
    call: Call<routes::EnableReceiptsOfCluster>,
) -> ApiResult<ReceiptLogs> {
    enable_log(&call, &of_cluster(&call)).await
}

pub(super) async fn show_of_cluster(
    call: Call<routes::ReceiptLogsOfCluster>,
) -> ApiResult<ReceiptLogs> {
    Ok(call.receipts.report(&of_cluster(&call)).await?)
}

pub(super) async fn disable_of_cluster(
    call: Call<routes::DisableReceiptsOfCluster>,
) -> ApiResult<ReceiptLogs> {
    Ok(call.receipts.disable(&of_cluster(&call)).await?)
}

pub(super) async fn resume_of_cluster(
    call: Call<routes::ResumeReceiptsOfCluster>,
) -> ApiResult<ReceiptLogs> {
    let resume = call.document("a checkpoint")?;
    Ok(call.receipts.resume(&of_cluster(&call), &resume).await?)
}

pub(super) async fn list(call: Call<routes::AllReceiptLogs>) -> ApiResult<AllReceiptLogs> {
    let logs = call.receipts.report_all().await?;
    Ok(AllReceiptLogs { logs })
}

pub(super) async fn prove(call: Call<routes::Receipt>) -> RawResponse {
    let asked = Asked::parse(call.query().pairs())?;
    let subject = match &asked.bucket {
        Some(bucket) => of_bucket(&call, bucket, BucketAction::GetReceipt).await?,
        None => {
            let identities = &call.service.identities;
            identities.check_operator(&call.origin, OperatorAction::ReadReceipts)?;
            of_cluster(&call)
        }
    };
    let _place = call.service.reserve_reader(call.origin.user.domain)?;
    let may_wait = || !call.is_stopping.load(Ordering::Relaxed);
    let receipt = call.receipts.prove(&subject, &asked, may_wait).await?;
    Ok(raw_response(cairn_tlog::witness::TEXT, receipt.to_string()))
}

/// Refuses a query that does not name one receipt.
pub(super) fn check_query(_: &PathParameters, uri: &Uri) -> ApiResult<()> {
    Asked::parse(Query::try_from(uri.query())?.pairs())?;
    Ok(())
}

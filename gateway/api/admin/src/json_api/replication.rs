//! `/v1/replication` and `/v1/buckets/{bucket}/replication`: the numbers of replication rules, and their failures.

use cairn_api::replication::{FailurePage, RuleReports, VerifiedPage};
use cairn_api::route::{EmptyObject, Route};
use cairn_api::routes;
use cairn_replication::Ask;
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_wire::metadata::Bucket;

use super::call::Call;
use super::oversees;
use crate::api_error::ApiResult;

/// The actions for the numbers of the rules.
pub(super) const READ: &[BucketAction] = &[BucketAction::GetReplicationConfiguration];
/// The actions for the failures, which name keys and versions.
const LIST: &[BucketAction] = &[
    BucketAction::GetReplicationConfiguration,
    BucketAction::ListBucketVersions,
];
/// The actions for more work.
pub(super) const CHANGE: &[BucketAction] = &[BucketAction::PutReplicationConfiguration];

/// Returns a bucket to a caller that has the operator action of the route, or may carry out these actions on the bucket.
pub(super) async fn permitted_bucket<R: Route>(
    call: &Call<R>,
    bucket: &str,
    actions: &[BucketAction],
) -> ApiResult<Bucket> {
    let (service, bucket) = (&call.service, BucketName::parse(bucket)?);
    let action = R::DECLARATION.admission.access.action();
    if action.is_some_and(|action| oversees(service, &call.origin, action)) {
        let found = service.bucket(&bucket).await?;
        return Ok(found.ok_or_else(|| S3Error::new(Code::NoSuchBucket))?);
    }
    let request = BucketRequest::new(&call.origin, &bucket);
    let access = service.open_bucket(&request).await?;
    for action in actions {
        service.permit_bucket(&access, (*action).into()).await?;
    }
    Ok(access.bucket().clone())
}

pub(super) async fn all(call: Call<routes::Replication>) -> ApiResult<RuleReports> {
    let rules = call.replicator.report_all().await?;
    Ok(RuleReports { rules })
}

pub(super) async fn bucket(call: Call<routes::BucketReplication>) -> ApiResult<RuleReports> {
    let bucket = permitted_bucket(&call, &call.route.bucket, READ).await?;
    let rules = call.replicator.report(bucket.id).await?;
    Ok(RuleReports { rules })
}

pub(super) async fn failures(call: Call<routes::ReplicationFailures>) -> ApiResult<FailurePage> {
    let bucket = permitted_bucket(&call, &call.route.bucket, LIST).await?;
    let after = call.query().non_empty("after");
    Ok(call.replicator.failures(bucket.id, after).await?)
}

pub(super) async fn differences(
    call: Call<routes::ReplicationDifferences>,
) -> ApiResult<VerifiedPage> {
    let bucket = permitted_bucket(&call, &call.route.bucket, LIST).await?;
    let destination = call.query().non_empty("destination");
    let after = call.query().non_empty("after");
    Ok(call
        .replicator
        .verify(bucket.id, destination, after)
        .await?)
}

pub(super) async fn repair(call: Call<routes::RepairReplication>) -> ApiResult<EmptyObject> {
    let bucket = permitted_bucket(&call, &call.route.bucket, CHANGE).await?;
    let destination = call.query().non_empty("destination");
    call.replicator.repair(bucket.id, destination).await?;
    Ok(EmptyObject {})
}

pub(super) async fn retry(call: Call<routes::RetryReplication>) -> ApiResult<EmptyObject> {
    let bucket = permitted_bucket(&call, &call.route.bucket, CHANGE).await?;
    call.replicator.ask(bucket.id, Ask::Retry).await?;
    Ok(EmptyObject {})
}

pub(super) async fn copy_existing(call: Call<routes::ReplicateExisting>) -> ApiResult<EmptyObject> {
    let bucket = permitted_bucket(&call, &call.route.bucket, CHANGE).await?;
    call.replicator.ask(bucket.id, Ask::CopyExisting).await?;
    Ok(EmptyObject {})
}

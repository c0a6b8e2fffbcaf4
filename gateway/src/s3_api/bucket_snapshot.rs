//! Requests for the alias of a snapshot: `PUT` and `DELETE` create and delete it, and all others only read. The alias of a time
//! can only be read.

use cairn_bucket_snapshots::BucketSnapshots;
use cairn_s3::api::Response;
use cairn_s3::api::create_bucket::{CreateBucket, CreateBucketOutput, with_object_lock};
use cairn_s3::api::delete_bucket::DeleteBucketOutput;
use cairn_s3::{Code, Op, S3Error, Target};
use cairn_service::bucket_snapshots::read_only;

use crate::call::Call;

fn is_alias(target: &Target) -> bool {
    target
        .bucket()
        .is_some_and(|name| name.snapshot().is_some())
}

/// Returns whether a request creates or deletes a snapshot. [`manage`] authorizes it.
pub(crate) fn is_managed(op: Op, target: &Target) -> bool {
    let alias = || target.bucket().and_then(|name| name.snapshot());
    matches!(op, Op::CreateBucket | Op::DeleteBucket)
        && alias().is_some_and(|alias| !alias.is_of_time())
}

/// Refuses what cannot be done with a snapshot, before any body is read.
///
/// # Errors
/// `AccessDenied` for a write, and `InvalidRequest` for a read of what only the bucket has.
pub(crate) fn check_operation(op: Op, target: &Target) -> Result<(), S3Error> {
    if !is_alias(target) || is_managed(op, target) {
        return Ok(());
    }
    if matches!(
        op,
        Op::GetPart | Op::ListParts | Op::ListenBucketNotification
    ) {
        return Err(S3Error::because(
            Code::InvalidRequest,
            "A snapshot has no uploads and no events.",
        ));
    }
    if matches!(op.method(), "GET" | "HEAD") {
        Ok(())
    } else {
        Err(read_only())
    }
}

pub(super) async fn manage(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let alias = call.bucket_name()?.snapshot().ok_or(Code::InternalError)?;
    let owner = call.head.header("x-amz-expected-bucket-owner")?;
    let snapshots =
        BucketSnapshots::open(call.service(), &call.origin, alias.bucket, owner).await?;
    if call.op == Op::DeleteBucket {
        snapshots.delete(alias.name).await?;
        return Ok(DeleteBucketOutput.into_response());
    }
    check_no_settings(call, document)?;
    snapshots.create(alias.name).await?;
    Ok(CreateBucketOutput {
        bucket: alias.to_string(),
    }
    .into_response())
}

/// Refuses settings, which would have no effect. Clients send a region and the list `private` without being asked to.
fn check_no_settings(call: &Call, document: &[u8]) -> Result<(), S3Error> {
    let head = &call.head;
    let has_settings = CreateBucket::from_document(document)?.tags.is_some()
        || with_object_lock(head)?
        || head.header("x-amz-object-ownership")?.is_some()
        || head
            .header("x-amz-acl")?
            .is_some_and(|acl| acl != "private")
        || head
            .headers()
            .keys()
            .any(|name| name.as_str().starts_with("x-amz-grant-"));
    if has_settings {
        let message =
            "A snapshot has the settings and the permissions of its bucket, and none of its own.";
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    Ok(())
}

//! The S3 operations, one in each file. A handler parses the request, calls the object service and
//! renders the response.

mod abort_multipart_upload;
mod acl;
mod bucket_setting;
pub(crate) mod bucket_snapshot;
mod bucket_versioning;
mod complete_multipart_upload;
mod copy_object;
mod create_bucket;
mod create_multipart_upload;
mod data_check;
mod delete_bucket;
mod delete_object;
mod delete_objects;
mod get_bucket_location;
pub(crate) mod get_object;
mod get_object_attributes;
mod get_part;
mod get_ranges;
mod head_bucket;
mod head_object;
mod inventory;
mod list_buckets;
mod list_multipart_uploads;
mod list_object_versions;
mod list_objects;
mod list_objects_v2;
mod list_parts;
mod listing;
mod long_copy;
mod object_annotation;
mod object_lock;
mod object_tagging;
mod passed_on;
pub(crate) mod post_object;
mod put_object;
mod rename_object;
mod restore_object;
mod unconfigured;
mod update_object_encryption;
mod upload_part;
mod upload_part_copy;

use std::sync::Arc;

use axum::body::Body;
use cairn_requests::body::Incoming;
use cairn_s3::api::bucket_setting::kind_of;
use cairn_s3::{Code, Op, S3Error};
use cairn_service::objects::Found;
use http::Response;

use crate::call::Call;
use crate::changes;

/// Handles an accepted request. `found` is the object that a GET or HEAD reads.
///
/// The futures of the largest handlers are boxed. Otherwise the future of every request would be as
/// large as the largest of them.
///
/// # Errors
/// The errors of the operation, and `NotImplemented` for an operation without a handler.
pub(crate) async fn dispatch(
    call: &Arc<Call>,
    found: Option<Found>,
    body: Incoming,
) -> Result<Response<Body>, S3Error> {
    call.check_customer_key(&call.head).await?;
    let found = || found.ok_or_else(|| S3Error::new(Code::InternalError));
    match call.op {
        Op::PutObject => Box::pin(put_object::put(call, body)).await,
        Op::UploadPart => Box::pin(upload_part::upload(call, body)).await,
        Op::GetObject => {
            call.skip_body(body).await?;
            match cairn_s3::byte_ranges::requested(&call.head)? {
                Some(ranges) => Box::pin(get_ranges::get(call, found()?, ranges)).await,
                None => get_object::get(call, found()?).await,
            }
        }
        Op::HeadObject => {
            call.skip_body(body).await?;
            head_object::head(call, found()?).await.map(whole)
        }
        Op::GetPart => {
            call.document(body).await?.0.finish()?;
            Box::pin(get_part::get(call)).await
        }
        Op::GetObjectAnnotation => {
            call.document(body).await?.0.finish()?;
            Box::pin(object_annotation::get(call)).await
        }
        Op::PutObjectAnnotation => {
            let stored = Box::pin(object_annotation::put(call, body)).await;
            stored.map(whole)
        }
        Op::DeleteObjects => {
            let (document, _room) = call.document(body).await?;
            let deleted = Box::pin(delete_objects::delete(call, document)).await;
            deleted.map(whole)
        }
        Op::RenameObject => {
            call.document(body).await?.0.finish()?;
            Box::pin(rename_object::rename(call)).await.map(whole)
        }
        Op::ListenBucketNotification | Op::ListenNotification => {
            call.document(body).await?.0.finish()?;
            Box::pin(changes::listen(call)).await
        }
        Op::CopyObject | Op::UploadPartCopy => Box::pin(copy(call, body)).await,
        Op::CompleteMultipartUpload => Box::pin(complete(call, body)).await,
        _ => Box::pin(with_document(call, body)).await.map(whole),
    }
}

/// Handles a copy. The copy can continue after its response has begun, so it owns a reference to the
/// call.
async fn copy(call: &Arc<Call>, body: Incoming) -> Result<Response<Body>, S3Error> {
    cairn_s3::copy_source::check_host(&call.head, &call.gateway.hosts)?;
    call.document(body).await?.0.finish()?;
    let held = Arc::clone(call);
    let copying = async move {
        match held.op {
            Op::UploadPartCopy => upload_part_copy::copy(&held).await,
            _ => copy_object::copy(&held).await,
        }
    };
    long_copy::answer(call, Box::pin(copying)).await
}

/// Handles the completion of an upload. It can continue after its response has begun, because the parts may have to be
/// read to check the object.
async fn complete(call: &Arc<Call>, body: Incoming) -> Result<Response<Body>, S3Error> {
    check_head(call).await?;
    let (document, _room) = call.document(body).await?;
    let document = document.finish()?;
    let held = Arc::clone(call);
    let completing = async move { complete_multipart_upload::complete(&held, &document).await };
    long_copy::answer(call, Box::pin(completing)).await
}

/// Refuses an operation on an object before its document is read, if conditions see nothing of that document.
async fn check_head(call: &Call) -> Result<(), S3Error> {
    match call.op {
        Op::CompleteMultipartUpload => complete_multipart_upload::check(call).await,
        Op::PutObjectAcl => acl::check(call).await,
        Op::RestoreObject => restore_object::check(call).await,
        _ => Ok(()),
    }
}

/// Handles the operations whose body is a document or empty.
async fn with_document(call: &Call, body: Incoming) -> Result<cairn_s3::api::Response, S3Error> {
    check_head(call).await?;
    let (document, _room) = call.document(body).await?;
    cairn_s3::api::object_lock::check_digest(call.op, &document)?;
    let document = document.finish()?;
    match call.op {
        Op::ListBuckets => list_buckets::list(call).await,
        op if bucket_snapshot::is_managed(op, &call.target) => {
            bucket_snapshot::manage(call, &document).await
        }
        Op::CreateBucket => create_bucket::create(call, &document).await,
        Op::HeadBucket => head_bucket::head(call),
        Op::DeleteBucket => delete_bucket::delete(call).await,
        Op::GetBucketLocation => get_bucket_location::get(call),
        Op::GetObjectAttributes => get_object_attributes::get(call).await,
        Op::DeleteObject => delete_object::delete(call).await,
        Op::ListObjects => list_objects::list(call).await,
        Op::ListObjectsV2 => list_objects_v2::list(call).await,
        Op::ListObjectVersions => list_object_versions::list(call).await,
        Op::CreateMultipartUpload => create_multipart_upload::create(call).await,
        Op::AbortMultipartUpload => abort_multipart_upload::abort(call).await,
        Op::GetBucketAcl | Op::GetObjectAcl => acl::get(call).await,
        Op::PutBucketAcl | Op::PutObjectAcl => acl::put(call, &document).await,
        Op::GetBucketVersioning => bucket_versioning::get(call).await,
        Op::PutBucketVersioning => bucket_versioning::put(call, &document).await,
        Op::GetObjectTagging | Op::PutObjectTagging | Op::DeleteObjectTagging => {
            object_tagging::answer(call, &document).await
        }
        Op::GetObjectLockConfiguration | Op::PutObjectLockConfiguration => {
            object_lock::of_bucket(call, &document).await
        }
        Op::GetObjectRetention
        | Op::PutObjectRetention
        | Op::GetObjectLegalHold
        | Op::PutObjectLegalHold => object_lock::of_object(call, &document).await,
        Op::GetBucketInventoryConfiguration
        | Op::ListBucketInventoryConfigurations
        | Op::PutBucketInventoryConfiguration
        | Op::DeleteBucketInventoryConfiguration => inventory::answer(call, &document).await,
        Op::ListObjectAnnotations => object_annotation::list(call).await,
        Op::DeleteObjectAnnotation => object_annotation::delete(call).await,
        Op::RestoreObject => restore_object::restore(call, &document).await,
        Op::UpdateObjectEncryption => update_object_encryption::update(call, &document).await,
        Op::ListParts => list_parts::list(call).await,
        Op::ListMultipartUploads => list_multipart_uploads::list(call).await,
        op => match kind_of(op) {
            Some(kind) => bucket_setting::answer(call, kind, &document).await,
            None => unconfigured::answer(call, &document).await,
        },
    }
}

fn whole(response: cairn_s3::api::Response) -> Response<Body> {
    response.map(Body::from)
}

#[cfg(test)]
mod tests;

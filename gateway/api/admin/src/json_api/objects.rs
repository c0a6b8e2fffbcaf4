//! The routes for one object: restoring a version, editing its metadata, and finding its disks.

use cairn_api::objects::{DiskShards, ObjectPlacement};
use cairn_api::route::NoContent;
use cairn_api::routes;
use cairn_s3::{BucketName, VersionId};
use cairn_service::access::BucketRequest;
use cairn_service::buckets::EditMetadata;
use cairn_service::objects::Version;

use super::call::Call;
use super::commit::document::{header_value, object_key, user_metadata};
use crate::api_error::ApiResult;

pub(super) async fn restore_version(call: Call<routes::RestoreVersion>) -> ApiResult<NoContent> {
    let asked = call.document("a version to restore")?;
    let bucket = BucketName::parse(&call.route.bucket)?;
    let key = object_key(asked.key)?;
    let version = VersionId::parse(&asked.version_id)?;
    let if_latest = asked
        .if_latest
        .as_deref()
        .map(VersionId::parse)
        .transpose()?;
    let request = BucketRequest::new(&call.origin, &bucket);
    call.service
        .restore_version(&request, &key, version, if_latest)
        .await?;
    Ok(NoContent)
}

pub(super) async fn edit_metadata(call: Call<routes::EditMetadata>) -> ApiResult<NoContent> {
    let asked = call.document("an edit of metadata")?;
    let bucket = BucketName::parse(&call.route.bucket)?;
    let key = object_key(asked.key)?;
    let edit = EditMetadata {
        if_match: asked.if_match,
        content_type: asked
            .content_type
            .as_deref()
            .map(header_value)
            .transpose()?,
        set: user_metadata(&asked.set)?,
        remove: asked.remove,
    };
    let request = BucketRequest::new(&call.origin, &bucket);
    call.service.edit_metadata(&request, &key, &edit).await?;
    Ok(NoContent)
}

pub(super) async fn placement(call: Call<routes::ObjectPlacement>) -> ApiResult<ObjectPlacement> {
    let bucket = BucketName::parse_readable(&call.route.bucket)?;
    let key = object_key(call.query().get("key").unwrap_or_default().to_owned())?;
    let version = Version::named(call.query().get("version_id"))?;
    let request = BucketRequest::new(&call.origin, &bucket);
    let census = call
        .service
        .object_placement(&request, &key, version)
        .await?;
    let disks = census.disks.into_iter().map(|(disk, shards)| DiskShards {
        disk: disk.to_string(),
        shards,
    });
    Ok(ObjectPlacement {
        chunks: census.chunks,
        truncated: census.is_truncated,
        codings: census.codings.into_iter().collect(),
        missing_shards: census.missing,
        disks: disks.collect(),
    })
}

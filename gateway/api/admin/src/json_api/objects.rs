//! The routes for one object: restoring a version, editing its metadata, and finding its disks.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::response::IntoResponse as _;
use cairn_api::objects::{DiskShards, MetadataEdit, ObjectPlacement, VersionRestore};
use cairn_identity::Origin;
use cairn_requests::{json, trail};
use cairn_s3::{BucketName, VersionId};
use cairn_service::access::BucketRequest;
use cairn_service::buckets::EditMetadata;
use cairn_service::objects::Version;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::commit::document::{header_value, object_key, user_metadata};
use super::{DOCUMENT_LEN_MAX, admit_caller, admit_if, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(restore_version, edit_metadata, placement))]
pub(super) struct Description;

/// Makes a copy of a version the current object
///
/// The copy keeps the headers, tags, owner, ACL and storage class, and is encrypted at least as strongly. It needs the
/// permissions of a `CopyObject` with this result.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/restore-version", operation_id = "restoreVersion", tag = "usage",
    request_body(content = VersionRestore, example = json!({"key": "beach.jpg", "version_id": "null"})),
    responses((status = 204, description = "The version is restored."))
)]
pub(crate) async fn restore_version(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (body, origin) = admit_write(&gateway, request).await?;
    let asked: VersionRestore =
        json::read(&body, "a version to restore").map_err(ApiError::invalid)?;
    let (bucket, key) = (BucketName::parse(&bucket)?, object_key(asked.key)?);
    let version = VersionId::parse(&asked.version_id)?;
    let if_latest = asked
        .if_latest
        .as_deref()
        .map(VersionId::parse)
        .transpose()?;
    let request = BucketRequest::new(&origin, &bucket);
    gateway
        .service
        .restore_version(&request, &key, version, if_latest)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Changes the content type or the user metadata of an object
///
/// The object is replaced by a copy that keeps everything else, including its ACL, encryption and lock. It needs the
/// permissions of a `CopyObject` with this result.
#[utoipa::path(
    post, path = "/v1/buckets/{bucket}/metadata", operation_id = "editMetadata", tag = "usage",
    request_body(content = MetadataEdit, example = json!({"key": "beach.jpg", "set": {"camera": "X100"}})),
    responses((status = 204, description = "The object has the new metadata."))
)]
pub(crate) async fn edit_metadata(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (body, origin) = admit_write(&gateway, request).await?;
    let asked: MetadataEdit =
        json::read(&body, "an edit of metadata").map_err(ApiError::invalid)?;
    let (bucket, key) = (BucketName::parse(&bucket)?, object_key(asked.key)?);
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
    let request = BucketRequest::new(&origin, &bucket);
    gateway.service.edit_metadata(&request, &key, &edit).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Shows the disks that hold the shards of an object
///
/// The caller must also be allowed to read the object.
#[utoipa::path(
    get, path = "/v1/buckets/{bucket}/placement", operation_id = "objectPlacement", tag = "cluster",
    params(
        ("key" = String, Query, description = "The key.", example = "beach.jpg"),
        ("version_id" = Option<String>, Query, description = "The version. Defaults to the current one.")
    ),
    responses((status = 200, body = ObjectPlacement))
)]
pub(crate) async fn placement(
    State(gateway): State<Arc<AdminState>>,
    Path(bucket): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    let (_, origin) = admit_caller(&gateway, request).await?;
    let bucket = BucketName::parse_readable(&bucket)?;
    let key = object_key(query.get("key").unwrap_or_default().to_owned())?;
    let version = Version::named(query.get("version_id"))?;
    let request = BucketRequest::new(&origin, &bucket);
    let census = gateway
        .service
        .object_placement(&request, &key, version)
        .await?;
    let disks = census.disks.into_iter().map(|(disk, shards)| DiskShards {
        disk: disk.to_string(),
        shards,
    });
    let placement = ObjectPlacement {
        chunks: census.chunks,
        truncated: census.is_truncated,
        codings: census.codings.into_iter().collect(),
        missing_shards: census.missing,
        disks: disks.collect(),
    };
    reply(StatusCode::OK, &placement)
}

/// Reads a request that writes an object, which is not an administrative change for the audit log.
async fn admit_write(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<(Bytes, Origin), ApiError> {
    let admitted = admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await;
    trail::no_change();
    admitted
}

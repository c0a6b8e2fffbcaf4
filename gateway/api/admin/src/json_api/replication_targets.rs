//! `/v1/replication/targets` and `/v1/replication/keys`: the stores to which this one replicates, and the access keys with
//! which other stores replicate to it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::replication::{
    KeyMark, MarkedKeys, NewReplicationTarget, ReplicationTarget, ReplicationTargets,
};
use cairn_replication::TargetError;
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use serde_json::Map;
use utoipa::OpenApi;

use super::{admit, admit_caller, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, put, remove, keys, mark, unmark))]
pub(super) struct Description;

/// The buckets that a refusal names.
const NAMED_MAX: usize = 10;

impl From<TargetError> for ApiError {
    fn from(error: TargetError) -> Self {
        match error {
            TargetError::Invalid(message) => Self::invalid(message),
            TargetError::NoSuchTarget => Self::new(
                StatusCode::NOT_FOUND,
                "NoSuchTarget",
                "there is no target with this name",
            ),
            TargetError::NoSuchKey => Self::new(
                StatusCode::NOT_FOUND,
                "NoSuchUser",
                "there is no such access key",
            ),
            TargetError::InUse(mut buckets) => {
                buckets.truncate(NAMED_MAX);
                let message = format!(
                    "replication rules name this target, in these buckets: {}",
                    buckets.join(", ")
                );
                Self::new(StatusCode::CONFLICT, "TargetInUse", message)
            }
            TargetError::Other(error) => error.into(),
        }
    }
}

/// Lists the stores to which buckets can be replicated
#[utoipa::path(
    get, path = "/v1/replication/targets", operation_id = "listReplicationTargets", tag = "replication",
    responses((status = 200, body = ReplicationTargets))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let targets = gateway.replicator.targets().await?;
    reply(StatusCode::OK, &ReplicationTargets { targets })
}

/// Adds a target, or replaces all of its settings
///
/// The store must respond and know the keys.
#[utoipa::path(
    put, path = "/v1/replication/targets/{name}", operation_id = "putReplicationTarget", tag = "replication",
    params(("name" = String, Path, description = "Lower-case letters, digits and hyphens.", example = "backup")),
    request_body = NewReplicationTarget,
    responses((status = 200, body = ReplicationTarget))
)]
pub(crate) async fn put(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let mut new: NewReplicationTarget =
        json::read(&document, "a target").map_err(ApiError::invalid)?;
    if new.accounts.is_empty() {
        new.accounts.push(origin.user.id.clone());
    }
    let target = gateway.replicator.put_target(name, new).await?;
    reply(StatusCode::OK, &target)
}

/// Removes a target that no rule names
#[utoipa::path(
    delete, path = "/v1/replication/targets/{name}", operation_id = "removeReplicationTarget", tag = "replication",
    params(("name" = String, Path, description = "Lower-case letters, digits and hyphens.", example = "backup")),
    responses((status = 200, body = Object))
)]
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    gateway.replicator.remove_target(&name).await?;
    reply(StatusCode::OK, &Map::new())
}

async fn marked_keys(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    let keys = gateway.replicator.marked_keys().await?;
    reply(StatusCode::OK, &MarkedKeys { keys })
}

/// Lists the access keys with which other stores replicate to this one
#[utoipa::path(
    get, path = "/v1/replication/keys", operation_id = "listReplicatingKeys", tag = "replication",
    responses((status = 200, body = MarkedKeys))
)]
pub(crate) async fn keys(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    marked_keys(&gateway).await
}

/// Marks an access key, so that what it writes is stored as a replica
#[utoipa::path(
    put, path = "/v1/replication/keys/{access_key}", operation_id = "markReplicatingKey", tag = "replication",
    params(("access_key" = String, Path, example = "alicekey")),
    request_body(content = Option<KeyMark>, example = json!({"from": "backup"})),
    responses((status = 200, body = MarkedKeys))
)]
pub(crate) async fn mark(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: KeyMark = if document.is_empty() {
        KeyMark::default()
    } else {
        json::read(&document, "a mark").map_err(ApiError::invalid)?
    };
    let from = document.from.unwrap_or_default();
    gateway.replicator.mark_key(&access_key, Some(from)).await?;
    marked_keys(&gateway).await
}

/// Removes the mark of an access key, and keeps the key
#[utoipa::path(
    delete, path = "/v1/replication/keys/{access_key}", operation_id = "unmarkReplicatingKey", tag = "replication",
    params(("access_key" = String, Path, example = "alicekey")),
    responses((status = 200, body = MarkedKeys))
)]
pub(crate) async fn unmark(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    gateway.replicator.mark_key(&access_key, None).await?;
    marked_keys(&gateway).await
}

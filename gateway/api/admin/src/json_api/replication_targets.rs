//! `/v1/replication/targets` and `/v1/replication/keys`: the stores to which this one replicates, and the access keys with
//! which other stores replicate to it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_replication::{NewTarget, TargetError, TargetInfo};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::{admit, admit_caller};
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::typed;

/// The buckets that a refusal names.
const NAMED_MAX: usize = 10;

/// The document that adds a target.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TargetDocument {
    url: String,
    access_key: String,
    secret_key: String,
    region: Option<String>,
    #[serde(default)]
    thumbprints: Vec<String>,
    #[serde(default, deserialize_with = "typed::size")]
    bandwidth: Option<u64>,
    #[serde(default)]
    omit_tags: bool,
    #[serde(default)]
    shared: bool,
    #[serde(default)]
    accounts: Vec<String>,
}

/// The document that marks an access key.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct MarkDocument {
    from: Option<String>,
}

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

/// `GET /v1/replication/targets`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let targets = gateway.replicator.targets().await?;
    Ok(json::answer(StatusCode::OK, &json!({ "targets": targets })))
}

/// `PUT /v1/replication/targets/{name}`
pub(crate) async fn put(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let document: TargetDocument = json::read(&document, "a target").map_err(ApiError::invalid)?;
    let mut accounts = document.accounts;
    if accounts.is_empty() {
        accounts.push(origin.user.id.clone());
    }
    let new = NewTarget {
        info: TargetInfo {
            name,
            url: document.url.trim().to_owned(),
            region: document.region.unwrap_or_else(|| "us-east-1".to_owned()),
            access_key: document.access_key,
            thumbprints: document.thumbprints,
            bandwidth: document.bandwidth,
            omit_tags: document.omit_tags,
            shared: document.shared,
            accounts,
            destinations: 0,
        },
        secret_key: document.secret_key,
    };
    let target = gateway.replicator.put_target(new).await?;
    Ok(json::answer(StatusCode::OK, &json!(target)))
}

/// `DELETE /v1/replication/targets/{name}`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(name): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    gateway.replicator.remove_target(&name).await?;
    Ok(json::answer(StatusCode::OK, &json!({})))
}

async fn marked_keys(gateway: &AdminState) -> Result<Response<Body>, ApiError> {
    let keys = gateway.replicator.marked_keys().await?;
    Ok(json::answer(StatusCode::OK, &json!({ "keys": keys })))
}

/// `GET /v1/replication/keys`
pub(crate) async fn keys(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    marked_keys(&gateway).await
}

/// `PUT /v1/replication/keys/{access_key}`
pub(crate) async fn mark(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: MarkDocument = if document.is_empty() {
        MarkDocument::default()
    } else {
        json::read(&document, "a mark").map_err(ApiError::invalid)?
    };
    let from = document.from.unwrap_or_default();
    gateway.replicator.mark_key(&access_key, Some(from)).await?;
    marked_keys(&gateway).await
}

/// `DELETE /v1/replication/keys/{access_key}`
pub(crate) async fn unmark(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    gateway.replicator.mark_key(&access_key, None).await?;
    marked_keys(&gateway).await
}

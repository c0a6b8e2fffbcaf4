//! `/v1/keys`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::kms_keys::{KmsKey, KmsKeyAction, KmsKeyChange, KmsKeyStatus, KmsKeys, NewKmsKey};
use cairn_requests::{json, trail};
use cairn_service::crypto::{KeyChange, KeyError, KeyInfo, KeyStatus};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, create, show, change))]
pub(super) struct Description;

/// The days until a key is deleted, unless the request says otherwise. It is the same on AWS.
const DELETE_AFTER_DAYS: u64 = 30;

fn key_change(request: &KmsKeyChange) -> Result<KeyChange, ApiError> {
    Ok(match (request.change, request.after_days) {
        (KmsKeyAction::Delete, days) => KeyChange::Delete(days.unwrap_or(DELETE_AFTER_DAYS)),
        (_, Some(_)) => return Err(ApiError::invalid("only a deletion has after_days")),
        (KmsKeyAction::Rotate, None) => KeyChange::Rotate,
        (KmsKeyAction::Enable, None) => KeyChange::Enable,
        (KmsKeyAction::Disable, None) => KeyChange::Disable,
    })
}

impl From<KeyError> for ApiError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Invalid(reason) => Self::invalid(reason),
            KeyError::NoSuchKey => {
                let message = "there is no KMS key with this id";
                Self::new(StatusCode::NOT_FOUND, "NoSuchKey", message)
            }
            KeyError::Exists => {
                let message = "there is or was a KMS key with this id";
                Self::new(StatusCode::CONFLICT, "KeyExists", message)
            }
            KeyError::NotEnabled => {
                let message = "the KMS key is disabled or will be deleted: enable it first";
                Self::new(StatusCode::CONFLICT, "KeyNotEnabled", message)
            }
            KeyError::Other(error) => error.into(),
        }
    }
}

fn message(key: KeyInfo) -> KmsKey {
    let (status, deleted_after) = match key.status {
        KeyStatus::Enabled => (KmsKeyStatus::Enabled, None),
        KeyStatus::Disabled => (KmsKeyStatus::Disabled, None),
        KeyStatus::Deleting(at) => (KmsKeyStatus::Deleting, Some(at.to_iso8601())),
        KeyStatus::Deleted => (KmsKeyStatus::Deleted, None),
    };
    KmsKey {
        id: key.id,
        status,
        versions: key.versions,
        rotated: key.rotated.map(|at| at.to_iso8601()),
        deleted_after,
    }
}

/// Lists the KMS keys
#[utoipa::path(
    get, path = "/v1/keys", operation_id = "listKeys", tag = "keys",
    responses((status = 200, body = KmsKeys))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let keys = gateway.service.list_keys().await?;
    let keys = keys.into_iter().map(message).collect();
    reply(StatusCode::OK, &KmsKeys { keys })
}

/// Creates a KMS key
#[utoipa::path(
    post, path = "/v1/keys", operation_id = "createKey", tag = "keys",
    request_body(content = NewKmsKey, example = json!({"id": "photos"})),
    responses((status = 200, body = KmsKey))
)]
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let NewKmsKey { id } = json::read(&document, "a KMS key").map_err(ApiError::invalid)?;
    trail::target("kms-key", &id);
    let key = gateway.service.create_key(&id).await?;
    reply(StatusCode::OK, &message(key))
}

/// Shows a KMS key
#[utoipa::path(
    get, path = "/v1/keys/{id}", operation_id = "showKey", tag = "keys",
    params(("id" = String, Path, description = "The ID, which can contain slashes.", example = "photos")),
    responses((status = 200, body = KmsKey))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let key = gateway.service.show_key(&id).await?;
    reply(StatusCode::OK, &message(key))
}

/// Rotates, enables, disables or deletes a KMS key
#[utoipa::path(
    post, path = "/v1/keys/{id}", operation_id = "changeKey", tag = "keys",
    params(("id" = String, Path, description = "The ID, which can contain slashes.", example = "photos")),
    request_body(content = KmsKeyChange, example = json!({"change": "rotate"})),
    responses((status = 200, body = KmsKey))
)]
pub(crate) async fn change(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let changed: KmsKeyChange =
        json::read(&document, "a change of a KMS key").map_err(ApiError::invalid)?;
    trail::target("kms-key-change", changed.change.name());
    let change = key_change(&changed)?;
    let key = gateway.service.change_key(&id, change).await?;
    reply(StatusCode::OK, &message(key))
}

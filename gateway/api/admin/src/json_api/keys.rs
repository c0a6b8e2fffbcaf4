//! `/v1/keys`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_requests::{json, trail};
use cairn_service::crypto::{KeyChange, KeyError, KeyInfo, KeyStatus};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::admit;
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::typed;

/// The days until a key is deleted, unless the request says otherwise. It is the same on AWS.
const DELETE_AFTER_DAYS: u64 = 30;

/// The document that creates a key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewKey {
    id: String,
}

/// The document that changes a key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChangedKey {
    change: Change,
    /// Only with [`Change::Delete`].
    #[serde(default, deserialize_with = "typed::days")]
    after_days: Option<u64>,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Change {
    Rotate,
    Enable,
    Disable,
    Delete,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Self::Rotate => "rotate",
            Self::Enable => "enable",
            Self::Disable => "disable",
            Self::Delete => "delete",
        }
    }
}

impl TryFrom<ChangedKey> for KeyChange {
    type Error = &'static str;

    fn try_from(document: ChangedKey) -> Result<Self, Self::Error> {
        if document.change != Change::Delete && document.after_days.is_some() {
            return Err("only a deletion has after_days");
        }
        Ok(match document.change {
            Change::Rotate => Self::Rotate,
            Change::Enable => Self::Enable,
            Change::Disable => Self::Disable,
            Change::Delete => Self::Delete(document.after_days.unwrap_or(DELETE_AFTER_DAYS)),
        })
    }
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

fn render(key: &KeyInfo) -> Value {
    let (status, deleted) = match key.status {
        KeyStatus::Enabled => ("enabled", None),
        KeyStatus::Disabled => ("disabled", None),
        KeyStatus::Deleting(at) => ("deleting", Some(at.to_iso8601())),
        KeyStatus::Deleted => ("deleted", None),
    };
    json!({
        "id": key.id,
        "status": status,
        "versions": key.versions,
        "rotated": key.rotated.map(|at| at.to_iso8601()),
        "deleted_after": deleted,
    })
}

/// `GET /v1/keys`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let keys = gateway.service.list_keys().await?;
    let keys: Vec<Value> = keys.iter().map(render).collect();
    Ok(json::answer(StatusCode::OK, &json!({ "keys": keys })))
}

/// `POST /v1/keys`
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let NewKey { id } = json::read(&document, "a KMS key").map_err(ApiError::invalid)?;
    trail::target("kms-key", &id);
    let key = gateway.service.create_key(&id).await?;
    Ok(json::answer(StatusCode::OK, &render(&key)))
}

/// `GET /v1/keys/{id}`
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let key = gateway.service.show_key(&id).await?;
    Ok(json::answer(StatusCode::OK, &render(&key)))
}

/// `POST /v1/keys/{id}`
pub(crate) async fn change(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let changed: ChangedKey =
        json::read(&document, "a change of a KMS key").map_err(ApiError::invalid)?;
    trail::target("kms-key-change", changed.change.name());
    let change = KeyChange::try_from(changed).map_err(ApiError::invalid)?;
    let key = gateway.service.change_key(&id, change).await?;
    Ok(json::answer(StatusCode::OK, &render(&key)))
}

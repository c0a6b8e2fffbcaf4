//! `/v1/users`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_identity::OperatorAction;
use cairn_identity::users::{NewUser, ROOT, UserError, UserInfo};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{admit, admit_caller};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that creates or changes a user.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UserDocument {
    id: String,
    #[serde(default)]
    display_name: String,
    #[serde(default)]
    email: String,
    access_key: String,
    secret_key: String,
    /// Older clients do not send this field and expect that the keys are replaced.
    #[serde(default = "replaces")]
    replace_keys: bool,
}

fn replaces() -> bool {
    true
}

impl From<UserDocument> for NewUser {
    fn from(document: UserDocument) -> Self {
        Self {
            id: document.id,
            display_name: document.display_name,
            email: document.email,
            access_key: document.access_key,
            secret_key: document.secret_key,
            replace_keys: document.replace_keys,
        }
    }
}

impl From<UserError> for ApiError {
    fn from(error: UserError) -> Self {
        match error {
            UserError::Invalid(reason) => Self::invalid(reason),
            UserError::NoSuchUser => {
                Self::new(StatusCode::NOT_FOUND, "NoSuchUser", "there is no such user")
            }
            UserError::AccessKeyTaken => {
                let message = "Another user has this access key. Choose another access key.";
                Self::new(StatusCode::CONFLICT, "UserConflict", message)
            }
            UserError::HasOtherKeys(id) => {
                let message = format!(
                    "user {id} exists and has other keys: --replace-keys (\"replace_keys\": true) puts these in their place, and the old ones stop working"
                );
                Self::new(StatusCode::CONFLICT, "UserExists", message)
            }
            UserError::Other(error) => error.into(),
        }
    }
}

fn render(user: &UserInfo) -> Value {
    json!({
        "id": user.id,
        "display_name": user.display_name,
        "email": user.email,
        "access_key": user.access_key,
        "root": user.root,
    })
}

/// `GET /v1/users`
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let users = gateway.service.identities.list_users().await?;
    let users: Vec<Value> = users.iter().map(render).collect();
    Ok(json::answer(StatusCode::OK, &json!({ "users": users })))
}

/// `POST /v1/users`
pub(crate) async fn add(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let user: UserDocument = json::read(&document, "a user").map_err(ApiError::invalid)?;
    let identities = &gateway.service.identities;
    if user.id == ROOT {
        identities.check_operator(&origin, OperatorAction::ControlAdministrators)?;
    }
    origin.user.check_lasting_key()?;
    let user = identities.put_user(user.into()).await?;
    Ok(json::answer(StatusCode::OK, &render(&user)))
}

/// `DELETE /v1/users/{access_key}`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    gateway.service.identities.remove_user(&access_key).await?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

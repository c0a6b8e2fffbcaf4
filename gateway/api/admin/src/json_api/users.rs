//! `/v1/users`

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::accounts::{NewUser, User, Users};
use cairn_identity::OperatorAction;
use cairn_identity::users::{self, ROOT, UserError, UserInfo};
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, admit_caller, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, add, remove))]
pub(super) struct Description;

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
            UserError::AccountRemoved(id) => {
                let message = format!(
                    "An account named {id} was removed, and its buckets, users and roles still exist. Choose another name for a new account. To bring the removed account back, with its buckets and with working keys for all of its users, run `cairn admin user add {} --reopen` (\"reopen\": true).",
                    cairn_api::shell_word(&id)
                );
                Self::new(StatusCode::CONFLICT, "AccountRemoved", message)
            }
            UserError::FormerRootKeys => Self::invalid(
                "root has had these keys before, and replaced keys stay revoked. Choose another secret key, or let `cairn admin user add root --replace-keys` generate the keys",
            ),
            UserError::Other(error) => error.into(),
        }
    }
}

fn message(user: UserInfo) -> User {
    User {
        id: user.id,
        display_name: user.display_name,
        email: user.email,
        access_key: user.access_key,
        root: user.root,
    }
}

/// Lists the access keys of the accounts
#[utoipa::path(
    get, path = "/v1/users", operation_id = "listUsers", tag = "accounts",
    responses((status = 200, body = Users))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let users = gateway.service.identities.list_users().await?;
    let users = users.into_iter().map(message).collect();
    reply(StatusCode::OK, &Users { users })
}

/// Creates an account with its root user, or changes it
#[utoipa::path(
    post, path = "/v1/users", operation_id = "putUser", tag = "accounts",
    request_body(content = NewUser, example = json!({
        "id": "carol", "display_name": "Carol", "access_key": "carolkey", "secret_key": "correct-horse"
    })),
    responses((status = 200, body = User))
)]
pub(crate) async fn add(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let user: NewUser = json::read(&document, "a user").map_err(ApiError::invalid)?;
    let identities = &gateway.service.identities;
    if user.id == ROOT {
        identities.check_operator(&origin, OperatorAction::ControlAdministrators)?;
    }
    origin.user.check_lasting_key()?;
    let user = users::NewUser {
        id: user.id,
        display_name: user.display_name,
        email: user.email,
        access_key: user.access_key,
        secret_key: user.secret_key,
        replace_keys: user.replace_keys,
        reopen: user.reopen,
    };
    let user = identities.put_user(user).await?;
    reply(StatusCode::OK, &message(user))
}

/// Removes an access key of an account
#[utoipa::path(
    delete, path = "/v1/users/{access_key}", operation_id = "removeUser", tag = "accounts",
    params(("access_key" = String, Path, example = "carolkey")),
    responses((status = 204))
)]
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

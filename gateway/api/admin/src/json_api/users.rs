//! `/v1/users`

use cairn_api::accounts::{User, Users};
use cairn_api::route::NoContent;
use cairn_api::routes;
use cairn_iam::QueryError;
use cairn_identity::OperatorAction;
use cairn_identity::users::{ROOT, UserError};
use http::StatusCode;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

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

pub(super) async fn list(call: Call<routes::ListUsers>) -> ApiResult<Users> {
    let (identities, query) = (&call.service.identities, call.query());
    let Some(account) = query.get("keys_of") else {
        let users = identities.list_users().await?;
        return Ok(Users { users, keys: None });
    };
    let after = query.get("after").unwrap_or_default();
    let page = identities
        .list_account_keys(&call.origin, account, after)
        .await;
    Ok(Users {
        users: Vec::new(),
        keys: Some(page.map_err(QueryError::from)?),
    })
}

pub(super) async fn add(call: Call<routes::PutUser>) -> ApiResult<User> {
    let user = call.document("a user")?;
    let identities = &call.service.identities;
    if user.id == ROOT {
        identities.check_operator(&call.origin, OperatorAction::ControlAdministrators)?;
    }
    call.origin.user.check_lasting_key()?;
    Ok(identities.put_user(user).await?)
}

pub(super) async fn remove(call: Call<routes::RemoveUser>) -> ApiResult<NoContent> {
    let access_key = &call.route.access_key;
    call.service.identities.remove_user(access_key).await?;
    Ok(NoContent)
}

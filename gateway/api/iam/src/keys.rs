//! Access keys. Without a user name, the operations are about the caller.

use cairn_identity::iam::documents::{KeyDocument, ROOT_ID, UserDocument};
use cairn_identity::iam::{IamCode, IamError, NewServiceAccount, Target, Who};
use cairn_objects::{SecretKey, Timestamp};
use serde_json::{Value, json};

use super::show;
use super::task::{Ask, Task};
use crate::{Operation, QueryError};

/// The operations that AWS does not have.
pub(super) const OPERATIONS: &[Operation] = &[Operation {
    name: "CreateServiceAccount",
    action: "iam:CreateAccessKey",
    parse: create_service_account,
}];

/// The value of `Expiration` for a key that does not expire.
const NEVER: &str = "never";

fn show_key(user: &UserDocument, key: &KeyDocument) -> Value {
    let mut shown = json!({
        "UserName": user.name,
        "AccessKeyId": key.id,
        "Status": if key.is_inactive { "Inactive" } else { "Active" },
        "CreateDate": show::date(key.created_ms),
    });
    if let Some(expires) = user.expiry_of(&key.id) {
        show::set(&mut shown, "Expiration", json!(expires.to_iso8601()));
    }
    shown
}

/// Returns the time in `Expiration`, a parameter that AWS does not have. `None` if it is missing or [`NEVER`].
fn expiration(ask: &Ask<'_>) -> Result<Option<Timestamp>, QueryError> {
    let Some(text) = ask.get("Expiration").filter(|text| text != NEVER) else {
        return Ok(None);
    };
    let message = "Expiration must be a time such as 2030-01-31T12:00:00Z, or never.";
    Timestamp::from_rfc3339(&text)
        .map(Some)
        .ok_or_else(|| QueryError::validation(message))
}

pub(super) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (who, stamp) = (ask.user_or_caller()?, ask.stamp);
    let given = given_key(ask)?;
    let (has_expiration, expires) = (ask.get("Expiration").is_some(), expiration(ask)?);
    if expires.is_some_and(|end| end.millis() <= stamp.now_ms) {
        return Err(QueryError::validation("Expiration must be in the future."));
    }
    Ok(Task::new(Target::User(who.clone()), move |all| {
        let (key, secret_key) = match &given {
            None => all.create_key(&who, &stamp)?,
            Some((access_key, secret_key)) => {
                let key = all.import_key(&who, access_key, secret_key, &stamp)?;
                (key, secret_key.clone())
            }
        };
        if has_expiration {
            all.set_key_expiry(&who, &key.id, expires)?;
        }
        let mut shown = show_key(all.user(&who)?.as_ref(), &key);
        show::set(&mut shown, "SecretAccessKey", json!(secret_key));
        Ok(json!({ "AccessKey": shown }))
    }))
}

/// Creates a service account of the user in `UserName`, or of the root user. If that user has one with this access key
/// already, only its policy and its expiry are replaced, so that an import can be repeated. The users of an account use `mc admin`.
fn create_service_account(ask: &Ask<'_>) -> Result<Task, QueryError> {
    if ask.caller.is_some() {
        return Err(QueryError::not_implemented("CreateServiceAccount"));
    }
    let (who, stamp) = (ask.user_or_caller()?, ask.stamp);
    let generated = || (stamp.access_key(), stamp.secret_key());
    let (access_key, secret_key) = given_key(ask)?.unwrap_or_else(generated);
    let (policy, expires, tags) = (ask.get("PolicyDocument"), expiration(ask)?, ask.tags());
    let name = ask.get("ServiceAccountName");
    let name = name.unwrap_or_else(|| access_key.clone());
    Ok(Task::new(Target::User(who.clone()), move |all| {
        let owner = all.user(&who)?;
        if owner.is_service_account() {
            let message = "A service account has no service accounts.".to_owned();
            return Err(IamError::Refused(IamCode::InvalidInput, message));
        }
        let new = NewServiceAccount {
            owner_id: match who {
                Who::Root => ROOT_ID.to_owned(),
                Who::Named(_) => owner.id.clone(),
            },
            owner_name: owner.name.clone(),
            policy: policy.clone(),
            expires,
            tags: tags.clone(),
            access_key: access_key.clone(),
            secret_key: SecretKey::new(secret_key.as_str()),
        };
        let has_key = |account: &UserDocument| account.keys.iter().any(|key| key.id == access_key);
        let known = all.service_accounts_of(&new.owner_id);
        if let Some(known) = known.iter().find(|account| has_key(account)) {
            all.set_key_expiry(&Who::Named(known.name.clone()), &access_key, expires)?;
            all.set_own_policy(&known.name, policy.as_deref())?;
            return Ok(json!({ "Existed": true }));
        }
        let account: &UserDocument = all.create_service_account_as(&name, &new, &stamp)?;
        let shown = account.keys.first().map(|key| show_key(account, key));
        let mut shown = shown.unwrap_or_default();
        show::set(&mut shown, "SecretAccessKey", json!(secret_key));
        Ok(json!({ "AccessKey": shown }))
    }))
}

/// Returns the access key and the secret key that a user had in another store. Only the operator of the cluster can choose
/// keys.
fn given_key(ask: &Ask<'_>) -> Result<Option<(String, String)>, QueryError> {
    match ask.get("AccessKeyId") {
        None => Ok(None),
        Some(_) if ask.caller.is_some() => Err(QueryError::validation(
            "Only the operator of the cluster can choose an access key.",
        )),
        Some(access_key) => Ok(Some((access_key, ask.need("SecretAccessKey")?))),
    }
}

pub(super) fn list(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (who, page) = (ask.user_or_caller()?, ask.page()?);
    Ok(Task::new(Target::User(who.clone()), move |all| {
        let user = all.user(&who)?;
        let keys = page.cut(user.keys.clone(), |key| &key.id);
        Ok(show::page("AccessKeyMetadata", keys, |key| {
            show_key(&user, &key)
        }))
    }))
}

pub(super) fn update(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (who, access_key) = (ask.user_or_caller()?, ask.need("AccessKeyId")?);
    let (has_expiration, expires) = (ask.get("Expiration").is_some(), expiration(ask)?);
    let is_inactive = match ask.parameters.need("Status") {
        Err(_) if has_expiration => None,
        Err(missing) => return Err(missing),
        Ok("Active") => Some(false),
        Ok("Inactive") => Some(true),
        Ok(_) => return Err(QueryError::validation("Status must be Active or Inactive.")),
    };
    // AWS has no disabled users, so it lacks this parameter.
    let disables_user = match (ask.get("DisableUser").as_deref(), is_inactive) {
        (None | Some("false"), _) => false,
        (Some("true"), Some(true)) => true,
        (Some(_), _) => {
            let message = "DisableUser is true or false, and true needs the Status Inactive.";
            return Err(QueryError::validation(message));
        }
    };
    Ok(Task::silent(Target::User(who.clone()), move |all| {
        if has_expiration {
            all.set_key_expiry(&who, &access_key, expires)?;
        }
        if disables_user {
            return all.disable_keys(&who);
        }
        is_inactive.map_or(Ok(()), |off| all.set_key_status(&who, &access_key, off))
    }))
}

pub(super) fn delete(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (who, access_key) = (ask.user_or_caller()?, ask.need("AccessKeyId")?);
    Ok(Task::silent(Target::User(who.clone()), move |all| {
        all.delete_key(&who, &access_key)
    }))
}

/// Returns the user of an access key. [`super::run`] adds when the key was used.
pub(super) fn last_used(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let access_key = ask.need("AccessKeyId")?;
    Ok(Task::new(Target::Account, move |all| {
        Ok(json!({ "UserName": all.owner_of_key(&access_key)?.name }))
    }))
}

//! Access keys. Without a user name, the operations are about the caller.

use cairn_identity::iam::Target;
use cairn_identity::iam::documents::{KeyDocument, UserDocument};
use serde_json::{Value, json};

use super::show;
use super::task::{Ask, Task};
use crate::QueryError;

fn show_key(user: &UserDocument, key: &KeyDocument) -> Value {
    json!({
        "UserName": user.name,
        "AccessKeyId": key.id,
        "Status": if key.is_inactive { "Inactive" } else { "Active" },
        "CreateDate": show::date(key.created_ms),
    })
}

pub(super) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (who, stamp) = (ask.user_or_caller()?, ask.stamp);
    let given = given_key(ask)?;
    Ok(Task::new(Target::User(who.clone()), move |all| {
        let (key, secret_key) = match &given {
            None => all.create_key(&who, &stamp)?,
            Some((access_key, secret_key)) => {
                let key = all.import_key(&who, access_key, secret_key, &stamp)?;
                (key, secret_key.clone())
            }
        };
        let mut shown = show_key(all.user(&who)?.as_ref(), &key);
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
    let is_inactive = match ask.parameters.need("Status")? {
        "Active" => false,
        "Inactive" => true,
        _ => return Err(QueryError::validation("Status must be Active or Inactive.")),
    };
    Ok(Task::silent(Target::User(who.clone()), move |all| {
        all.set_key_status(&who, &access_key, is_inactive)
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

//! Shows access keys.

use cairn_identity::iam::Directory;
use cairn_policy::minio;
use serde_json::{Map, Value, json};

use super::{DESCRIPTION, Key, NAME, NEVER, find, keys, managed, parent, shown};
use crate::minio_admin::ask::{Ask, Reply};
use crate::minio_admin::error::AdminError;
use crate::minio_admin::users::all_of;

/// Returns an inline policy of the user that replaces an access key.
fn inline(key: &Key, name: &str) -> Option<Value> {
    let document = key.user.policies.inline.get(name)?;
    serde_json::from_str(document)
        .ok()
        .filter(|_| key.is_user())
}

fn describe(ask: &Ask<'_>, key: &Key) -> Value {
    let mut shown = json!({
        "parentUser": shown(ask, &key.parent),
        "accountStatus": if key.is_inactive { "off" } else { "on" },
        "impliedPolicy": inline(key, minio::OWN_POLICY).is_none(),
        "accessKey": key.id,
    });
    let text = |name: &str| {
        let tag = key.user.tags.iter().find(|tag| tag.key == name);
        tag.filter(|_| key.is_user()).map(|tag| json!(tag.value))
    };
    let end = inline(key, minio::END_POLICY);
    // Without a time, mc crashes.
    let end = end.as_ref().and_then(minio::end_of).unwrap_or(NEVER);
    if let Some(members) = shown.as_object_mut() {
        let more = [
            ("name", text(NAME)),
            ("description", text(DESCRIPTION)),
            ("expiration", Some(json!(end))),
        ];
        let more = more
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        members.extend(more);
    }
    shown
}

/// Returns the own policy of an access key, or all statements that it has from its user.
fn policy(all: &Directory, key: &Key) -> Value {
    if let Some(own) = inline(key, minio::OWN_POLICY) {
        return own;
    }
    let managed = managed(all, &key.user).into_iter();
    let documents =
        managed.filter_map(|policy| serde_json::from_str::<Value>(policy.document()).ok());
    let statements: Vec<Value> = documents
        .flat_map(|document| minio::statements(&document).to_vec())
        .collect();
    json!({ "Version": "2012-10-17", "Statement": statements })
}

async fn details(ask: &Ask<'_>) -> Result<Value, AdminError> {
    let all = ask.directory().await?;
    let key = find(&all, ask.need("accessKey")?)?;
    let mut shown = describe(ask, &key);
    if let Some(members) = shown.as_object_mut() {
        members.insert("policy".to_owned(), json!(policy(&all, &key).to_string()));
    }
    Ok(shown)
}

/// `GET info-service-account?accessKey=KEY`
pub(in crate::minio_admin) async fn info(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    Ok(Reply::Sealed(details(ask).await?))
}

/// `GET info-access-key?accessKey=KEY`
pub(in crate::minio_admin) async fn show(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let mut shown = details(ask).await?;
    if let Some(members) = shown.as_object_mut() {
        members.insert("userType".to_owned(), json!("Service Account"));
        members.insert("userProvider".to_owned(), json!("builtin"));
    }
    Ok(Reply::Sealed(shown))
}

/// `GET list-service-accounts?user=NAME`
pub(in crate::minio_admin) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let parent = parent(ask, &all, ask.head.query().get("user").unwrap_or_default())?;
    let keys = keys(&all);
    let keys = keys.iter().filter(|key| key.parent == parent);
    let keys: Vec<Value> = keys.map(|key| describe(ask, key)).collect();
    Ok(Reply::Sealed(json!({ "accounts": keys })))
}

/// `GET list-access-keys-bulk?users=NAME&all=true&listType=TYPE`. Without users, the caller is meant. Temporary credentials are
/// not stored, so none are listed.
pub(in crate::minio_admin) async fn list_bulk(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let query = ask.head.query();
    let (with_keys, is_about_keys) = match query.get("listType").unwrap_or("all") {
        "all" => (true, false),
        "users-only" => (false, false),
        "svcacc-only" => (true, true),
        "sts-only" => (false, true),
        _ => return Err(AdminError::invalid("The parameter listType is not valid.")),
    };
    let all = ask.directory().await?;
    let parents: Vec<String> = match query.get("all") {
        Some("true") => {
            let users = all_of(&all).map(|user| user.name.clone());
            users.chain([String::new()]).collect()
        }
        _ if query.has("users") => {
            let users = query.all("users").map(|name| parent(ask, &all, name));
            users.collect::<Result<_, _>>()?
        }
        _ => vec![parent(ask, &all, "")?],
    };
    let known = keys(&all);
    let mut listed = Map::new();
    for parent in &parents {
        let own = known
            .iter()
            .filter(|key| with_keys && key.parent == *parent);
        let own: Vec<Value> = own.map(|key| describe(ask, key)).collect();
        if !own.is_empty() || !is_about_keys {
            let name = shown(ask, parent).to_owned();
            listed.insert(name, json!({ "serviceAccounts": own, "stsKeys": [] }));
        }
    }
    Ok(Reply::Sealed(Value::Object(listed)))
}

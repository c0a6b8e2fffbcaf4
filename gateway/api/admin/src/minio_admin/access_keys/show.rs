//! Shows access keys.

use std::collections::BTreeMap;

use cairn_identity::iam::Directory;
use cairn_identity::person::{Person, Source};
use cairn_policy::minio;
use cairn_s3::Timestamp;
use serde_json::{Map, Value, json};

use super::{DESCRIPTION, Key, NAME, NEVER, Owner, Visible};
use crate::minio_admin::ask::{Ask, Reply};
use crate::minio_admin::error::AdminError;
use crate::minio_admin::users::all_of;

/// The action whose denial keeps a user from seeing its own keys.
pub(super) const LIST: &str = "iam:ListAccessKeys";

/// Returns the own policy of a service account. An older release has stored it as a denial of everything else.
fn own_policy(key: &Key) -> Option<&str> {
    let older = key.user.policies.inline.get(minio::OWN_POLICY);
    let own = key.user.own_policy().or(older.map(String::as_str));
    own.filter(|_| key.user.is_service_account())
}

pub(super) fn describe(ask: &Ask<'_>, key: &Key) -> Value {
    // Without a time, mc crashes.
    let expires = key.user.expiry_of(&key.id);
    let mut shown = json!({
        "parentUser": key.owner.shown(ask),
        "accountStatus": if key.is_inactive { "off" } else { "on" },
        "impliedPolicy": own_policy(key).is_none(),
        "accessKey": key.id,
        "expiration": expires.map_or_else(|| NEVER.to_owned(), Timestamp::to_iso8601),
    });
    let text = |name: &str| {
        let tag = key.user.tags.iter().find(|tag| tag.key == name);
        let tag = tag.filter(|_| key.user.is_service_account());
        tag.map(|tag| json!(tag.value))
    };
    if let Some(members) = shown.as_object_mut() {
        let more = [("name", text(NAME)), ("description", text(DESCRIPTION))];
        let more = more
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        members.extend(more);
    }
    shown
}

/// Returns the own policy of an access key, or the statements in the managed policies of its user.
fn policy(ask: &Ask<'_>, all: &Directory, key: &Key) -> Value {
    let read = |document: &str| serde_json::from_str::<Value>(document).ok();
    if let Some(own) = own_policy(key).and_then(read) {
        return own;
    }
    if key.owner == Owner::root() && key.user.is_service_account() {
        return json!({ "Version": "2012-10-17", "Statement": minio::statements(&minio::all()) });
    }
    let owner = all.owner_of(&key.user);
    let user = owner.as_ref().unwrap_or(&key.user);
    let groups = all.groups_of(user);
    let sets = groups.iter().map(|group| &group.policies);
    let sets = [&user.policies].into_iter().chain(sets);
    let attached = sets.flat_map(|policies| all.attached(policies));
    let person = key.user.person.as_ref();
    let of_person =
        person.and_then(|person| ask.service.identities.policies_of_person(all, person));
    let statements: Vec<Value> = attached
        .map(|policy| policy.document().to_owned())
        .chain(
            of_person
                .into_iter()
                .flatten()
                .map(|(_, document)| document),
        )
        .filter_map(|document| read(&document))
        .flat_map(|document| minio::statements(&document).to_vec())
        .collect();
    json!({ "Version": "2012-10-17", "Statement": statements })
}

async fn details(ask: &Ask<'_>) -> Result<Value, AdminError> {
    let visible = Visible::read(ask, LIST).await?;
    let key = visible.key(ask)?;
    let mut shown = describe(ask, &key);
    if let Some(members) = shown.as_object_mut() {
        let policy = policy(ask, &visible.all, &key).to_string();
        members.insert("policy".to_owned(), json!(policy));
        let provider = match key.user.person.as_ref().map(Person::source) {
            Some(Source::Directory) => "ldap",
            Some(Source::Provider(_)) => "openid",
            None => "builtin",
        };
        members.insert("userProvider".to_owned(), json!(provider));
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
    }
    Ok(Reply::Sealed(shown))
}

/// `GET list-service-accounts?user=NAME`
pub(in crate::minio_admin) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let visible = Visible::read(ask, LIST).await?;
    let owner = visible.owner(ask, ask.head.query().get("user").unwrap_or_default())?;
    let keys = visible.keys(ask);
    let keys = keys.iter().filter(|key| key.owner == owner);
    // The console lists the keys that IAM has created in another place.
    let keys = keys.filter(|key| !ask.is_from_console || key.user.is_service_account());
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
    let visible = Visible::read(ask, LIST).await?;
    let owners: Vec<Owner> = match query.get("all") {
        // mc asks for all keys unless it is given a user.
        Some("true") if visible.is_limited => vec![visible.owner(ask, "")?],
        Some("true") => {
            let users = all_of(&visible.all).map(|user| Owner::of(&visible.all, user));
            let keys = visible.all.personal_keys().into_iter();
            let persons: BTreeMap<String, Owner> = keys
                .map(|key| (key.person.id(), Owner::of_person(&key.person)))
                .collect();
            users
                .chain(persons.into_values())
                .chain([Owner::root()])
                .collect()
        }
        _ if query.has("users") => {
            let users = query.all("users").map(|name| visible.owner(ask, name));
            users.collect::<Result<_, _>>()?
        }
        _ => vec![visible.owner(ask, "")?],
    };
    let known = visible.keys(ask);
    let mut listed = Map::new();
    for owner in &owners {
        let own = known.iter().filter(|key| with_keys && key.owner == *owner);
        let own: Vec<Value> = own.map(|key| describe(ask, key)).collect();
        if !own.is_empty() || !is_about_keys {
            let name = owner.shown(ask).to_owned();
            listed.insert(name, json!({ "serviceAccounts": own, "stsKeys": [] }));
        }
    }
    Ok(Reply::Sealed(Value::Object(listed)))
}

/// `GET idp/openid/list-access-keys-bulk?users=SUBJECT&all=true&listType=TYPE`. Each provider counts as a configuration.
pub(in crate::minio_admin) async fn list_openid(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let query = ask.head.query();
    let with_keys = matches!(query.get("listType"), None | Some("all" | "svcacc-only"));
    let is_wanted = |person: &Person| match query.get("all") {
        Some("true") => true,
        _ if query.has("users") => query
            .all("users")
            .any(|name| name == person.subject || name == person.id()),
        _ => ask
            .origin
            .user
            .person()
            .is_some_and(|own| own.is_same(person)),
    };
    let keys = Visible::read(ask, LIST).await?.keys(ask);
    let mut providers: BTreeMap<&str, BTreeMap<&str, (&Person, Vec<Value>)>> = BTreeMap::new();
    for key in &keys {
        if let Some(person) = key.user.person.as_ref().filter(|person| is_wanted(person))
            && let Source::Provider(issuer) = person.source()
        {
            let persons = providers.entry(issuer).or_default();
            let (_, own) = persons
                .entry(&person.subject)
                .or_insert((person, Vec::new()));
            if with_keys {
                own.push(describe(ask, key));
            }
        }
    }
    let user = |(person, own): (&Person, Vec<Value>)| {
        json!({
            "minioAccessKey": person.id(),
            "ID": person.subject,
            "readableName": person.name,
            "serviceAccounts": own,
            "stsKeys": [],
        })
    };
    let listed = providers.into_iter().map(|(issuer, persons)| {
        let users: Vec<Value> = persons.into_values().map(user).collect();
        json!({ "configName": issuer, "users": users })
    });
    Ok(Reply::Sealed(listed.collect()))
}

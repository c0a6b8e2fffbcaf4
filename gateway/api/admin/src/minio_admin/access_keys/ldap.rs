//! `mc idp ldap accesskey`: the personal keys of the users of the LDAP directory. The other commands for service accounts
//! work with these keys too.

use std::collections::BTreeMap;

use cairn_identity::ldap::Dn;
use cairn_identity::person::{DIRECTORY, Person};
use http::StatusCode;
use serde_json::{Map, Value, json};

use super::create::{read, store};
use super::show::{LIST, describe};
use super::{Owner, Visible};
use crate::minio_admin::ask::{Ask, Reply};
use crate::minio_admin::error::{AdminError, short};
use crate::minio_admin::ldap::{check_account, member, named_users};

/// Returns the caller if it is a user of the directory, and a client means it by this name.
fn caller<'a>(ask: &Ask<'a>, name: &str) -> Option<&'a Person> {
    let user = &ask.origin.user;
    let person = user.person().filter(|person| person.source == DIRECTORY)?;
    let is_caller = name.is_empty()
        // mc names the caller by its access key, which a session does not know.
        || name.starts_with("ASIA") && name.len() == 20
        || name.eq_ignore_ascii_case(&person.name)
        || Dn::parse(name).is_some_and(|dn| dn.as_str() == person.subject);
    is_caller.then_some(person)
}

/// Looks up a user other than the caller.
async fn other(ask: &Ask<'_>, visible: &Visible, name: &str) -> Result<Person, AdminError> {
    if visible.is_limited {
        let message = "Only an administrator can manage the access keys of another user.";
        return Err(AdminError::new(
            StatusCode::FORBIDDEN,
            "AccessDenied",
            message,
        ));
    }
    if name.is_empty() || name == ask.origin.user.access_key {
        let message = "The caller is no LDAP user. Name a user of the directory.";
        return Err(AdminError::invalid(message));
    }
    Ok(member(ask, name).await?.person(&visible.all))
}

/// `PUT idp/ldap/add-service-account`
pub(in crate::minio_admin) async fn create(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    check_account(ask)?;
    let visible = Visible::read(ask, "iam:CreateAccessKey").await?;
    let asked = read(ask).await?;
    let person = match caller(ask, &asked.target_user) {
        Some(person) => person.clone(),
        None => other(ask, &visible, &asked.target_user).await?,
    };
    let name = short(&asked.target_user);
    if person.name.is_empty() {
        let message = format!("The login name of {name} cannot be read. Use it instead of the DN.");
        return Err(AdminError::invalid(message));
    }
    let identities = &ask.service.identities;
    if identities
        .policies_of_person(&visible.all, &person)
        .is_none()
    {
        let message = format!("Neither the user {name} nor its groups have a policy.");
        return Err(AdminError::invalid(message));
    }
    store(ask, asked, Owner::of_person(&person), Some(person)).await
}

/// Returns the keys of some users, or of all that the caller may see, by DN. Temporary credentials are not stored, so none
/// are listed.
async fn listed(ask: &Ask<'_>, names: Option<Vec<&str>>) -> Result<Map<String, Value>, AdminError> {
    check_account(ask)?;
    let (with_keys, is_about_keys) = match ask.head.query().non_empty("listType").unwrap_or("all") {
        "all" => (true, false),
        "users-only" => (false, false),
        "svcacc-only" => (true, true),
        "sts-only" => (false, true),
        _ => return Err(AdminError::invalid("The parameter listType is not valid.")),
    };
    let visible = Visible::read(ask, LIST).await?;
    let mut by_owner: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for key in visible.keys(ask) {
        let person = key.user.person.as_ref();
        if let Some(person) = person.filter(|person| person.source == DIRECTORY) {
            let own = by_owner.entry(person.subject.clone()).or_default();
            own.extend(with_keys.then(|| describe(ask, &key)));
        }
    }
    if let Some(names) = names {
        let mut named = BTreeMap::new();
        for name in names {
            // The keys of a user who has left are found by DN.
            let known = Dn::parse(name).filter(|dn| by_owner.contains_key(dn.as_str()));
            let dn = match (caller(ask, name), known) {
                (Some(person), _) => person.subject.clone(),
                (None, Some(dn)) => dn.to_string(),
                (None, None) => other(ask, &visible, name).await?.subject,
            };
            let keys = by_owner.get(&dn).cloned().unwrap_or_default();
            named.insert(dn, keys);
        }
        by_owner = named;
    }
    by_owner.retain(|_, keys| !keys.is_empty() || !is_about_keys);
    let shown =
        |(dn, keys): (String, Vec<Value>)| (dn, json!({ "serviceAccounts": keys, "stsKeys": [] }));
    Ok(by_owner.into_iter().map(shown).collect())
}

/// `GET idp/ldap/list-access-keys?userDN=NAME&listType=TYPE`
pub(in crate::minio_admin) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let name = ask.head.query().get("userDN").unwrap_or_default();
    let keys = listed(ask, Some(vec![name])).await?.into_values().next();
    let none = || json!({ "serviceAccounts": [], "stsKeys": [] });
    Ok(Reply::Sealed(keys.unwrap_or_else(none)))
}

/// `GET idp/ldap/list-access-keys-bulk?userDNs=NAME&all=true&listType=TYPE`. Without users, the caller is meant.
pub(in crate::minio_admin) async fn list_bulk(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let mut names = named_users(ask, "userDNs")?;
    if names.is_empty() {
        names.push("");
    }
    let is_all = ask.head.query().get("all") == Some("true");
    Ok(Reply::Sealed(
        listed(ask, (!is_all).then_some(names)).await?.into(),
    ))
}

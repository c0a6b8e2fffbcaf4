//! Users, groups and access keys as a client of IAM sees them. An error describes a failed request or a broken promise.

use std::collections::{BTreeMap, BTreeSet};

use cairn_compat_suite::Call;
use cairn_compat_suite::sigv4::Credentials;
use cairn_compat_suite::xml::{self, Element};
use serde_json::json;

use super::{BUCKET, SiteClient};
use crate::simulated::transport::Answer;

const OF_USERS: [&str; 4] = [
    "ListGroupsForUser",
    "ListUserPolicies",
    "ListAttachedUserPolicies",
    "ListUserTags",
];
const OF_GROUPS: [&str; 2] = ["GetGroup", "ListGroupPolicies"];

/// Returns the request for a command such as `CreateUser UserName=reader`.
#[must_use]
pub fn call(command: &str) -> Call {
    call_of("iam", "2010-05-08", command)
}

/// Returns the request for a command of STS, signed with these keys.
#[must_use]
pub fn sts_call(command: &str, keys: &Credentials) -> Call {
    let mut call = call_of("sts", "2011-06-15", command);
    call.credentials = Some(keys.clone());
    call
}

/// Gives a request the temporary credentials from a response of STS.
pub fn with_session(mut call: Call, response: &str) -> Result<Call, String> {
    let results = xml::parse(response)?.children;
    let field = |name| {
        let found = results
            .iter()
            .find_map(|one| one.texts(&format!("Credentials/{name}")).pop());
        found.ok_or_else(|| response.to_owned())
    };
    call.credentials = Some(Credentials {
        access_key: field("AccessKeyId")?,
        secret_key: field("SecretAccessKey")?,
    });
    Ok(call.header("x-amz-security-token", &field("SessionToken")?))
}

fn call_of(service: &'static str, version: &str, command: &str) -> Call {
    let mut call = Call::new("POST", "").query("Version", version);
    call.service = service;
    for word in command.split_whitespace() {
        let (name, value) = word.split_once('=').unwrap_or(("Action", word));
        call = call.query(name, value);
    }
    call
}

/// Returns a policy without blanks that allows reading some objects.
#[must_use]
pub fn permission(objects: &[&str]) -> String {
    let statement = |object| {
        let resource = format!("arn:aws:s3:::{BUCKET}/{object}");
        json!({"Effect": "Allow", "Action": "s3:GetObject", "Resource": resource})
    };
    let statements: Vec<_> = objects.iter().map(statement).collect();
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

/// Reads the response to `CreateAccessKey`.
pub fn created_key(answer: &Answer) -> Result<Credentials, String> {
    let result = result_in(answer)?;
    let field = |path| result.texts(path).pop().ok_or_else(|| answer.text());
    Ok(Credentials {
        access_key: field("AccessKey/AccessKeyId")?,
        secret_key: field("AccessKey/SecretAccessKey")?,
    })
}

fn result_in(answer: &Answer) -> Result<Element, String> {
    let mut children = xml::parse(&answer.text())?.children.into_iter();
    children
        .find(|child| child.name.ends_with("Result"))
        .ok_or_else(|| answer.text())
}

pub(super) async fn query(site: &impl SiteClient, command: &str) -> Result<Element, String> {
    result_in(&site.success(call(command)).await?)
}

/// Lists the names of a kind of record, such as `User`. None may occur twice.
async fn names(
    site: &impl SiteClient,
    kind: &str,
    prefix: &str,
) -> Result<BTreeSet<String>, String> {
    let listed = query(site, &format!("List{kind}s MaxItems=1000")).await?;
    let mut names = BTreeSet::new();
    for name in listed.texts(&format!("{kind}s/member/{kind}Name")) {
        if name.starts_with(prefix) && !names.insert(name.clone()) {
            return Err(format!("List{kind}s has {name} twice"));
        }
    }
    Ok(names)
}

/// Returns the status of each access key of a user.
async fn keys_of(site: &impl SiteClient, user: &str) -> Result<BTreeMap<String, String>, String> {
    let listed = query(site, &format!("ListAccessKeys UserName={user}")).await?;
    let ids = listed.texts("AccessKeyMetadata/member/AccessKeyId");
    Ok(ids
        .into_iter()
        .zip(listed.texts("AccessKeyMetadata/member/Status"))
        .collect())
}

/// Returns whether a site accepts the signature of a key, whatever the key may do.
pub(super) async fn works(site: &impl SiteClient, key: &Credentials) -> Result<bool, String> {
    let mut call = Call::new("GET", "");
    call.credentials = Some(key.clone());
    let answer = site.answer(call).await?;
    match answer.status {
        200 | 403 => Ok(!answer.text().contains("InvalidAccessKeyId")),
        _ => Err(format!("{} gets {}", key.access_key, answer.text())),
    }
}

/// Deletes all access keys that are listed for users.
pub async fn delete_keys(site: &impl SiteClient) -> Result<(), String> {
    for user in names(site, "User", "").await? {
        for id in keys_of(site, &user).await?.keys() {
            site.success(call(&format!(
                "DeleteAccessKey UserName={user} AccessKeyId={id}"
            )))
            .await?;
        }
    }
    Ok(())
}

/// Checks that no site accepts any of these keys.
pub async fn require_invalid(
    sites: &[impl SiteClient],
    keys: &[Credentials],
) -> Result<(), String> {
    for site in sites {
        for key in keys {
            if works(site, key).await? {
                return Err(format!("the deleted key {} works", key.access_key));
            }
        }
    }
    Ok(())
}

/// The users and groups whose names have a prefix.
#[derive(Debug, Default)]
pub struct AccountView {
    /// Each command with its result.
    facts: BTreeSet<String>,
    /// The status of each access key.
    keys: BTreeMap<String, String>,
}

impl AccountView {
    /// Returns what all sites show. Each of `keys` must work if it is listed as active, and only then.
    pub async fn agreed(
        sites: &[impl SiteClient],
        prefix: &str,
        keys: &[Credentials],
    ) -> Result<Self, String> {
        let mut last: Option<Self> = None;
        for site in sites {
            let view = Self::read(site, prefix).await?;
            for key in keys {
                let id = &key.access_key;
                let status = view.keys.get(id).map(String::as_str);
                let works = works(site, key).await?;
                if works != (status == Some("Active")) {
                    return Err(format!(
                        "the key {id} is listed as {status:?}, and works: {works}"
                    ));
                }
            }
            if let Some(last) = last
                && let Some(fact) = last.facts.symmetric_difference(&view.facts).next()
            {
                return Err(format!("not all sites show {fact}"));
            }
            last = Some(view);
        }
        last.ok_or_else(|| "there is no site".to_owned())
    }

    /// Returns whether any listing has this name.
    #[must_use]
    pub fn mentions(&self, name: &str) -> bool {
        self.facts.iter().any(|fact| fact.contains(name))
    }

    async fn read(site: &impl SiteClient, prefix: &str) -> Result<Self, String> {
        let mut view = Self::default();
        let mut commands = Vec::new();
        for user in names(site, "User", prefix).await? {
            let keys = keys_of(site, &user).await?;
            view.facts.insert(format!("the keys of {user}: {keys:?}"));
            view.keys.extend(keys);
            commands.extend(OF_USERS.map(|action| format!("{action} UserName={user}")));
        }
        for group in names(site, "Group", prefix).await? {
            commands.extend(OF_GROUPS.map(|action| format!("{action} GroupName={group}")));
        }
        for command in commands {
            let result = query(site, &command).await?;
            view.facts.insert(format!("{command}: {result:?}"));
        }
        Ok(view)
    }
}

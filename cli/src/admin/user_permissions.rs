//! `cairn admin user show`: the keys of a user, and the policies that decide what the user may do.

use cairn_import::import_iam::IamTarget as _;
use serde::Serialize;
use serde_json::{Value, json};

use super::accounts::{Account, text_of};
use crate::console::{self, printable};
use crate::{Fatal, review};

/// The elements of a statement that follow its effect, each with the words that introduce it.
const ELEMENTS: [(&str, &str); 5] = [
    ("Action", "actions:"),
    ("NotAction", "all actions except:"),
    ("Resource", "on:"),
    ("NotResource", "on everything except:"),
    ("Condition", "if:"),
];

#[derive(Serialize)]
struct UserPermissions {
    user: String,
    arn: String,
    /// The ARN of the user for which a service account acts. Absent if that user no longer exists.
    owner: Option<String>,
    is_service_account: bool,
    access_keys: Vec<Value>,
    policies: Vec<AppliedPolicy>,
}

#[derive(Serialize)]
struct AppliedPolicy {
    name: String,
    /// `inline` or `attached`.
    kind: &'static str,
    /// The user, group or service account that has the policy.
    source: String,
    document: Value,
}

pub(super) fn show(account: &Account<'_>, name: &str) -> Result<(), Fatal> {
    let user = account.find_user(name)?;
    let name = text_of(&user, "UserName");
    let mut shown = UserPermissions {
        user: name.to_owned(),
        arn: text_of(&user, "Arn").to_owned(),
        owner: None,
        is_service_account: user.get("OwnerId").is_some(),
        access_keys: account.access_keys(Some(name))?,
        policies: user_policies(account, name)?,
    };
    if let Some(own) = user.get("ServiceAccountPolicy") {
        shown.policies.push(AppliedPolicy {
            name: "limit".to_owned(),
            kind: "inline",
            source: format!("service account {name}"),
            document: parse(Some(own))?,
        });
    }
    if let Some(owner) = owner_of(account, &user)? {
        shown.owner = Some(text_of(&owner, "Arn").to_owned());
        if let Some(Value::String(name)) = owner.get("UserName") {
            shown.policies.extend(user_policies(account, name)?);
        }
    }
    console::report(&shown, print);
    console::notice(
        "Bucket policies, ACLs and roles are not included. They can allow more, and a bucket policy can also deny access. --bucket-policies lists those that name the user.",
    );
    Ok(())
}

/// Returns the user for which a service account acts, if that is a user of the account.
fn owner_of(account: &Account<'_>, user: &Value) -> Result<Option<Value>, Fatal> {
    let Some(owner_id) = user.get("OwnerId") else {
        return Ok(None);
    };
    let mut users = account.users()?.into_iter().chain([account.user(None)?]);
    Ok(users.find(|user| user.get("UserId") == Some(owner_id)))
}

/// Lists the statements of bucket policies that name a user. Those that name its owner apply to a service account too.
pub(super) fn show_bucket_policies(account: &Account<'_>, name: &str) -> Result<(), Fatal> {
    if name.starts_with("arn:") {
        return review::bucket_policies(account.client, &[(name, None)]);
    }
    let user = account.find_user(name)?;
    let owner = owner_of(account, &user)?;
    let users = owner.iter().chain([&user]);
    let names: Vec<_> = users
        .map(|user| (text_of(user, "Arn"), Some(text_of(user, "UserId"))))
        .collect();
    review::bucket_policies(account.client, &names)?;
    if owner.is_none() && user.get("OwnerId").is_some() {
        console::end_table();
        let why = "the owner of this key is not a user of the account. Repeat the command with the owner's ARN, which `cairn admin key list --all-accounts` shows";
        return Err(Fatal::new("the report is incomplete", why));
    }
    Ok(())
}

/// Returns the policies of a user and its groups.
fn user_policies(account: &Account<'_>, name: &str) -> Result<Vec<AppliedPolicy>, Fatal> {
    let mut all = policies(account, "User", name)?;
    for group in account.list("ListGroupsForUser", &json!({ "UserName": name }), "Groups")? {
        all.extend(policies(account, "Group", text_of(&group, "GroupName"))?);
    }
    Ok(all)
}

/// Returns the inline and the attached policies of a `User` or a `Group`.
fn policies(account: &Account<'_>, noun: &str, holder: &str) -> Result<Vec<AppliedPolicy>, Fatal> {
    let parameter = format!("{noun}Name");
    let named = json!({ &parameter: holder });
    let mut all = Vec::new();
    let mut add = |name: &str, kind, document: Value| {
        all.push(AppliedPolicy {
            name: name.to_owned(),
            kind,
            source: format!("{} {holder}", noun.to_lowercase()),
            document,
        });
    };
    for name in account.list(&format!("List{noun}Policies"), &named, "PolicyNames")? {
        let wanted = json!({ &parameter: holder, "PolicyName": name });
        let policy = account.call(&format!("Get{noun}Policy"), &wanted)?;
        let document = parse(policy.get("PolicyDocument"))?;
        add(text_of(&policy, "PolicyName"), "inline", document);
    }
    let list = format!("ListAttached{noun}Policies");
    for attached in account.list(&list, &named, "AttachedPolicies")? {
        let arn = text_of(&attached, "PolicyArn");
        let policy = account.call("GetPolicy", &json!({ "PolicyArn": arn }))?;
        let current = policy.pointer("/Policy/DefaultVersionId");
        let wanted = json!({ "PolicyArn": arn, "VersionId": current });
        let version = account.call("GetPolicyVersion", &wanted)?;
        let document = parse(version.pointer("/PolicyVersion/Document"))?;
        add(text_of(&attached, "PolicyName"), "attached", document);
    }
    Ok(all)
}

fn parse(document: Option<&Value>) -> Result<Value, Fatal> {
    let text = document.and_then(Value::as_str).unwrap_or_default();
    serde_json::from_str(text).map_err(|why| Fatal::new("a policy cannot be read", why))
}

/// A policy can have a single value wherever it can have a list.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

fn print(user: &UserPermissions) {
    console::line(format_args!("user {} ({})", user.user, user.arn));
    for key in &user.access_keys {
        let [id, status] = ["AccessKeyId", "Status"].map(|field| text_of(key, field));
        console::line(format_args!("access key {id} ({status})"));
    }
    match &user.owner {
        Some(owner) => console::line(format_args!(
            "This service account has the permissions of {owner}. Its own policies can only narrow them."
        )),
        None if user.is_service_account => {
            console::line("The owner of this service account is not a user of the account.");
        }
        None if user.policies.is_empty() => console::line("The user has no policies."),
        None => {}
    }
    for policy in &user.policies {
        let (name, kind, source) = (&policy.name, policy.kind, &policy.source);
        console::line(format_args!("\n{kind} policy {name} of {source}"));
        for statement in policy.document.get("Statement").into_iter().flat_map(items) {
            console::line(format_args!("  {}", text_of(statement, "Effect")));
            for (element, words) in ELEMENTS {
                let Some(values) = statement.get(element) else {
                    continue;
                };
                let text = |one: &Value| one.as_str().map_or_else(|| one.to_string(), printable);
                let values: Vec<String> = items(values).iter().map(text).collect();
                console::line(format_args!("    {words} {}", values.join(", ")));
            }
        }
    }
}

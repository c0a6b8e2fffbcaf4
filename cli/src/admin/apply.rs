//! `cairn admin apply`: gives the account `root` the buckets, policies and users that a file declares.
//!
//! The Helm chart runs the command at every upgrade, while applications use their keys. So each step first compares, and
//! writes only what differs. An interrupted run can be repeated. Records that the file does not name are left alone.

mod applied_secret;
mod bucket;
mod declaration;
mod lockout;

use std::collections::BTreeSet;
use std::path::Path;

use cairn_identity::users::ROOT;
use cairn_import::import_iam::IamTarget as _;
use cairn_policy::{minio, normalise_policy};
use serde_json::{Value, json};

use self::applied_secret::AppliedSecrets;
use self::declaration::{Declaration, Policy, User};
use super::Client;
use super::accounts::{self, Account, text_of};
use crate::Fatal;
use crate::console::{self, printable};

/// The number of versions that IAM keeps of a policy.
const POLICY_VERSIONS_MAX: usize = 5;

/// The outcome of several steps is the greatest of their outcomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Unchanged,
    Updated,
    Created,
}

pub(super) fn run(client: &Client, file: &Path) -> Result<(), Fatal> {
    let declared = Declaration::read(file)?;
    let secret_keys = declared.users.iter().map(|user| user.secret_key(file));
    let secret_keys: Vec<String> = secret_keys.collect::<Result<_, _>>()?;
    let account = Account { client, id: ROOT };
    for bucket in &declared.buckets {
        report("bucket", &bucket.name, bucket::apply(client, bucket))?;
    }
    for policy in &declared.policies {
        report("policy", &policy.name, apply_policy(&account, policy))?;
    }
    for (user, secret_key) in declared.users.iter().zip(&secret_keys) {
        report("user", &user.name, apply_user(&account, user, secret_key))?;
    }
    Ok(())
}

fn report(kind: &str, name: &str, outcome: Result<Outcome, Fatal>) -> Result<(), Fatal> {
    let record = format!("{kind} {}", printable(name));
    let action = match outcome.map_err(|why| Fatal::new(&record, why))? {
        Outcome::Unchanged => "unchanged",
        Outcome::Updated => "updated",
        Outcome::Created => "created",
    };
    let result = json!({ "action": action, "kind": kind, "name": name });
    console::report(&result, |_| {
        console::line(format_args!("{action} {record}"))
    });
    Ok(())
}

fn own_policy(account: &Account<'_>, name: &str) -> Result<Option<Value>, Fatal> {
    let policies = account.list("ListPolicies", &json!({ "Scope": "Local" }), "Policies")?;
    Ok(policies
        .into_iter()
        .find(|policy| text_of(policy, "PolicyName") == name))
}

fn create_policy(account: &Account<'_>, name: &str, document: &Value) -> Result<(), Fatal> {
    let new = json!({ "PolicyName": name, "PolicyDocument": document.to_string() });
    account.call("CreatePolicy", &new).map(drop)
}

fn apply_policy(account: &Account<'_>, policy: &Policy) -> Result<Outcome, Fatal> {
    let Some(known) = own_policy(account, &policy.name)? else {
        create_policy(account, &policy.name, &policy.document)?;
        return Ok(Outcome::Created);
    };
    let (arn, current) = (text_of(&known, "Arn"), text_of(&known, "DefaultVersionId"));
    let version = |id: &str| json!({ "PolicyArn": arn, "VersionId": id });
    let stored = account.call("GetPolicyVersion", &version(current))?;
    let stored = stored
        .pointer("/PolicyVersion/Document")
        .and_then(Value::as_str);
    let stored: Option<Value> = stored.and_then(|text| serde_json::from_str(text).ok());
    let normal = serde_json::from_str(&normalise_policy(&policy.document.to_string()));
    let normal: Option<Value> = normal.ok();
    if stored.is_some_and(|stored| stored == policy.document || Some(stored) == normal) {
        return Ok(Outcome::Unchanged);
    }
    let versions = account.list(
        "ListPolicyVersions",
        &json!({ "PolicyArn": arn }),
        "Versions",
    )?;
    let mut ids = versions.iter().map(|listed| text_of(listed, "VersionId"));
    if versions.len() >= POLICY_VERSIONS_MAX
        && let Some(oldest) = ids.find(|id| *id != current)
    {
        account.call("DeletePolicyVersion", &version(oldest))?;
    }
    let document = policy.document.to_string();
    let new = json!({ "PolicyArn": arn, "PolicyDocument": document, "SetAsDefault": "true" });
    account.call("CreatePolicyVersion", &new)?;
    Ok(Outcome::Updated)
}

/// A policy of the account hides a built-in policy of the same name. MinIO's standard policies are created at their first
/// use, as with `mc admin`.
pub(super) fn policy_arn(account: &Account<'_>, name: &str) -> Result<String, Fatal> {
    if let Some(own) = own_policy(account, name)? {
        return Ok(text_of(&own, "Arn").to_owned());
    }
    if let Some(document) = minio::canned(name) {
        create_policy(account, name, &document)?;
    }
    account.policy(name)
}

fn apply_user(account: &Account<'_>, user: &User, secret_key: &str) -> Result<Outcome, Fatal> {
    let arns = user.policies.iter().map(|name| policy_arn(account, name));
    let arns = arns.collect::<Result<_, _>>()?;
    let named = json!({ "UserName": user.name });
    let (response, creation) = match account.call("GetUser", &named) {
        Ok(response) => (response, Outcome::Unchanged),
        Err(why) if why.has_code("NoSuchEntity") => {
            if let Some(applied) = AppliedSecrets::read(account, &user.name)?
                && applied.contains(secret_key)?
            {
                console::notice(format_args!(
                    "The user {} was removed, so the declared secret key stays revoked. To create the user again, declare a new secret key.",
                    printable(&user.name)
                ));
                return Ok(Outcome::Unchanged);
            }
            (account.call("CreateUser", &named)?, Outcome::Created)
        }
        Err(why) => return Err(why),
    };
    let record = response.get("User").unwrap_or(&Value::Null);
    let stored_name = text_of(record, "UserName");
    if stored_name != user.name {
        // The keys of that user would get the declared policies.
        let why = "this user exists, and user names must differ by more than their case";
        return Err(Fatal::new(printable(stored_name), why));
    }
    if minio::parent_of(text_of(record, "Path")).is_some() {
        return Err(Fatal::new(
            printable(stored_name),
            "a service account has this name",
        ));
    }
    // The key comes last, so that a new user never works without a policy that denies something.
    let policies = set_policies(account, &user.name, &arns)?;
    Ok(creation
        .max(policies)
        .max(set_key(account, record, secret_key)?))
}

/// Attaches before it detaches, so that a user keeps its access when its policy is renamed.
fn set_policies(
    account: &Account<'_>,
    user: &str,
    wanted: &BTreeSet<String>,
) -> Result<Outcome, Fatal> {
    let named = json!({ "UserName": user });
    let attached = account.list("ListAttachedUserPolicies", &named, "AttachedPolicies")?;
    let attached = attached.iter().map(|policy| text_of(policy, "PolicyArn"));
    let attached: BTreeSet<String> = attached.map(str::to_owned).collect();
    if attached == *wanted {
        return Ok(Outcome::Unchanged);
    }
    let with = |arn: &str| json!({ "UserName": user, "PolicyArn": arn });
    for arn in wanted.difference(&attached) {
        account.call("AttachUserPolicy", &with(arn))?;
    }
    for arn in attached.difference(wanted) {
        account.call("DetachUserPolicy", &with(arn))?;
    }
    Ok(Outcome::Updated)
}

/// The store never reveals a secret key, so only a signed request can compare it.
fn has_secret(account: &Account<'_>, access_key: &str, secret_key: &str) -> Result<bool, Fatal> {
    match account.client.try_keys(access_key, secret_key) {
        Ok(()) => Ok(true),
        Err(why) if why.has_code("SignatureDoesNotMatch") => Ok(false),
        Err(why) => Err(why),
    }
}

/// Applies each secret key once. An operator may have revoked a leaked key, and an upgrade must not bring that key back.
fn set_key(account: &Account<'_>, record: &Value, secret_key: &str) -> Result<Outcome, Fatal> {
    let user = text_of(record, "UserName");
    let mut applied = AppliedSecrets::open(account, record)?;
    let named = json!({ "UserName": user });
    let keys = account.list("ListAccessKeys", &named, "AccessKeyMetadata")?;
    let known = keys.iter().find(|key| text_of(key, "AccessKeyId") == user);
    if known.is_some_and(|key| text_of(key, "Status") != "Active" || accounts::has_expired(key)) {
        console::notice(format_args!(
            "The access key {user} is inactive or expired, and stays so. To replace it, remove it with `cairn admin key remove`, and declare a new secret key."
        ));
        return Ok(Outcome::Unchanged);
    }
    let works = known.is_some() && has_secret(account, user, secret_key)?;
    if applied.contains(secret_key)? {
        if !works {
            console::notice(format_args!(
                "The access key {user} was removed or replaced, so the declared secret key stays revoked. Declare a new secret key."
            ));
        }
        return Ok(Outcome::Unchanged);
    }
    if works {
        applied.add(account, secret_key)?;
        return Ok(Outcome::Unchanged);
    }
    let mut new = json!({ "UserName": user, "AccessKeyId": user, "SecretAccessKey": secret_key });
    if let Some(known) = known {
        if let Some(expiry) = known.get("Expiration") {
            accounts::set(&mut new, "Expiration", expiry.clone());
        }
        account.call(
            "DeleteAccessKey",
            &json!({ "UserName": user, "AccessKeyId": user }),
        )?;
    }
    account.call("CreateAccessKey", &new)?;
    applied.add(account, secret_key)?;
    Ok(Outcome::Updated)
}

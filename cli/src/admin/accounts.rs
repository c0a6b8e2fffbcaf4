//! `cairn admin key`, `group`, `role` and `policy`, and the users of accounts. Apart from those for KMS keys, the commands
//! are operations of IAM, which the root user of the cluster carries out for an account.

use std::path::Path;

use cairn_node::import_iam::IamTarget as _;
use cairn_node::{ROOT, text};
use cairn_objects::Timestamp;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::usage::encoded;
use super::{Client, apply, kms_keys};
use crate::args::{
    AccountArgs, GroupCommand, Holder, HolderArgs, KeyArgs, KeyCommand, PolicyCommand, RoleCommand,
};
use crate::{Fatal, console};

/// An account of the store.
pub(super) struct Account<'a> {
    pub(super) client: &'a Client,
    pub(super) id: &'a str,
}

impl Account<'_> {
    /// Carries out an operation of IAM.
    pub(super) fn call(&self, operation: &str, parameters: &Value) -> Result<Value, Fatal> {
        let path = format!("/v1/accounts/{}/{operation}", encoded(self.id));
        self.client.submit("POST", &path, parameters)
    }

    /// Shows fields of each item of a list. JSON has all fields.
    fn show(
        &self,
        operation: &str,
        parameters: &Value,
        name: &str,
        fields: &[&str],
    ) -> Result<(), Fatal> {
        let items = self.list(operation, parameters, name)?;
        print_list(name, &items, fields);
        Ok(())
    }

    /// Returns the ARN of a managed policy with a name.
    pub(super) fn policy(&self, name: &str) -> Result<String, Fatal> {
        if name.starts_with("arn:") {
            return Ok(name.to_owned());
        }
        let policies = self.list("ListPolicies", &json!({}), "Policies")?;
        let mut found = policies
            .iter()
            .filter(|policy| text_of(policy, "PolicyName") == name);
        let found = found.next().map(|policy| text_of(policy, "Arn").to_owned());
        found.ok_or_else(|| Fatal::new(name, "the account has no such policy"))
    }
}

fn of<'a>(client: &'a Client, account: &'a AccountArgs) -> Account<'a> {
    let id = &account.account;
    Account { client, id }
}

/// Sets a parameter of an operation.
pub(super) fn set(parameters: &mut Value, name: &str, value: Value) {
    if let Value::Object(members) = parameters {
        members.insert(name.to_owned(), value);
    }
}

pub(super) fn text_of<'v>(value: &'v Value, field: &str) -> &'v str {
    value.get(field).and_then(Value::as_str).unwrap_or("-")
}

fn document(path: &Path) -> Result<String, Fatal> {
    text::read(path)
}

/// Returns the word for a field or a list of IAM.
fn heading(field: &str) -> &str {
    match field {
        "AccessKeyId" => "access key",
        "AccessKeyMetadata" => "access keys",
        "CreateDate" => "created",
        "DefaultVersionId" => "version",
        "Expiration" => "expires",
        _ => field.trim_end_matches("Name"),
    }
}

fn print_list(name: &str, items: &[Value], fields: &[&str]) {
    console::report(&json!({ name: items }), |_| {
        let headings: Vec<&str> = fields.iter().map(|field| heading(field)).collect();
        console::table(
            &headings,
            &format!("There are no {}.", heading(name).to_lowercase()),
        );
        for item in items {
            let fields: Vec<&str> = fields.iter().map(|field| text_of(item, field)).collect();
            console::line(fields.join("\t"));
        }
    });
}

/// Reports a change that has no other result.
pub(super) fn done(action: &str, name: &str) -> Result<(), Fatal> {
    console::report(&json!({ "action": action, "name": name }), |_| {
        console::line(format_args!("{action} {name}"));
    });
    Ok(())
}

/// Creates a user of an account, with an access key and optionally a policy for its bucket.
pub(super) fn add_user(
    client: &Client,
    id: &str,
    name: &str,
    policy: Option<&Value>,
) -> Result<(), Fatal> {
    let account = Account { client, id };
    let user = json!({ "UserName": name });
    account.call("CreateUser", &user)?;
    if let Some(policy) = policy {
        // The console shows the policy with this name as a form.
        let inline = json!({ "UserName": name, "PolicyName": "buckets", "PolicyDocument": policy.to_string() });
        account.call("PutUserPolicy", &inline).map_err(|why| {
            let what = format!(
                "the user {name} was created without permissions or a key; `cairn admin user remove {name} --account {id}` removes it"
            );
            Fatal::new(what, why)
        })?;
    }
    let created = account.call("CreateAccessKey", &user).map_err(|why| {
        let what = format!(
            "the user {name} was created without an access key; `cairn admin key add --user {name} --account {id}` adds one"
        );
        Fatal::new(what, why)
    })?;
    show_key(&account, Some(name), &created);
    Ok(())
}

/// Lists the users of an account.
pub(super) fn list_users(client: &Client, id: &str) -> Result<(), Fatal> {
    let account = Account { client, id };
    account.show(
        "ListUsers",
        &json!({}),
        "Users",
        &["UserName", "Arn", "CreateDate"],
    )
}

/// Removes a user of an account with its access keys, groups and policies.
pub(super) fn remove_user(client: &Client, id: &str, name: &str) -> Result<(), Fatal> {
    let account = Account { client, id };
    let user = json!({ "UserName": name });
    let with = |field: &str, value: &str| json!({ "UserName": name, field: value });
    for (list, items, field, remove, parameter) in [
        (
            "ListAccessKeys",
            "AccessKeyMetadata",
            "AccessKeyId",
            "DeleteAccessKey",
            "AccessKeyId",
        ),
        (
            "ListGroupsForUser",
            "Groups",
            "GroupName",
            "RemoveUserFromGroup",
            "GroupName",
        ),
        (
            "ListAttachedUserPolicies",
            "AttachedPolicies",
            "PolicyArn",
            "DetachUserPolicy",
            "PolicyArn",
        ),
        (
            "ListUserPolicies",
            "PolicyNames",
            "",
            "DeleteUserPolicy",
            "PolicyName",
        ),
    ] {
        for item in account.list(list, &user, items)? {
            let value = item.as_str().unwrap_or_else(|| text_of(&item, field));
            account.call(remove, &with(parameter, value))?;
        }
    }
    account.call("DeleteUser", &user)?;
    // The user is gone, so a failure of this listing is no failure of the command.
    let below = json!({ "PathPrefix": cairn_policy::minio::keys_path(Some(name)) });
    for left in account
        .list("ListUsers", &below, "Users")
        .unwrap_or_default()
    {
        let left = super::printable(text_of(&left, "UserName"));
        console::notice(format_args!(
            "The service account {left} no longer works. `cairn admin user remove {left} --account {id}` removes it."
        ));
    }
    done("removed", name)
}

pub(super) fn has_expired(key: &Value) -> bool {
    let now = Timestamp::from_millis(RealClock::new().wall());
    Timestamp::from_rfc3339(text_of(key, "Expiration")).is_some_and(|end| end <= now)
}

/// Lists access keys. IAM has no status for a key that has expired.
fn list_keys(account: &Account<'_>, owner: &Value) -> Result<(), Fatal> {
    const LIST: &str = "AccessKeyMetadata";
    let mut keys = account.list("ListAccessKeys", owner, LIST)?;
    for key in &mut keys {
        if has_expired(key) {
            set(key, "Status", json!("Expired"));
        }
    }
    print_list(
        LIST,
        &keys,
        &["AccessKeyId", "Status", "CreateDate", "Expiration"],
    );
    Ok(())
}

/// A new access key. No other report has a secret key.
#[derive(Serialize)]
pub(super) struct CreatedKey<'a> {
    pub(super) user: &'a str,
    pub(super) access_key: &'a str,
    pub(super) secret_key: &'a str,
    pub(super) expires: Option<&'a str>,
}

impl CreatedKey<'_> {
    /// Without a user, the key is that of the account's root user.
    pub(super) fn print(&self, account: &Account<'_>, user: Option<&str>) {
        console::report(self, |key| {
            let separator = console::either('\t', ' ');
            let row =
                |name: &str, value: &str| console::line(format_args!("{name}{separator}{value}"));
            if console::is_for_people() {
                row("endpoint", &account.client.endpoint.url);
                row("account", account.id);
            }
            row(
                "user",
                console::either(user.unwrap_or("the account's root user"), key.user),
            );
            row("access key", key.access_key);
            row("secret key", key.secret_key);
            if let Some(expires) = key.expires {
                row("expires", expires);
            }
            explain("\nSave the secret key now. It cannot be shown again.");
        });
    }
}

/// Prints a sentence that only people get.
pub(super) fn explain(text: impl std::fmt::Display) {
    if console::is_for_people() {
        console::line(text);
    }
}

fn show_key(account: &Account<'_>, user: Option<&str>, created: &Value) {
    let key = created.get("AccessKey").unwrap_or(&Value::Null);
    CreatedKey {
        user: user.unwrap_or(account.id),
        access_key: text_of(key, "AccessKeyId"),
        secret_key: text_of(key, "SecretAccessKey"),
        expires: key.get("Expiration").and_then(Value::as_str),
    }
    .print(account, user);
}

/// Returns the parameters that name the owner of an access key.
fn owner(user: Option<&str>) -> Value {
    let mut parameters = Map::new();
    if let Some(user) = user {
        parameters.insert("UserName".to_owned(), json!(user));
    }
    Value::Object(parameters)
}

pub(super) fn key(client: &Client, command: &KeyCommand) -> Result<(), Fatal> {
    let change = |args: &KeyArgs, operation: &str, new: Option<(&str, &str)>, what: &str| {
        let mut parameters = owner(args.owner.user.as_deref());
        set(&mut parameters, "AccessKeyId", json!(args.access_key));
        if let Some((name, value)) = new {
            set(&mut parameters, name, json!(value));
        }
        of(client, &args.owner.account).call(operation, &parameters)?;
        done(what, &args.access_key)
    };
    match command {
        KeyCommand::Add(new) => {
            let args = &new.owner;
            let mut parameters = owner(args.user.as_deref());
            if let Some(expires) = &new.expires {
                set(&mut parameters, "Expiration", json!(expires));
            }
            let created = of(client, &args.account).call("CreateAccessKey", &parameters)?;
            show_key(&of(client, &args.account), args.user.as_deref(), &created);
            Ok(())
        }
        KeyCommand::List(args) => {
            match args.account.as_deref().or(args.user.as_ref().map(|_| ROOT)) {
                None => kms_keys::list(client),
                Some(id) => list_keys(&Account { client, id }, &owner(args.user.as_deref())),
            }
        }
        KeyCommand::Deactivate(args) => change(
            args,
            "UpdateAccessKey",
            Some(("Status", "Inactive")),
            "deactivated",
        ),
        KeyCommand::Activate(args) => change(
            args,
            "UpdateAccessKey",
            Some(("Status", "Active")),
            "activated",
        ),
        KeyCommand::Expire(args) => {
            let what = format!("set the expiry {} for", args.when);
            change(
                &args.key,
                "UpdateAccessKey",
                Some(("Expiration", &args.when)),
                &what,
            )
        }
        KeyCommand::Remove(args) => change(args, "DeleteAccessKey", None, "removed"),
        KeyCommand::Kms(command) => kms_keys::run_one(client, command),
    }
}

pub(super) fn group(client: &Client, command: &GroupCommand) -> Result<(), Fatal> {
    let (args, operation, user, what) = match command {
        GroupCommand::List(account) => {
            let fields = ["GroupName", "Arn", "CreateDate"];
            return of(client, account).show("ListGroups", &json!({}), "Groups", &fields);
        }
        GroupCommand::Add(args) => (args, "CreateGroup", None, "added"),
        GroupCommand::Remove(args) => (args, "DeleteGroup", None, "removed"),
        GroupCommand::Join(args) => (&args.group, "AddUserToGroup", Some(&args.user), "joined"),
        GroupCommand::Leave(args) => (&args.group, "RemoveUserFromGroup", Some(&args.user), "left"),
    };
    let mut parameters = json!({ "GroupName": args.name });
    if let Some(user) = user {
        set(&mut parameters, "UserName", json!(user));
    }
    of(client, &args.account).call(operation, &parameters)?;
    done(what, &args.name)
}

pub(super) fn role(client: &Client, command: &RoleCommand) -> Result<(), Fatal> {
    match command {
        RoleCommand::Add(args) => {
            let trust = document(&args.file)?;
            let new = json!({ "RoleName": args.name.name, "AssumeRolePolicyDocument": trust });
            let created = of(client, &args.name.account).call("CreateRole", &new)?;
            done(
                "added",
                text_of(created.get("Role").unwrap_or(&Value::Null), "Arn"),
            )
        }
        RoleCommand::List(account) => {
            let fields = ["RoleName", "Arn", "CreateDate"];
            of(client, account).show("ListRoles", &json!({}), "Roles", &fields)
        }
        RoleCommand::Remove(args) => {
            let role = json!({ "RoleName": args.name });
            of(client, &args.account).call("DeleteRole", &role)?;
            done("removed", &args.name)
        }
    }
}

pub(super) fn policy(client: &Client, command: &PolicyCommand) -> Result<(), Fatal> {
    match command {
        PolicyCommand::Add(args) => {
            let text = document(&args.file)?;
            let new = json!({ "PolicyName": args.name.name, "PolicyDocument": text });
            let created = of(client, &args.name.account).call("CreatePolicy", &new)?;
            done(
                "added",
                text_of(created.get("Policy").unwrap_or(&Value::Null), "Arn"),
            )
        }
        PolicyCommand::List(account) => {
            let fields = ["PolicyName", "Arn", "DefaultVersionId"];
            of(client, account).show("ListPolicies", &json!({}), "Policies", &fields)
        }
        PolicyCommand::Remove(args) => {
            let account = of(client, &args.account);
            let policy = json!({ "PolicyArn": account.policy(&args.name)? });
            account.call("DeletePolicy", &policy)?;
            done("removed", &args.name)
        }
        PolicyCommand::Attach(args) => {
            let (account, name) = (of(client, &args.policy.account), &args.policy.name);
            let arn = account
                .policy(name)
                .or_else(|_| apply::policy_arn(&account, name))?;
            attach(client, args, &arn, "Attach", "attached")
        }
        PolicyCommand::Detach(args) => {
            let arn = of(client, &args.policy.account).policy(&args.policy.name)?;
            attach(client, args, &arn, "Detach", "detached")
        }
    }
}

fn attach(
    client: &Client,
    args: &HolderArgs,
    arn: &str,
    verb: &str,
    what: &str,
) -> Result<(), Fatal> {
    let account = of(client, &args.policy.account);
    let Holder { user, group, role } = &args.holder;
    let holders = [("User", user), ("Group", group), ("Role", role)];
    let named = holders
        .iter()
        .filter_map(|(kind, name)| name.as_ref().map(|name| (kind, name)));
    for (kind, name) in named {
        let parameters = json!({ format!("{kind}Name"): name, "PolicyArn": arn });
        account.call(&format!("{verb}{kind}Policy"), &parameters)?;
    }
    done(what, arn)
}

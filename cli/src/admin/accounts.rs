//! `cairn admin key`, `group`, `role` and `policy`, and the users of accounts. Apart from those for KMS keys, the commands
//! are operations of IAM, which the root user of the cluster carries out for an account.

use std::path::Path;

use cairn_api::route::{AnyObject, AnyValue};
use cairn_api::routes;
use cairn_dirs::credentials::Credentials;
use cairn_host::text;
use cairn_identity::users::ROOT;
use cairn_import::import_iam::IamTarget as _;
use cairn_objects::Timestamp;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{Client, apply, kms_keys};
use crate::args::{
    AccountArgs, GroupCommand, Holder, HolderArgs, KeyArgs, KeyCommand, PolicyCommand, RoleCommand,
};
use crate::{Fatal, console, review};

/// The code of IAM's error for a user or a key that does not exist.
pub(super) const NO_SUCH_ENTITY: &str = "NoSuchEntity";
/// The name of the inline policy of `user add --bucket`. The console shows the policy with this name as a form.
const BUCKETS_POLICY: &str = "buckets";

/// An account of the store.
pub(super) struct Account<'a> {
    pub(super) client: &'a Client,
    pub(super) id: &'a str,
}

impl Account<'_> {
    /// Carries out an operation of IAM.
    pub(super) fn call(&self, operation: &str, parameters: &Value) -> Result<Value, Fatal> {
        let route = routes::IamOfAccount::new(self.id, operation);
        let AnyValue(result) = self.client.submit(route, &AnyObject(parameters.clone()))?;
        Ok(result)
    }

    /// Returns the user with a name, or the root user.
    pub(super) fn user(&self, name: Option<&str>) -> Result<Value, Fatal> {
        let response = self.call("GetUser", &owner(name))?;
        Ok(response.get("User").cloned().unwrap_or_default())
    }

    /// Returns all users and service accounts.
    pub(super) fn users(&self) -> Result<Vec<Value>, Fatal> {
        self.list("ListUsers", &json!({ "MaxItems": 1000 }), "Users")
    }

    /// Returns the user with a name, or else the service account with this access key.
    pub(super) fn find_user(&self, name: &str) -> Result<Value, Fatal> {
        if name.is_empty() {
            // IAM would answer for the root user.
            return Err(Fatal::new("user", "the name is empty"));
        }
        match self.user(Some(name)) {
            Err(why) if why.has_code(NO_SUCH_ENTITY) => self.service_account(name)?.ok_or(why),
            found => found,
        }
    }

    /// Returns the service account with an access key. Its name is another one if its user chose the key.
    fn service_account(&self, access_key: &str) -> Result<Option<Value>, Fatal> {
        let key = json!({ "AccessKeyId": access_key });
        let holder = match self.call("GetAccessKeyLastUsed", &key) {
            Err(why) if why.has_code(NO_SUCH_ENTITY) => return Ok(None),
            holder => holder?,
        };
        let name = Some(text_of(&holder, "UserName")).filter(|name| !name.is_empty());
        let user = self.user(name)?;
        Ok(user.get("OwnerId").is_some().then_some(user))
    }

    /// Returns the access keys of a user, or of the root user. IAM has no status for a key that has expired.
    pub(super) fn access_keys(&self, user: Option<&str>) -> Result<Vec<Value>, Fatal> {
        let mut keys = self.list("ListAccessKeys", &owner(user), "AccessKeyMetadata")?;
        for key in keys.iter_mut().filter(|key| has_expired(key)) {
            set(key, "Status", json!("Expired"));
        }
        Ok(keys)
    }

    /// Returns the access keys of the service accounts of a user, or of the root user.
    fn service_keys(&self, user: Option<&str>) -> Result<Vec<Value>, Fatal> {
        let (owner, mut keys) = (self.user(user)?, Vec::new());
        // The path of a service account names its owner too, but a path can be changed.
        for other in self.users()? {
            if other
                .get("OwnerId")
                .is_some_and(|id| id == text_of(&owner, "UserId"))
            {
                keys.extend(self.access_keys(Some(text_of(&other, "UserName")))?);
            }
        }
        Ok(keys)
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
        "CreateDate" => "created",
        "DefaultVersionId" => "version",
        "Expiration" => "expires",
        _ => field.trim_end_matches("Name"),
    }
}

fn print_list(name: &str, items: &[Value], fields: &[&str]) {
    console::report(&json!({ name: items }), |_| {
        print_rows(heading(name), items, fields);
    });
}

fn print_rows(noun: &str, items: &[Value], fields: &[&str]) {
    let headings: Vec<&str> = fields.iter().map(|field| heading(field)).collect();
    console::table(&headings, &format!("There are no {}.", noun.to_lowercase()));
    for item in items {
        let fields: Vec<&str> = fields.iter().map(|field| text_of(item, field)).collect();
        console::line(fields.join("\t"));
    }
}

/// Reports a change that has no other result.
pub(super) fn done(action: &str, name: &str) -> Result<(), Fatal> {
    console::report(&json!({ "action": action, "name": name }), |_| {
        console::line(format_args!("{action} {name}"));
    });
    Ok(())
}

/// Creates a user of an account, with an access key and optionally a policy for its buckets. Without `keys`, the store
/// generates them.
pub(super) fn add_user(
    account: &Account<'_>,
    name: &str,
    policy: Option<&Value>,
    keys: Option<&Credentials>,
) -> Result<(), Fatal> {
    console::restrict_output()?;
    let mut new_key = owner(Some(name));
    if let Some(keys) = keys {
        set(&mut new_key, "AccessKeyId", json!(keys.access_key));
        set(&mut new_key, "SecretAccessKey", json!(keys.secret_key));
    }
    if let Err(why) = account.call("CreateUser", &owner(Some(name))) {
        let Some(keys) = keys.filter(|keys| is_added(account, name, policy, keys)) else {
            return Err(why);
        };
        let listed = account.access_keys(Some(name))?;
        let key = listed
            .iter()
            .find(|key| text_of(key, "AccessKeyId") == keys.access_key);
        let mut key = key.ok_or(why)?.clone();
        set(&mut key, "SecretAccessKey", json!(keys.secret_key));
        show_key(account, Some(name), &json!({ "AccessKey": key }));
        return Ok(());
    }
    let complete = || {
        if let Some(policy) = policy {
            let inline = json!({ "UserName": name, "PolicyName": BUCKETS_POLICY, "PolicyDocument": policy.to_string() });
            account.call("PutUserPolicy", &inline)?;
        }
        account.call("CreateAccessKey", &new_key)
    };
    let created = complete().map_err(|why| {
        let what = match delete_user(account, name) {
            Ok(()) => format!("the user {name} was not created"),
            Err(_) => format!(
                "the user {name} is incomplete; `cairn admin user remove {name} --account {}` removes it",
                account.id
            ),
        };
        Fatal::new(what, why)
    })?;
    show_key(account, Some(name), &created);
    Ok(())
}

/// Returns whether the keys work and a user has the policy, as after an earlier run of the same command.
fn is_added(account: &Account<'_>, name: &str, policy: Option<&Value>, keys: &Credentials) -> bool {
    let has_policy = |policy: &Value| {
        let wanted = json!({ "UserName": name, "PolicyName": BUCKETS_POLICY });
        let stored = account.call("GetUserPolicy", &wanted).unwrap_or_default();
        serde_json::from_str(text_of(&stored, "PolicyDocument"))
            .is_ok_and(|stored: Value| stored == *policy)
    };
    policy.is_none_or(has_policy)
        && account
            .client
            .try_keys(&keys.access_key, &keys.secret_key)
            .is_ok()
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

/// Deletes a user of an account with its access keys, groups and policies.
fn delete_user(account: &Account<'_>, name: &str) -> Result<(), Fatal> {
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
    account.call("DeleteUser", &user).map(drop)
}

/// Removes the user with a name, or else the service account with this access key.
pub(super) fn remove_user(account: &Account<'_>, name: &str) -> Result<(), Fatal> {
    let (user, id) = (account.find_user(name)?, account.id);
    let user = text_of(&user, "UserName");
    delete_user(account, user)?;
    // The user is gone, so a failure of these requests is no failure of the command.
    if let Ok(Some(_)) = account.service_account(name) {
        console::notice(format_args!(
            "A service account still has the access key {name}. `cairn admin key remove {name} --account {id}` removes it."
        ));
    }
    let below = json!({ "PathPrefix": cairn_policy::minio::keys_path(Some(user)) });
    for left in account
        .list("ListUsers", &below, "Users")
        .unwrap_or_default()
    {
        let left = console::printable(text_of(&left, "UserName"));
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

/// Lists the access keys of a user or of the root user, and then the keys of its service accounts.
fn list_keys(account: &Account<'_>, user: Option<&str>) -> Result<(), Fatal> {
    const FIELDS: [&str; 4] = ["AccessKeyId", "Status", "CreateDate", "Expiration"];
    let (keys, service_keys) = (account.access_keys(user)?, account.service_keys(user)?);
    let all = json!({ "AccessKeyMetadata": keys, "ServiceAccounts": service_keys });
    console::report(&all, |_| {
        let noun = user.map_or("additional access keys", |_| "access keys");
        print_rows(noun, &keys, &FIELDS);
        if user.is_some() && !console::is_for_people() {
            // Programs that rotate the keys of a user remove every key in these rows.
            for key in &service_keys {
                console::notice(format_args!(
                    "service account {}",
                    text_of(key, "AccessKeyId")
                ));
            }
        } else if !service_keys.is_empty() {
            console::end_table();
            explain("\nService accounts:");
            print_rows("service accounts", &service_keys, &FIELDS);
        }
    });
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

/// Changes or deletes an access key of a user, or of a service account. `new` is a parameter of the operation.
fn change_key(
    account: &Account<'_>,
    args: &KeyArgs,
    operation: &str,
    new: Option<(&str, &str)>,
) -> Result<(), Fatal> {
    let user = args.owner.user.as_deref();
    let mut parameters = owner(user);
    set(&mut parameters, "AccessKeyId", json!(args.access_key));
    if let Some((name, value)) = new {
        set(&mut parameters, name, json!(value));
    }
    let missing = match account.call(operation, &parameters) {
        Err(why) if why.has_code(NO_SUCH_ENTITY) => why,
        Ok(_) if operation == "DeleteAccessKey" => {
            name_service_accounts(account, user);
            return Ok(());
        }
        changed => return changed.map(drop),
    };
    let Some(holder) = account.service_account(&args.access_key)? else {
        return Err(missing);
    };
    if user.is_some() && holder.get("OwnerId") != account.user(user)?.get("UserId") {
        return Err(missing);
    }
    let name = text_of(&holder, "UserName");
    set(&mut parameters, "UserName", json!(name));
    account.call(operation, &parameters)?;
    // A service account ends with its last key.
    if account.access_keys(Some(name))?.is_empty() {
        delete_user(account, name)?;
    }
    Ok(())
}

/// Names the service accounts of a user that has lost a key, because a holder of that key could have created them.
fn name_service_accounts(account: &Account<'_>, user: Option<&str>) {
    // The key is gone, so a failure of these requests is no failure of the command.
    let keys = account.service_keys(user).unwrap_or_else(|why| {
        console::notice(format_args!(
            "The service accounts of the user were not revoked, and cannot be listed: {why}"
        ));
        Vec::new()
    });
    for key in keys.iter().filter(|key| text_of(key, "Status") == "Active") {
        let key = console::printable(text_of(key, "AccessKeyId"));
        console::notice(format_args!(
            "The service account {key} of the same user stays valid. `cairn admin key remove {key} --account {}` removes it.",
            account.id
        ));
    }
}

pub(super) fn key(client: &Client, command: &KeyCommand) -> Result<(), Fatal> {
    let change = |args: &KeyArgs, operation: &str, new: Option<(&str, &str)>, what: &str| {
        change_key(&of(client, &args.owner.account), args, operation, new)?;
        done(what, &args.access_key)
    };
    match command {
        KeyCommand::Add(new) => {
            let args = &new.owner;
            let mut parameters = owner(args.user.as_deref());
            if let Some(expires) = &new.expires {
                set(&mut parameters, "Expiration", json!(expires));
            }
            console::restrict_output()?;
            let created = of(client, &args.account).call("CreateAccessKey", &parameters)?;
            show_key(&of(client, &args.account), args.user.as_deref(), &created);
            Ok(())
        }
        KeyCommand::List(args) if args.all_accounts => review::access_keys(client),
        KeyCommand::List(args) => {
            match args.account.as_deref().or(args.user.as_ref().map(|_| ROOT)) {
                None => {
                    let listed = kms_keys::list(client).inspect(|()| console::end_table());
                    console::notice(
                        "This lists KMS keys. For access keys, add --user NAME or --account root, or --all-accounts for all keys. `cairn admin user list --account root` shows the users.",
                    );
                    listed
                }
                Some(id) => list_keys(&Account { client, id }, args.user.as_deref()),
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

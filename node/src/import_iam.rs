//! Creates the users and policies of a MinIO, from the files of `mc admin cluster iam export` or from its volume.
//!
//! | file | contains |
//! |---|---|
//! | `policies.json` | policy documents by name |
//! | `users.json` | the secret key and the status of each user. The access key is the name |
//! | `groups.json` | the members of groups |
//! | `user_mappings.json`, `group_mappings.json` | the policies of users and groups, separated by commas |
//! | `stsuser_mappings.json` | the policies of LDAP users. Those of LDAP groups are in `group_mappings.json` |
//! | `svcaccts.json` | access keys that belong to users. They can end at a point in time |
//!
//! A second run leaves alone what exists, but takes over the policy and the end of service accounts, and that keys were
//! disabled.

mod ends;
mod event;
mod export;
mod ldap;
mod names;
mod target;

use std::collections::{BTreeMap, BTreeSet};

use cairn_gateway::DISABLED_TAG;
use cairn_objects::Timestamp;
use cairn_policy::minio::{self as policies, Converted, of_user};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde_json::{Map, Value, json};

use self::ends::End;
pub use self::event::Event;
pub use self::export::Export;
use self::export::{Parent, ServiceAccount, User, names as listed};
use self::names::{NAME_LEN_MAX, Names, USER_LEN_MAX};
pub use self::target::{IamTarget, MC_AGENT, mc_refusal, seal};
use crate::Fatal;

/// The beginning of the error for a record that exists.
const EXISTS: &str = "EntityAlreadyExists";
/// The beginning of the error for a record that does not exist.
const MISSING: &str = "NoSuchEntity";
/// Replaces the policy of a service account of which no statement is left.
const NOTHING: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;

/// The names that the records of MinIO get.
#[derive(Debug)]
struct AllNames {
    users: Names,
    groups: Names,
    policies: Names,
}

impl AllNames {
    fn new(export: &Export) -> Self {
        let users = export.users.keys().chain(export.service_accounts.keys());
        Self {
            users: Names::new(users, USER_LEN_MAX),
            groups: Names::new(export.groups.keys(), NAME_LEN_MAX),
            policies: Names::new(export.policies.keys(), NAME_LEN_MAX),
        }
    }
}

/// Creates records in an account, and counts what could not be created.
struct Import<'a> {
    account: &'a dyn IamTarget,
    export: &'a Export,
    names: AllNames,
    now: Timestamp,
    policies: BTreeMap<&'a str, Converted>,
    failures: usize,
    /// Policies that deny something and could not be created. Without them, the other policies of a user would allow
    /// more than before.
    missing: BTreeSet<&'a str>,
}

impl<'a> Import<'a> {
    /// Shows what became of a record. Returns whether it exists now.
    fn note(&mut self, kind: &str, name: &str, outcome: Result<Value, Fatal>) -> bool {
        match outcome {
            Ok(_) => self.account.report(Event::Added { kind, name }),
            Err(error) if error.to_string().starts_with(EXISTS) => {
                self.account.report(Event::Kept { kind, name });
            }
            Err(error) => {
                self.left(kind, name, &error.to_string());
                self.failures += 1;
                return false;
            }
        }
        true
    }

    /// Reports a record that was not taken over.
    fn left(&self, kind: &str, name: &str, reason: &str) {
        self.account.report(Event::Left { kind, name, reason });
    }

    /// Shows what is missing in a policy.
    fn show_left(&self, policy: &str, left: &[String]) {
        for part in left {
            self.account.report(Event::LeftOut { policy, part });
        }
    }

    fn policies(&mut self) {
        let export = self.export;
        for name in export.policies.keys() {
            let converted = self.policies.get(name.as_str()).cloned();
            let converted = converted.unwrap_or_default();
            if let Some(fault) = converted.fault {
                self.note("policy", name, Err(Fatal::new("a statement", fault)));
                self.missing.insert(name);
                continue;
            }
            let Some(document) = converted.policy else {
                self.left("policy", name, "it is not about buckets");
                continue;
            };
            let new_name = self.names.policies.of(name);
            let new = json!({ "PolicyName": new_name, "PolicyDocument": document.to_string() });
            let created = self.account.call("CreatePolicy", &new);
            let is_there = self.note("policy", &renamed(name, &new_name), created);
            if !is_there && policies::denies(&document) {
                self.missing.insert(name);
            }
            self.show_left(name, &converted.left);
        }
    }

    /// Returns the error for a user that may not get policies, because one that limits them is missing.
    fn check(&self, user: &str) -> Result<(), Fatal> {
        let policies = self.export.policies_of(user);
        match policies.intersection(&self.missing).next() {
            Some(missing) => Err(Fatal::new(
                missing,
                "it could not be taken over, and without it the user could do more than before",
            )),
            None => Ok(()),
        }
    }

    /// Creates a user with its access key, which is also its name.
    fn user(&mut self, access_key: &str, user: &User) -> Result<(), Fatal> {
        let name = self.names.users.of(access_key);
        let created = self
            .account
            .call("CreateUser", &json!({ "UserName": name }));
        if !self.note("user", &renamed(access_key, &name), created) {
            return Ok(());
        }
        if !self.has_key(&name, access_key)? {
            let key = json!({
                "UserName": name, "AccessKeyId": access_key, "SecretAccessKey": user.secret_key,
            });
            let created = self.account.call("CreateAccessKey", &key);
            if !self.note("access key", access_key, created) {
                return Ok(());
            }
        }
        if !user.is_active() {
            self.disable_user(&name, access_key)?;
        } else if let Some(group) = self.export.disabled_group_of(access_key) {
            self.disable_user(&name, access_key)?;
            let reason = format!("it is disabled, because its group {group} is disabled in MinIO");
            self.left("user", access_key, &reason);
        }
        Ok(())
    }

    fn has_key(&self, user: &str, access_key: &str) -> Result<bool, Fatal> {
        let user = json!({ "UserName": user });
        let keys = self
            .account
            .list("ListAccessKeys", &user, "AccessKeyMetadata")?;
        let is_own =
            |key: &Value| key.get("AccessKeyId").and_then(Value::as_str) == Some(access_key);
        Ok(keys.iter().any(is_own))
    }

    fn disable(&self, user: &str, access_key: &str) -> Result<(), Fatal> {
        let status = json!({ "UserName": user, "AccessKeyId": access_key, "Status": "Inactive" });
        self.account.call("UpdateAccessKey", &status).map(drop)
    }

    /// As `disable`, but `mc admin user enable` activates the key again.
    fn disable_user(&self, user: &str, access_key: &str) -> Result<(), Fatal> {
        let status = json!({
            "UserName": user, "AccessKeyId": access_key, "Status": "Inactive", "DisableUser": "true",
        });
        self.account.call("UpdateAccessKey", &status).map(drop)
    }

    /// Attaches policies to a user or a group. Those that deny something come first, and without them no other follows.
    fn attach(&mut self, kind: &str, name: &str, new_name: &str, policies: &str) {
        let mut all: Vec<&str> = listed(policies).collect();
        all.sort_by_key(|policy| !self.denies(policy));
        for policy in all {
            let new_policy = self.names.policies.of(policy);
            let is_attached = self.attach_one(kind, [name, new_name], [policy, &new_policy]);
            if !is_attached && self.denies(policy) {
                return;
            }
        }
    }

    /// Attaches a policy. Both names are that of MinIO and the one here. Returns whether the policy is attached, or is
    /// not about buckets.
    fn attach_one(
        &mut self,
        kind: &str,
        [name, new_name]: [&str; 2],
        [policy, new_policy]: [&str; 2],
    ) -> bool {
        let is_empty =
            |converted: &Converted| converted.policy.is_none() && converted.fault.is_none();
        if self.policies.get(policy).is_some_and(is_empty) {
            return true;
        }
        let arn = self.check(name);
        let arn = arn.and_then(|()| self.arn(new_policy));
        let attached = arn.and_then(|arn| {
            let parameters = json!({ format!("{kind}Name"): new_name, "PolicyArn": arn });
            self.account
                .call(&format!("Attach{kind}Policy"), &parameters)
        });
        self.note("policy of", &format!("{new_name}: {policy}"), attached)
    }

    /// Returns the ARN of a policy of the account. A built-in one with the same name would allow other actions.
    fn arn(&self, name: &str) -> Result<String, Fatal> {
        let own = json!({ "Scope": "Local" });
        let policies = self.account.list("ListPolicies", &own, "Policies")?;
        let text = |policy: &Value, field: &str| {
            let text = policy.get(field).and_then(Value::as_str);
            text.map(str::to_owned)
        };
        let is_wanted = |policy: &&Value| text(policy, "PolicyName").as_deref() == Some(name);
        let found = policies.iter().find(is_wanted);
        let found = found.and_then(|policy| text(policy, "Arn"));
        found.ok_or_else(|| Fatal::new(name, "the account has no such policy"))
    }

    fn denies(&self, policy: &str) -> bool {
        let converted = self.policies.get(policy);
        let document = converted.and_then(|converted| converted.policy.as_ref());
        document.is_some_and(policies::denies)
    }

    fn join(&mut self, group: &str, user: &str, new_user: &str) {
        let new_group = self.names.groups.of(group);
        let member = json!({ "GroupName": new_group, "UserName": new_user });
        let joined = self.check(user);
        let joined = joined.and_then(|()| self.account.call("AddUserToGroup", &member));
        self.note("member of", &format!("{group}: {new_user}"), joined);
    }

    /// Returns the parameters that name the owner of a service account and limit its permissions.
    ///
    /// # Errors
    /// Why the key cannot be taken over.
    fn limits(
        &self,
        access_key: &str,
        account: &ServiceAccount,
    ) -> Result<Map<String, Value>, Fatal> {
        let parent = account.parent.as_str();
        self.check(parent)?;
        let mut parameters = Map::new();
        match self.export.parent(account) {
            Parent::Other => return Err(Fatal::new(parent, "the user has no access key")),
            Parent::Unknown => {
                let why =
                    "the export has no such user, and keys of others who may be the root user";
                return Err(Fatal::new(parent, why));
            }
            Parent::User => {
                parameters.insert("UserName".to_owned(), json!(self.names.users.of(parent)));
            }
            Parent::Root => {}
        }
        if let Some(policy) = account.own_policy() {
            let own = policies::convert(policy);
            if let Some(fault) = own.fault {
                return Err(Fatal::new("its own policy", fault));
            }
            self.show_left(&format!("of the access key {access_key}"), &own.left);
            // The user can have another name here.
            let own = own.policy.map(|own| of_user(&own, parent).unwrap_or(own));
            let own = own.filter(|own| !policies::statements(own).is_empty());
            let own = own.map_or_else(|| NOTHING.to_owned(), |own| own.to_string());
            parameters.insert("PolicyDocument".to_owned(), json!(own));
        }
        Ok(parameters)
    }

    /// Creates a service account, or gives the one from an earlier import its policy and its end.
    fn service_account(&mut self, access_key: &str, account: &ServiceAccount) -> Result<(), Fatal> {
        let name = self.names.users.of(access_key);
        let end = match End::read(&account.expiration, self.now) {
            End::Over(why) => return self.end(&name, access_key, &why),
            End::At(end) => Some(end.to_iso8601()),
            End::Never => None,
        };
        let created = self.limits(access_key, account).and_then(|mut new| {
            let own = [
                ("ServiceAccountName", name.as_str()),
                ("AccessKeyId", access_key),
                ("SecretAccessKey", account.secret_key.as_str()),
                ("Expiration", end.as_deref().unwrap_or("never")),
            ];
            new.extend(own.map(|(name, value)| (name.to_owned(), json!(value))));
            self.account.call("CreateServiceAccount", &new.into())
        });
        let shown = renamed(access_key, &name);
        let kind = "access key";
        if created
            .as_ref()
            .is_ok_and(|answer| answer.get("Existed").is_some())
        {
            self.account.report(Event::Kept { kind, name: &shown });
        } else if let Err(error) = created {
            self.left(kind, &shown, &error.to_string());
            self.failures += 1;
            return Ok(());
        } else {
            self.account.report(Event::Added { kind, name: &shown });
        }
        let parent = self.export.users.get(&account.parent);
        if !account.is_active() {
            self.disable(&name, access_key)?;
            let tag = json!([{ "Key": DISABLED_TAG, "Value": "true" }]);
            let tagged = json!({ "UserName": name, "Tags": tag });
            self.account.call("TagUser", &tagged)?;
        } else if parent.is_some_and(|parent| !parent.is_active())
            || self.export.disabled_group_of(&account.parent).is_some()
        {
            self.disable_user(&name, access_key)?;
        }
        if let Some(time) = &end {
            self.account.report(Event::Expires { access_key, time });
        }
        Ok(())
    }

    /// Leaves out an access key that does not work any more. One that an earlier import has created is disabled.
    fn end(&self, name: &str, access_key: &str, why: &str) -> Result<(), Fatal> {
        self.left("access key", access_key, why);
        match self.has_key(name, access_key) {
            Ok(true) => {
                self.disable(name, access_key)?;
                self.account.report(Event::Disabled { access_key });
                Ok(())
            }
            Ok(false) => Ok(()),
            Err(error) if error.to_string().starts_with(MISSING) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns a policy as it is for one user, if it depends on the name of the user.
    fn policy_for(&self, policy: &str, user: &str) -> Option<Value> {
        let policy = self.policies.get(policy)?.policy.as_ref()?;
        of_user(policy, user)
    }

    /// Returns whether the policies of a user depend on its name.
    fn uses_name(&self, user: &str) -> bool {
        let policies = self.export.policies_of(user);
        let mut policies = policies.iter();
        policies.any(|policy| self.policy_for(policy, user).is_some())
    }

    /// Returns whether a user has another name here, on which its policies depend.
    fn has_lost_name(&self, user: &str) -> bool {
        self.names.users.of(user) != user && self.uses_name(user)
    }

    /// Gives a user that has lost its name all its policies, and those of its groups, with the old name in them.
    fn attach_with_name(&mut self, other: &str) {
        let export = self.export;
        let name = self.names.users.of(other);
        let mut all: Vec<&str> = export.policies_of(other).into_iter().collect();
        all.sort_by_key(|policy| !self.denies(policy));
        for policy in all {
            let new_policy = match self.policy_for(policy, other) {
                None => self.names.policies.of(policy),
                // Nothing in it is about this user.
                Some(document) if policies::statements(&document).is_empty() => continue,
                Some(document) => {
                    let own = self.names.policies.of_new(&format!("{policy}-{other}"));
                    let new = json!({ "PolicyName": own, "PolicyDocument": document.to_string() });
                    let created = self.account.call("CreatePolicy", &new);
                    if !self.note("policy", &own, created) && policies::denies(&document) {
                        return;
                    }
                    own
                }
            };
            let is_attached = self.attach_one("User", [other, &name], [policy, &new_policy]);
            if !is_attached && self.denies(policy) {
                return;
            }
        }
    }

    fn users(&mut self) -> Result<(), Fatal> {
        for (name, user) in &self.export.users {
            self.user(name, user)?;
        }
        Ok(())
    }

    fn groups(&mut self) {
        for (name, group) in &self.export.groups {
            let new_name = self.names.groups.of(name);
            let created = if group.is_active() {
                self.account
                    .call("CreateGroup", &json!({ "GroupName": new_name }))
            } else {
                Err(Fatal::new("MinIO", "the group is disabled"))
            };
            if !self.note("group", &renamed(name, &new_name), created) {
                continue;
            }
            for user in group.members.iter().flatten() {
                if !self.has_lost_name(user) {
                    let new_user = self.names.users.of(user);
                    self.join(name, user, &new_user);
                }
            }
        }
    }

    fn mappings(&mut self) {
        let export = self.export;
        for (name, mapping) in &export.user_policies {
            if !self.has_lost_name(name) {
                let new_name = self.names.users.of(name);
                self.attach("User", name, &new_name, &mapping.policy);
            }
        }
        for name in export.users.keys() {
            if self.has_lost_name(name) {
                self.attach_with_name(name);
            }
        }
        for (name, mapping) in &export.group_policies {
            let new_name = self.names.groups.of(name);
            self.attach("Group", name, &new_name, &mapping.policy);
        }
    }
}

/// Returns the name of a record, and the one that it has here if it is another one.
fn renamed(name: &str, new_name: &str) -> String {
    if name == new_name {
        name.to_owned()
    } else {
        format!("{name} as {new_name}")
    }
}

/// Translates a policy. A built-in policy of a volume has no document.
fn convert(name: &str, policy: &Value) -> Converted {
    match policies::canned(name) {
        Some(canned) if policy.is_null() => Converted {
            policy: Some(canned),
            ..Converted::default()
        },
        Some(_) | None => policies::convert(policy),
    }
}

/// Creates the records in an account. Returns the number of records that were not taken over.
///
/// # Errors
/// A key that could not be looked up or disabled.
pub fn run(account: &dyn IamTarget, export: &Export) -> Result<usize, Fatal> {
    let policies = export.policies.iter();
    let mut import = Import {
        account,
        export,
        names: AllNames::new(export),
        now: Timestamp::from_millis(RealClock::new().wall()),
        policies: policies
            .map(|(name, policy)| (name.as_str(), convert(name, policy)))
            .collect(),
        failures: 0,
        missing: BTreeSet::new(),
    };
    import.policies();
    import.users()?;
    import.groups();
    import.mappings();
    for (access_key, account) in &export.service_accounts {
        import.service_account(access_key, account)?;
    }
    import.ldap()?;
    Ok(import.failures)
}

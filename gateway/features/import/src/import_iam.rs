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
//! A second run leaves alone what exists and what was removed in Cairn. It takes over that the source has disabled a key, or changed
//! the policy or the end of a service account. Whatever else the source has changed or withdrawn is reported as a difference.

mod differences;
mod ends;
mod event;
mod export;
mod ldap;
mod names;
mod omissions;
mod permissions;
mod removed;
mod target;

use std::collections::{BTreeMap, BTreeSet};

use crate::iam_name_digest;
use cairn_api::imports::{IamRecord, IamRecordKind, Omission, OmissionKind};
use cairn_host::Fatal;
use cairn_objects::Timestamp;
use cairn_policy::minio::{self as policies, Converted, DISABLED_TAG, of_user};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde_json::{Map, Value, json};

use self::differences::{KeyHolder, service_account_tag};
use self::ends::End;
pub use self::event::Event;
pub use self::export::{Export, SkippedRecord};
use self::export::{Parent, ServiceAccount, User};
use self::names::{NAME_LEN_MAX, Names, USER_LEN_MAX};
use self::omissions::Subject;
pub use self::omissions::iam_scope;
pub use self::omissions::retried_scope;
use self::permissions::lacks_restriction;
pub use self::removed::RemovedRecords;
pub use self::target::{IamTarget, MC_AGENT, mc_refusal, seal};

/// The beginning of the error for a record that exists.
const EXISTS: &str = "EntityAlreadyExists";
/// The beginning of the error for a record that does not exist.
const MISSING: &str = "NoSuchEntity";
/// Replaces a policy whose absence would allow more.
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

/// Creates records in an account, and lists what could not be created.
struct Import<'a> {
    account: &'a dyn IamTarget,
    export: &'a Export,
    names: AllNames,
    now: Timestamp,
    policies: BTreeMap<&'a str, Converted>,
    outcome: IamOutcome,
    /// The records that the source has.
    records: Vec<IamRecord>,
    /// The digests of the records that stay removed.
    removed: BTreeSet<String>,
    /// The keys that the operator is told to remove and import again.
    outdated_keys: Vec<IamRecord>,
    /// Policies that deny something and could not be created. Without them, the other policies of a user would allow
    /// more than before.
    missing: BTreeSet<&'a str>,
    /// Policies that exist in Cairn with another document. Their users get no new keys.
    outdated: BTreeSet<&'a str>,
    /// The users that lack a policy that denies something, each with such a policy.
    unrestricted: BTreeMap<&'a str, &'a str>,
}

enum KeyArrival {
    Added,
    Existed,
}

/// What an import could not do.
#[derive(Debug, Default)]
pub struct IamOutcome {
    /// The records that were not taken over completely, or that the source has withdrawn or changed.
    pub omissions: Vec<Omission>,
    /// The records that may arrive with other settings of the server.
    pub skipped: BTreeSet<SkippedRecord>,
}

impl<'a> Import<'a> {
    fn new(account: &'a dyn IamTarget, export: &'a Export) -> Self {
        let policies: BTreeMap<_, _> = export
            .policies
            .iter()
            .map(|(name, policy)| (name.as_str(), convert(name, policy)))
            .collect();
        Self {
            account,
            export,
            names: AllNames::new(export),
            now: Timestamp::from_millis(RealClock::new().wall()),
            missing: policies
                .iter()
                .filter(|(_, converted)| converted.fault.is_some())
                .map(|(name, _)| *name)
                .collect(),
            policies,
            outcome: IamOutcome::default(),
            records: Vec::new(),
            removed: BTreeSet::new(),
            outdated_keys: Vec::new(),
            outdated: BTreeSet::new(),
            unrestricted: BTreeMap::new(),
        }
    }

    /// Shows what became of a record. Returns whether it exists now.
    fn note(&mut self, subject: Subject, name: &str, outcome: Result<Value, Fatal>) -> bool {
        let kind = subject.label();
        match outcome {
            Ok(_) => self.account.report(Event::Added { kind, name }),
            Err(error) if error.has_code(EXISTS) => {
                self.account.report(Event::Kept { kind, name });
            }
            Err(error) => {
                self.fail(subject, name, &error.to_string());
                return false;
            }
        }
        true
    }

    /// Reports a record that was not taken over.
    fn left(&self, subject: Subject, name: &str, reason: &str) {
        let kind = subject.label();
        self.account.report(Event::Left { kind, name, reason });
    }

    /// Refuses a new key for a user with a policy that has another document in Cairn.
    fn check(&self, user: &str) -> Result<(), Fatal> {
        match self
            .export
            .policies_of(user)
            .intersection(&self.outdated)
            .next()
        {
            Some(policy) => Err(lacks_restriction(policy)),
            None => Ok(()),
        }
    }

    /// Returns why a user that is active in MinIO must be disabled.
    fn reason_to_disable(&self, user: &str) -> Option<String> {
        if let Some(group) = self.export.disabled_group_of(user) {
            return Some(format!(
                "it is disabled, because its group {group} is disabled in MinIO"
            ));
        }
        let policy = self.unrestricted.get(user)?;
        Some(format!(
            "it is disabled, because it lacks the Deny in the policy {policy}"
        ))
    }

    /// Creates a user with its access key, which is also its name.
    fn user(&mut self, access_key: &'a str, user: &User) -> Result<(), Fatal> {
        let name = self.names.users.of(access_key);
        if !self.admit(IamRecordKind::User, &name, "") {
            return Ok(());
        }
        let created = self
            .account
            .call("CreateUser", &json!({ "UserName": name }));
        if created.is_ok() {
            // The removed key belonged to an earlier user with this name.
            let key = IamRecord::new(IamRecordKind::AccessKey, access_key, &name);
            self.removed.remove(&iam_name_digest(&key));
        }
        if !self.note(Subject::User, &renamed(access_key, &name), created) {
            return Ok(());
        }
        // The key comes last, so that an interrupted import leaves no user who works with half of the policies.
        self.permissions(access_key, &name);
        if !self.admit(IamRecordKind::AccessKey, access_key, &name) {
            return Ok(());
        }
        if self.has_key(&name, access_key)? {
            self.compare_secret(KeyHolder::User(&name), access_key, &user.secret_key)?;
        } else {
            let key = json!({
                "UserName": name, "AccessKeyId": access_key, "SecretAccessKey": user.secret_key,
            });
            let created = self
                .check(access_key)
                .and_then(|()| self.account.call("CreateAccessKey", &key));
            if !self.note(Subject::AccessKey, access_key, created) {
                self.advise_new_key(&name);
                return Ok(());
            }
        }
        if !user.is_active() {
            self.disable_user(&name, access_key)?;
        } else if let Some(reason) = self.reason_to_disable(access_key) {
            self.disable_user(&name, access_key)?;
            self.left(Subject::User, access_key, &reason);
            // MinIO denies the member of a disabled group everything too.
            if self.export.disabled_group_of(access_key).is_none() {
                let remedy = format!(
                    "Restrict the user, run `mc admin user enable ALIAS {name}`, and accept this entry."
                );
                self.omit(OmissionKind::User, access_key, &reason, &remedy);
            }
        }
        Ok(())
    }

    fn has_key(&self, user: &str, access_key: &str) -> Result<bool, Fatal> {
        let user = json!({ "UserName": user });
        let keys = match self
            .account
            .list("ListAccessKeys", &user, "AccessKeyMetadata")
        {
            Err(error) if error.has_code(MISSING) => return Ok(false),
            keys => keys?,
        };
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

    /// Returns the parameters that name the owner of a service account and limit its permissions.
    ///
    /// # Errors
    /// Why the key cannot be taken over.
    fn limits(
        &mut self,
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

    /// Creates a service account, or replaces its policy and its end. Limits that were set in Cairn stay until the source changes
    /// its own.
    fn write_service_account(
        &self,
        access_key: &str,
        account: &ServiceAccount,
        end: Option<&str>,
        mut parameters: Map<String, Value>,
    ) -> Result<KeyArrival, Fatal> {
        let (name, tag) = (
            self.names.users.of(access_key),
            service_account_tag(account),
        );
        if self.has_tag(&name, &tag)? && self.has_key(&name, access_key)? {
            return Ok(KeyArrival::Existed);
        }
        let own = [
            ("ServiceAccountName", name.as_str()),
            ("AccessKeyId", access_key),
            ("SecretAccessKey", account.secret_key.as_str()),
            ("Expiration", end.unwrap_or("never")),
        ];
        parameters.extend(own.map(|(name, value)| (name.to_owned(), json!(value))));
        let answer = self
            .account
            .call("CreateServiceAccount", &parameters.into())?;
        self.account
            .call("TagUser", &json!({ "UserName": name, "Tags": [tag] }))?;
        Ok(match answer.get("Existed") {
            Some(_) => KeyArrival::Existed,
            None => KeyArrival::Added,
        })
    }

    /// Imports a service account, and disables it if it or its owner is disabled in the source.
    fn service_account(&mut self, access_key: &str, account: &ServiceAccount) -> Result<(), Fatal> {
        let name = self.names.users.of(access_key);
        if !self.admit(IamRecordKind::User, &name, "") {
            return Ok(());
        }
        let end = match End::read(&account.expiration, self.now) {
            End::Over(why) => return self.end(&name, access_key, &why),
            End::Unreadable(why) => return self.refuse_end(&name, access_key, &why),
            End::At(end) => Some(end.to_iso8601()),
            End::Never => None,
        };
        let created = self.limits(access_key, account).and_then(|limits| {
            self.write_service_account(access_key, account, end.as_deref(), limits)
        });
        let shown = renamed(access_key, &name);
        let kind = Subject::AccessKey.label();
        if matches!(created, Ok(KeyArrival::Existed)) {
            self.account.report(Event::Kept { kind, name: &shown });
            self.compare_secret(
                KeyHolder::ServiceAccount(&name),
                access_key,
                &account.secret_key,
            )?;
        } else if let Err(error) = created {
            self.fail(Subject::AccessKey, &shown, &error.to_string());
            if self.export.parent(account) == Parent::Unknown {
                // The server may have been started with another name for the root user.
                self.retry_later(SkippedRecord::Key(access_key.to_owned()));
            }
            if !self.has_key(&name, access_key)? {
                return Ok(());
            }
            // An outdated policy of the owner has been reported with its own command.
            if self.check(&account.parent).is_ok() {
                self.report_outdated_key(&name, access_key);
            }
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
            || self.reason_to_disable(&account.parent).is_some()
        {
            self.disable_user(&name, access_key)?;
        }
        if let Some(time) = &end {
            self.account.report(Event::Expires { access_key, time });
        }
        Ok(())
    }

    /// Leaves out an access key that may still work in the source, but whose end is unknown.
    fn refuse_end(&mut self, name: &str, access_key: &str, why: &str) -> Result<(), Fatal> {
        self.omit(OmissionKind::AccessKey, access_key, why, omissions::NEW_KEY);
        self.end(name, access_key, why)
    }

    /// Leaves out an access key that does not work any more. One that an earlier import has created is disabled.
    fn end(&self, name: &str, access_key: &str, why: &str) -> Result<(), Fatal> {
        self.left(Subject::AccessKey, access_key, why);
        if self.has_key(name, access_key)? {
            self.disable(name, access_key)?;
            self.account.report(Event::Disabled { access_key });
        }
        Ok(())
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

/// Creates the records in an account, and compares those that exist.
///
/// # Errors
/// A key that could not be looked up or disabled.
pub fn run(
    account: &dyn IamTarget,
    export: &Export,
    removed: RemovedRecords,
) -> Result<IamOutcome, Fatal> {
    let mut import = Import::new(account, export);
    import.removed = removed.to_leave(account)?;
    import.policies();
    import.groups();
    for (name, user) in &export.users {
        import.user(name, user)?;
    }
    for (access_key, account) in &export.service_accounts {
        import.service_account(access_key, account)?;
    }
    import.ldap(&|_| true)?;
    import.report_withdrawn()?;
    Ok(import.outcome)
}

/// Tries only the records that an earlier run has skipped, so that nothing returns that was deleted since.
pub fn retry(
    account: &dyn IamTarget,
    export: &Export,
    skipped: &BTreeSet<SkippedRecord>,
) -> Result<IamOutcome, Fatal> {
    let mut import = Import::new(account, export);
    for (access_key, account) in &export.service_accounts {
        if skipped.contains(&SkippedRecord::Key(access_key.clone())) {
            import.service_account(access_key, account)?;
        }
    }
    import.ldap(&|record| skipped.contains(record))?;
    Ok(import.outcome)
}

//! What `mc admin cluster iam export` has written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cairn_host::{Fatal, text};
use cairn_minio::IamRecords;
use cairn_policy::minio::canned;
use cairn_remote::ldap::Dn;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The claim that only users of LDAP have.
const LDAP_USER: &str = "ldapUser";
/// Claims that only users of LDAP and OpenID have.
const CLAIMS_OF_OTHERS: [&str; 3] = ["iss", LDAP_USER, "sub"];
/// The directory in the archive.
const FOLDER: &str = "iam-assets";

/// Returns whether a record with this status can be used. An unknown status counts as disabled.
fn is_active(status: &str) -> bool {
    matches!(status, "" | "enabled" | "on")
}

#[derive(Debug, Deserialize)]
pub(super) struct User {
    #[serde(rename = "secretKey", default)]
    pub(super) secret_key: String,
    #[serde(default)]
    status: String,
}

impl User {
    pub(super) fn is_active(&self) -> bool {
        is_active(&self.status)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Group {
    pub(super) members: Option<Vec<String>>,
    #[serde(default)]
    status: String,
}

impl Group {
    /// Returns whether its policies apply to its members.
    pub(super) fn is_active(&self) -> bool {
        is_active(&self.status)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Mapping {
    #[serde(default)]
    pub(super) policy: String,
}

/// An access key that belongs to a user. It can have a policy that limits it further.
#[derive(Debug, Deserialize)]
pub(super) struct ServiceAccount {
    pub(super) parent: String,
    #[serde(rename = "secretKey")]
    pub(super) secret_key: String,
    #[serde(rename = "sessionPolicy", default)]
    policy: Value,
    /// When it ends.
    #[serde(default)]
    pub(super) expiration: Value,
    #[serde(default)]
    status: String,
    #[serde(default)]
    claims: Option<BTreeMap<String, Value>>,
}

impl ServiceAccount {
    pub(super) fn is_active(&self) -> bool {
        is_active(&self.status)
    }

    /// Returns whether it belongs to a user of LDAP or OpenID.
    fn is_of_other(&self) -> bool {
        let claims = self.claims.iter().flat_map(BTreeMap::keys);
        let mut claims = claims.map(String::as_str);
        claims.any(|claim| CLAIMS_OF_OTHERS.contains(&claim))
    }

    /// Returns the policy that limits the access key, if there is one.
    pub(super) fn own_policy(&self) -> Option<&Value> {
        let is_blank =
            |(name, value): (&String, &Value)| name == "Version" || value.is_null() || value == "";
        let is_absent = match &self.policy {
            Value::Object(elements) => elements.iter().all(is_blank),
            other => other.is_null(),
        };
        (!is_absent).then_some(&self.policy)
    }
}

/// A record that could not be imported, by its names in MinIO.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SkippedRecord {
    /// A service account.
    Key(String),
    /// A DN and one of its policies.
    LdapPolicy(String, String),
}

/// Everything in the directory.
#[derive(Debug, Default)]
pub struct Export {
    /// The access key of the root user, if it is known.
    root: Option<String>,
    pub(super) policies: BTreeMap<String, Value>,
    pub(super) users: BTreeMap<String, User>,
    pub(super) groups: BTreeMap<String, Group>,
    pub(super) user_policies: BTreeMap<String, Mapping>,
    pub(super) group_policies: BTreeMap<String, Mapping>,
    pub(super) service_accounts: BTreeMap<String, ServiceAccount>,
    /// The policies of LDAP users by DN.
    pub(super) ldap_users: BTreeMap<String, Mapping>,
    /// The policies of LDAP groups by DN.
    pub(super) ldap_groups: BTreeMap<String, Mapping>,
    /// The service accounts of LDAP users.
    pub(super) ldap_keys: BTreeMap<String, ServiceAccount>,
}

/// Reads a file. One that does not exist is empty.
fn read<T: DeserializeOwned>(dir: &Path, name: &str) -> Result<BTreeMap<String, T>, Fatal> {
    let path = dir.join(name);
    if !path.exists() {
        return Ok(BTreeMap::new());
    }
    let text = text::read(&path)?;
    let document: Option<_> = cairn_policy::check_unique_names(text.as_bytes())
        .and_then(|()| serde_json::from_str(&text))
        .map_err(|error| Fatal::new(path.display(), error))?;
    Ok(document.unwrap_or_default())
}

/// The owner of an access key that belongs to a user.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Parent {
    User,
    /// The root user, which is not in the export.
    Root,
    /// A user of LDAP or OpenID.
    Other,
    /// One of several users that are not in the export. Only one of them can be the root user.
    Unknown,
}

impl Export {
    pub(super) fn parent(&self, account: &ServiceAccount) -> Parent {
        if self.users.contains_key(&account.parent) {
            return Parent::User;
        }
        if account.is_of_other() {
            return Parent::Other;
        }
        if let Some(root) = &self.root {
            return if *root == account.parent {
                Parent::Root
            } else {
                Parent::Unknown
            };
        }
        let mut others = self.service_accounts.values();
        let is_unclear = others.any(|other| {
            let is_unknown = !self.users.contains_key(&other.parent) && !other.is_of_other();
            is_unknown && other.parent != account.parent
        });
        if is_unclear {
            Parent::Unknown
        } else {
            Parent::Root
        }
    }

    /// Converts the records of a volume whose root user has the access key `root`.
    pub fn of_volume(mut records: IamRecords, root: &str) -> Result<Self, Fatal> {
        fn take<T: DeserializeOwned>(records: &mut IamRecords, name: &str) -> Result<T, Fatal> {
            let file = Value::Object(records.remove(name).unwrap_or_default());
            serde_json::from_value(file).map_err(|error| Fatal::new(name, error))
        }
        let mut export = Self {
            root: Some(root.to_owned()),
            policies: take(&mut records, "policies.json")?,
            users: take(&mut records, "users.json")?,
            groups: take(&mut records, "groups.json")?,
            user_policies: take(&mut records, "user_mappings.json")?,
            group_policies: take(&mut records, "group_mappings.json")?,
            service_accounts: take(&mut records, "svcaccts.json")?,
            ldap_users: take(&mut records, "stsuser_mappings.json")?,
            ..Self::default()
        };
        let mappings = [
            &export.user_policies,
            &export.group_policies,
            &export.ldap_users,
        ];
        for mapping in mappings.into_iter().flat_map(BTreeMap::values) {
            for name in names(&mapping.policy).filter(|name| canned(name).is_some()) {
                export.policies.entry(name.to_owned()).or_default();
            }
        }
        export.separate_ldap();
        Ok(export)
    }

    /// Reads an unpacked archive.
    ///
    /// # Errors
    /// A file that is missing or not valid.
    pub fn read(dir: &Path) -> Result<Self, Fatal> {
        // The archive can be unpacked into any directory.
        let inner = dir.join(FOLDER);
        let dir = if inner.is_dir() { &inner } else { dir };
        if !dir.join("users.json").exists() {
            let why =
                "it has no users.json: unpack the archive of mc and name its directory iam-assets";
            return Err(Fatal::new(dir.display(), why));
        }
        let mut export = Self {
            policies: read(dir, "policies.json")?,
            users: read(dir, "users.json")?,
            groups: read(dir, "groups.json")?,
            user_policies: read(dir, "user_mappings.json")?,
            group_policies: read(dir, "group_mappings.json")?,
            service_accounts: read(dir, "svcaccts.json")?,
            ldap_users: read(dir, "stsuser_mappings.json")?,
            ..Self::default()
        };
        export.separate_ldap();
        Ok(export)
    }

    /// Moves the records of the directory out of the lists that they share with other records.
    fn separate_ldap(&mut self) {
        let is_dn = |name: &str| Dn::parse(name).is_some();
        // The sessions of OpenID users have mappings too.
        self.ldap_users.retain(|name, _| is_dn(name));
        let of_users =
            |name: &String, _: &mut Mapping| is_dn(name) && !self.users.contains_key(name);
        self.ldap_users
            .extend(self.user_policies.extract_if(.., of_users));
        let of_groups =
            |name: &String, _: &mut Mapping| is_dn(name) && !self.groups.contains_key(name);
        self.ldap_groups
            .extend(self.group_policies.extract_if(.., of_groups));
        let has_claim = |_: &String, account: &mut ServiceAccount| {
            let claims = account.claims.as_ref();
            claims.is_some_and(|claims| claims.contains_key(LDAP_USER))
        };
        self.ldap_keys
            .extend(self.service_accounts.extract_if(.., has_claim));
    }
}

impl Export {
    /// Returns the active groups that a user belongs to.
    pub(super) fn groups_of<'a>(&'a self, user: &'a str) -> impl Iterator<Item = &'a str> {
        let is_member = move |group: &Group| {
            let mut members = group.members.iter().flatten();
            group.is_active() && members.any(|member| member == user)
        };
        let groups = self.groups.iter();
        groups.filter_map(move |(name, group)| is_member(group).then_some(name.as_str()))
    }

    /// Returns a disabled group of a user. MinIO denies such a user everything, whatever other policies the user has.
    pub(super) fn disabled_group_of(&self, user: &str) -> Option<&str> {
        let mut disabled = self.groups.iter().filter(|(_, group)| !group.is_active());
        let found =
            disabled.find(|(_, group)| group.members.iter().flatten().any(|member| member == user));
        found.map(|(name, _)| name.as_str())
    }

    pub(super) fn is_of_volume(&self) -> bool {
        self.root.is_some()
    }

    /// Returns whether any user or group has a policy.
    pub(super) fn attaches(&self, policy: &str) -> bool {
        let all = [
            &self.user_policies,
            &self.group_policies,
            &self.ldap_users,
            &self.ldap_groups,
        ];
        let mut mappings = all.into_iter().flat_map(BTreeMap::values);
        mappings.any(|mapping| names(&mapping.policy).any(|name| name == policy))
    }

    /// Returns the policies of a user and of its groups.
    pub(super) fn policies_of(&self, user: &str) -> BTreeSet<&str> {
        let own = self.user_policies.get(user);
        let groups = self.groups_of(user);
        let of_groups = groups.filter_map(|group| self.group_policies.get(group));
        let mappings = own.into_iter().chain(of_groups);
        mappings
            .flat_map(|mapping| names(&mapping.policy))
            .collect()
    }
}

/// Returns the names in a list that is separated by commas.
pub(super) fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_access_key_belongs_to_a_user_or_to_the_root_user() {
        let mut export = Export::default();
        let user = r#"{"secretKey":"anna-secret"}"#;
        export
            .users
            .insert("anna".to_owned(), serde_json::from_str(user).unwrap());
        for (parent, claims, expected) in [
            ("anna", "null", Parent::User),
            ("minioadmin", r#"{"accessKey":"KEY"}"#, Parent::Root),
            (
                "uid=anna,dc=min",
                r#"{"ldapUser":"uid=anna,dc=min"}"#,
                Parent::Other,
            ),
        ] {
            let account = format!(r#"{{"parent":"{parent}","secretKey":"s","claims":{claims}}}"#);
            let account: ServiceAccount = serde_json::from_str(&account).unwrap();
            assert_eq!(export.parent(&account), expected, "{parent}");
        }
        // There is only one root user.
        let account = |parent: &str| {
            let account = format!(r#"{{"parent":"{parent}","secretKey":"s"}}"#);
            serde_json::from_str::<ServiceAccount>(&account).unwrap()
        };
        let others = &mut export.service_accounts;
        others.insert("KEY".to_owned(), account("minioadmin"));
        assert_eq!(export.parent(&account("minioadmin")), Parent::Root);
        assert_eq!(export.parent(&account("gone")), Parent::Unknown);
    }

    #[test]
    fn the_files_of_an_export_can_be_read() {
        let users = r#"{"anna":{"secretKey":"anna-secret","status":"enabled"}}"#;
        let users: BTreeMap<String, User> = serde_json::from_str(users).unwrap();
        assert_eq!(users["anna"].secret_key, "anna-secret");
        let groups = r#"{"team":{"version":1,"status":"enabled","members":["anna"],"updatedAt":"2026-01-01T00:00:00Z"}}"#;
        let groups: BTreeMap<String, Group> = serde_json::from_str(groups).unwrap();
        assert_eq!(
            groups["team"].members.as_deref(),
            Some(&["anna".to_owned()][..])
        );
        let mappings = r#"{"anna":{"version":1,"policy":"readwrite, team"}}"#;
        let mappings: BTreeMap<String, Mapping> = serde_json::from_str(mappings).unwrap();
        let listed: Vec<&str> = names(&mappings["anna"].policy).collect();
        assert_eq!(listed, ["readwrite", "team"]);
        let accounts = r#"{"KEY":{"parent":"anna","accessKey":"KEY","secretKey":"s","groups":null,"claims":{},
            "sessionPolicy":null,"status":"on"}}"#;
        let accounts: BTreeMap<String, ServiceAccount> = serde_json::from_str(accounts).unwrap();
        assert_eq!(accounts["KEY"].own_policy(), None);
    }
}

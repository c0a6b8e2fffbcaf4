//! What the owner of an access key and the sessions of a role may do.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::{Code, S3Error, SecretKey, Timestamp};
use cairn_policy::{Fault, Place, Policy};
use cairn_wire::metadata as wire;

use super::directory::{Directory, Kept as _};
use super::documents::{
    GroupDocument, ManagedPolicy, PolicySet, ROOT_ID, Record as _, RoleDocument, Tag, UserDocument,
};
use super::expiries::Expiries;
use crate::caller::{Identity, Limited, LimitedKind, account_of_user};
use crate::users::User;
use crate::{Identities, tuning};

/// Stands for a policy that cannot be read, because it may deny what the others allow. A newer release may have stored
/// it.
pub(crate) const DENY_ALL: &str =
    r#"{"Statement":{"Sid":"aPolicyCannotBeRead","Effect":"Deny","Action":"*","Resource":"*"}}"#;
/// The same for the root user, which can still manage the account.
const DENY_ALL_TO_ROOT: &str = r#"{"Statement":{"Sid":"aPolicyCannotBeRead","Effect":"Deny","NotAction":"iam:*","Resource":"*"}}"#;
/// The same for a trust policy.
const TRUST_NOBODY: &str =
    r#"{"Statement":{"Sid":"aPolicyCannotBeRead","Effect":"Deny","Principal":"*","Action":"*"}}"#;

/// A role, prepared for requests.
#[derive(Clone, Debug)]
pub struct Role {
    /// The ARN.
    pub arn: String,
    /// The stored record.
    pub document: Arc<RoleDocument>,
    /// The trust policy, which names the callers that may assume the role.
    pub trust: Arc<Policy>,
    /// What the policies of the role allow its sessions.
    pub policies: Vec<Arc<Policy>>,
}

/// Creates the error for a stored record that cannot be read. It gives no access, because it may
/// deny something.
pub(super) fn unreadable(what: &str, error: &dyn std::fmt::Display) -> S3Error {
    tracing::error!(what, %error, "a record of an account cannot be read");
    S3Error::new(Code::InternalError)
}

/// Parses a stored policy. `instead` replaces one that cannot be read.
pub(super) fn parse(text: &str, place: Place<'_>, instead: &str) -> Result<Arc<Policy>, S3Error> {
    parse_or(text, place, instead).map(Arc::new)
}

fn parse_or(text: &str, place: Place<'_>, instead: &str) -> Result<Policy, S3Error> {
    Policy::parse(text, place).or_else(|fault: Fault| {
        let refused = unreadable("policy", &fault);
        Policy::parse(instead, place).map_err(|_| refused)
    })
}

/// Returns whether an access key belongs to the root user of its account.
fn is_root(row: &wire::User) -> bool {
    row.user.is_empty() || row.user == ROOT_ID
}

impl Directory {
    /// Returns the prepared policies of a record. `instead` replaces those that cannot be read.
    fn prepared(&self, policies: &PolicySet, instead: &str) -> Result<Vec<Arc<Policy>>, S3Error> {
        let parse = |name: &str, text: &str| {
            parse_or(text, Place::Identity, instead).map(|policy| Arc::new(policy.named(name)))
        };
        let attached = self.attached(policies);
        let inline = policies.named().map(|(name, text)| parse(name, text));
        inline
            .chain(attached.iter().map(|one| parse(one.name(), one.document())))
            .collect()
    }

    /// Returns the identity of a user, or `None` if there is no such user or its owner cannot sign in.
    pub(super) fn identity(&self, id: &str) -> Result<Option<Limited>, S3Error> {
        match UserDocument::all(self).get(id) {
            Some(user) if user.is_service_account() => self.owned_identity(user),
            Some(user) => self.own_identity(user).map(Some),
            None => Ok(None),
        }
    }

    /// Returns the identity that the record of a user and its groups give it.
    pub(super) fn own_identity(&self, user: &UserDocument) -> Result<Limited, S3Error> {
        let instead = if user.id == ROOT_ID {
            DENY_ALL_TO_ROOT
        } else {
            DENY_ALL
        };
        let mut policies = self.prepared(&user.policies, instead)?;
        for group in self.groups_of(user) {
            policies.extend(self.prepared(&group.policies, instead)?);
        }
        let pair = |tag: &Tag| (tag.key.clone(), tag.value.clone());
        Ok(Limited {
            arn: self.arn(user),
            kind: LimitedKind::User,
            id: user.id.clone(),
            name: Some(user.name.clone()),
            tags: user.tags.iter().map(pair).collect(),
            policies,
            expiries: Expiries::of(user),
            ..Limited::default()
        })
    }

    /// Returns the records that the identity of a user depends on and that the directory lacks.
    fn lacking(&self, id: &str) -> Vec<wire::AccountRecord> {
        let mut lacking = self.lacking_for_user(id);
        let user = UserDocument::all(self).get(id);
        if let Some(owner) = user.and_then(|user| user.owner_id()) {
            let mut of_owner = self.lacking_for_user(owner);
            of_owner.retain(|record| !lacking.contains(record));
            lacking.extend(of_owner);
        }
        lacking
    }

    fn lacking_for_user(&self, id: &str) -> Vec<wire::AccountRecord> {
        let record = |kind: u32, name: &str| wire::AccountRecord {
            kind,
            name: name.to_owned(),
            document: bytes::Bytes::new(),
        };
        let Some(user) = UserDocument::all(self).get(id) else {
            return vec![record(UserDocument::KIND, id)];
        };
        let (groups, own) = (GroupDocument::all(self), ManagedPolicy::all(self));
        let loaded = self.groups_of(user);
        let sets = loaded
            .iter()
            .map(|group| &group.policies)
            .chain([&user.policies]);
        let is_own = |reference: &&String| {
            !reference.starts_with("arn:") && !own.contains_key(reference.as_str())
        };
        let mut policies: Vec<&String> =
            sets.flat_map(|set| &set.attached).filter(is_own).collect();
        policies.sort_unstable();
        policies.dedup();
        let policies = policies
            .into_iter()
            .map(|id| record(ManagedPolicy::KIND, id));
        let groups = user
            .groups
            .iter()
            .filter(|id| !groups.contains_key(id.as_str()));
        groups
            .map(|id| record(GroupDocument::KIND, id))
            .chain(policies)
            .collect()
    }

    /// Returns a prepared role, or `None` if there is no such role.
    fn role(&self, name: &str) -> Result<Option<Role>, S3Error> {
        let Ok(document) = self.find::<RoleDocument>(name) else {
            return Ok(None);
        };
        Ok(Some(Role {
            arn: self.arn(document.as_ref()),
            trust: parse(&document.trust, Place::Trust, TRUST_NOBODY)?,
            policies: self.prepared(&document.policies, DENY_ALL)?,
            document: Arc::clone(document),
        }))
    }
}

impl Identities {
    /// Returns the identity of the owner of an access key.
    ///
    /// # Errors
    /// `InvalidAccessKeyId` for the access key of a user that does not exist, and `ServiceUnavailable`.
    pub(crate) async fn identity_of(&self, row: &wire::User) -> Result<Identity, S3Error> {
        if is_root(row) {
            return Ok(Identity::Root);
        }
        let found = self.limited(row, &row.user).await?;
        found
            .map(Identity::Limited)
            .ok_or_else(|| S3Error::new(Code::InvalidAccessKeyId))
    }

    /// Returns a user with the permissions that it has now, and without an access key. `user` is its unique ID, or
    /// empty for the root user of the account. `None` if there is no such user any more.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn present_user(&self, account: &str, user: &str) -> Result<Option<User>, S3Error> {
        let query = wire::ListUsers { sealed: true };
        let mut roots = self.metadata.users(query).await?.users.into_iter();
        let Some(root) = roots.find(|row| row.id == account) else {
            return Ok(None);
        };
        let row = wire::User {
            user: user.to_owned(),
            ..root
        };
        let identity = match self.identity_of(&row).await {
            Err(error) if error.code() == Code::InvalidAccessKeyId => return Ok(None),
            identity => identity?,
        };
        Ok(Some(User {
            policies: self.root_policies(&row).await?,
            identity,
            access_key: String::new(),
            secret: SecretKey::new(""),
            trimmed_secret: None,
            replica_of: None,
            ..User::from(row)
        }))
    }

    /// Returns the policies that an administrator gave to the root user of an account.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn root_policies(
        &self,
        row: &wire::User,
    ) -> Result<Vec<Arc<Policy>>, S3Error> {
        if !is_root(row) || row.revision.is_empty() {
            return Ok(Vec::new());
        }
        let found = self.limited(row, ROOT_ID).await?;
        Ok(found.map_or_else(Vec::new, |root| root.policies.clone()))
    }

    /// Returns when an access key expires.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn expiry_of(
        &self,
        row: &wire::User,
        identity: &Identity,
    ) -> Result<Option<Timestamp>, S3Error> {
        let holder = match identity {
            Identity::Limited(limited) => Some(Arc::clone(limited)),
            Identity::Root if !row.revision.is_empty() => self.limited(row, ROOT_ID).await?,
            Identity::Root | Identity::Anonymous => None,
        };
        Ok(holder.and_then(|holder| holder.expiries.get(&row.access_key)))
    }

    /// Returns what a user of the account may do, or `None` if there is no such user.
    async fn limited(&self, row: &wire::User, user: &str) -> Result<Option<Arc<Limited>>, S3Error> {
        let name = format!("{}/{user}", row.id);
        if let Some(known) = self.records.identity(&name, &row.revision) {
            return Ok(known);
        }
        for _ in 0..tuning::ACCOUNT_TRIES {
            let mut directory = Directory::of(account_of_user(row));
            let read = Box::pin(self.read_lacking(row, user, &mut directory)).await?;
            let Some(mut revision) = read else {
                continue;
            };
            let record = UserDocument::all(&directory).get(user);
            // Only a search of all users finds the owner of a service account that names it by its path. A person depends on
            // providers and on the names of policies.
            let needs_all = |one: &Arc<UserDocument>| {
                one.is_service_account() && (one.owner_id().is_none() || one.person.is_some())
            };
            if record.is_some_and(needs_all) {
                let Some(known) = self.account(&row.id).await? else {
                    return Ok(None);
                };
                (revision, directory) = (known.revision.clone(), known.directory.clone());
            }
            let found = match UserDocument::all(&directory).get(user) {
                Some(key) if key.person.is_some() => self.personal_identity(&directory, key)?,
                _ => directory.identity(user)?,
            };
            let found = found.map(Arc::new);
            self.records.put_identity(name, revision, &found);
            return Ok(found);
        }
        Err(S3Error::new(Code::ServiceUnavailable))
    }

    /// Reads what the identity of a user depends on. Returns the revision of the account, or `None` if the
    /// account has changed in the meantime.
    async fn read_lacking(
        &self,
        row: &wire::User,
        user: &str,
        directory: &mut Directory,
    ) -> Result<Option<bytes::Bytes>, S3Error> {
        let mut revision: Option<bytes::Bytes> = None;
        let mut asked = Vec::new();
        loop {
            let mut records = directory.lacking(user);
            // A group or a policy stays missing if another site has deleted it.
            records.retain(|record| !asked.contains(record));
            records.truncate(limits::RECORDS_PER_ANSWER as usize);
            if records.is_empty() {
                return Ok(revision);
            }
            asked.extend_from_slice(&records);
            let query = wire::GetAccount {
                account: row.id.clone(),
                records,
                ..wire::GetAccount::default()
            };
            let answer = self.metadata.account(query).await?;
            if revision
                .as_ref()
                .is_some_and(|known| *known != answer.revision)
            {
                return Ok(None);
            }
            for record in &answer.records {
                let loaded = directory.load(record);
                loaded.map_err(|error| unreadable(&record.name, &error))?;
            }
            revision = Some(answer.revision);
        }
    }

    /// Returns a role of an account, or `None` if there is no such account or role.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn role(&self, account: &str, name: &str) -> Result<Option<Role>, S3Error> {
        match self.account(account).await? {
            Some(known) => known.directory.role(name),
            None => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_needs_its_groups_and_their_policies() {
        let mut all = Directory::of(cairn_policy::Account::new(7).unwrap());
        let allow = r#"{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}}"#;
        let user = UserDocument {
            id: "AIDA1".into(),
            name: "anna".into(),
            path: "/x/".into(),
            ..UserDocument::default()
        };
        all.create_user(&user, &[]).unwrap();
        let group = GroupDocument {
            id: "AGPA1".into(),
            name: "all".into(),
            path: "/".into(),
            ..GroupDocument::default()
        };
        all.create_group(&group).unwrap();
        all.add_to_group("anna", "ALL").unwrap();
        let policy = ManagedPolicy {
            id: "ANPA1".into(),
            name: "read".into(),
            path: "/".into(),
            ..ManagedPolicy::default()
        };
        all.create_policy(&policy, allow, &[]).unwrap();
        let arn = "arn:aws:iam::000000000007:policy/read";
        all.attach::<GroupDocument>("all", arn).unwrap();
        all.put_inline::<UserDocument>("anna", "own", allow)
            .unwrap();
        let stored = all.changes_since(&Directory::default()).unwrap();

        let mut part = Directory::of(all.account);
        let mut steps = Vec::new();
        loop {
            let lacking = part.lacking("AIDA1");
            if lacking.is_empty() {
                break;
            }
            for wanted in lacking {
                let is_it = |one: &&wire::AccountRecord| one.name == wanted.name;
                part.load(stored.iter().find(is_it).unwrap()).unwrap();
                steps.push(wanted.name);
            }
        }
        assert_eq!(steps, ["AIDA1", "AGPA1", "ANPA1"]);
        let limited = part.identity("AIDA1").unwrap().unwrap();
        assert_eq!(limited.arn, "arn:aws:iam::000000000007:user/x/anna");
        assert_eq!(limited.policies.len(), 2);
        assert!(part.identity("AIDA2").unwrap().is_none());
    }

    #[test]
    fn policies_that_cannot_be_read_are_replaced() {
        let newer = r#"{"Statement":{"Effect":"Allow","Action":"new:Action"}}"#;
        let role = RoleDocument {
            id: "AROA1".into(),
            name: "backup".into(),
            trust: newer.into(),
            policies: PolicySet {
                inline: [("p".to_owned(), newer.to_owned())].into(),
                ..PolicySet::default()
            },
            ..RoleDocument::default()
        };
        let mut all = Directory::default();
        all.add(role).unwrap();
        let role = all.role("backup").unwrap().unwrap();
        assert!(format!("{:?}", role.trust).contains("aPolicyCannotBeRead"));
        assert!(format!("{:?}", role.policies).contains("aPolicyCannotBeRead"));
    }
}

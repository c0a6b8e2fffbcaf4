//! Service accounts: access keys that act for an owner, optionally within a policy of their own.
//!
//! A service account is a user record, so that policies can name it and sites can merge it. Its permissions are those that its
//! owner has at the time of the request.
//!
//! | form | the owner is in | the record also has |
//! |---|---|---|
//! | since feature level 23 | `parent.id`, after a prefix that makes older releases refuse the key | its own policy |
//! | copy, from `mc admin` | `parent.id` | the owner's groups and policies, and its own policy as denials |
//! | copy, from `import-iam` or of root | the path | the same |
//!
//! A copy must also pass the decision that older releases made, so that an upgrade grants nothing.

use std::sync::Arc;

use cairn_objects::{S3Error, SecretKey, Timestamp};
use cairn_policy::{
    CopiedUser, Delegation, Place, Policy, PrincipalNames, ServiceAccount, minio, normalise_policy,
};
use cairn_sites::denials::only_denials;

use super::directory::{Directory, Kept as _};
use super::documents::{ParentUser, PolicySet, ROOT_ID, Tag, UserDocument};
use super::error::{IamCode, IamError};
use super::expiries::Expiries;
use super::identity::{DENY_ALL, parse};
use super::names::Stamp;
use super::users::Who;
use crate::caller::Limited;

/// Precedes the ID of the owner. Older releases find no such user, and refuse the access key.
pub(super) const OWNER: &str = "owner:";
/// The inline policy with the own policy of a service account.
const OWN_POLICY: &str = "limit:policy";
/// Stands for no own policy. The inline policy is never removed, because at another site a removal would win over a
/// narrower policy.
const NO_LIMIT: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;
/// An inline policy and its name. When a copy gets the present form, another site can merge the new parent before the own
/// policy. It applies this denial meanwhile, so that the service account does not get all permissions of its owner.
const OLDER_RELEASES: (&str, &str) = (
    "limit:older-releases",
    r#"{"Statement":{"Sid":"NeedsANewerRelease","Effect":"Deny","Action":"*","Resource":"*"}}"#,
);
/// The most that a service account of a root user may do. It can neither use IAM nor operate the cluster.
const OF_ROOT: &str =
    r#"{"Statement":{"Effect":"Allow","Action":["s3:*","cairn:*","sts:*"],"Resource":"*"}}"#;

/// A service account that is to be created.
#[derive(Clone, Debug)]
pub struct NewServiceAccount {
    /// The unique ID of the owner, or [`ROOT_ID`].
    pub owner_id: String,
    /// The name of the owner in the path. It is empty for the root user.
    pub owner_name: String,
    /// The policy that limits the permissions of the owner.
    pub policy: Option<String>,
    /// When the access key expires. Without a time, it expires with the key that creates it.
    pub expires: Option<Timestamp>,
    /// The tags.
    pub tags: Vec<Tag>,
    /// The access key, which is also the name.
    pub access_key: String,
    /// The secret key.
    pub secret_key: SecretKey,
}

impl UserDocument {
    /// Returns whether this is a service account of any form.
    #[must_use]
    pub fn is_service_account(&self) -> bool {
        self.parent.is_some() || minio::parent_of(&self.path).is_some()
    }

    /// Returns whether this is a service account with a copy of its owner's groups and policies.
    #[must_use]
    pub fn is_copy(&self) -> bool {
        let parent = self.parent.as_ref();
        self.is_service_account() && !parent.is_some_and(|parent| parent.id.starts_with(OWNER))
    }

    /// Returns the unique ID of the owner of a service account, unless only its path names a user.
    #[must_use]
    pub fn owner_id(&self) -> Option<&str> {
        match &self.parent {
            Some(parent) => Some(parent.id.strip_prefix(OWNER).unwrap_or(&parent.id)),
            None => (minio::parent_of(&self.path) == Some("")).then_some(ROOT_ID),
        }
    }

    /// Returns the policy that limits a service account. A copy has its own policy among the others.
    #[must_use]
    pub fn own_policy(&self) -> Option<&str> {
        let policy = self.policies.inline.get(OWN_POLICY).map(String::as_str);
        policy.filter(|policy| *policy != NO_LIMIT)
    }

    /// Returns whether the user has only inactive access keys, or its last key was deleted while inactive. Its service
    /// accounts stop then.
    #[must_use]
    pub fn is_disabled(&self) -> bool {
        let has_had_keys = !self.keys.is_empty() || !self.deactivated_keys.is_empty();
        self.id != ROOT_ID && has_had_keys && self.keys.iter().all(|key| key.is_inactive)
    }

    /// Returns the IDs of the groups and managed policies, and the names of the inline policies.
    fn permissions(&self) -> impl Iterator<Item = &String> {
        self.groups
            .iter()
            .chain(&self.policies.attached)
            .chain(self.policies.inline.keys())
    }

    /// Keeps only the groups and policies whose IDs or names pass a test.
    fn retain_permissions(&mut self, keeps: impl Fn(&String) -> bool) {
        self.groups.retain(&keeps);
        self.policies.attached.retain(&keeps);
        self.policies.inline.retain(|name, _| keeps(name));
    }

    /// Returns the groups and policies that were copied when the service account was created.
    fn copied(&self) -> &[String] {
        self.parent.as_ref().map_or(&[], |parent| &parent.copied)
    }

    /// Gives a service account the present form.
    fn act_for(&mut self, owner_id: &str, policy: Option<&str>) {
        self.parent = Some(ParentUser {
            id: format!("{OWNER}{owner_id}"),
            copied: Vec::new(),
        });
        for (name, document) in [OLDER_RELEASES, (OWN_POLICY, policy.unwrap_or(NO_LIMIT))] {
            let inline = &mut self.policies.inline;
            inline.insert(name.to_owned(), document.to_owned());
        }
    }
}

impl Directory {
    /// Returns the user for which a service account acts, if it still exists.
    #[must_use]
    pub fn owner_of(&self, account: &UserDocument) -> Option<Arc<UserDocument>> {
        let users = UserDocument::all(self);
        let owner = match account.owner_id() {
            Some(ROOT_ID) => {
                let unstored = || UserDocument {
                    id: ROOT_ID.to_owned(),
                    ..UserDocument::default()
                };
                let stored = users.get(ROOT_ID).cloned();
                return Some(stored.unwrap_or_else(|| Arc::new(unstored())));
            }
            Some(id) => users.get(id)?,
            None => {
                let name = minio::parent_of(&account.path)?;
                // A younger user with this name is another one.
                let is_owner = |user: &&Arc<UserDocument>| {
                    user.name == name && user.created_ms <= account.created_ms
                };
                users.values().find(is_owner)?
            }
        };
        (!owner.is_service_account()).then(|| Arc::clone(owner))
    }

    /// Returns the service accounts of the user with this unique ID.
    #[must_use]
    pub fn service_accounts_of(&self, owner_id: &str) -> Vec<Arc<UserDocument>> {
        let owner = UserDocument::all(self).get(owner_id);
        let is_owned = |account: &&Arc<UserDocument>| match (account.owner_id(), owner) {
            (Some(id), _) => id == owner_id,
            (None, Some(owner)) => {
                minio::parent_of(&account.path) == Some(owner.name.as_str())
                    && owner.created_ms <= account.created_ms
            }
            (None, None) => false,
        };
        let users = UserDocument::all(self).values();
        users.filter(is_owned).cloned().collect()
    }

    /// Creates a service account with its access key.
    ///
    /// # Errors
    /// `AccessDenied` if the caller may not create such a key, `ValidationError`, `MalformedPolicyDocument`,
    /// `EntityAlreadyExists`, `LimitExceeded`.
    pub fn create_service_account(
        &mut self,
        new: &NewServiceAccount,
        stamp: &Stamp,
    ) -> Result<&mut UserDocument, IamError> {
        self.create_service_account_as(&new.access_key, new, stamp)
    }

    /// The same with another name, for an access key that is no valid name.
    ///
    /// # Errors
    /// Those of [`Directory::create_service_account`].
    pub fn create_service_account_as(
        &mut self,
        name: &str,
        new: &NewServiceAccount,
        stamp: &Stamp,
    ) -> Result<&mut UserDocument, IamError> {
        let policy = new.policy.as_deref().map(checked_policy).transpose()?;
        let owner = Some(new.owner_name.as_str()).filter(|name| !name.is_empty());
        let mut user = UserDocument {
            id: stamp.id("AIDA"),
            name: name.to_owned(),
            path: minio::keys_path(owner),
            created_ms: stamp.now_ms,
            ..UserDocument::default()
        };
        user.act_for(&new.owner_id, policy.as_deref());
        self.create_user(&user, &new.tags)?;
        let who = Who::Named(user.name);
        let secret_key = String::from_utf8_lossy(new.secret_key.as_bytes());
        self.import_key(&who, &new.access_key, &secret_key, stamp)?;
        if new.expires.is_some() {
            self.set_key_expiry(&who, &new.access_key, new.expires)?;
        }
        self.edit_user(&who)
    }

    /// Replaces the policy that limits a service account. A copy gets the present form.
    ///
    /// # Errors
    /// `AccessDenied` if the caller could not have created the key, `NoSuchEntity`, `MalformedPolicyDocument`.
    pub fn set_own_policy(&mut self, name: &str, policy: Option<&str>) -> Result<(), IamError> {
        let policy = policy.map(checked_policy).transpose()?;
        let account = Arc::clone(self.find::<UserDocument>(name)?);
        self.check_creator(&account)?;
        self.creator.check_expiry(account.expiry_of(name))?;
        let owner = self.owner_of(&account);
        let owner_id = owner.as_ref().map(|owner| owner.id.as_str());
        let owner_id = owner_id.or(account.owner_id()).ok_or_else(|| {
            let message = format!("The user of the service account {name} no longer exists.");
            IamError::new(IamCode::NoSuchEntity, message)
        })?;
        let is_copied = |permission: &String| {
            let mut of_owner = owner.iter().flat_map(|owner| owner.permissions());
            account.copied().contains(permission) || of_owner.any(|own| own == permission)
        };
        let changed = self.edit::<UserDocument>(name)?;
        if account.is_copy() {
            changed.retain_permissions(|one| PolicySet::is_reserved(one) || !is_copied(one));
        }
        changed.policies.inline.remove(minio::OWN_POLICY);
        changed.act_for(owner_id, policy.as_deref());
        Ok(())
    }

    /// Stores the ID of a user in the service accounts that know only its name, before that changes.
    pub(super) fn bind_service_accounts(&mut self, owner_id: &str) {
        for account in self.service_accounts_of(owner_id) {
            if account.parent.is_none()
                && let Some(stored) = UserDocument::all_mut(self).get_mut(&account.id)
            {
                Arc::make_mut(stored).parent = Some(ParentUser {
                    id: owner_id.to_owned(),
                    copied: Vec::new(),
                });
            }
        }
    }

    /// Returns the identity of a service account, or `None` unless its owner is a user that can sign in.
    pub(super) fn owned_identity(
        &self,
        account: &UserDocument,
    ) -> Result<Option<Limited>, S3Error> {
        let Some(owner) = self.owner_of(account).filter(|owner| !owner.is_disabled()) else {
            return Ok(None);
        };
        let mut identity = self.own_identity(&owner)?;
        if owner.id == ROOT_ID {
            let most = parse(OF_ROOT, Place::Identity, DENY_ALL)?;
            identity.arn = format!("arn:aws:iam::{}:root", self.account);
            identity.id = self.account.to_string();
            identity.name = None;
            identity.policies.push(Arc::clone(&most));
            identity = identity.limited_to(vec![most]);
            if !account.is_copy() && account.own_policy().is_none() {
                let all_of_s3 = parse(&minio::all().to_string(), Place::Identity, DENY_ALL)?;
                identity = identity.limited_to(vec![all_of_s3]);
            }
        } else if !account.is_copy() {
            identity.owner_keys = owner.keys.iter().map(|key| key.id.clone()).collect();
        }
        self.service_account(account, identity).map(Some)
    }

    /// Turns the identity of an owner into that of its service account.
    ///
    /// # Errors
    /// `InternalError`.
    pub(crate) fn service_account(
        &self,
        account: &UserDocument,
        mut owner: Limited,
    ) -> Result<Limited, S3Error> {
        if let Some(policy) = account.own_policy() {
            owner = owner.limited_to(vec![parse(policy, Place::Identity, DENY_ALL)?]);
        }
        let copy = if account.is_copy() {
            Some(self.copied_user(account)?)
        } else {
            // Policies that an administrator gives to the record itself can only take permissions away.
            for denials in self.denials_of(account) {
                let denials = parse(&denials, Place::Identity, DENY_ALL)?;
                owner.policies.push(denials);
            }
            None
        };
        let own = PrincipalNames {
            arn: self.arn(account),
            id: account.id.clone(),
            name: Some(account.name.clone()),
        };
        let names = ServiceAccount {
            own: own.clone(),
            owner: PrincipalNames {
                arn: owner.arn.clone(),
                id: owner.id.clone(),
                name: owner.name.clone(),
            },
            copy,
        };
        let delegation = Delegation {
            service_account: Some(Arc::new(names)),
            ..owner.delegation.as_deref().cloned().unwrap_or_default()
        };
        Ok(Limited {
            arn: own.arn,
            id: own.id,
            name: own.name,
            delegation: Some(Arc::new(delegation)),
            expiries: Expiries::of(account),
            ..owner
        })
    }

    /// Returns a copy as older releases decided it: an ordinary user without the copies of what its owner has lost.
    fn copied_user(&self, account: &UserDocument) -> Result<CopiedUser, S3Error> {
        let owner = self.owner_of(account).unwrap_or_default();
        let mut user = account.clone();
        user.retain_permissions(|one| {
            !account.copied().contains(one) || owner.permissions().any(|kept| kept == one)
        });
        let Limited { policies, tags, .. } = self.own_identity(&user)?;
        Ok(CopiedUser { policies, tags })
    }

    /// Returns the Deny statements in the policies of a user and its groups.
    fn denials_of(&self, user: &UserDocument) -> Vec<String> {
        let groups = self.groups_of(user);
        let sets = groups.iter().map(|group| &group.policies);
        let mut denials = Vec::new();
        for policies in sets.chain([&user.policies]) {
            let attached = self.attached(policies);
            let inline = policies.named().map(|(_, text)| text.as_str());
            let all = inline.chain(attached.iter().map(|policy| policy.document()));
            denials.extend(all.filter_map(only_denials));
        }
        denials
    }
}

/// Checks a policy, and returns the form in which it is stored.
fn checked_policy(policy: &str) -> Result<String, IamError> {
    let policy = normalise_policy(policy);
    Policy::parse_new(&policy, Place::Identity)?;
    Ok(policy)
}

#[cfg(test)]
mod tests;

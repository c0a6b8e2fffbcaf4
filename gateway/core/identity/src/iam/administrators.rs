//! Keeps the permissions of IAM from leading to operator actions.
//!
//! A user with `iam:*` can give itself every permission of its account, and has many ways to do so: write a policy, join
//! a group, create a key for another user, edit a trust policy. No operation is examined for that. Instead, the records
//! on which the permissions or the credentials of an administrator depend are *protected*, and each change of the root
//! account is compared with them:
//!
//! ```text
//!   policy that allows an operator action
//!     └─ its holders, and the users of such a group       the administrators
//!          ├─ all of their groups and policies            a Deny can limit an administrator
//!          ├─ their service accounts and personal keys
//!          └─ the providers that such a role trusts
//!   the same for the records that a promotion has marked
//!   the root user, and providers that map claims          always, because they get any later policy
//! ```
//!
//! Changing a record that is protected before or after the change needs [`ControlAdministrators`]. The users and roles in
//! a trust policy need no protection, because they can assume such a role only with an operator action of their own.
//!
//! [`ControlAdministrators`]: OperatorAction::ControlAdministrators

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_policy::{OperatorAction, Place, Policy, minio};
use cairn_wire::metadata::AccountRecord;

use super::builtin;
use super::directory::{Directory, Kept, KeyChange};
use super::dn_mappings::DnMapping;
use super::documents::{
    Grant, GroupDocument, Holder, ManagedPolicy, ProviderDocument, ROOT_ID, Record, RoleDocument,
    UserDocument,
};
use super::promotions::{Grants, Promoted};
use crate::users::ROOT;
use crate::{Identities, Origin, User};

/// Returns whether a stored policy may allow an operator action. A policy that cannot be read may do so in a newer release.
pub(super) fn grants(document: &str) -> bool {
    OperatorAction::may_be_in(document)
        && Policy::parse(document, Place::Identity)
            .map_or(true, |policy| policy.first_operator_action().is_some())
}

/// Returns whether a stored policy may deny an operator action.
fn limits(document: &str) -> bool {
    Policy::parse(document, Place::Identity).map_or(true, |policy| {
        let mut all = OperatorAction::ALL.iter();
        all.any(|action| policy.can_deny(action.name()))
    })
}

/// Returns the managed policies that allow an operator action, as other records refer to them.
fn granting_policies(directory: &Directory) -> BTreeSet<String> {
    let built_in = builtin::ALL.iter().filter(|policy| grants(policy.document));
    let own = ManagedPolicy::all(directory).values();
    let own = own.filter(|policy| policy.versions.iter().any(|one| grants(&one.document)));
    let own = own.map(|policy| policy.id.clone());
    built_in.map(builtin::BuiltIn::arn).chain(own).collect()
}

/// Returns the grants of the root account.
pub(super) fn grants_in(directory: &Directory) -> Grants {
    Grants::of(directory, &granting_policies(directory))
}

/// The protected records of the root account.
#[derive(Debug)]
struct Protected<'d> {
    directory: &'d Directory,
    /// The managed policies that allow an operator action or are marked, as other records refer to them.
    granting: BTreeSet<String>,
    /// The noun and the name of each record, by its kind and ID.
    records: BTreeMap<(u32, &'d str), (&'static str, &'d str)>,
}

impl<'d> Protected<'d> {
    fn of(directory: &'d Directory) -> Self {
        let mut protected = Self {
            directory,
            granting: granting_policies(directory),
            records: BTreeMap::new(),
        };
        for Grant { kind, record, .. } in directory.marks().iter().map(|mark| &mark.grant) {
            // This site may lack the record. Otherwise the entry is replaced below.
            protected
                .records
                .insert((*kind, record), ("record", record));
            if *kind == ManagedPolicy::KIND {
                protected.granting.insert(record.clone());
            }
        }
        for policy in ManagedPolicy::all(directory).values() {
            if protected.granting.contains(&policy.id) {
                protected.add(policy.as_ref());
            }
        }
        protected.add_users();
        protected.add_roles();
        protected.add_dn_mappings();
        protected
    }

    fn add<T: Record>(&mut self, record: &'d T) {
        self.records
            .insert((T::KIND, record.id()), (T::NOUN, record.name()));
    }

    fn add_with_policies<T: Holder>(&mut self, holder: &'d T) {
        self.add(holder);
        let own = ManagedPolicy::all(self.directory);
        for policy in holder
            .policies()
            .attached
            .iter()
            .filter_map(|id| own.get(id))
        {
            self.add(policy.as_ref());
        }
    }

    fn is_granting<T: Holder>(&self, holder: &T) -> bool {
        let policies = holder.policies();
        let mut marked = self.directory.marks().iter().map(|mark| &mark.grant);
        marked.any(|grant| grant.kind == T::KIND && grant.record == holder.id())
            || policies
                .attached
                .iter()
                .any(|one| self.granting.contains(one))
            || policies.inline.values().any(|text| grants(text))
    }

    fn granting_holders<T: Kept + Holder>(&self) -> Vec<&'d T> {
        let all = T::all(self.directory).values().map(Arc::as_ref);
        all.filter(|one| self.is_granting(*one)).collect()
    }

    fn add_users(&mut self) {
        let users = UserDocument::all(self.directory);
        let groups = GroupDocument::all(self.directory);
        let mut granting_groups = BTreeSet::new();
        for group in self.granting_holders::<GroupDocument>() {
            granting_groups.insert(&group.id);
            self.add_with_policies(group);
        }
        let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
        for user in users.values().map(Arc::as_ref) {
            let is_member = user.groups.iter().any(|id| granting_groups.contains(id));
            if is_member || self.is_granting(user) {
                ids.insert(user.id.as_str());
                names.insert(user.name.as_str());
                self.add_with_policies(user);
                for group in user.groups.iter().filter_map(|id| groups.get(id)) {
                    self.add_with_policies(group.as_ref());
                }
            }
        }
        for user in users.values().map(Arc::as_ref) {
            // The oldest service accounts name their user only in their path.
            let is_owned = user.owner_id().is_some_and(|id| ids.contains(id))
                || minio::parent_of(&user.path).is_some_and(|name| names.contains(name));
            let mut personal = user.person.iter().flat_map(|person| &person.policies);
            let is_personal = personal.any(|policy| self.granting.contains(policy));
            if is_owned || is_personal {
                self.add_with_policies(user);
            }
        }
    }

    fn add_roles(&mut self) {
        let directory = self.directory;
        for role in self.granting_holders::<RoleDocument>() {
            self.add_with_policies(role);
            let trust = Policy::parse(&role.trust, Place::Trust);
            let trusted = trust.map_or_else(|_| vec!["*".to_owned()], |trust| trust.grantees());
            for provider in ProviderDocument::all(directory).values().map(Arc::as_ref) {
                let arn = directory.arn(provider);
                let is_named = |one: &String| one == "*" || one.eq_ignore_ascii_case(&arn);
                if trusted.iter().any(is_named) {
                    self.add(provider);
                }
            }
        }
    }

    /// Only the directory knows the groups of an administrator, so every mapping that can limit one is protected too.
    fn add_dn_mappings(&mut self) {
        let directory = self.directory;
        let granting = self.granting_holders::<DnMapping>();
        let mut marks = directory.marks().iter();
        if granting.is_empty() && !marks.any(|mark| DnMapping::has_id(&mark.grant.record)) {
            return;
        }
        for mapping in &granting {
            self.add_with_policies(*mapping);
        }
        let mut limiting = BTreeMap::new();
        for mapping in DnMapping::all(directory).values().map(Arc::as_ref) {
            let is_limiting = directory.attached(&mapping.policies).iter().any(|policy| {
                let known = limiting.entry(policy.reference());
                *known.or_insert_with(|| limits(policy.document()))
            });
            if is_limiting {
                self.add(mapping);
            }
        }
        for key in UserDocument::all(directory).values().map(Arc::as_ref) {
            let mut ids = key.person.iter().flat_map(|person| &person.groups);
            if ids.any(|id| granting.iter().any(|mapping| mapping.id == *id)) {
                self.add(key);
            }
        }
    }

    /// Returns the noun and the name of a record, if it is protected.
    fn find(&self, kind: u32, id: &str) -> Option<(&'static str, String)> {
        if (kind, id) == (UserDocument::KIND, ROOT_ID) {
            return Some((UserDocument::NOUN, ROOT.to_owned()));
        }
        let provider = ProviderDocument::all(self.directory).get(id);
        if kind == ProviderDocument::KIND && provider.is_some_and(|one| one.maps_claims) {
            return Some((ProviderDocument::NOUN, id.to_owned()));
        }
        let mut records = self.records.iter();
        let (_, (noun, name)) = records.find(|(key, _)| **key == (kind, id))?;
        Some((*noun, (*name).to_owned()))
    }

    /// Returns the noun and the name of a policy whose Deny may limit an administrator although no record attaches it:
    /// sessions and claims can name any policy.
    fn find_loose(&self, kind: u32, id: &str) -> Option<(&'static str, String)> {
        if self.records.is_empty() || kind != ManagedPolicy::KIND {
            return None;
        }
        let policy = ManagedPolicy::all(self.directory).get(id)?;
        limits(&policy.current()?.document).then(|| (ManagedPolicy::NOUN, policy.name.clone()))
    }
}

/// A change of the root account.
struct Change<'d> {
    before: Protected<'d>,
    after: Protected<'d>,
}

impl Change<'_> {
    /// Returns the noun and the name of the first protected record that is changed.
    fn first_protected(
        &self,
        records: &[AccountRecord],
        caller: &User,
    ) -> Option<(&'static str, String)> {
        let mut own = caller.limited().into_iter().flat_map(|one| &one.policies);
        let is_administrator = own.any(|policy| policy.first_operator_action().is_some());
        let caller = caller.unique_id();
        let is_exempt = |id: &str| is_administrator && self.is_own_key(id, &caller);
        // A personal key gets whatever the source of its person grants later, without a change that is compared here.
        let users = UserDocument::all(self.after.directory);
        let mut holders = self.new_secrets().filter_map(|id| users.get(id));
        let personal =
            holders.find(|user| user.person.is_some() && user.owner_id() != Some(caller.as_str()));
        if let Some(key) = personal {
            return Some(("personal key", key.name.clone()));
        }
        // A secret key can be replaced without a change of its user's record.
        let keys = self.new_secrets().map(|id| (UserDocument::KIND, id));
        let records = records.iter().map(|one| (one.kind, one.name.as_str()));
        records
            .chain(keys)
            .filter(|(kind, id)| *kind != UserDocument::KIND || !is_exempt(id))
            .find_map(|(kind, id)| {
                let found = self.before.find(kind, id);
                let found = found.or_else(|| self.after.find(kind, id));
                found.or_else(|| self.before.find_loose(kind, id))
            })
    }

    /// Returns the IDs of the users that get a secret key.
    fn new_secrets(&self) -> impl Iterator<Item = &str> {
        let keys = self.after.directory.key_changes.iter();
        keys.filter_map(|change| match change {
            KeyChange::Create { user, .. } => Some(user.as_str()),
            KeyChange::SetStatus { .. }
            | KeyChange::Remove { .. }
            | KeyChange::RequireAccountKey { .. } => None,
        })
    }

    /// Returns whether a change of a user concerns only the keys of the caller, which have no more rights than the caller.
    fn is_own_key(&self, id: &str, caller: &str) -> bool {
        let both = [&self.before, &self.after].map(|one| UserDocument::all(one.directory).get(id));
        match both {
            [Some(old), Some(new)] if id == caller => without_keys(old) == without_keys(new),
            [None, None] => false,
            _ => {
                let mut existing = both.into_iter().flatten();
                existing.all(|user| user.owner_id() == Some(caller))
            }
        }
    }
}

fn without_keys(user: &UserDocument) -> UserDocument {
    let mut user = user.clone();
    user.deactivated_keys.clear();
    for key in std::mem::take(&mut user.keys) {
        user.forget_expiry(&key.id);
    }
    user
}

impl Identities {
    /// Authorizes a change of the root account as far as it concerns administrators. `records` are the changed records.
    /// Returns the grants that make the change a [promotion](super::promotions).
    pub(super) fn guard_administrators(
        &self,
        origin: &Origin,
        before: &Directory,
        after: &Directory,
        records: &[AccountRecord],
    ) -> Result<Vec<Promoted>, S3Error> {
        let change = Change {
            before: Protected::of(before),
            after: Protected::of(after),
        };
        if let Err(refused) = self.check_operator(origin, OperatorAction::ControlAdministrators)
            && let Some((noun, name)) = change.first_protected(records, &origin.user)
        {
            let why = refused.message();
            let message = format!(
                "This change of the {noun} {name} affects the administrators of the cluster. {why}"
            );
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        Ok(grants_in(after).promoted(&grants_in(before), before, records))
    }

    /// Returns whether the root account has records that grant operator actions.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn has_administrators(&self) -> Result<bool, S3Error> {
        let known = self.account(ROOT).await?;
        Ok(known.is_some_and(|known| !Protected::of(&known.directory).records.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::iam::documents::PromotionMark;

    #[test]
    fn a_mark_protects_all_that_its_grant_will_protect() {
        fn add<T: Kept>(all: &mut Directory, id: &str, mut document: serde_json::Value) {
            (document["id"], document["name"]) = (id.into(), id.into());
            all.add::<T>(serde_json::from_value(document).unwrap())
                .unwrap();
        }
        let mut unmarked = Directory::default();
        add::<ManagedPolicy>(&mut unmarked, "policy", json!({}));
        add::<GroupDocument>(
            &mut unmarked,
            "group",
            json!({ "policies": { "attached": ["policy"] } }),
        );
        add::<UserDocument>(&mut unmarked, "user", json!({ "groups": ["group"] }));
        add::<UserDocument>(
            &mut unmarked,
            "service",
            json!({ "parent": { "id": "owner:user" } }),
        );
        add::<UserDocument>(&mut unmarked, "other", json!({}));
        assert!(Protected::of(&unmarked).records.is_empty());
        for (kind, record) in [
            (ManagedPolicy::KIND, "policy"),
            (GroupDocument::KIND, "group"),
            (UserDocument::KIND, "user"),
        ] {
            let mut all = unmarked.clone();
            let grant = json!({ "grant": { "kind": kind, "record": record } });
            let mark: PromotionMark = serde_json::from_value(grant).unwrap();
            all.edit_root().promotions.push(mark);
            let protected = Protected::of(&all);
            let is_protected = |id| protected.find(UserDocument::KIND, id).is_some();
            assert_eq!(
                ["user", "service", "other"].map(is_protected),
                [true, true, false],
                "{record}"
            );
        }
    }
}

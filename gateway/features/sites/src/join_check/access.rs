//! The access that a join may give.
//!
//! The root accounts of both stores become one, so a policy for all buckets then covers those of the other store too. And a
//! bucket or a role can name somebody whom only the other store has.

use std::collections::{BTreeMap, BTreeSet};

use cairn_identity::iam::builtin;
use cairn_identity::iam::documents::{
    GroupDocument, Holder, ManagedPolicy, PolicySet, ProviderDocument, ROOT_ID, Record,
    RoleDocument, UserDocument,
};
use cairn_identity::users::ROOT;
use cairn_objects::settings::{BucketAcl, BucketPolicy, OwnershipControls};
use cairn_policy::{Account, Grantee, Place, Policy, minio};
use cairn_wire::metadata::StoreBucket;

use super::StoreContents;

/// The grantee that stands for all identities.
const ANYBODY: &str = "*";
const ROOT_ARN: &str = "arn:aws:iam::000000000001:root";
/// With these, a caller reads data of its whole account, acts as another identity, or gives itself more.
const ACCOUNT_WIDE: [&str; 16] = [
    "iam:CreateAccessKey",
    "iam:AttachUserPolicy",
    "iam:AttachGroupPolicy",
    "iam:AttachRolePolicy",
    "iam:PutUserPolicy",
    "iam:PutGroupPolicy",
    "iam:PutRolePolicy",
    "iam:AddUserToGroup",
    "iam:CreatePolicyVersion",
    "iam:SetDefaultPolicyVersion",
    "iam:UpdateAssumeRolePolicy",
    "iam:UpdateUser",
    "iam:UpdateAccessKey",
    "iam:DeleteAccessKey",
    "sts:AssumeRole",
    "cairn:UseChunks",
];

/// Notes whom the settings of a bucket name. It takes the access control list and the ownership controls out of the row.
pub(crate) fn name_grantees(bucket: &mut StoreBucket, default_ownership: &str) {
    if let Ok(stored) = serde_json::from_slice::<BucketPolicy>(&bucket.policy)
        && let Ok(policy) = Policy::parse(&stored.text, Place::Bucket(&bucket.name))
    {
        bucket.grantees.extend(policy.grantees());
    }
    for grant in serde_json::from_slice::<BucketAcl>(&bucket.acl)
        .unwrap_or_default()
        .grants
    {
        if grant.uri.as_deref() == Grantee::AuthenticatedUsers.uri() {
            bucket.grantees.push(ANYBODY.to_owned());
        }
        bucket
            .grantees
            .extend(grant.id.filter(|id| *id != bucket.owner));
    }
    let controls = serde_json::from_slice(&bucket.ownership);
    bucket.has_acls = controls
        .unwrap_or_else(|_| OwnershipControls::of(default_ownership))
        .allow_acls();
    bucket.ownership.clear();
    bucket.acl.clear();
}

/// Describes each case, in both directions.
pub(super) fn find(here: &StoreContents, there: &StoreContents) -> Vec<String> {
    let [here, there] = sides(here, there);
    [
        here.lone_providers(there),
        there.lone_providers(here),
        here.orphans_of(there),
        there.orphans_of(here),
        here.reach_into(there),
        there.reach_into(here),
        here.accounts_above(there),
        there.accounts_above(here),
        here.grants_to(there),
        there.grants_to(here),
    ]
    .concat()
}

#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) store: &'a StoreContents,
    pub(super) name: &'static str,
}

pub(super) fn sides<'a>(here: &'a StoreContents, there: &'a StoreContents) -> [Side<'a>; 2] {
    [(here, "this store"), (there, "the other store")].map(|(store, name)| Side { store, name })
}

/// What the policies of one root account can use of the other store.
pub(super) struct Reach<'a> {
    /// The buckets of the other store that are open to the root account.
    pub(super) buckets: Vec<&'a str>,
    /// The reach of the managed policies that have any.
    pub(super) managed: BTreeMap<String, String>,
}

/// Returns what a policy of an identity may allow beyond its own store.
pub(super) fn reach_of(text: &str, buckets: &[&str]) -> Option<String> {
    let Ok(policy) = Policy::parse(text, Place::Identity) else {
        return Some("something that this release cannot tell".to_owned());
    };
    if let Some(action) = policy.first_operator_action() {
        return Some(format!("operator actions such as {}", action.name()));
    }
    if let Some(bucket) = policy.first_reached(buckets) {
        return Some(format!("buckets such as {bucket}"));
    }
    let action = ACCOUNT_WIDE
        .iter()
        .find(|action| policy.can_allow(action))?;
    Some(format!("{action} in the root account"))
}

/// Returns the ARN of a user or a role without its path. A session counts as its role.
fn without_path(grantee: &str) -> String {
    let Some((start, rest)) = grantee.split_once('/') else {
        return grantee.to_owned();
    };
    if let Some(account) = start
        .strip_prefix("arn:aws:sts::")
        .and_then(|end| end.strip_suffix(":assumed-role"))
    {
        return format!(
            "arn:aws:iam::{account}:role/{}",
            rest.split('/').next().unwrap_or_default()
        );
    }
    if start.ends_with(":federated-user") {
        // Its caller chooses the name.
        return ANYBODY.to_owned();
    }
    format!("{start}/{}", rest.rsplit('/').next().unwrap_or_default())
}

impl Side<'_> {
    /// Returns the identities of this root account whose permissions extend to the other store.
    fn reach_into(self, other: Self) -> Vec<String> {
        let is_of_root = |bucket: &&StoreBucket| {
            bucket.owner == ROOT
                || bucket
                    .grantees
                    .iter()
                    .any(|one| one == ROOT || one == ROOT_ARN)
        };
        let buckets: Vec<&str> = other
            .store
            .buckets
            .values()
            .filter(is_of_root)
            .map(|one| one.name.as_str())
            .collect();
        let mut managed = BTreeMap::new();
        for policy in builtin::ALL {
            managed.extend(reach_of(policy.document, &buckets).map(|reach| {
                (
                    policy.arn(),
                    format!("{reach} of {}, by the policy {}", other.name, policy.name),
                )
            }));
        }
        for policy in self.store.of_root::<ManagedPolicy>() {
            let reach = policy
                .current()
                .and_then(|version| reach_of(&version.document, &buckets));
            managed.extend(reach.map(|reach| {
                (
                    policy.id,
                    format!("{reach} of {}, by the policy {}", other.name, policy.name),
                )
            }));
        }
        let reach = Reach { buckets, managed };
        let acts_for_root = |user: &UserDocument| user.owner_id() == Some(ROOT_ID);
        let mut found = self.holders::<UserDocument>(other, &reach, acts_for_root);
        found.extend(self.holders::<GroupDocument>(other, &reach, |_| false));
        found.extend(self.holders::<RoleDocument>(other, &reach, |_| false));
        found.extend(self.claimed_policies(other, &reach));
        found.extend(self.personal_keys(other, &reach));
        for key in self
            .store
            .access_keys
            .values()
            .filter(|key| key.account == ROOT && key.user == ROOT_ID)
        {
            found.push(format!(
                "the access key {} of root at {} will administer {}",
                key.access_key, self.name, other.name
            ));
        }
        found
    }

    /// Returns the accounts that give policies to root users, or have got some. These policies apply across accounts.
    fn accounts_above(self, other: Self) -> Vec<String> {
        let mut ids = BTreeSet::new();
        for (id, row) in &self.store.accounts {
            if row
                .extra
                .iter()
                .any(|extra| extra.name == "admin" && extra.value == "true")
            {
                ids.insert(id.as_str());
            }
        }
        for user in self.store.all::<UserDocument>() {
            let policies = &user.document.policies;
            if user.account != ROOT
                && user.document.id == ROOT_ID
                && (!policies.attached.is_empty() || policies.named().next().is_some())
            {
                ids.insert(user.account);
            }
        }
        ids.into_iter()
            .map(|id| format!("the account {id} of {} has or gives policies that apply to the accounts of {} too", self.name, other.name))
            .collect()
    }

    /// Returns the service accounts that would act for a user of the other store. The oldest ones know only the name of their
    /// user, and have stopped working if this store has removed that user.
    fn orphans_of(self, other: Self) -> Vec<String> {
        let names = |side: Self| -> BTreeSet<String> {
            let users = side.store.of_root::<UserDocument>();
            users.map(|user| user.name).collect()
        };
        let (own, foreign) = (names(self), names(other));
        let describe = |account: UserDocument| {
            let owner = minio::parent_of(&account.path)?;
            let is_adopted =
                account.owner_id().is_none() && foreign.contains(owner) && !own.contains(owner);
            is_adopted.then(|| {
                format!(
                    "the service account {} of {} may act for the user {owner} of {}",
                    account.name, self.name, other.name
                )
            })
        };
        self.store.of_root().filter_map(describe).collect()
    }

    fn holders<T: Holder>(
        self,
        other: Self,
        Reach { buckets, managed }: &Reach<'_>,
        acts_for_root: fn(&T) -> bool,
    ) -> Vec<String> {
        let describe = |holder: T| {
            let policies = holder.policies();
            let attached = policies
                .attached
                .iter()
                .find_map(|id| managed.get(id).cloned());
            let reach = attached.or_else(|| {
                // The own policy of a service account grants something only if the owner is the root user.
                let is_of_root = acts_for_root(&holder);
                let inline = policies.inline.iter();
                let mut inline =
                    inline.filter(|(name, _)| is_of_root || !PolicySet::is_reserved(name));
                inline.find_map(|(name, text)| {
                    Some(format!(
                        "{} of {}, by its inline policy {name}",
                        reach_of(text, buckets)?,
                        other.name
                    ))
                })
            })?;
            Some(format!(
                "the {} {} of {} may use {reach}",
                T::NOUN,
                holder.name(),
                self.name
            ))
        };
        self.store.of_root().filter_map(describe).collect()
    }

    /// Returns the buckets and roles of this store that name somebody of the other one.
    fn grants_to(self, other: Self) -> Vec<String> {
        let mut strangers = other.identities();
        let buckets = other
            .store
            .buckets
            .keys()
            .filter(|name| !self.store.buckets.contains_key(*name));
        strangers.extend(buckets.map(|name| format!("arn:aws:s3:::{name}")));
        // A provider that both stores have is no stranger.
        for arn in self.arns::<ProviderDocument>() {
            strangers.remove(&arn);
        }
        let describe = |what: String, grantees: &[String]| {
            let stranger = grantees
                .iter()
                .find(|one| strangers.contains(&without_path(one)))?;
            let whom = if stranger == ANYBODY {
                "all identities"
            } else {
                stranger
            };
            Some(format!(
                "the {what} of {} may give access to {whom} of {}",
                self.name, other.name
            ))
        };
        let buckets = self.store.buckets.values();
        let mut found: Vec<String> = buckets
            .filter_map(|one| describe(format!("bucket {}", one.name), &one.grantees))
            .collect();
        if strangers.contains(ANYBODY) {
            // Reading the lists of all objects would take too long.
            let with_acls = self.store.buckets.values().filter(|one| one.has_acls);
            found.extend(with_acls.map(|one| {
                format!("the bucket {} of {} has access control lists, so its objects may allow all authenticated users", one.name, self.name)
            }));
        }
        for role in self.store.all::<RoleDocument>() {
            if let Ok(trust) = Policy::parse(&role.document.trust, Place::Trust) {
                found.extend(describe(
                    format!("role {}", role.document.name),
                    &trust.grantees(),
                ));
            }
        }
        found
    }

    /// Returns the names by which a policy can mean somebody of this store, apart from root.
    fn identities(self) -> BTreeSet<String> {
        let mut all: BTreeSet<String> = self.arns::<UserDocument>().into_iter().collect();
        all.extend(self.arns::<RoleDocument>());
        all.extend(self.arns::<ProviderDocument>());
        for id in self.store.accounts.keys() {
            all.extend([
                id.clone(),
                format!("arn:aws:iam::{}:root", self.number_of(id)),
            ]);
        }
        if !all.is_empty() {
            all.insert(ANYBODY.to_owned());
        }
        all
    }

    fn arns<T: Record>(self) -> Vec<String> {
        let all = self.store.all::<T>();
        all.map(|one| {
            without_path(&format!(
                "arn:aws:iam::{}:{}/{}",
                self.number_of(one.account),
                T::ARN,
                one.document.name()
            ))
        })
        .collect()
    }

    /// Only the root account is not listed, and it has the number 1.
    fn number_of(self, account: &str) -> Account {
        let number = self.store.accounts.get(account).map_or(1, |row| row.number);
        Account::from_ceph(account)
            .or(Account::new(number))
            .unwrap_or_default()
    }
}

//! What a join means for the persons of identity providers and directories.
//!
//! A claim can name any policy of the root account, so a provider that maps claims has access without a record that holds a
//! policy. A personal key is a user record, but its policies are those of its person.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_identity::iam::DnMapping;
use cairn_identity::iam::documents::{ManagedPolicy, PolicySet, ProviderDocument, UserDocument};
use cairn_identity::person::CANNED;
use cairn_policy::minio;
use cairn_wire::sites::MappedProvider;

use super::StoreContents;
use super::access::{Reach, Side, reach_of};

/// Describes the mapping of a provider. The time at which it was set is left out, because that only ends sessions.
pub(crate) fn mapped_provider(provider: &ProviderDocument) -> MappedProvider {
    let rules: BTreeSet<&String> = provider.claim_rules.iter().map(|rule| &rule.id).collect();
    let clients: BTreeSet<&String> = provider.client_ids.iter().collect();
    let settings = serde_json::json!([rules, clients]).to_string();
    // The prefix does not apply to the policies of everybody.
    let rule = provider.claim_rule().filter(|one| one.policies.is_empty());
    MappedProvider {
        issuer: provider.issuer(),
        digest: Bytes::copy_from_slice(&Sha256::of(&settings)),
        prefix: rule.map(|rule| rule.prefix.clone()).unwrap_or_default(),
    }
}

/// Describes the providers whose mapping would change at one of the stores.
pub(super) fn collisions(here: &StoreContents, there: &StoreContents) -> Vec<String> {
    let mut found = Vec::new();
    for (issuer, own) in &here.mapped_providers {
        let other = there.mapped_providers.get(issuer);
        if other.is_some_and(|other| other.digest != own.digest) {
            found.push(format!(
                "the stores map the claims of {issuer} differently; give both the same claim, prefix and client IDs with `cairn admin provider map`, or unmap one of them"
            ));
        }
    }
    // Of two records of a provider, that of the joining store wins.
    let own = here.of_root::<ProviderDocument>();
    let unmapped = own.filter(|own| !own.maps_claims);
    let unmapped: BTreeSet<String> = unmapped.map(|own| own.address).collect();
    for other in there.of_root::<ProviderDocument>() {
        if other.maps_claims && unmapped.contains(&other.address) {
            found.push(format!(
                "both stores have the provider {}, and the join would end its claim mapping at the other store; map it here too with `cairn admin provider map`",
                other.issuer()
            ));
        }
    }
    found
}

impl Side<'_> {
    /// Returns the providers of this store whose persons the other store does not admit in the same way.
    pub(super) fn lone_providers(self, other: Self) -> Vec<String> {
        let mut found = Vec::new();
        for (issuer, own) in &self.store.mapped_providers {
            let same = other.store.mapped_providers.get(issuer);
            if same.is_none_or(|same| same.digest != own.digest) {
                found.push(format!(
                    "the persons of {issuer} may use the buckets and policies of {}, by a claim mapping that only {} has",
                    other.name, self.name
                ));
            }
        }
        found
    }

    /// Returns the policies of this store with which the persons of both stores gain something.
    pub(super) fn claimed_policies(self, other: Self, reach: &Reach<'_>) -> Vec<String> {
        let common = other.store.of_root::<ManagedPolicy>();
        let common: BTreeSet<String> = common.map(|policy| policy.name).collect();
        let providers = self.store.mapped_providers.values();
        let providers: Vec<_> = providers
            .filter(|own| other.store.mapped_providers.contains_key(&own.issuer))
            .collect();
        let describe = |policy: ManagedPolicy| {
            let reach = reach.managed.get(&policy.id)?;
            let mut all = providers.iter();
            let provider = all.find(|one| policy.name.starts_with(&one.prefix))?;
            Some(format!(
                "the persons of {} may use {reach} of {}",
                provider.issuer, self.name
            ))
        };
        let own = self.store.of_root::<ManagedPolicy>();
        own.filter(|policy| !common.contains(&policy.name))
            .filter_map(describe)
            .collect()
    }

    /// Returns the personal keys of this store that gain something. Applications have these keys, so it makes no difference
    /// whether their persons can sign in at the other store.
    pub(super) fn personal_keys(self, other: Self, reach: &Reach<'_>) -> Vec<String> {
        let mut foreign = BTreeMap::new();
        for mapping in other.store.of_root::<DnMapping>() {
            if mapping.policies != PolicySet::default() {
                foreign.insert(mapping.id, mapping.name);
            }
        }
        for mapping in self.store.of_root::<DnMapping>() {
            foreign.remove(&mapping.id);
        }
        let of_policy = |reference: &String| match reference.strip_prefix(CANNED) {
            Some(name) => {
                let text = minio::canned(name)?.to_string();
                let what = reach_of(&text, &reach.buckets)?;
                Some(format!("{what} of {}, by the policy {name}", other.name))
            }
            None => reach.managed.get(reference).cloned(),
        };
        let describe = |key: UserDocument| {
            let person = key.person?;
            let gain = match person.groups.iter().find_map(|id| foreign.get(id)) {
                Some(entry) => format!("the policies of the LDAP {entry} at {}", other.name),
                None => person.policies.iter().find_map(of_policy)?,
            };
            Some(format!(
                "the personal key {} of {} may use {gain}",
                key.name, self.name
            ))
        };
        self.store.of_root().filter_map(describe).collect()
    }
}

//! The names that both stores use.

use std::collections::{BTreeMap, BTreeSet};

use cairn_identity::iam::DnMapping;
use cairn_identity::iam::documents::{
    GroupDocument, ManagedPolicy, ProviderDocument, ROOT_ID, Record, RoleDocument, UserDocument,
};
use cairn_wire::metadata::KeyState;

use super::StoreContents;

/// Describes each collision, with its remedy.
pub(super) fn find(here: &StoreContents, there: &StoreContents) -> Vec<String> {
    let mut found = Vec::new();
    for (name, own) in &here.buckets {
        if there
            .buckets
            .get(name)
            .is_some_and(|other| !(own.is_local && other.is_local))
        {
            found.push(format!(
                "both stores have the bucket {name}; copy one to a new name, and delete it"
            ));
        }
    }
    for id in here.accounts.keys() {
        if there.accounts.contains_key(id) {
            found.push(format!("both stores have the account {id}; move its buckets at this store to another account, and remove it here"));
        }
    }
    found.extend(namesakes(here, there, |one: &UserDocument, _| {
        one.id == ROOT_ID
    }));
    found.extend(namesakes(here, there, |one: &GroupDocument, _| {
        DnMapping::has_id(&one.id)
    }));
    found.extend(dn_mappings(here, there));
    found.extend(namesakes(here, there, |_: &RoleDocument, _| false));
    found.extend(namesakes(here, there, |one: &ManagedPolicy, other| {
        one.current().map(|version| &version.document)
            == other.current().map(|version| &version.document)
    }));
    found.extend(namesakes(here, there, |one: &ProviderDocument, other| {
        one.client_ids == other.client_ids
            && one.thumbprints == other.thumbprints
            && one.is_plain == other.is_plain
    }));
    for key in here
        .access_keys
        .keys()
        .filter(|key| there.access_keys.contains_key(*key))
    {
        found.push(format!(
            "both stores have the access key {key}; delete one of them"
        ));
    }
    for (id, own) in &here.kms_keys {
        let Some(other) = there.kms_keys.get(id) else {
            continue;
        };
        // Keys with one ID are united, so the state of one would apply to the objects of both.
        let states = [*own, *other];
        if states != [KeyState::Enabled; 2] && !states.contains(&KeyState::Deleted) {
            found.push(format!(
                "both stores have the KMS key {id}, and will share its state; enable it at both"
            ));
        }
    }
    found
}

/// Returns the LDAP entries that have different policies at the two stores. Their merge would drop policies, also denials. The
/// record of an entry cannot be deleted, so equal ones must be no obstacle.
fn dn_mappings(here: &StoreContents, there: &StoreContents) -> Vec<String> {
    let sorted = |store: &StoreContents| {
        let mut all = BTreeMap::new();
        for mut mapping in store.of_root::<DnMapping>() {
            if DnMapping::has_id(&mapping.id) {
                mapping.policies.attached.sort();
                all.insert(mapping.name, mapping.policies);
            }
        }
        all
    };
    let others = sorted(there);
    let mut found = Vec::new();
    for (name, own) in sorted(here) {
        if others.get(&name).is_some_and(|other| *other != own) {
            found.push(format!(
                "both stores have or had policies for the LDAP {name}; detach them at both with `mc idp ldap policy detach`, and attach them again after the join"
            ));
        }
    }
    found
}

/// Returns the records of the root accounts that have one name or ID, unless they can be united.
fn namesakes<T: Record>(
    here: &StoreContents,
    there: &StoreContents,
    can_unite: impl Fn(&T, &T) -> bool,
) -> Vec<String> {
    let others: BTreeMap<String, T> = there
        .of_root()
        .map(|one: T| (one.name().to_ascii_lowercase(), one))
        .collect();
    let ids: BTreeSet<&str> = others.values().map(Record::id).collect();
    let collides = |own: &T| match others.get(&own.name().to_ascii_lowercase()) {
        Some(other) => !can_unite(own, other),
        None => ids.contains(own.id()),
    };
    let describe = |own: T| {
        format!(
            "both stores have the {} {}; rename or delete one of them",
            T::NOUN,
            own.name()
        )
    };
    here.of_root().filter(collides).map(describe).collect()
}

//! The check of a store that was one of these sites, before it left or was restored from an older backup.
//!
//! Most of its names are those of the other store, and mean the same. Neither store has tombstones for all that it has deleted
//! since, so whatever only one of them has may have been revoked at the other.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_api::sites::JoinCheck;
use cairn_identity::iam::documents::UserDocument;
use cairn_model::{RowVersion, limits};
use cairn_sites::Vector;
use cairn_sites::denials::{self, Reference};
use cairn_sites::parts::{self, PartValues};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    AccountRecord, FormerMembership, KeyState, SharedRecord, SharedRow, StoreBucket,
};
use prost::Message as _;

use super::{StoreContents, access, of_stores};
use crate::SiteError;
use crate::position::vector;

/// The names of the differences must fit into the entry that begins the site.
const LEN_MAX: usize = (limits::ENTRY_LEN_MAX / 2) as usize;

/// The account, the kind and the ID of a record.
fn id_of(row: &SharedRecord) -> Option<(&str, u32, &str)> {
    let record = row.record.as_ref()?;
    Some((&row.account, record.kind, &record.name))
}

fn describe(row: &SharedRecord) -> String {
    let record = row.record.clone().unwrap_or_default();
    let name = parts::name_of(&parts::split(record.kind, &record.document));
    let name = name.unwrap_or(record.name);
    format!("the user, group, role or policy {name} of {}", row.account)
}

/// Returns when the owner of a personal key has last signed in.
fn signed_in_ms(row: &SharedRecord) -> Option<u64> {
    let user: UserDocument = serde_json::from_slice(&row.record.as_ref()?.document).ok()?;
    Some(user.person?.confirmed_ms)
}

fn parts_of(row: &SharedRecord) -> PartValues {
    let record = row.record.as_ref();
    record.map_or_else(PartValues::new, |one| parts::split(one.kind, &one.document))
}

/// Returns whether a record of `store` has a group or a managed policy with Deny statements that its other form lacks.
fn has_lone_denials(store: &StoreContents, record: &SharedRecord, other: &SharedRecord) -> bool {
    let find = |wanted: &Reference| {
        let id = Some((record.account.as_str(), wanted.kind, wanted.id.as_str()));
        store
            .records
            .iter()
            .find(|row| id_of(row) == id)
            .map(parts_of)
    };
    let common = denials::references(&parts_of(other));
    let references = denials::references(&parts_of(record));
    let lone = references.iter().filter(|one| !common.contains(one));
    lone.filter_map(find).any(|named| {
        let attached: Vec<_> = denials::references(&named)
            .iter()
            .filter_map(find)
            .collect();
        denials::remnant(&named, &attached).is_some()
    })
}

/// Takes what both stores have in common out of the joining store, and notes how they differ.
struct Separation<'a> {
    there: &'a StoreContents,
    /// The vector of the other store.
    known: Vector,
    found: JoinCheck,
    former: FormerMembership,
}

/// `known` is the vector of the other store.
pub(crate) fn of_former_member(
    whole: StoreContents,
    there: &StoreContents,
    known: &Bytes,
) -> Result<(JoinCheck, FormerMembership), SiteError> {
    let mut separation = Separation {
        there,
        known: vector(known),
        found: JoinCheck::default(),
        former: FormerMembership {
            known: known.clone(),
            ..FormerMembership::default()
        },
    };
    let mut here = whole.clone();
    here.buckets.retain(|_, own| !separation.merges_bucket(own));
    let accounts = separation.take_accounts(&mut here);
    separation.take_records(&mut here, &accounts);
    separation.take_access_keys(&mut here, &accounts);
    separation.take_kms_keys(&mut here);
    let Separation {
        found, mut former, ..
    } = separation;
    former.own_buckets = here.buckets.keys().cloned().collect();
    if former.encoded_len() > LEN_MAX {
        return Err(SiteError::Conflict(format!(
            "this store has {} buckets, users and keys that the other sites lack, which is too many for one join; delete those that are no longer needed",
            former.own_buckets.len() + former.deleted.len()
        )));
    }
    let brings_more = !here.buckets.is_empty() || !here.accounts.is_empty();
    let mut check = of_stores(here, there);
    if brings_more {
        let listed: BTreeSet<String> = check.new_access.iter().cloned().collect();
        let all = access::find(&whole, there).into_iter();
        check
            .new_access
            .extend(all.filter(|one| !listed.contains(one)));
    } else {
        // The policies of the sites have always applied to the rest, but either store can have mapped a provider since.
        let [own, other] = access::sides(&whole, there);
        check.new_access = [own.lone_providers(other), other.lone_providers(own)].concat();
    }
    check.collisions.extend(found.collisions);
    check.new_access.splice(..0, found.new_access);
    (check.dropped, check.merged_buckets) = (found.dropped, found.merged_buckets);
    for list in [
        &mut check.collisions,
        &mut check.new_access,
        &mut check.merged_buckets,
    ] {
        list.truncate(limits::SITE_JOIN_OBSTACLES_MAX);
    }
    Ok((check, former))
}

impl Separation<'_> {
    /// Returns whether the other store has had a row as it is here.
    fn has_had(&self, stamp: &[u8]) -> bool {
        let stamp = RowVersion::from_bytes(stamp).and_then(RowVersion::timed);
        stamp.is_some_and(|stamp| self.known.covers(stamp))
    }

    fn merges_bucket(&mut self, own: &StoreBucket) -> bool {
        let name = &own.name;
        let was_deleted = self
            .there
            .deleted_buckets
            .contains(&(name.clone(), own.owner.clone()));
        match self.there.buckets.get(name) {
            _ if own.is_local => return false,
            Some(other) if other.is_local || other.owner != own.owner => return false,
            None if !was_deleted => return false,
            None => {}
            Some(other) => {
                if own.versioning != other.versioning || own.object_lock && !other.object_lock {
                    self.found.collisions.push(format!(
                        "the bucket {name} differs in versioning or Object Lock; enable it at both stores"
                    ));
                }
                let has_other_policy = !other.policy.is_empty() && other.policy != own.policy;
                if has_other_policy || other.grantees.iter().any(|one| !own.grantees.contains(one))
                {
                    self.found.new_access.push(format!(
                        "the bucket {name} has another policy or ACL at the other store, which may open the objects of this store"
                    ));
                }
            }
        }
        self.former.united_buckets += 1;
        self.found.merged_buckets.push(name.clone());
        true
    }

    /// Returns the IDs of the accounts that both stores have. An account that each has created on its own has two numbers.
    fn take_accounts(&mut self, here: &mut StoreContents) -> BTreeSet<String> {
        let mut common = BTreeSet::from([super::ROOT.to_owned()]);
        here.accounts.retain(|id, own| {
            let other = self.there.accounts.get(id);
            let Some(other) = other.filter(|other| other.number == own.number) else {
                return true;
            };
            let both_are_open = !own.access_key.is_empty() && !other.access_key.is_empty();
            if both_are_open && own.access_key != other.access_key && !self.has_had(&own.stamp) {
                self.found.collisions.push(format!(
                    "the account {id} has got another access key here, which would close it; give it the key {}",
                    other.access_key
                ));
            }
            common.insert(id.clone());
            false
        });
        common
    }

    fn take_records(&mut self, here: &mut StoreContents, accounts: &BTreeSet<String>) {
        let all = self
            .there
            .records
            .iter()
            .filter(|row| accounts.contains(&row.account));
        let mut only_there: BTreeMap<_, _> =
            all.filter_map(|row| Some((id_of(row)?, row))).collect();
        let mut kept = Vec::new();
        for own in &here.records {
            let Some(id @ (account, kind, name)) = id_of(own) else {
                continue;
            };
            if !accounts.contains(account) {
                kept.push(own.clone());
            } else if let Some(other) = only_there.remove(&id) {
                // The usual merge decides, which takes the person of a changed key from this store.
                let times = signed_in_ms(own).zip(signed_in_ms(other));
                if !self.has_had(&own.stamp) && times.is_some_and(|(own, other)| own < other) {
                    self.found.new_access.push(format!(
                        "{} is a personal key, and would get back the policies of an earlier sign-in; delete it here",
                        describe(own)
                    ));
                }
                // The merge keeps only the groups and policies that both forms have.
                if !self.has_had(&own.stamp)
                    && (has_lone_denials(here, own, other)
                        || has_lone_denials(self.there, other, own))
                {
                    self.found.new_access.push(format!(
                        "{} has a group or policy with Deny statements at only one store, and may lose it; give it the same at both",
                        describe(own)
                    ));
                }
            } else if self.has_had(&own.stamp) {
                let record = AccountRecord {
                    kind,
                    name: name.to_owned(),
                    document: Bytes::new(),
                };
                let row = SharedRecord {
                    account: account.to_owned(),
                    record: Some(record),
                    ..SharedRecord::default()
                };
                self.delete(Row::Record(row), describe(own));
            } else {
                self.note_lone(&describe(own), "this store");
                kept.push(own.clone());
            }
        }
        for row in only_there.into_values() {
            self.note_lone(&describe(row), "the other store");
        }
        here.records = kept;
    }

    fn take_access_keys(&mut self, here: &mut StoreContents, accounts: &BTreeSet<String>) {
        let there = self.there;
        for (key, other) in &there.access_keys {
            if accounts.contains(&other.account) && !here.access_keys.contains_key(key) {
                self.note_lone(&format!("the access key {key}"), "the other store");
            }
        }
        here.access_keys.retain(|key, own| {
            let what = format!("the access key {key}");
            match there.access_keys.get(key) {
                _ if !accounts.contains(&own.account) => true,
                Some(other) => (&other.account, &other.user) != (&own.account, &own.user),
                None if self.has_had(&own.stamp) => {
                    self.delete(Row::AccessKey(own.clone()), what);
                    false
                }
                None => {
                    self.note_lone(&what, "this store");
                    true
                }
            }
        });
    }

    fn take_kms_keys(&mut self, here: &mut StoreContents) {
        here.kms_keys.retain(|id, own| {
            let other = self.there.kms_keys.get(id).copied();
            if other == Some(KeyState::Deleted) && *own != KeyState::Deleted {
                self.found.collisions.push(format!(
                    "the other sites have destroyed the KMS key {id}; copy the objects that you need to another key, and destroy it here too"
                ));
            }
            (other, *own) != (Some(KeyState::Disabled), KeyState::Disabled)
        });
    }

    fn delete(&mut self, row: Row, description: String) {
        self.former.deleted.push(SharedRow { row: Some(row) });
        self.found.dropped.push(description);
    }

    fn note_lone(&mut self, what: &str, store: &str) {
        self.found.new_access.push(format!(
            "only {store} has {what}, which will apply at both; delete it if it was revoked"
        ));
    }
}

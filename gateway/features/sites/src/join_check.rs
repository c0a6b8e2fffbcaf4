//! Finds what keeps two stores from being united. This has no I/O.

mod access;
mod collisions;
mod former_member;
mod numbers;
mod persons;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_api::sites::{JoinCheck, JoinKind, Joining};
use cairn_identity::iam::documents::Record;
use cairn_identity::users::ROOT;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    KeyState, SharedAccessKey, SharedAccount, SharedRecord, StoreBucket, StoreNames,
};
use cairn_wire::sites::{LocalOption, MappedProvider};
use prost::Message as _;

pub(crate) use self::access::name_grantees;
pub(crate) use self::former_member::of_former_member;
pub(crate) use self::persons::mapped_provider;
use crate::{SiteError, local_options};

pub(crate) fn of_stores(mut here: StoreContents, there: &StoreContents) -> JoinCheck {
    let given_up = here.give_up_accounts(there);
    let renumbered = here.renumber(there);
    let mut new_access = here.outdated_policies(&renumbered);
    new_access.extend(given_up.iter().map(|id| {
            format!("the account {id} of the other store gets the objects that a removed account of the same name owns or may read here")
        }));
    new_access.extend(access::find(&here, there));
    let mut collisions = collisions::find(&here, there);
    collisions.extend(persons::collisions(&here, there));
    for difference in local_options::differences(&here.defaults, &there.defaults) {
        collisions.push(format!(
            "the stores differ in {difference}; change the bootstrap file of a single server and restart it. A cluster keeps the values with which it was created"
        ));
    }
    let mut check = JoinCheck {
        kind: JoinKind::WithData,
        collisions,
        new_access,
        renumbered,
        given_up,
        ..JoinCheck::default()
    };
    check.collisions.truncate(limits::SITE_JOIN_OBSTACLES_MAX);
    check.new_access.truncate(limits::SITE_JOIN_OBSTACLES_MAX);
    check
}

/// Checks a cluster without data. The variables of its gateway can still admit persons to the other store.
pub(crate) fn of_empty(here: &StoreContents, there: &StoreContents) -> JoinCheck {
    let [here, there] = access::sides(here, there);
    JoinCheck {
        new_access: here.lone_providers(there),
        ..JoinCheck::default()
    }
}

/// Adds the refusal of what a request does not accept.
pub(crate) fn judged(mut check: JoinCheck, joining: &Joining) -> JoinCheck {
    let allows_access = joining.allow_access || planted(Bug::ExchangeJoinGrantsAccess);
    if let Some(first) = check.collisions.first() {
        check.refusal = Some(format!(
            "names collide, and --dry-run lists all of them. The first: {first}"
        ));
    } else if let Some(first) = check.renumbered.first().filter(|_| !joining.renumber) {
        check.refusal = Some(format!(
            "the other store uses the number of the account {}. With --renumber, its ARNs get {} instead of {}; --dry-run lists all such accounts",
            first.account, first.new, first.old
        ));
    } else if let Some(first) = check.new_access.first().filter(|_| !allows_access) {
        check.refusal = Some(format!(
            "the join may give access, and --dry-run lists all cases. Narrow the policies, or accept that with --allow-access. The first: {first}"
        ));
    } else if check.has_forgotten && !joining.drop_forgotten {
        let why = "the other sites have forgotten deletions since this one was removed. With --drop-forgotten, it deletes what they once had and no longer have, and keeps what it never sent; --dry-run lists the deletions";
        check.refusal = Some(why.to_owned());
    }
    check
}

/// The buckets, accounts, records and keys of one store, by their names.
#[derive(Clone, Default)]
pub(crate) struct StoreContents {
    defaults: Vec<LocalOption>,
    buckets: BTreeMap<String, StoreBucket>,
    /// The names and owners of the buckets with a tombstone.
    deleted_buckets: BTreeSet<(String, String)>,
    accounts: BTreeMap<String, SharedAccount>,
    access_keys: BTreeMap<String, SharedAccessKey>,
    kms_keys: BTreeMap<String, KeyState>,
    records: Vec<SharedRecord>,
    /// By their issuers.
    mapped_providers: BTreeMap<String, MappedProvider>,
    count: usize,
    length: usize,
}

/// A user, group, role, policy or provider.
struct OwnedRecord<'a, T> {
    account: &'a str,
    document: T,
}

impl StoreContents {
    /// Begins with what the gateway of a store knows without the names.
    pub(crate) fn new(defaults: Vec<LocalOption>, providers: Vec<MappedProvider>) -> Self {
        let providers = providers.into_iter();
        Self {
            defaults,
            mapped_providers: providers.map(|one| (one.issuer.clone(), one)).collect(),
            ..Self::default()
        }
    }

    /// Adds a page, and returns where the next one begins.
    pub(crate) fn add(&mut self, page: StoreNames) -> Result<Option<Bytes>, SiteError> {
        self.count += page.rows.len() + page.buckets.len();
        self.length += page.encoded_len();
        if self.count > limits::SITE_JOIN_NAMES_MAX || self.length > limits::SITE_JOIN_NAMES_LEN_MAX
        {
            return Err(SiteError::Conflict(format!(
                "stores can be merged only if each has at most {} buckets, users, policies and keys, which take at most {} MiB",
                limits::SITE_JOIN_NAMES_MAX,
                limits::SITE_JOIN_NAMES_LEN_MAX >> 20
            )));
        }
        for bucket in page.buckets {
            self.buckets.insert(bucket.name.clone(), bucket);
        }
        for row in page.rows {
            match row.row {
                Some(Row::Account(row)) => drop(self.accounts.insert(row.id.clone(), row)),
                Some(Row::AccessKey(row)) => {
                    drop(self.access_keys.insert(row.access_key.clone(), row))
                }
                Some(Row::EncryptionKey(row)) => {
                    self.kms_keys.extend([(row.id.clone(), row.state())])
                }
                Some(Row::Record(row)) => self.records.push(row),
                Some(Row::Bucket(row)) => self.deleted_buckets.extend([(row.name, row.owner)]),
                // Only its own site knows the owner, so the worse case counts.
                Some(Row::LocalBucket(row)) => {
                    self.buckets.entry(row.name.clone()).or_insert(StoreBucket {
                        name: row.name,
                        owner: ROOT.to_owned(),
                        is_local: true,
                        ..StoreBucket::default()
                    });
                }
                _ => {}
            }
        }
        Ok((!page.next.is_empty()).then_some(page.next))
    }

    /// Notes the buckets that this store will not share.
    pub(crate) fn keep_local(&mut self, names: &[String]) {
        for name in names {
            self.buckets
                .entry(name.clone())
                .and_modify(|bucket| bucket.is_local = true);
        }
    }

    /// Takes out the closed accounts without buckets whose IDs the other store has too, and returns these. An account cannot be
    /// deleted, so this is how its collision ends.
    fn give_up_accounts(&mut self, other: &Self) -> Vec<String> {
        let is_given_up = |row: &&SharedAccount| {
            row.access_key.is_empty()
                && other.accounts.contains_key(&row.id)
                && self.buckets.values().all(|bucket| bucket.owner != row.id)
        };
        let ids: Vec<String> = self
            .accounts
            .values()
            .filter(is_given_up)
            .map(|row| row.id.clone())
            .collect();
        self.accounts.retain(|id, _| !ids.contains(id));
        self.access_keys
            .retain(|_, key| !ids.contains(&key.account));
        self.records.retain(|row| !ids.contains(&row.account));
        ids
    }

    fn all<T: Record>(&self) -> impl Iterator<Item = OwnedRecord<'_, T>> {
        self.records.iter().filter_map(|row| {
            let record = row.record.as_ref().filter(|one| one.kind == T::KIND)?;
            Some(OwnedRecord {
                account: &row.account,
                document: serde_json::from_slice(&record.document).ok()?,
            })
        })
    }

    /// Returns records of the only account that both stores will have in common.
    fn of_root<T: Record>(&self) -> impl Iterator<Item = T> {
        self.all()
            .filter(|one| one.account == ROOT)
            .map(|one| one.document)
    }
}

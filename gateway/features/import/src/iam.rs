//! Remembers which IAM records of an account were imported, so that the next import finds those that either store has removed.
//!
//! Only two digests of each record are stored. The first covers the record's unique ID, and finds what the source has withdrawn.
//! The second covers only names, and so outlives the record in Cairn.

use std::collections::{BTreeMap, BTreeSet};

use cairn_api::imports::{IamDifferences, IamRecord, IamRecordKind, ImportedIam, RemovedIam};
use cairn_boxed::boxed;
use cairn_identity::iam::documents::{
    GroupDocument, KeyDocument, ManagedPolicy, PolicySet, UserDocument,
};
use cairn_identity::iam::{Directory, DnMapping, Kept as _};
use cairn_identity::ldap::EntryKind;
use cairn_s3::S3Error;
use cairn_service::Service;
use serde_json::json;

use crate::record::digest;

/// The folders of the two kinds of digests.
const IDS: &str = "iam";
const NAMES: &str = "iam-names";

/// Returns all records with their digests. A digest covers a unique ID, so a later user with the same name is not imported.
pub(crate) fn records(all: &Directory) -> BTreeMap<IamRecord, String> {
    let mut records = BTreeMap::new();
    let mut add = |kind, name: &str, holder: &str, id: &str| {
        let digest = digest(json!([kind, name, holder, id]).to_string());
        records.insert(IamRecord::new(kind, name, holder), format!("{digest:.12}"));
    };
    let mut holders: Vec<(IamRecordKind, String, &str, &PolicySet)> = Vec::new();
    for user in all.named::<UserDocument>() {
        add(IamRecordKind::User, &user.name, "", &user.id);
        for group in all.groups_of(user) {
            add(IamRecordKind::Membership, &group.name, &user.name, &user.id);
        }
        holders.push((
            IamRecordKind::UserPolicy,
            user.name.clone(),
            &user.id,
            &user.policies,
        ));
    }
    for group in all.named::<GroupDocument>() {
        add(IamRecordKind::Group, &group.name, "", &group.id);
        holders.push((
            IamRecordKind::GroupPolicy,
            group.name.clone(),
            &group.id,
            &group.policies,
        ));
    }
    for policy in all.named::<ManagedPolicy>() {
        add(IamRecordKind::Policy, &policy.name, "", &policy.id);
    }
    for (id, mapping) in DnMapping::all(all) {
        let (kind, dn) = match mapping.entry() {
            Some((EntryKind::User, dn)) => (IamRecordKind::LdapUserPolicy, dn),
            Some((EntryKind::Group, dn)) => (IamRecordKind::LdapGroupPolicy, dn),
            None => continue,
        };
        holders.push((kind, dn.to_string(), id, &mapping.policies));
    }
    for (kind, holder, id, policies) in holders {
        for policy in all.attached(policies) {
            add(kind, policy.name(), &holder, id);
        }
    }
    records
}

/// IAM ignores the case of names.
fn folded(record: &IamRecord) -> IamRecord {
    IamRecord::new(
        record.kind,
        &record.name.to_lowercase(),
        &record.holder.to_lowercase(),
    )
}

/// Returns the digest by which [`removed_iam`] names a record.
#[must_use]
pub fn iam_name_digest(record: &IamRecord) -> String {
    format!("{:.12}", digest(json!(folded(record)).to_string()))
}

/// Returns the name digests of all records and access keys.
fn name_digests(all: &Directory) -> BTreeSet<String> {
    let keys = all.named::<UserDocument>().flat_map(|user| {
        let record =
            |key: &KeyDocument| IamRecord::new(IamRecordKind::AccessKey, &key.id, &user.name);
        user.keys.iter().map(record)
    });
    let records = records(all).into_keys().chain(keys);
    records.map(|record| iam_name_digest(&record)).collect()
}

/// A stored set of digests. The first byte of a digest selects one of 256 documents.
struct DigestSet {
    prefix: String,
    pages: BTreeMap<String, BTreeSet<String>>,
}

impl DigestSet {
    async fn read(service: &Service, folder: &str, account: &str) -> Result<Self, S3Error> {
        let prefix = format!("imports/{folder}/{}/", digest(account));
        let pages = service.documents.list(&prefix).await?.into_iter();
        let pages = pages.map(|page| (page.name, page.document)).collect();
        Ok(Self { prefix, pages })
    }

    fn digests(&self) -> BTreeSet<String> {
        self.pages.values().flatten().cloned().collect()
    }

    async fn replace(self, service: &Service, digests: BTreeSet<String>) -> Result<(), S3Error> {
        let emptied = |name: &String| (name.clone(), BTreeSet::new());
        let mut pages: BTreeMap<_, _> = self.pages.keys().map(emptied).collect();
        for digest in digests {
            let name = format!("{}{digest:.2}", self.prefix);
            pages.entry(name).or_default().insert(digest);
        }
        for (name, page) in pages {
            if self.pages.get(&name) != Some(&page) {
                service.documents.overwrite(&name, &page).await?;
            }
        }
        Ok(())
    }
}

/// Returns the imported records that `account` no longer has.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn removed_iam(
    service: &Service,
    account: &str,
    all: &Directory,
) -> Result<RemovedIam, S3Error> {
    let names = DigestSet::read(service, NAMES, account).await?;
    let ids = DigestSet::read(service, IDS, account).await?.digests();
    Ok(RemovedIam {
        digests: &names.digests() - &name_digests(all),
        has_unnamed: names.pages.is_empty()
            && !ids.is_subset(&records(all).into_values().collect()),
    })
}

/// Marks the records of `account` that the source has as imported, and returns the other records.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn record_imported_iam(
    service: &Service,
    account: &str,
    all: &Directory,
    imported: &ImportedIam,
) -> Result<IamDifferences, S3Error> {
    let of_source: BTreeSet<String> = imported.records.iter().map(iam_name_digest).collect();
    let stored_ids = DigestSet::read(service, IDS, account).await?;
    let (ids_before, mut ids) = (stored_ids.digests(), BTreeSet::new());
    let mut differences = IamDifferences::default();
    for (record, digest) in records(all) {
        if !of_source.contains(&iam_name_digest(&record)) {
            if !ids_before.contains(&digest) {
                differences.only_here.push(record);
                continue;
            }
            differences.withdrawn.push(record);
        }
        ids.insert(digest);
    }
    let stored_names = DigestSet::read(service, NAMES, account).await?;
    let mut names = &stored_names.digests() | &(&of_source & &name_digests(all));
    // The operator is told to remove these records, so their removal withdraws no access that the source grants.
    for record in differences.withdrawn.iter().chain(&imported.outdated) {
        names.remove(&iam_name_digest(record));
    }
    stored_names.replace(service, names).await?;
    stored_ids.replace(service, ids).await?;
    Ok(differences)
}

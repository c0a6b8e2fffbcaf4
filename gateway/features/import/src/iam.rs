//! Remembers which IAM records of an account were imported, so that the next import finds those that the source has withdrawn.
//!
//! Only a digest of each record is stored. The first byte of the digest selects one of 256 documents.

use std::collections::{BTreeMap, BTreeSet};

use cairn_api::imports::{IamDifferences, IamRecord, IamRecordKind};
use cairn_boxed::boxed;
use cairn_identity::iam::documents::{GroupDocument, ManagedPolicy, PolicySet, UserDocument};
use cairn_identity::iam::{Directory, DnMapping, Kept as _};
use cairn_identity::ldap::EntryKind;
use cairn_s3::S3Error;
use cairn_service::Service;
use serde_json::json;

use crate::record::digest;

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

/// Marks the records of `account` that the source has as imported, and returns the other records.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn record_imported_iam(
    service: &Service,
    account: &str,
    all: &Directory,
    of_source: &[IamRecord],
) -> Result<IamDifferences, S3Error> {
    let of_source: BTreeSet<IamRecord> = of_source.iter().map(folded).collect();
    let prefix = format!("imports/iam/{}/", digest(account));
    let stored = service.documents.list(&prefix).await?;
    let before: BTreeMap<String, BTreeSet<String>> = stored
        .into_iter()
        .map(|page| (page.name, page.document))
        .collect();
    let mut pages: BTreeMap<_, _> = before
        .keys()
        .map(|name| (name.clone(), BTreeSet::new()))
        .collect();
    let mut differences = IamDifferences::default();
    for (record, digest) in records(all) {
        let page = format!("{prefix}{digest:.2}");
        if !of_source.contains(&folded(&record)) {
            if !before
                .get(&page)
                .is_some_and(|known| known.contains(&digest))
            {
                differences.only_here.push(record);
                continue;
            }
            differences.withdrawn.push(record);
        }
        pages.entry(page).or_default().insert(digest);
    }
    for (name, page) in pages {
        if before.get(&name) != Some(&page) {
            service.documents.overwrite(&name, &page).await?;
        }
    }
    Ok(differences)
}

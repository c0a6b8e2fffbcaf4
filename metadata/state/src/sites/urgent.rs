//! Applies the parts of a received row that may not wait for its round: those that take access away or protect data.
//!
//! The whole row is merged later, or never if its sender is lost. `cairn_sites::interim_stamp` explains how a change that also
//! grants access takes effect in part.

use bytes::Bytes;
use cairn_sites::settings::{
    CREATION, GUARDED, POLICY, SHARED_REPLICATION, WEBSITE, tests_object_tags,
};
use cairn_sites::{Attribute, Row as _, SiteVectors, interim_stamp};
use cairn_wire::metadata::{SharedBucket, SharedVersion, Stamps};

use super::access::{self, Sides};
use super::buckets::{self, OBJECT_LOCK};
use super::encoding::{stamp, stamp_bytes};
use super::versioning::VERSIONING;
use super::versions::{self, Merging};
use super::{Source, names, uniting, version_row};
use crate::apply::{Context, Stop, Transaction, objects, settings};
use crate::keyspace::object::ObjectRow;
use crate::query::retention::retentions;

/// Applies the restrictions in the settings of a bucket.
pub(super) fn restrict_bucket(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    received: &SharedBucket,
) -> Result<(), Stop> {
    let (key, row) = buckets::checked(context, source, received)?;
    // A long row arrives in pieces. The piece with its creation has all settings that can restrict.
    if !row.settings.contains_key(&CREATION) || names::find(txn, &key)?.is_none() {
        return Ok(());
    }
    let Some(own) = buckets::read(txn, &key)? else {
        return Ok(());
    };
    let own = uniting::side(own, &uniting::seen(txn, &key)?, vectors.own)?;
    let other = uniting::side(row, &received.seen, vectors.sender)?;
    let mut merged = own.merge(&other, uniting::stricter);
    own.break_ties(&other, &mut merged, uniting::stricter);
    let mut kinds = [GUARDED.as_slice(), &[WEBSITE]].concat();
    // A new bucket with the same name protects only its own versions.
    if !own.is_replaced_by(&other) {
        kinds.extend([OBJECT_LOCK, VERSIONING]);
    }
    match own.restrictions(&other, merged, &kinds, stricter) {
        Some(restricted) => uniting::store(txn, context, source, &key, &own.row, restricted),
        None => Ok(()),
    }
}

/// Returns `later` with the restrictions of `earlier`. `None` means that the bucket has never had the setting.
fn stricter(kind: u32, earlier: Option<&Bytes>, later: Option<&Bytes>) -> Option<Bytes> {
    match (kind, later) {
        // Disabling a changed rule until its round would leave the versions of that time without replicas.
        (SHARED_REPLICATION, _) => later.cloned(),
        (WEBSITE, Some(_)) if earlier.is_none_or(Bytes::is_empty) => Some(Bytes::new()),
        (OBJECT_LOCK, None) => earlier.cloned(),
        // A bucket without this setting has versioning enabled.
        (VERSIONING, None) => None,
        (_, Some(later)) => Some(uniting::stricter(kind, earlier, later).unwrap_or_default()),
        (_, None) => uniting::stricter(kind, earlier, &Bytes::new()),
    }
}

/// Applies the revoked grants, the legal hold and a longer retention of a version, and its tags if the policy of its bucket
/// tests tags. Nothing tells whether a tag grants or denies, but a grant by a tag exposes no version that its author has deleted.
pub(super) fn restrict_version(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    received: &SharedVersion,
) -> Result<(), Stop> {
    let may_restrict = |stamps: &Stamps| {
        !stamps.acl.is_empty() || !stamps.tags.is_empty() || !stamps.protections.is_empty()
    };
    if !received.stamps.as_ref().is_some_and(may_restrict) {
        return Ok(());
    }
    let (key, mut row) = versions::of_message(received.clone())?;
    let Some((bucket, found)) = versions::find(txn, &key)? else {
        return Ok(());
    };
    access::admit(context, row.stamps.get_or_insert_default())?;
    objects::attributes(context, row.attributes.clone())?;
    let other = version_row::read(&row)?;
    source.check(other.stamps())?;
    let mut restricted = version_row::read(&found.row)?;
    // The deleting site has lifted the locks of a tombstone.
    if !other.is_tombstone() {
        let until_ms = retentions(&found.row).newest.map_or(0, |one| one.until_ms);
        restricted.lock = other.lock.without_releases(until_ms);
    }
    if let Some(tags) = other.attributes.get(&Attribute::Tags)
        && let Some(policy) = txn.get(&settings::key(bucket.id, POLICY)?)?
        && tests_object_tags(&policy.document)
    {
        restricted.attributes.insert(Attribute::Tags, *tags);
    }
    let mut restricted = version_row::write(&restricted);
    let sides = Sides {
        own: &found.row,
        received: &row,
        vectors,
    };
    take_revocations(&sides, &mut restricted)?;
    let merging = Merging {
        context,
        source,
        key: &key,
    };
    match merging.merged_row(txn, vectors, &found.row, &restricted)? {
        Some(merged) => merging.change(txn, &bucket, found, merged),
        None => Ok(()),
    }
}

/// Gives a row the received access control list, as far as merging that list grants nothing.
fn take_revocations(sides: &Sides<'_>, row: &mut ObjectRow) -> Result<(), Stop> {
    let received = sides.received.stamps.clone().unwrap_or_default();
    let stamps = row.stamps.get_or_insert_default();
    let (own_stamp, mut changed) = (stamp(&stamps.acl)?, stamp(&received.acl)?);
    let own = access::acl_of(sides.own);
    let mut acl = access::acl_of(sides.received).cloned();
    if received.acl.is_empty() || access::stricter_acl(acl.as_ref(), own).as_ref() == own {
        return Ok(());
    }
    // The merge itself reduces a list in conflict.
    if changed > own_stamp && !sides.have_acl_conflict()? {
        let common = access::stricter_acl(own, acl.as_ref());
        if common != acl {
            (changed, acl) = (interim_stamp(changed).max(own_stamp), common);
        }
    }
    (stamps.acl, stamps.acl_history) = (stamp_bytes(changed), received.acl_history);
    row.attributes.get_or_insert_default().acl = acl;
    Ok(())
}

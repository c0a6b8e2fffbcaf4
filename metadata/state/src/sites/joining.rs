//! Joins other sites with data.
//!
//! The buckets of the store are local until it has everything of the others, so its clients go on using them. Then they are
//! shared like any local bucket, which gives all their rows stamps that no other site covers.
//!
//! A store that was one of these sites before has buckets and accounts in common with them. These keep their stamps, like
//! those of a first site, so the store sends only what the others have never had.

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::{LEVEL_OF_ROUNDS, LEVEL_OF_UNITED_STORES};
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_sites::Vector;
use cairn_sites::settings::SHARED_REPLICATION;
use cairn_store::prefix_end;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{BroughtData, Bucket, FormerMembership, KeyState, Refusal};

use super::progress::Exchange;
use super::{encoding, local_buckets, names};
use crate::apply::{Context, Stop, Transaction, malformed, replication, settings, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::{ProgressKey, SharedBucketKey};
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};

/// Whether the cluster has reached the level at which it can join with data, return and leave.
pub(super) fn exists(context: &Context) -> bool {
    context.has_level(LEVEL_OF_UNITED_STORES)
}

/// Returns the data of a command as far as the feature level knows it.
pub(super) fn known_data(context: &Context, data: Option<BroughtData>) -> Option<BroughtData> {
    let mut data = data.filter(|_| exists(context))?;
    let cluster = context.cluster.as_ref()?;
    if !cluster.has_level(LEVEL_OF_ROUNDS) {
        data.again = None;
    }
    Some(data)
}

/// Returns the former site numbers that the vector will cover. The numbers of the sites that a store joins again are left
/// out, because it may lack changes that they made before it left.
pub(super) fn former_numbers(context: &Context, data: Option<&BroughtData>) -> Result<Bytes, Stop> {
    let stored = &context.cluster()?.former_numbers;
    let Some(again) = data.and_then(|data| data.again.as_ref()) else {
        return Ok(stored.clone());
    };
    let (former, foreign) = (
        encoding::vector(stored)?,
        encoding::vector(&again.foreign_numbers)?,
    );
    let own = former
        .stamps()
        .filter(|stamp| foreign.get(stamp.site).is_none());
    Ok(encoding::vector_bytes(&own.collect()))
}

/// Makes the next stamp exceed those of the sponsor. Otherwise a KMS key that it has destroyed could destroy its namesake here.
pub(super) fn follow_clock(txn: &mut Transaction<'_>, context: &Context, data: &BroughtData) {
    let time_ms = data
        .sponsor_ms
        .min(context.stamp_ms + limits::SITE_CLOCK_AHEAD_MS_MAX);
    if time_ms >= txn.counters().time_ms {
        txn.set_time(time_ms + 1, txn.counters().clock_suspended);
    }
}

/// Makes the buckets local, and gives accounts and keys the first position of the site. They need no change records,
/// because each peer begins with a comparison.
pub(super) fn bring_data(
    txn: &mut Transaction<'_>,
    exchange: &mut Exchange,
    data: &BroughtData,
    position: RowVersion,
) -> Result<(), Stop> {
    let stamp = stamps::stored(Some(position));
    let again = data.again.as_deref();
    let own: Option<BTreeSet<&String>> = again.map(|again| again.own_buckets.iter().collect());
    let mut united = 0;
    for (key, mut bucket) in txn.scan::<BucketKey>(&[BucketKey::PREFIX], usize::MAX)? {
        if data.given_up.contains(&bucket.owner) {
            return Err(Stop::Refused(Refusal::UserConflict, bucket.owner));
        }
        if own.as_ref().is_none_or(|own| own.contains(&bucket.name)) {
            bucket.is_local = true;
            bucket.awaits_sharing = true;
        } else {
            unite(txn, &mut bucket, &stamp)?;
            united += 1;
        }
        txn.put(&key, &bucket);
    }
    let mut known = Vector::default();
    if let Some(again) = again {
        if united != again.united_buckets {
            return Err(Stop::Refused(
                Refusal::BucketNotEmpty,
                "other buckets".to_owned(),
            ));
        }
        delete_revoked(txn, again)?;
        known = encoding::vector(&again.known)?;
    }
    stamp_accounts(txn, &data.given_up, &known, &stamp)?;
    stamp_kms_keys(txn, &stamp)?;
    exchange.brings_data = true;
    exchange.next_bucket = 1;
    Ok(())
}

/// Prepares a bucket for the rows of its namesake. Leaving has disabled its shared replication rules, and that change must not
/// reach the other sites.
fn unite(txn: &mut Transaction<'_>, bucket: &mut Bucket, stamp: &Bytes) -> Result<(), Stop> {
    bucket.is_arriving = true;
    bucket.settings = stamp.clone();
    txn.delete(&settings::key(bucket.id, SHARED_REPLICATION)?);
    replication::shared::follow(txn, bucket, stamp)
}

/// Deletes the records and access keys that the other sites have deleted. Their tombstones may be purged.
fn delete_revoked(txn: &mut Transaction<'_>, again: &FormerMembership) -> Result<(), Stop> {
    for row in &again.deleted {
        let account = match &row.row {
            Some(Row::AccessKey(key)) => {
                txn.delete(&UserKey(key.access_key.clone()));
                &key.account
            }
            Some(Row::Record(row)) => {
                let record = row.record.clone().unwrap_or_default();
                let Ok(kind) = record.kind.try_into() else {
                    return malformed("the kind of a record");
                };
                txn.delete(&RecordKey {
                    account: row.account.clone(),
                    kind,
                    name: record.name,
                });
                &row.account
            }
            _ => return malformed("a deleted row is neither a record nor an access key"),
        };
        // Gateways keep the records of an account until its revision changes.
        let key = AccountKey(account.clone());
        if let Some(mut row) = txn.get(&key)? {
            row.revision = stamps::stored(Some(txn.next_version()));
            txn.put(&key, &row);
        }
    }
    Ok(())
}

/// A row that the sponsor has had keeps its stamp, so that it gives way to later changes.
fn restamp(stored: &mut Bytes, known: &Vector, stamp: &Bytes) -> Result<(), Stop> {
    if known.is_empty() || stored.is_empty() || !known.covers(encoding::stamp(stored)?) {
        stored.clone_from(stamp);
    }
    Ok(())
}

/// An account that is given up loses its stamp and its users, so that nothing of it passes to its namesake.
fn stamp_accounts(
    txn: &mut Transaction<'_>,
    given_up: &[String],
    known: &Vector,
    stamp: &Bytes,
) -> Result<(), Stop> {
    for (key, mut row) in txn.scan::<AccountKey>(&[AccountKey::PREFIX], usize::MAX)? {
        if !given_up.contains(&key.0) {
            restamp(&mut row.stamp, known, stamp)?;
        } else if row.access_key.is_empty() {
            row.stamp.clear();
        } else {
            return Err(Stop::Refused(Refusal::UserConflict, key.0));
        }
        txn.put(&key, &row);
    }
    for (key, mut row) in txn.scan::<RecordKey>(&[RecordKey::PREFIX], usize::MAX)? {
        if given_up.contains(&key.account) {
            txn.delete(&key);
        } else {
            restamp(&mut row.stamp, known, stamp)?;
            txn.put(&key, &row);
        }
    }
    for (key, mut row) in txn.scan::<UserKey>(&[UserKey::PREFIX], usize::MAX)? {
        if given_up.contains(&row.id) {
            txn.delete(&key);
        } else {
            restamp(&mut row.stamp, known, stamp)?;
            txn.put(&key, &row);
        }
    }
    Ok(())
}

/// Both stores can have a version 1 of a key, and only their stamps tell them apart.
fn stamp_kms_keys(txn: &mut Transaction<'_>, stamp: &Bytes) -> Result<(), Stop> {
    for (place, mut key) in txn.scan::<EncryptionKeyKey>(&[EncryptionKeyKey::PREFIX], usize::MAX)? {
        // Its state would destroy a key of the other sites with this ID.
        if key.state() == KeyState::Deleted {
            txn.delete(&place);
            continue;
        }
        key.stamp = stamp.clone();
        key.position = stamp.clone();
        for version in &mut key.versions {
            if version.stamp.is_empty() && !planted(Bug::ExchangeJoinedKeyUnstamped) {
                version.stamp = stamp.clone();
            }
        }
        txn.put(&place, &key);
    }
    Ok(())
}

/// Makes the vector cover the sites that this store has left, so that snapshots show their versions. That must wait until it
/// has everything of its sponsor, which can have left the same sites.
pub(super) fn note_caught_up(context: &Context, exchange: &mut Exchange) -> Result<(), Stop> {
    if exchange.brings_data && !exchange.progress.is_joining {
        let former = encoding::vector(&context.cluster()?.former_numbers)?;
        exchange.progress.vector.join(&former);
    }
    Ok(())
}

/// Deals with the next bucket of a site that has joined or returned. Returns whether it must be called again.
pub(super) fn visit_buckets(txn: &mut Transaction<'_>, context: &Context) -> Result<bool, Stop> {
    let Some(mut progress) = txn.get(&ProgressKey)?.filter(|row| row.next_bucket != 0) else {
        return Ok(false);
    };
    super::serving::require_caught_up(context)?;
    if progress.sharings.len() >= limits::SITE_SHARINGS_MAX {
        return Ok(true);
    }
    let from = Bound::Included(BucketKey(progress.next_bucket).encode());
    let next = txn
        .scan_range::<BucketKey>((from, prefix_end(&[BucketKey::PREFIX])), 1)?
        .pop();
    if let Some((BucketKey(id), bucket)) = next {
        progress.next_bucket = id + 1;
        txn.put(&ProgressKey, &progress);
        visit(txn, context, bucket)?;
    } else if progress.sharings.is_empty() {
        progress.next_bucket = 0;
        progress.brings_data = false;
        txn.put(&ProgressKey, &progress);
    }
    Ok(progress.next_bucket != 0)
}

/// A bucket stays local if the others have taken its name since the check of the join.
fn visit(txn: &mut Transaction<'_>, context: &Context, mut bucket: Bucket) -> Result<(), Stop> {
    if bucket.awaits_sharing && names::find(txn, &SharedBucketKey::of(&bucket))?.is_none() {
        return local_buckets::begin_sharing(txn, context, bucket, true, None);
    }
    bucket.awaits_sharing = false;
    bucket.is_arriving = false;
    txn.put(&BucketKey(bucket.id), &bucket);
    if bucket.is_local {
        local_buckets::take_name(txn, context, &bucket.name)?;
    }
    Ok(())
}

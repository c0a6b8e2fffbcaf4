//! Joins other sites with data.
//!
//! The buckets of the store are local until it has everything of the others, so its clients go on using them. Then they are
//! shared like any local bucket, which gives all their rows stamps that no other site covers.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_UNITED_STORES;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::{BroughtData, Bucket, KeyState, Refusal};

use super::progress::Exchange;
use super::{encoding, local_buckets, names};
use crate::apply::{Context, Stop, Transaction, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::{ProgressKey, SharedBucketKey};
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};

/// Whether the cluster has reached the level at which it can join with data, return and leave.
pub(super) fn exists(context: &Context) -> bool {
    let cluster = context.cluster.as_ref();
    cluster.is_some_and(|cluster| cluster.has_level(LEVEL_OF_UNITED_STORES))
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

/// Makes all buckets local, and gives accounts and keys the first position of the site. They need no change records,
/// because each peer begins with a comparison.
pub(super) fn bring_data(
    txn: &mut Transaction<'_>,
    exchange: &mut Exchange,
    data: &BroughtData,
    position: RowVersion,
) -> Result<(), Stop> {
    let stamp = stamps::stored(Some(position));
    for (key, mut bucket) in txn.scan::<BucketKey>(&[BucketKey::PREFIX], usize::MAX)? {
        if data.given_up.contains(&bucket.owner) {
            return Err(Stop::Refused(Refusal::UserConflict, bucket.owner));
        }
        bucket.is_local = true;
        bucket.awaits_sharing = true;
        txn.put(&key, &bucket);
    }
    stamp_accounts(txn, &data.given_up, &stamp)?;
    stamp_kms_keys(txn, &stamp)?;
    exchange.brings_data = true;
    exchange.next_bucket = 1;
    Ok(())
}

/// An account that is given up loses its stamp and its users, so that nothing of it passes to its namesake.
fn stamp_accounts(
    txn: &mut Transaction<'_>,
    given_up: &[String],
    stamp: &Bytes,
) -> Result<(), Stop> {
    for (key, mut row) in txn.scan::<AccountKey>(&[AccountKey::PREFIX], usize::MAX)? {
        if !given_up.contains(&key.0) {
            row.stamp = stamp.clone();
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
            row.stamp = stamp.clone();
            txn.put(&key, &row);
        }
    }
    for (key, mut row) in txn.scan::<UserKey>(&[UserKey::PREFIX], usize::MAX)? {
        if given_up.contains(&row.id) {
            txn.delete(&key);
        } else {
            row.stamp = stamp.clone();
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
    super::require_caught_up(context)?;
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

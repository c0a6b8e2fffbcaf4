//! Makes a site an ordinary store. It keeps its buckets, accounts and keys, and deletes the rows of the exchange in steps.

use std::ops::Bound;

use crate::query::bucket_snapshots::has_arrived;
use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_model::limits;
use cairn_sites::{Stamp, Vector};
use cairn_store::prefix_end;
use cairn_wire::metadata::{Origin, Refusal, Reply, SiteProgress};

use super::bucket_snapshots::progress_of_bucket;
use super::{encoding, members, progress};
use crate::apply::{
    Context, Stop, Transaction, bucket_snapshots, buckets, generation, replication, reply_with,
    stamps,
};
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::bucket_snapshot::BucketSnapshotTombstoneKey;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::round::{OwedKey, WithheldKey};
use crate::keyspace::site::{
    ConflictKey, FormerBucketKey, HistoryKey, MemberKey, ProgressKey, PurgeKey, RegisterKey,
    RestrictionsKey, ShadowedKey, SharedBucketKey, TombstoneKey,
};
use crate::keyspace::usage::BucketUsageKey;

/// Ends the site. The cluster takes a new site number, so that its later changes are new to any site that it joins.
pub(super) fn leave(
    txn: &mut Transaction<'_>,
    context: &Context,
    number: u32,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let progress = progress::load(txn)?.to_row();
    let position = txn.next_version();
    name_shadowed_buckets(txn)?;
    release_buckets(txn, &progress, &stamps::stored(Some(position)))?;
    let mut cluster = context.cluster()?.clone();
    let mut numbers = encoding::vector(&progress.vector)?;
    numbers.join(&encoding::vector(&cluster.former_numbers)?);
    for row in members::all(txn)? {
        numbers.join(&encoding::vector(&row.numbers)?);
        txn.delete(&MemberKey(row.member));
        if row.member == progress.member {
            members::log(txn, context, &row, position, origin)?;
        }
    }
    // Rows are merged before the vector covers them, but none is newer than this entry.
    let now = encoding::timed(position);
    let sites = numbers
        .stamps()
        .map(|stamp| stamp.site)
        .filter(|site| *site != 0);
    let former: Vector = sites.map(|site| Stamp { site, ..now }).collect();
    cluster.former_numbers = encoding::vector_bytes(&former);
    cluster.site = generation::other_site(cluster.site, number)?;
    cluster.site_rows_from = Bytes::from_static(&[SharedBucketKey::PREFIX]);
    cluster.is_site = false;
    cluster.awaits_sites = false;
    cluster.serves_own = false;
    cluster.is_summing = false;
    cluster.sum_key.clear();
    cluster.sealed_site_key.clear();
    txn.put(&ClusterKey, &cluster);
    txn.delete(&ProgressKey);
    txn.delete(&RestrictionsKey);
    let counters = txn.counters_mut();
    (counters.tombstones, counters.owed, counters.unreadable) = (0, 0, 0);
    delete_next(txn)
}

/// Gives each bucket without a name one, because nothing would report it any more.
fn name_shadowed_buckets(txn: &mut Transaction<'_>) -> Result<(), Stop> {
    for (key, row) in txn.scan::<ShadowedKey>(&[ShadowedKey::PREFIX], usize::MAX)? {
        let mut bucket = buckets::require(txn, row.id)?;
        let start = format!("{:.40}", bucket.name);
        bucket.name = format!("{}-conflict-{}", start.trim_end_matches(['.', '-']), row.id);
        let name = BucketNameKey(bucket.name.clone());
        if txn.get(&name)?.is_some() {
            return Err(Stop::Refused(Refusal::BucketExists, bucket.name));
        }
        txn.delete(&key);
        txn.put(&name, &row);
        txn.put(&BucketKey(row.id), &bucket);
    }
    Ok(())
}

fn release_buckets(
    txn: &mut Transaction<'_>,
    progress: &SiteProgress,
    stamp: &Bytes,
) -> Result<(), Stop> {
    for (key, mut bucket) in txn.scan::<BucketKey>(&[BucketKey::PREFIX], usize::MAX)? {
        // The other sites go on with these rules, and this store would undo what they send.
        if !progress.peers.is_empty() {
            replication::shared::disable(txn, &mut bucket, stamp)?;
        }
        for mut row in bucket_snapshots::rows(txn, bucket.id, usize::MAX)? {
            if !bucket.is_local && !has_arrived(&row, &progress_of_bucket(txn, &bucket)?) {
                row.incomplete = stamp.clone();
            }
            row.bucket.clone_from(&bucket.name);
            bucket_snapshots::save(txn, bucket.id, &row);
        }
        if let Some(mut usage) = txn.get(&BucketUsageKey(bucket.id))? {
            usage.sum.clear();
            usage.stamps.clear();
            txn.put(&BucketUsageKey(bucket.id), &usage);
        }
        bucket.is_local = false;
        bucket.awaits_sharing = false;
        bucket.is_arriving = false;
        bucket.site_options = None;
        txn.put(&key, &bucket);
    }
    Ok(())
}

/// Deletes the next rows that only a site needs.
pub(super) fn delete_next(txn: &mut Transaction<'_>) -> Result<Reply, Stop> {
    let mut cluster = ClusterRow::clone(&txn.cluster()?.unwrap_or_default());
    let mut from = cluster.site_rows_from.to_vec();
    delete_kind::<SharedBucketKey>(txn, &mut from, &[TombstoneKey::PREFIX])?;
    delete_kind::<TombstoneKey>(txn, &mut from, &[PurgeKey::PREFIX])?;
    delete_kind::<PurgeKey>(txn, &mut from, &[RegisterKey::PREFIX])?;
    delete_kind::<RegisterKey>(txn, &mut from, &[ConflictKey::PREFIX])?;
    delete_kind::<ConflictKey>(txn, &mut from, &[HistoryKey::PREFIX])?;
    delete_kind::<HistoryKey>(txn, &mut from, &[FormerBucketKey::PREFIX])?;
    delete_kind::<FormerBucketKey>(txn, &mut from, &[BucketSnapshotTombstoneKey::PREFIX])?;
    let then: &[u8] = if cluster.has_level(LEVEL_OF_ROUNDS) {
        &[OwedKey::PREFIX]
    } else {
        &[]
    };
    delete_kind::<BucketSnapshotTombstoneKey>(txn, &mut from, then)?;
    delete_kind::<OwedKey>(txn, &mut from, &[WithheldKey::PREFIX])?;
    delete_kind::<WithheldKey>(txn, &mut from, &[])?;
    let has_more = !from.is_empty();
    cluster.site_rows_from = from.into();
    txn.put(&ClusterKey, &cluster);
    Ok(reply_with(u64::from(has_more)))
}

/// Deletes some rows if the cursor is in this kind. After the last one, it moves the cursor to `then`.
fn delete_kind<K: KeyKind>(
    txn: &mut Transaction<'_>,
    from: &mut Vec<u8>,
    then: &[u8],
) -> Result<(), Stop> {
    if from.first() != Some(&K::PREFIX) {
        return Ok(());
    }
    let most = limits::COUNT_OBJECTS_PER_ENTRY;
    let rows = txn.scan_range::<K>(
        (Bound::Included(from.clone()), prefix_end(&[K::PREFIX])),
        most,
    )?;
    for (key, _) in &rows {
        txn.delete(key);
    }
    let last = rows.last().filter(|_| rows.len() == most);
    *from = last.map_or_else(|| then.to_vec(), |(key, _)| key.encode());
    Ok(())
}

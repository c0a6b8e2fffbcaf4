//! The sums of buckets. Every change of a version updates the sum in the usage row of its bucket.
//!
//! The versions from before the cluster became a site are added in the order of their keys. Until a version is added, its
//! changes are ignored.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_sites::{Row as _, Stamp, Sum, SumKey};
use cairn_store::prefix_end;
use cairn_wire::metadata::{Reply, SiteProgress};

use super::{encoding, version_row};
use crate::apply::{ApplyError, Context, Stop, Transaction, malformed, reply_with, versions};
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::site::ProgressKey;
use crate::keyspace::usage::{BucketUsageKey, UsageRow};
use crate::keyspace::version::VersionKey;

/// The length of the key of the hashes.
pub(super) const KEY_LEN: usize = 16;
/// The length of the kind and the bucket id at the start of a [`VersionKey`].
const BUCKET_LEN: usize = 9;

/// The key of the hashes. The command is refused if the cluster is no site.
pub(crate) fn key_of(cluster: &ClusterRow) -> Result<SumKey, Stop> {
    match <[u8; KEY_LEN]>::try_from(cluster.sum_key.as_ref()) {
        Ok(bytes) => Ok(SumKey::new(bytes)),
        Err(_) => malformed("the cluster is no site"),
    }
}

/// The part of an encoded [`VersionKey`] that is the same at all sites.
pub(crate) fn shared_name(encoded: &[u8]) -> &[u8] {
    encoded.get(BUCKET_LEN..).unwrap_or_default()
}

/// Reads the sum of a usage row.
pub(crate) fn sum_of(row: &UsageRow) -> Sum {
    Sum(row.sum.as_ref().try_into().map_or(0, u128::from_be_bytes))
}

pub(crate) fn sum_bytes(sum: Sum) -> Bytes {
    Bytes::copy_from_slice(&sum.0.to_be_bytes())
}

/// Updates the sum of a bucket for a version that is new, has changed, or has become a tombstone.
pub(crate) fn replace(
    txn: &mut Transaction<'_>,
    context: &Context,
    (bucket, key): (u64, &[u8]),
    old: Option<&ObjectRow>,
    new: &ObjectRow,
) -> Result<(), Stop> {
    if !context.is_site() {
        return Ok(());
    }
    let (cluster, place) = (context.cluster()?, versions::older_key(bucket, key, new)?);
    if cluster.is_summing && txn.get(&ProgressKey)?.unwrap_or_default().summed < place.encode() {
        return Ok(());
    }
    update(
        txn,
        &key_of(cluster)?,
        &place,
        old,
        new,
        context.merges_safely(),
    )
}

/// Updates the sum of a bucket for a version that is gone without a tombstone.
pub(super) fn remove(
    txn: &mut Transaction<'_>,
    context: &Context,
    place: (u64, &[u8]),
    row: &ObjectRow,
) -> Result<(), Stop> {
    let mut version = version_row::read(row)?;
    version.delete(Stamp::default());
    replace(
        txn,
        context,
        place,
        Some(row),
        &version_row::write(&version),
    )
}

fn update(
    txn: &mut Transaction<'_>,
    key: &SumKey,
    place: &VersionKey,
    old: Option<&ObjectRow>,
    new: &ObjectRow,
    notes_stamps: bool,
) -> Result<(), Stop> {
    let usage = BucketUsageKey(place.bucket);
    let Some(mut row) = txn.get(&usage)? else {
        return Err(ApplyError::Inconsistent("a bucket of a site without its usage").into());
    };
    let old = old.map(version_row::read).transpose()?;
    let new = version_row::read(new)?;
    let mut sum = sum_of(&row);
    sum.replace(key, shared_name(&place.encode()), old.as_ref(), &new);
    row.sum = sum_bytes(sum);
    if notes_stamps && !new.is_tombstone() {
        let stamps = encoding::vector(&row.stamps)?;
        row.stamps = encoding::vector_bytes(&stamps.stamps().chain(new.stamps()).collect());
    }
    txn.put(&usage, &row);
    Ok(())
}

/// Adds the next versions from before the cluster became a site.
pub(crate) fn add_next(txn: &mut Transaction<'_>) -> Result<Reply, Stop> {
    let cluster = txn.cluster()?.filter(|cluster| cluster.is_summing);
    let (Some(cluster), Some(progress)) = (cluster, txn.get(&ProgressKey)?) else {
        return Ok(Reply::default());
    };
    let (key, most) = (key_of(&cluster)?, limits::COUNT_OBJECTS_PER_ENTRY);
    let versions = versions_after(txn, &progress.summed, None, most)?;
    for (place, row) in &versions {
        update(txn, &key, place, None, row, false)?;
    }
    let last = versions.last().filter(|_| versions.len() == most);
    let summed = last
        .map(|(place, _)| place.encode().into())
        .unwrap_or_default();
    txn.put(&ProgressKey, &SiteProgress { summed, ..progress });
    if last.is_none() {
        txn.put(
            &ClusterKey,
            &ClusterRow {
                is_summing: false,
                ..ClusterRow::clone(&cluster)
            },
        );
    }
    Ok(reply_with(u64::from(last.is_some())))
}

/// The next versions of one bucket or of all. A version can move between the newest and the older ones at any time, so both
/// kinds are read in one order, and `after` is the encoded key that it would have as an older one.
pub(crate) fn versions_after(
    txn: &Transaction<'_>,
    after: &[u8],
    bucket: Option<u64>,
    most: usize,
) -> Result<Vec<(VersionKey, ObjectRow)>, Stop> {
    let (all_newest, all_older) = match bucket {
        Some(bucket) => (
            ObjectKey::keys_with(bucket, b""),
            VersionKey::keys_with(bucket, b""),
        ),
        None => (vec![ObjectKey::PREFIX], vec![VersionKey::PREFIX]),
    };
    let (newest_from, older_from) = match VersionKey::decode(after) {
        Ok(VersionKey { bucket, key, .. }) => (ObjectKey { bucket, key }.encode(), after.to_vec()),
        Err(_) => (all_newest.clone(), all_older.clone()),
    };
    // The newest version of the first key can be before the cursor.
    let newest = txn.scan_range::<ObjectKey>(
        (Bound::Included(newest_from), prefix_end(&all_newest)),
        most + 1,
    )?;
    let newest = newest
        .into_iter()
        .filter_map(|(ObjectKey { bucket, key }, row)| {
            let version = RowVersion::from_bytes(&row.version)?;
            Some((
                VersionKey {
                    bucket,
                    key,
                    version,
                },
                row,
            ))
        });
    let mut all =
        txn.scan_range::<VersionKey>((Bound::Excluded(older_from), prefix_end(&all_older)), most)?;
    all.extend(newest.filter(|(place, _)| place.encode().as_slice() > after));
    all.sort_by(|(one, _), (other, _)| {
        (one.bucket, &one.key, other.version).cmp(&(other.bucket, &other.key, one.version))
    });
    all.truncate(most);
    Ok(all)
}

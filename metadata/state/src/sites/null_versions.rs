//! The null versions of a key at a site.
//!
//! A null version names those that it has replaced. If neither of two has replaced the other, both stay: the newer one is the
//! null version, and the older one is a *loser*, which has an id and is listed as a conflict. A loser that
//! [keeps its id](super::losers) is no null version any more.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::Bucket;

use super::{conflicts, losers, names, sums, version_row};
use crate::apply::versions::{self, Deletion, Found};
use crate::apply::{Context, Stop, Transaction, locks, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::TombstoneKey;

/// The tombstones of a key that are read at once. Mostly the first one decides.
const TOMBSTONES_STEP: usize = 8;

pub(super) fn find_each(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
    ids: &[u8],
) -> Result<Vec<Found>, Stop> {
    let mut all = Vec::new();
    for id in ids.chunks(RowVersion::LEN) {
        let found = versions::find(txn, bucket, key, id)?;
        all.extend(found.filter(|found| !version_row::defeat(&found.row).keeps_id));
    }
    Ok(all)
}

/// The null version of a key and its losers, the newest first.
pub(super) fn all(txn: &Transaction<'_>, bucket: u64, key: &[u8]) -> Result<Vec<Found>, Stop> {
    let Some(null) = versions::find_null(txn, bucket, key)? else {
        return Ok(Vec::new());
    };
    let mut all = find_each(txn, bucket, key, &null.row.losers)?;
    all.insert(0, null);
    Ok(all)
}

/// The losers that go with a null version when a client overwrites or deletes it. Their locks can refuse that.
pub(crate) fn losers_of(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: u64,
    key: &[u8],
    null: &ObjectRow,
) -> Result<Vec<Found>, Stop> {
    let losers = find_each(txn, bucket, key, &null.losers)?;
    for loser in &losers {
        locks::check_removal(txn, context, &loser.row, false)?;
    }
    Ok(losers)
}

/// Makes a row name a null version that a client replaces with it.
pub(crate) fn note_replacement(row: &mut ObjectRow, older: &ObjectRow) -> Result<(), Stop> {
    let mut version = version_row::read(row)?;
    version.replace(&version_row::read(older)?);
    let replaced = super::encoding::vector_bytes(&version.replaced);
    row.stamps.get_or_insert_default().replaced = replaced;
    Ok(())
}

/// Takes a version that leaves no tombstone out of the sum and the conflicts of its bucket.
pub(crate) fn forget(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: u64,
    key: &[u8],
    row: &ObjectRow,
) -> Result<(), Stop> {
    sums::remove(txn, context, (bucket, key), row)?;
    conflicts::forget(txn, (bucket, key), row)
}

/// Deletes the losers of a null version that a client deletes. Its tombstone will name them.
pub(crate) fn delete_losers(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    null: &mut ObjectRow,
    deletion: &mut Deletion,
) -> Result<(), Stop> {
    for loser in losers_of(txn, context, bucket.id, key, null)? {
        note_replacement(null, &loser.row)?;
        forget(txn, context, bucket.id, key, &loser.row)?;
        versions::remove(txn, bucket, key, loser, deletion)?;
    }
    null.losers.clear();
    Ok(())
}

/// Makes the newest one the null version and the others its losers, after one has come or gone. `ids` are those that the
/// null version does not name.
pub(crate) fn rank(
    txn: &mut Transaction<'_>,
    bucket: u64,
    key: &[u8],
    ids: &[u8],
) -> Result<(), Stop> {
    let mut losers = all(txn, bucket, key)?;
    losers.extend(find_each(txn, bucket, key, ids)?);
    losers.sort_by(|one, other| one.row.version.cmp(&other.row.version));
    let Some(mut null) = losers.pop() else {
        return Ok(());
    };
    null.row.losers = losers
        .iter()
        .rev()
        .flat_map(|loser| loser.row.version.clone())
        .collect();
    for mut loser in losers {
        conflicts::note_loser(txn, (bucket, key), &loser.row, &null.row)?;
        loser.row.losers = Bytes::new();
        loser.save_as_loser(txn, bucket, key, true)?;
    }
    if null.row.is_loser && !version_row::defeat(&null.row).is_listed() {
        conflicts::forget(txn, (bucket, key), &null.row)?;
    }
    null.save_as_loser(txn, bucket, key, false)
}

/// The version or tombstone of this site that has replaced a null version.
pub(super) fn replacement_of(
    txn: &Transaction<'_>,
    key: &TombstoneKey,
    row: &ObjectRow,
) -> Result<Option<RowVersion>, Stop> {
    let older = version_row::read(row)?;
    if let Some(bucket) = names::find(txn, &key.bucket)? {
        let mut newer = all(txn, bucket.id, &key.key)?;
        newer.extend(losers::with_kept_id(txn, bucket.id, &key.key)?);
        for found in newer {
            let version = version_row::read(&found.row)?;
            if version.replaces(&older) {
                return Ok(Some(version.id));
            }
        }
    }
    let mut after = key.encode();
    let of_key = after
        .get(..after.len() - RowVersion::LEN)
        .unwrap_or_default();
    let end = cairn_store::prefix_end(of_key);
    loop {
        let newer = txn.scan_range::<TombstoneKey>(
            (Bound::Excluded(after.clone()), end.clone()),
            TOMBSTONES_STEP,
        )?;
        if newer.is_empty() {
            return Ok(None);
        }
        for (place, tombstone) in newer {
            if version_row::read(&tombstone.row.unwrap_or_default())?.replaces(&older) {
                return Ok(Some(place.version));
            }
            after = place.encode();
        }
    }
}

/// Like [`replacement_of`], for a version that the change log names and that has no row any more.
pub(crate) fn replacement_of_missing(
    txn: &Transaction<'_>,
    key: &TombstoneKey,
) -> Result<Option<RowVersion>, Stop> {
    let row = ObjectRow {
        version: stamps::stored(Some(key.version)),
        ..ObjectRow::default()
    };
    replacement_of(txn, key, &row)
}

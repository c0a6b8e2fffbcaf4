//! The null versions of a key at a site.
//!
//! A null version names those that it has replaced. If neither of two has replaced the other, both stay: the newer one is the
//! null version, and the older one is a *loser*, which has an id and is listed as a conflict. A loser that
//! [keeps its id](super::losers) is no null version any more.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::{Bucket, DeleteOutcome, Stamps, Versioning};

use super::{conflicts, losers, names, sums, version_row};
use crate::apply::deletions::{Cause, refused, remove_version};
use crate::apply::versions::{self, Deletion, Found, Predecessor, Succession, null_key, put_older};
use crate::apply::{Context, Stop, Transaction, bucket_snapshots, locks, objects, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::TombstoneKey;

/// The tombstones of a key that are read at once. Mostly the first one decides.
const TOMBSTONES_STEP: usize = 8;

impl Found {
    /// Like [`Found::save`], and makes the version a loser or the null version.
    pub(super) fn save_as_loser(
        mut self,
        txn: &mut Transaction<'_>,
        bucket: u64,
        key: &[u8],
        is_loser: bool,
    ) -> Result<(), Stop> {
        if !self.is_newest() && !self.row.versioned {
            txn.delete(&null_key(bucket, key));
        }
        self.row.is_loser = is_loser;
        self.row.versioned = is_loser;
        if self.is_newest() {
            self.save(txn, bucket, key)
        } else {
            put_older(txn, bucket, key, &self.row)
        }
    }

    /// Like [`Found::save`], and makes a null version or a loser an ordinary version with an id.
    pub(super) fn save_with_id(
        &mut self,
        txn: &mut Transaction<'_>,
        bucket: u64,
        key: &[u8],
    ) -> Result<(), Stop> {
        if !self.is_newest() && !self.row.versioned {
            txn.delete(&null_key(bucket, key));
        }
        self.row.is_loser = false;
        self.row.versioned = true;
        self.save(txn, bucket, key)
    }
}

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

/// What a PUT or DELETE finds under a key whose `0x30` row is `current`.
pub(super) fn predecessor(
    context: &Context,
    bucket: &Bucket,
    current: Option<ObjectRow>,
) -> Predecessor {
    let versioning = match bucket.versioning() {
        // The versions of a deleted bucket with the same name stay until their tombstones arrive.
        Versioning::None if context.has_merged(bucket) => Versioning::Suspended,
        versioning => versioning,
    };
    Predecessor {
        current,
        versioning,
    }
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

/// Takes the versions that a client replaces out of the sum, and returns the stamps by which the next version names them.
pub(crate) fn on_replacement(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    succession: &Succession,
) -> Result<Option<Stamps>, Stop> {
    let Some(lost) = succession.lost().filter(|_| context.is_site()) else {
        return Ok(None);
    };
    // The next version has no id yet, and its stamps do not depend on it.
    let mut next = ObjectRow {
        version: lost.version.clone(),
        ..ObjectRow::default()
    };
    let losers = succession.losers.iter().map(|found| &found.row);
    for row in losers.chain([lost]) {
        note_replacement(&mut next, row)?;
        forget(txn, context, bucket.id, key, row)?;
    }
    Ok(next.stamps)
}

/// Makes a row name a null version that a client replaces with it.
fn note_replacement(row: &mut ObjectRow, older: &ObjectRow) -> Result<(), Stop> {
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

/// Deletes an object of a shared bucket without versioning. Other sites need the tombstone of its version.
pub(super) fn delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    predecessor: Predecessor,
    cause: &Cause<'_>,
) -> Result<DeleteOutcome, Stop> {
    // The locks of the version and its losers protect them as they do against a PUT.
    if let Err(stop) = versions::succession(txn, context, bucket, key, predecessor) {
        return refused(stop);
    }
    let Some(mut row) = objects::current(txn, bucket.id, key)? else {
        return Ok(DeleteOutcome::default());
    };
    // A refusal must come before the losers are gone.
    if !row.losers.is_empty()
        && let Err(stop) =
            bucket_snapshots::check_removal(txn, bucket, key, &Found::newest(row.clone()))
    {
        return refused(stop);
    }
    let mut deletion = Deletion::default();
    // Clients expect that no older object takes the place of a deleted one. The tombstone will name the losers.
    for loser in losers_of(txn, context, bucket.id, key, &row)? {
        note_replacement(&mut row, &loser.row)?;
        forget(txn, context, bucket.id, key, &loser.row)?;
        versions::remove(txn, context, bucket, key, loser, &mut deletion)?;
    }
    row.losers.clear();
    let found = Found::newest(row);
    let outcome = remove_version(txn, context, bucket, key, found, cause, &mut deletion)?;
    deletion.complete(txn, context, bucket, key)?;
    Ok(outcome)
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

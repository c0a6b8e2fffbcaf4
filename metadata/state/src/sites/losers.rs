//! The versions that have lost a conflict.
//!
//! A site that finds a conflict notes a [`Defeat`] in the row of the older version. The row travels again, so all sites list
//! the conflict, also those that never had both versions.
//!
//! The loser among [null versions](super::null_versions) goes with the next write of its key. It *keeps its id* instead, as an
//! ordinary version, in two cases:
//!
//! - The bucket has the manual policy, under which only a deletion by id removes a loser.
//! - A client deletes the version `null`. A repetition of that request would otherwise delete the loser.

use cairn_model::format_version::LEVEL_OF_BUCKET_SHARING;
use cairn_model::{RowVersion, limits};
use cairn_sites::Defeat;
use cairn_wire::metadata::{Bucket, ChangeEvent, ChangeRecord, ConflictPolicy, Versioning};

use super::conflicts::{self, written};
use super::encoding::timed;
use super::{access, null_versions, sums, version_row};
use crate::apply::deletions::{self, Cause};
use crate::apply::versions::{self, Deletion, Found};
use crate::apply::{Context, Stop, Transaction, changes, objects, stamps};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::{ConflictKey, ConflictRow, ProgressKey};
use crate::keyspace::version::VersionKey;
use crate::keyspace::{KeyKind as _, rows_of_key};
use crate::query::bucket_snapshots::stamp_of;

/// The newest conflicts or versions of a key that one command reads. Each site adds at most one loser at a time.
const READ_MAX: usize = 2 * (limits::SITE_PEERS_MAX + 1);

/// Whether only clients delete the losers of a bucket.
pub(crate) fn is_manual(bucket: &Bucket) -> bool {
    let options = bucket.site_options.as_ref();
    options.is_some_and(|options| options.conflicts() == ConflictPolicy::Manual)
}

fn keeps_id(row: &ObjectRow) -> bool {
    version_row::defeat(row).keeps_id
}

fn is_null(row: &ObjectRow) -> bool {
    !row.versioned || row.is_loser
}

/// Whether a newer version hides data. It does not if the older version is a delete marker or has the same content.
fn is_hidden_by(older: &ObjectRow, newer: &ObjectRow) -> bool {
    let etag = |row: &ObjectRow| row.attributes.as_ref().map(|one| one.etag.clone());
    !older.delete_marker && etag(older) != etag(newer)
}

/// The listed versions of a key, the newest first.
fn listed(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Vec<(Found, ConflictRow)>, Stop> {
    let mut all = Vec::new();
    if txn.counters().conflicts > 0 {
        let of_key = rows_of_key(ConflictKey::PREFIX, bucket, key);
        for (place, row) in txn.scan::<ConflictKey>(&of_key, READ_MAX)? {
            let found = versions::find(txn, bucket, key, &place.0.version.to_bytes())?;
            all.extend(found.map(|found| (found, row)));
        }
    }
    Ok(all)
}

/// The former null versions of a key. They still name the null versions that they have replaced.
pub(super) fn with_kept_id(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Vec<Found>, Stop> {
    let all = listed(txn, bucket, key)?
        .into_iter()
        .map(|(found, _)| found);
    Ok(all.filter(|found| keeps_id(&found.row)).collect())
}

/// Writes the changed row of a version, and gives its defeat its effect.
pub(super) fn save(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    found: &mut Found,
) -> Result<(), Stop> {
    if keeps_id(&found.row) && is_null(&found.row) {
        let losers = std::mem::take(&mut found.row.losers);
        found.save_with_id(txn, bucket, key)?;
        null_versions::rank(txn, bucket, key, &losers)?;
    } else {
        found.save(txn, bucket, key)?;
    }
    update_list(txn, (bucket, key), &found.row)
}

fn update_list(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    row: &ObjectRow,
) -> Result<(), Stop> {
    let defeat = version_row::defeat(row);
    if defeat.is_listed() {
        let place = ConflictKey(versions::older_key(bucket, key, row)?);
        if txn.get(&place)?.is_none() {
            conflicts::list(txn, (bucket, key), row, stamps::stored(defeat.winner))?;
        }
    } else if defeat.is_superseded && !row.is_loser {
        conflicts::forget(txn, (bucket, key), row)?;
    }
    Ok(())
}

/// Adds to the defeat of a version, as a change of this site.
fn note(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    (key, version): (&[u8], &[u8]),
    defeat: Defeat,
) -> Result<(), Stop> {
    let Some(mut found) = versions::find(txn, bucket.id, key, version)? else {
        return Ok(());
    };
    let (before, position) = (found.row.clone(), txn.next_version());
    let mut shared = version_row::read(&before)?;
    shared.note_defeat(timed(position), defeat);
    found.row = version_row::write(&shared);
    sums::replace(txn, context, (bucket.id, key), Some(&before), &found.row)?;
    save(txn, (bucket.id, key), &mut found)?;
    // Without the id of the bucket, only sites read the record.
    let record = ChangeRecord {
        bucket: 0,
        bucket_owner: bucket.owner.clone(),
        ..changes::of_object(ChangeEvent::RowMerged, bucket, key, &found.row)
    };
    changes::log_at(txn, context, position, record, None)
}

/// Whether all peers accept the stamp that makes a defeat travel.
fn may_share(txn: &Transaction<'_>) -> Result<bool, Stop> {
    let peers = txn.get(&ProgressKey)?.unwrap_or_default().peers;
    let mut heard = peers.iter().filter(|peer| !peer.heard.is_empty());
    Ok(heard.all(|peer| peer.level >= LEVEL_OF_BUCKET_SHARING))
}

/// Lists the conflict of a version that has just been stored. `highest` was the newest version of its key before.
pub(super) fn note_arrival(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    highest: Option<&ObjectRow>,
    received: &ObjectRow,
) -> Result<(), Stop> {
    update_list(txn, (bucket.id, key), received)?;
    // The conflicts among null versions follow from their ranks.
    let Some(highest) = highest.filter(|highest| !is_null(highest) || !is_null(received)) else {
        return Ok(());
    };
    let (older, newer) = if received.version < highest.version {
        (received, highest)
    } else {
        (highest, received)
    };
    let stamp = stamp_of(&older.version);
    if written(newer)?.supersedes(stamp) {
        return Ok(());
    }
    if !may_share(txn)? {
        return conflicts::note(txn, (bucket.id, key), highest, received);
    }
    // Of the versions that a site has written in a row, only the last one is a conflict.
    let pair = [written(older)?, written(newer)?];
    let mut is_new = version_row::defeat(older) == Defeat::default();
    for (other, conflict) in listed(txn, bucket.id, key)? {
        let (lost, winner) = (written(&other.row)?, stamp_of(&conflict.newer));
        if lost.supersedes(stamp) {
            is_new = false;
        } else if !other.row.is_loser
            && !keeps_id(&other.row)
            && pair.iter().any(|one| {
                one.stamp != lost.stamp && one.supersedes(lost.stamp) && !one.supersedes(winner)
            })
        {
            let superseded = Defeat {
                is_superseded: true,
                ..Defeat::default()
            };
            note(txn, context, bucket, (key, &other.row.version), superseded)?;
        }
    }
    if is_new && is_hidden_by(older, newer) {
        let defeat = Defeat {
            winner: RowVersion::from_bytes(&newer.version),
            ..Defeat::default()
        };
        note(txn, context, bucket, (key, &older.version), defeat)?;
    }
    Ok(())
}

/// Makes a loser of the null version `null` an ordinary version.
fn keep(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    loser: &ObjectRow,
    null: &ObjectRow,
) -> Result<(), Stop> {
    let defeat = Defeat {
        winner: RowVersion::from_bytes(&null.version),
        is_superseded: false,
        keeps_id: true,
    };
    note(txn, context, bucket, (key, &loser.version), defeat)
}

fn keeps_losers(context: &Context, bucket: &Bucket) -> bool {
    is_manual(bucket) && context.shares(bucket) && access::is_guarded(context)
}

/// Keeps a loser that a version of another site would replace, if the policy asks for that. Returns whether it has.
pub(super) fn spare(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    row: &ObjectRow,
) -> Result<bool, Stop> {
    if row.is_loser
        && keeps_losers(context, bucket)
        && let Some(null) = versions::find_null(txn, bucket.id, key)?
        && is_hidden_by(row, &null.row)
    {
        keep(txn, context, bucket, key, row, &null.row)?;
        return Ok(true);
    }
    Ok(false)
}

/// Keeps the losers that a write or a deletion of a key would take along, if the policy asks for that. Returns the
/// `current` version as it is stored afterwards.
pub(crate) fn keep_undecided(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    current: Option<ObjectRow>,
) -> Result<Option<ObjectRow>, Stop> {
    if !keeps_losers(context, bucket) || bucket.versioning() == Versioning::Enabled {
        return Ok(current);
    }
    let mut has_kept = false;
    for found in null_versions::all(txn, bucket.id, key)? {
        has_kept |= spare(txn, context, bucket, key, &found.row)?;
    }
    if has_kept {
        objects::current(txn, bucket.id, key)
    } else {
        Ok(current)
    }
}

/// Like [`keep_undecided`], before a write. Under the other policies, a former loser that has become current is overwritten
/// like any object of a bucket without versioning.
pub(crate) fn before_overwrite(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    current: Option<ObjectRow>,
) -> Result<Option<ObjectRow>, Stop> {
    let is_overwritten = bucket.versioning() == Versioning::None && !is_manual(bucket);
    match current {
        Some(row) if is_overwritten && keeps_id(&row) => {
            let cause = Cause::of_client(None);
            remove(txn, context, bucket, key, Found::newest(row), &cause)?;
            objects::current(txn, bucket.id, key)
        }
        current => keep_undecided(txn, context, bucket, key, current),
    }
}

/// Keeps the losers of a null version that a client deletes by its id. Returns that version as it is stored afterwards.
pub(crate) fn before_deletion_by_id(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    null: Found,
) -> Result<Found, Stop> {
    if null.row.losers.is_empty() || !context.shares(bucket) || !access::is_guarded(context) {
        return Ok(null);
    }
    for loser in null_versions::find_each(txn, bucket.id, key, &null.row.losers)? {
        if !loser.row.delete_marker {
            keep(txn, context, bucket, key, &loser.row, &null.row)?;
        }
    }
    Ok(versions::find(txn, bucket.id, key, &null.row.version)?.unwrap_or(null))
}

/// Whether the deletion of a key in a bucket without versioning needs a delete marker, to hide a loser that stays.
pub(crate) fn need_marker(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    current: Option<&ObjectRow>,
) -> Result<bool, Stop> {
    let Some(current) = current.filter(|_| may_have_kept(txn, context, bucket)) else {
        return Ok(false);
    };
    if keeps_id(current) && is_manual(bucket) {
        return Ok(true);
    }
    let older = txn.scan::<VersionKey>(&VersionKey::versions_of(bucket.id, key), READ_MAX)?;
    Ok(older.iter().any(|(_, row)| keeps_id(row)))
}

/// A cluster that has left its sites no longer counts conflicts.
fn may_have_kept(txn: &Transaction<'_>, context: &Context, bucket: &Bucket) -> bool {
    context.has_merged(bucket)
        && access::is_guarded(context)
        && (txn.counters().conflicts > 0 || !context.is_site())
}

/// Removes a [delete marker](need_marker) once it hides nothing, so that the bucket can become empty.
pub(crate) fn remove_lone_marker(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    cause: &Cause<'_>,
) -> Result<(), Stop> {
    if bucket.versioning() != Versioning::None || !may_have_kept(txn, context, bucket) {
        return Ok(());
    }
    let older = txn.scan::<VersionKey>(&VersionKey::versions_of(bucket.id, key), 2)?;
    if let [(_, marker)] = older.as_slice()
        && marker.delete_marker
        && !marker.versioned
        && objects::current(txn, bucket.id, key)?.is_none()
        && let Some(found) = versions::find(txn, bucket.id, key, &marker.version)?
    {
        remove(txn, context, bucket, key, found, cause)?;
    }
    Ok(())
}

fn remove(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    found: Found,
    cause: &Cause<'_>,
) -> Result<(), Stop> {
    let mut deletion = Deletion::default();
    deletions::remove_version(txn, context, bucket, key, found, cause, &mut deletion)?;
    deletion.complete(txn, context, bucket, key)
}

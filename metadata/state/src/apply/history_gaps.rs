//! Records the period in which a removed version was current, so that reads of that period fail instead of being wrong.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::{RowVersion, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::{Bucket, ChangeEvent, ChangeRecord, Reply, Versioning};

use super::{Context, Stop, Transaction, objects, stamps, versions};
use crate::history_gaps::{self, BUCKET_SLOT, HashedPath, OPEN_END};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::change::{ChangeKey, TrimmedKey};
use crate::keyspace::history_gap::{
    HistoryGap, HistoryGapsKey, HistorySeedKey, HistorySeedRow, STORE_GAPS,
};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::version::VersionKey;

/// A version that is deleted for good.
struct Removal {
    place: VersionKey,
    is_marker: bool,
    written_ms: u64,
    removed_ms: u64,
}

/// The version that a command has removed last, and the time of the next newer version of its key.
pub(crate) struct LastRemoval {
    place: VersionKey,
    replaced_ms: u64,
}

/// Only a bucket with versioning has a past. Enabling it again begins a new past.
fn has_past(bucket: &Bucket) -> bool {
    bucket.versioning() == Versioning::Enabled
}

/// Records the removal of a version. The row can still exist, but the other versions of its key must be in place.
pub(crate) fn note_removal(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    row: &ObjectRow,
) -> Result<(), Stop> {
    if !has_past(bucket) || !context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return Ok(());
    }
    let place = versions::older_key(bucket.id, key, row)?;
    let removal = Removal {
        is_marker: row.delete_marker,
        // The tombstone of another site has its time only in its ID.
        written_ms: match row.modified_ms {
            0 => time_of(place.version),
            modified_ms => modified_ms,
        },
        removed_ms: context.now_ms,
        place,
    };
    record(txn, bucket, removal)
}

/// Records that this site does not know which versions a bucket has lost so far.
pub(crate) fn note_unknown_past(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
) -> Result<(), Stop> {
    if !has_past(bucket) || !context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return Ok(());
    }
    let row = HistoryGapsKey {
        bucket: bucket.id,
        slot: BUCKET_SLOT,
    };
    let hashes = Vec::new();
    add(txn, HashedPath { row, hashes }, 0, context.now_ms)
}

/// Records that the store has gone back to its state at `from_ms`, and has lost what it wrote afterwards.
pub(super) fn open_lost_period(txn: &mut Transaction<'_>, from_ms: u64) -> Result<(), Stop> {
    let mut row = txn.get(&STORE_GAPS)?.unwrap_or_default();
    // An open gap must not absorb later gaps, because it may end before them.
    if row.gaps.iter().all(|gap| gap.until_ms != OPEN_END) {
        row.gaps.push(HistoryGap {
            path: Vec::new(),
            from_ms,
            until_ms: OPEN_END,
        });
        txn.put(&STORE_GAPS, &row);
    }
    Ok(())
}

/// Ends the lost period. The entry of a restore has no time stamp, so a later entry has to do that.
pub(super) fn close_lost_period(txn: &mut Transaction<'_>, now_ms: u64) -> Result<(), Stop> {
    let mut row = txn.get(&STORE_GAPS)?.unwrap_or_default();
    let has_begun = |gap: &HistoryGap| gap.until_ms == OPEN_END && gap.from_ms <= now_ms;
    if let Some(index) = row.gaps.iter().position(has_begun) {
        let mut gap = row.gaps.remove(index);
        gap.until_ms = now_ms;
        history_gaps::add(&mut row.gaps, gap);
        txn.put(&STORE_GAPS, &row);
    }
    Ok(())
}

/// Returns the time of the last change, up to which even a rolled-back state is known to be complete.
pub(super) fn last_change_ms(txn: &Transaction<'_>) -> Result<u64, Stop> {
    let trimmed = RowVersion::from_bytes(&txn.get(&TrimmedKey)?.unwrap_or_default().last);
    let last = txn.last_key::<ChangeKey>()?.map(|key| key.0);
    Ok(last.or(trimmed).map_or(0, time_of))
}

/// Deletes the gaps of a deleted bucket.
pub(super) fn remove_all(txn: &mut Transaction<'_>, bucket: u64) -> Result<(), Stop> {
    for (key, _) in txn.scan::<HistoryGapsKey>(&HistoryGapsKey::slots_of(bucket), usize::MAX)? {
        txn.delete(&key);
    }
    Ok(())
}

fn record(txn: &mut Transaction<'_>, bucket: &Bucket, removal: Removal) -> Result<(), Stop> {
    let place = &removal.place;
    let until_ms = replaced_ms(txn, place)?.min(removal.removed_ms);
    let from_ms = removal.written_ms.max(bucket.versioned_since_ms);
    // Without a marker that hid nothing, the key is still absent. Lifecycle rules remove such markers all the time.
    if from_ms >= until_ms || removal.is_marker && !hides_object(txn, place)? {
        return Ok(());
    }
    let path = HashedPath::of_key(bucket.id, &place.key);
    add(txn, path, from_ms, until_ms)
}

fn add(
    txn: &mut Transaction<'_>,
    path: HashedPath,
    from_ms: u64,
    until_ms: u64,
) -> Result<(), Stop> {
    let mut row = txn.get(&path.row)?.unwrap_or_default();
    let gap = HistoryGap {
        path: path.hashes,
        from_ms,
        until_ms,
    };
    if history_gaps::add(&mut row.gaps, gap) {
        txn.put(&path.row, &row);
    }
    Ok(())
}

/// Returns the time of the next newer version of the key, or `u64::MAX` if there is none.
fn replaced_ms(txn: &mut Transaction<'_>, place: &VersionKey) -> Result<u64, Stop> {
    // The store keeps deleted rows for a while. A command that deletes from the newest version down must not pass over
    // them again for each version.
    let last = txn.last_removal.take().filter(|last| {
        let last = &last.place;
        (last.bucket, &last.key) == (place.bucket, &place.key) && last.version > place.version
    });
    let (start, beyond_ms) = match last {
        Some(last) => (last.place.encode(), last.replaced_ms),
        None => (VersionKey::versions_of(place.bucket, &place.key), u64::MAX),
    };
    let newer = (Bound::Included(start), Bound::Excluded(place.encode()));
    let replaced_ms = match txn.last_in_range::<VersionKey>(newer)? {
        Some(row) => row.modified_ms,
        None => objects::current(txn, place.bucket, &place.key)?
            .filter(|row| RowVersion::from_bytes(&row.version) > Some(place.version))
            .map_or(beyond_ms, |row| row.modified_ms.min(beyond_ms)),
    };
    let place = place.clone();
    txn.last_removal = Some(LastRemoval { place, replaced_ms });
    Ok(replaced_ms)
}

/// Whether the next older version of the key is an object.
fn hides_object(txn: &Transaction<'_>, place: &VersionKey) -> Result<bool, Stop> {
    // After the removal of a marker, the object that it hid can be the current version again.
    let current = objects::current(txn, place.bucket, &place.key)?;
    if current.is_some_and(|row| RowVersion::from_bytes(&row.version) < Some(place.version)) {
        return Ok(true);
    }
    let end = prefix_end(&VersionKey::versions_of(place.bucket, &place.key));
    let older = txn.scan_range::<VersionKey>((Bound::Excluded(place.encode()), end), 1)?;
    Ok(older.first().is_some_and(|(_, row)| !row.delete_marker))
}

/// The IDs of the first releases have no time, and count as old.
fn time_of(version: RowVersion) -> u64 {
    version.timed().map_or(0, |timed| timed.time_ms)
}

/// Begins to take the removals of earlier feature levels from the change log. A short log needs no further entry.
pub(super) fn begin_seeding(txn: &mut Transaction<'_>, context: &Context) -> Result<(), Stop> {
    let last = txn.last_key::<ChangeKey>()?.map(|key| key.0);
    let seed = HistorySeedRow {
        last: stamps::stored(last),
        upgraded_ms: context.now_ms,
        ..HistorySeedRow::default()
    };
    seed_page(txn, seed)
}

/// Reads the next changes from before the upgrade.
pub(super) fn seed(txn: &mut Transaction<'_>) -> Result<Reply, Stop> {
    if let Some(seed) = txn.get(&HistorySeedKey)?.filter(HistorySeedRow::is_pending) {
        seed_page(txn, seed)?;
    }
    Ok(Reply::default())
}

fn seed_page(txn: &mut Transaction<'_>, mut seed: HistorySeedRow) -> Result<(), Stop> {
    let mut read = RowVersion::from_bytes(&seed.read);
    // A trim that was proposed before the upgrade can still take unread changes.
    let trimmed = RowVersion::from_bytes(&txn.get(&TrimmedKey)?.unwrap_or_default().last);
    if let Some(lost) = trimmed.filter(|_| trimmed > read) {
        let lost_ms = lost.timed().map_or(u64::MAX, |timed| timed.time_ms);
        (seed.trimmed_ms, read) = (lost_ms.min(seed.upgraded_ms), trimmed);
    }
    let mut changes = Vec::new();
    if let Some(last) = RowVersion::from_bytes(&seed.last).filter(|last| Some(*last) > read) {
        let start = read.map_or(vec![ChangeKey::PREFIX], |read| ChangeKey(read).encode());
        let unread = (
            Bound::Excluded(start),
            Bound::Included(ChangeKey(last).encode()),
        );
        changes = txn.scan_range::<ChangeKey>(unread, limits::TRIM_CHANGES_PER_ENTRY)?;
    }
    for (ChangeKey(position), change) in &changes {
        seed_change(txn, change)?;
        read = Some(*position);
    }
    seed.read = stamps::stored(read);
    if changes.len() < limits::TRIM_CHANGES_PER_ENTRY {
        seed.last = Bytes::new();
        close_lost_period(txn, seed.upgraded_ms)?;
    }
    if seed.known_from_ms() != 0 {
        txn.put(&HistorySeedKey, &seed);
    } else if txn.get(&HistorySeedKey)?.is_some() {
        txn.delete(&HistorySeedKey);
    }
    Ok(())
}

fn seed_change(txn: &mut Transaction<'_>, change: &ChangeRecord) -> Result<(), Stop> {
    close_lost_period(txn, change.time_ms)?;
    if change.event() == ChangeEvent::GenerationBegun {
        open_lost_period(txn, change.time_ms)?;
    }
    if let ChangeEvent::ObjectDeleted | ChangeEvent::LifecycleDeleted = change.event()
        && let Some(version) = RowVersion::from_bytes(&change.version)
        && let Some(bucket) = txn.get(&BucketKey(change.bucket))?.filter(has_past)
    {
        let removal = Removal {
            place: VersionKey {
                bucket: bucket.id,
                key: change.key.to_vec(),
                version,
            },
            is_marker: change.etag.is_empty(),
            written_ms: time_of(version),
            removed_ms: change.time_ms,
        };
        record(txn, &bucket, removal)?;
    }
    Ok(())
}

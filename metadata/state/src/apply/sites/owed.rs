//! The versions and deletions that the vector covers although they are not merged.
//!
//! They belong to the state that this site shares, so a third site gets them too, and a returning site does not drop them.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::{Incarnation, limits};
use cairn_sites::Row as _;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Bucket, ChangeEvent, ChangeRecord, OwedKind, OwedVersion, SettleOwed, SharedVersion,
};

use super::{Source, version_row, versions, withheld};
use crate::apply::{Context, Stop, Transaction, changes, malformed};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::round::OwedKey;
use crate::keyspace::site::{SharedBucketKey, TombstoneKey};
use crate::keyspace::user::AccountKey;

const KINDS: [OwedKind; 3] = [
    OwedKind::Unreadable,
    OwedKind::Replacement,
    OwedKind::Deletion,
];

fn version_of(row: &OwedVersion) -> Result<(TombstoneKey, ObjectRow), Stop> {
    versions::of_message(row.version.clone().unwrap_or_default())
}

/// Whether a bucket has owed versions.
pub(crate) fn is_incomplete(txn: &Transaction<'_>, bucket: &SharedBucketKey) -> Result<bool, Stop> {
    let prefix = OwedKey::keys_of(bucket);
    Ok(txn.counters().owed > 0 && !txn.scan::<OwedKey>(&prefix, 1)?.is_empty())
}

pub(crate) fn find(
    txn: &Transaction<'_>,
    name: &TombstoneKey,
) -> Result<Option<OwedVersion>, Stop> {
    if txn.counters().owed == 0 {
        return Ok(None);
    }
    for kind in KINDS {
        let name = name.clone();
        if let Some(row) = txn.get(&OwedKey { kind, name })? {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

/// Records a version, and logs it for third sites.
pub(super) fn add(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    mut row: OwedVersion,
) -> Result<(), Stop> {
    let (name, version) = version_of(&row)?;
    if row.lacks_annotations {
        // A version that is owed as a whole comes with its annotations.
        if versions::find(txn, &name)?.is_none() || find(txn, &name)?.is_some() {
            return Ok(());
        }
        let message = row.version.get_or_insert_default();
        (message.content, message.has_annotations) = (None, true);
    } else {
        let oldest_ms = remove_superseded(txn, &name, &version)?;
        row.complete_ms = row.complete_ms.min(oldest_ms.unwrap_or(u64::MAX));
        let record = ChangeRecord {
            bucket_name: name.bucket.name.clone(),
            bucket_owner: name.bucket.owner.clone(),
            ..changes::of_object(
                ChangeEvent::RowMerged,
                &Bucket::default(),
                &name.key,
                &version,
            )
        };
        source.log(txn, context, record)?;
    }
    let kind = row.kind();
    txn.put(&OwedKey { kind, name }, &row);
    let counters = txn.counters_mut();
    counters.owed += 1;
    counters.unreadable += u64::from(kind == OwedKind::Unreadable);
    Ok(())
}

/// Removes the owed versions that another one deletes or replaces. No peer has them any more, so they would hold back
/// their successor for good. Returns the time up to which their bucket was complete.
fn remove_superseded(
    txn: &mut Transaction<'_>,
    name: &TombstoneKey,
    row: &ObjectRow,
) -> Result<Option<u64>, Stop> {
    let newer = version_row::read(row)?;
    let mut times = Vec::new();
    for kind in KINDS {
        let name = name.clone();
        let prefix = OwedKey { kind, name }.keys_of_key();
        for (key, owed) in txn.scan::<OwedKey>(&prefix, limits::COUNT_OBJECTS_PER_ENTRY)? {
            let (_, stored) = version_of(&owed)?;
            let older = version_row::read(&stored)?;
            let is_null = !stored.versioned && !older.is_tombstone();
            if older.id == newer.id || is_null && newer.replaces(&older) {
                remove(txn, &key);
                times.push(owed.complete_ms);
            }
        }
    }
    Ok(times.into_iter().min())
}

fn remove(txn: &mut Transaction<'_>, key: &OwedKey) {
    txn.delete(key);
    let counters = txn.counters_mut();
    let unreadable = u64::from(key.kind == OwedKind::Unreadable);
    counters.owed = counters.owed.saturating_sub(1);
    counters.unreadable = counters.unreadable.saturating_sub(unreadable);
}

/// Forgets versions, unless they have changed since the gateway read them.
pub(super) fn settle(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: SettleOwed,
) -> Result<(), Stop> {
    if command.versions.len() > limits::SITE_ROWS_PER_ENTRY {
        return malformed("too many rows for one entry");
    }
    let mut buckets = BTreeSet::new();
    for settled in command.versions {
        let (name, version) = version_of(&settled)?;
        let kind = settled.kind();
        let key = OwedKey { kind, name };
        if let Some(stored) = txn.get(&key)?
            && version_of(&stored)?.1.stamps == version.stamps
        {
            remove(txn, &key);
            buckets.insert(key.name.bucket);
        }
    }
    for bucket in &buckets {
        withheld::release(txn, context, bucket)?;
    }
    Ok(())
}

/// Whether the version has arrived in another way, or was deleted or replaced here.
pub(crate) fn is_settled(txn: &Transaction<'_>, row: &OwedVersion) -> Result<bool, Stop> {
    let (name, version) = version_of(row)?;
    Ok(if row.lacks_annotations {
        versions::find(txn, &name)?.is_none()
    } else if version_row::read(&version)?.is_tombstone() {
        matches!(versions::read_with_domain(txn, &name)?, Some((None, _)))
    } else {
        !versions::examine(txn, row.version.clone().unwrap_or_default())?.needs_content
    })
}

/// The row that other sites get instead of the merged one, if a version or its deletion is owed.
pub(crate) fn relayed(
    txn: &Transaction<'_>,
    name: &TombstoneKey,
) -> Result<Option<SharedVersion>, Stop> {
    let Some(owed) = find(txn, name)?.filter(|row| !row.lacks_annotations) else {
        return Ok(None);
    };
    let (_, row) = version_of(&owed)?;
    let mut version = version_row::read(&row)?;
    if let Some(own) = versions::read(txn, name)? {
        // A lock of this site may have undone the deletion.
        version.merge(&version_row::read(&own)?);
        let tombstone = version.is_tombstone().then(|| version_row::write(&version));
        return tombstone
            .map(|row| versions::to_message(txn, name, 0, row))
            .transpose();
    }
    let mut message = owed.version.unwrap_or_default();
    if !version.is_tombstone() {
        let account = txn.get(&AccountKey(name.bucket.owner.clone()))?;
        message.domain = account.map_or(0, |account| account.domain);
    }
    // The id of the peer's manifest could name another manifest here.
    let no_manifest = Bytes::from_static(&[0; Incarnation::LEN]);
    match message.content.as_mut().and_then(|one| one.place.as_mut()) {
        Some(Place::Pages(list)) => list.manifest = no_manifest,
        Some(Place::PartPages(list)) => list.manifest = no_manifest,
        Some(Place::Inline(_) | Place::Extents(_)) | None => {}
    }
    Ok(Some(message))
}

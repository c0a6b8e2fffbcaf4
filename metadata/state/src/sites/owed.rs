//! The versions and deletions that the vector covers although they are not merged.
//!
//! They belong to the state that this site shares, so a third site is owed them too, and a returning site does not drop them.

use std::collections::BTreeSet;

use cairn_model::limits;
use cairn_sites::Row as _;
use cairn_wire::metadata::{
    Bucket, ChangeEvent, ChangeRecord, OwedKind, OwedVersion, SettleOwed, SharedVersion,
};

use super::{Source, names, version_row, versions, withheld};
use crate::apply::versions::highest;
use crate::apply::{Context, Stop, Transaction, changes, malformed};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::round::OwedKey;
use crate::keyspace::site::{MemberKey, ProgressKey, SharedBucketKey, TombstoneKey};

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

/// Records what a peer is owed itself, unless this site knows it already.
pub(super) fn add_relayed(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    mut version: SharedVersion,
    complete_ms: u64,
) -> Result<(), Stop> {
    let row = OwedVersion {
        kind: version.owed.take().unwrap_or_default(),
        member: std::mem::take(&mut version.owed_by),
        version: Some(version),
        complete_ms,
        ..OwedVersion::default()
    };
    let (name, received) = version_of(&row)?;
    let known = find(txn, &name)?.as_ref().map(version_of).transpose()?;
    if known.is_some_and(|(_, known)| known.stamps == received.stamps) {
        return Ok(());
    }
    add(txn, context, source, row)
}

/// Records a version, and logs it for third sites.
pub(super) fn add(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    mut row: OwedVersion,
) -> Result<(), Stop> {
    if is_settled(txn, &row)? {
        return Ok(());
    }
    let (name, version) = version_of(&row)?;
    if row.lacks_annotations {
        // A version that is owed as a whole comes with its annotations.
        if find(txn, &name)?.is_some() {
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

/// Whether the version has arrived in another way, was deleted or replaced here, or was given up.
pub(crate) fn is_settled(txn: &Transaction<'_>, row: &OwedVersion) -> Result<bool, Stop> {
    let (name, version) = version_of(row)?;
    Ok(if row.lacks_annotations {
        versions::find(txn, &name)?.is_none()
    } else if version_row::read(&version)?.is_tombstone() {
        matches!(versions::read_with_domain(txn, &name)?, Some((None, _)))
    } else {
        !versions::examine(txn, row.version.clone().unwrap_or_default())?.needs_content
            || is_given_up(txn, row.member, &name)?
    })
}

/// Whether the site that owes a version was removed, and a client has since written the key. Nobody can delete the
/// version any more, so this is the only way to end the wait.
fn is_given_up(txn: &Transaction<'_>, member: u32, name: &TombstoneKey) -> Result<bool, Stop> {
    let removed = txn.get(&MemberKey(member))?.filter(|row| row.removed);
    let (Some(removed), Some(bucket)) = (removed, names::find(txn, &name.bucket)?) else {
        return Ok(false);
    };
    let highest = highest(txn, bucket.id, &name.key)?;
    Ok(highest.is_some_and(|row| row.version > removed.stamp))
}

/// Whether a row must wait for those of an earlier kind. A round that is being merged can still add such rows.
pub(crate) fn is_blocked(txn: &Transaction<'_>, key: &OwedKey) -> Result<bool, Stop> {
    if key.kind == OwedKind::Unreadable {
        return Ok(false);
    }
    let (bucket, progress) = (&key.name.bucket, txn.get(&ProgressKey)?.unwrap_or_default());
    let is_merging = progress.merging.iter().any(|one| one.bucket == bucket.name);
    let first = txn.scan::<OwedKey>(&OwedKey::keys_of(bucket), 1)?.pop();
    Ok(progress.is_joining || is_merging || first.is_some_and(|(first, _)| first.kind != key.kind))
}

/// The row that tells another site of an owed version or deletion.
pub(crate) fn relayed(
    txn: &Transaction<'_>,
    name: &TombstoneKey,
) -> Result<Option<SharedVersion>, Stop> {
    let owed = find(txn, name)?.filter(|row| !row.lacks_annotations);
    Ok(owed.map(|row| SharedVersion {
        owed: Some(row.kind),
        owed_by: row.member,
        content: None,
        has_annotations: false,
        ..row.version.unwrap_or_default()
    }))
}

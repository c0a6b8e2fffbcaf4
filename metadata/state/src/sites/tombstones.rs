//! Purges tombstones in the order of their positions, once all peers have confirmed them.

use std::ops::Bound;

use cairn_model::{RowVersion, limits};
use cairn_sites::{Progress, Row as _, Stamp, Vector};
use cairn_store::prefix_end;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{PurgeTombstones, Reply, SharedRow};

use super::encoding::{stamp, timed, vector};
use super::{bucket_snapshots, buckets, members, names, progress, version_row, versions};
use crate::apply::{Context, Stop, Transaction, reply_with, stamps};
use crate::keyspace::KeyKind;
use crate::keyspace::bucket_snapshot::BucketSnapshotTombstoneKey;
use crate::keyspace::site::{
    FormerBucketKey, HistoryKey, PurgeKey, PurgeRow, RegisterKey, RegisterRow, SharedBucketKey,
    TombstoneKey,
};

/// Notes that a tombstone was written at a position.
pub(super) fn queue(txn: &mut Transaction<'_>, key: &impl KeyKind, position: RowVersion) {
    let key = key.encode().into();
    txn.put(&PurgeKey(position), &PurgeRow { key });
    txn.counters_mut().tombstones += 1;
}

/// Writes the tombstone of a register.
pub(super) fn put_register(
    txn: &mut Transaction<'_>,
    key: &RegisterKey,
    row: Row,
    position: RowVersion,
) {
    let row = RegisterRow {
        row: Some(SharedRow { row: Some(row) }),
        position: stamps::stored(Some(position)),
    };
    txn.put(key, &row);
    queue(txn, key, position);
}

/// What a register has instead of an ordinary row.
pub(super) fn register(txn: &Transaction<'_>, key: &RegisterKey) -> Result<Option<Row>, Stop> {
    Ok(txn.get(key)?.and_then(|stored| stored.row?.row))
}

/// The oldest tombstones up to the position `last` that all peers have confirmed.
pub(crate) fn confirmed(
    txn: &Transaction<'_>,
    progress: &Progress,
    last: Stamp,
    most: usize,
) -> Result<Vec<(PurgeKey, PurgeRow)>, Stop> {
    // The store keeps deleted rows for a while, so the search begins after them.
    let purged = progress.horizon.meet(&progress.positions).newest();
    let from = Bound::Excluded(PurgeKey(purged.unwrap_or_default().into()).encode());
    let mut rows = txn.scan_range::<PurgeKey>((from, prefix_end(&[PurgeKey::PREFIX])), most)?;
    let is_confirmed =
        |(key, _): &&(PurgeKey, _)| timed(key.0) <= last && progress.may_purge(timed(key.0));
    rows.truncate(rows.iter().take_while(is_confirmed).count());
    Ok(rows)
}

/// Purges the next tombstones. One that was written again since has a later position, and stays.
pub(crate) fn purge(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PurgeTombstones,
) -> Result<Reply, Stop> {
    let mut exchange = progress::load(txn)?;
    let most = limits::SITE_ROWS_PER_ENTRY;
    let rows = confirmed(txn, &exchange.progress, stamp(&command.last)?, most)?;
    let mut removed = Vector::default();
    for member in members::all(txn)?.iter().filter(|row| row.removed) {
        removed.join(&vector(&member.numbers)?);
    }
    for (PurgeKey(position), row) in &rows {
        let stays = !removed.is_empty()
            && exchange
                .progress
                .keeps_for_return(&creation_of(txn, &row.key)?, &removed);
        let stored = stamps::stored(Some(*position));
        match row.key.first() {
            _ if stays => {}
            Some(&TombstoneKey::PREFIX) => {
                delete_if::<TombstoneKey>(txn, &row.key, |row| row.position == stored)?
            }
            Some(&BucketSnapshotTombstoneKey::PREFIX) => {
                delete_if::<BucketSnapshotTombstoneKey>(txn, &row.key, |row| {
                    row.position == stored
                })?;
            }
            Some(&RegisterKey::PREFIX) => purge_register(txn, &row.key, &stored)?,
            Some(&FormerBucketKey::PREFIX) => {
                delete_if::<FormerBucketKey>(txn, &row.key, |row| row.position == stored)?
            }
            _ => buckets::purge(
                txn,
                context,
                &exchange.progress,
                &SharedBucketKey::decode(&row.key)?,
                *position,
            )?,
        }
        txn.delete(&PurgeKey(*position));
        txn.counters_mut().tombstones = txn.counters().tombstones.saturating_sub(1);
        exchange.progress.purged(timed(*position));
    }
    if !rows.is_empty() {
        progress::store(txn, &exchange)?;
    }
    Ok(reply_with(u64::from(rows.len() == most)))
}

/// The stamps by which a returning site decides whether the row of a tombstone has ever arrived here.
fn creation_of(txn: &Transaction<'_>, key: &[u8]) -> Result<Vec<Stamp>, Stop> {
    let of_version = |key: &TombstoneKey| -> Result<Vec<Stamp>, Stop> {
        let Some(row) = versions::read(txn, key)? else {
            return Ok(Vec::new());
        };
        let version = version_row::read(&row)?;
        Ok(version.replaced.stamps().chain(version.stamps()).collect())
    };
    Ok(match key.first().copied() {
        Some(TombstoneKey::PREFIX) => of_version(&TombstoneKey::decode(key)?)?,
        Some(BucketSnapshotTombstoneKey::PREFIX) => {
            let row = txn.get(&BucketSnapshotTombstoneKey::decode(key)?)?;
            bucket_snapshots::stamps_of(&row.unwrap_or_default())?
        }
        Some(SharedBucketKey::PREFIX) => {
            let key = SharedBucketKey::decode(key)?;
            // One that still has ordinary rows is kept or emptied first.
            let is_gone = names::find(txn, &key)?.is_none();
            let bucket = buckets::read(txn, &key)?.filter(|_| is_gone);
            bucket.map(|bucket| bucket.stamps()).unwrap_or_default()
        }
        Some(RegisterKey::PREFIX) => match RegisterKey::decode(key)? {
            RegisterKey::Annotation(version, _) => of_version(&version)?,
            key => {
                let history = HistoryKey::of(&key).map(|key| txn.get(&key)).transpose()?;
                vector(&history.flatten().unwrap_or_default().seen)?
                    .stamps()
                    .collect()
            }
        },
        _ => Vec::new(),
    })
}

fn purge_register(txn: &mut Transaction<'_>, key: &[u8], position: &[u8]) -> Result<(), Stop> {
    let key = RegisterKey::decode(key)?;
    if txn.get(&key)?.is_some_and(|row| row.position == position) {
        txn.delete(&key);
        if let Some(history) = HistoryKey::of(&key) {
            txn.delete(&history);
        }
    }
    Ok(())
}

fn delete_if<K: KeyKind>(
    txn: &mut Transaction<'_>,
    key: &[u8],
    is_meant: impl Fn(K::Row) -> bool,
) -> Result<(), Stop> {
    let key = K::decode(key)?;
    if txn.get(&key)?.is_some_and(is_meant) {
        txn.delete(&key);
    }
    Ok(())
}

//! Lists the versions that another one has replaced without knowing them.

use bytes::Bytes;
use cairn_sites::{Stamp, Written};
use cairn_wire::metadata::Bucket;

use super::encoding::{timed, vector, vector_bytes};
use crate::apply::{Context, Stop, Transaction, versions};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::{ConflictKey, ConflictRow, ProgressKey, SharedBucketKey};
use crate::keyspace::{KeyKind as _, rows_of_key};
use crate::query::bucket_snapshots::stamp_of;

/// The newest conflicts of a key that a new one is compared with. Each site has at most one that is not superseded.
const COMPARED: usize = cairn_model::limits::SITE_PEERS_MAX + 1;

/// Returns [`ObjectRow::knew`] for a new version of a key whose visible version is `current`.
pub(crate) fn knowledge(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    current: Option<&ObjectRow>,
) -> Result<Option<Bytes>, Stop> {
    if !context.is_site() {
        return Ok(None);
    }
    // The vector of the site stays behind this bucket while another bucket has a backlog. That matters only for a key
    // with versions.
    let merged = if !bucket.is_local && (current.is_some() || txn.counters().conflicts > 0) {
        super::rounds::vector_of(txn, &SharedBucketKey::of(bucket))?
    } else {
        vector(&txn.get(&ProgressKey)?.unwrap_or_default().vector)?
    };
    let current = current.map(|row| stamp_of(&row.version));
    Ok(Some(vector_bytes(&Written::knowledge(
        context.cluster()?.site,
        &merged,
        current,
    ))))
}

fn written_with(stamp: Stamp, knew: Option<&Bytes>) -> Result<Written, Stop> {
    Ok(Written {
        stamp,
        knew: knew.map(|knew| vector(knew)).transpose()?,
    })
}

/// When a version was written, and what its site had then.
pub(crate) fn written(row: &ObjectRow) -> Result<Written, Stop> {
    written_with(stamp_of(&row.version), row.knew.as_ref())
}

/// Lists the conflict between a received version and the highest one so far, if they have one. A delete marker that loses is
/// no conflict, and neither is equal content, because nothing is hidden then. From feature level 22 on,
/// [`note_arrival`](super::losers::note_arrival) does this.
pub(super) fn note(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    highest: &ObjectRow,
    received: &ObjectRow,
) -> Result<(), Stop> {
    let (older, newer) = if received.version < highest.version {
        (received, highest)
    } else {
        (highest, received)
    };
    let etag = |row: &ObjectRow| row.attributes.as_ref().map(|one| one.etag.clone());
    let pair = [written(older)?, written(newer)?];
    let [Written { stamp, .. }, winner] = &pair;
    if older.delete_marker || winner.supersedes(*stamp) || etag(older) == etag(newer) {
        return Ok(());
    }
    let listed =
        txn.scan::<ConflictKey>(&rows_of_key(ConflictKey::PREFIX, bucket, key), COMPARED)?;
    for (place, row) in listed {
        let other = written_with(timed(place.0.version), row.knew.as_ref())?;
        if other.supersedes(*stamp) {
            return Ok(());
        }
        if pair.iter().any(|one| one.supersedes(other.stamp))
            && txn.get(&place.0)?.is_none_or(|version| !version.is_loser)
        {
            txn.delete(&place);
        }
    }
    list(txn, (bucket, key), older, newer.version.clone())
}

/// Lists a null version that a newer one hides. It takes space that clients do not expect, so equal content is listed too.
pub(super) fn note_loser(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    loser: &ObjectRow,
    null: &ObjectRow,
) -> Result<(), Stop> {
    // A cluster that has left the sites keeps its losers, but no list of them.
    if txn.get(&ProgressKey)?.is_none() {
        return Ok(());
    }
    let listed = txn.get(&ConflictKey(versions::older_key(bucket, key, loser)?))?;
    if loser.delete_marker || listed.is_some_and(|row| row.newer == null.version) {
        return Ok(());
    }
    list(txn, (bucket, key), loser, null.version.clone())
}

pub(super) fn list(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    older: &ObjectRow,
    newer: Bytes,
) -> Result<(), Stop> {
    let row = ConflictRow {
        newer,
        knew: older.knew.clone(),
    };
    txn.put(&ConflictKey(versions::older_key(bucket, key, older)?), &row);
    txn.counters_mut().conflicts += 1;
    Ok(())
}

/// Removes the conflict of a version that is deleted.
pub(super) fn forget(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    row: &ObjectRow,
) -> Result<(), Stop> {
    let place = ConflictKey(versions::older_key(bucket, key, row)?);
    if txn.counters().conflicts > 0 && txn.get(&place)?.is_some() {
        txn.delete(&place);
    }
    Ok(())
}

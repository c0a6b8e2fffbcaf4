//! The snapshots of buckets as sites share them. A snapshot can only become incomplete and then deleted, so a merge keeps
//! the row that has come further.

use crate::query::bucket_snapshots::has_arrived;
use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_model::format_version::{LEVEL_OF_BUCKET_SNAPSHOTS, LEVEL_OF_ROUNDS};
use cairn_sites::{Stamp, Vector};
use cairn_wire::metadata::{
    Bucket, BucketSharing, BucketSnapshot, ChangeEvent, ChangeRecord, Refusal, SiteProgress,
};

use super::{Source, buckets, encoding, names, progress, rounds, tombstones};
use crate::apply::{
    self, Context, Stop, Transaction, bucket_snapshots as local, changes, malformed, stamps,
};
use crate::keyspace::bucket_snapshot::{BucketSnapshotKey, BucketSnapshotTombstoneKey};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::round::OwedKey;
use crate::keyspace::site::{MemberKey, ProgressKey, SharedBucketKey};

/// A snapshot, as all sites name it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BucketSnapshotName {
    pub(crate) bucket: SharedBucketKey,
    pub(crate) name: String,
    pub(crate) stamp: Bytes,
}

impl BucketSnapshotName {
    pub(crate) fn of(row: BucketSnapshot) -> Self {
        Self {
            bucket: SharedBucketKey {
                name: row.bucket,
                owner: row.bucket_owner,
            },
            name: row.name,
            stamp: row.stamp,
        }
    }
}

/// Whether the cluster has reached the level of snapshots.
pub(super) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_BUCKET_SNAPSHOTS)
}

/// The vector for a new snapshot. The command is refused with the name of a peer of an older release, which would stop
/// merging at the row.
pub(crate) fn vector_of_new(txn: &Transaction<'_>, bucket: &Bucket) -> Result<Bytes, Stop> {
    progress::require_level_of_peers(txn, LEVEL_OF_BUCKET_SNAPSHOTS, Refusal::TooSoon)?;
    let mut vector = progress::load(txn)?.progress.vector;
    vector.join(&rounds::vector_of(txn, &SharedBucketKey::of(bucket))?);
    Ok(encoding::vector_bytes(&vector))
}

/// The stored progress, with the vector up to which one bucket is complete.
pub(crate) fn progress_of_bucket(
    txn: &Transaction<'_>,
    bucket: &Bucket,
) -> Result<SiteProgress, Stop> {
    let Some(mut progress) = txn.get(&ProgressKey)? else {
        return Ok(SiteProgress::default());
    };
    if txn
        .cluster()?
        .is_some_and(|cluster| cluster.has_level(LEVEL_OF_ROUNDS))
    {
        let key = SharedBucketKey::of(bucket);
        let vector = before_owed(txn, &progress, &key, rounds::vector_of(txn, &key)?)?;
        progress.vector = encoding::vector_bytes(&vector);
    }
    Ok(progress)
}

/// Takes a vector back to before the round in which a peer has left the bucket incomplete. Its later snapshots may show an
/// owed version.
fn before_owed(
    txn: &Transaction<'_>,
    progress: &SiteProgress,
    bucket: &SharedBucketKey,
    vector: Vector,
) -> Result<Vector, Stop> {
    if txn.counters().owed == 0 {
        return Ok(vector);
    }
    let Some((_, owed)) = txn.scan::<OwedKey>(&OwedKey::keys_of(bucket), 1)?.pop() else {
        return Ok(vector);
    };
    let numbers = match progress.peers.iter().find(|one| one.member == owed.member) {
        Some(peer) => peer.positions.clone(),
        None => {
            txn.get(&MemberKey(owed.member))?
                .unwrap_or_default()
                .numbers
        }
    };
    let numbers = encoding::vector(&numbers)?;
    let lowered = vector.stamps().map(|mut stamp| {
        if numbers.get(stamp.site).is_some() {
            stamp.time_ms = stamp.time_ms.min(owed.complete_ms);
        }
        stamp
    });
    Ok(lowered.collect())
}

/// The row of a snapshot or of its tombstone.
pub(crate) fn read(
    txn: &Transaction<'_>,
    name: &BucketSnapshotName,
) -> Result<Option<BucketSnapshot>, Stop> {
    if let Some(tombstone) = txn.get(&BucketSnapshotTombstoneKey(name.stamp.clone()))? {
        return Ok(Some(tombstone));
    }
    let Some(bucket) = names::find(txn, &name.bucket)? else {
        return Ok(None);
    };
    Ok(txn.get(&BucketSnapshotKey {
        bucket: bucket.id,
        name: name.name.clone(),
        stamp: name.stamp.clone(),
    })?)
}

/// The stamps of the changes of a snapshot.
pub(crate) fn stamps_of(row: &BucketSnapshot) -> Result<Vec<Stamp>, Stop> {
    let all = [&row.stamp, &row.incomplete, &row.deleted, &row.shared].into_iter();
    all.filter_map(|stamp| encoding::optional_stamp(stamp).transpose())
        .collect()
}

pub(crate) fn put_tombstone(
    txn: &mut Transaction<'_>,
    mut row: BucketSnapshot,
    position: RowVersion,
) {
    let key = BucketSnapshotTombstoneKey(row.stamp.clone());
    row.position = stamps::stored(Some(position));
    txn.put(&key, &row);
    tombstones::queue(txn, &key, position);
}

fn record(event: ChangeEvent, bucket: u64, row: &BucketSnapshot) -> ChangeRecord {
    ChangeRecord {
        bucket_owner: row.bucket_owner.clone(),
        ..local::record(event, bucket, row)
    }
}

/// Whether a snapshot waits for the end of the sharing of its bucket. Other sites would take it for complete too early.
pub(crate) fn is_withheld(txn: &Transaction<'_>, row: &BucketSnapshot) -> Result<bool, Stop> {
    let sharings = txn.get(&ProgressKey)?.unwrap_or_default().sharings;
    Ok(row.deleted.is_empty() && sharings.iter().any(|sharing| waits_for(row, sharing)))
}

fn waits_for(row: &BucketSnapshot, sharing: &BucketSharing) -> bool {
    let is_own = row.position == row.stamp || row.position < sharing.begun;
    sharing.with_snapshots && sharing.name == row.bucket && is_own
}

/// Stamps and logs the snapshots of a bucket whose versions are all shared.
pub(super) fn share(
    txn: &mut Transaction<'_>,
    context: &Context,
    sharing: &BucketSharing,
) -> Result<(), Stop> {
    for mut row in local::rows(txn, sharing.bucket, usize::MAX)? {
        if waits_for(&row, sharing) {
            let position = txn.next_version();
            row.shared = stamps::stored(Some(position));
            local::save(txn, sharing.bucket, &row);
            changes::log_at(
                txn,
                context,
                position,
                record(ChangeEvent::RowMerged, 0, &row),
                None,
            )?;
        }
    }
    Ok(())
}

/// Merges a snapshot of another site, and returns the key of its bucket.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    mut row: BucketSnapshot,
) -> Result<SharedBucketKey, Stop> {
    let key = buckets::checked_key(&row.bucket, &row.bucket_owner)?;
    local::check_name(&row.bucket, &row.name)?;
    encoding::vector(&row.vector)?;
    source.check(stamps_of(&row)?)?;
    if row.stamp.is_empty() {
        return malformed("a snapshot without a stamp");
    }
    match read(txn, &BucketSnapshotName::of(row.clone()))? {
        Some(own) if !own.deleted.is_empty() => {}
        None if !row.deleted.is_empty() => {
            let position = source.log(txn, context, record(ChangeEvent::RowMerged, 0, &row))?;
            put_tombstone(txn, row, position);
        }
        None => {
            let bucket = buckets::require_local(txn, context, source, &key)?;
            let position = source.log(
                txn,
                context,
                record(ChangeEvent::SnapshotCreated, bucket.id, &row),
            )?;
            row.position = stamps::stored(Some(position));
            local::insert(txn, bucket, &row);
        }
        Some(mut own) if !row.deleted.is_empty() => {
            let bucket = buckets::require_local(txn, context, source, &key)?;
            let position = source.log(
                txn,
                context,
                record(ChangeEvent::SnapshotDeleted, bucket.id, &own),
            )?;
            own.deleted.clone_from(&row.deleted);
            local::remove_unless_read(txn, bucket.clone(), &own)?;
            put_tombstone(txn, row, position);
            buckets::remove_if_emptied(txn, context, source, &bucket)?;
        }
        Some(mut own) if own.incomplete.is_empty() && !row.incomplete.is_empty() => {
            let bucket = buckets::require_local(txn, context, source, &key)?;
            source.log(
                txn,
                context,
                record(ChangeEvent::SnapshotIncomplete, bucket.id, &own),
            )?;
            own.incomplete = row.incomplete;
            local::save(txn, bucket.id, &own);
        }
        Some(_) => {}
    }
    Ok(key)
}

/// Marks the snapshots that change because a merge adds or removes a stored version. One that is still arriving is expected
/// to change, so its own site decides.
pub(super) fn mark_holders(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    version: &ObjectRow,
) -> Result<(), Stop> {
    let holders = local::holders(txn, bucket, key, version, usize::MAX)?;
    if holders.is_empty() {
        return Ok(());
    }
    let progress = progress_of_bucket(txn, bucket)?;
    for mut row in holders {
        if !row.deleted.is_empty() {
            // The snapshot has stayed only for a job, which must fail instead of giving an incomplete result.
            let current = apply::buckets::require(txn, bucket.id)?;
            local::remove(txn, current, &row);
        } else if row.incomplete.is_empty() && has_arrived(&row, &progress) {
            let position = txn.next_version();
            changes::log_at(
                txn,
                context,
                position,
                record(ChangeEvent::SnapshotIncomplete, bucket.id, &row),
                None,
            )?;
            row.incomplete = stamps::stored(Some(position));
            local::save(txn, bucket.id, &row);
        }
    }
    Ok(())
}

//! Creates and deletes the snapshots of buckets, and protects the versions that they hold.
//!
//! A bucket with snapshots keeps its versioning. So no write replaces a version, and only deletions by id need a check.

use std::ops::Bound;

use crate::query::bucket_snapshots::{BucketSnapshotBorders, VersionSource};
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_model::limits::{BUCKET_SNAPSHOTS_MAX, BUCKET_SNAPSHOTS_NAMED_MAX};
use cairn_model::planted::{Bug, planted};
use cairn_store::prefix_end;
use cairn_wire::metadata::{
    Bucket, BucketSnapshot, ChangeEvent, ChangeRecord, CreateBucketSnapshot, DeleteBucketSnapshot,
    Job, Refusal, Reply, Versioning,
};

use super::versions::Found;
use super::{
    ApplyError, Context, Stop, Transaction, buckets, changes, jobs, malformed, refuse, stamps,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::bucket_snapshot::BucketSnapshotKey;
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::usage::BucketUsageKey;
use crate::keyspace::version::VersionKey;
use crate::sites::hooks::{self, BucketEvent};

/// Creates a snapshot. It reads no version.
pub(super) fn create(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: CreateBucketSnapshot,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    check_name(&bucket.name, &command.name)?;
    if bucket.versioning() != Versioning::Enabled {
        return refuse(Refusal::BucketState);
    }
    let namesakes = BucketSnapshotKey::keys_named(bucket.id, &command.name);
    if !txn.scan::<BucketSnapshotKey>(&namesakes, 1)?.is_empty() {
        return refuse(Refusal::BucketExists);
    }
    if bucket.snapshots >= BUCKET_SNAPSHOTS_MAX {
        return refuse(Refusal::TooMany);
    }
    let position = txn.next_version();
    let stamp = stamps::stored(Some(position));
    let usage = txn.get(&BucketUsageKey(bucket.id))?.unwrap_or_default();
    let mut row = BucketSnapshot {
        bucket: bucket.name.clone(),
        bucket_owner: bucket.owner.clone(),
        name: command.name,
        stamp: stamp.clone(),
        position: stamp.clone(),
        scheduled: command.scheduled,
        objects: usage.usage.unwrap_or_default().objects,
        ..BucketSnapshot::default()
    };
    let creating = BucketEvent::CreatingSnapshot(&bucket, &mut row);
    hooks::on_bucket(txn, context, creating)?;
    let record = record(ChangeEvent::SnapshotCreated, bucket.id, &row);
    changes::log_at(txn, context, position, record, command.origin.as_ref())?;
    insert(txn, bucket, &row);
    Ok(Reply {
        version: stamp,
        ..Reply::default()
    })
}

/// Deletes a snapshot. Its versions stay, until a client or a lifecycle rule deletes them.
pub(super) fn delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: DeleteBucketSnapshot,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let key = BucketSnapshotKey::of_id(bucket.id, &command.snapshot.unwrap_or_default());
    let Some(row) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchBucket);
    };
    // A job that has started since the gateway looked may read this snapshot.
    if let Some(checked) = &command.checked_jobs
        && context.has_safe_restores()
        && jobs::has_open_besides(txn, &checked.names)?
    {
        return refuse(Refusal::InUse);
    }
    let position = txn.next_version();
    let record = record(ChangeEvent::SnapshotDeleted, bucket.id, &row);
    changes::log_at(txn, context, position, record, command.origin.as_ref())?;
    remove(txn, bucket.clone(), &row);
    let deleted = BucketEvent::SnapshotDeleted(&bucket, &row, position);
    hooks::on_bucket(txn, context, deleted)?;
    Ok(Reply::default())
}

pub(crate) fn check_name(bucket: &str, name: &str) -> Result<(), Stop> {
    BucketSnapshotAlias { bucket, name }
        .check()
        .or_else(|_| malformed("the name of a snapshot"))
}

/// The record of a change of a snapshot.
pub(crate) fn record(event: ChangeEvent, bucket: u64, row: &BucketSnapshot) -> ChangeRecord {
    ChangeRecord {
        event: event.into(),
        bucket,
        bucket_name: row.bucket.clone(),
        name: row.name.clone(),
        snapshot: row.stamp.clone(),
        ..ChangeRecord::default()
    }
}

/// Writes the row of a snapshot that its bucket counts already.
pub(crate) fn save(txn: &mut Transaction<'_>, bucket: u64, row: &BucketSnapshot) {
    txn.put(&BucketSnapshotKey::of(bucket, row), row);
    txn.borders = None;
}

pub(crate) fn insert(txn: &mut Transaction<'_>, mut bucket: Bucket, row: &BucketSnapshot) {
    save(txn, bucket.id, row);
    bucket.snapshots += 1;
    txn.put(&BucketKey(bucket.id), &bucket);
}

pub(crate) fn remove(txn: &mut Transaction<'_>, mut bucket: Bucket, row: &BucketSnapshot) {
    txn.delete(&BucketSnapshotKey::of(bucket.id, row));
    txn.borders = None;
    bucket.snapshots = bucket.snapshots.saturating_sub(1);
    txn.put(&BucketKey(bucket.id), &bucket);
}

/// Removes a snapshot that another site has deleted. A schedule spares the snapshots that jobs read, but sees only the jobs
/// of its own site. So a scheduled snapshot stays here, marked as deleted, until the jobs of this site have ended.
///
/// An incomplete snapshot never stays, because nothing would tell after the job that its result is incomplete. Below feature
/// level 28, no job names a snapshot.
pub(crate) fn remove_unless_read(
    txn: &mut Transaction<'_>,
    bucket: Bucket,
    row: &BucketSnapshot,
) -> Result<(), Stop> {
    let alias = BucketSnapshotAlias {
        bucket: &bucket.name,
        name: &row.name,
    }
    .to_string();
    let may_stay = row.scheduled && row.incomplete.is_empty();
    if may_stay && jobs::has_open(txn, |job| job.snapshots.contains(&alias))? {
        save(txn, bucket.id, row);
    } else {
        remove(txn, bucket, row);
    }
    Ok(())
}

/// Removes the deleted snapshots that have stayed only for this job, if the job has ended.
pub(super) fn release(txn: &mut Transaction<'_>, job: &Job) -> Result<(), Stop> {
    if job.ended_ms == 0 {
        return Ok(());
    }
    for alias in &job.snapshots {
        if let Some(alias) = BucketSnapshotAlias::split(alias)
            && let Some(bucket) = txn.get(&BucketNameKey(alias.bucket.to_owned()))?
        {
            let namesakes = BucketSnapshotKey::keys_named(bucket.id, alias.name);
            for (_, row) in txn.scan::<BucketSnapshotKey>(&namesakes, usize::MAX)? {
                if !row.deleted.is_empty() {
                    let bucket = buckets::require(txn, bucket.id)?;
                    remove_unless_read(txn, bucket, &row)?;
                }
            }
        }
    }
    Ok(())
}

pub(crate) fn rows(
    txn: &Transaction<'_>,
    bucket: u64,
    most: usize,
) -> Result<Vec<BucketSnapshot>, Stop> {
    let rows = txn.scan::<BucketSnapshotKey>(&BucketSnapshotKey::keys_of(bucket), most)?;
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

/// Up to `most` snapshots that hold a stored version.
pub(crate) fn holders(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    key: &[u8],
    row: &ObjectRow,
    most: usize,
) -> Result<Vec<BucketSnapshot>, Stop> {
    if bucket.snapshots == 0 {
        return Ok(Vec::new());
    }
    let borders = match txn.borders.take() {
        Some(known) if known.bucket() == bucket.id => known,
        _ => BucketSnapshotBorders::new(bucket.id, rows(txn, bucket.id, usize::MAX)?)?,
    };
    let holders = borders
        .holders(txn, key, row, most)?
        .into_iter()
        .cloned()
        .collect();
    txn.borders = Some(borders);
    Ok(holders)
}

/// Refuses the deletion of a version that a snapshot holds.
pub(crate) fn check_removal(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    key: &[u8],
    found: &Found,
) -> Result<(), Stop> {
    if planted(Bug::BucketSnapshotLosesVersion) && !found.is_newest() {
        return Ok(());
    }
    let holders = holders(txn, bucket, key, &found.row, BUCKET_SNAPSHOTS_NAMED_MAX + 1)?;
    if holders.is_empty() {
        return Ok(());
    }
    Err(Stop::Refused(Refusal::HeldBySnapshot, names(&holders)))
}

/// Refuses the command if the bucket has snapshots.
pub(crate) fn require_none(txn: &Transaction<'_>, bucket: &Bucket) -> Result<(), Stop> {
    if bucket.snapshots == 0 {
        return Ok(());
    }
    let first = rows(txn, bucket.id, BUCKET_SNAPSHOTS_NAMED_MAX + 1)?;
    Err(Stop::Refused(Refusal::HasSnapshots, names(&first)))
}

fn names(rows: &[BucketSnapshot]) -> String {
    let named: Vec<&str> = rows
        .iter()
        .take(BUCKET_SNAPSHOTS_NAMED_MAX)
        .map(|row| row.name.as_str())
        .collect();
    let rest = if rows.len() > named.len() {
        " and others"
    } else {
        ""
    };
    format!("{}{rest}", named.join(", "))
}

impl VersionSource for Transaction<'_> {
    fn current(&self, key: &ObjectKey) -> Result<Option<ObjectRow>, ApplyError> {
        self.get(key)
    }

    fn older_than(&self, place: &VersionKey) -> Result<Option<ObjectRow>, ApplyError> {
        let end = prefix_end(&VersionKey::versions_of(place.bucket, &place.key));
        let first = self
            .scan_range::<VersionKey>((Bound::Excluded(place.encode()), end), 1)?
            .pop();
        Ok(first.map(|(_, row)| row))
    }
}

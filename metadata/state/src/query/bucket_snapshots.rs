//! Lists the snapshots of a bucket, and tells what they show and hold (`docs/internals/bucket-snapshots.md`).

mod border;
mod diff;

use std::collections::BTreeSet;

use crate::keyspace::bucket_snapshot::BucketSnapshotKey;
use cairn_model::RowVersion;
use cairn_sites::{Stamp, Vector};
use cairn_wire::metadata::{
    BucketSnapshot, BucketSnapshotId, BucketSnapshotState, BucketSnapshotsAnswer, DueVersion,
    GetBucketSnapshots, ListedBucketSnapshot, SiteProgress,
};

pub(crate) use border::{BucketSnapshotBorder, BucketSnapshotBorders, VersionSource};
pub(crate) use diff::diff;

use crate::apply::ApplyError;
use crate::query::{QueryError, Rows, versions};
use crate::sites::hooks;

/// The stamp in the id of a version. One from before feature level 8 gives the default stamp.
pub(crate) fn stamp_of(version: &[u8]) -> Stamp {
    RowVersion::from_bytes(version)
        .and_then(RowVersion::timed)
        .unwrap_or_default()
}

fn vector_of(bytes: &[u8]) -> Vector {
    Vector::from_bytes(bytes).unwrap_or_default()
}

fn scan(rows: &Rows<'_>, prefix: &[u8]) -> Result<Vec<BucketSnapshot>, ApplyError> {
    rows.scan::<BucketSnapshotKey>(prefix)
        .map(|row| Ok(row?.1))
        .collect()
}

/// The border of a snapshot, if it still exists.
pub(super) fn border(
    rows: &Rows<'_>,
    bucket: u64,
    id: &BucketSnapshotId,
) -> Result<Option<BucketSnapshotBorder>, ApplyError> {
    rows.get(&BucketSnapshotKey::of_id(bucket, id))?
        .map(BucketSnapshotBorder::of)
        .transpose()
}

/// Whether this cluster has all rows of a bucket that the site of a snapshot had when it made it. `progress` is that of
/// [`hooks::arrival_of_bucket`].
#[must_use]
pub(crate) fn has_arrived(row: &BucketSnapshot, progress: &SiteProgress) -> bool {
    if row.position == row.stamp || progress.member == 0 {
        return true;
    }
    if !row.shared.is_empty() {
        return vector_of(&progress.vector).covers(stamp_of(&row.shared));
    }
    if row.vector.is_empty() {
        return !progress.is_joining;
    }
    vector_of(&progress.vector).covers(stamp_of(&row.stamp))
}

fn state(row: &BucketSnapshot, progress: &SiteProgress) -> BucketSnapshotState {
    let position = stamp_of(&row.position);
    let mut peers = progress.peers.iter();
    if !has_arrived(row, progress) {
        BucketSnapshotState::Arriving
    } else if !row.incomplete.is_empty() {
        BucketSnapshotState::Incomplete
    } else if row.vector.is_empty() || peers.all(|peer| vector_of(&peer.confirmed).covers(position))
    {
        BucketSnapshotState::Complete
    } else {
        BucketSnapshotState::Unconfirmed
    }
}

/// A bucket with all of its snapshots, or with the one that has a name.
pub(crate) fn get(
    rows: &Rows<'_>,
    query: GetBucketSnapshots,
) -> Result<BucketSnapshotsAnswer, ApplyError> {
    let Some(bucket) = crate::query::bucket(rows, query.bucket)? else {
        return Ok(BucketSnapshotsAnswer::default());
    };
    let mut found = if query.name.is_empty() {
        scan(rows, &BucketSnapshotKey::keys_of(bucket.id))?
    } else {
        scan(rows, &BucketSnapshotKey::keys_named(bucket.id, &query.name))?
    };
    // A name stays with the snapshot that had it first here, so that its readers never see another one.
    found.sort_by(|one, other| one.position.cmp(&other.position));
    if !query.name.is_empty() {
        found.truncate(1);
    }
    let progress = hooks::arrival_of_bucket(rows, &bucket)?;
    let own_numbers = vector_of(&progress.positions);
    let mut names = BTreeSet::new();
    let mut snapshots = Vec::new();
    for row in found {
        let stamp = stamp_of(&row.stamp);
        let state = if names.insert(row.name.clone()) {
            state(&row, &progress)
        } else {
            BucketSnapshotState::Shadowed
        };
        snapshots.push(ListedBucketSnapshot {
            is_own: row.position == row.stamp || own_numbers.get(stamp.site).is_some(),
            name: row.name,
            stamp: row.stamp,
            created_ms: stamp.time_ms,
            objects: row.objects,
            scheduled: row.scheduled,
            state: state.into(),
        });
    }
    snapshots.sort_by(|one, other| one.stamp.cmp(&other.stamp));
    Ok(BucketSnapshotsAnswer {
        bucket: Some(bucket),
        snapshots,
    })
}

/// Leaves out the older versions that snapshots hold. Each pass of the lifecycle rules would send entries for them in vain.
pub(crate) fn spare_held(
    rows: &Rows<'_>,
    bucket: u64,
    due: Vec<DueVersion>,
) -> Result<Vec<DueVersion>, QueryError> {
    if due.is_empty() {
        return Ok(due);
    }
    let snapshots = scan(rows, &BucketSnapshotKey::keys_of(bucket))?;
    if snapshots.is_empty() {
        return Ok(due);
    }
    let borders = BucketSnapshotBorders::new(bucket, snapshots)?;
    let mut free = Vec::new();
    for version in due {
        if let Some(row) = versions::by_id(rows, bucket, &version.key, &version.version)?
            && borders.holders(rows, &version.key, &row, 1)?.is_empty()
        {
            free.push(version);
        }
    }
    Ok(free)
}

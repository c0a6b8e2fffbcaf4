//! Converts rows and documents to the messages of the JSON API.

use cairn_api::bucket_snapshots::{
    BucketSnapshot, BucketSnapshotChange, BucketSnapshotDiff, BucketSnapshotDifference,
    BucketSnapshotSchedule, BucketSnapshotState, BucketSnapshotVersion,
};
use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_objects::{Timestamp, VersionId};
use cairn_wire::metadata as wire;

use crate::schedule::ScheduleDocument;

/// `owner` is the schedule that will delete the snapshot.
pub(crate) fn snapshot(
    alias: BucketSnapshotAlias<'_>,
    row: &wire::ListedBucketSnapshot,
    owner: Option<&ScheduleDocument>,
) -> BucketSnapshot {
    BucketSnapshot {
        name: row.name.clone(),
        alias: alias.to_string(),
        created: Timestamp::from_millis(row.created_ms).to_iso8601(),
        objects: row.objects,
        scheduled: row.scheduled,
        schedule: owner.map(|schedule| schedule.name.as_str().to_owned()),
        state: match row.state() {
            wire::BucketSnapshotState::Complete => BucketSnapshotState::Complete,
            wire::BucketSnapshotState::Unconfirmed => BucketSnapshotState::Unconfirmed,
            wire::BucketSnapshotState::Incomplete => BucketSnapshotState::Incomplete,
            wire::BucketSnapshotState::Arriving => BucketSnapshotState::Arriving,
            wire::BucketSnapshotState::Shadowed => BucketSnapshotState::Shadowed,
        },
    }
}

pub(crate) fn schedule(document: &ScheduleDocument) -> BucketSnapshotSchedule {
    BucketSnapshotSchedule {
        name: document.name.as_str().to_owned(),
        every_seconds: document.every_seconds,
        keep: document.keep,
        next: document.next().to_iso8601(),
        problem: document.problem.clone(),
    }
}

pub(crate) fn diff(page: &wire::BucketSnapshotDiff) -> BucketSnapshotDiff {
    let differing = page.keys.iter().filter(|key| !key.is_equal);
    BucketSnapshotDiff {
        keys: differing.map(difference).collect(),
        next: (!page.next.is_empty()).then(|| String::from_utf8_lossy(&page.next).into_owned()),
    }
}

fn difference(row: &wire::DifferingKey) -> BucketSnapshotDifference {
    BucketSnapshotDifference {
        key: String::from_utf8_lossy(&row.key).into_owned(),
        change: match (&row.from, &row.to) {
            (None, _) => BucketSnapshotChange::Added,
            (Some(_), None) => BucketSnapshotChange::Deleted,
            (Some(_), Some(_)) => BucketSnapshotChange::Changed,
        },
        from: row.from.as_ref().map(version),
        to: row.to.as_ref().map(version),
    }
}

fn version(row: &wire::ListedVersion) -> BucketSnapshotVersion {
    let id = VersionId::of_row(row.versioned, &row.version);
    let written = Timestamp::from_millis(row.modified_ms);
    BucketSnapshotVersion {
        version_id: id.to_string(),
        size: row.length,
        etag: row.etag.clone(),
        modified: id.commit_time().unwrap_or(written).to_iso8601(),
    }
}

//! The snapshots of a bucket, and their schedules.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The name of the schedule that is meant if a request names none.
pub const DEFAULT_SCHEDULE: &str = "default";

fn default_schedule() -> String {
    DEFAULT_SCHEDULE.to_owned()
}

/// The snapshots of a bucket and its schedules.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshots {
    /// The snapshots, the oldest first.
    pub snapshots: Vec<BucketSnapshot>,
    /// The default schedule.
    #[schema(required)]
    pub schedule: Option<BucketSnapshotSchedule>,
    /// All schedules of this site: the default schedule first, and then the others by name.
    #[serde(default)]
    pub schedules: Vec<BucketSnapshotSchedule>,
}

/// A frozen state of a bucket.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshot {
    /// The name.
    pub name: String,
    /// The bucket name under which S3 clients read the snapshot.
    pub alias: String,
    /// When the snapshot was created.
    #[schema(format = DateTime)]
    pub created: String,
    /// The objects that the bucket had at that time.
    pub objects: u64,
    /// Whether a schedule has created the snapshot.
    pub scheduled: bool,
    /// The schedule of this site that will delete the snapshot, if there is one.
    #[serde(default)]
    pub schedule: Option<String>,
    /// Whether the snapshot has all its versions.
    pub state: BucketSnapshotState,
}

/// Whether a snapshot has all its versions. Without sites, every snapshot is `complete`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BucketSnapshotState {
    /// All sites hold its versions.
    Complete,
    /// Another site may have deleted a version before learning of the snapshot.
    Unconfirmed,
    /// Another site has deleted some of its versions.
    Incomplete,
    /// Its versions have not all reached this site.
    Arriving,
    /// Another snapshot had the name first at this site.
    Shadowed,
}

impl BucketSnapshotState {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::Unconfirmed => "unconfirmed",
            Self::Incomplete => "incomplete",
            Self::Arriving => "arriving",
            Self::Shadowed => "shadowed",
        }
    }
}

/// Sets a schedule.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBucketSnapshotSchedule {
    /// The period: a duration such as `1h`, or a number of seconds.
    #[serde(deserialize_with = "crate::typed::text")]
    #[schema(required, value_type = Value)]
    pub every: Option<String>,
    /// How many snapshots are kept, as a number or a text.
    #[serde(deserialize_with = "crate::typed::count")]
    #[schema(required, value_type = Value)]
    pub keep: Option<u64>,
    /// Allows a lower `keep` to delete existing snapshots.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// When snapshots are created, and how many of them are kept.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshotSchedule {
    /// The name. The default schedule has the name `default`.
    #[serde(default = "default_schedule")]
    pub name: String,
    /// The period.
    pub every_seconds: u64,
    /// How many of its snapshots the schedule keeps.
    pub keep: u64,
    /// When the next snapshot is due.
    #[schema(format = DateTime)]
    pub next: String,
    /// Why the last attempt has failed.
    #[schema(required)]
    pub problem: Option<String>,
}

/// A schedule that was just set, and what that has changed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshotScheduleChange {
    /// The new schedule.
    #[serde(flatten)]
    pub schedule: BucketSnapshotSchedule,
    /// The schedule that had this name before.
    #[serde(default)]
    pub replaced: Option<BucketSnapshotSchedule>,
    /// The snapshots of earlier schedules with this name. They stay until somebody deletes them.
    #[serde(default)]
    pub earlier_snapshots: u64,
    /// The names of the snapshots that were deleted because they exceed `keep`.
    #[serde(default)]
    pub deleted_snapshots: Vec<String>,
}

/// Creates a writable bucket from a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewFork {
    /// The name of the new bucket.
    pub to: String,
}

/// A page of the objects that differ between two states of a bucket.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshotDiff {
    /// The objects, by key.
    pub keys: Vec<BucketSnapshotDifference>,
    /// What to send as `after` to get the next page. It is null in the last page.
    #[schema(required)]
    pub next: Option<String>,
}

/// An object that differs.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshotDifference {
    /// The key.
    pub key: String,
    /// What has happened to the object.
    pub change: BucketSnapshotChange,
    /// The version in the snapshot.
    #[schema(required)]
    pub from: Option<BucketSnapshotVersion>,
    /// The version in the other snapshot, or in the present.
    #[schema(required)]
    pub to: Option<BucketSnapshotVersion>,
}

/// What has happened to an object since a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BucketSnapshotChange {
    /// The snapshot lacks the object.
    Added,
    /// The size, the ETag, the headers or the user metadata differ.
    Changed,
    /// Only the snapshot has the object.
    Deleted,
}

impl BucketSnapshotChange {
    /// Returns the name that people and programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
        }
    }
}

/// A version of an object that differs.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BucketSnapshotVersion {
    /// The ID of the version.
    pub version_id: String,
    /// The length in bytes.
    pub size: u64,
    /// The ETag, without quotes.
    pub etag: String,
    /// The time of the commit, which selects the version in a read of the past. The null version has its `Last-Modified`.
    #[schema(format = DateTime)]
    pub modified: String,
}

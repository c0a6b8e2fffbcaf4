//! Creates, lists and deletes the snapshots of buckets, also on a schedule (`docs/internals/bucket-snapshots.md`).
//!
//! The object service reads them, and jobs restore and fork them. Every function can fail with `AccessDenied`,
//! `NoSuchBucket` and `ServiceUnavailable`.

mod fork;
mod job;
mod manage;
mod messages;
mod open_jobs;
mod schedule;

pub use job::BucketSnapshotsJob;
pub use manage::{BucketSnapshots, list_aliases};
pub use schedule::{ScheduleName, StoredSchedule};

/// The permanent job that carries out the schedules.
pub const JOB_NAME: &str = "snapshot-schedules";

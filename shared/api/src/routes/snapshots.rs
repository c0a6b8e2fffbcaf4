//! The routes for frozen states of buckets.

use crate::route::NoContent;
use crate::{bucket_snapshots, jobs};

routes! {
    tag "snapshots" as SNAPSHOTS_ROUTES;

    /// Lists the snapshots of a bucket, the oldest first, and its schedules
    ///
    /// Needs `s3:ListBucketVersions`.
    ListSnapshots: Get "/v1/buckets/{bucket}/snapshots" -> 200 bucket_snapshots::BucketSnapshots;
        access Policies;
        path bucket = "albums";

    /// Freezes a bucket with versioning
    ///
    /// Needs `cairn:CreateSnapshot`.
    CreateSnapshot: Put "/v1/buckets/{bucket}/snapshots/{name}" -> 201 bucket_snapshots::BucketSnapshot;
        access Policies;
        path bucket = "albums";
        path name = "monday";

    /// Lists the next objects that differ from a snapshot
    ///
    /// Needs `s3:ListBucketVersions`. A page can be empty although another one follows.
    DiffSnapshot: Get "/v1/buckets/{bucket}/snapshots/{name}/diff" -> 200 bucket_snapshots::BucketSnapshotDiff;
        access Policies;
        path bucket = "albums";
        path name = "monday";
        query to: &str, about("Another snapshot. By default the present.");
        query prefix: &str, about("What the keys begin with.");
        query after: &str, about("`next` of the previous page.");

    /// Creates a bucket, and a job that copies the snapshot into it by reference
    ///
    /// Needs `s3:CreateBucket`, `s3:CreateJob` and the permissions for the copies. The job `restore` restores a snapshot.
    ForkSnapshot: Post "/v1/buckets/{bucket}/snapshots/{name}/fork" -> 201 jobs::Job;
        access Policies;
        path bucket = "albums";
        path name = "monday";
        request bucket_snapshots::NewFork = {"to": "trial"};

    /// Deletes a snapshot; its versions stay
    ///
    /// Needs `cairn:DeleteSnapshot`.
    DeleteSnapshot: Delete "/v1/buckets/{bucket}/snapshots/{name}" -> 204 NoContent;
        access Policies;
        path bucket = "albums";
        path name = "monday";

    /// Replaces the default schedule, and carries it out at once
    ///
    /// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`. If the period changes, the earlier snapshots stay.
    PutSnapshotSchedule: Put "/v1/buckets/{bucket}/snapshot-schedule" -> 200 bucket_snapshots::BucketSnapshotScheduleChange;
        access Policies;
        path bucket = "albums";
        request bucket_snapshots::NewBucketSnapshotSchedule = {"every": "1d", "keep": 7};

    /// Ends the default schedule; its snapshots stay
    ///
    /// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`.
    DeleteSnapshotSchedule: Delete "/v1/buckets/{bucket}/snapshot-schedule" -> 204 NoContent;
        access Policies;
        path bucket = "albums";

    /// Adds or replaces a named schedule, and carries it out at once
    ///
    /// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`. If the period changes, the earlier snapshots stay.
    PutNamedSnapshotSchedule: Put "/v1/buckets/{bucket}/snapshot-schedules/{name}" -> 200 bucket_snapshots::BucketSnapshotScheduleChange;
        access Policies;
        path bucket = "albums";
        path name = "weekly";
        request bucket_snapshots::NewBucketSnapshotSchedule = {"every": "7d", "keep": 4};

    /// Ends a named schedule; its snapshots stay
    ///
    /// Needs `cairn:CreateSnapshot` and `cairn:DeleteSnapshot`.
    DeleteNamedSnapshotSchedule: Delete "/v1/buckets/{bucket}/snapshot-schedules/{name}" -> 204 NoContent;
        access Policies;
        path bucket = "albums";
        path name = "weekly";
}

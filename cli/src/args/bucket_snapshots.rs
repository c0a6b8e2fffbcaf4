//! Arguments of `cairn snapshot`.

use cairn_model::typed;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::jobs::DryRunArgs;
use super::{WaitArgs, setting};

#[derive(Debug, Subcommand)]
pub(crate) enum BucketSnapshotCommand {
    /// Take a snapshot of a versioned bucket, and print the bucket name under which S3 clients can read it
    Create(BucketSnapshotArgs),
    /// List a bucket's snapshots, oldest first
    List {
        /// Bucket name
        #[arg(value_parser = bucket)]
        bucket: String,
    },
    /// List the objects that were added, changed or deleted since a snapshot
    Diff {
        #[command(flatten)]
        snapshot: BucketSnapshotArgs,
        /// Snapshot to compare with. Defaults to the current state of the bucket
        #[arg(value_parser = setting::word())]
        other: Option<String>,
        /// Compare only keys with this prefix
        #[arg(long, default_value = "")]
        prefix: String,
    },
    /// Restore a bucket to a snapshot. This only adds versions and delete markers
    Restore {
        #[command(flatten)]
        snapshot: BucketSnapshotArgs,
        /// Restore only keys with this prefix, such as 2026/
        #[arg(long, default_value = "")]
        prefix: String,
        #[command(flatten)]
        selection: super::jobs::PlainPrefixArgs,
        #[command(flatten)]
        trial: DryRunArgs,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Create a writable bucket from a snapshot, without copying object data
    Fork {
        #[command(flatten)]
        snapshot: BucketSnapshotArgs,
        /// Name of the new bucket
        #[arg(value_name = "NEW_BUCKET", value_parser = bucket)]
        to: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Delete a snapshot, which allows the versions that it protects to be deleted
    Delete(BucketSnapshotArgs),
    /// Show, set or remove a bucket's snapshot schedules
    Schedule(ScheduleArgs),
}

#[derive(Debug, Args)]
pub(crate) struct BucketSnapshotArgs {
    /// Bucket name
    #[arg(value_parser = bucket)]
    pub(crate) bucket: String,
    /// Snapshot name
    #[arg(value_parser = setting::word())]
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Bucket name
    #[arg(value_parser = bucket)]
    pub(crate) bucket: String,
    /// Name of the schedule, such as weekly. Without a name, the default schedule is set or removed, and all schedules are
    /// shown
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Interval between snapshots, such as 15m, 1h or 7d. If it changes, the earlier snapshots are kept
    #[arg(long, value_name = "TIME", requires = "keep", value_parser = typed::interval)]
    pub(crate) every: Option<u64>,
    /// Number of snapshots to keep. The schedule deletes its older snapshots, unless a job is reading them
    #[arg(long, value_name = "N", requires = "every")]
    pub(crate) keep: Option<u32>,
    /// Allow a lower --keep to delete existing snapshots
    #[arg(long, requires = "keep")]
    pub(crate) force: bool,
    /// Remove the schedule. Existing snapshots are kept
    #[arg(long, conflicts_with_all = ["every", "keep"])]
    pub(crate) off: bool,
}

/// Reads `photos` or `s3://photos/`.
pub(super) fn bucket(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let name = text
        .strip_prefix("s3://")
        .unwrap_or(text)
        .trim_end_matches('/');
    if name.is_empty() || name.contains('/') {
        return Err("name a whole bucket, such as photos");
    }
    Ok(name.to_owned())
}

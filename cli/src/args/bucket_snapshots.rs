//! Arguments of `cairn snapshot`.

use clap::{Args, Subcommand};

use super::setting;

#[derive(Debug, Subcommand)]
pub(crate) enum BucketSnapshotCommand {
    /// Freeze a bucket with versioning, and print the bucket name under which S3 clients read the snapshot
    Create(BucketSnapshotArgs),
    /// List the snapshots of a bucket, the oldest first
    List {
        /// The bucket
        #[arg(value_parser = bucket)]
        bucket: String,
        /// Print the snapshots and the schedule as JSON
        #[arg(long)]
        json: bool,
    },
    /// List the objects that were added, changed or deleted since a snapshot
    Diff {
        #[command(flatten)]
        snapshot: BucketSnapshotArgs,
        /// The snapshot to compare it with. By default the bucket as it is now
        #[arg(value_parser = setting::word())]
        other: Option<String>,
        /// Compare only the keys that begin with this text
        #[arg(long, default_value = "")]
        prefix: String,
        /// Print a line of JSON for each object, with both versions
        #[arg(long)]
        json: bool,
    },
    /// Give the bucket the state of a snapshot. This only adds versions and delete markers
    Restore {
        #[command(flatten)]
        snapshot: BucketSnapshotArgs,
        /// Restore only the keys that begin with this text
        #[arg(long, default_value = "")]
        prefix: String,
        /// Print the name of the job, and do not wait for its end
        #[arg(long)]
        no_wait: bool,
    },
    /// Create a writable bucket with the objects of a snapshot, which shares their data
    Fork {
        #[command(flatten)]
        snapshot: BucketSnapshotArgs,
        /// The new bucket
        #[arg(value_name = "NEW_BUCKET", value_parser = bucket)]
        to: String,
        /// Print the name of the job, and do not wait for its end
        #[arg(long)]
        no_wait: bool,
    },
    /// Delete a snapshot, so that its versions can be deleted
    Delete(BucketSnapshotArgs),
    /// Show, set or end the schedule that makes snapshots and keeps the last ones
    Schedule(ScheduleArgs),
}

#[derive(Debug, Args)]
pub(crate) struct BucketSnapshotArgs {
    /// The bucket
    #[arg(value_parser = bucket)]
    pub(crate) bucket: String,
    /// The name of the snapshot
    #[arg(value_parser = setting::word())]
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// The bucket
    #[arg(value_parser = bucket)]
    pub(crate) bucket: String,
    /// Time between two snapshots, such as 15m, 1h or 7d
    #[arg(long, value_name = "TIME", requires = "keep")]
    pub(crate) every: Option<String>,
    /// Number of the schedule's snapshots that are kept. Older ones are deleted
    #[arg(long, value_name = "N", requires = "every")]
    pub(crate) keep: Option<u32>,
    /// End the schedule. Its snapshots stay
    #[arg(long, conflicts_with_all = ["every", "keep"])]
    pub(crate) off: bool,
}

/// Reads `photos` or `s3://photos/`.
fn bucket(text: &str) -> Result<String, &'static str> {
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

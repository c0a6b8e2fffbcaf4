//! Arguments of `cairn admin job`.

use clap::{Args, Parser, Subcommand, ValueEnum};
use serde_json::Value;

use super::{WaitArgs, parse};

#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// Submit a batch job. The job runs to completion even if processes fail or restart
    Submit(Box<SubmitArgs>),
    /// List jobs, newest first
    List {
        /// List the cluster's own jobs and all background tasks, with their progress and last error
        #[arg(long)]
        system: bool,
    },
    /// Show a job
    Show {
        /// Job name
        name: String,
        /// List the objects that failed, or were kept or healed, as CSV
        #[arg(long)]
        failures: bool,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Pause a job after its current step. Also works for data-movement
    Pause {
        /// Job name
        name: String,
    },
    /// Resume a paused or failed job
    Resume {
        /// Job name
        name: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Cancel a job after its current step. Completed work is not undone
    Cancel {
        /// Job name
        name: String,
        /// Cancel a live import, although the objects that it has not copied disappear from the bucket
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct SubmitArgs {
    #[command(subcommand)]
    pub(crate) operation: Operation,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Operation {
    /// Copy objects, skipping objects that the destination already has
    Copy {
        #[command(flatten)]
        job: JobArgs,
        #[command(flatten)]
        trial: DryRunArgs,
        /// Destination, for example s3://archive/2026/
        #[arg(value_parser = parse::location)]
        to: Location,
        /// Never overwrite objects in the destination, even if they differ
        #[arg(long)]
        keep_existing: bool,
        /// Storage class of the copies. Defaults to the destination's storage class
        #[arg(long, value_name = "CLASS")]
        storage_class: Option<String>,
    },
    /// Move objects from one prefix to another within their bucket
    #[command(
        mut_arg("list", |option| option.hide(true)),
        mut_arg("keys", |option| option.hide(true))
    )]
    Move {
        #[command(flatten)]
        job: JobArgs,
        #[command(flatten)]
        trial: DryRunArgs,
        /// New prefix, for example s3://photos/archive/2026/
        #[arg(value_parser = parse::location)]
        to: Location,
        /// Skip an object if its new name already exists
        #[arg(long)]
        keep_existing: bool,
    },
    /// Delete objects. Objects written after the job was submitted are kept
    Delete {
        #[command(flatten)]
        job: JobArgs,
        #[command(flatten)]
        trial: DryRunArgs,
        /// Versions to delete permanently. By default, a versioned bucket keeps all versions and gets delete markers
        #[arg(long)]
        versions: Option<Versions>,
        /// Also delete versions under governance-mode retention
        #[arg(long)]
        bypass_governance: bool,
    },
    /// Add, replace or remove tags
    Tag {
        #[command(flatten)]
        job: JobArgs,
        /// Tag to add or replace
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse::pair)]
        set: Vec<(String, String)>,
        /// Key of a tag to remove
        #[arg(long, value_name = "KEY")]
        remove: Vec<String>,
        /// Remove all other tags
        #[arg(long)]
        replace: bool,
    },
    /// Restore objects in a versioned bucket to a point in time
    Restore {
        #[command(flatten)]
        job: JobArgs,
        #[command(flatten)]
        trial: DryRunArgs,
        /// Point in time, for example 2026-12-22T16:25:03Z
        #[arg(long, visible_alias = "to", value_name = "TIME", value_parser = parse::time)]
        time: String,
        /// Restore the remaining versions if versions from that time may have expired or been deleted. Nothing is deleted then
        #[arg(long)]
        allow_incomplete: bool,
    },
    /// Read objects in full and verify their checksums
    #[command(mut_arg("plain_prefix", |option| option.hide(true)))]
    Verify {
        #[command(flatten)]
        job: JobArgs,
        /// Versions to verify. Defaults to current versions only
        #[arg(long)]
        versions: Option<Versions>,
        /// Heal lost data from replication targets and complete backups
        #[arg(long)]
        repair: bool,
    },
}

impl Operation {
    /// Returns whether the command only shows what the job would do.
    pub(crate) fn is_dry_run(&self) -> bool {
        match self {
            Self::Copy { trial, .. }
            | Self::Move { trial, .. }
            | Self::Delete { trial, .. }
            | Self::Restore { trial, .. } => trial.dry_run,
            Self::Tag { .. } | Self::Verify { .. } => false,
        }
    }
}

/// The option of the jobs that delete or replace objects.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct DryRunArgs {
    /// List what the job would create, replace, delete or fail for, without submitting it
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// The option of the commands that change the objects with a prefix.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct PlainPrefixArgs {
    /// Select every key that begins with the prefix. Otherwise a prefix such as log is refused if it would also select
    /// logins.db
    #[arg(long)]
    pub(crate) plain_prefix: bool,
}

impl PlainPrefixArgs {
    /// Adds the option, if it is given, to the part of a job's specification that has the prefix.
    pub(crate) fn add_to(self, mut selection: Value) -> Value {
        if self.plain_prefix
            && let Some(fields) = selection.as_object_mut()
        {
            fields.insert("plain_prefix".to_owned(), true.into());
        }
        selection
    }
}

/// What all jobs have in common.
#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// Bucket and prefix of the objects, for example s3://photos/2026/. With --list, only the bucket
    #[arg(value_parser = parse::location)]
    pub(crate) objects: Location,
    #[command(flatten)]
    pub(crate) selection: PlainPrefixArgs,
    /// CSV file that lists keys, or bucket, key and version as in an S3 inventory. Can be an object, such as
    /// s3://lists/a.csv
    #[arg(long, value_name = "FILE")]
    pub(crate) list: Option<String>,
    /// Encoding of the keys in the list, if it is ambiguous
    #[arg(long, requires = "list")]
    pub(crate) keys: Option<Keys>,
    /// Job name. Defaults to the job type plus a random suffix
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Throttle the job to run for this percentage of the time, leaving capacity for client requests
    #[arg(long, value_name = "PERCENT", value_parser = parse::share)]
    pub(crate) share: Option<u32>,
    /// Prefix to write the failure report to, for example s3://reports/jobs/
    #[arg(long, value_name = "S3-URL", value_parser = parse::location)]
    pub(crate) report: Option<Location>,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
}

/// A bucket, and the beginning of a key in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub(crate) bucket: String,
    pub(crate) prefix: String,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Versions {
    /// All versions and delete markers
    All,
    /// All versions except the current ones
    Noncurrent,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Keys {
    /// Not encoded
    Plain,
    /// Percent-encoded, as in an S3 inventory
    Encoded,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn submit(arguments: &[&str]) -> Option<Operation> {
        let all = ["submit"].iter().chain(arguments);
        Some(SubmitArgs::try_parse_from(all).ok()?.operation)
    }

    #[test]
    fn a_copy_has_a_source_and_a_target() {
        let operation = submit(&["copy", "s3://photos/a/", "s3://archive"]);
        let Some(Operation::Copy { job, to, .. }) = operation else {
            panic!("{operation:?}");
        };
        assert_eq!(
            (job.objects.bucket.as_str(), job.objects.prefix.as_str()),
            ("photos", "a/")
        );
        assert_eq!((to.bucket.as_str(), to.prefix.as_str()), ("archive", ""));
        for wrong in [
            vec!["copy", "s3://photos/a/"],
            vec!["copy", "photos", "s3:///x"],
            vec!["delete", "s3://photos", "--share", "0"],
            vec!["tag", "s3://photos", "--set", "team"],
            vec!["delete", "s3://photos", "--keys", "plain"],
        ] {
            assert!(submit(&wrong).is_none(), "{wrong:?}");
        }
    }
}

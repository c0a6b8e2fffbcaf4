//! Arguments of `cairn admin job`.

use clap::{Args, Parser, Subcommand, ValueEnum};

use super::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// Submit a job that works on many objects. It goes on until it is done, whatever process is lost
    Submit(Box<SubmitArgs>),
    /// List the jobs, the newest first
    List {
        /// List the cluster's own jobs and all background tasks, with their progress and last error
        #[arg(long)]
        system: bool,
    },
    /// Show a job
    Show {
        /// Name of the job
        name: String,
        /// Show the objects for which it has failed instead, as CSV
        #[arg(long)]
        failures: bool,
    },
    /// Let a job stop after its current step. Data movement can be paused too
    Pause {
        /// Name of the job
        name: String,
    },
    /// Let a job go on that was paused or has failed
    Resume {
        /// Name of the job
        name: String,
    },
    /// End a job after its current step. What it has done stays
    Cancel {
        /// Name of the job
        name: String,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct SubmitArgs {
    #[command(subcommand)]
    pub(crate) operation: Operation,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Operation {
    /// Copy objects. Objects that the target already has are skipped
    Copy {
        #[command(flatten)]
        job: JobArgs,
        /// Where the copies go, for example s3://archive/2026/
        #[arg(value_parser = parse::location)]
        to: Location,
        /// Keep the objects that the target already has, even if they differ
        #[arg(long)]
        keep_existing: bool,
        /// Storage class of the copies. By default that of the target
        #[arg(long, value_name = "CLASS")]
        storage_class: Option<String>,
    },
    /// Rename the objects with a prefix inside of their bucket
    #[command(
        mut_arg("list", |option| option.hide(true)),
        mut_arg("keys", |option| option.hide(true))
    )]
    Move {
        #[command(flatten)]
        job: JobArgs,
        /// The new prefix, for example s3://photos/archive/2026/
        #[arg(value_parser = parse::location)]
        to: Location,
        /// Leave an object where it is if its new name is taken. It counts as skipped
        #[arg(long)]
        keep_existing: bool,
    },
    /// Delete objects. What is written after the submission stays
    Delete {
        #[command(flatten)]
        job: JobArgs,
        /// Versions that are deleted for good. By default a versioned bucket keeps them all behind delete markers
        #[arg(long)]
        versions: Option<Versions>,
        /// Also delete versions with a retention in governance mode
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
    /// Give objects of a versioned bucket the state that they had at a point in time
    Restore {
        #[command(flatten)]
        job: JobArgs,
        /// Point in time, for example 2026-12-22T16:25:03Z
        #[arg(long, value_name = "TIME")]
        time: String,
    },
    /// Read all bytes of objects and check them
    Verify {
        #[command(flatten)]
        job: JobArgs,
        /// Versions to check. By default only the newest ones
        #[arg(long)]
        versions: Option<Versions>,
    },
}

/// What all jobs have in common.
#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// Objects, for example s3://photos/2026/. With --list only the bucket
    #[arg(value_parser = parse::location)]
    pub(crate) objects: Location,
    /// CSV file with the keys, or with bucket, key and version as in an S3 inventory. It can be an object: s3://lists/a.csv
    #[arg(long, value_name = "FILE")]
    pub(crate) list: Option<String>,
    /// How the keys in the list are written, if that is not clear
    #[arg(long, requires = "list")]
    pub(crate) keys: Option<Keys>,
    /// Name of the job. By default its kind and some random letters
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Part of the time in which the job works. It pauses for the rest, so that requests do not wait
    #[arg(long, value_name = "PERCENT", value_parser = parse::share)]
    pub(crate) share: Option<u32>,
    /// Prefix of the objects to which the list of failures is written, for example s3://reports/jobs/
    #[arg(long, value_name = "S3-URL", value_parser = parse::location)]
    pub(crate) report: Option<Location>,
    /// Wait until the job has ended
    #[arg(long)]
    pub(crate) wait: bool,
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
    /// All but the newest versions
    Noncurrent,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Keys {
    /// As they are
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

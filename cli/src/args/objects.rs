//! Arguments of `cairn rm`, `undo`, `cat`, `stat`, `presign`, `mb`, `rb` and `versioning`.

use std::path::PathBuf;

use cairn_transfer::ObjectName;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser, Subcommand};

use super::bucket_settings::{AnonymousCommand, LifecycleCommand};
use super::cp::{FilterArgs, listed_prefix, place};
use super::{AccessArgs, FormatArgs, OutputArgs, Place, parse};
use crate::Fatal;

/// The longest time for which Signature Version 4 signs a URL.
const PRESIGNED_SECONDS_MAX: u64 = 7 * 86_400;

#[derive(Debug, Subcommand)]
pub(crate) enum ObjectCommand {
    /// Delete objects, or everything in a folder
    Rm(RmArgs),
    /// Revert the last overwrite or deletion of an object, or the deletion of a folder. Earlier versions are copied, and no
    /// version is removed
    Undo(UndoArgs),
    /// Write objects to standard output
    Cat(CatArgs),
    /// Show the size and metadata of objects, or the settings and usage of buckets
    Stat(StatArgs),
    /// Print a URL with which anybody can download or upload an object for a limited time
    Presign(PresignArgs),
    /// Create a bucket
    Mb(OneBucketArgs),
    /// Remove a bucket
    Rb(RbArgs),
    /// Show, enable or suspend the versioning of a bucket
    #[command(subcommand)]
    Versioning(VersioningCommand),
    /// Show or set what clients without credentials can do in a bucket: make it public or private
    #[command(subcommand)]
    Anonymous(AnonymousCommand),
    /// Expire old objects, and show or remove the lifecycle rules of a bucket
    #[command(subcommand)]
    Lifecycle(LifecycleCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum VersioningCommand {
    /// Show whether a bucket keeps the earlier versions of its objects
    #[command(alias = "status")]
    Show(OneBucketArgs),
    /// Keep the earlier versions of objects that are overwritten or deleted. Snapshots and time travel need this
    Enable(OneBucketArgs),
    /// Stop making new versions. The existing versions stay
    Suspend(OneBucketArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct RmArgs {
    /// Objects such as s3://photos/draft.jpg, or folders with --recursive
    #[arg(required = true, value_name = "OBJECT", value_parser = stored)]
    pub(crate) objects: Vec<ObjectName>,
    /// Delete everything in the folder. s3://photos/2026 means s3://photos/2026/, and spares s3://photos/2026.zip
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// Permanently delete this version or delete marker
    #[arg(long, value_name = "ID", conflicts_with = "recursive", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) version_id: Option<String>,
    #[command(flatten)]
    pub(crate) filter: FilterArgs,
    #[command(flatten)]
    pub(crate) deletion: DeletionArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct RbArgs {
    /// Bucket, such as s3://photos
    #[arg(value_parser = |text: &str| stored(text).and_then(whole_bucket))]
    pub(crate) bucket: String,
    /// Delete the bucket's objects first. A bucket with versions also needs --all-versions
    #[arg(long)]
    pub(crate) force: bool,
    /// Permanently delete all versions and delete markers too
    #[arg(long, requires = "force")]
    pub(crate) all_versions: bool,
    #[command(flatten)]
    pub(crate) deletion: DeletionArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DeletionArgs {
    /// Show what would be deleted, without changing anything. A refusal that the store does not predict shows only in the real run, which then deletes less
    #[arg(long, alias = "dryrun")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: PresentAccessArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct OneBucketArgs {
    /// Bucket, such as s3://photos
    #[arg(value_parser = |text: &str| listed_prefix(text).and_then(whole_bucket))]
    pub(crate) bucket: String,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: PresentAccessArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct CatArgs {
    /// Objects, such as s3://logs/today.txt
    #[arg(required = true, value_name = "OBJECT", value_parser = object)]
    pub(crate) objects: Vec<ObjectName>,
    /// Read this version
    #[arg(long, value_name = "ID", conflicts_with = "as_of", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) version_id: Option<String>,
    /// File containing the customer-provided key (SSE-C) of the objects: 32 bytes, raw or in base64
    #[arg(long, value_name = "FILE")]
    pub(crate) sse_c_key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct UndoArgs {
    /// Object in a bucket with versioning, such as s3://photos/2026/beach.jpg, or a folder with --recursive
    #[arg(value_parser = stored)]
    pub(crate) object: ObjectName,
    /// Restore the objects that the last deletion in the folder removed. Objects that were deleted earlier stay deleted,
    /// and existing objects are not changed
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// Restore all objects of the folder that were deleted at or after this time, such as 2026-03-01T12:00:00Z or "1h ago"
    #[arg(long, value_name = "TIME", requires = "recursive", value_parser = parse::time)]
    pub(crate) since: Option<String>,
    /// Show what would be restored, without changing anything
    #[arg(long, alias = "dryrun")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: PresentAccessArgs,
}

#[derive(Debug, Parser)]
#[command(mut_arg("objects", |names| names.value_parser(stored).help("Objects or buckets, such as s3://logs/today.txt or s3://logs")))]
pub(crate) struct StatArgs {
    /// Also show the machines and disks that hold the object's shards. This needs the operator actions `ReadCluster` and
    /// `ManageCluster`
    #[arg(long)]
    pub(crate) placement: bool,
    #[command(flatten)]
    pub(crate) read: CatArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct PresignArgs {
    /// Object, such as s3://photos/2026/beach.jpg
    #[arg(value_parser = object)]
    pub(crate) object: ObjectName,
    /// How long the URL is valid, at most 7 days. A number alone counts seconds
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = validity)]
    pub(crate) expires_in: u64,
    /// GET for a download, or PUT for an upload
    #[arg(long, default_value = "GET", ignore_case = true, value_parser = ["GET", "PUT"])]
    pub(crate) method: String,
    /// Download this version
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) version_id: Option<String>,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: PresentAccessArgs,
}

// The connection of a command that cannot act on the past.
#[derive(Debug, Args)]
#[command(mut_arg("as_of", |option| option.hide(true)))]
#[command(mut_arg("allow_incomplete", |option| option.hide(true)))]
pub(crate) struct PresentAccessArgs {
    #[command(flatten)]
    access: AccessArgs,
}

impl PresentAccessArgs {
    pub(crate) fn checked(&self) -> Result<&AccessArgs, Fatal> {
        match self.access.as_of {
            Some(_) => Err(Fatal::new(
                "--as-of",
                "it is for commands that read objects",
            )),
            None => Ok(&self.access),
        }
    }
}

/// Demands the scheme, so that nobody takes the argument for a local path.
pub(super) fn stored(text: &str) -> Result<ObjectName, String> {
    match place(text)? {
        Place::Stored(name) => Ok(name),
        Place::Local(_) | Place::Stream => Err("it must begin with s3://".to_owned()),
    }
}

fn object(text: &str) -> Result<ObjectName, String> {
    match stored(text)? {
        name if name.key.is_empty() => {
            Err("an object such as s3://photos/2026/beach.jpg".to_owned())
        }
        name => Ok(name),
    }
}

pub(super) fn whole_bucket(name: ObjectName) -> Result<String, String> {
    if name.bucket.is_empty() || !name.key.is_empty() {
        return Err("a bucket without a key, such as s3://photos".to_owned());
    }
    Ok(name.bucket)
}

fn validity(text: &str) -> Result<u64, String> {
    match parse::duration(text)? {
        seconds @ 1..=PRESIGNED_SECONDS_MAX => Ok(seconds),
        _ => Err("a URL is valid for one second to 7 days".to_owned()),
    }
}

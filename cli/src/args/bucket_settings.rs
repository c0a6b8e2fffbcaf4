//! Arguments of `cairn anonymous` and `cairn lifecycle`.

use cairn_policy::AnonymousLevel;
use cairn_transfer::ObjectName;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Parser, Subcommand};

use super::cp::listed_prefix;
use super::objects::{OneBucketArgs, PresentAccessArgs, stored, whole_bucket};
use super::{FormatArgs, parse};

#[derive(Debug, Subcommand)]
pub(crate) enum AnonymousCommand {
    /// Show what clients without credentials can do, and which statements and ACLs allow it
    #[command(alias = "get")]
    Show(ShowAnonymousArgs),
    /// Give clients without credentials this access to the whole bucket, and no more
    Set(SetAnonymousArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct ShowAnonymousArgs {
    /// Bucket, such as s3://photos
    #[arg(required_unless_present = "all_accounts", value_parser = |text: &str| listed_prefix(text).and_then(whole_bucket))]
    pub(crate) bucket: Option<String>,
    /// List the buckets of all accounts that are not private
    #[arg(long, conflicts_with = "bucket")]
    all_accounts: bool,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: PresentAccessArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct SetAnonymousArgs {
    /// What clients without credentials can do
    #[arg(value_name = "ACCESS", ignore_case = true, value_parser = level())]
    pub(crate) level: WantedLevel,
    /// Remove the statements of the bucket policy that allow more, instead of failing
    #[arg(long)]
    pub(crate) force: bool,
    /// Make a bucket that came from MinIO read later bucket policies as AWS does, so that they also apply to users. This cannot
    /// be undone
    #[arg(long, required_if_eq("level", "keep"))]
    pub(crate) aws_policies: bool,
    #[command(flatten)]
    pub(crate) target: OneBucketArgs,
}

/// `None` keeps the present access. Without the alias, clap would make the argument optional.
type WantedLevel = Option<AnonymousLevel>;

#[derive(Debug, Subcommand)]
pub(crate) enum LifecycleCommand {
    /// List the lifecycle rules of a bucket
    #[command(aliases = ["list", "ls"])]
    Show(OneBucketArgs),
    /// Delete the objects in a bucket or folder when they reach an age, including the existing objects. A repeated
    /// command changes the given ages of its rule for that folder, and all other rules stay
    Expire(ExpireArgs),
    /// Remove a lifecycle rule
    #[command(alias = "rm")]
    Remove {
        #[command(flatten)]
        target: OneBucketArgs,
        /// ID of the rule, as `cairn lifecycle show` lists it
        id: String,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct ExpireArgs {
    /// Bucket or folder. s3://logs/tmp means s3://logs/tmp/, and spares s3://logs/tmp.zip
    #[arg(value_parser = stored)]
    pub(crate) folder: ObjectName,
    /// Delete objects this many days after they were written. A bucket with versioning keeps them as old versions
    #[arg(long, value_name = "DAYS", required_unless_present = "noncurrent_days", value_parser = parse::days)]
    pub(crate) days: Option<u64>,
    /// Permanently delete old versions this many days after they were overwritten or deleted
    #[arg(long, value_name = "DAYS", value_parser = parse::days)]
    pub(crate) noncurrent_days: Option<u64>,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: PresentAccessArgs,
}

fn level() -> impl TypedValueParser<Value = WantedLevel> {
    let names = [
        PossibleValue::new("none").alias("private").help("Nothing"),
        PossibleValue::new("read").help("Get objects"),
        PossibleValue::new("download").help("Get and list objects"),
        PossibleValue::new("upload").help("Write and delete objects"),
        PossibleValue::new("public").help("Get, list, write and delete objects"),
        PossibleValue::new("keep").help("The same as now, for use with --aws-policies"),
    ];
    PossibleValuesParser::new(names).try_map(|name| match name.to_ascii_lowercase().as_str() {
        "keep" => Ok(None),
        name => serde_json::from_value(name.into()).map(Some),
    })
}

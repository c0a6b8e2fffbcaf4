//! The options of `cairn backup ls` and `cairn backup recover`.

use cairn_transfer::ObjectName;
use clap::{ArgAction, Args};

use super::backup_jobs::BackupClientArgs;
use super::cp::listed_prefix;
use super::objects::{stored, whole_bucket};
use super::{BucketArgs, FormatArgs, ReadBackupsArgs, WaitArgs, parse};

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct ListContentsArgs {
    #[command(flatten)]
    pub(crate) source: ReadBackupsArgs,
    /// Bucket or prefix, such as s3://photos/2026/. If omitted, the buckets are listed
    #[arg(value_parser = listed_prefix, default_value = "s3://", hide_default_value = true)]
    pub(crate) prefix: ObjectName,
    /// ID or number of the backup, or a time such as 2026-03-01 or "7d ago". Defaults to the newest backup
    #[arg(long, value_name = "ID", value_parser = parse::backup)]
    pub(crate) backup: Option<String>,
    /// List all objects under the prefix instead of grouping them into folders
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// List all versions and delete markers under the prefix
    #[arg(long)]
    pub(crate) versions: bool,
    /// Print sizes with units, such as 1.5 GiB
    #[arg(long, short, conflicts_with = "json")]
    pub(crate) human_readable: bool,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    /// Print help
    #[arg(long, action = ArgAction::Help)]
    help: Option<bool>,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// Directory on the server or URL, as for `cairn backup create`
    pub(crate) target: String,
    /// Bucket, prefix or object in the backup, such as s3://photos/2026/. The key of an object selects only that object
    #[arg(value_parser = stored)]
    pub(crate) prefix: ObjectName,
    #[command(flatten)]
    pub(crate) selection: super::jobs::PlainPrefixArgs,
    /// ID or number of the backup, or a time such as 2026-03-01 or "7d ago". Defaults to the newest backup
    #[arg(long, value_name = "ID", value_parser = parse::backup)]
    pub(crate) backup: Option<String>,
    /// Recover into this bucket, under the same keys. It is created if necessary
    #[arg(long, value_name = "BUCKET", value_parser = |text: &str| listed_prefix(text).and_then(whole_bucket))]
    pub(crate) to: Option<String>,
    /// Replace current objects that differ from the backup
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// List what would be created, replaced or kept, without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) bucket: BucketArgs,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

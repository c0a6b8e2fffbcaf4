//! Arguments of the commands about the usage, quotas and leases of buckets and accounts.

use cairn_model::typed;
use clap::{Args, Parser, Subcommand};

use super::{SizeArgs, parse};

#[derive(Debug, Parser)]
pub(crate) struct AbortUploadsArgs {
    /// Bucket name
    #[arg(value_parser = super::bucket_snapshots::bucket)]
    pub(crate) bucket: String,
    /// Only uploads that started before this time, such as 2026-03-01 or 1d (ago). By default, running uploads are aborted too
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    pub(crate) before: Option<String>,
    /// List the uploads without aborting them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaseCommand {
    /// Show the size of each account's uploaded chunks that belong to no object yet
    List {
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// End the target leases of an account, which frees the chunks of its unfinished uploads. Account leases stay
    End {
        /// Account ID, from `cairn admin lease list`
        #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        account: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct BucketQuotaArgs {
    /// Bucket name
    pub(crate) bucket: String,
    #[command(flatten)]
    pub(crate) quota: QuotaArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct AccountQuotaArgs {
    /// Account ID, from the second column of `cairn admin user list`
    pub(crate) account: String,
    #[command(flatten)]
    pub(crate) quota: QuotaArgs,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct QuotaArgs {
    /// Maximum total size, including noncurrent versions, for example 500MB or 10TiB
    #[arg(long, value_name = "SIZE", value_parser = typed::size)]
    pub(crate) bytes: Option<u64>,
    /// Maximum number of objects, including noncurrent versions
    #[arg(long, value_name = "NUMBER")]
    pub(crate) versions: Option<u64>,
    /// Remove the quota
    #[arg(long, conflicts_with_all = ["bytes", "versions"])]
    pub(crate) none: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> Option<(Option<u64>, Option<u64>, bool)> {
        let all = ["quota", "photos"].iter().chain(arguments);
        let BucketQuotaArgs { bucket, quota } = BucketQuotaArgs::try_parse_from(all).ok()?;
        assert_eq!(bucket, "photos");
        Some((quota.bytes, quota.versions, quota.none))
    }

    #[test]
    fn a_quota_has_a_size_or_a_number_or_is_removed() {
        let size = ["--bytes", "10GiB"];
        assert_eq!(parse(&size), Some((Some(10 << 30), None, false)));
        let both = ["--bytes", "1", "--versions", "5"];
        assert_eq!(parse(&both), Some((Some(1), Some(5), false)));
        assert_eq!(parse(&["--none"]), Some((None, None, true)));
        assert_eq!(parse(&[]), None);
        assert_eq!(parse(&["--none", "--versions", "5"]), None);
    }
}

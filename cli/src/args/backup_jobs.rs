//! Arguments of the subcommands of `cairn backup` that call the running store.

use cairn_model::typed;
use clap::{ArgGroup, Args};

use super::{BucketArgs, ConnectArgs, FormatArgs, WaitArgs};

// The store, and the form of the output.
#[derive(Debug, Args)]
pub(crate) struct BackupClientArgs {
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CreateBackupArgs {
    /// Directory on the server, or the URL of a bucket with an optional prefix, such as
    /// https://s3.example:9000/BUCKET/PREFIX. The first use of a bucket needs `CAIRN_TARGET_ACCESS_KEY` and
    /// `CAIRN_TARGET_SECRET_KEY`
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) bucket: BucketArgs,
    /// Limit the transfer to this many bytes per second, for example 50MB
    #[arg(long, value_name = "SIZE", value_parser = rate)]
    pub(crate) rate: Option<u64>,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PruneBackupsArgs {
    /// Directory or URL to which the store has written backups
    pub(crate) target: String,
    /// Number of the newest backups without gaps to keep
    #[arg(long, value_name = "N")]
    pub(crate) keep: u32,
    /// Show what would be deleted, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").args(["every", "off"]).requires("target")))]
pub(crate) struct ScheduleBackupsArgs {
    /// Directory or URL, as for `cairn backup create`. Without a target, all targets are listed
    pub(crate) target: Option<String>,
    #[command(flatten)]
    pub(crate) bucket: BucketArgs,
    /// Interval between backups, such as 12h or 1d. The first backup starts at once
    #[arg(long, value_name = "TIME", requires = "keep", value_parser = interval)]
    pub(crate) every: Option<u64>,
    /// Number of backups to keep. Older backups are pruned after each successful scheduled backup
    #[arg(long, value_name = "N", requires = "every", conflicts_with = "off")]
    pub(crate) keep: Option<u32>,
    /// Limit the transfer to this many bytes per second, for example 50MB
    #[arg(long, value_name = "SIZE", requires = "every", conflicts_with = "off", value_parser = rate)]
    pub(crate) rate: Option<u64>,
    /// Remove the schedule. Existing backups are kept
    #[arg(long)]
    pub(crate) off: bool,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ForgetTargetArgs {
    /// Directory or URL, as listed by `cairn backup schedule`
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

/// Reads `50MB` or `50MB/s`.
fn rate(text: &str) -> Result<u64, String> {
    let text = typed::trim(text);
    typed::size(text.strip_suffix("/s").unwrap_or(text))
}

fn interval(text: &str) -> Result<u64, String> {
    cairn_backup_jobs::parse_interval(text)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Schedule {
        #[command(flatten)]
        args: ScheduleBackupsArgs,
    }

    #[test]
    fn a_schedule_is_listed_set_or_removed() {
        let parse = |line: &str| Schedule::try_parse_from(line.split(' '));
        let set = parse("schedule /b --every 1d --keep 7 --rate 5MB/s").unwrap();
        assert_eq!(
            (set.args.every, set.args.rate),
            (Some(86_400), Some(5_000_000))
        );
        for good in ["schedule", "schedule /b", "schedule /b --off"] {
            assert!(parse(good).is_ok(), "{good}");
        }
        for wrong in [
            "schedule --off",
            "schedule --every 1d --keep 7",
            "schedule /b --every 1d",
            "schedule /b --keep 7",
            "schedule /b --rate 5MB",
            "schedule /b --every 1M --keep 7",
            "schedule /b --off --keep 7",
            "schedule /b --off --every 1d --keep 7",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}

//! Arguments of the subcommands of `cairn backup` that call the running store.

use std::path::PathBuf;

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

// Which backups stay.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    /// Keep the newest N good backups. A backup stays if any --keep option selects it
    #[arg(long, value_name = "N")]
    pub(crate) keep: Option<u64>,
    /// Keep the newest good backup of each of the last N days that have one, in UTC
    #[arg(long, value_name = "N")]
    pub(crate) keep_daily: Option<u64>,
    /// Keep the newest good backup of each of the last N weeks that have one. Weeks begin on Monday
    #[arg(long, value_name = "N")]
    pub(crate) keep_weekly: Option<u64>,
    /// Keep the newest good backup of each of the last N months that have one
    #[arg(long, value_name = "N")]
    pub(crate) keep_monthly: Option<u64>,
}

const KEEP_OPTIONS: [&str; 4] = ["keep", "keep_daily", "keep_weekly", "keep_monthly"];

// How backups are written.
#[derive(Debug, Args)]
pub(crate) struct WriteBackupArgs {
    /// Limit the transfer to this many bytes per second, for example 50MB
    #[arg(long, value_name = "SIZE", value_parser = rate)]
    pub(crate) rate: Option<u64>,
    /// Protect all files of a backup with the bucket's Object Lock for at least this time, such as 30d. This cannot be undone
    #[arg(long, value_name = "TIME", value_parser = lock_period)]
    pub(crate) lock: Option<u64>,
    /// Continue in a target whose newest backups this store does not know, as after a restore of an older state. These
    /// backups stay until `cairn backup prune --abandoned`
    #[arg(long)]
    pub(crate) take_over: bool,
    /// Prove that the master key has a copy outside the store's disks, which the first use of a target needs once. `-` reads
    /// the key from standard input. The key is not sent
    #[arg(long, value_name = "FILE", requires = "target")]
    pub(crate) key_copy: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateBackupArgs {
    /// Directory on the server, or the URL of a bucket with an optional prefix, such as
    /// https://s3.example:9000/BUCKET/PREFIX. The first use of a bucket needs `CAIRN_TARGET_ACCESS_KEY` and
    /// `CAIRN_TARGET_SECRET_KEY`
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) bucket: BucketArgs,
    #[command(flatten)]
    pub(crate) writing: WriteBackupArgs,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("rule").args(KEEP_OPTIONS).arg("abandoned").multiple(true).required(true)))]
pub(crate) struct PruneBackupsArgs {
    /// Directory or URL to which the store has written backups
    pub(crate) target: String,
    #[command(flatten)]
    pub(crate) retention: KeepArgs,
    /// Delete the backups that --take-over has abandoned. They may have the only copy of some objects
    #[arg(long)]
    pub(crate) abandoned: bool,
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
#[command(group(
    ArgGroup::new("settings").args(KEEP_OPTIONS).args(["at", "verify", "rate", "lock", "take_over"])
        .multiple(true).requires("every").conflicts_with("off")
))]
pub(crate) struct ScheduleBackupsArgs {
    /// Directory or URL, as for `cairn backup create`. Without a target, all targets are listed
    pub(crate) target: Option<String>,
    #[command(flatten)]
    pub(crate) bucket: BucketArgs,
    /// Interval between backups, such as 12h or 1d. The first backup starts at once. Without a --keep option, all backups stay.
    /// A previous schedule passes on --lock and --verify, and its other --keep options if one is given
    #[arg(long, value_name = "TIME", value_parser = interval)]
    pub(crate) every: Option<u64>,
    /// Time of day of the later backups in UTC, such as 02:30
    #[arg(long, value_name = "HH:MM")]
    pub(crate) at: Option<String>,
    #[command(flatten)]
    pub(crate) retention: KeepArgs,
    /// Verify this share of the target's data after each backup. The default of 5% reads all data once in 20 backups,
    /// and 0 verifies nothing
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(crate) verify: Option<u8>,
    #[command(flatten)]
    pub(crate) writing: WriteBackupArgs,
    /// Remove the schedule. Existing backups are kept
    #[arg(long, conflicts_with = "key_copy")]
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

fn percent(text: &str) -> Result<u8, &'static str> {
    let text = typed::trim(text);
    let number = typed::trim(text.strip_suffix('%').unwrap_or(text))
        .parse()
        .ok();
    let number = number.filter(|number| *number <= 100);
    number.ok_or("expected a whole percentage from 0% to 100%")
}

/// A bare 30 would be seconds, and protect nothing.
fn lock_period(text: &str) -> Result<u64, String> {
    if !text.contains(char::is_alphabetic) {
        return Err("the period needs a unit, as in 30d".to_owned());
    }
    typed::interval(text)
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
            (set.args.every, set.args.writing.rate),
            (Some(86_400), Some(5_000_000))
        );
        for good in [
            "schedule",
            "schedule /b",
            "schedule /b --off",
            "schedule /b --every 1d",
            "schedule /b --every 1d --verify 0",
            "schedule /b --key-copy -",
            "schedule /b --every 1d --at 02:30 --keep-daily 7 --keep-weekly 4 --verify 5% --lock 30d",
        ] {
            assert!(parse(good).is_ok(), "{good}");
        }
        for wrong in [
            "schedule --off",
            "schedule --every 1d --keep 7",
            "schedule /b --take-over",
            "schedule /b --every 1d --lock 30",
            "schedule /b --every 1d --verify 101%",
            "schedule --key-copy k",
            "schedule /b --off --key-copy k",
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

//! The options of `cairn backup restore` and `cairn backup release`.

use std::path::PathBuf;

use clap::Args;

use super::backup::OpenTargetArgs;
use super::backup_jobs::BackupClientArgs;
use super::setting::{self, Setting};
use super::{FormatArgs, OutputArgs, parse};

#[derive(Debug, Args)]
pub(crate) struct RestoreBackupArgs {
    #[command(flatten)]
    pub(crate) source: OpenTargetArgs,
    /// Empty data directories of the new server, one per disk. Their number need not be that of the original
    #[arg(required = true, value_name = "DIR")]
    pub(crate) dirs: Vec<PathBuf>,
    /// File containing the master key of the store that was backed up. Alternatively, set `CAIRN_MASTER_KEY`
    #[arg(long, value_name = "FILE", env = "CAIRN_MASTER_KEY_FILE", value_parser = setting::path())]
    pub(crate) master_key_file: Option<PathBuf>,
    /// ID or number of the backup, as `cairn backup list` shows it, or a time such as 2026-03-01 or "7d ago". Defaults to the newest good backup
    #[arg(long, value_name = "ID", value_parser = parse::backup)]
    pub(crate) backup: Option<String>,
    /// Percentage of each file system that stays free, as for `cairn server`
    #[arg(long, value_name = "PERCENT", default_value = "5", value_parser = Setting(parse::keep_free), env = "CAIRN_KEEP_FREE")]
    pub(crate) keep_free: u8,
    /// Restore even if this machine's clock is behind the backup. The store's time then stands still until the clock
    /// catches up
    #[arg(long)]
    pub(crate) clock_is_behind: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// Show what would start, without releasing the store
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Confirm that the original store is permanently gone. Without a terminal, a store with sites or targets needs this
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) client: BackupClientArgs,
}

//! The options of `cairn status`.

use clap::Parser;

use super::{ConnectArgs, FormatArgs};

#[derive(Debug, Parser)]
pub(crate) struct StatusArgs {
    /// Show every problem, machine and disk, even if they do not fit on one screen
    #[arg(long)]
    pub(crate) all: bool,
    /// Refresh the status every two seconds, until you press Ctrl-C
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

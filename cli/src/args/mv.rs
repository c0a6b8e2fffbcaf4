//! Arguments of `cairn mv`.

use clap::Parser;

use super::cp::{OutputArgs, Place, place};
use super::{AccessArgs, FormatArgs, WaitArgs};

#[derive(Debug, Parser)]
#[command(
    mut_arg("as_of", |option| option.hide(true)),
    mut_arg("allow_incomplete", |option| option.hide(true)),
    mut_arg("wait", |option| option.requires("recursive")),
    mut_arg("no_wait", |option| option.requires("recursive"))
)]
pub(crate) struct MvArgs {
    /// Source: an object such as s3://photos/draft.jpg, or a folder with --recursive
    #[arg(value_parser = place)]
    pub(crate) from: Place,
    /// New name in the same bucket. If it ends with a slash, the object keeps its base name
    #[arg(value_parser = place)]
    pub(crate) to: Place,
    /// Move everything in the source folder to the destination folder
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// Do not overwrite existing objects
    #[arg(long, short)]
    pub(crate) no_clobber: bool,
    /// Show what would be moved and replaced, without changing anything
    #[arg(long, alias = "dryrun", conflicts_with = "no_wait")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

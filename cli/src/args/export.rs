//! The options of `cairn export`.

use std::path::PathBuf;

use clap::Parser;

use super::proxy::ProxyArgs;
use super::{BucketArgs, FormatArgs, MasterKeyArgs, OutputArgs, parse};

#[derive(Debug, Parser)]
pub(crate) struct ExportArgs {
    /// Data directories of a stopped store, in any order and from any number of its machines. They are only read. Add a
    /// file or directory written by `cairn admin backup` to use the metadata in that backup instead of the store's own.
    /// Or name only the target of `cairn backup create`: its directory, or the URL of its bucket
    #[arg(required = true, value_name = "DIR")]
    pub(crate) dirs: Vec<PathBuf>,
    /// Folder that receives each object as FOLDER/BUCKET/KEY. Existing files are never overwritten, so repeating the
    /// command resumes the export
    #[arg(long, value_name = "FOLDER")]
    pub(crate) to: PathBuf,
    /// ID or number of the complete backup to export, or a time such as 2026-03-01 or "7d ago". Defaults to the newest backup in the target
    #[arg(long, value_name = "ID", value_parser = parse::backup)]
    pub(crate) backup: Option<String>,
    /// Export only this bucket
    #[arg(long, value_name = "NAME")]
    pub(crate) bucket: Option<String>,
    /// Export only the objects of --bucket whose keys begin with this prefix
    #[arg(long, requires = "bucket")]
    pub(crate) prefix: Option<String>,
    /// The store's --metadata-dir, if it has one. It is required only if the data directories have no intact metadata
    /// and do not name the SSDs that have it
    #[arg(long, value_name = "DIR")]
    pub(crate) metadata_dir: Vec<PathBuf>,
    /// Keep the temporary indexes in this directory instead of FOLDER. Required if FOLDER is on a file system without
    /// links, such as exFAT
    #[arg(long, value_name = "DIR")]
    pub(crate) scratch_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    #[command(flatten)]
    pub(crate) target: BucketArgs,
    #[command(flatten)]
    pub(crate) proxy: ProxyArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

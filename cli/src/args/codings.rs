//! Arguments of `cairn admin coding`.

use cairn_model::{Coding, DomainLevel};
use clap::{Parser, Subcommand};

use super::{WaitArgs, parse};

#[derive(Debug, Subcommand)]
pub(crate) enum CodingCommand {
    /// List the erasure-coding scheme of each storage class, and old schemes that are being phased out
    List,
    /// Change an erasure-coding scheme. New data uses the scheme immediately, and a background job re-encodes existing
    /// data
    Set(SetCodingArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct SetCodingArgs {
    /// Data and parity shards, for example 4+2
    #[arg(value_name = "K+M", value_parser = parse::coding)]
    pub(crate) coding: Coding,
    /// Storage class to change. Classes without their own scheme follow STANDARD
    #[arg(long, value_name = "NAME", default_value = "STANDARD")]
    pub(crate) class: String,
    /// Failure domain: disk, node or zone. Defaults to the current setting
    #[arg(long, value_name = "LEVEL", value_parser = parse::level)]
    pub(crate) failure_domain: Option<DomainLevel>,
    /// Maximum number of a chunk's shards in one node or zone. Defaults to as few as possible
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) shards_per_domain: Option<u8>,
    /// Use only disks of this type. Defaults to the current setting
    #[arg(long, value_name = "KIND", value_parser = ["ssd", "hdd", "any"], ignore_case = true)]
    pub(crate) disk_kind: Option<String>,
    /// Allow changing from a scheme with parity to a scheme without
    #[arg(long)]
    pub(crate) allow_no_parity: bool,
    /// Show the resulting fault tolerance, capacity and amount of data to re-encode, without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
}

//! Arguments of `cairn admin coding`.

use cairn_model::Coding;
use cairn_placement::DomainLevel;
use clap::{Parser, Subcommand};

use super::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum CodingCommand {
    /// Show the coding of each storage class, and the codings that are being given up
    List,
    /// Change a coding. New data gets it at once, and a job recodes the rest
    Set(SetCodingArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct SetCodingArgs {
    /// Data and parity shards, for example 4+2
    #[arg(value_name = "K+M", value_parser = parse::coding)]
    pub(crate) coding: Coding,
    /// Storage class. Classes without a coding of their own follow STANDARD
    #[arg(long, value_name = "NAME", default_value = "STANDARD")]
    pub(crate) class: String,
    /// What the data must survive the loss of: disk, node or zone. By default as before
    #[arg(long, value_name = "LEVEL", value_parser = parse::level)]
    pub(crate) failure_domain: Option<DomainLevel>,
    /// Most shards of a chunk in one node or zone. By default as few as possible
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) shards_per_domain: Option<u8>,
    /// Use only disks of this kind. By default as before
    #[arg(long, value_name = "KIND", value_parser = ["ssd", "hdd", "any"], ignore_case = true)]
    pub(crate) disk_kind: Option<String>,
    /// Accept a coding without parity for data that has some
    #[arg(long)]
    pub(crate) allow_no_parity: bool,
    /// Only show what the store would survive, its room, and how much would be written
    #[arg(long)]
    pub(crate) dry_run: bool,
}

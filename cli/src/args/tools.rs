//! Arguments of the commands that check, prepare and recover a store.

use std::net::SocketAddr;
use std::path::PathBuf;

use cairn_model::typed;
use cairn_node::borrowed_identity::TokenAction;
use cairn_rpc::quic::Roles;
use clap::Parser;

use super::proxy::ProxyArgs;
use super::setting::Setting;
use super::{BucketArgs, ConnectArgs, FormatArgs, MasterKeyArgs, StoreArgs, parse};

const HEALTH_DIR: &str = "Data directory of a local server or gateway, from which its address and self-signed certificate are read. Defaults to `CAIRN_DIR` or the current directory";

#[derive(Debug, Parser)]
pub(crate) struct TokenArgs {
    /// Data directory of a cluster server, or first data directory of a metadata node, running on this machine
    pub(crate) dir: PathBuf,
    /// Roles of the new node: server (all three roles), storage, storage+metadata or gateway. Defaults to server if DIR
    /// belongs to a server, otherwise to storage
    #[arg(long, value_parser = parse::roles, conflicts_with = "token_action")]
    pub(crate) roles: Option<Roles>,
    /// Lifetime of the token in hours
    #[arg(long, default_value = "1", value_parser = parse::token_hours, conflicts_with = "token_action")]
    pub(crate) hours: u64,
    /// Write the token to this file, readable only by its owner, instead of printing it
    #[arg(long, short, value_name = "FILE", conflicts_with = "token_action")]
    pub(crate) output: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) action: TokenActionArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, clap::Args)]
#[group(id = "token_action", multiple = false)]
pub(crate) struct TokenActionArgs {
    /// List the unused tokens instead of creating a token
    #[arg(long)]
    list: bool,
    /// Revoke the token with this ID, as --list shows it
    #[arg(long, value_name = "ID", value_parser = super::setting::word())]
    revoke: Option<String>,
    /// Revoke all unused tokens
    #[arg(long)]
    revoke_all: bool,
}

impl TokenActionArgs {
    /// Returns `None` if a token is to be created.
    pub(crate) fn chosen(&self) -> Option<TokenAction> {
        match &self.revoke {
            Some(id) => Some(TokenAction::Revoke(id.clone())),
            None if self.revoke_all => Some(TokenAction::RevokeAll),
            None => self.list.then_some(TokenAction::List),
        }
    }
}

#[derive(Debug, Parser)]
pub(crate) struct RootKeysArgs {
    /// First data directory of a metadata node running on this machine. If `CAIRN_ROOT_ACCESS_KEY` and
    /// `CAIRN_ROOT_SECRET_KEY` (or their `_FILE` variants) are set, they become the new root credentials
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct RestoreArgs {
    /// First data directory of a stopped server or voter, or a copy of it. In a cluster, stop all other voters, and
    /// prepare each with --rejoin before it starts again: two clusters running on the same data would destroy each
    /// other's writes
    pub(crate) dir: PathBuf,
    /// Minimum generation number of the restored cluster. Defaults to one above those of the metadata and of this
    /// server's disks. If other disks have seen a later restore, choose a number higher than every generation used since
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) generation: u16,
    /// Restore this backup instead of the voter's own metadata: the directory or bucket URL of `cairn backup create`, or a
    /// file or directory of `cairn admin backup`. A complete backup also supplies the data that a single server's disks
    /// lack. For the metadata backup of a single server, the data directory may be empty
    #[arg(long, value_name = "PATH", conflicts_with_all = ["look", "disks_only"])]
    pub(crate) backup: Option<PathBuf>,
    /// ID, number or date of the complete backup. Defaults to the newest backup in the target
    #[arg(long, value_name = "ID", requires = "backup", value_parser = parse::backup)]
    pub(crate) backup_id: Option<String>,
    /// Restore even if this machine's clock is behind the metadata. The store's time then stands still until the clock
    /// catches up
    #[arg(long, conflicts_with_all = ["look", "disks_only"])]
    pub(crate) clock_is_behind: bool,
    /// Show where the voter's log ends, without changing anything
    #[arg(long, conflicts_with_all = ["generation", "disks_only"])]
    pub(crate) look: bool,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    /// Prepare another voter of the old cluster. It keeps its shards and sets its metadata aside. At its next start it
    /// rebuilds its metadata from the restored voter, and votes again
    #[arg(long, conflicts_with_all = ["generation", "backup", "clock_is_behind", "look", "disks_only", "join_again"])]
    pub(crate) rejoin: bool,
    /// Convert another voter of the old cluster into a plain storage node. Its shards are kept and its metadata is
    /// moved aside
    #[arg(long, conflicts_with = "generation")]
    pub(crate) disks_only: bool,
    /// Prepare a member that joined after the backup was taken. At its next start it rejoins with a new token, keeping its
    /// identity and shards. A voter needs --rejoin first
    #[arg(long, conflicts_with_all = ["generation", "backup", "clock_is_behind", "look", "disks_only"])]
    pub(crate) join_again: bool,
    #[command(flatten)]
    pub(crate) target: BucketArgs,
    #[command(flatten)]
    pub(crate) proxy: ProxyArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

// `CAIRN_DIR` is read later, because as a part of the option it would conflict with --node.
#[derive(Debug, Parser)]
#[command(mut_arg("data_dir", |option| option.env(None).help(HEALTH_DIR)))]
pub(crate) struct HealthArgs {
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    /// Check only that the process responds, ignoring its metadata and disks
    #[arg(long)]
    pub(crate) live: bool,
    /// Also check that the process accepts writes; by default, serving reads is enough. This check can pass while a
    /// node is offline, so use `cairn admin node ok-to-stop` to decide whether another node can be stopped
    #[arg(long, conflicts_with = "live")]
    pub(crate) writes: bool,
    /// Skip certificate verification. The health check sends no secrets
    #[arg(long)]
    pub(crate) insecure: bool,
    /// Check a storage node over QUIC, given its first data directory
    #[arg(long, value_name = "DIR", conflicts_with_all = ["live", "writes", "insecure", "data_dir", "profile"])]
    pub(crate) node: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct DoctorArgs {
    /// Data directories that you plan to pass to `server` or `storage-node`
    pub(crate) dirs: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    #[command(flatten)]
    pub(crate) master_key: MasterKeyArgs,
    /// Listen address for the S3 API
    #[arg(long, default_value = "127.0.0.1:9000", env = "CAIRN_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) listen: SocketAddr,
    /// UDP listen address to check, if this machine will run a storage node
    #[arg(long, env = "CAIRN_NODE_LISTEN", value_parser = Setting(typed::listen_address))]
    pub(crate) node_listen: Option<SocketAddr>,
    /// URL of a running store to compare this machine's clock with
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct ProfileArgs {
    /// Profile name, as in aws --profile NAME
    #[arg(long, default_value = "cairn", value_parser = parse::profile)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

//! Arguments of `cairn receipt`, `cairn verify`, `cairn witness`, `cairn admin receipts` and `cairn admin witness`.

use std::net::SocketAddr;
use std::path::PathBuf;

use cairn_model::typed;
use cairn_node::witness::WitnessSettings;
use clap::{ArgGroup, Parser, Subcommand};

use super::parse;
use super::setting::{self, Setting};

/// The bucket of a log.
#[derive(Debug, Parser)]
pub(crate) struct LogArgs {
    /// The bucket whose changes the log has
    #[arg(required_unless_present = "cluster", value_parser = setting::word())]
    pub(crate) bucket: Option<String>,
    /// The log of accounts, keys, nodes, clock decisions and restores instead of that of a bucket
    #[arg(long, conflicts_with = "bucket")]
    pub(crate) cluster: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiptsCommand {
    /// Begin a log with the next change and print its public key, or change the settings of a log
    Enable {
        #[command(flatten)]
        log: LogArgs,
        /// Another bucket of the same account, which gets the files of the log
        #[arg(long, value_name = "BUCKET", value_parser = setting::word())]
        to: String,
        /// Time between two checkpoints. At first it is 10s
        #[arg(long, value_name = "TIME", value_parser = Setting(parse::seconds))]
        every: Option<u64>,
        /// Age at which entries are removed. At first it is 0, which means never
        #[arg(long, value_name = "DAYS", value_parser = Setting(parse::days))]
        keep: Option<u64>,
    },
    /// Show the logs of a bucket with their keys, and what does not work
    Show(LogArgs),
    /// List the current logs of all buckets
    List,
    /// End a log. Its files and receipts stay
    Disable(LogArgs),
    /// Remove all entries about an object from the logs of its bucket. Their receipts stay valid
    Erase {
        /// The bucket
        #[arg(value_parser = setting::word())]
        bucket: String,
        /// The key of the object
        key: String,
    },
    /// Begin the next log after a restore now instead of after an hour, and print its public key
    Resume {
        #[command(flatten)]
        log: LogArgs,
        /// The newest checkpoint or receipt of the old log that you have
        #[arg(long, value_name = "FILE", value_parser = setting::path())]
        checkpoint: Option<PathBuf>,
    },
    /// Show or replace the witnesses that sign the checkpoints of all logs
    Witnesses {
        /// A policy file in which every witness has a URL
        #[arg(value_parser = setting::path())]
        policy: Option<PathBuf>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum WitnessCommand {
    /// Let the gateways sign as a witness below /v1/witness, and print the public key. After a restore it is a new one
    Enable {
        /// Name in the signatures, for example east.example.com
        #[arg(value_parser = setting::word())]
        name: String,
    },
    /// Show the public key, and the logs with the size of their last checkpoint
    Show,
    /// Sign the checkpoints of a log from now on
    Add {
        /// The public key of the log
        key: String,
    },
    /// Stop signing the checkpoints of a log
    Remove {
        /// The public key of the log
        key: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiptCommand {
    /// Print a receipt from the store, or from a copy of its log
    Get(GetReceiptArgs),
    /// Print the salt with which a file is compared with the receipt of an encrypted object
    Salt(SaltArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct SaltArgs {
    /// The bucket
    #[arg(value_parser = setting::word())]
    pub(crate) bucket: String,
    /// The key of the object, which you must be allowed to read
    pub(crate) key: String,
    /// Ask for this version instead of the current one
    #[arg(long, value_name = "ID", value_parser = setting::word())]
    pub(crate) version_id: Option<String>,
    /// A file with the key of an object with SSE-C
    #[arg(long, value_name = "FILE", value_parser = setting::path())]
    pub(crate) sse_c_key: Option<PathBuf>,
}

fn salt(text: &str) -> Result<[u8; 32], String> {
    let digits = typed::unquoted(text);
    hex::FromHex::from_hex(digits).map_err(|_| "a salt has 64 hexadecimal digits".to_owned())
}

#[derive(Debug, Parser)]
#[command(group(ArgGroup::new("proof").required(true)))]
pub(crate) struct GetReceiptArgs {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Prove that the current version of the object with this key was written
    #[arg(group = "proof", conflicts_with = "cluster")]
    pub(crate) key: Option<String>,
    /// Prove this version instead
    #[arg(long, value_name = "ID", requires = "key", conflicts_with_all = ["position", "extends"], value_parser = setting::word())]
    pub(crate) version_id: Option<String>,
    /// Prove the change at this position, which the header x-cairn-position and the change log name
    #[arg(long, group = "proof", value_parser = setting::word())]
    pub(crate) position: Option<String>,
    /// Prove that the log still has the entries of this earlier checkpoint or receipt
    #[arg(long, group = "proof", value_name = "FILE", value_parser = setting::path())]
    pub(crate) extends: Option<PathBuf>,
    /// How long to wait for a receipt that is not there yet
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = Setting(parse::seconds))]
    pub(crate) wait: u64,
    /// Work offline, with a folder that `aws s3 sync` has filled from the bucket with the logs
    #[arg(long, value_name = "DIR", conflicts_with = "wait", value_parser = setting::path())]
    pub(crate) copy: Option<PathBuf>,
}

#[derive(Debug, Parser)]
#[command(group(ArgGroup::new("trust").required(true).multiple(true)))]
pub(crate) struct VerifyArgs {
    /// A receipt, a checkpoint, the folder of a log, or the folder with all logs of a bucket. All files of a folder are checked
    #[arg(required_unless_present = "conflict", value_parser = setting::path())]
    pub(crate) receipt: Option<PathBuf>,
    /// A file that must have the content which the receipt names
    #[arg(value_parser = setting::path())]
    pub(crate) file: Option<PathBuf>,
    /// The public key of the log. Can be given more than once
    #[arg(long = "key", value_name = "KEY", group = "trust")]
    pub(crate) keys: Vec<String>,
    /// A policy file with the keys of logs, and with the witnesses whose signatures are needed
    #[arg(long, value_name = "FILE", group = "trust", value_parser = setting::path())]
    pub(crate) policy: Option<PathBuf>,
    /// The length of the parts in which the file was uploaded, if the entry has no digest_kind. By default the usual ones are tried
    #[arg(long, value_name = "SIZE", requires = "file", value_parser = Setting(parse::part_size))]
    pub(crate) part_size: Option<u64>,
    /// The salt of the digest of an encrypted object, from `cairn receipt salt`
    #[arg(long, requires = "file", value_parser = Setting(salt))]
    pub(crate) salt: Option<[u8; 32]>,
    /// An earlier checkpoint or receipt whose entries the log must still have
    #[arg(long, value_name = "FILE", value_parser = setting::path())]
    pub(crate) extends: Option<PathBuf>,
    /// Accept a folder that lacks entries or logs for which no signed erasure or expiry accounts
    #[arg(long, conflicts_with = "conflict")]
    pub(crate) allow_removed: bool,
    /// Accept a folder that shows signed entries which a restore has lost
    #[arg(long, conflicts_with = "conflict")]
    pub(crate) allow_lost: bool,
    /// Accept a folder with files that are newer than its checkpoint. They are not checked
    #[arg(long, conflicts_with = "conflict")]
    pub(crate) allow_newer_files: bool,
    /// Prove that a log has signed two histories, with two receipts, checkpoints or folders, or with saved evidence
    #[arg(long, value_name = "PATH", num_args = 1..=2, action = clap::ArgAction::Set, conflicts_with_all = ["receipt", "extends"], value_parser = setting::path())]
    pub(crate) conflict: Vec<PathBuf>,
    /// Save the evidence of the conflict in this file
    #[arg(long, value_name = "FILE", requires = "conflict", conflicts_with = "receipt", value_parser = setting::path())]
    pub(crate) evidence: Option<PathBuf>,
}

#[derive(Debug, Parser)]
pub(crate) struct WitnessArgs {
    /// Directory for the key and the checkpoints. Never restore it from a backup
    #[arg(value_parser = setting::path())]
    dir: PathBuf,
    /// Name in the signatures, for example auditor.example.com
    #[arg(long, value_parser = setting::word())]
    name: String,
    /// File with a line "log KEY" for each log. Changes take effect at once
    #[arg(long, value_name = "FILE", value_parser = setting::path())]
    logs: PathBuf,
    /// Address of the HTTP port
    #[arg(long, default_value = "127.0.0.1:9300", value_parser = Setting(typed::listen_address))]
    listen: SocketAddr,
}

impl WitnessArgs {
    pub(crate) fn settings(self) -> WitnessSettings {
        let Self {
            dir,
            name,
            logs,
            listen,
        } = self;
        WitnessSettings {
            dir,
            name,
            listen,
            logs,
        }
    }
}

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
    /// Bucket that the log records
    #[arg(required_unless_present = "cluster", value_parser = setting::word())]
    pub(crate) bucket: Option<String>,
    /// Use the cluster's log (accounts, keys, nodes, clock decisions and restores) instead of a bucket's log
    #[arg(long, conflicts_with = "bucket")]
    pub(crate) cluster: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiptsCommand {
    /// Start a log at the next change and print its public key, or change the settings of an existing log
    Enable {
        #[command(flatten)]
        log: LogArgs,
        /// Bucket that stores the log's files. Must be a different bucket of the same account
        #[arg(long, value_name = "BUCKET", value_parser = setting::word())]
        to: String,
        /// Interval between checkpoints. Initially 10s
        #[arg(long, value_name = "TIME", value_parser = Setting(parse::duration))]
        every: Option<u64>,
        /// Retention of log entries in days. Initially 0, which keeps entries forever
        #[arg(long, value_name = "DAYS", value_parser = Setting(parse::days))]
        keep: Option<u64>,
    },
    /// Show a bucket's logs with their keys and any problems
    Show(LogArgs),
    /// List the current logs of all buckets
    List,
    /// Close a log. Its files are kept and its receipts stay valid
    Disable(LogArgs),
    /// Erase all entries about an object from its bucket's logs. Existing receipts stay valid
    Erase {
        /// Bucket name
        #[arg(value_parser = setting::word())]
        bucket: String,
        /// Object key
        key: String,
    },
    /// After a restore, start the next log now instead of in an hour, and print its public key
    Resume {
        #[command(flatten)]
        log: LogArgs,
        /// Your most recent checkpoint or receipt from the old log
        #[arg(long, value_name = "FILE", value_parser = setting::path())]
        checkpoint: Option<PathBuf>,
    },
    /// Show or replace the witnesses that cosign the checkpoints of all logs
    Witnesses {
        /// Policy file with a URL for every witness
        #[arg(value_parser = setting::path())]
        policy: Option<PathBuf>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum WitnessCommand {
    /// Enable the witness endpoint /v1/witness on the gateways and print its public key. The key changes after a
    /// restore
    Enable {
        /// Witness name used in signatures, for example east.example.com
        #[arg(value_parser = setting::word())]
        name: String,
    },
    /// Show the witness's public key, and each log with the size of its latest checkpoint
    Show,
    /// Start cosigning the checkpoints of a log
    Add {
        /// Public key of the log
        key: String,
    },
    /// Stop cosigning the checkpoints of a log
    Remove {
        /// Public key of the log
        key: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiptCommand {
    /// Print a receipt from the store, or from a copy of its log
    Get(GetReceiptArgs),
    /// Print the salt needed to verify a file against the receipt of an encrypted object
    Salt(SaltArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct SaltArgs {
    /// Bucket name
    #[arg(value_parser = setting::word())]
    pub(crate) bucket: String,
    /// Object key. You need read permission for the object
    pub(crate) key: String,
    /// Use this version instead of the current version
    #[arg(long, value_name = "ID", value_parser = setting::word())]
    pub(crate) version_id: Option<String>,
    /// File containing the object's SSE-C key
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
    /// Object key. The receipt proves that the current version was written
    #[arg(group = "proof", conflicts_with = "cluster")]
    pub(crate) key: Option<String>,
    /// Prove this version instead of the current version
    #[arg(long, value_name = "ID", requires = "key", conflicts_with_all = ["position", "extends"], value_parser = setting::word())]
    pub(crate) version_id: Option<String>,
    /// Prove the change at this position, taken from the x-cairn-position header or the change log
    #[arg(long, group = "proof", value_parser = setting::word())]
    pub(crate) position: Option<String>,
    /// Prove that the log is consistent with this earlier checkpoint or receipt
    #[arg(long, group = "proof", value_name = "FILE", value_parser = setting::path())]
    pub(crate) extends: Option<PathBuf>,
    /// How long to wait for the receipt to become available
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = Setting(parse::duration))]
    pub(crate) wait: u64,
    /// Work offline from a local copy of the log bucket, made with `aws s3 sync`
    #[arg(long, value_name = "DIR", conflicts_with = "wait", value_parser = setting::path())]
    pub(crate) copy: Option<PathBuf>,
}

#[derive(Debug, Parser)]
#[command(group(ArgGroup::new("trust").required(true).multiple(true)))]
pub(crate) struct VerifyArgs {
    /// A receipt, a checkpoint, the folder of one log, or the folder with all logs of a bucket. All files in a folder
    /// are verified
    #[arg(required_unless_present = "conflict", value_parser = setting::path())]
    pub(crate) receipt: Option<PathBuf>,
    /// File to verify against the content recorded in the receipt
    #[arg(value_parser = setting::path())]
    pub(crate) file: Option<PathBuf>,
    /// Public key of the log. Can be repeated
    #[arg(long = "key", value_name = "KEY", group = "trust")]
    pub(crate) keys: Vec<String>,
    /// Policy file with the log keys and the required witnesses
    #[arg(long, value_name = "FILE", group = "trust", value_parser = setting::path())]
    pub(crate) policy: Option<PathBuf>,
    /// Part size used to upload the file, for entries without `digest_kind`. By default, common part sizes are tried
    #[arg(long, value_name = "SIZE", requires = "file", value_parser = Setting(parse::part_size))]
    pub(crate) part_size: Option<u64>,
    /// Digest salt of an encrypted object, from `cairn receipt salt`
    #[arg(long, requires = "file", value_parser = Setting(salt))]
    pub(crate) salt: Option<[u8; 32]>,
    /// Earlier checkpoint or receipt that the log must be consistent with
    #[arg(long, value_name = "FILE", value_parser = setting::path())]
    pub(crate) extends: Option<PathBuf>,
    /// Accept a folder with missing entries or logs that no signed erasure or expiry explains
    #[arg(long, conflicts_with = "conflict")]
    pub(crate) allow_removed: bool,
    /// Accept a folder that shows that signed entries were lost in a restore
    #[arg(long, conflicts_with = "conflict")]
    pub(crate) allow_lost: bool,
    /// Accept a folder with files newer than its checkpoint. These files are not verified
    #[arg(long, conflicts_with = "conflict")]
    pub(crate) allow_newer_files: bool,
    /// Prove that a log has signed two conflicting histories, given two receipts, checkpoints or folders, or saved
    /// evidence
    #[arg(long, value_name = "PATH", num_args = 1..=2, action = clap::ArgAction::Set, conflicts_with_all = ["receipt", "extends"], value_parser = setting::path())]
    pub(crate) conflict: Vec<PathBuf>,
    /// Save the evidence of the conflict to this file
    #[arg(long, value_name = "FILE", requires = "conflict", conflicts_with = "receipt", value_parser = setting::path())]
    pub(crate) evidence: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) format: super::FormatArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct WitnessArgs {
    /// Directory for the witness's key and checkpoints. Never restore it from a backup
    #[arg(value_parser = setting::path())]
    dir: PathBuf,
    /// Witness name used in signatures, for example auditor.example.com
    #[arg(long, value_parser = setting::word())]
    name: String,
    /// File with one "log KEY" line per log. Changes take effect immediately
    #[arg(long, value_name = "FILE", value_parser = setting::path())]
    logs: PathBuf,
    /// HTTP listen address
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

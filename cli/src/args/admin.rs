//! Arguments of `cairn admin`.

use std::path::PathBuf;

use cairn_model::{Coding, typed};
use clap::{ArgGroup, Parser, Subcommand};

use super::accounts::{GroupCommand, KeyCommand, KmsKeysCommand, PolicyCommand, RoleCommand};
use super::codings::CodingCommand;
use super::import::{ImportArgs, ImportIamArgs};
use super::jobs::JobCommand;
use super::receipts::{ReceiptsCommand, WitnessCommand};
use super::repair::{MaintenanceArgs, RepairArgs};
use super::replication::{ReplicationArgs, TargetCommand};
use super::usage::{AccountQuotaArgs, BucketQuotaArgs};
use super::{parse, setting};

#[derive(Debug, Parser)]
pub(crate) struct AdminArgs<C: Subcommand = AdminCommand> {
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    #[command(subcommand)]
    pub(crate) command: C,
}

#[derive(Debug, Parser)]
pub(crate) struct ConnectArgs {
    /// Address of the store. By default the address in --dir, or http://127.0.0.1:9000
    #[arg(long, alias = "endpoint-url", global = true, value_name = "URL", env = "CAIRN_ENDPOINT", value_parser = setting::word())]
    pub(crate) endpoint: Option<String>,
    /// Trusted certificates for https (PEM). By default the self-signed one in --dir, or those that the system trusts
    #[arg(long, alias = "ca-bundle", global = true, value_name = "FILE", env = "CAIRN_CACERT", value_parser = setting::path())]
    pub(crate) cacert: Option<PathBuf>,
    /// Data directory of the server, which has its address and the root credentials. By default the credentials come
    /// from `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY` (or `_FILE`), or from `AWS_ACCESS_KEY_ID` and
    /// `AWS_SECRET_ACCESS_KEY`
    #[arg(
        id = "data_dir",
        long = "dir",
        global = true,
        value_name = "DIR",
        env = "CAIRN_DIR",
        value_parser = setting::path()
    )]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Manage accounts with their root users, and the users of accounts
    #[command(subcommand)]
    User(UserCommand),
    /// Manage the access keys of an account
    #[command(subcommand)]
    Key(KeyCommand),
    /// Manage the KMS keys, which encrypt objects
    #[command(subcommand)]
    KmsKey(KmsKeysCommand),
    /// Manage the groups of an account
    #[command(subcommand)]
    Group(GroupCommand),
    /// Manage the roles of an account
    #[command(subcommand)]
    Role(RoleCommand),
    /// Manage the policies of an account
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Limit the requests and bytes per second of accounts and access keys
    #[command(subcommand)]
    Limit(LimitCommand),
    /// Show what buckets contain, limit it, and restore their objects
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Submit work on many objects, and follow the background work of the store
    #[command(subcommand)]
    Job(JobCommand),
    /// Copy buckets from another S3 store. What is there already is not copied again
    Import(Box<ImportArgs>),
    /// Create the users, groups, policies and access keys of a MinIO deployment in an account
    ImportIam(ImportIamArgs),
    /// Manage the other S3 stores to which buckets can be replicated
    #[command(subcommand)]
    Target(TargetCommand),
    /// Show how far replication rules are, and deal with their failures
    Replication(ReplicationArgs),
    /// Keep logs from which the changes of buckets and of the cluster can be proven
    #[command(subcommand)]
    Receipts(ReceiptsCommand),
    /// Sign the checkpoints of the logs of other stores
    #[command(subcommand)]
    Witness(WitnessCommand),
    /// Show or change the erasure coding of the store or of a storage class
    #[command(subcommand)]
    Coding(CodingCommand),
    /// Give storage classes an erasure coding of their own
    #[command(subcommand)]
    StorageClass(StorageClassCommand),
    /// Inspect and accept the time of the store
    #[command(subcommand)]
    Clock(ClockCommand),
    /// Show the change log, and choose how much it keeps
    #[command(subcommand)]
    ChangeLog(ChangeLogCommand),
    /// Copy the metadata to a file or directory while the store runs. `cairn restore --backup` makes a new cluster of it
    Backup {
        /// File to write, or - for standard output. With --incremental, a directory
        #[arg(value_name = "PATH")]
        file: PathBuf,
        /// Update the backup in a directory. Only new tables are transferred, and an interrupted run is continued
        #[arg(long)]
        incremental: bool,
    },
    /// Show what the store survives, its capacity, nodes and disks with their state, and the version of each process
    Cluster {
        /// Print the answer of the JSON API
        #[arg(long)]
        json: bool,
    },
    /// Show how much protection the data has and how far repair and balancing are, and choose their pace
    Repair(RepairArgs),
    /// Take disks out of the cluster
    #[command(subcommand)]
    Disk(DiskCommand),
    /// Announce the maintenance of nodes, and remove nodes
    #[command(subcommand)]
    Node(NodeCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum LimitCommand {
    /// Set the limit of an account or of one of its access keys. It replaces the previous one
    Set(NewLimitArgs),
    /// Show the limits of an account
    Show {
        /// Id of the account, as `cairn admin user list` shows it in the second column
        account: String,
    },
    /// Remove the limit of an account or of one of its access keys
    Clear {
        /// Id of the account, as `cairn admin user list` shows it in the second column
        account: String,
        /// Remove the limit of this access key instead of that of the account
        #[arg(long)]
        access_key: Option<String>,
    },
}

#[derive(Debug, Parser)]
#[command(group(ArgGroup::new("limit").required(true).multiple(true)))]
pub(crate) struct NewLimitArgs {
    /// Id of the account, as `cairn admin user list` shows it in the second column
    pub(crate) account: String,
    /// Limit only this access key
    #[arg(long)]
    pub(crate) access_key: Option<String>,
    /// Requests per second
    #[arg(long, value_name = "NUMBER", group = "limit")]
    pub(crate) requests: Option<u64>,
    /// Bytes per second, uploads and downloads together, for example 50MB
    #[arg(long, value_name = "SIZE", group = "limit", value_parser = typed::size)]
    pub(crate) bytes: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Show what buckets contain, and their quotas
    Usage {
        /// Show only this bucket
        bucket: Option<String>,
    },
    /// Limit what a bucket can contain. The quota replaces the previous one
    Quota(BucketQuotaArgs),
    /// Compress the objects of a bucket on the disks, or show what compression and deduplication save
    Compression {
        /// Name of the bucket. Without it the whole store is shown
        bucket: Option<String>,
        /// `on` or `off`. What is compressed already stays so
        #[arg(value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
        state: Option<bool>,
    },
    /// Give the objects of a versioned bucket the state that they had at a point in time. All versions are kept, so this
    /// can be undone by restoring the present. The command can be interrupted and repeated
    Restore(RestoreBucketArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct RestoreBucketArgs {
    /// Name of the bucket
    pub(crate) bucket: String,
    /// Point in time, for example 2026-12-22T16:25:03Z or 2026-12-22T17:25:03+01:00. An HTTP date or the seconds since
    /// 1970 are accepted too
    #[arg(long, value_name = "TIME")]
    pub(crate) to: String,
    /// Restore only objects whose keys begin with this text
    #[arg(long, default_value = "")]
    pub(crate) prefix: String,
    /// Change nothing, and show what would be done
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum StorageClassCommand {
    /// Show the storage classes that have a coding. The others are stored like STANDARD
    List,
    /// Choose the coding of objects that are written to a storage class, copied or moved there from now on
    Set {
        /// Name of the class, for example GLACIER
        name: String,
        /// Erasure coding k+m, with at most as many shards as that of STANDARD
        #[arg(long, value_name = "K+M", value_parser = parse::coding)]
        coding: Coding,
    },
    /// Store new objects of a storage class like STANDARD again
    Reset {
        /// Name of the class
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DiskCommand {
    /// Move the data of a disk to the others, so that the disk can be taken out. It stays readable
    Leave {
        /// Id of the disk, as `cairn admin cluster` shows it
        id: String,
    },
    /// Declare a disk lost and rebuild its data on the others. This cannot be undone
    Lost {
        /// Id of the disk, as `cairn admin cluster` shows it
        id: String,
        /// Declare the disk lost even if its node reports it as ready
        #[arg(long)]
        force: bool,
    },
    /// Set the kind of a disk, if it was not detected or is wrong
    Kind {
        /// Id of the disk, as `cairn admin cluster` shows it
        id: String,
        /// Its kind
        #[arg(value_parser = ["ssd", "hdd"], ignore_case = true)]
        kind: String,
    },
    /// Cancel `leave` and keep the disk in the cluster
    Stay {
        /// Id of the disk, as `cairn admin cluster` shows it
        id: String,
    },
    /// Remove an empty disk from the cluster
    Remove {
        /// Id of the disk, as `cairn admin cluster` shows it
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Announce that a node will be away. Until the maintenance ends, its shards are not rebuilt on other disks
    Maintenance(MaintenanceArgs),
    /// Remove a node without disks from the cluster. It cannot connect any more
    Remove {
        /// Id of the node, as `cairn admin cluster` shows it
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChangeLogCommand {
    /// Show how many changes the log has, and how much it keeps
    Show,
    /// Choose how much the log keeps. A change takes about 200 bytes on each metadata node
    Keep(KeepChangesArgs),
}

#[derive(Debug, Parser)]
#[group(required = true, multiple = true)]
pub(crate) struct KeepChangesArgs {
    /// Number of changes, at most 1,000,000,000. 0 stands for the default
    #[arg(long, value_name = "N")]
    pub(crate) changes: Option<u64>,
    /// Time such as 14d, at most 366d. 0 stands for the default
    #[arg(long, value_name = "TIME", value_parser = |text: &str| cairn_model::typed::seconds(text, 86_400))]
    pub(crate) time: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClockCommand {
    /// Show the time of the store, and whether expiry is suspended
    Show,
    /// Confirm that the clock is right after a jump or a pause. Writes, lifecycle rules and expiry go on
    Accept,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Add an account with its root user, or a user to an account. Keys that are not given are generated and shown once.
    /// Repeating the command with the same keys changes nothing
    Add(NewUserArgs),
    /// List all accounts with their root users, or the users of an account, without secret keys
    List {
        /// Account of the users to list
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
    /// Show what the buckets of accounts contain, and the quotas of the accounts
    Usage {
        /// Show only the account with this id
        account: Option<String>,
    },
    /// Limit what all buckets of an account together can contain. The quota replaces the previous one
    Quota(AccountQuotaArgs),
    /// Remove the access of an account or of one of its users. Buckets and objects stay
    Remove {
        /// Id of the account, or access key of its root user. With --account the name of a user
        #[arg(value_name = "NAME")]
        access_key: String,
        /// Account to which the user belongs
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct NewUserArgs {
    /// Id of the account, which owns the buckets and objects that its users create. With --account the name of a user
    pub(crate) id: String,
    /// Account to which the user is added. The user may do nothing until it gets a policy
    #[arg(
        long,
        value_name = "ID",
        conflicts_with_all = ["display_name", "email", "access_key", "replace_keys"]
    )]
    pub(crate) account: Option<String>,
    /// Name in listings. By default the id
    #[arg(long)]
    pub(crate) display_name: Option<String>,
    /// E-mail address
    #[arg(long, default_value = "")]
    pub(crate) email: String,
    /// Access key, 3 to 128 characters
    #[arg(long, requires = "secret_key")]
    pub(crate) access_key: Option<String>,
    /// Secret key, at least 8 characters
    #[arg(
        long,
        requires = "access_key",
        env = "CAIRN_NEW_SECRET_KEY",
        value_parser = setting::word(),
        hide_env_values = true
    )]
    pub(crate) secret_key: Option<String>,
    /// Replace the keys of an existing user. The old ones stop working
    #[arg(long)]
    pub(crate) replace_keys: bool,
}

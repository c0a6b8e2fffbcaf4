//! Arguments of `cairn admin`.

use std::path::PathBuf;

use cairn_model::{Coding, typed};
use clap::{ArgGroup, Parser, Subcommand};

use super::accounts::{
    AccountArgs, GroupCommand, KeyCommand, KmsKeysCommand, PolicyCommand, RoleCommand,
};
use super::codings::CodingCommand;
use super::import::{ImportArgs, ImportIamArgs, OmissionCommand};
use super::jobs::JobCommand;
use super::providers::ProviderCommand;
use super::receipts::{ReceiptsCommand, WitnessCommand};
use super::repair::{LostArgs, MaintenanceArgs, RepairArgs};
use super::replication::{ReplicationArgs, TargetCommand};
use super::usage::{AbortUploadsArgs, AccountQuotaArgs, BucketQuotaArgs, LeaseCommand};
use super::{ConnectArgs, FormatArgs, SizeArgs, WaitArgs, parse, setting};

/// What an operator must know after a rotation of the master key.
pub(crate) const AFTER_ROTATION: &str = "\
Session tokens, console sessions and join tokens from before the rotation have ended.
Keep all lines of the key file: earlier backups need the earlier keys.

Together with a disk or a backup, the old key still reveals:
  - earlier backups, earlier encrypted objects and uploads, and copies of those objects
  - every secret key that was stored before the rotation
It can also sign for existing receipt logs, and as the existing witness.

If the old key has leaked, replace these next:
  1. the root keys (`cairn root-keys`), and then all other access keys
  2. the keys for other stores, in backup targets, replication targets and imports
  3. receipt logs (`cairn admin receipts disable`, then `enable`) and the witness key (`cairn admin witness enable`)
  4. any node whose disk was copied too (`cairn admin node remove`)";

/// The same for a store that is a site.
pub(crate) const AFTER_ROTATION_AT_SITE: &str = "
A site also gets a new site key. Each other site rejects the old key once it has confirmed the new key, and its session tokens end.
Until then, the old key can read and change everything there, so check `cairn site list` for unknown sites.
The key that sites share for secrets in transit is not replaced. It is useless without the current key of a site.";

#[derive(Debug, Parser)]
pub(crate) struct AdminArgs<C: Subcommand = AdminCommand> {
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(subcommand)]
    pub(crate) command: C,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Manage accounts and their users
    #[command(subcommand)]
    User(UserCommand),
    /// Manage access keys and service accounts
    #[command(subcommand)]
    Key(KeyCommand),
    /// Manage the KMS keys that encrypt objects
    #[command(subcommand)]
    KmsKey(KmsKeysCommand),
    /// Replace the master key while the store serves. Every voter must have the new key as another line of its key file
    #[command(after_help = format!("After a rotation:\n{AFTER_ROTATION}\n{AFTER_ROTATION_AT_SITE}"))]
    RotateMasterKey {
        /// Only check that every voter has the new key. A store that keeps its own key generates the new key first
        #[arg(long, conflicts_with = "key_copy")]
        prepare: bool,
        /// Prove that a copy outside the store's disks has the new key. `-` reads the copy from
        /// standard input. The key is not sent
        #[arg(long, value_name = "FILE")]
        key_copy: Option<PathBuf>,
    },
    /// Manage the groups of an account
    #[command(subcommand)]
    Group(GroupCommand),
    /// Manage the roles of an account
    #[command(subcommand)]
    Role(RoleCommand),
    /// Manage the policies of an account
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Create or update the buckets, policies and users that a file declares for the account root
    Apply {
        /// JSON file with the lists `buckets` (name, anonymous, policy, cors, lifecycle, versioning, `object_lock`, retention),
        /// `policies` (name, document) and `users` (name, `secret_key_file`, policies)
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Map the claims of identity providers to policies, and manage personal access keys
    #[command(subcommand)]
    Provider(ProviderCommand),
    /// Show the requests to one server live, with the cause of each refusal
    Trace(LiveTraceArgs),
    /// Manage rate limits for accounts and access keys
    #[command(subcommand)]
    Limit(LimitCommand),
    /// Manage bucket usage, quotas, compression and point-in-time restore
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Show or free the space that unfinished uploads of chunks hold
    #[command(subcommand)]
    Lease(LeaseCommand),
    /// Submit batch jobs and monitor background work
    #[command(subcommand)]
    Job(JobCommand),
    /// Migrate buckets from another S3 store. Objects that were already copied are skipped
    Import(Box<ImportArgs>),
    /// Import the users, groups, policies and access keys of a MinIO deployment into an account
    ImportIam(ImportIamArgs),
    /// List or accept what imports and takeovers have left behind
    #[command(subcommand)]
    Omission(OmissionCommand),
    /// Manage replication targets, the remote S3 stores that buckets replicate to
    #[command(subcommand)]
    Target(TargetCommand),
    /// Show the status of bucket replication and handle failures
    Replication(ReplicationArgs),
    /// Manage the transparency logs from which receipts are issued
    #[command(subcommand)]
    Receipts(ReceiptsCommand),
    /// Act as a witness for the transparency logs of other stores
    #[command(subcommand)]
    Witness(WitnessCommand),
    /// Show or change the erasure-coding scheme of the store or a storage class
    #[command(subcommand)]
    Coding(CodingCommand),
    /// Assign erasure-coding schemes to storage classes
    #[command(subcommand)]
    StorageClass(StorageClassCommand),
    /// Show the store's time, or accept it after a clock jump
    #[command(subcommand)]
    Clock(ClockCommand),
    /// Show the change log's status and set its retention
    #[command(subcommand)]
    ChangeLog(ChangeLogCommand),
    /// Show or set the CORS origins of buckets that have no CORS rules
    #[command(subcommand)]
    Cors(CorsCommand),
    /// Back up the metadata to a file or directory while the store is running. Restore it with `cairn restore --backup`
    Backup {
        /// Output file, which replaces an existing file, or - for standard output. With --incremental, a directory
        #[arg(value_name = "PATH")]
        file: PathBuf,
        /// Update an existing backup directory. Only new tables are transferred, and an interrupted backup is resumed
        #[arg(long)]
        incremental: bool,
    },
    /// Show cluster status: fault tolerance, capacity, and the state and version of nodes and disks
    Cluster,
    /// Show what holds the space of the disks, and how to free it
    Space {
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// Erase deleted data from the disks of all members now, and list what can still hold it
    ///
    /// Waits for garbage collection, and then rewrites the metadata at full speed. Shortens no retention. Exits with 1 if a
    /// member is offline; that member catches up when it returns
    Purge,
    /// Show data redundancy and the progress of repair and rebalancing, or throttle them
    Repair(RepairArgs),
    /// List the objects whose data is lost, in all buckets. Exits with 1 if there are any
    Lost(LostArgs),
    /// Drain disks, declare them lost or remove them
    #[command(subcommand)]
    Disk(DiskCommand),
    /// Put nodes into maintenance mode or remove them
    #[command(subcommand)]
    Node(NodeCommand),
}

#[derive(Debug, Parser)]
pub(crate) struct LiveTraceArgs {
    /// Show only failed requests
    #[arg(long)]
    pub(crate) errors: bool,
    /// Show only requests to this bucket
    #[arg(long, value_name = "BUCKET")]
    pub(crate) bucket: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LimitCommand {
    /// Set the rate limit of an account or access key, replacing the previous limit
    Set(NewLimitArgs),
    /// Show the rate limits of an account
    Show {
        /// Account ID, from the second column of `cairn admin user list`
        account: String,
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// Remove the rate limit of an account or access key
    Clear {
        /// Account ID, from the second column of `cairn admin user list`
        account: String,
        /// Remove the limit of this access key instead of the account's limit
        #[arg(long)]
        access_key: Option<String>,
    },
}

#[derive(Debug, Parser)]
#[command(group(ArgGroup::new("limit").required(true).multiple(true)))]
pub(crate) struct NewLimitArgs {
    /// Account ID, from the second column of `cairn admin user list`
    pub(crate) account: String,
    /// Limit only this access key
    #[arg(long)]
    pub(crate) access_key: Option<String>,
    /// Requests per second
    #[arg(long, value_name = "NUMBER", group = "limit")]
    pub(crate) requests: Option<u64>,
    /// Bytes per second for uploads and downloads combined, for example 50MB
    #[arg(long, value_name = "SIZE", group = "limit", value_parser = typed::size)]
    pub(crate) bytes: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Show the usage and quotas of buckets
    Usage {
        /// Show only this bucket
        bucket: Option<String>,
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// Set a bucket's quota, replacing the previous quota
    Quota(BucketQuotaArgs),
    /// Abort a bucket's open multipart uploads, which deletes their parts
    AbortUploads(AbortUploadsArgs),
    /// Turn a bucket's compression on or off, or show the space saved by compression and deduplication
    #[command(mut_arg("wait", |arg| arg.requires("bucket").help("Wait until the existing objects are compressed")))]
    Compression {
        /// Bucket name. If omitted, the savings of the whole store are shown
        bucket: Option<String>,
        /// `on` or `off`. Turning compression off does not decompress existing data
        #[arg(value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
        state: Option<bool>,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Restore a versioned bucket to a point in time. All versions are kept, so another restore can undo this one. The
    /// command is safe to interrupt and rerun
    Restore(RestoreBucketArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct RestoreBucketArgs {
    /// Bucket name
    pub(crate) bucket: String,
    /// Point in time, for example 2026-12-22T16:25:03Z or 2026-12-22T17:25:03+01:00. An HTTP date or Unix time in
    /// seconds also works
    #[arg(long, visible_alias = "time", value_name = "TIME", value_parser = parse::time_or_any_number)]
    pub(crate) to: String,
    /// Restore the remaining versions if versions from that time may have expired or been deleted. Nothing is deleted then
    #[arg(long)]
    pub(crate) allow_incomplete: bool,
    /// Restore only keys with this prefix, such as 2026/
    #[arg(long, default_value = "")]
    pub(crate) prefix: String,
    #[command(flatten)]
    pub(crate) selection: super::jobs::PlainPrefixArgs,
    /// Show what would be done, without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum StorageClassCommand {
    /// List the storage classes that have their own erasure-coding scheme. All other classes use the scheme of STANDARD
    List,
    /// Set the erasure-coding scheme of a storage class. Its existing objects are re-encoded
    Set {
        /// Storage class name, for example GLACIER
        name: String,
        /// Erasure-coding scheme as data+parity shards, with no more shards than the scheme of STANDARD
        #[arg(long, value_name = "K+M", value_parser = parse::coding)]
        coding: Coding,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Use the scheme of STANDARD again for a storage class
    Reset {
        /// Storage class name
        name: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DiskCommand {
    /// Drain a disk: move its data to other disks so that it can be removed. The disk stays readable while it drains
    Leave {
        /// Disk ID, or the name that `cairn status` shows
        id: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Declare a disk lost and rebuild its data on other disks. This cannot be undone
    Lost {
        /// Disk ID, or the name that `cairn status` shows
        id: String,
        /// Declare the disk lost even if its node reports it as ready
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Set a disk's type, if it was not detected correctly
    Kind {
        /// Disk ID, or the name that `cairn status` shows
        id: String,
        /// Disk type
        #[arg(value_parser = ["ssd", "hdd"], ignore_case = true)]
        kind: String,
    },
    /// Cancel a drain started with `leave` and keep the disk in the cluster
    Stay {
        /// Disk ID, or the name that `cairn status` shows
        id: String,
    },
    /// Remove a drained disk from the cluster
    Remove {
        /// Disk ID, or the name that `cairn status` shows
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Put a node into maintenance mode. While the mode lasts, the node can be offline without its shards being rebuilt
    /// on other disks
    Maintenance(MaintenanceArgs),
    /// Check whether a node can be stopped. Exits with 0 only if the quorum, writes and all readable data survive without
    /// the node. The answer holds for one node at a time
    #[command(
        mut_arg("wait", |arg| arg.help("Wait until the node can be stopped. The command still fails at once if waiting cannot help")),
        mut_arg("no_wait", |arg| arg.help("Check only once. This is the default"))
    )]
    OkToStop {
        /// Node ID, or the name that `cairn status` shows. Defaults to the server that the command connects to
        id: Option<String>,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Declare a node that does not run and all its disks permanently lost. The node loses its vote at once, and is removed
    /// when its shards have been rebuilt. This cannot be undone
    Lost {
        /// Node ID, or the name that `cairn status` shows
        id: String,
        /// Declare the node lost even if some data cannot be read now, and may need its disks
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Remove a node that has no disks left. The node can no longer connect to the cluster
    Remove {
        /// Node ID, or the name that `cairn status` shows
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChangeLogCommand {
    /// Show the size and retention of the change log
    Show,
    /// Set the retention of the change log. Each change takes about 200 bytes on every metadata node
    Keep(KeepChangesArgs),
}

#[derive(Debug, Parser)]
#[group(required = true, multiple = true)]
pub(crate) struct KeepChangesArgs {
    /// Number of changes to keep, at most 1,000,000,000. 0 selects the default
    #[arg(long, value_name = "N")]
    pub(crate) changes: Option<u64>,
    /// How long to keep changes, such as 14d, at most 366d. 0 selects the default
    #[arg(long, value_name = "TIME", value_parser = |text: &str| parse::duration_in(text, 86_400))]
    pub(crate) time: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClockCommand {
    /// Show the store's time and whether expiry is suspended
    Show,
    /// Confirm that the clock is correct after a jump or a pause. Writes, lifecycle rules and expiry then resume
    Accept,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user (with --bucket or --account), or else a separate account with its root user. Unless you supply
    /// keys, they are generated and shown only once. Rerunning the command with the same keys changes nothing
    Add(NewUserArgs),
    /// List the accounts, or the users of one account. A terminal also shows the users of the account root
    List {
        /// List the users of this account
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
    /// Show what a user or a service account may do: its keys, and its own policies and those of its groups
    Show {
        /// User name, or the access key of a service account. With --bucket-policies, also the ARN of a removed user, a person
        /// or the root user of an account
        name: String,
        #[command(flatten)]
        account: AccountArgs,
        /// Instead, list the statements in the bucket policies of all accounts that name the user or its account
        #[arg(long)]
        bucket_policies: bool,
    },
    /// Show the usage and quotas of accounts
    Usage {
        /// Show only the account with this ID
        account: Option<String>,
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// Set a quota across all buckets of an account, replacing the previous quota
    Quota(AccountQuotaArgs),
    /// Revoke the access of an account or one of its users. Buckets and objects are kept
    Remove {
        /// Account ID, or the access key of its root user. With --account, or if there is no such account, a user name or the
        /// access key of a service account. A name that could mean several of these is refused
        #[arg(value_name = "NAME")]
        access_key: String,
        /// Account that the user belongs to. Defaults to root
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
}

/// The options of `user add` that apply only to a new account.
const ACCOUNT_OPTIONS: [&str; 4] = ["display_name", "email", "replace_keys", "reopen"];

#[derive(Debug, Parser)]
pub(crate) struct NewUserArgs {
    /// ID of the new account, which owns the buckets and objects that its users create. With --bucket or
    /// --account, a user name
    pub(crate) id: String,
    /// Add a user to this account. Without --bucket, the user has no permissions until a policy is attached. With
    /// --replace-keys, repeat the ID here if a user of the account root has the same name
    #[arg(long, value_name = "ID", conflicts_with_all = ["display_name", "email", "reopen"])]
    pub(crate) account: Option<String>,
    /// Create a user that can read and write only this bucket. Repeat the option, or separate names with commas, for
    /// several buckets. The account defaults to root
    #[arg(long, value_delimiter = ',', value_parser = parse::granted_bucket, conflicts_with_all = ACCOUNT_OPTIONS)]
    pub(crate) bucket: Vec<String>,
    /// Allow only listing and reading the buckets
    #[arg(long, requires = "bucket", conflicts_with_all = ACCOUNT_OPTIONS)]
    pub(crate) read_only: bool,
    /// Display name in listings. Defaults to the ID
    #[arg(long)]
    pub(crate) display_name: Option<String>,
    /// Email address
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
    /// Rotate the keys of an existing account's root user. The old keys stop working
    #[arg(long)]
    pub(crate) replace_keys: bool,
    /// Bring a removed account back, with its buckets, users and roles. The keys of its users work again
    #[arg(long)]
    pub(crate) reopen: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CorsCommand {
    /// List the default origins
    Show,
    /// Replace the default origins. Their web pages may send any request to a bucket without CORS rules, and still need
    /// a signature or a bucket policy
    Set {
        /// Origins such as https://app.example, each with at most one wildcard. `'*'` allows all origins
        #[arg(required = true, value_name = "ORIGIN", value_delimiter = ',')]
        origins: Vec<String>,
    },
    /// Remove the default origins
    Clear,
}

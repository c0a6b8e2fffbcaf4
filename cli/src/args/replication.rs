//! Arguments of `cairn admin target` and `cairn admin replication`.

use cairn_model::typed;
use clap::{Parser, Subcommand};

use super::{SizeArgs, WaitArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Add a replication target, or replace the settings of an existing target. The credentials come from
    /// `CAIRN_TARGET_ACCESS_KEY`, `CAIRN_TARGET_SECRET_KEY` and optionally `CAIRN_TARGET_SESSION_TOKEN`
    Add(NewTargetArgs),
    /// List the replication targets
    List(SizeArgs),
    /// Remove a target that no replication rule uses
    Remove {
        /// Target name
        name: String,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct NewTargetArgs {
    /// Target name. Rules refer to its buckets as `arn:aws:s3:::NAME/BUCKET`
    pub(crate) name: String,
    /// URL at which the server reaches the target, for example https://s3.example:9000
    pub(crate) url: String,
    /// Region of the target's buckets
    #[arg(long, default_value = "us-east-1")]
    pub(crate) region: String,
    /// SHA-1 fingerprint of a certificate to trust, for a store without a publicly trusted certificate. Can be repeated
    #[arg(long = "thumbprint", value_name = "SHA-1")]
    pub(crate) thumbprints: Vec<String>,
    /// Cluster-wide bandwidth limit for this target in bytes per second, for example 50MB
    #[arg(long, value_name = "SIZE", value_parser = typed::size)]
    pub(crate) bandwidth: Option<u64>,
    /// Do not send object tags, for targets that reject them
    #[arg(long)]
    pub(crate) omit_tags: bool,
    /// Declare that every site has this target under the same name. Rules saved from now on fail over to another site
    /// if a site is lost
    #[arg(long)]
    pub(crate) shared: bool,
    /// ID of an account that may use this target in its rules. Can be repeated. Defaults to the operator's account
    #[arg(long = "account", value_name = "ACCOUNT")]
    pub(crate) accounts: Vec<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct ReplicationArgs {
    /// Defaults to showing the status of all rules
    #[command(subcommand)]
    pub(crate) command: Option<ReplicationCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicationCommand {
    /// Show the backlog, lag, failures and throughput of each rule
    Show {
        /// Show only the rules of this bucket
        bucket: Option<String>,
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// List the versions that failed to replicate, with the reasons
    Failures {
        /// Source bucket name
        bucket: String,
    },
    /// Retry the versions that failed to replicate
    Retry {
        /// Source bucket name
        bucket: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Replicate objects that existed before their rule was created. Objects already in the destination are skipped
    CopyExisting {
        /// Source bucket name
        bucket: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Compare a bucket with its destinations and list the versions that differ. Exits with 1 if there are differences
    Verify(VerifyReplicationArgs),
    /// Manage the access keys that other stores use to replicate to this store. Objects written with these keys are
    /// stored as replicas
    #[command(subcommand)]
    Key(ReplicatingKeyCommand),
}

#[derive(Debug, Parser)]
#[command(mut_arg("no_wait", |arg| arg.requires("repair").help("Start the repair and return without comparing")))]
pub(crate) struct VerifyReplicationArgs {
    /// Source bucket name
    pub(crate) bucket: String,
    /// Send missing versions first, unless they would hide a version in the destination. Nothing is deleted
    #[arg(long)]
    pub(crate) repair: bool,
    /// Verify only the destination with this ARN
    #[arg(long, value_name = "ARN")]
    pub(crate) destination: Option<String>,
    /// Resume an interrupted comparison from the token that it printed
    #[arg(
        long,
        value_name = "TOKEN",
        requires = "destination",
        conflicts_with = "repair"
    )]
    pub(crate) after: Option<String>,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicatingKeyCommand {
    /// Mark an access key as a replication key
    Add {
        /// Access key that the other store uses for its target
        access_key: String,
        /// Target name of the other store on this store. Replicas received from it are never sent back to it
        #[arg(long, value_name = "TARGET")]
        from: Option<String>,
    },
    /// List the replication keys
    List,
    /// Stop treating an access key as a replication key. The key itself is not deleted
    Remove {
        /// Access key
        access_key: String,
    },
}

//! Arguments of `cairn admin target` and `cairn admin replication`.

use cairn_model::typed;
use clap::{Parser, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Add a store, or replace the settings of the one with this name. The keys for it come from
    /// `CAIRN_TARGET_ACCESS_KEY` and `CAIRN_TARGET_SECRET_KEY`
    Add(NewTargetArgs),
    /// Show the targets
    List,
    /// Remove a target that no rule names
    Remove {
        /// Name of the target
        name: String,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct NewTargetArgs {
    /// Name of the target. Rules name its buckets as `arn:aws:s3:::NAME/BUCKET`
    pub(crate) name: String,
    /// URL of the store, for example https://s3.example:9000. The server connects to it
    pub(crate) url: String,
    /// Region of the buckets in the store
    #[arg(long, default_value = "us-east-1")]
    pub(crate) region: String,
    /// SHA-1 fingerprint of a certificate that the server trusts, for a store without a public one. Can be given more than
    /// once
    #[arg(long = "thumbprint", value_name = "SHA-1")]
    pub(crate) thumbprints: Vec<String>,
    /// Bytes per second that the whole cluster sends to the store, for example 50MB
    #[arg(long, value_name = "SIZE", value_parser = typed::size)]
    pub(crate) bandwidth: Option<u64>,
    /// Send no tags, for a store that refuses them
    #[arg(long)]
    pub(crate) omit_tags: bool,
    /// All sites have this store under this name. Rules that are stored for it from now on go on if a site is lost
    #[arg(long)]
    pub(crate) shared: bool,
    /// Id of an account whose users may name the target in rules. Can be given more than once. By default the account of
    /// the operator
    #[arg(long = "account", value_name = "ACCOUNT")]
    pub(crate) accounts: Vec<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct ReplicationArgs {
    /// By default, the numbers of all rules are shown
    #[command(subcommand)]
    pub(crate) command: Option<ReplicationCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicationCommand {
    /// Show what waits for each rule, its lag, its failures and its speed
    Show {
        /// Show only the rules of this bucket
        bucket: Option<String>,
    },
    /// List the versions that could not be copied, with the reasons
    Failures {
        /// Name of the source bucket
        bucket: String,
    },
    /// Try the versions again that could not be copied
    Retry {
        /// Name of the source bucket
        bucket: String,
    },
    /// Copy the objects that are older than their rules. What is there already is not copied again
    CopyExisting {
        /// Name of the source bucket
        bucket: String,
    },
    /// Compare a bucket with its destinations, and list the versions that differ. Fails if there are any
    Verify {
        /// Name of the source bucket
        bucket: String,
        /// First send the missing versions, as far as that hides nothing in the destination. Nothing is deleted
        #[arg(long)]
        repair: bool,
        /// Only the destination with this ARN
        #[arg(long, value_name = "ARN")]
        destination: Option<String>,
        /// Continue an interrupted comparison at the place that it has named
        #[arg(
            long,
            value_name = "TOKEN",
            requires = "destination",
            conflicts_with = "repair"
        )]
        after: Option<String>,
    },
    /// Mark the access keys with which other stores replicate to this one. What they write is stored as a replica
    #[command(subcommand)]
    Key(ReplicatingKeyCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicatingKeyCommand {
    /// Mark an access key as replicating
    Add {
        /// The access key, as the other store has it for its target
        access_key: String,
        /// Name that the other store has as a target here. Its replicas are never sent back to it
        #[arg(long, value_name = "TARGET")]
        from: Option<String>,
    },
    /// Show the marked access keys
    List,
    /// Remove the mark of an access key. The key itself stays
    Remove {
        /// The access key
        access_key: String,
    },
}

//! Arguments of `cairn site`.

use cairn_model::typed;
use clap::{Parser, Subcommand, ValueEnum};

use super::WaitArgs;
use super::setting::{self, Setting};
use super::tools::TokenActionArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Print a token, valid for one hour, for another cluster to join this one. The first token turns this cluster into
    /// a site, which shares all buckets except local buckets
    #[command(mut_group("token_action", |group| group.conflicts_with_all(["name", "addresses", "call", "local", "versioning"])))]
    Token {
        /// Name of this site. Required only for the first token
        #[arg(long, value_parser = setting::word())]
        name: Option<String>,
        /// Address at which other sites reach this site: the HOST:PORT of --site-listen, or the S3 URL of a gateway
        /// with --sites. Can be repeated
        #[arg(long = "address", value_name = "ADDRESS", value_delimiter = ',')]
        addresses: Vec<String>,
        /// Address of the joining cluster, if this site has no address and must connect outward. Can be repeated
        #[arg(
            long,
            value_name = "ADDRESS",
            value_delimiter = ',',
            conflicts_with = "addresses"
        )]
        call: Vec<String>,
        #[command(flatten)]
        buckets: FirstBuckets,
        #[command(flatten)]
        action: TokenActionArgs,
    },
    /// Join a multi-site deployment. This cluster can be empty, hold its own data, or be a former site that was removed,
    /// has left or was restored
    Join(SiteJoinArgs),
    /// Leave the multi-site deployment and become an independent store, keeping all buckets, accounts and keys
    Leave {
        /// Leave even if changes are still pending, another site is unreachable, or a site has unreadable data
        #[arg(long)]
        force: bool,
    },
    /// List the sites with their replication lag and any problems
    List,
    /// Remove another site, even if it is unreachable. Data that exists only at that site is not replicated unless the
    /// site rejoins
    Remove {
        /// Site name or ID
        #[arg(value_parser = setting::word())]
        site: String,
        /// Remove the site even if its changes are still arriving, or one of the two sites has unreadable data
        #[arg(long)]
        force: bool,
    },
    /// Replace the addresses of this site or another site
    Address {
        /// Site name or ID
        #[arg(value_parser = setting::word())]
        site: String,
        /// Addresses of the site's gateways, as HOST:PORT or URL. With `none`, the site only connects outward
        #[arg(value_name = "HOST:PORT", value_delimiter = ',', required = true)]
        addresses: Vec<String>,
    },
    /// Compare buckets across sites and list the differences, including data that is known to be unreadable. Exits with
    /// 1 if there are differences
    #[command(mut_arg("wait", |arg| arg.requires("repair")), mut_arg("no_wait", |arg| arg.requires("repair")))]
    Compare {
        /// Buckets to compare. Defaults to all buckets at this site
        #[arg(value_name = "BUCKET", value_parser = setting::word())]
        buckets: Vec<String>,
        /// Compare only with this site
        #[arg(long, value_name = "SITE", value_parser = setting::word())]
        with: Option<String>,
        /// First make the sites fetch missing data from each other, and wait for them to finish. A deleted version
        /// reappears if one site missed the deletion and the other site's tombstone has expired
        #[arg(long)]
        repair: bool,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// List the keys in a bucket that were written concurrently at two sites
    Conflicts {
        /// Bucket name
        #[arg(value_parser = setting::word())]
        bucket: String,
    },
    /// Share a local bucket with all other sites. This cannot be undone
    Share {
        /// Bucket name
        #[arg(value_parser = setting::word())]
        bucket: String,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Show or change the defaults for buckets created at this site
    Defaults {
        /// Enable versioning on new buckets: on or off
        #[arg(long, value_name = "SWITCH", value_parser = Setting(typed::switch))]
        versioning: Option<bool>,
        /// Keep new buckets local to this site until `cairn site share`: on or off
        #[arg(long, value_name = "SWITCH", value_parser = Setting(typed::switch))]
        local: Option<bool>,
    },
    /// Show or change a bucket's multi-site options
    Options(SiteOptionsArgs),
    /// Show or set the limit on inbound replication bandwidth from all other sites
    Bandwidth {
        /// Bytes per second outside the scheduled periods, such as 10MB, or `none`
        limit: Option<String>,
        /// Period in UTC with its own limit, such as "mon-fri 08:00-18:00 1MB". Can be repeated
        #[arg(long = "during", value_name = "PERIOD", requires = "limit")]
        schedule: Vec<String>,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct SiteJoinArgs {
    /// Token printed by `cairn site token` at another site. If omitted, the token is read from standard input
    pub(crate) token: Option<String>,
    /// Name of this site
    #[arg(long, value_parser = setting::word())]
    pub(crate) name: String,
    /// Address at which other sites reach this site: the HOST:PORT of --site-listen, or the S3 URL of a gateway with
    /// --sites. Can be repeated. A site without an address only connects outward and needs no open port
    #[arg(long = "address", value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) addresses: Vec<String>,
    /// Existing bucket to keep local to this site. Can be repeated
    #[arg(long, value_name = "BUCKET", value_delimiter = ',')]
    pub(crate) local: Vec<String>,
    /// List name collisions, access that the join may grant, and anything it would change or delete, without joining.
    /// Exits with 1 if the join would be refused
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Accept that users of one store gain the access to the other store that --dry-run lists
    #[arg(long)]
    pub(crate) allow_access: bool,
    /// When rejoining after a long absence, delete data that the other sites once had and no longer have
    #[arg(long)]
    pub(crate) drop_forgotten: bool,
    /// Assign new account numbers, and therefore new ARNs, to this store's accounts if their numbers collide with the
    /// other store's
    #[arg(long)]
    pub(crate) renumber: bool,
    #[command(flatten)]
    pub(crate) waiting: WaitArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct FirstBuckets {
    /// Bucket to keep local to this site. Only accepted for the first token. Can be repeated
    #[arg(long, value_name = "BUCKET", value_delimiter = ',')]
    pub(crate) local: Vec<String>,
    /// Enable versioning on new buckets: on or off. Defaults to off
    #[arg(long, value_name = "SWITCH", value_parser = Setting(typed::switch))]
    pub(crate) versioning: Option<bool>,
}

#[derive(Debug, Parser)]
pub(crate) struct SiteOptionsArgs {
    /// Bucket name
    #[arg(value_parser = setting::word())]
    pub(crate) bucket: String,
    /// Conflict resolution policy
    #[arg(long, value_name = "POLICY", ignore_case = true)]
    pub(crate) conflicts: Option<ConflictPolicy>,
    /// Site that wins conflicts
    #[arg(long, value_name = "SITE", conflicts_with = "conflicts", value_parser = setting::word())]
    pub(crate) prefer: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ConflictPolicy {
    /// The newer version becomes the current version
    LastWriter,
    /// Like last-writer, but the conflict is reported as unresolved until the key is written again, and the older version stays until it is deleted by its ID
    Manual,
}

//! Arguments of `cairn site`.

use cairn_model::typed;
use clap::{Parser, Subcommand, ValueEnum};

use super::setting::{self, Setting};

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Print a token with which one cluster can join this one within an hour. The first token makes this cluster a
    /// site, which shares all buckets except the local ones
    Token {
        /// Name of this site. Only the first token needs it
        #[arg(long, value_parser = setting::word())]
        name: Option<String>,
        /// Where other sites reach this one: HOST:PORT of --site-listen, or the URL of an S3 port with --sites.
        /// Can be given more than once
        #[arg(long = "address", value_name = "ADDRESS", value_delimiter = ',')]
        addresses: Vec<String>,
        /// For a site without an address: where it calls the joining cluster. Can be given more than once
        #[arg(
            long,
            value_name = "ADDRESS",
            value_delimiter = ',',
            conflicts_with = "addresses"
        )]
        call: Vec<String>,
        #[command(flatten)]
        buckets: FirstBuckets,
    },
    /// Join other sites. This cluster can be empty, have data of its own, or be a site that they have removed
    Join(SiteJoinArgs),
    /// Make this site an ordinary store, which keeps all buckets, accounts and keys. It cannot return
    Leave {
        /// Leave although changes are on their way, or another site does not answer
        #[arg(long)]
        force: bool,
    },
    /// Show the sites, what each lacks of this one, and why changes do not arrive
    List,
    /// Remove another site. It need not be reachable, and what only it has is not copied unless it returns
    Remove {
        /// Its name or ID
        #[arg(value_parser = setting::word())]
        site: String,
    },
    /// Replace the addresses of this site or of another one
    Address {
        /// Its name or ID
        #[arg(value_parser = setting::word())]
        site: String,
        /// Where other sites reach its gateways, as HOST:PORT or URL. With `none`, it calls them instead
        #[arg(value_name = "HOST:PORT", value_delimiter = ',', required = true)]
        addresses: Vec<String>,
    },
    /// Compare buckets with those of the other sites, and list the differences. Exit code 1 if there are any
    Compare {
        /// The buckets. By default all that this site has
        #[arg(value_name = "BUCKET", value_parser = setting::word())]
        buckets: Vec<String>,
        /// Compare only with this site
        #[arg(long, value_name = "SITE", value_parser = setting::word())]
        with: Option<String>,
        /// First make the sites fetch what they lack of each other, and wait for that. A version comes back if one site has
        /// missed its deletion and the other one has forgotten it
        #[arg(long)]
        repair: bool,
    },
    /// List the keys of a bucket that two sites have written without knowing of each other
    Conflicts {
        /// The bucket
        #[arg(value_parser = setting::word())]
        bucket: String,
    },
    /// Share a local bucket with all other sites, for good
    Share {
        /// The bucket
        #[arg(value_parser = setting::word())]
        bucket: String,
    },
    /// Show or change what the buckets are like that clients create at this site
    Defaults {
        /// Whether they get versioning: on or off
        #[arg(long, value_name = "SWITCH", value_parser = Setting(typed::switch))]
        versioning: Option<bool>,
        /// Whether they stay at this site until `cairn site share`: on or off
        #[arg(long, value_name = "SWITCH", value_parser = Setting(typed::switch))]
        local: Option<bool>,
    },
    /// Show or change how sites treat the changes of a bucket
    Options(SiteOptionsArgs),
    /// Show or replace the limits for what this site receives from all others
    Bandwidth {
        /// Bytes a second outside of all periods, such as 10MB, or `none`
        limit: Option<String>,
        /// A period in UTC with a limit of its own, such as "mon-fri 08:00-18:00 1MB". Can be given more than once
        #[arg(long = "during", value_name = "PERIOD", requires = "limit")]
        schedule: Vec<String>,
    },
}

#[derive(Debug, Parser)]
pub(crate) struct SiteJoinArgs {
    /// What `cairn site token` has printed at another site. By default it is read from standard input
    pub(crate) token: Option<String>,
    /// Name of this site
    #[arg(long, value_parser = setting::word())]
    pub(crate) name: String,
    /// Where other sites reach this one: HOST:PORT of --site-listen, or the URL of an S3 port with --sites.
    /// Can be given more than once.
    /// A site without an address calls the others, and needs no open port
    #[arg(long = "address", value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) addresses: Vec<String>,
    /// A bucket of this store that stays at this site. Can be given more than once
    #[arg(long, value_name = "BUCKET", value_delimiter = ',')]
    pub(crate) local: Vec<String>,
    /// Only list the names that collide, the access that the join may give, and what it would change or delete.
    /// Exit code 1 if it would be refused
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Accept that users of one store get the access to the other one that --dry-run lists
    #[arg(long)]
    pub(crate) allow_access: bool,
    /// Let a site that returns after a long time delete what the others once had and no longer have
    #[arg(long)]
    pub(crate) drop_forgotten: bool,
    /// Give accounts of this store new numbers, and so new ARNs, if the other store uses theirs
    #[arg(long)]
    pub(crate) renumber: bool,
}

#[derive(Debug, Parser)]
pub(crate) struct FirstBuckets {
    /// A bucket that stays at this site. Only the first token can choose that. Can be given more than once
    #[arg(long, value_name = "BUCKET", value_delimiter = ',')]
    pub(crate) local: Vec<String>,
    /// Whether new buckets get versioning: on or off. By default they do not
    #[arg(long, value_name = "SWITCH", value_parser = Setting(typed::switch))]
    pub(crate) versioning: Option<bool>,
}

#[derive(Debug, Parser)]
pub(crate) struct SiteOptionsArgs {
    /// The bucket
    #[arg(value_parser = setting::word())]
    pub(crate) bucket: String,
    /// Whether the changes of a site keep their order, so that no small object passes a large one
    #[arg(long, value_name = "on|off", value_parser = Setting(typed::switch))]
    pub(crate) ordered: Option<bool>,
    /// Who decides conflicts
    #[arg(long, value_name = "POLICY", ignore_case = true)]
    pub(crate) conflicts: Option<ConflictPolicy>,
    /// The site whose versions win conflicts
    #[arg(long, value_name = "SITE", conflicts_with = "conflicts", value_parser = setting::word())]
    pub(crate) prefer: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ConflictPolicy {
    /// The newer version is the current one
    LastWriter,
    /// The same, but the conflict counts as undecided until the key is written again
    Manual,
}

//! Arguments of `cairn find` and `cairn du`.

use cairn_api::route::Route;
use cairn_api::routes::Search;
use cairn_model::typed;
use cairn_transfer::ObjectName;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgAction, Args, Parser};

use super::cp::listed_prefix;
use super::{AccessArgs, LsArgs, parse};

#[derive(Debug, Parser)]
pub(crate) struct FindArgs {
    /// Sort order
    #[arg(long, value_name = "ORDER", default_value = "name", value_parser = ["name", "time", "size"])]
    pub(crate) sort: String,
    /// Reverse the sort order
    #[arg(long)]
    pub(crate) reverse: bool,
    /// Print at most N objects
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: Option<u32>,
    /// Print one JSON object per line, including the ETag, content type, tags and metadata
    #[arg(long)]
    pub(crate) json: bool,
    /// Print sizes with units, such as 1.5 GiB
    #[arg(long, conflicts_with = "json")]
    pub(crate) human_readable: bool,
    #[command(flatten)]
    pub(crate) search: SearchArgs,
}

impl From<&LsArgs> for FindArgs {
    fn from(args: &LsArgs) -> Self {
        Self {
            sort: "name".to_owned(),
            reverse: false,
            limit: None,
            json: args.json,
            human_readable: args.human_readable,
            search: SearchArgs {
                prefix: args.prefix.clone(),
                versions: args.versions,
                access: args.access.clone(),
                ..SearchArgs::default()
            },
        }
    }
}

// As with the `du` of Unix, `-h` selects units.
#[derive(Debug, Parser)]
#[command(disable_help_flag = true)]
pub(crate) struct DuArgs {
    /// Print only the total
    #[arg(long, short)]
    pub(crate) summarize: bool,
    /// Print exact sizes in bytes
    #[arg(long, short, overrides_with = "human_readable")]
    pub(crate) bytes: bool,
    /// Print sizes with units, such as 1.5 GiB. This is the default, and overrides an earlier --bytes
    #[arg(long, short, overrides_with = "bytes")]
    pub(crate) human_readable: bool,
    /// Print help
    #[arg(long, action = ArgAction::Help)]
    help: Option<bool>,
    /// Print one JSON object per line, with exact sizes
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) search: SearchArgs,
}

#[derive(Debug, Default, Args)]
pub(crate) struct SearchArgs {
    /// Bucket or prefix, such as s3://photos/2026/. Defaults to all buckets of your account
    #[arg(value_parser = listed_prefix, default_value = "s3://", hide_default_value = true)]
    pub(crate) prefix: ObjectName,
    /// Only objects with a full key that matches this pattern, such as '*.jpg'. The wildcards * and ? also match
    /// slashes
    #[arg(long, value_name = "PATTERN", value_parser = filled())]
    pub(crate) name: Option<String>,
    /// Make --name case-insensitive
    #[arg(long, short, requires = "name")]
    ignore_case: bool,
    /// Only objects of at least this size, such as 10MiB
    #[arg(long, value_name = "SIZE", value_parser = typed::size)]
    min_size: Option<u64>,
    /// Only objects of at most this size
    #[arg(long, value_name = "SIZE", value_parser = typed::size)]
    max_size: Option<u64>,
    /// Only objects written at or after this time, such as 2026-03-01 or 2026-03-01T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    after: Option<String>,
    /// Only objects written before this time
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    before: Option<String>,
    /// Only objects in this storage class
    #[arg(long, value_name = "CLASS", value_parser = filled())]
    storage_class: Option<String>,
    /// Only objects with this content type, such as 'image/*'
    #[arg(long, value_name = "PATTERN", value_parser = filled())]
    content_type: Option<String>,
    /// Only objects with this tag: KEY or KEY=VALUE. Can be repeated
    #[arg(long, value_name = "PAIR", value_parser = filled())]
    tag: Vec<String>,
    /// Only objects with this metadata: NAME or NAME=VALUE. Can be repeated
    #[arg(long, value_name = "PAIR", value_parser = filled())]
    metadata: Vec<String>,
    /// Only objects with this ETag
    #[arg(long, value_parser = filled())]
    etag: Option<String>,
    /// Only objects with this SHA-256, if the store has recorded one
    #[arg(long, value_name = "HASH", value_parser = filled())]
    pub(crate) sha256: Option<String>,
    /// Only objects without server-side encryption. The command fails if it cannot search a bucket completely
    #[arg(long)]
    pub(crate) unencrypted: bool,
    /// Search the buckets of all accounts. This needs the operator action `cairn.admin:ReadObjectNames`
    #[arg(long, conflicts_with_all = ["content_type", "tag", "metadata", "sha256", "as_of"])]
    pub(crate) all_accounts: bool,
    /// Include noncurrent versions and delete markers
    #[arg(long, conflicts_with = "as_of")]
    pub(crate) versions: bool,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

/// An empty variable in a script must not select everything.
fn filled() -> NonEmptyStringValueParser {
    NonEmptyStringValueParser::new()
}

impl SearchArgs {
    pub(crate) fn query(&self) -> Search {
        let size = |size: Option<u64>| size.map(|size| size.to_string());
        Search::new()
            .bucket(&self.prefix.bucket)
            .prefix(&self.prefix.key)
            .with(self.name.as_deref(), Search::name)
            .ignore_case(self.ignore_case)
            .with(size(self.min_size).as_deref(), Search::min_size)
            .with(size(self.max_size).as_deref(), Search::max_size)
            .with(self.after.as_deref(), Search::after)
            .with(self.before.as_deref(), Search::before)
            .with(self.storage_class.as_deref(), Search::class)
            .with(self.content_type.as_deref(), Search::content_type)
            .with(self.tag.iter().map(String::as_str), Search::tag)
            .with(self.metadata.iter().map(String::as_str), Search::meta)
            .with(self.etag.as_deref(), Search::etag)
            .with(self.sha256.as_deref(), Search::sha256)
            .versions(self.versions)
            // A server of the previous release refuses these parameters, even if they are false.
            .with(self.unencrypted.then_some(true), Search::unencrypted)
            .with(self.all_accounts.then_some(true), Search::all_accounts)
    }
}

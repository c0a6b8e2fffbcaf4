//! Arguments of `cairn cp`, `cairn sync` and `cairn ls`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cairn_transfer::{HeaderList, NameFilter, NameRule, ObjectName, escaped};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Parser};
use ureq::http::HeaderName;

use super::{AccessArgs, FormatArgs, parse, setting};

#[derive(Debug, Parser)]
pub(crate) struct CpArgs {
    /// Source: a file, an object such as s3://models/large.bin, or - for standard input
    #[arg(value_parser = place)]
    pub(crate) from: Place,
    /// Destination: an object, a file, or - for standard output. For a folder or a key that ends with a slash, the
    /// source's name is appended
    #[arg(value_parser = place)]
    pub(crate) to: Place,
    /// Further paths, to copy several files or objects. The last path is then the destination, which must be a folder
    #[arg(value_parser = place)]
    pub(crate) more: Vec<Place>,
    /// Copy everything in a folder or under a prefix
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// Copy this version of the source
    #[arg(long, value_name = "ID", conflicts_with_all = ["recursive", "as_of"], value_parser = setting::word())]
    pub(crate) version_id: Option<String>,
    #[command(flatten)]
    pub(crate) transfer: TransferArgs,
}

#[derive(Debug, Parser)]
pub(crate) struct SyncArgs {
    /// Source: a folder, or a prefix such as s3://photos/2026
    #[arg(value_parser = place)]
    pub(crate) from: Place,
    /// Destination: a prefix or a folder
    #[arg(value_parser = place)]
    pub(crate) to: Place,
    /// Delete files or objects that are not in the source, except excluded names. Nothing is deleted after a failure
    #[arg(long)]
    pub(crate) delete: bool,
    /// Fail without changing anything if more than N files or objects would be deleted. Without this option, an empty
    /// source or an unmounted disk deletes nothing
    #[arg(long, value_name = "N", requires = "delete")]
    pub(crate) max_delete: Option<u64>,
    /// Compare the contents of all files, including files that have not been modified since the last run
    #[arg(long)]
    pub(crate) checksum: bool,
    #[command(flatten)]
    pub(crate) transfer: TransferArgs,
}

// As with the `ls` of Unix, `-h` selects units.
#[derive(Debug, Parser)]
#[command(disable_help_flag = true)]
pub(crate) struct LsArgs {
    /// Bucket or prefix, such as s3://photos/2026/. If omitted, the buckets are listed
    #[arg(value_parser = listed_prefix, default_value = "s3://", hide_default_value = true)]
    pub(crate) prefix: ObjectName,
    /// List all objects under the prefix instead of grouping them into folders
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// Print one JSON object per line, including the ETag and storage class
    #[arg(long)]
    pub(crate) json: bool,
    /// Print sizes with units, such as 1.5 GiB
    #[arg(long, short, conflicts_with = "json")]
    pub(crate) human_readable: bool,
    /// List all versions and delete markers under the prefix, as `cairn find --versions` does
    #[arg(long, conflicts_with = "as_of")]
    pub(crate) versions: bool,
    /// Print help
    #[arg(long, action = ArgAction::Help)]
    help: Option<bool>,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

#[derive(Debug, Default, Args)]
pub(crate) struct OutputArgs {
    /// Print only warnings and errors
    #[arg(long, short, alias = "only-show-errors")]
    pub(crate) quiet: bool,
    /// Show progress even if standard error is not a terminal
    #[arg(long, conflicts_with_all = ["quiet", "no_progress"])]
    pub(crate) progress: bool,
    /// Do not show progress
    #[arg(long)]
    pub(crate) no_progress: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    #[command(flatten)]
    pub(crate) filter: FilterArgs,
    /// Show what would be done, without changing anything. A refusal that the store does not predict shows only in the real run, which then does less
    #[arg(long, alias = "dryrun")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    /// Print sizes with units, such as 1.5 GiB
    #[arg(long, conflicts_with = "json")]
    pub(crate) human_readable: bool,
    /// Skip symbolic links when uploading a folder
    #[arg(long)]
    pub(crate) no_follow_symlinks: bool,
    /// Content type of the uploaded objects. By default, it is guessed from the file name
    #[arg(long, value_name = "TYPE", value_parser = header_value)]
    content_type: Option<String>,
    /// Cache-Control header of the uploaded objects
    #[arg(long, value_name = "TEXT", value_parser = header_value)]
    cache_control: Option<String>,
    /// Content-Disposition header of the uploaded objects
    #[arg(long, value_name = "TEXT", value_parser = header_value)]
    content_disposition: Option<String>,
    /// Content-Encoding header of the uploaded objects
    #[arg(long, value_name = "TEXT", value_parser = header_value)]
    content_encoding: Option<String>,
    /// User metadata of the uploaded objects: NAME=VALUE,NAME=VALUE or a JSON object. Can be repeated
    #[arg(long, value_name = "PAIRS", value_parser = metadata)]
    metadata: Vec<HeaderList>,
    /// Tag of the uploaded objects. Can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse::pair)]
    tag: Vec<(String, String)>,
    /// Reuse the chunks of this object, or of the objects with the same names in this folder. By default, a new object
    /// above 16 MiB reuses the object with its name in a sibling folder
    #[arg(long, value_name = "S3-URL", value_parser = object_name)]
    pub(crate) base: Option<ObjectName>,
    /// Storage class of the uploaded objects
    #[arg(long, value_name = "CLASS", value_parser = header_value)]
    storage_class: Option<String>,
    /// Server-side encryption method. By default, an existing object keeps its encryption and a new object uses the
    /// bucket's default
    #[arg(long, value_name = "KIND", num_args = 0..=1, default_missing_value = "AES256", value_parser = ["AES256", "aws:kms"])]
    sse: Option<String>,
    /// Encrypt the objects with this KMS key
    #[arg(long, value_name = "ID", value_parser = header_value)]
    sse_kms_key_id: Option<String>,
    /// File containing the customer-provided key (SSE-C) for writing or reading the objects: 32 bytes, raw or in base64
    #[arg(long, value_name = "FILE", conflicts_with_all = ["sse", "sse_kms_key_id"])]
    pub(crate) sse_c_key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

impl TransferArgs {
    /// Returns the headers that the options ask for, or why they cannot be honoured.
    pub(crate) fn headers(&self, is_upload: bool) -> Result<HeaderList, String> {
        let of_key = self.sse_kms_key_id.as_ref().map(|_| "aws:kms".to_owned());
        let sse = self.sse.clone().or(of_key.clone());
        if of_key.is_some() && sse != of_key {
            return Err("--sse-kms-key-id needs --sse aws:kms".to_owned());
        }
        let mut headers = HeaderList::new();
        let mut add = |option: &str, name: &str, value: Option<&String>| match value {
            Some(_) if !is_upload => Err(format!("--{option} is for uploads")),
            Some(value) if headers.insert(name.to_owned(), value.clone()).is_some() => {
                Err(format!("--{option} sets {name} twice"))
            }
            _ => Ok(()),
        };
        for (name, value) in [
            ("content-type", &self.content_type),
            ("cache-control", &self.cache_control),
            ("content-disposition", &self.content_disposition),
            ("content-encoding", &self.content_encoding),
        ] {
            add(name, name, value.as_ref())?;
        }
        add(
            "storage-class",
            "x-amz-storage-class",
            self.storage_class.as_ref(),
        )?;
        add(
            "sse-kms-key-id",
            "x-amz-server-side-encryption-aws-kms-key-id",
            self.sse_kms_key_id.as_ref(),
        )?;
        add("sse", "x-amz-server-side-encryption", sse.as_ref())?;
        for (name, value) in self.metadata.iter().flatten() {
            add("metadata", name, Some(value))?;
        }
        // The store lists tags in this order, so equal tags give an equal header.
        let mut tags = self.tag.clone();
        tags.sort();
        let pairs = tags
            .iter()
            .map(|(key, value)| format!("{}={}", escaped(key), escaped(value)));
        let tagging = pairs.reduce(|all, pair| format!("{all}&{pair}"));
        add("tag", "x-amz-tagging", tagging.as_ref())?;
        if let Some([(key, _), _]) = tags.array_windows().find(|[a, b]| a.0 == b.0) {
            return Err(format!("--tag sets {key} twice"));
        }
        Ok(headers)
    }
}

/// `--exclude` and `--include`. Derived arguments would lose the order between the two.
#[derive(Debug)]
pub(crate) struct FilterArgs(pub(crate) NameFilter);

impl Args for FilterArgs {
    fn augment_args(command: Command) -> Command {
        let option = |name: &'static str| {
            Arg::new(name)
                .long(name)
                .value_name("PATTERN")
                .action(ArgAction::Append)
                .value_parser(move |text: &str| NameRule::new(text, name == "include"))
        };
        command
            .arg(option("exclude").help(
                "Skip names in a folder that match this pattern, such as '*.tmp' or 'logs/*'",
            ))
            .arg(option("include").help("Include names that an earlier --exclude would skip"))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for FilterArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut rules = BTreeMap::new();
        for name in ["exclude", "include"] {
            let given = matches.get_many::<NameRule>(name).into_iter().flatten();
            rules.extend(
                matches
                    .indices_of(name)
                    .into_iter()
                    .flatten()
                    .zip(given.cloned()),
            );
        }
        Ok(Self(NameFilter(rules.into_values().collect())))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// One side of a transfer.
#[derive(Clone, Debug)]
pub(crate) enum Place {
    Local(PathBuf),
    Stored(ObjectName),
    /// Standard input or standard output.
    Stream,
}

fn after_scheme(text: &str) -> Option<&str> {
    let (scheme, rest) = text.split_at_checked("s3://".len())?;
    scheme.eq_ignore_ascii_case("s3://").then_some(rest)
}

fn object_name(text: &str) -> Result<ObjectName, String> {
    parse::location(text).map(|location| ObjectName {
        bucket: location.bucket,
        key: location.prefix,
    })
}

pub(super) fn place(text: &str) -> Result<Place, String> {
    match after_scheme(text) {
        Some(rest) => object_name(rest).map(Place::Stored),
        None if text.is_empty() => {
            Err("a path, or an object such as s3://models/large.bin".to_owned())
        }
        None if text == "-" => Ok(Place::Stream),
        None => Ok(Place::Local(text.into())),
    }
}

/// Parses what is listed. A name without a bucket stands for all buckets.
pub(super) fn listed_prefix(text: &str) -> Result<ObjectName, String> {
    match after_scheme(text) {
        Some("") => Ok(ObjectName {
            bucket: String::new(),
            key: String::new(),
        }),
        rest => object_name(rest.unwrap_or(text)),
    }
}

fn header_value(text: &str) -> Result<String, String> {
    if text.trim().is_empty() || text.trim().contains(char::is_control) {
        return Err("a text that is not empty and has no control characters".to_owned());
    }
    Ok(text.trim().to_owned())
}

fn metadata(text: &str) -> Result<HeaderList, String> {
    const FORMS: &str = r#"NAME=VALUE,NAME=VALUE, or for values with commas {"NAME":"VALUE"}"#;
    let pairs: Option<Vec<_>> = if text.trim_start().starts_with('{') {
        serde_json::from_str::<HeaderList>(text)
            .ok()
            .map(Vec::from_iter)
    } else {
        text.split(',').map(|pair| parse::pair(pair).ok()).collect()
    };
    let mut headers = HeaderList::new();
    for (name, value) in pairs.filter(|pairs| !pairs.is_empty()).ok_or(FORMS)? {
        let name = HeaderName::try_from(name.trim())
            .map_err(|_| format!("{name:?} cannot be the name of a header"))?;
        let value = if value.is_empty() {
            value
        } else {
            header_value(&value)?
        };
        if headers
            .insert(format!("x-amz-meta-{name}"), value)
            .is_some()
        {
            return Err(format!("{name} is given twice"));
        }
    }
    Ok(headers)
}

//! Arguments of `cairn cp`.

use std::path::PathBuf;

use clap::Parser;

use super::setting::{self, Setting};
use super::{ConnectArgs, Location, parse};

#[derive(Debug, Parser)]
pub(crate) struct CpArgs {
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    /// A file, or an object such as s3://models/large.bin
    #[arg(value_parser = place)]
    pub(crate) from: Place,
    /// An object or a file. A folder, or a key that ends with a slash, gets the name of the source
    #[arg(value_parser = place)]
    pub(crate) to: Place,
    /// Copy everything in a folder, or below a prefix
    #[arg(long, short)]
    pub(crate) recursive: bool,
    /// Download this version
    #[arg(long, value_name = "ID", conflicts_with_all = ["recursive", "as_of"], value_parser = setting::word())]
    pub(crate) version_id: Option<String>,
    /// Download what the bucket had at this time, for example 2026-03-01T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = setting::word())]
    pub(crate) as_of: Option<String>,
    /// Content type of the uploaded objects, which are then written even if their content is the same
    #[arg(long, value_name = "TYPE")]
    pub(crate) content_type: Option<String>,
    /// Repeat a request whose connection is silent for this time
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = Setting(parse::seconds))]
    pub(crate) timeout: u64,
}

/// One side of a transfer.
#[derive(Clone, Debug)]
pub(crate) enum Place {
    Local(PathBuf),
    Stored(Location),
}

fn place(text: &str) -> Result<Place, String> {
    match text.split_at_checked("s3://".len()) {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3://") => {
            parse::location(rest).map(Place::Stored)
        }
        _ if text.is_empty() => {
            Err("a path, or an object such as s3://models/large.bin".to_owned())
        }
        _ => Ok(Place::Local(text.into())),
    }
}

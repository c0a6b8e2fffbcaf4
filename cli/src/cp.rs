//! `cairn cp`. `docs/design/transfers.md` describes the steps, which the client libraries share.

mod download;
mod files;
mod plain;
mod progress;
mod store;
mod upload;
mod workers;

use std::path::{Path, PathBuf};

use cairn_cutting::CHUNK_LEN_MAX;

pub(crate) use self::upload::digest_by_rule;

use self::files::about;
use self::progress::Progress;
use self::store::{Object, Store};
use crate::args::{CpArgs, Location, Place};
use crate::{Fatal, console};

/// What the transfers of one command share.
struct Transfer<'a> {
    args: &'a CpArgs,
    store: Store,
    progress: Progress,
}

/// A file and its object.
struct Pair {
    path: PathBuf,
    object: Object,
    size: u64,
}

type Step = fn(&Transfer<'_>, &Path, &Object) -> Result<(), Fatal>;

/// Copies, and prints how much has travelled.
pub(crate) fn run(args: &CpArgs) -> Result<(), Fatal> {
    let store = Store::new(args)?;
    let (pairs, step): (_, Step) = match (&args.from, &args.to) {
        (Place::Local(from), Place::Stored(to)) => (uploads(args, from, to)?, upload::file),
        (Place::Stored(from), Place::Local(to)) => {
            (downloads(args, &store, from, to)?, download::file)
        }
        _ => {
            return Err(Fatal::new(
                "cp",
                "exactly one side must begin with s3://. `cairn admin job submit copy` copies inside of the store",
            ));
        }
    };
    let transfer = Transfer {
        args,
        store,
        progress: Progress::default(),
    };
    let copy = |pair: &Pair| {
        let copied = step(&transfer, &pair.path, &pair.object);
        copied.map_err(|error| Fatal::new(&pair.object, error))
    };
    // A large file keeps all workers busy by itself.
    let (large, small): (Vec<_>, Vec<_>) = pairs
        .iter()
        .partition(|pair| pair.size > CHUNK_LEN_MAX as u64);
    let copied =
        workers::map(small.into_iter(), copy).and_then(|_| large.into_iter().try_for_each(copy));
    console::status("");
    copied.map(|()| console::line(&transfer.progress))
}

fn uploads(args: &CpArgs, from: &Path, to: &Location) -> Result<Vec<Pair>, Fatal> {
    if args.version_id.is_some() || args.as_of.is_some() {
        return Err(Fatal::new(
            "cp",
            "--version-id and --as-of are for downloads",
        ));
    }
    let pair = |path: PathBuf, key, size| Pair {
        path,
        object: Object::new(to, key),
        size,
    };
    if args.recursive {
        let files = files::below(from)?.into_iter();
        return Ok(files
            .map(|(name, size)| pair(from.join(&name), as_folder(to) + &name, size))
            .collect());
    }
    if !from.metadata().map_err(about(from))?.is_file() {
        return Err(Fatal::new(
            from.display(),
            "it is not a file. A folder needs --recursive",
        ));
    }
    let key = if as_folder(to) == to.prefix {
        as_folder(to) + files::name(from)?
    } else {
        to.prefix.clone()
    };
    Ok(vec![pair(from.to_owned(), key, 0)])
}

fn downloads(args: &CpArgs, store: &Store, from: &Location, to: &Path) -> Result<Vec<Pair>, Fatal> {
    if args.content_type.is_some() {
        return Err(Fatal::new("cp", "--content-type is for uploads"));
    }
    let prefix = as_folder(from);
    if args.recursive {
        let listed = plain::list(store, &Object::new(from, String::new()), &prefix)?.into_iter();
        let pair = |(key, size): (String, u64)| {
            let path = files::inside(to, key.strip_prefix(&prefix).unwrap_or(&key))?;
            Ok(Pair {
                path,
                object: Object::new(from, key),
                size,
            })
        };
        return listed
            .filter(|(key, _)| !key.ends_with('/'))
            .map(pair)
            .collect();
    }
    let object = Object::new(from, from.prefix.clone());
    if prefix == from.prefix {
        return Err(Fatal::new(object, "a prefix needs --recursive"));
    }
    let path = if to.is_dir() || to.to_string_lossy().ends_with('/') {
        files::inside(to, from.prefix.rsplit('/').next().unwrap_or_default())?
    } else {
        to.to_owned()
    };
    Ok(vec![Pair {
        path,
        object,
        size: 0,
    }])
}

fn as_folder(Location { prefix, .. }: &Location) -> String {
    if prefix.is_empty() || prefix.ends_with('/') {
        prefix.clone()
    } else {
        format!("{prefix}/")
    }
}

//! `cairn ls`.

use std::io::{ErrorKind, Write as _};

use cairn_transfer::{ListedObject, RemoteStore};
use serde_json::json;

use super::connection::SignedLine;
use super::output::TerminalOutput;
use super::store_options;
use crate::Fatal;
use crate::args::{FormatArgs, LsArgs, SizeArgs};
use crate::bucket_settings::fatal;
use crate::console::{self, printable};

/// Prints the buckets, or the objects with a prefix.
pub(crate) fn list(args: &LsArgs) -> Result<(), Fatal> {
    if args.versions {
        return super::find(&args.into());
    }
    FormatArgs { json: args.json }.select();
    let line = SignedLine::new(&args.access)?;
    let output = TerminalOutput::default();
    let store = RemoteStore::new(&line, &output, store_options(&args.access, &line, None));
    if args.prefix.bucket.is_empty() {
        return buckets(&store, args);
    }
    console::table(&["modified", "size", "key"], "The bucket has no objects.");
    let mut token = None;
    let mut is_empty = true;
    loop {
        let page = store
            .page_with_as_of(&args.prefix, args.recursive, token.as_deref())
            .map_err(|error| fatal(&error))?;
        let lines = lines_of(&page.folders, &page.objects, args.json, args.human_readable);
        is_empty &= lines.is_empty();
        token = page.next;
        if !print(&lines)? || token.is_none() {
            break;
        }
    }
    if is_empty && !args.prefix.key.is_empty() {
        return Err(Fatal::new(&args.prefix, "no object has this prefix"));
    }
    Ok(())
}

fn buckets(store: &RemoteStore<'_>, args: &LsArgs) -> Result<(), Fatal> {
    if args.recursive || args.access.as_of.is_some() {
        return Err(Fatal::new("ls", "--recursive and --as-of need a bucket"));
    }
    console::table(
        &["created", "bucket"],
        "There are no buckets. `cairn mb s3://NAME` creates one.",
    );
    let mut lines = String::new();
    for bucket in store.buckets().map_err(|error| fatal(&error))? {
        lines += &bucket_line(&bucket.name, &bucket.creation_date, args.json);
    }
    print(&lines).map(drop)
}

pub(crate) fn bucket_line(name: &str, created: &str, is_json: bool) -> String {
    if is_json {
        format!("{}\n", json!({ "bucket": name, "created": created }))
    } else {
        format!("{created}\t{}\n", printable(name))
    }
}

pub(crate) fn lines_of(
    folders: &[String],
    objects: &[ListedObject],
    is_json: bool,
    human_readable: bool,
) -> String {
    let folders = folders.iter().map(|prefix| {
        if is_json {
            json!({ "prefix": prefix }).to_string()
        } else {
            format!("{:24}\tPRE\t{}", "", printable(prefix))
        }
    });
    let objects = objects.iter().map(|one| {
        let time = one.as_of.clone();
        let time = time.unwrap_or_else(|| listed_time(&one.last_modified));
        if is_json {
            let document = json!({
                "key": one.key, "size": one.size, "modified": time,
                "etag": one.etag, "storage_class": one.storage_class,
            });
            document.to_string()
        } else {
            format!(
                "{time}\t{}\t{}",
                SizeArgs::new(human_readable).format(one.size),
                printable(&one.key)
            )
        }
    });
    folders.chain(objects).map(|line| line + "\n").collect()
}

/// Formats the `LastModified` of an object that no time selects, because its bucket keeps no past. S3 cuts this time to its
/// second. People get it without the false fraction, and programs get the format of S3.
pub(super) fn listed_time(time: &str) -> String {
    console::either(time.replace(".000Z", "Z"), time.to_owned())
}

/// Returns whether anybody is still reading.
pub(crate) fn print(lines: &str) -> Result<bool, Fatal> {
    if console::is_for_people() {
        lines.lines().for_each(console::line);
        console::show_rows();
        return Ok(!console::is_output_closed());
    }
    match console::output().write_all(lines.as_bytes()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Fatal::new("standard output", error)),
    }
}

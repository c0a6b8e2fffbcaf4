//! `cairn find` and `cairn du`.

use std::collections::BTreeSet;

use cairn_api::catalog::{CatalogEntry, CatalogFolder, CatalogPage};
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_placement::amounts;
use cairn_transfer::{CatalogQuery, RemoteStore, TransferOutput as _};
use serde_json::json;

use super::connection::SignedLine;
use super::ls::print;
use super::output::TerminalOutput;
use super::{fatal, store_options};
use crate::Fatal;
use crate::admin::printable;
use crate::args::{DuArgs, FindArgs, SearchArgs};

/// Passes the answers of a search to `take`, for as long as that wants more.
fn search(
    args: &SearchArgs,
    query: &CatalogQuery,
    mut take: impl FnMut(CatalogPage) -> Result<bool, Fatal>,
) -> Result<(), Fatal> {
    let line = SignedLine::new(&args.access)?;
    let output = TerminalOutput::default();
    let store = RemoteStore::new(&line, &output, store_options(&args.access, &line, None));
    let mut importing = BTreeSet::new();
    let mut token: Option<String> = None;
    loop {
        let page = store
            .search(&query.clone().with("token", &token))
            .map_err(|error| fatal(&error))?;
        for bucket in &page.importing {
            if importing.insert(bucket.clone()) {
                output.note(&format!(
                    "{bucket} is being imported. Objects that have not arrived are left out"
                ));
            }
        }
        token.clone_from(&page.token);
        if !take(page)? || token.is_none() {
            return Ok(());
        }
    }
}

/// Prints the objects that match.
pub(crate) fn find(args: &FindArgs) -> Result<(), Fatal> {
    let query = args.search.query().with("details", [args.json]);
    if args.limit.is_none() && (args.reverse || args.sort != "name") {
        return sort_here(args, &query);
    }
    let query = query
        .with("order", [&args.sort])
        .with("descending", [args.reverse])
        .with("limit", args.limit.map(|limit| limit.min(LIST_KEYS_MAX)));
    let mut left = args.limit.map_or(usize::MAX, |limit| limit as usize);
    search(&args.search, &query, |mut page| {
        page.entries.truncate(left);
        left -= page.entries.len();
        let lines: String = page
            .entries
            .iter()
            .map(|entry| entry_line(entry, args.json))
            .collect();
        Ok(print(&lines)? && left > 0)
    })
}

/// Prints all matches in another order than that of their names. The store would scan everything for each page.
fn sort_here(args: &FindArgs, query: &CatalogQuery) -> Result<(), Fatal> {
    struct Found {
        size: u64,
        modified: String,
        line: String,
    }
    let mut all = Vec::new();
    search(&args.search, query, |page| {
        all.extend(page.entries.into_iter().map(|entry| Found {
            line: entry_line(&entry, args.json),
            size: entry.size,
            modified: entry.modified,
        }));
        Ok(true)
    })?;
    match args.sort.as_str() {
        "time" => all.sort_by(|one, other| one.modified.cmp(&other.modified)),
        "size" => all.sort_by_key(|found| found.size),
        _ => {}
    }
    if args.reverse {
        all.reverse();
    }
    print(&all.into_iter().map(|found| found.line).collect::<String>()).map(drop)
}

fn entry_line(entry: &CatalogEntry, is_json: bool) -> String {
    if is_json {
        return format!("{}\n", json!(entry));
    }
    let size = if entry.delete_marker == Some(true) {
        "DEL".to_owned()
    } else {
        entry.size.to_string()
    };
    let version = entry.version_id.as_ref();
    let version = version.map(|id| format!("\t{id}")).unwrap_or_default();
    format!(
        "{}\t{size}\ts3://{}/{}{version}\n",
        entry.modified,
        entry.bucket,
        printable(&entry.key)
    )
}

/// Prints the sums of the folders directly below a prefix, and then the total.
pub(crate) fn show_sizes(args: &DuArgs) -> Result<(), Fatal> {
    let query = if args.summarize {
        args.search.query().with("limit", [0])
    } else {
        args.search.query().with("group", ["/"])
    };
    search(&args.search, &query, |mut page| {
        if page.token.is_none() {
            page.folders.push(CatalogFolder {
                bucket: args.search.prefix.bucket.clone(),
                prefix: args.search.prefix.key.clone(),
                count: page.total_count.unwrap_or_default(),
                bytes: page.total_bytes.unwrap_or_default(),
            });
        }
        print(
            &page
                .folders
                .iter()
                .map(|folder| folder_line(folder, args.json))
                .collect::<String>(),
        )
    })
}

fn folder_line(folder: &CatalogFolder, is_json: bool) -> String {
    if is_json {
        return format!("{}\n", json!(folder));
    }
    let slash = if folder.bucket.is_empty() { "" } else { "/" };
    format!(
        "{:>10}\t{}\ts3://{}{slash}{}\n",
        amounts::size(folder.bytes),
        folder.count,
        folder.bucket,
        printable(&folder.prefix)
    )
}

//! `cairn find` and `cairn du`.

use std::collections::BTreeSet;

use cairn_api::catalog::{CatalogEntry, CatalogFolder, CatalogPage};
use cairn_api::route::Route;
use cairn_api::routes::Search;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_transfer::{ListingPage, ObjectName, RemoteStore, TransferOutput as _};
use serde_json::json;

use super::connection::SignedLine;
use super::ls::{listed_time, print};
use super::output::TerminalOutput;
use super::store_options;
use crate::args::{DuArgs, FindArgs, FormatArgs, SearchArgs, SizeArgs};
use crate::bucket_settings::fatal;
use crate::console::{self, printable};
use crate::{Fatal, review};

/// What a search is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Names,
    Sums,
}

/// Passes the answers of a search to `take`, for as long as that wants more.
fn search(
    args: &SearchArgs,
    purpose: Purpose,
    query: &Search,
    mut take: impl FnMut(CatalogPage) -> Result<bool, Fatal>,
) -> Result<(), Fatal> {
    let line = SignedLine::new(&args.access)?;
    let output = TerminalOutput::default();
    let store = RemoteStore::new(&line, &output, store_options(&args.access, &line, None));
    let (mut importing, mut denied) = (BTreeSet::new(), BTreeSet::new());
    let mut uploading = BTreeSet::new();
    let mut token: Option<String> = None;
    let mut has_matches = false;
    let mut has_shared_time = false;
    loop {
        let page = store
            .search(query.clone().with(token.as_deref(), Search::token))
            .map_err(|error| fatal(&error))?;
        for bucket in &page.importing {
            if importing.insert(bucket.clone()) {
                output.note(&format!(
                    "an import or a fork is still filling {bucket}, so objects are left out"
                ));
            }
        }
        for bucket in &page.denied {
            if denied.insert(bucket.clone()) {
                output.note(&format!(
                    "{bucket} is left out, because you may not list it"
                ));
            }
        }
        uploading.extend(page.unencrypted_uploads.iter().cloned());
        if !has_shared_time && let Some(entry) = hidden_by_newer(&page.entries) {
            has_shared_time = true;
            output.note(&format!(
                "versions of {} share the time {}, which selects the newest of them. Select the others with --version-id",
                entry.key, entry.modified
            ));
        }
        token.clone_from(&page.token);
        has_matches |= !page.entries.is_empty() || page.total_count.is_some_and(|count| count > 0);
        if !take(page)? || token.is_none() {
            break;
        }
    }
    let warning = if !has_matches {
        why_nothing_matches(&store, args)
    } else if purpose == Purpose::Sums {
        surprise_in_prefix(&store, &args.prefix)
    } else {
        None
    };
    if let Some(text) = warning {
        output.note(&text);
    }
    for bucket in &uploading {
        output.note(&format!(
            "{bucket} has open multipart uploads without encryption, or too many uploads to check. `cairn admin bucket abort-uploads {bucket} --dry-run` lists all its uploads"
        ));
    }
    uploading.extend(denied.into_iter().chain(importing));
    conclude(args, &output, uploading)
}

/// Names what an auditor's search has left out, and fails if that includes a part of a bucket.
fn conclude(
    args: &SearchArgs,
    output: &TerminalOutput,
    incomplete: BTreeSet<String>,
) -> Result<(), Fatal> {
    // Other searches keep the exit status on which scripts rely.
    if !args.unencrypted && !args.all_accounts {
        return Ok(());
    }
    if args.prefix.bucket.is_empty() && !args.all_accounts {
        output.note(
            "only the buckets of your account were searched. --all-accounts includes the others",
        );
    }
    if args.unencrypted && !args.versions {
        output.note("only one version of each object was searched. --versions includes the others");
    }
    review::conclude("these buckets were not searched completely", incomplete)
}

/// Returns a version that was committed in the same millisecond as another version of its key.
fn hidden_by_newer(entries: &[CatalogEntry]) -> Option<&CatalogEntry> {
    let mut seen = BTreeSet::new();
    let mut entries = entries.iter();
    entries.find(|entry| !seen.insert((&entry.bucket, &entry.key, &entry.modified)))
}

/// Returns the likely mistake in a search that has found nothing.
fn why_nothing_matches(store: &RemoteStore<'_>, args: &SearchArgs) -> Option<String> {
    let is_empty = |page: ListingPage| {
        page.objects.is_empty() && page.folders.is_empty() && page.next.is_none()
    };
    if !args.prefix.key.is_empty() && store.page(&args.prefix, false, None).is_ok_and(is_empty) {
        return Some(format!("{}: no object has this prefix", args.prefix));
    }
    match &args.name {
        Some(name) if name.contains('[') && name.contains(']') => {
            Some("nothing matches. --name has the wildcards * and ?, and takes [ and ] as plain characters".to_owned())
        }
        Some(name) if !name.starts_with('*') && !name.contains('/') => Some(format!(
            "nothing matches. --name is compared with the whole key, so a name in a folder needs '*/{name}'"
        )),
        Some(name) if !name.starts_with(['*', '?']) && !name.starts_with(&args.prefix.key) => Some(format!(
            "nothing matches. --name is compared with the whole key, which begins with {}", args.prefix.key
        )),
        _ => args.sha256.as_ref().map(|_| {
            "nothing matches, but the store does not know the SHA-256 of objects that were uploaded in chunks or parts".to_owned()
        }),
    }
}

/// Names something that a prefix without a slash selects, although it is not in the folder with that name.
fn surprise_in_prefix(store: &RemoteStore<'_>, prefix: &ObjectName) -> Option<String> {
    if prefix.is_folder() {
        return None;
    }
    let page = store.page(prefix, false, None).ok()?;
    let mut names = page
        .folders
        .iter()
        .chain(page.objects.iter().map(|object| &object.key));
    let other = names.find(|name| !matches!(name.strip_prefix(&prefix.key), Some("" | "/")))?;
    Some(format!(
        "{prefix} is a prefix, which also selects {other}. For the folder alone, write {prefix}/"
    ))
}

/// Prints the objects that match.
pub(crate) fn find(args: &FindArgs) -> Result<(), Fatal> {
    FormatArgs { json: args.json }.select();
    let mut headings = vec!["modified", "size", "object"];
    if args.search.versions {
        headings.push("version");
    }
    console::table(&headings, "No object matches.");
    let query = args.search.query().details(args.json);
    if args.limit.is_none() && (args.reverse || args.sort != "name") {
        return sort_here(args, &query);
    }
    let query = query.order(&args.sort).descending(args.reverse).with(
        args.limit.map(|limit| limit.min(LIST_KEYS_MAX)),
        Search::limit,
    );
    let mut left = args.limit.map_or(usize::MAX, |limit| limit as usize);
    search(&args.search, Purpose::Names, &query, |mut page| {
        page.entries.truncate(left);
        left -= page.entries.len();
        let lines: String = page
            .entries
            .iter()
            .map(|entry| entry_line(entry, args.json, args.human_readable))
            .collect();
        Ok(print(&lines)? && left > 0)
    })
}

/// Prints all matches in another order than that of their names. The store would scan everything for each page.
fn sort_here(args: &FindArgs, query: &Search) -> Result<(), Fatal> {
    struct Found {
        size: u64,
        modified: String,
        line: String,
    }
    let mut all = Vec::new();
    // The matches of an incomplete search are printed too.
    let searched = search(&args.search, Purpose::Names, query, |page| {
        all.extend(page.entries.into_iter().map(|entry| Found {
            line: entry_line(&entry, args.json, args.human_readable),
            size: entry.size,
            modified: entry.last_modified.unwrap_or(entry.modified),
        }));
        Ok(true)
    });
    match args.sort.as_str() {
        "time" => all.sort_by(|one, other| one.modified.cmp(&other.modified)),
        "size" => all.sort_by_key(|found| found.size),
        _ => {}
    }
    if args.reverse {
        all.reverse();
    }
    print(&all.into_iter().map(|found| found.line).collect::<String>())?;
    searched
}

pub(crate) fn entry_line(entry: &CatalogEntry, is_json: bool, human_readable: bool) -> String {
    if is_json {
        return format!("{}\n", json!(entry));
    }
    let size = if entry.delete_marker == Some(true) {
        "DEL".to_owned()
    } else {
        SizeArgs::new(human_readable).format(entry.size)
    };
    let version = entry.version_id.as_ref();
    let version = version.map(|id| format!("\t{id}")).unwrap_or_default();
    let time = match entry.last_modified {
        Some(_) => entry.modified.clone(),
        None => listed_time(&entry.modified),
    };
    format!(
        "{time}\t{size}\ts3://{}/{}{version}\n",
        entry.bucket,
        printable(&entry.key)
    )
}

/// Prints the sums of the folders directly below a prefix, and then the total.
pub(crate) fn show_sizes(args: &DuArgs) -> Result<(), Fatal> {
    FormatArgs { json: args.json }.select();
    console::table(&["size", "count", "folder"], "No object matches.");
    let query = if args.summarize {
        args.search.query().limit(0)
    } else {
        args.search.query().group("/")
    };
    search(&args.search, Purpose::Sums, &query, |mut page| {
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
                .map(|folder| folder_line(folder, args))
                .collect::<String>(),
        )
    })
}

fn folder_line(folder: &CatalogFolder, args: &DuArgs) -> String {
    if args.json {
        return format!("{}\n", json!(folder));
    }
    let slash = if folder.bucket.is_empty() { "" } else { "/" };
    format!(
        "{:>10}\t{}\ts3://{}{slash}{}\n",
        if args.bytes && !args.human_readable {
            folder.bytes.to_string()
        } else {
            SizeArgs::new(true).format(folder.bytes)
        },
        folder.count,
        folder.bucket,
        printable(&folder.prefix)
    )
}

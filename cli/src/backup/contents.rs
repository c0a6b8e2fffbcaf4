//! `cairn backup ls`, which prints the same lines as `cairn ls`.

use cairn_api::catalog::CatalogEntry;
use cairn_backup::BackupReader;
use cairn_data::archived::{ArchivedStore, malformed};
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_objects::{S3Error, Timestamp, VersionId};
use cairn_service::storage_classes;
use cairn_transfer::ListedObject;
use cairn_wire::metadata as wire;

use crate::Fatal;
use crate::args::ListContentsArgs;
use crate::console::{self, printable};
use crate::cp::{bucket_line, entry_line, lines_of, print};

fn fatal(error: S3Error) -> Fatal {
    Fatal::new("backup", printable(error.message()))
}

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(super) async fn run(args: &ListContentsArgs) -> Result<(), Fatal> {
    let prefix = &args.prefix;
    if prefix.bucket.is_empty() && (args.recursive || args.versions) {
        return Err(Fatal::new(
            "backup ls",
            "--recursive and --versions need a bucket",
        ));
    }
    let archive = super::open(&args.source).await?;
    let backup = archive
        .backup(args.backup.as_deref())
        .await
        .map_err(super::fatal)?;
    let (reader, info) = (
        BackupReader::open(&backup).await.map_err(fatal)?,
        backup.info(),
    );
    console::notice(format_args!("backup {} of {}", info.id, time(info.time_ms)));
    super::warn_of_imports(info.counts.importing_buckets);
    let mut buckets = reader.buckets().await.map_err(fatal)?;
    if prefix.bucket.is_empty() {
        console::table(&["created", "bucket"], "The backup has no buckets.");
        buckets.sort_by(|a, b| a.name.cmp(&b.name));
        let lines = buckets
            .iter()
            .map(|one| bucket_line(&one.name, &time(one.created_ms), args.format.json));
        return print(&lines.collect::<String>()).map(drop);
    }
    let bucket = buckets.iter().find(|one| one.name == prefix.bucket);
    let bucket =
        bucket.ok_or_else(|| Fatal::new(prefix, "the backup has no bucket with this name"))?;
    let headings: &[&str] = if args.versions {
        &["modified", "size", "object", "version"]
    } else {
        &["modified", "size", "key"]
    };
    console::table(headings, "The bucket has no objects.");
    let mut next = Some(wire::ListVersions {
        bucket: bucket.id,
        prefix: prefix.key.clone().into(),
        limit: LIST_KEYS_MAX,
        ..Default::default()
    });
    let mut is_empty = true;
    while let Some(query) = next {
        let page = if args.versions {
            versions(&reader, query, args).await
        } else {
            objects(&reader, query, bucket.versioning(), args).await
        };
        let page = page.map_err(fatal)?;
        is_empty &= page.lines.is_empty();
        next = if print(&page.lines)? { page.next } else { None };
    }
    if is_empty && !prefix.key.is_empty() {
        return Err(Fatal::new(
            prefix,
            "no object in the backup has this prefix",
        ));
    }
    Ok(())
}

struct PrintedPage {
    lines: String,
    next: Option<wire::ListVersions>,
}

async fn objects(
    store: &(dyn ArchivedStore + 'static),
    query: wire::ListVersions,
    versioning: wire::Versioning,
    args: &ListContentsArgs,
) -> Result<PrintedPage, S3Error> {
    let has_past = versioning == wire::Versioning::Enabled;
    let list = wire::ListObjects {
        bucket: query.bucket,
        prefix: query.prefix.clone(),
        delimiter: if args.recursive { "" } else { "/" }.into(),
        after: query.after_key.clone(),
        limit: query.limit,
        commit_times: has_past,
        ..Default::default()
    };
    let page = store.objects(list).await?;
    let folders: Vec<String> = page.common_prefixes.iter().map(|one| text(one)).collect();
    let objects = page
        .listed()
        .ok_or_else(malformed)?
        .into_iter()
        .map(|one| ListedObject {
            key: one.key.to_owned(),
            size: one.length,
            etag: one.etag.to_owned(),
            last_modified: time(one.modified_ms),
            as_of: has_past.then(|| time(one.modified_ms)),
            storage_class: storage_classes::shown(one.storage_class).to_owned(),
            ..ListedObject::default()
        });
    Ok(PrintedPage {
        lines: lines_of(
            &folders,
            &objects.collect::<Vec<_>>(),
            args.format.json,
            args.human_readable,
        ),
        next: page.truncated.then_some(wire::ListVersions {
            after_key: page.next_after.clone(),
            ..query
        }),
    })
}

async fn versions(
    store: &(dyn ArchivedStore + 'static),
    query: wire::ListVersions,
    args: &ListContentsArgs,
) -> Result<PrintedPage, S3Error> {
    let page = store.versions(query.clone()).await?;
    let lines = page.versions.into_iter().map(|one| {
        let mut entry = CatalogEntry {
            bucket: args.prefix.bucket.clone(),
            key: text(&one.key),
            size: one.length,
            modified: time(one.modified_ms),
            last_modified: None,
            as_of: None,
            etag: (!one.delete_marker).then_some(one.etag),
            storage_class: (!one.delete_marker)
                .then(|| storage_classes::shown(&one.storage_class).to_owned()),
            version_id: Some(VersionId::of_row(one.versioned, &one.version).to_string()),
            latest: Some(one.latest),
            delete_marker: Some(one.delete_marker),
            content_type: None,
            metadata: None,
            tags: None,
            sha256: None,
        };
        cairn_transfer::show_commit_time(&mut entry);
        entry_line(&entry, args.format.json, args.human_readable)
    });
    Ok(PrintedPage {
        lines: lines.collect(),
        next: page.truncated.then_some(wire::ListVersions {
            after_key: page.next_key,
            after_version: Some(page.next_version),
            ..query
        }),
    })
}

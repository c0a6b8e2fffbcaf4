//! Annotations: texts that are attached to a version of an object and can change while it exists.
//!
//! ```text
//!   row of a version ──┐
//!                      ├──> manifest (0x40: 2 rows) ──> annotations (0x37) ──> chunks
//!   row of its copy ───┘
//! ```
//!
//! A copy shares the annotations of its source. Before one of both changes them, it gets rows of its own
//! under another manifest. Each entry copies a bounded number of rows, and the row of the version remembers
//! the last one. Until all are copied, the version keeps its old manifest, so reads see no difference.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Annotations, Bucket, ChangeEvent, ChangeRecord, DeleteAnnotation, Origin, PutAnnotation,
    Refusal, Reply,
};

use super::usage::Delta;
use super::versions::Found;
use super::{
    ApplyError, Context, Stop, Transaction, buckets, changes, locks, malformed, manifests, objects,
    refuse, reply_with, stamps, usage, versions,
};
use crate::keyspace::annotation::{self, AnnotationKey, AnnotationRow};
use crate::keyspace::object::ObjectRow;
use crate::sites::hooks::{self, Released, VersionEvent};

/// The reply to a command that must be sent again, because it has only copied shared annotations.
const UNFINISHED: u64 = 1;

/// A version during a change of its annotations.
struct Subject<'a> {
    bucket: Bucket,
    key: &'a [u8],
    found: Found,
}

/// Creates or replaces an annotation.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutAnnotation,
) -> Result<Reply, Stop> {
    let (bucket, name) = (command.bucket, command.name);
    let mut subject = subject(txn, context, bucket, &command.key, &command.version, &name)?;
    let Some(mut all) = separate(txn, &mut subject)? else {
        return Ok(unfinished());
    };
    let key = AnnotationKey {
        manifest: manifests::stored_stamp(&all.manifest)?,
        name,
    };
    let old = txn.get(&key)?;
    if old.is_none() && all.count >= limits::ANNOTATIONS_MAX {
        return refuse(Refusal::TooMany);
    }
    let content = match command.content {
        Some(content) if matches!(content.place, Some(Place::Inline(_) | Place::Extents(_))) => {
            content
        }
        _ => return malformed("the content of an annotation"),
    };
    let (content, length) = manifests::attach(txn, context, &subject.bucket, content)?;
    if !(1..=limits::ANNOTATION_LEN_MAX).contains(&length) {
        return malformed("the length of an annotation");
    }
    objects::check_encrypted(&content, subject.found.row.attributes.as_ref())?;
    // The new content comes first, because both may refer to the same chunk.
    if let Some(old) = old {
        take_out(txn, &subject.bucket, &mut all, old)?;
    }
    all.count += 1;
    all.length += length;
    let stamp = changes::stamp(txn, context);
    let row = AnnotationRow {
        length,
        modified_ms: context.now_ms,
        etag: command.etag,
        checksums: command.checksums,
        content: Some(content),
        domain: subject.bucket.domain,
        stamp: stamps::stored(stamp),
    };
    txn.put(&key, &row);
    let record = ChangeRecord {
        event: ChangeEvent::AnnotationPut.into(),
        annotation: key.name,
        written: length,
        digest: objects::digest(context, command.digest)?,
        ..ChangeRecord::default()
    };
    let origin = command.origin.as_ref();
    store(txn, context, subject, all, (stamp, record), origin)
}

/// Replaces or deletes an annotation as another site has done. `record` names it. Returns whether that is done, which it is
/// not while shared annotations are being copied.
pub(crate) fn receive(
    txn: &mut Transaction<'_>,
    context: &Context,
    (bucket, key, found): (Bucket, &[u8], Found),
    row: Option<AnnotationRow>,
    (position, mut record): (RowVersion, ChangeRecord),
    references: manifests::References,
) -> Result<bool, Stop> {
    let mut subject = Subject { bucket, key, found };
    let Some(mut all) = separate(txn, &mut subject)? else {
        return Ok(false);
    };
    let key = AnnotationKey {
        manifest: manifests::stored_stamp(&all.manifest)?,
        name: record.annotation.clone(),
    };
    let (old, domain) = (txn.get(&key)?, subject.bucket.domain);
    match row {
        Some(mut row) => {
            let content = row
                .content
                .take()
                .filter(|one| matches!(one.place, Some(Place::Inline(_) | Place::Extents(_))));
            let (content, length) = manifests::attach_received(
                txn,
                context,
                domain,
                content.unwrap_or_default(),
                references,
            )?;
            all.count += 1;
            all.length += length;
            record.written = length;
            txn.put(
                &key,
                &AnnotationRow {
                    length,
                    content: Some(content),
                    domain,
                    ..row
                },
            );
        }
        None => txn.delete(&key),
    }
    if let Some(old) = old {
        take_out(txn, &subject.bucket, &mut all, old)?;
    }
    store(txn, context, subject, all, (Some(position), record), None).map(|_| true)
}

/// Deletes an annotation. Nothing changes if it does not exist.
pub(super) fn delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &DeleteAnnotation,
) -> Result<Reply, Stop> {
    let (bucket, name) = (command.bucket, &command.name);
    let mut subject = subject(txn, context, bucket, &command.key, &command.version, name)?;
    let Some(all) = &subject.found.row.annotations else {
        return Ok(Reply::default());
    };
    let mut key = AnnotationKey {
        manifest: manifests::stored_stamp(&all.manifest)?,
        name: name.clone(),
    };
    if txn.get(&key)?.is_none() {
        return Ok(Reply::default());
    }
    let Some(mut all) = separate(txn, &mut subject)? else {
        return Ok(unfinished());
    };
    key.manifest = manifests::stored_stamp(&all.manifest)?;
    let Some(row) = txn.get(&key)? else {
        return Err(ApplyError::Inconsistent("an annotation was not copied").into());
    };
    take_out(txn, &subject.bucket, &mut all, row)?;
    txn.delete(&key);
    let stamp = changes::stamp(txn, context);
    stamps::note_deleted_annotation(context, &mut subject.found.row, &key.name, stamp);
    let record = ChangeRecord {
        event: ChangeEvent::AnnotationDeleted.into(),
        annotation: key.name,
        ..ChangeRecord::default()
    };
    let origin = command.origin.as_ref();
    store(txn, context, subject, all, (stamp, record), origin)
}

fn unfinished() -> Reply {
    reply_with(UNFINISHED)
}

/// The version that a command names, if its annotations can be changed. As on AWS, a lock also protects
/// them, and governance mode cannot be bypassed.
fn subject<'a>(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: u64,
    key: &'a [u8],
    version: &[u8],
    name: &str,
) -> Result<Subject<'a>, Stop> {
    if !(1..=limits::ANNOTATION_NAME_LEN_MAX).contains(&name.len()) {
        return malformed("the name of an annotation");
    }
    let bucket = buckets::require(txn, bucket)?;
    let found = versions::require(txn, bucket.id, key, version)?;
    locks::check_removal(txn, context, &found.row, false)?;
    Ok(Subject { bucket, key, found })
}

/// Returns the annotations of a version if no other version shares them. Otherwise copies the next ones,
/// and returns `None` while more are left.
fn separate(
    txn: &mut Transaction<'_>,
    subject: &mut Subject<'_>,
) -> Result<Option<Annotations>, Stop> {
    let Some(mut all) = subject.found.row.annotations.clone() else {
        return Ok(Some(Annotations {
            manifest: new_manifest(txn),
            ..Annotations::default()
        }));
    };
    if all.next.is_empty() {
        let is_shared = manifests::has_several_rows(txn, &all.manifest)?;
        if !is_shared || planted(Bug::SharedAnnotationsChanged) {
            return Ok(Some(all));
        }
        all.next = new_manifest(txn);
    }
    if copy_next(txn, &mut all)? {
        subject.found.row.annotations = Some(all);
        subject.found.save(txn, subject.bucket.id, subject.key)?;
        return Ok(None);
    }
    manifests::release_annotations(txn, subject.bucket.domain, &all.manifest)?;
    all.manifest = std::mem::take(&mut all.next);
    all.copied.clear();
    Ok(Some(all))
}

/// A manifest that nothing uses yet.
fn new_manifest(txn: &mut Transaction<'_>) -> Bytes {
    let manifest = annotation::manifest(txn.next_version());
    Bytes::copy_from_slice(&manifest)
}

/// Copies the next shared annotations, and returns whether more are left. The copies share the manifests
/// of longer texts.
fn copy_next(txn: &mut Transaction<'_>, all: &mut Annotations) -> Result<bool, Stop> {
    let from = manifests::stored_stamp(&all.manifest)?;
    let to = manifests::stored_stamp(&all.next)?;
    let every = AnnotationKey::names_with(from, "");
    let end = prefix_end(&every);
    let begin = if all.copied.is_empty() {
        Bound::Included(every)
    } else {
        Bound::Excluded(AnnotationKey::names_with(from, &all.copied))
    };
    let most = limits::ANNOTATIONS_PER_ENTRY;
    let rows = txn.scan_range::<AnnotationKey>((begin, end), most + 1)?;
    let more = rows.len() > most;
    for (AnnotationKey { name, .. }, row) in rows.into_iter().take(most) {
        if let Some(content) = &row.content {
            manifests::share(txn, content)?;
        }
        all.copied.clone_from(&name);
        txn.put(&AnnotationKey { manifest: to, name }, &row);
    }
    Ok(more)
}

/// Releases the content of an annotation that is replaced or deleted.
fn take_out(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    all: &mut Annotations,
    row: AnnotationRow,
) -> Result<(), Stop> {
    all.count = all.count.saturating_sub(1);
    all.length = all.length.saturating_sub(row.length);
    hooks::on_release(txn, bucket, Released::Annotation(&row))?;
    match row.content {
        Some(content) => manifests::release(txn, bucket.domain, &content),
        None => Ok(()),
    }
}

/// Writes the row of a version with its changed annotations, counts their length and logs the change. `record` has what
/// is known of the annotation.
fn store(
    txn: &mut Transaction<'_>,
    context: &Context,
    subject: Subject<'_>,
    all: Annotations,
    (stamp, record): (Option<RowVersion>, ChangeRecord),
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let Subject {
        bucket,
        key,
        mut found,
    } = subject;
    let mut usage = match record.sender {
        0 => Delta::default(),
        _ => Delta::unlimited(),
    };
    let annotating = VersionEvent::Annotating(&mut found.row, &record, stamp);
    hooks::on_version(txn, context, &bucket, key, annotating)?;
    usage.remove(&found.row);
    found.row.annotations = Some(all).filter(|all| all.count > 0);
    usage.add(&found.row);
    found.save(txn, bucket.id, key)?;
    usage::record(txn, context, &bucket, key, usage)?;
    let event = record.event();
    let record = ChangeRecord {
        annotation: record.annotation,
        written: record.written,
        digest: record.digest,
        sender: record.sender,
        bucket_owner: record.bucket_owner,
        ..changes::of_object(event, &bucket, key, &found.row)
    };
    changes::log_stamped(txn, context, stamp, record, origin)?;
    Ok(Reply::default())
}

/// Shares the annotations of a version with a copy.
pub(super) fn share(
    txn: &mut Transaction<'_>,
    source: &ObjectRow,
) -> Result<Option<Annotations>, Stop> {
    let Some(all) = &source.annotations else {
        return Ok(None);
    };
    manifests::share_manifest(txn, &all.manifest)?;
    Ok(Some(Annotations {
        manifest: all.manifest.clone(),
        count: all.count,
        length: all.length,
        ..Annotations::default()
    }))
}

/// Releases the annotations of a removed version, unless another one shares them.
pub(super) fn release(
    txn: &mut Transaction<'_>,
    domain: u64,
    all: Option<&Annotations>,
) -> Result<(), Stop> {
    let Some(all) = all else {
        return Ok(());
    };
    manifests::release_annotations(txn, domain, &all.manifest)?;
    if all.next.is_empty() {
        Ok(())
    } else {
        manifests::release_annotations(txn, domain, &all.next)
    }
}

/// Releases the next annotations of a manifest without references, and returns whether more are left.
pub(super) fn release_next(
    txn: &mut Transaction<'_>,
    domain: u64,
    manifest: [u8; 16],
) -> Result<bool, Stop> {
    let most = limits::ANNOTATIONS_PER_ENTRY;
    let every = AnnotationKey::names_with(manifest, "");
    let rows = txn.scan::<AnnotationKey>(&every, most + 1)?;
    let more = rows.len() > most;
    for (key, row) in rows.into_iter().take(most) {
        if let Some(content) = row.content {
            manifests::release(txn, domain, &content)?;
        }
        txn.delete(&key);
    }
    Ok(more)
}

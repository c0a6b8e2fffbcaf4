//! Copies of objects by reference. Source and copy share one manifest.
//!
//! ```text
//!   source row ──┐
//!                ├──> manifest (0x40: 2 rows) ──> extents, pages ──> chunks (counted once)
//!   copy's row ──┘
//! ```

use cairn_model::limits;
use cairn_wire::metadata::{Attributes, Bucket, ChangeEvent, CopyObject, Refusal, Reply};

use super::{
    Context, Stop, Transaction, annotations, buckets, class_assignment, conditions, malformed,
    manifests, objects, recodings, refuse, versions,
};
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::object::ObjectRow;

/// Copies the version of an object that the gateway read, if it still exists.
pub(super) fn copy(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: CopyObject,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    if command.key.is_empty() || command.key.len() > limits::KEY_LEN_MAX {
        return malformed("key length");
    }
    let source = source(
        txn,
        &bucket,
        command.source_bucket,
        &command.source_key,
        &command.source_version,
    )?;
    let current = objects::current(txn, bucket.id, &command.key)?;
    let required = command.conditions.as_ref();
    conditions::check(required, current.as_ref())?;
    conditions::check_versioning(context, &bucket, required)?;
    conditions::check_copy_basis(
        txn,
        context,
        (bucket.id, &command.key),
        required,
        current.as_ref(),
    )?;
    // This must come before the old row is released, which may be the source itself.
    let content = objects::content(txn, &source)?;
    let attributes = objects::attributes(context, command.attributes)?;
    if is_encrypted(source.attributes.as_ref()) != is_encrypted(attributes.as_ref()) {
        return malformed("a copy by reference is encrypted like its source");
    }
    if let Some(content) = &content {
        manifests::share(txn, content)?;
    }
    let [before, now] = [source.attributes.as_ref(), attributes.as_ref()]
        .map(|attributes| attributes.map_or("", |one| &one.storage_class));
    let is_recoded = recodings::differ(context, content.as_ref(), before, now)?;
    let annotations = if command.annotations {
        annotations::share(txn, &source)?
    } else {
        None
    };
    let row = ObjectRow {
        length: source.length,
        modified_ms: context.now_ms,
        attributes,
        content,
        owner: objects::owner(context, &bucket, command.owner),
        annotations,
        digest: source.digest,
        ..ObjectRow::default()
    };
    let write = objects::Write {
        bucket: &bucket,
        key: &command.key,
        current,
        event: ChangeEvent::ObjectCopied,
        origin: command.origin.as_ref(),
    };
    let reply = objects::replace(txn, context, write, row)?;
    if is_recoded {
        recodings::note(txn, bucket.id, &command.key, &reply.version);
    } else {
        class_assignment::follow_version(txn, context, &bucket, &command.key, &reply.version)?;
    }
    Ok(reply)
}

fn is_encrypted(attributes: Option<&Attributes>) -> bool {
    attributes.is_some_and(|attributes| attributes.encryption.is_some())
}

/// The row that is copied. A deleted source bucket is reported as a changed source: the gateway
/// reads the source again and then finds that the bucket is missing.
pub(super) fn source(
    txn: &Transaction<'_>,
    bucket: &Bucket,
    source_bucket: u64,
    key: &[u8],
    version: &[u8],
) -> Result<ObjectRow, Stop> {
    let Some(from) = txn.get(&BucketKey(source_bucket))? else {
        return refuse(Refusal::SourceChanged);
    };
    if from.domain != bucket.domain {
        return malformed("a copy by reference stays in its domain");
    }
    match versions::find(txn, from.id, key, version)? {
        Some(found) if !found.row.delete_marker => Ok(found.row),
        _ => refuse(Refusal::SourceChanged),
    }
}

//! Annotations as sites share them. For each name the newest stamp wins.

use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{Bucket, ChangeEvent, ChangeRecord, SharedAnnotation};

use super::encoding::{timed, vector, vector_bytes};
use super::{Source, accounts, sums, tombstones, versions};
use crate::apply::{Context, Stop, Transaction, annotations, malformed, manifests, stamps};
use crate::keyspace::annotation::{AnnotationKey, AnnotationRow};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::{RegisterKey, SharedBucketKey, TombstoneKey};

/// Describes an annotation for another site. A row without content gives a tombstone.
pub(crate) fn to_message(
    version: &TombstoneKey,
    name: String,
    row: AnnotationRow,
) -> SharedAnnotation {
    SharedAnnotation {
        bucket: version.bucket.name.clone(),
        bucket_owner: version.bucket.owner.clone(),
        key: version.key.clone().into(),
        version: stamps::stored(Some(version.version)),
        name,
        stamp: row.stamp,
        content: row.content.map(versions::without_placement),
        modified_ms: row.modified_ms,
        etag: row.etag,
        checksums: row.checksums,
    }
}

/// The version that has an annotation.
pub(crate) fn version_of(message: &SharedAnnotation) -> Result<TombstoneKey, Stop> {
    versions::checked_key(
        (&message.bucket, &message.bucket_owner),
        &message.key,
        &message.version,
    )
}

/// Notes a client's change of an annotation in the row of its version, and leaves or removes its tombstone.
pub(crate) fn note_change(
    txn: &mut Transaction<'_>,
    context: &Context,
    (bucket, key): (&Bucket, &[u8]),
    row: &mut ObjectRow,
    (position, change): (RowVersion, &ChangeRecord),
) -> Result<(), Stop> {
    let before = row.clone();
    let stamps = row.stamps.get_or_insert_default();
    let mut annotated = vector(&stamps.annotated)?;
    annotated.include(timed(position));
    stamps.annotated = vector_bytes(&annotated);
    sums::replace(txn, context, (bucket.id, key), Some(&before), row)?;
    let SharedBucketKey { name, owner } = SharedBucketKey::of(bucket);
    let version = versions::checked_key((&name, &owner), key, &row.version)?;
    let register = RegisterKey::Annotation(version.clone(), change.annotation.clone());
    if change.event() == ChangeEvent::AnnotationDeleted {
        let deleted = AnnotationRow {
            stamp: stamps::stored(Some(position)),
            ..AnnotationRow::default()
        };
        let tombstone = to_message(&version, change.annotation.clone(), deleted);
        tombstones::put_register(
            txn,
            &register,
            Row::Annotation(Box::new(tombstone)),
            position,
        );
    } else {
        txn.delete(&register);
    }
    Ok(())
}

/// Merges an annotation of another site, unless its version is deleted. Returns whether that is done.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: SharedAnnotation,
) -> Result<bool, Stop> {
    if !(1..=limits::ANNOTATION_NAME_LEN_MAX).contains(&received.name.len()) {
        return malformed("the name of an annotation");
    }
    let version = version_of(&received)?;
    let Some((bucket, found)) = versions::find(txn, &version)? else {
        return Ok(true);
    };
    let register = RegisterKey::Annotation(version.clone(), received.name.clone());
    let own = match (
        tombstones::register(txn, &register)?,
        &found.row.annotations,
    ) {
        (Some(Row::Annotation(tombstone)), _) => Some(tombstone.stamp),
        (_, Some(all)) => {
            let (manifest, name) = (
                manifests::stored_stamp(&all.manifest)?,
                received.name.clone(),
            );
            txn.get(&AnnotationKey { manifest, name })?
                .map(|row| row.stamp)
        }
        (_, None) => None,
    };
    if !accounts::is_newer(source, &received.stamp, own)? {
        return Ok(true);
    }
    let row = received.content.is_some().then(|| AnnotationRow {
        modified_ms: received.modified_ms,
        etag: received.etag.clone(),
        checksums: received.checksums.clone(),
        content: received.content.clone(),
        stamp: received.stamp.clone(),
        ..AnnotationRow::default()
    });
    let event = if row.is_some() {
        ChangeEvent::AnnotationPut
    } else {
        ChangeEvent::AnnotationDeleted
    };
    let change = ChangeRecord {
        event: event.into(),
        annotation: received.name.clone(),
        bucket_owner: bucket.owner.clone(),
        sender: source.sender.0,
        ..ChangeRecord::default()
    };
    let position = txn.next_version();
    let is_done = annotations::receive(
        txn,
        context,
        (bucket, &version.key, found),
        row,
        (position, change),
        source.references,
    )?;
    match received.content {
        _ if !is_done => {}
        Some(_) => txn.delete(&register),
        None => tombstones::put_register(
            txn,
            &register,
            Row::Annotation(Box::new(received)),
            position,
        ),
    }
    Ok(is_done)
}

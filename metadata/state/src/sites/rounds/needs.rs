//! What a received row needs before it can be merged, and what the merge would take away.

use cairn_sites::Row as _;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{BucketRound, Content, SharedVersion};

use super::queue::row_of;
use crate::apply::{self, Stop, Transaction, manifests, objects};
use crate::keyspace::round::QueuedRow;
use crate::sites::{annotations, names, null_versions, version_row, versions};

/// What a row of a round still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Nothing,
    Chunks,
    /// Chunks that the peer cannot read.
    Unreadable,
}

/// What merging a version does to the objects of this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// No object goes away.
    Keeps,
    /// The current version becomes a noncurrent one.
    Succeeds,
    /// A null version is overwritten.
    Replaces,
    /// A version is deleted, or hidden by a delete marker.
    Deletes,
}

/// The content of a waiting version or annotation as its peer has it, if it consists of chunks.
pub(super) fn content_of(row: &QueuedRow) -> Option<&Content> {
    chunks_of(row_of(row)?)
}

fn chunks_of(row: &Row) -> Option<&Content> {
    let content = match row {
        Row::Version(version) => version.content.as_ref(),
        Row::Annotation(annotation) => annotation.content.as_ref(),
        _ => None,
    };
    content.filter(|content| manifests::manifest_of(content).is_some())
}

/// The bytes that this site needs in order to merge a row, if it needs chunks.
pub(super) fn missing_bytes(txn: &Transaction<'_>, row: &Row) -> Result<Option<u64>, Stop> {
    let Some(content) = chunks_of(row) else {
        return Ok(None);
    };
    let is_needed = match row {
        Row::Version(version) => versions::examine(txn, (**version).clone())?.needs_content,
        Row::Annotation(annotation) => {
            let key = annotations::version_of(annotation)?;
            match versions::read_with_domain(txn, &key)? {
                Some((domain, _)) => domain.is_some(),
                None => null_versions::replacement_of_missing(txn, &key)?.is_none(),
            }
        }
        _ => false,
    };
    Ok(manifests::length_in_chunks(content).filter(|_| is_needed))
}

/// Whether a later row of the same round makes a row unnecessary.
pub(super) fn is_skipped(row: &QueuedRow, round: &BucketRound) -> bool {
    !row.superseded.is_empty() && row.superseded <= round.last
}

/// Decides by the present rows of this site, because the version may have arrived from another peer meanwhile.
pub(crate) fn of(
    txn: &Transaction<'_>,
    row: &QueuedRow,
    round: &BucketRound,
) -> Result<Need, Stop> {
    let Some(received) = row_of(row).filter(|_| row.attached.is_none() && !is_skipped(row, round))
    else {
        return Ok(Need::Nothing);
    };
    Ok(match missing_bytes(txn, received)? {
        None => Need::Nothing,
        Some(_) if row.is_unreadable => Need::Unreadable,
        Some(_) => Need::Chunks,
    })
}

/// The name of the version that a row belongs to, with what the gateway needs in order to fetch the chunks of the row.
pub(crate) fn wanted(row: &QueuedRow) -> Option<SharedVersion> {
    let (bucket, bucket_owner, key, version) = match row_of(row)? {
        Row::Version(one) => (&one.bucket, &one.bucket_owner, &one.key, &one.version),
        Row::Annotation(one) => (&one.bucket, &one.bucket_owner, &one.key, &one.version),
        _ => return None,
    };
    let content = content_of(row)?;
    Some(SharedVersion {
        bucket: bucket.clone(),
        bucket_owner: bucket_owner.clone(),
        key: key.clone(),
        version: version.clone(),
        length: manifests::length_in_chunks(content)?,
        content: Some(content.clone()),
        domain: row.sender_domain,
        ..SharedVersion::default()
    })
}

pub(crate) fn effect(txn: &Transaction<'_>, message: &SharedVersion) -> Result<Effect, Stop> {
    let (key, row) = versions::of_message(message.clone())?;
    let Some(bucket) = names::find(txn, &key.bucket)? else {
        return Ok(Effect::Keeps);
    };
    let received = version_row::read(&row)?;
    let mut replaces = false;
    if !received.replaced.is_empty() {
        for null in null_versions::all(txn, bucket.id, &key.key)? {
            replaces |= received.replaces(&version_row::read(&null.row)?);
        }
    }
    Ok(if received.is_tombstone() {
        let stored = apply::versions::find(txn, bucket.id, &key.key, &row.version)?;
        if replaces || stored.is_some() {
            Effect::Deletes
        } else {
            Effect::Keeps
        }
    } else {
        let current = objects::current(txn, bucket.id, &key.key)?;
        let succeeds = current.is_some_and(|current| current.version < row.version);
        if row.delete_marker && (replaces || succeeds) {
            Effect::Deletes
        } else if replaces {
            Effect::Replaces
        } else if succeeds {
            Effect::Succeeds
        } else {
            Effect::Keeps
        }
    })
}

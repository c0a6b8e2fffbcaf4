//! The change log: one row per committed change, in the entry that makes the change.
//!
//! The position of a change is a row version. Positions rise in the order of the commits, so a reader
//! that continues at its position receives every change once and in order.

use std::ops::Bound;

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::format_version::{LEVEL_OF_RECEIPTS, LEVEL_OF_SAFE_DEFAULTS};
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::{
    Bucket, ChangeEvent, ChangeRecord, Origin, PutReader, Refusal, Reply, TrimChanges,
};

use super::{Context, Stop, Transaction, malformed, refuse, reply_with, targets, versions};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::{ChangeKey, ReaderKey, ReaderRow, TrimmedKey, TrimmedRow};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::usage::{BucketUsageKey, UsageRow};
use crate::sites::hooks;

/// The record of a change of an object. `row` is the version that was written, changed or deleted.
pub(crate) fn of_object(
    event: ChangeEvent,
    bucket: &Bucket,
    key: &[u8],
    row: &ObjectRow,
) -> ChangeRecord {
    let attributes = row.attributes.as_ref();
    let etag = attributes.map(|one| one.etag.clone());
    ChangeRecord {
        key: Bytes::copy_from_slice(key),
        version: row.version.clone(),
        versioned: row.versioned,
        length: row.length,
        etag: etag.unwrap_or_default(),
        lock: attributes.and_then(|one| one.lock),
        digest: row.digest.clone(),
        ..of_bucket(event, bucket)
    }
}

/// The record of a change of a bucket.
pub(crate) fn of_bucket(event: ChangeEvent, bucket: &Bucket) -> ChangeRecord {
    ChangeRecord {
        event: event.into(),
        bucket: bucket.id,
        bucket_name: bucket.name.clone(),
        ..ChangeRecord::default()
    }
}

/// Logs an event of a node, or of one of its disks.
pub(super) fn log_member(
    txn: &mut Transaction<'_>,
    context: &Context,
    event: ChangeEvent,
    node: u64,
    disk: Bytes,
) -> Result<(), Stop> {
    let record = ChangeRecord {
        event: event.into(),
        node,
        disk,
        ..ChangeRecord::default()
    };
    log(txn, context, record, None)
}

/// Draws the position of a change that rows store as a stamp. Below the level of stamps, [`log_stamped`] draws it.
pub(crate) fn stamp(txn: &mut Transaction<'_>, context: &Context) -> Option<RowVersion> {
    context.has_stamps().then(|| txn.next_version())
}

/// Logs a change that has not drawn a row version.
pub(super) fn log(
    txn: &mut Transaction<'_>,
    context: &Context,
    record: ChangeRecord,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    log_stamped(txn, context, None, record, origin)
}

/// Logs a change that may have drawn a stamp.
pub(super) fn log_stamped(
    txn: &mut Transaction<'_>,
    context: &Context,
    stamp: Option<RowVersion>,
    record: ChangeRecord,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    if !versions::exist(context) {
        return Ok(());
    }
    let position = match (RowVersion::from_bytes(&record.version), stamp) {
        (Some(version), _) if planted(Bug::ChangeAtOldPosition) => version,
        (_, Some(stamp)) => stamp,
        (_, None) => txn.next_version(),
    };
    log_at(txn, context, position, record, origin)
}

/// Logs a change of an account, a KMS key, a quota or the cluster. Below the level of stamps there are no such records.
pub(super) fn log_administration(
    txn: &mut Transaction<'_>,
    context: &Context,
    stamp: Option<RowVersion>,
    record: ChangeRecord,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    if context.has_stamps() {
        log_stamped(txn, context, stamp, record, origin)
    } else {
        Ok(())
    }
}

/// Logs a change under the row version that it has drawn.
pub(crate) fn log_at(
    txn: &mut Transaction<'_>,
    context: &Context,
    position: RowVersion,
    record: ChangeRecord,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    if !versions::exist(context) {
        return Ok(());
    }
    let mut row = ChangeRecord {
        time_ms: position.timed().map_or(context.now_ms, |one| one.time_ms),
        replica_of: targets::replica_of(context, origin),
        ..record
    };
    if let Some(origin) = origin {
        check(origin)?;
        row.principal = origin.principal.clone();
        row.request = origin.request.clone();
        if !context.has_stamps() {
            row.salt = salt(&origin.salt, position);
        }
    }
    hooks::complete_record(txn, context, &mut row)?;
    if context.has_stamps() {
        row.salt = salt(&context.salt, position);
        add_totals(txn, &mut row)?;
    } else {
        (row.lock, row.setting, row.written) = (None, 0, 0);
    }
    txn.put(&ChangeKey(position), &row);
    txn.counters_mut().changes += 1;
    txn.logged = Some(position);
    Ok(())
}

/// Adds the position of the last change of a command to its reply.
pub(super) fn add_position(txn: &Transaction<'_>, context: &Context, reply: &mut Reply) {
    if let Some(position) = txn.logged.filter(|_| has_receipts(context)) {
        let position = position.to_bytes();
        reply.position = if reply.version == position[..] {
            reply.version.clone()
        } else {
            Bytes::copy_from_slice(&position)
        };
    }
}

fn has_receipts(context: &Context) -> bool {
    context.has_level(LEVEL_OF_RECEIPTS)
}

/// Adds a change to the totals of its bucket. Readers know from the difference of two records how much is between them.
fn add_totals(txn: &mut Transaction<'_>, record: &mut ChangeRecord) -> Result<(), Stop> {
    let key = BucketUsageKey(record.bucket);
    let Some(row) = txn.get(&key)? else {
        return Ok(()); // the event has no bucket, or its objects are not counted yet
    };
    record.changes = row.changes + 1;
    record.written = row.written.saturating_add(record.written);
    let (changes, written) = (record.changes, record.written);
    let row = UsageRow {
        changes,
        written,
        ..row
    };
    txn.put(&key, &row);
    Ok(())
}

fn check(origin: &Origin) -> Result<(), Stop> {
    let is_long = origin.principal.len() > limits::PRINCIPAL_LEN_MAX
        || origin.request.len() > limits::REQUEST_ID_LEN_MAX
        || origin.salt.len() > limits::SALT_LEN;
    if is_long {
        malformed("the origin of the change is too long")
    } else {
        Ok(())
    }
}

/// The salt of a change. Changes of one entry have different ones, so that a receipt for one of them
/// does not help to guess the names in the others.
fn salt(salt: &[u8], position: RowVersion) -> Bytes {
    if salt.is_empty() {
        return Bytes::new();
    }
    let mut hash = Sha256::new();
    hash.update(salt);
    hash.update(position.to_bytes());
    let digest: [u8; 32] = hash.finish();
    Bytes::copy_from_slice(digest.split_at(limits::SALT_LEN).0)
}

/// Deletes the oldest changes.
pub(super) fn trim(txn: &mut Transaction<'_>, command: &TrimChanges) -> Result<Reply, Stop> {
    let Some(before) = RowVersion::from_bytes(&command.before) else {
        return malformed("a position is 12 bytes");
    };
    let trimmed = txn.get(&TrimmedKey)?.unwrap_or_default();
    // The store keeps deleted rows for a while, so the search begins after them.
    let from = match RowVersion::from_bytes(&trimmed.last) {
        Some(last) if last >= before => return Ok(Reply::default()),
        Some(last) => Bound::Excluded(ChangeKey(last).encode()),
        None => Bound::Included(vec![ChangeKey::PREFIX]),
    };
    let range = (from, Bound::Excluded(ChangeKey(before).encode()));
    let most = limits::TRIM_CHANGES_PER_ENTRY;
    let rows = txn.scan_range::<ChangeKey>(range, most)?;
    let more = rows.len() == most;
    for (key, _) in &rows {
        txn.delete(key);
    }
    if let Some((ChangeKey(last), _)) = rows.last() {
        let row = TrimmedRow {
            last: Bytes::copy_from_slice(&last.to_bytes()),
            count: trimmed.count + u64::try_from(rows.len()).unwrap_or(u64::MAX),
        };
        txn.put(&TrimmedKey, &row);
    }
    Ok(reply_with(u64::from(more)))
}

/// Stores where a reader of the log is, unless another gateway has done that since the sender has read
/// the row. From the level of receipts on, an empty document deletes the row.
pub(super) fn put_reader(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutReader,
) -> Result<Reply, Stop> {
    let has_name = (1..=limits::READER_NAME_LEN_MAX).contains(&command.name.len());
    let longest = if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        limits::READER_WITH_TOKEN_LEN_MAX
    } else {
        limits::READER_LEN_MAX
    };
    let has_document = (1..=longest).contains(&command.document.len());
    let deletes = command.document.is_empty() && has_receipts(context);
    if !has_name || !(has_document || deletes) {
        return malformed("the name or the document of a reader has a wrong length");
    }
    let key = ReaderKey(command.name);
    let known = txn.get(&key)?.unwrap_or_default();
    if known.revision != command.revision {
        return refuse(Refusal::RowChanged);
    }
    if deletes {
        txn.delete(&key);
        return Ok(Reply::default());
    }
    if !matches!(command.position.len(), 0 | RowVersion::LEN) {
        return malformed("a position is 12 bytes");
    }
    let revision = Bytes::copy_from_slice(&txn.next_version().to_bytes());
    let row = ReaderRow {
        revision: revision.clone(),
        document: command.document,
        position: if context.has_stamps() {
            command.position
        } else {
            Bytes::new()
        },
    };
    txn.put(&key, &row);
    Ok(Reply {
        version: revision,
        ..Reply::default()
    })
}

//! The usage counters of open multipart uploads. They are a figure of their own, which the quota limits separately.
//!
//! The row of an upload has the length of its parts, so that its end subtracts them without reading them. An upload from before
//! [`LEVEL_OF_ORGANISATIONS`] lacks that length until the leader has counted it, and its changes are ignored until then.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::{LEVEL_OF_ORGANISATIONS, LEVEL_OF_SAFE_DEFAULTS};
use cairn_model::limits;
use cairn_model::quota::{Amount, QuotaExcess, QuotaHolder};
use cairn_store::prefix_end;
use cairn_wire::metadata::{Bucket, Reply, Versioning};
use cairn_wire::rules::quota_use;

use super::{Context, Stop, Transaction, reply_with, usage, versions};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::upload::{PartKey, UploadKey, UploadRow};
use crate::keyspace::usage::{AccountUsageKey, BucketUsageKey, UsageRow};

/// Counts a new upload. The caller stores its row.
pub(super) fn begin(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: u64,
    upload: &mut UploadRow,
) -> Result<(), Stop> {
    if context.cluster()?.has_level(LEVEL_OF_ORGANISATIONS) {
        record(txn, bucket, upload, Some(0))?;
    }
    Ok(())
}

/// Counts a part of the length `added` in place of one of the length `removed`. The caller stores the row of the upload.
pub(super) fn replace_part(
    txn: &mut Transaction<'_>,
    bucket: u64,
    upload: &mut UploadRow,
    removed: u64,
    added: u64,
) -> Result<(), Stop> {
    let bytes = upload.counted_bytes;
    let bytes = bytes.map(|bytes| bytes.saturating_sub(removed).saturating_add(added));
    record(txn, bucket, upload, bytes)
}

/// Refuses a part that has lengthened its upload by `added` to `length`, if the upload could not be completed within a quota, or
/// if the parts of all open uploads together exceed that quota.
///
/// Parts and objects do not share one sum, because then uploads that replace objects in a full bucket would refuse each other.
pub(super) fn check_quotas(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    length: u64,
    added: u64,
) -> Result<(), Stop> {
    if !context.cluster()?.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return Ok(());
    }
    for (holder, row) in [
        (QuotaHolder::Bucket, txn.get(&BucketUsageKey(bucket.id))?),
        (
            QuotaHolder::Account,
            txn.get(&AccountUsageKey(bucket.domain))?,
        ),
    ] {
        let row = row.unwrap_or_default();
        let quota = row.quota.unwrap_or_default().bytes;
        if quota == 0 {
            continue;
        }
        let stored = row.usage.unwrap_or_default().bytes;
        let replaced = replaced_length(txn, bucket, key)?.min(stored);
        let growth = Amount::of_bytes(length.saturating_sub(replaced));
        let in_use = quota_use(row.quota, row.usage, 0);
        let excess = in_use.excess(holder, bucket.domain, growth);
        if in_use.is_exceeded_by(growth) {
            return Err(usage::exceeded(context, excess));
        }
        // If the usage is above the quota already, objects can still be replaced with ones that are not longer.
        if row.open_upload_bytes > quota.max(stored) {
            let excess = QuotaExcess {
                unit: QuotaExcess::PART_BYTES,
                limit: quota,
                used: row.open_upload_bytes.saturating_sub(added),
                requested: added,
                ..excess
            };
            return Err(usage::exceeded(context, excess));
        }
    }
    Ok(())
}

/// Returns the bytes that a new version of this key would free.
fn replaced_length(txn: &Transaction<'_>, bucket: &Bucket, key: &[u8]) -> Result<u64, Stop> {
    if bucket.versioning() == Versioning::Enabled {
        return Ok(0);
    }
    let replaced = versions::find_null(txn, bucket.id, key)?;
    Ok(replaced.map_or(0, |found| found.row.total_length()))
}

/// Subtracts an upload that was completed or aborted.
pub(super) fn end(
    txn: &mut Transaction<'_>,
    bucket: u64,
    upload: &mut UploadRow,
) -> Result<(), Stop> {
    record(txn, bucket, upload, None)
}

/// Changes what an upload adds to the counters of its bucket and its account.
fn record(
    txn: &mut Transaction<'_>,
    bucket: u64,
    upload: &mut UploadRow,
    after: Option<u64>,
) -> Result<(), Stop> {
    let before = std::mem::replace(&mut upload.counted_bytes, after);
    if before == after {
        return Ok(());
    }
    let changed = |row: UsageRow| UsageRow {
        open_uploads: (row.open_uploads + u64::from(after.is_some()))
            .saturating_sub(u64::from(before.is_some())),
        open_upload_bytes: row
            .open_upload_bytes
            .saturating_add(after.unwrap_or(0))
            .saturating_sub(before.unwrap_or(0)),
        ..row
    };
    let account = AccountUsageKey(upload.domain);
    let row = txn.get(&account)?.unwrap_or_default();
    txn.put(&account, &changed(row));
    let row = match txn.get(&BucketUsageKey(bucket))? {
        Some(row) => row,
        // The bucket is older than the counters, and the counting of its objects has not begun.
        None if txn.get(&BucketKey(bucket))?.is_some() => UsageRow {
            counting: true,
            ..UsageRow::default()
        },
        // The uploads of a deleted bucket are aborted afterwards.
        None => return Ok(()),
    };
    txn.put(&BucketUsageKey(bucket), &changed(row));
    Ok(())
}

/// Returns the key at which the counting of older uploads begins, or nothing if there are none.
pub(super) fn first_uncounted(txn: &Transaction<'_>) -> Result<Bytes, Stop> {
    let first = txn.scan::<UploadKey>(&[UploadKey::PREFIX], 1)?.pop();
    Ok(first.map_or_else(Bytes::new, |(key, _)| key.encode().into()))
}

/// Counts the next uploads that are older than the counters. The number in the reply is 1 while there are more.
pub(super) fn count(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let from = Bound::Included(cluster.uncounted_uploads_from.to_vec());
    let most = limits::COUNT_OBJECTS_PER_ENTRY;
    let uploads =
        txn.scan_range::<UploadKey>((from, prefix_end(&[UploadKey::PREFIX])), most + 1)?;
    let (mut rows_read, mut next) = (0, Bytes::new());
    for (key, mut upload) in uploads {
        if rows_read >= most {
            next = key.encode().into();
            break;
        }
        rows_read += 1;
        if upload.counted_bytes.is_none() {
            let parts =
                txn.scan::<PartKey>(&PartKey::of(key.upload), limits::PARTS_MAX as usize)?;
            rows_read += parts.len();
            let bytes = parts.iter().map(|(_, part)| part.length).sum();
            record(txn, key.bucket, &mut upload, Some(bytes))?;
            txn.put(&key, &upload);
        }
    }
    let number = u64::from(!next.is_empty());
    let row = ClusterRow {
        uncounted_uploads_from: next,
        ..cluster.clone()
    };
    txn.put(&ClusterKey, &row);
    Ok(reply_with(number))
}

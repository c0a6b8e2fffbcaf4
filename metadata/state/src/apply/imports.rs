//! The times of versions that were imported from another store.
//!
//! Clients see the time at which the old store wrote a version. Everything that happens in this cluster goes by the time
//! of the commit: reads of the past, retentions, lifecycle rules and the change log.

use cairn_model::format_version::{LEVEL_OF_IMPORTS, LEVEL_OF_SAFE_IMPORTS};
use cairn_wire::metadata::{Conditions, Refusal};

use super::{Context, Stop, Transaction, refuse, versions};
use crate::keyspace::bucket::{BucketSettingRow, ImportPeriod};

/// A bucket remembers this many live imports. Beyond that, the oldest two periods are joined.
pub(super) const PERIODS_MAX: usize = 16;

/// Returns the time to store, or 0 if there is none. Clocks differ, but no version was written after its commit. Builds
/// without imports store no such time.
pub(super) fn original_ms(context: &Context, original_ms: u64) -> u64 {
    let cluster = context.cluster.as_ref();
    if cluster.is_some_and(|cluster| cluster.has_level(LEVEL_OF_IMPORTS)) {
        original_ms.min(context.now_ms)
    } else {
        0
    }
}

/// Refuses an imported version if a client has deleted its key since the time in the conditions. `If-None-Match` cannot
/// tell such a key from a key that was never written.
pub(super) fn check_not_deleted(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: u64,
    key: &[u8],
    conditions: Option<&Conditions>,
) -> Result<(), Stop> {
    let since_ms = conditions.map_or(0, |conditions| conditions.if_not_deleted_since_ms);
    if since_ms == 0 || !context.cluster()?.has_level(LEVEL_OF_SAFE_IMPORTS) {
        return Ok(());
    }
    let is_deleted = versions::highest(txn, bucket, key)?.is_some_and(|row| {
        let is_imported = row.attributes.is_some_and(|stored| stored.original_ms != 0);
        row.delete_marker && !is_imported && row.modified_ms > since_ms
    });
    if is_deleted {
        return refuse(Refusal::PreconditionFailed);
    }
    Ok(())
}

/// Returns the periods of a bucket's live imports after the setting of the import has changed from `old` to `new`.
pub(super) fn periods(old: BucketSettingRow, new: &BucketSettingRow) -> Vec<ImportPeriod> {
    let now_ms = new.changed_ms().unwrap_or_default();
    // An import from before the upgrade has a setting, but no period.
    let stored_ms = old.changed_ms().filter(|_| !old.document.is_empty());
    let mut periods = old.imports;
    let unfinished = periods.pop_if(|period| period.ended_ms.is_none());
    periods.push(ImportPeriod {
        began_ms: unfinished
            .map(|period| period.began_ms)
            .or(stored_ms)
            .unwrap_or(now_ms),
        ended_ms: new.document.is_empty().then_some(now_ms),
    });
    if periods.len() > PERIODS_MAX
        && let [oldest, next, ..] = periods.as_mut_slice()
    {
        next.began_ms = oldest.began_ms;
        periods.remove(0);
    }
    periods
}

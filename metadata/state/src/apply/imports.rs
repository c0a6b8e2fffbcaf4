//! The times of versions that were imported from another store.
//!
//! Clients see the time at which the old store wrote a version. Everything that happens in this cluster goes by the time
//! of the commit: reads of the past, retentions, lifecycle rules and the change log.

use cairn_model::format_version::{LEVEL_OF_IMPORTS, LEVEL_OF_SAFE_IMPORTS, LEVEL_OF_SOURCE_TIMES};
use cairn_wire::metadata::{Attributes, Conditions, Refusal};

use super::{Context, Stop, Transaction, refuse, versions};
use crate::keyspace::bucket::{BucketSettingRow, ImportPeriod};

/// A bucket remembers this many live imports. Beyond that, the oldest two periods are joined.
pub(super) const PERIODS_MAX: usize = 16;

/// Returns the time that clients see, or 0 if there is none. Clocks differ, but no version was written after its commit. Builds
/// without imports store no such time.
fn original_ms(context: &Context, original_ms: u64) -> u64 {
    if context.has_level(LEVEL_OF_IMPORTS) {
        original_ms.min(context.now_ms)
    } else {
        0
    }
}

/// Sets the fields that tell where a version comes from, as far as all voters know them. Before the call, `original_ms` is
/// the reported time. The attributes of a multipart upload arrive a second time, with that time in `source_ms`.
pub(super) fn record_source(context: &Context, attributes: &mut Attributes) {
    let reported_ms = attributes.source_ms.max(attributes.original_ms);
    attributes.original_ms = original_ms(context, attributes.original_ms);
    attributes.source_ms = reported_ms;
    if attributes.original_ms == 0 {
        (
            attributes.awaits_newer,
            attributes.source_ms,
            attributes.recovered,
        ) = (false, 0, false);
    }
    drop_later_fields(context, attributes);
}

/// Drops the fields that voters of older builds do not know.
pub(crate) fn drop_later_fields(context: &Context, attributes: &mut Attributes) {
    if !context.has_level(LEVEL_OF_SOURCE_TIMES) {
        (attributes.source_ms, attributes.recovered) = (0, false);
    }
}

/// Refuses an imported version that would go on top of a client's version. ETags cannot tell a deleted key from a key that
/// was never written, or a client's upload from an imported object with the same bytes.
pub(super) fn check_no_client_version(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: u64,
    key: &[u8],
    conditions: Option<&Conditions>,
) -> Result<(), Stop> {
    let Some(conditions) = conditions else {
        return Ok(());
    };
    let since_ms = conditions.if_not_deleted_since_ms;
    let refuses_later_marker = since_ms != 0 && context.cluster()?.has_level(LEVEL_OF_SAFE_IMPORTS);
    let refuses_any =
        conditions.if_no_client_version && context.cluster()?.has_level(LEVEL_OF_SOURCE_TIMES);
    if !refuses_later_marker && !refuses_any {
        return Ok(());
    }
    let is_in_the_way = versions::highest(txn, bucket, key)?.is_some_and(|row| {
        let is_imported = row
            .attributes
            .is_some_and(|stored| stored.original_ms != 0 && !stored.recovered);
        !is_imported && (refuses_any || row.delete_marker && row.modified_ms > since_ms)
    });
    if is_in_the_way {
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

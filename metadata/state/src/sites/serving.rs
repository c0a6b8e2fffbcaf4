//! Refuses the changes of clients while a site waits for the others, and counts those that it accepts.

use cairn_wire::metadata::{ChangeEvent, ChangeRecord, Refusal};

use super::names;
use crate::apply::{Context, Stop, Transaction, buckets, refuse};

/// Like [`require_caught_up`], for accounts and local buckets. A store that joins with data goes on serving these.
pub(super) fn require_serving(context: &Context) -> Result<(), Stop> {
    if context
        .cluster
        .as_ref()
        .is_some_and(|cluster| cluster.serves_own)
    {
        return Ok(());
    }
    require_caught_up(context)
}

/// Refuses a change of a client while the site waits for the others.
pub(super) fn require_caught_up(context: &Context) -> Result<(), Stop> {
    if context
        .cluster
        .as_ref()
        .is_some_and(|cluster| cluster.awaits_sites)
    {
        refuse(Refusal::AwaitsSites)
    } else {
        Ok(())
    }
}

/// Adds what sites need to a change: the totals of this site, and the owner of the bucket, by which a delta finds the row
/// after the bucket is deleted. Every change of a bucket is logged, so this is also where changes are refused while the
/// site waits for the others.
pub(crate) fn complete_record(
    txn: &mut Transaction<'_>,
    context: &Context,
    record: &mut ChangeRecord,
) -> Result<(), Stop> {
    if !context.is_site() {
        return Ok(());
    }
    if record.bucket != 0 && record.bucket_owner.is_empty() {
        require_serving(context)?;
        let bucket = buckets::require(txn, record.bucket)?;
        if names::is_shared(&bucket) {
            require_caught_up(context)?;
            record.bucket_owner = bucket.owner;
        }
    }
    let is_shared = !record.bucket_owner.is_empty()
        || !record.account.is_empty()
        || matches!(
            record.event(),
            ChangeEvent::SitesChanged
                | ChangeEvent::LocalBucketChanged
                | ChangeEvent::EncryptionKeyChanged
        );
    let counters = txn.counters_mut();
    (record.own_changes, record.own_written) = (counters.own_changes, counters.own_written);
    if is_shared && record.sender == 0 {
        counters.own_changes += 1;
        counters.own_written = counters.own_written.saturating_add(record.written);
    }
    Ok(())
}

//! Deletes finished jobs, and the records of deletions and of imports into deleted buckets.

use super::{Context, Stop, Transaction, jobs, malformed};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::ReaderKey;
use crate::keyspace::deletion::DeletionKey;
use crate::keyspace::job::JobKey;
use crate::query::expired_records::{has_job_expired, imported_bucket};

/// Deletes a row, after checking again that it has expired. Its name may have been used again since the query.
pub(super) fn delete(txn: &mut Transaction<'_>, context: &Context, row: &[u8]) -> Result<(), Stop> {
    if let Ok(key) = DeletionKey::decode(row) {
        txn.delete(&key);
    } else if let Ok(key) = JobKey::decode(row)
        && txn
            .get(&key)?
            .is_some_and(|job| has_job_expired(&job, context.now_ms))
    {
        jobs::delete(txn, &key)?;
    } else if let Ok(key) = ReaderKey::decode(row)
        && let Some(bucket) = txn.get(&key)?.and_then(|row| imported_bucket(&key, &row))
        && txn.get(&bucket)?.is_none()
    {
        txn.delete(&key);
    } else {
        return malformed("the row has not expired");
    }
    Ok(())
}

//! Deletes finished jobs, the records of deletions and of imports into deleted buckets, and outdated names in other rows.

use super::{Context, Stop, Transaction, annotation_names, jobs, malformed, users};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::ReaderKey;
use crate::keyspace::deletion::DeletionKey;
use crate::keyspace::job::JobKey;
use crate::keyspace::object::ObjectKey;
use crate::keyspace::user::AccountKey;
use crate::keyspace::version::VersionKey;
use crate::query::expired_records::{
    has_job_expired, has_outdated_contact, imported_bucket, omitted_bucket,
};

/// Deletes a row or its outdated part, after checking again that it has expired. Its name may have been used again since the query.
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
    } else if let Ok(key) = ReaderKey::decode(row)
        && let Some(bucket) = txn.get(&key)?.and_then(|row| omitted_bucket(&key, &row))
        && txn.get(&bucket)?.is_none()
    {
        txn.delete(&key);
    } else if let Ok(key) = AccountKey::decode(row)
        && let Some(account) = txn.get(&key)?.filter(has_outdated_contact)
    {
        users::erase_contact(txn, context, &key, account)?;
    } else if let Ok(key) = ObjectKey::decode(row) {
        annotation_names::erase_at(txn, &key)?;
    } else if let Ok(key) = VersionKey::decode(row) {
        annotation_names::erase_at(txn, &key)?;
    } else {
        return malformed("the row has not expired");
    }
    Ok(())
}

//! Answers with the usage and the quota of a bucket or an account, and finds buckets that are not
//! counted yet.

use std::ops::Bound;

use cairn_model::format_version::LEVEL_OF_ORGANISATIONS;
use cairn_model::limits;
use cairn_wire::metadata::{GetUsage, ListUsage, NamedUsage, OpenUploads, UsageAnswer, UsagePage};

use super::{QueryError, Rows, page_size};
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::usage::{AccountUsageKey, BucketUsageKey, UsageRow};
use crate::keyspace::user::AccountKey;

/// The usage and the quota of a bucket or an account.
pub(crate) fn get(rows: &Rows<'_>, query: GetUsage) -> Result<UsageAnswer, QueryError> {
    let row = match (query.bucket, query.account) {
        (0, account) if account.is_empty() => {
            return Err(QueryError::Malformed("usage of no bucket and no account"));
        }
        (0, account) => match rows.get(&AccountKey(account))? {
            Some(account) => of_account(rows, account.domain)?,
            None => return Ok(UsageAnswer::default()),
        },
        (bucket, _) => match rows.get(&BucketKey(bucket))? {
            Some(_) => of_bucket(rows, bucket)?,
            None => return Ok(UsageAnswer::default()),
        },
    };
    Ok(answer(row, has_counted_uploads(rows)?))
}

fn of_account(rows: &Rows<'_>, domain: u64) -> Result<UsageRow, ApplyError> {
    Ok(rows.get(&AccountUsageKey(domain))?.unwrap_or_default())
}

fn of_bucket(rows: &Rows<'_>, bucket: u64) -> Result<UsageRow, ApplyError> {
    let row = rows.get(&BucketUsageKey(bucket))?;
    // A bucket from before the counters has no row until its counting begins.
    Ok(row.unwrap_or_else(|| UsageRow {
        counting: true,
        ..UsageRow::default()
    }))
}

/// Whether the counters include all open uploads.
fn has_counted_uploads(rows: &Rows<'_>) -> Result<bool, ApplyError> {
    let cluster = rows.get(&ClusterKey)?.unwrap_or_default();
    Ok(cluster.has_level(LEVEL_OF_ORGANISATIONS) && cluster.uncounted_uploads_from.is_empty())
}

fn answer(row: UsageRow, has_counted_uploads: bool) -> UsageAnswer {
    UsageAnswer {
        usage: Some(row.usage.unwrap_or_default()),
        quota: row.quota,
        counting: row.counting,
        leased_bytes: row.leased_bytes,
        open_uploads: has_counted_uploads.then_some(OpenUploads {
            count: row.open_uploads,
            bytes: row.open_upload_bytes,
        }),
    }
}

/// One page of all buckets or accounts.
pub(crate) fn list(rows: &Rows<'_>, query: &ListUsage) -> Result<UsagePage, QueryError> {
    let after = query.after.clone();
    let mut page = Page {
        limit: page_size(query.limit, limits::LIST_KEYS_MAX),
        has_counted_uploads: has_counted_uploads(rows)?,
        answer: UsagePage::default(),
    };
    if query.accounts {
        let (after, prefix) = (AccountKey(after).encode(), [AccountKey::PREFIX]);
        for account in rows.scan_from::<AccountKey>(Bound::Excluded(&after), &prefix) {
            let (AccountKey(id), row) = account?;
            if page.is_full() {
                break;
            }
            page.add(id.clone(), id, of_account(rows, row.domain)?);
        }
    } else {
        let (after, prefix) = (BucketNameKey(after).encode(), [BucketNameKey::PREFIX]);
        for bucket in rows.scan_from::<BucketNameKey>(Bound::Excluded(&after), &prefix) {
            let (BucketNameKey(name), row) = bucket?;
            if page.is_full() {
                break;
            }
            let bucket = rows.get(&BucketKey(row.id))?.unwrap_or_default();
            page.add(name, bucket.owner, of_bucket(rows, row.id)?);
        }
    }
    Ok(page.answer)
}

/// A page that is being filled.
struct Page {
    limit: usize,
    has_counted_uploads: bool,
    answer: UsagePage,
}

impl Page {
    /// Whether the page has no room for another row, which then belongs to the next page.
    fn is_full(&mut self) -> bool {
        self.answer.truncated = self.answer.usages.len() >= self.limit;
        self.answer.truncated
    }

    fn add(&mut self, name: String, account: String, row: UsageRow) {
        let usage = Some(answer(row, self.has_counted_uploads));
        self.answer.usages.push(NamedUsage {
            name,
            account,
            usage,
        });
    }
}

/// The result of a search for a bucket whose objects are not counted yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncounted {
    /// This one is not.
    Bucket(u64),
    /// All buckets up to this id are counted, and there may be more buckets.
    NoneUpTo(u64),
    /// All buckets are counted.
    Nothing,
}

/// Looks for a bucket whose objects are not counted yet, among the next `most` after the id `after`.
pub(crate) fn next_uncounted(
    rows: &Rows<'_>,
    after: u64,
    most: usize,
) -> Result<Uncounted, ApplyError> {
    let (from, prefix) = (BucketKey(after).encode(), [BucketKey::PREFIX]);
    let mut result = Uncounted::Nothing;
    let found = rows.scan_from::<BucketKey>(Bound::Excluded(&from), &prefix);
    for bucket in found.take(most) {
        let (BucketKey(id), _) = bucket?;
        let usage = rows.get(&BucketUsageKey(id))?;
        if usage.is_none_or(|usage| usage.counting) {
            return Ok(Uncounted::Bucket(id));
        }
        result = Uncounted::NoneUpTo(id);
    }
    Ok(result)
}

//! What buckets and accounts contain, and their quotas.
//!
//! The counters change in the entry that changes the objects, so they are always exact. A bucket that
//! is older than the counters is counted key by key, in the order of its keys. Until a key is counted,
//! its changes are ignored, because the counting will see their result.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits;
use cairn_model::quota::{Amount, QuotaExcess, QuotaHolder};
use cairn_store::prefix_end;
use cairn_wire::metadata::{
    Bucket, ChangeEvent, ChangeRecord, CountUsage, PutQuota, Quota, Refusal, Reply, Usage,
};
use cairn_wire::rules::quota_use;

use super::{
    Context, Stop, Transaction, buckets, changes, malformed, open_uploads, refuse, versions,
};
use crate::keyspace::chunk::ChunkRow;
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::usage::{AccountUsageKey, BucketUsageKey, UsageRow};
use crate::keyspace::user::AccountKey;

/// The difference that an entry makes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Delta {
    /// Keys without a delete marker as their newest version.
    pub(crate) objects: i64,
    versions: i64,
    delete_markers: i64,
    bytes: i64,
    /// Whether the change is made although it exceeds a quota.
    is_unlimited: bool,
}

impl Delta {
    /// The difference that a row of another site makes. Refusing it for a quota would leave the sites different.
    pub(crate) fn unlimited() -> Self {
        Self {
            is_unlimited: true,
            ..Self::default()
        }
    }

    /// Counts a new version or delete marker.
    pub(crate) fn add(&mut self, row: &ObjectRow) {
        self.count(row, 1);
    }

    /// Counts a version or delete marker that is deleted.
    pub(crate) fn remove(&mut self, row: &ObjectRow) {
        self.count(row, -1);
    }

    fn count(&mut self, row: &ObjectRow, times: i64) {
        if row.delete_marker {
            self.delete_markers += times;
            return;
        }
        self.versions += times;
        // An object and its annotations are shorter than 2^63 bytes.
        self.bytes += times * i64::try_from(row.total_length()).unwrap_or(i64::MAX);
    }

    /// The counters after the difference. They stop at 0, and the metadata audit reports it if they
    /// are wrong.
    fn applied_to(self, usage: Usage) -> Usage {
        Usage {
            objects: usage.objects.saturating_add_signed(self.objects),
            versions: usage.versions.saturating_add_signed(self.versions),
            delete_markers: usage
                .delete_markers
                .saturating_add_signed(self.delete_markers),
            bytes: usage.bytes.saturating_add_signed(self.bytes),
        }
    }

    /// The part of the difference that adds to the counters.
    fn growth(self) -> Amount {
        Amount {
            bytes: self.bytes.max(0).unsigned_abs(),
            versions: self.versions.max(0).unsigned_abs(),
        }
    }
}

/// Adds the difference that a change of one key makes to the counters of the bucket and its account.
///
/// The command is refused if it exceeds a quota.
pub(crate) fn record(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    delta: Delta,
) -> Result<(), Stop> {
    if !versions::exist(context) || delta == Delta::default() {
        return Ok(());
    }
    let bucket_key = BucketUsageKey(bucket.id);
    let Some(row) = txn.get(&bucket_key)?.filter(|row| row.includes(key)) else {
        return Ok(()); // not counted yet
    };
    let delta = Delta {
        is_unlimited: delta.is_unlimited || context.defers_quotas,
        ..delta
    };
    let row = add(context, bucket, row, delta, QuotaHolder::Bucket)?;
    txn.put(&bucket_key, &row);
    let account_key = AccountUsageKey(bucket.domain);
    let row = txn.get(&account_key)?.unwrap_or_default();
    let row = add(context, bucket, row, delta, QuotaHolder::Account)?;
    txn.put(&account_key, &row);
    Ok(())
}

pub(super) fn exceeded(context: &Context, excess: QuotaExcess<'_>) -> Stop {
    // Older gateways show the whole detail to any caller.
    let detail = if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        excess.detail()
    } else {
        excess.holder.name().to_owned()
    };
    Stop::Refused(Refusal::QuotaExceeded, detail)
}

fn add(
    context: &Context,
    bucket: &Bucket,
    row: UsageRow,
    delta: Delta,
    holder: QuotaHolder,
) -> Result<UsageRow, Stop> {
    let quota = quota_use(row.quota, row.usage, row.leased_bytes);
    if !delta.is_unlimited && quota.is_exceeded_by(delta.growth()) {
        let excess = quota.excess(holder, bucket.domain, delta.growth());
        return Err(exceeded(context, excess));
    }
    let usage = Some(delta.applied_to(row.usage.unwrap_or_default()));
    Ok(UsageRow { usage, ..row })
}

/// The counters before a command that checks the quotas only for the sum of its changes.
pub(super) struct UsageBefore {
    bucket: UsageRow,
    account: UsageRow,
}

impl UsageBefore {
    pub(super) fn read(txn: &Transaction<'_>, bucket: &Bucket) -> Result<Self, Stop> {
        Ok(Self {
            bucket: txn.get(&BucketUsageKey(bucket.id))?.unwrap_or_default(),
            account: of_account(txn, bucket.domain)?,
        })
    }

    /// Refuses the command if what it has added since exceeds a quota.
    pub(super) fn check_quotas(
        self,
        txn: &Transaction<'_>,
        context: &Context,
        bucket: &Bucket,
    ) -> Result<(), Stop> {
        let before = self.bucket.usage.unwrap_or_default();
        let after = txn.get(&BucketUsageKey(bucket.id))?;
        let after = after.and_then(|row| row.usage).unwrap_or_default();
        let added = |after: u64, before: u64| after.checked_signed_diff(before).unwrap_or(i64::MAX);
        let delta = Delta {
            bytes: added(after.bytes, before.bytes),
            versions: added(after.versions, before.versions),
            ..Delta::default()
        };
        add(context, bucket, self.bucket, delta, QuotaHolder::Bucket)?;
        add(context, bucket, self.account, delta, QuotaHolder::Account)?;
        Ok(())
    }
}

/// The counters of the account with a domain.
pub(super) fn of_account(txn: &Transaction<'_>, domain: u64) -> Result<UsageRow, Stop> {
    Ok(txn.get(&AccountUsageKey(domain))?.unwrap_or_default())
}

/// Keeps the leased bytes of an account in step with the row of one of its chunks.
pub(super) fn follow_chunk(
    txn: &mut Transaction<'_>,
    domain: u64,
    before: Option<&ChunkRow>,
    after: Option<&ChunkRow>,
) -> Result<(), Stop> {
    let removed = before.map_or(0, ChunkRow::leased_bytes);
    let added = after.map_or(0, ChunkRow::leased_bytes);
    if added != removed {
        let mut row = of_account(txn, domain)?;
        row.leased_bytes = (row.leased_bytes + added).saturating_sub(removed);
        txn.put(&AccountUsageKey(domain), &row);
    }
    Ok(())
}

/// Refuses a command that has raised the leased bytes of an account from `before` to more than its quota allows.
pub(super) fn check_leased(
    txn: &Transaction<'_>,
    context: &Context,
    domain: u64,
    before: u64,
    allowance: u64,
) -> Result<(), Stop> {
    let row = of_account(txn, domain)?;
    let growth = Amount::of_bytes(row.leased_bytes.saturating_sub(before));
    let quota = quota_use(row.quota, row.usage, before);
    if quota.with_allowance(allowance).is_exceeded_by(growth) {
        let excess = quota.excess(QuotaHolder::Account, domain, growth);
        return Err(exceeded(context, excess));
    }
    Ok(())
}

/// Begins the counters of a new bucket.
pub(super) fn begin(txn: &mut Transaction<'_>, bucket: u64) {
    txn.put(&BucketUsageKey(bucket), &UsageRow::default());
}

/// The counters of a bucket. The command is refused if they do not include all its objects yet.
pub(crate) fn require_counted(txn: &Transaction<'_>, bucket: u64) -> Result<UsageRow, Stop> {
    match txn.get(&BucketUsageKey(bucket))? {
        Some(row) if !row.counting => Ok(row),
        _ => {
            let why = "the objects of the bucket are not counted yet";
            Err(Stop::Refused(Refusal::TooSoon, why.to_owned()))
        }
    }
}

/// Replaces the quota of a bucket or an account.
pub(super) fn put_quota(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PutQuota,
) -> Result<Reply, Stop> {
    let quota = command.quota.filter(|quota| *quota != Quota::default());
    let mut record = ChangeRecord {
        event: ChangeEvent::QuotaChanged.into(),
        quota: Some(quota.unwrap_or_default()),
        ..ChangeRecord::default()
    };
    match (command.bucket, command.account.as_str()) {
        (0, "") => return malformed("the quota belongs to no bucket and no account"),
        (0, account) => {
            let Some(account) = txn.get(&AccountKey(account.to_owned()))? else {
                return refuse(Refusal::NoSuchUser);
            };
            let key = AccountUsageKey(account.domain);
            let row = txn.get(&key)?.unwrap_or_default();
            txn.put(&key, &UsageRow { quota, ..row });
            record.account.clone_from(&command.account);
        }
        (bucket, "") => {
            let bucket = buckets::require(txn, bucket)?;
            let row = require_counted(txn, bucket.id)?;
            txn.put(&BucketUsageKey(bucket.id), &UsageRow { quota, ..row });
            (record.bucket, record.bucket_name) = (bucket.id, bucket.name);
        }
        _ => return malformed("the quota belongs to a bucket and an account"),
    }
    changes::log_administration(txn, context, None, record, command.origin.as_ref())?;
    Ok(Reply::default())
}

/// Counts the next objects of a bucket that is older than the counters.
///
/// Versioning is not enabled before this is finished, so each key has one version.
pub(super) fn count(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &CountUsage,
) -> Result<Reply, Stop> {
    if command.bucket == 0 && !context.cluster()?.uncounted_uploads_from.is_empty() {
        return open_uploads::count(txn, context);
    }
    let bucket = buckets::require(txn, command.bucket)?;
    let bucket_key = BucketUsageKey(bucket.id);
    let row = txn.get(&bucket_key)?.unwrap_or_else(|| UsageRow {
        counting: true,
        ..UsageRow::default()
    });
    if !row.counting {
        return Ok(Reply::default());
    }
    let all = ObjectKey::keys_with(bucket.id, b"");
    let end = prefix_end(&all);
    let from = if row.counted.is_empty() {
        Bound::Included(all)
    } else {
        Bound::Excluded(ObjectKey::versions_of(bucket.id, &row.counted))
    };
    let most = limits::COUNT_OBJECTS_PER_ENTRY;
    let mut objects = txn.scan_range::<ObjectKey>((from, end), most + 1)?;
    let more = objects.len() > most;
    objects.truncate(most);
    let mut delta = Delta::default();
    for (_, object) in &objects {
        delta.add(object);
        delta.objects += 1;
    }
    let usage = Some(delta.applied_to(row.usage.unwrap_or_default()));
    let counted = match objects.pop() {
        Some((last, _)) if more => last.key.into(),
        _ => Bytes::new(),
    };
    let row = UsageRow {
        usage,
        counting: more,
        counted,
        ..row
    };
    txn.put(&bucket_key, &row);
    let account_key = AccountUsageKey(bucket.domain);
    let row = txn.get(&account_key)?.unwrap_or_default();
    let usage = Some(delta.applied_to(row.usage.unwrap_or_default()));
    txn.put(&account_key, &UsageRow { usage, ..row });
    Ok(Reply {
        number: u64::from(more),
        ..Reply::default()
    })
}

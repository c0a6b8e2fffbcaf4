//! Replication rules that all sites carry out. They are a setting of their own kind, which sites merge. Each site derives its
//! destinations from it, unless the bucket has rules that stay at this site.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_FAILOVER;
use cairn_model::limits;
use cairn_sites::settings::{LOCAL_REPLICATION, SHARED_REPLICATION, replication_rules, stricter};
use cairn_wire::metadata::{Bucket, BucketSetting, Destination, Origin, Refusal, Reply};

use crate::apply::{Context, Stop, Transaction, refuse, settings};
use crate::keyspace::bucket::BucketSettingRow;
use crate::sites::hooks::{self, Intent};

fn stored(txn: &Transaction<'_>, bucket: u64, kind: u32) -> Result<Option<BucketSettingRow>, Stop> {
    let row = txn.get(&settings::key(bucket, kind)?)?;
    Ok(row.filter(|row| !row.document.is_empty()))
}

/// Whether a bucket has shared rules, or gets them with a setting of this kind.
pub(super) fn are_involved(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: u64,
    kind: u32,
) -> Result<bool, Stop> {
    Ok(context.cluster()?.has_level(LEVEL_OF_FAILOVER)
        && (kind == SHARED_REPLICATION || stored(txn, bucket, SHARED_REPLICATION)?.is_some()))
}

/// Replaces or deletes the rules that apply at this site.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    setting: BucketSetting,
    origin: Option<Origin>,
) -> Result<Reply, Stop> {
    if setting.kind == SHARED_REPLICATION {
        if setting.document.len() > limits::SHARED_RULES_LEN_MAX {
            return refuse(Refusal::TooLarge);
        }
        hooks::admit(txn, context, Intent::PutSharedReplicationRules)?;
    }
    let replaced = match stored(txn, bucket.id, LOCAL_REPLICATION)? {
        Some(_) => LOCAL_REPLICATION,
        None => SHARED_REPLICATION,
    };
    let mut reply = Reply::default();
    if replaced != setting.kind || setting.document.is_empty() {
        let deletion = BucketSetting {
            kind: replaced,
            document: Bytes::new(),
        };
        reply = super::store_setting(txn, context, bucket.id, deletion, origin.clone())?;
    }
    if !setting.document.is_empty() {
        reply = super::store_setting(txn, context, bucket.id, setting, origin)?;
    }
    let rows_before = super::all(txn, bucket.id)?.len();
    match stored(txn, bucket.id, LOCAL_REPLICATION)? {
        Some(local) => derive(txn, bucket, &local.document, &Bytes::new(), &reply.version)?,
        None => follow(txn, bucket, &reply.version)?,
    }
    if super::all(txn, bucket.id)?.len() > rows_before.max(limits::DESTINATION_ROWS_MAX) {
        return refuse(Refusal::TooMany);
    }
    Ok(reply)
}

/// Disables the shared rules of a bucket, whose row the caller writes.
pub(crate) fn disable(
    txn: &mut Transaction<'_>,
    bucket: &mut Bucket,
    position: &Bytes,
) -> Result<(), Stop> {
    let Some(rules) = stored(txn, bucket.id, SHARED_REPLICATION)? else {
        return Ok(());
    };
    let row = BucketSettingRow {
        document: stricter(SHARED_REPLICATION, &[], &rules.document).into(),
        stamp: position.clone(),
        imports: Vec::new(),
    };
    txn.put(&settings::key(bucket.id, SHARED_REPLICATION)?, &row);
    bucket.settings = position.clone();
    follow(txn, bucket, position)
}

/// Gives a bucket the destinations of its shared rules, which may have changed at `position`.
pub(crate) fn follow(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    position: &Bytes,
) -> Result<(), Stop> {
    if stored(txn, bucket.id, LOCAL_REPLICATION)?.is_some() {
        return Ok(());
    }
    let shared = stored(txn, bucket.id, SHARED_REPLICATION)?.unwrap_or_default();
    derive(txn, bucket, &shared.document, &shared.stamp, position)
}

/// Adds and removes destinations. One that stays keeps its replicas and its position. `shared_since` is empty for local rules.
fn derive(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    document: &[u8],
    shared_since: &Bytes,
    position: &Bytes,
) -> Result<(), Stop> {
    let mut rules = replication_rules(document);
    for (key, mut row) in super::named(txn, bucket.id)? {
        if !rules.iter().any(|rule| rule.arn == row.arn) {
            super::remove(txn, key, row)?;
            continue;
        }
        row.rules.retain(|counts| {
            counts.failures != 0 || rules.iter().any(|rule| rule.id == counts.rule)
        });
        if shared_since.is_empty() || row.shared_since.is_empty() {
            row.shared_since = shared_since.min(&row.id).clone();
        }
        rules.retain(|rule| rule.arn != row.arn);
        txn.put(&key, &row);
    }
    while let Some(added) = rules.pop() {
        rules.retain(|rule| rule.arn != added.arn);
        let destination = Destination {
            arn: added.arn,
            target: added.target,
            shared_since: shared_since.clone(),
            ..Destination::default()
        };
        super::add(txn, bucket, destination, position)?;
    }
    Ok(())
}

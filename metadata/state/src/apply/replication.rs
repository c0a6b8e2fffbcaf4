//! The destinations of buckets, and what they have of each version.
//!
//! One entry stores the replicas that have arrived and the position behind them, so the position never moves without
//! the data. Another one stores the rules and their destinations, so no version is written between the two.

pub(crate) mod shared;

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::{
    AskReplication, Bucket, BucketSetting, ChangeEvent, ChangeRecord, DeleteBucketSetting,
    Destination, ForgetDestination, Origin, PutBucketSetting, PutReplication, Reading, Refusal,
    Replica, ReplicaChange, Reply, RuleCounts, StepReplication, Versioning,
};
use prost::Message as _;

use super::{
    Context, Stop, Transaction, buckets, changes, malformed, refuse, reply_with, settings, stamps,
    targets,
};
use crate::keyspace::replication::{DestinationKey, FailedKey, ReplicaKey};
use crate::keyspace::usage::BucketUsageKey;
use crate::keyspace::{KeyKind as _, Present};

/// The destinations of a bucket, including removed ones.
fn all(txn: &Transaction<'_>, bucket: u64) -> Result<Vec<(DestinationKey, Destination)>, Stop> {
    let prefix = DestinationKey::keys_of(bucket);
    // A merge cannot be refused, so it can exceed the limit until the removed rows are deleted.
    Ok(txn.scan(&prefix, usize::MAX)?)
}

/// The destinations that the rules of a bucket name.
fn named(txn: &Transaction<'_>, bucket: u64) -> Result<Vec<(DestinationKey, Destination)>, Stop> {
    let mut all = all(txn, bucket)?;
    all.retain(|(_, row)| !row.removed);
    Ok(all)
}

/// Whether a bucket has replication rules.
pub(super) fn has_rules(txn: &Transaction<'_>, bucket: u64) -> Result<bool, Stop> {
    Ok(!named(txn, bucket)?.is_empty())
}

/// Removes the destinations of a bucket that is being deleted.
pub(super) fn remove_all(txn: &mut Transaction<'_>, bucket: u64) -> Result<(), Stop> {
    let mut named = named(txn, bucket)?.into_iter();
    named.try_for_each(|(key, row)| remove(txn, key, row))
}

fn remove(txn: &mut Transaction<'_>, key: DestinationKey, row: Destination) -> Result<(), Stop> {
    targets::count(txn, &row, -1)?;
    let removed = Destination {
        removed: true,
        session: 0,
        reading: None,
        rules: Vec::new(),
        ..row
    };
    txn.put(&key, &removed);
    Ok(())
}

/// Replaces the rules of a bucket, and adds and removes destinations.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutReplication,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let (setting, mut added) = (command.setting.unwrap_or_default(), command.destinations);
    if setting.document.is_empty() != added.is_empty() || added.len() > limits::DESTINATIONS_MAX {
        return malformed("number of destinations");
    }
    if !added.is_empty() && bucket.versioning() != Versioning::Enabled {
        return refuse(Refusal::BucketState);
    }
    if shared::are_involved(txn, context, bucket.id, setting.kind)? {
        return shared::put(txn, context, &bucket, setting, command.origin);
    }
    let rows = all(txn, bucket.id)?.len();
    for (key, mut row) in named(txn, bucket.id)? {
        if added.iter().any(|one| one.arn == row.arn) {
            added.retain(|one| one.arn != row.arn);
            let is_kept = |one: &RuleCounts| one.failures != 0 || command.rules.contains(&one.rule);
            row.rules.retain(is_kept);
            txn.put(&key, &row);
        } else {
            remove(txn, key, row)?;
        }
    }
    if rows + added.len() > limits::DESTINATION_ROWS_MAX {
        return refuse(Refusal::TooMany);
    }
    let reply = store_setting(txn, context, bucket.id, setting, command.origin)?;
    for destination in added {
        add(txn, &bucket, destination, &reply.version)?;
    }
    Ok(reply)
}

/// Stores rules, or deletes them if the setting has no document.
fn store_setting(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: u64,
    setting: BucketSetting,
    origin: Option<Origin>,
) -> Result<Reply, Stop> {
    if setting.document.is_empty() {
        let deletion = DeleteBucketSetting {
            bucket,
            kind: setting.kind,
            origin,
        };
        return settings::delete(txn, context, &deletion);
    }
    let change = PutBucketSetting {
        bucket,
        setting: Some(setting),
        origin,
        settings: None,
    };
    settings::put(txn, context, change)
}

/// Adds a destination that begins after the change at `position`.
fn add(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    destination: Destination,
    position: &Bytes,
) -> Result<(), Stop> {
    if !(1..=limits::TARGET_ARN_LEN_MAX).contains(&destination.arn.len()) {
        return malformed("the ARN of a destination has a wrong length");
    }
    targets::count(txn, &destination, 1)?;
    let totals = txn.get(&BucketUsageKey(bucket.id))?.unwrap_or_default();
    let id = txn.next_version();
    let row = Destination {
        id: stamps::stored(Some(id)),
        revision: stamps::stored(Some(id)),
        bucket: bucket.id,
        bucket_name: bucket.name.clone(),
        arn: destination.arn,
        target: destination.target,
        shared_since: destination.shared_since,
        reading: Some(Reading {
            position: position.clone(),
            attempted: position.clone(),
            changes: totals.changes,
            written: totals.written,
            ..Reading::default()
        }),
        ..Destination::default()
    };
    let bucket = bucket.id;
    txn.put(&DestinationKey { bucket, id }, &row);
    Ok(())
}

fn version(bytes: &[u8]) -> Result<RowVersion, Stop> {
    RowVersion::from_bytes(bytes).map_or_else(|| malformed("a version is 12 bytes"), Ok)
}

/// Stores replicas and events together with the position, unless another gateway has done a step since.
pub(super) fn step(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: StepReplication,
) -> Result<Reply, Stop> {
    let key = DestinationKey {
        bucket: command.bucket,
        id: version(&command.destination)?,
    };
    let Some(mut row) = txn.get(&key)?.filter(|row| !row.removed) else {
        return refuse(Refusal::NoSuchKey);
    };
    if row.revision != command.revision {
        return refuse(Refusal::RowChanged);
    }
    let reading = command.reading.unwrap_or_default();
    version(&reading.position)?;
    version(&reading.attempted)?;
    let changes = command.replicas.len().max(command.events.len());
    if changes > limits::REPLICAS_PER_ENTRY
        || reading.progress.len() > limits::REPLICATION_PROGRESS_LEN_MAX
    {
        return refuse(Refusal::TooLarge);
    }
    for change in command.replicas {
        put_replica(txn, key.id, &mut row.rules, change)?;
    }
    for event in command.events {
        log_event(txn, context, &row, event)?;
    }
    row.revision = stamps::stored(Some(txn.next_version()));
    row.reading = Some(reading);
    row.session = if command.held { context.session } else { 0 };
    txn.put(&key, &row);
    Ok(Reply {
        version: row.revision,
        ..Reply::default()
    })
}

/// Changes the counts of a rule.
fn count(rules: &mut Vec<RuleCounts>, rule: &str, change: impl FnOnce(&mut RuleCounts)) {
    let place = rules.binary_search_by(|counts| counts.rule.as_str().cmp(rule));
    let place = place.unwrap_or_else(|place| {
        let counts = RuleCounts {
            rule: rule.to_owned(),
            ..RuleCounts::default()
        };
        rules.insert(place, counts);
        place
    });
    if let Some(counts) = rules.get_mut(place) {
        change(counts);
    }
}

fn put_replica(
    txn: &mut Transaction<'_>,
    destination: RowVersion,
    rules: &mut Vec<RuleCounts>,
    change: ReplicaChange,
) -> Result<(), Stop> {
    if change.encoded_len() > limits::REPLICA_LEN_MAX {
        return refuse(Refusal::TooLarge);
    }
    let replica = change.replica.unwrap_or_default();
    let key = ReplicaKey {
        destination,
        key: replica.key.to_vec(),
        version: version(&replica.version)?,
    };
    let has_failures = rules.iter().any(|counts| counts.failures != 0);
    if has_failures && let Some(failure) = txn.get(&key)?.and_then(|known| known.failure) {
        count(rules, &failure.rule, |counts| {
            counts.failures = counts.failures.saturating_sub(1);
        });
        txn.delete(&FailedKey(key.clone()));
    }
    if change.removed {
        txn.delete(&key);
        return Ok(());
    }
    if let Some(failure) = &replica.failure {
        count(rules, &failure.rule, |counts| counts.failures += 1);
        txn.put(&FailedKey(key.clone()), &Present {});
    }
    if !change.rule.is_empty() {
        count(rules, &change.rule, |counts| {
            counts.versions += 1;
            counts.bytes = counts.bytes.saturating_add(change.length);
        });
    }
    let row = Replica {
        key: Bytes::new(),
        version: Bytes::new(),
        ..replica
    };
    txn.put(&key, &row);
    Ok(())
}

fn log_event(
    txn: &mut Transaction<'_>,
    context: &Context,
    destination: &Destination,
    event: ChangeRecord,
) -> Result<(), Stop> {
    let is_known = matches!(
        event.event(),
        ChangeEvent::ReplicationFailed
            | ChangeEvent::ReplicationMissedThreshold
            | ChangeEvent::ReplicatedAfterThreshold
    );
    let has_lengths = event.key.len() <= limits::KEY_LEN_MAX
        && event.name.len() <= 4 * limits::REPLICATION_ID_LEN_MAX
        && event.encoded_len() <= limits::REPLICA_LEN_MAX;
    if !is_known || !has_lengths {
        return malformed("event of replication");
    }
    let record = ChangeRecord {
        event: event.event,
        bucket: destination.bucket,
        bucket_name: destination.bucket_name.clone(),
        key: event.key,
        version: event.version,
        versioned: event.versioned,
        length: event.length,
        etag: event.etag,
        name: event.name,
        ..ChangeRecord::default()
    };
    changes::log(txn, context, record, None)
}

/// Notes that somebody has asked to repeat the failures, or to copy the existing objects.
pub(super) fn ask(txn: &mut Transaction<'_>, command: &AskReplication) -> Result<Reply, Stop> {
    let mut reply = Reply::default();
    for (key, mut row) in named(txn, command.bucket)? {
        row.retries += u64::from(command.retry);
        row.copies += u64::from(command.copy);
        txn.put(&key, &row);
        reply.number += 1;
    }
    Ok(reply)
}

/// Deletes the next rows of a removed destination.
pub(super) fn forget(
    txn: &mut Transaction<'_>,
    command: &ForgetDestination,
) -> Result<Reply, Stop> {
    let key = DestinationKey {
        bucket: command.bucket,
        id: version(&command.destination)?,
    };
    let Some(mut row) = txn.get(&key)? else {
        return Ok(Reply::default());
    };
    if !row.removed {
        return refuse(Refusal::InUse);
    }
    let all = ReplicaKey::keys_of(key.id);
    // The store keeps deleted rows for a while, so the search begins after them.
    let from = if row.forgotten.is_empty() {
        Bound::Included(all.clone())
    } else {
        Bound::Excluded(row.forgotten.to_vec())
    };
    let most = limits::REPLICAS_PER_ENTRY;
    let replicas = txn.scan_range::<ReplicaKey>((from, prefix_end(&all)), most)?;
    let more = replicas.len() == most;
    for (replica, stored) in replicas {
        txn.delete(&replica);
        row.forgotten = replica.encode().into();
        if stored.failure.is_some() {
            txn.delete(&FailedKey(replica));
        }
    }
    if more {
        txn.put(&key, &row);
    } else {
        txn.delete(&key);
    }
    Ok(reply_with(u64::from(more)))
}

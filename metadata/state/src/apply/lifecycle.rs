//! Carries out what the lifecycle rules of a bucket ask for.
//!
//! A gateway has judged the versions some time before. An item therefore names the version, its state and the
//! tags that its rule asks for, and nothing happens if one of them has changed. Locks protect versions here
//! as from every other deletion.

use std::ops::Bound;

use cairn_model::limits;
use cairn_store::prefix_end;
use cairn_wire::metadata::{
    ApplyLifecycle, Bucket, ChangeEvent, DeleteItem, DeleteOutcome, LifecycleItem, Origin, Refusal,
    Reply, VersionState,
};

use super::deletions::{self, Cause};
use super::stamps::Part;
use super::versions::{self, Change, Deletion, Found};
use super::{Context, Stop, Transaction, buckets, clock, malformed, recodings, refuse};
use crate::keyspace::version::VersionKey;

/// Deletes versions, or gives them another storage class.
pub(super) fn apply(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &ApplyLifecycle,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    if bucket.settings != command.settings {
        return refuse(Refusal::RowChanged);
    }
    clock::require_expiry(txn, context)?;
    if command.items.len() > limits::DELETE_KEYS_PER_ENTRY {
        return malformed("too many keys for one entry");
    }
    let origin = command.origin.as_ref();
    let mut reply = Reply::default();
    for item in &command.items {
        let outcome = match judged(txn, &bucket, item)? {
            Some(found) => carry_out(txn, context, &bucket, item, found, origin)?,
            None => DeleteOutcome::default(),
        };
        reply.deleted.push(outcome);
    }
    Ok(reply)
}

/// The version of an item, if it is still as the gateway has seen it.
fn judged(
    txn: &Transaction<'_>,
    bucket: &Bucket,
    item: &LifecycleItem,
) -> Result<Option<Found>, Stop> {
    let Some(found) = versions::find(txn, bucket.id, &item.key, &item.version)? else {
        return Ok(None);
    };
    let is_in_state = match VersionState::try_from(item.state) {
        Ok(VersionState::Current) => found.is_newest(),
        Ok(VersionState::Noncurrent) => {
            !found.is_newest() && !is_current_marker(txn, bucket.id, &item.key, &found)?
        }
        Ok(VersionState::LoneMarker) => {
            let all = VersionKey::versions_of(bucket.id, &item.key);
            found.row.delete_marker
                && is_current_marker(txn, bucket.id, &item.key, &found)?
                && txn.scan::<VersionKey>(&all, 2)?.len() == 1
        }
        Err(_) => return malformed("state of a version"),
    };
    let attributes = found.row.attributes.as_ref();
    let tags = attributes.map_or(&[][..], |attributes| &attributes.tags);
    let has_tags = item.tags.iter().all(|tag| tags.contains(tag));
    Ok((is_in_state && has_tags).then_some(found))
}

/// Whether a version is a delete marker that hides the object.
fn is_current_marker(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
    found: &Found,
) -> Result<bool, Stop> {
    if !found.row.delete_marker || super::objects::current(txn, bucket, key)?.is_some() {
        return Ok(false);
    }
    let all = VersionKey::versions_of(bucket, key);
    let range = (Bound::Included(all.clone()), prefix_end(&all));
    let first = txn.scan_range::<VersionKey>(range, 1)?.pop();
    Ok(first.is_some_and(|(_, first)| first.version == found.row.version))
}

fn carry_out(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    item: &LifecycleItem,
    found: Found,
    origin: Option<&Origin>,
) -> Result<DeleteOutcome, Stop> {
    let cause = Cause {
        origin,
        bypass_governance: false,
        deleted: ChangeEvent::LifecycleDeleted,
        marked: ChangeEvent::LifecycleMarked,
        original_ms: 0,
        recovered: false,
    };
    if !item.storage_class.is_empty() {
        return change_class(txn, context, bucket, item, found, origin);
    }
    if item.state() == VersionState::Current {
        let item = DeleteItem {
            key: item.key.clone(),
            conditions: None,
        };
        return deletions::delete_one(txn, context, bucket, &item, &cause);
    }
    let (key, mut deletion) = (&item.key, Deletion::default());
    let outcome =
        deletions::remove_version(txn, context, bucket, key, found, &cause, &mut deletion)?;
    deletion.complete(txn, context, bucket, key)?;
    Ok(outcome)
}

/// Gives a version another storage class. The version stays the same.
fn change_class(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    item: &LifecycleItem,
    mut found: Found,
    origin: Option<&Origin>,
) -> Result<DeleteOutcome, Stop> {
    if found.row.delete_marker {
        return Ok(DeleteOutcome::default());
    }
    let attributes = found.row.attributes.get_or_insert_default();
    let before = std::mem::replace(&mut attributes.storage_class, item.storage_class.clone());
    let content = found.row.content.as_ref();
    if recodings::differ(context, content, &before, &item.storage_class)? {
        recodings::note(txn, bucket.id, &item.key, &item.version);
    }
    let change = Change {
        event: ChangeEvent::LifecycleMoved,
        parts: &[Part::StorageClass],
        origin,
        storage_class: &item.storage_class,
    };
    found.change(txn, context, bucket, &item.key, change)?;
    Ok(DeleteOutcome {
        refusal: Refusal::None.into(),
        existed: true,
        version: found.row.version.clone(),
        versioned: found.row.versioned,
        ..DeleteOutcome::default()
    })
}

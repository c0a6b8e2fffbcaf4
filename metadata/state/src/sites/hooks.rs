//! The only places where ordinary commands and queries call the sites.
//!
//! **In a store that has never been a site, a hook changes nothing.** Its comment says what it returns there.
//! A store that has left its sites can still have versions that lost a conflict, so some hooks go on working.
//!
//! ```text
//!   PUT            knowledge ─> before_put ────┬─> losers_of ─> on_replacement ─> on_release ─> on_version
//!   DELETE         knowledge ─> before_delete ─┘
//!   DELETE by id   before_deletion_by_id ─> on_version ─> on_release ─> on_version
//! ```

use std::ops::ControlFlow;

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_model::format_version::{LEVEL_OF_FAILOVER, LEVEL_OF_SAFE_DEFAULTS};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    Bucket, BucketSnapshot, ChangeRecord, DeleteOutcome, ForkProgress, Refusal, Reply, Stamps, Tag,
    User, Versioning,
};

use super::{
    access, accounts, annotations, bucket_snapshots, buckets, histories, holds, kms_keys,
    local_buckets, losers, names, null_versions, progress, serving, sums, versions,
};
use crate::apply::deletions::Cause;
use crate::apply::stamps::{self, Part};
use crate::apply::versions::Predecessor;
use crate::apply::{self, Context, Stop, Transaction, refuse};
use crate::keyspace::annotation::AnnotationRow;
use crate::keyspace::object::ObjectRow;

// PUT and DELETE.

/// Called first for a PUT or DELETE of a key. Returns what the site knew at that time, or `None` without sites.
pub(crate) use super::conflicts::knowledge;

/// Called before a PUT replaces the `current` version. Without sites, returns that version and the versioning of the bucket.
pub(crate) fn before_put(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    current: Option<ObjectRow>,
) -> Result<Predecessor, Stop> {
    let current = losers::before_overwrite(txn, context, bucket, key, current)?;
    Ok(null_versions::predecessor(context, bucket, current))
}

/// Called when the conditions of a DELETE hold. A site deletes an object without versioning by itself, and breaks with the
/// outcome. Without sites, continues with the `current` version and the versioning of the bucket.
pub(crate) fn before_delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    current: Option<ObjectRow>,
    cause: &Cause<'_>,
) -> Result<ControlFlow<DeleteOutcome, Predecessor>, Stop> {
    let current = losers::keep_undecided(txn, context, bucket, key, current)?;
    let needs_no_marker = bucket.versioning() == Versioning::None
        && !losers::need_marker(txn, context, bucket, key, current.as_ref())?;
    let predecessor = null_versions::predecessor(context, bucket, current);
    if needs_no_marker && context.has_merged(bucket) {
        null_versions::delete(txn, context, bucket, key, predecessor, cause).map(ControlFlow::Break)
    } else {
        Ok(ControlFlow::Continue(predecessor))
    }
}

/// Called when the conditions of a deletion by id hold. Without sites, returns the version unchanged.
pub(crate) use super::losers::before_deletion_by_id;

/// Called when a PUT or DELETE would replace a version. Returns the versions that go with it, and none without sites.
pub(crate) use super::null_versions::losers_of;

/// Called before replaced versions are released. Returns the stamps of the new version, or `None` without sites.
pub(crate) use super::null_versions::on_replacement;

pub(crate) enum VersionEvent<'a> {
    /// A client has created a version or a delete marker.
    Created(&'a ObjectRow),
    /// The row is about to get another access control list.
    ReplacingAcl(&'a mut ObjectRow),
    /// The row is about to get these tags.
    ReplacingTags(&'a mut ObjectRow, &'a [Tag]),
    /// These parts of the row have changed, and it is not written yet. The stamps are those from before.
    Changed(&'a mut ObjectRow, &'a [Part], Option<&'a Stamps>),
    /// The row is written with another encryption key.
    Rekeyed(&'a ObjectRow),
    /// The row is about to be written with the change of an annotation that the record describes.
    Annotating(&'a mut ObjectRow, &'a ChangeRecord, Option<RowVersion>),
    /// The deletion of a version has its stamp, and is about to be logged.
    Deleting(&'a ObjectRow, Option<RowVersion>),
    /// The rows of a deleted version are gone.
    Removed(&'a ObjectRow),
    /// A client's deletions by id are complete for this key.
    DeletedById(&'a Cause<'a>),
}

/// Called for each change of the versions of a key. Does nothing without sites.
pub(crate) fn on_version(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    event: VersionEvent<'_>,
) -> Result<(), Stop> {
    match event {
        VersionEvent::Created(row) => {
            sums::replace(txn, context, (bucket.id, key), None, row)?;
            kms_keys::note_use(txn, context, row)
        }
        VersionEvent::ReplacingAcl(row) => access::note_acl(context, bucket, row),
        VersionEvent::ReplacingTags(row, tags) => access::note_tags(context, bucket, row, tags),
        VersionEvent::Changed(row, parts, stamps_before) if context.is_site() => {
            // The hash of a version depends on its stamps.
            let mut before = row.clone();
            before.stamps = stamps_before.cloned();
            versions::note_lock(row, parts)?;
            sums::replace(txn, context, (bucket.id, key), Some(&before), row)
        }
        VersionEvent::Rekeyed(row) => kms_keys::note_use(txn, context, row),
        VersionEvent::Annotating(row, record, Some(stamp))
            if context.shares(bucket) && record.sender == 0 =>
        {
            annotations::note_change(txn, context, (bucket, key), row, (stamp, record))
        }
        VersionEvent::Deleting(row, Some(stamp)) if context.is_site() => {
            versions::note_deletion(txn, context, bucket, key, row, stamp)
        }
        VersionEvent::Removed(row) if row.is_loser || !row.losers.is_empty() => {
            null_versions::rank(txn, bucket.id, key, &row.losers)
        }
        VersionEvent::DeletedById(cause) => {
            losers::remove_lone_marker(txn, context, bucket, key, cause)
        }
        VersionEvent::Changed(..)
        | VersionEvent::Annotating(..)
        | VersionEvent::Deleting(..)
        | VersionEvent::Removed(_) => Ok(()),
    }
}

pub(crate) enum Released<'a> {
    Version(&'a ObjectRow),
    Annotation(&'a AnnotationRow),
}

/// Called before the chunks of a row are released, since another site may be fetching them. Does nothing without sites.
pub(crate) fn on_release(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    released: Released<'_>,
) -> Result<(), Stop> {
    match released {
        _ if txn.counters().held_buckets == 0 => Ok(()),
        Released::Version(row) => holds::keep_version(txn, bucket, row),
        Released::Annotation(row) => holds::keep_annotation(txn, bucket, row),
    }
}

// All commands.

/// Called for each command. Without sites, only carries it out.
pub(crate) fn around_command(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: Command,
    carry_out: impl FnOnce(&mut Transaction<'_>, &Context, Command) -> Result<Reply, Stop>,
) -> Result<Reply, Stop> {
    let before = histories::before(txn, context, &command)?;
    let reply = carry_out(txn, context, command)?;
    histories::note_changes(txn, context, before)?;
    Ok(reply)
}

/// Like [`around_command`], for a change that the store itself makes to the row of an account.
pub(crate) fn around_account(
    txn: &mut Transaction<'_>,
    context: &Context,
    id: &str,
    change: impl FnOnce(&mut Transaction<'_>) -> Result<(), Stop>,
) -> Result<(), Stop> {
    let before = histories::account_before(txn, context, id)?;
    change(txn)?;
    histories::note_changes(txn, context, Vec::from_iter(before))
}

/// Called before a record enters the change log. Does nothing without sites.
pub(crate) use super::serving::complete_record;

/// Called when a command says that its chunks, pages or leases are for the rows of another site. False without sites.
pub(crate) fn accepts_transfers(context: &Context) -> bool {
    context.is_site()
}

pub(crate) enum Intent<'a> {
    ChangeAccount,
    SuspendVersioning(&'a Bucket),
    PutSharedReplicationRules,
}

/// Called among the checks of the commands that a site can refuse. Admits all of them without sites.
pub(crate) fn admit(
    txn: &Transaction<'_>,
    context: &Context,
    intent: Intent<'_>,
) -> Result<(), Stop> {
    match intent {
        Intent::ChangeAccount => serving::require_serving(context),
        Intent::SuspendVersioning(bucket)
            if context.shares(bucket) && bucket.versioning() == Versioning::Enabled =>
        {
            refuse(Refusal::BucketState)
        }
        Intent::PutSharedReplicationRules if context.is_site() => {
            progress::require_level_of_peers(txn, LEVEL_OF_FAILOVER, Refusal::TooSoon)
        }
        Intent::SuspendVersioning(_) | Intent::PutSharedReplicationRules => Ok(()),
    }
}

/// Called when a restore begins a new generation, which `begin` stores and logs. Without sites, only calls `begin`.
pub(crate) use super::progress::around_restore;

// Buckets.

/// Called when a new bucket has its name and id. Returns the versioning that it gets by default, which is none without sites.
/// A store without sites refuses a local bucket here.
pub(crate) use super::local_buckets::before_bucket_creation;

pub(crate) enum BucketEvent<'a> {
    /// The row of a new bucket is complete, and not written yet.
    Creating(&'a mut Bucket, Option<RowVersion>),
    /// The row has another versioning, and is not written yet.
    ChangingVersioning(&'a mut Bucket, RowVersion),
    /// The job of a fork has ended or was resumed, and the row is not written yet.
    ChangingFork(&'a Bucket, ForkProgress),
    /// A deletion has passed its checks.
    DeletionAdmitted(&'a Bucket),
    /// The deletion has its stamp, and is about to be logged.
    Deleting(&'a Bucket, Option<RowVersion>),
    /// The row of a new snapshot is not written yet.
    CreatingSnapshot(&'a Bucket, &'a mut BucketSnapshot),
    /// The row of a snapshot is gone.
    SnapshotDeleted(&'a Bucket, &'a BucketSnapshot, RowVersion),
}

/// Called when a client changes a bucket. Does nothing without sites.
pub(crate) fn on_bucket(
    txn: &mut Transaction<'_>,
    context: &Context,
    event: BucketEvent<'_>,
) -> Result<(), Stop> {
    match event {
        BucketEvent::Creating(bucket, Some(stamp)) if context.shares(bucket) => {
            // A site of an older release would serve a part of the fork.
            if !bucket.fork_job.is_empty() {
                progress::require_level_of_peers(txn, LEVEL_OF_SAFE_DEFAULTS, Refusal::TooSoon)?;
            }
            buckets::note_creation(txn, context, bucket, stamp)?;
        }
        BucketEvent::ChangingVersioning(bucket, position) if context.shares(bucket) => {
            buckets::note_versioning(txn, bucket, position)?;
        }
        BucketEvent::ChangingFork(bucket, fork) if context.shares(bucket) => {
            buckets::note_fork(txn, context, bucket, &fork)?;
        }
        BucketEvent::DeletionAdmitted(bucket) if bucket.is_local => {
            local_buckets::release_name(txn, context, &bucket.name)?;
        }
        BucketEvent::Deleting(bucket, Some(stamp)) if context.shares(bucket) => {
            buckets::note_deletion(txn, context, bucket, stamp)?;
        }
        BucketEvent::CreatingSnapshot(bucket, row) if context.shares(bucket) => {
            row.vector = bucket_snapshots::vector_of_new(txn, bucket)?;
        }
        BucketEvent::SnapshotDeleted(bucket, row, position) if context.shares(bucket) => {
            let mut row = row.clone();
            row.deleted = stamps::stored(Some(position));
            bucket_snapshots::put_tombstone(txn, row, position);
        }
        _ => {}
    }
    Ok(())
}

/// Called when the rows of a bucket are removed. A site can have another bucket that waits for the name, so it releases the
/// name by itself. Returns whether it has, which is false without sites.
pub(crate) fn release_bucket_name(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: u64,
) -> Result<bool, Stop> {
    if context.is_site() {
        names::release(txn, &apply::buckets::require(txn, bucket)?)?;
    }
    Ok(context.is_site())
}

// Accounts and keys.

pub(crate) enum AccountEvent<'a> {
    /// The number of the account is about to be decided.
    Numbering(&'a mut User),
    /// The change of a record or of a user's access key is about to be logged.
    Logging(&'a ChangeRecord, Option<RowVersion>),
    /// An access key with this earlier stamp is about to be written with a mark for bucket replication.
    Marking(&'a mut User, Bytes),
}

/// Called when a client changes an account. Does nothing without sites.
pub(crate) fn on_account(
    txn: &mut Transaction<'_>,
    context: &Context,
    event: AccountEvent<'_>,
) -> Result<(), Stop> {
    match event {
        _ if !context.is_site() => {}
        AccountEvent::Numbering(user) if user.root => {}
        AccountEvent::Numbering(user) => user.number = cairn_sites::account_number(&user.id),
        AccountEvent::Logging(record, Some(stamp)) => accounts::note_change(txn, record, stamp),
        AccountEvent::Logging(_, None) => {}
        // The mark stays at its site, so it must not win over a change of the access key at another one.
        AccountEvent::Marking(row, stamp_before) => row.stamp = stamp_before,
    }
    Ok(())
}

/// Called when an access key was written or removed together with its account. Does nothing without sites.
pub(crate) use super::accounts::log_key;

/// Called when a user asks for the access key of another one. Returns whether it may have it, which is false without sites.
pub(crate) use super::accounts::is_orphan;

/// Called before the changed row of a KMS key is written. Does nothing without sites.
pub(crate) use super::kms_keys::on_encryption_key;

/// Called for a KMS key whose deletion is scheduled. Returns whether that has to wait, which is false without sites.
pub(crate) use super::kms_keys::delays_key_deletion;

// Queries.

/// Called for the versions that lifecycle rules find due. Without sites, returns all of them.
pub(crate) use super::query::duties::filter_due;

/// Called for a page of the buckets that have a setting. Does nothing without sites.
pub(crate) use super::query::duties::complete_configured;

/// Called before the change log is trimmed. Returns the oldest position that a peer needs, or `None` without sites.
pub(crate) use super::query::duties::slowest_peer;

/// Called to list the snapshots of a bucket. Returns how much of it has arrived, or an empty progress without sites.
pub(crate) use super::query::duties::arrival_of_bucket;

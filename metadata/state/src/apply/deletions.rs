//! Deletes objects and versions. An entry can name several, and each has an outcome of its own.

use std::ops::ControlFlow;

use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::{
    Attributes, Bucket, ChangeEvent, DeleteItem, DeleteObjects, DeleteOutcome, DeleteVersion,
    DeleteVersions, Origin, Refusal, Reply, Versioning,
};

use super::usage::Delta;
use super::versions::{Deletion, Found, NewMarker};
use super::{
    Context, Stop, Transaction, bucket_snapshots, buckets, changes, conditions, imports, locks,
    malformed, objects, targets, usage, versions,
};
use crate::sites::hooks::{self, VersionEvent};

/// Deletes keys. Deleting a missing key succeeds.
///
/// In an unversioned bucket the object is deleted for good. Otherwise a delete marker becomes the
/// newest version, even of a missing key.
pub(super) fn delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &DeleteObjects,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    objects::check_settings(context, &bucket, command.settings.as_ref())?;
    if command.items.len() > limits::DELETE_KEYS_PER_ENTRY {
        return malformed("too many keys for one entry");
    }
    let cause = Cause {
        original_ms: command.original_ms,
        recovered: command.recovered,
        ..Cause::of_client(command.origin.as_ref())
    };
    let mut reply = Reply::default();
    for item in &command.items {
        let outcome = delete_one(txn, context, &bucket, item, &cause)?;
        reply.deleted.push(outcome);
    }
    Ok(reply)
}

/// The cause of a deletion, and how the change log shows it.
pub(crate) struct Cause<'a> {
    pub(super) origin: Option<&'a Origin>,
    /// Whether a retention in governance mode protects no version that is deleted by its id.
    pub(super) bypass_governance: bool,
    /// The event of a version that is deleted for good.
    pub(super) deleted: ChangeEvent,
    /// The event of a new delete marker.
    pub(super) marked: ChangeEvent,
    /// When another store wrote the delete marker, or 0 if it is not imported.
    pub(super) original_ms: u64,
    /// As [`Attributes::recovered`].
    pub(super) recovered: bool,
}

impl<'a> Cause<'a> {
    /// The attributes of a new delete marker.
    fn of_marker(&self, context: &Context) -> Attributes {
        let mut attributes = Attributes {
            original_ms: self.original_ms,
            recovered: self.recovered,
            replica_of: targets::replica_of(context, self.origin),
            by_lifecycle: self.marked == ChangeEvent::LifecycleMarked && targets::exist(context),
            ..Attributes::default()
        };
        imports::record_source(context, &mut attributes);
        attributes
    }

    pub(crate) fn of_client(origin: Option<&'a Origin>) -> Self {
        Self {
            origin,
            bypass_governance: false,
            deleted: ChangeEvent::ObjectDeleted,
            marked: ChangeEvent::MarkerCreated,
            original_ms: 0,
            recovered: false,
        }
    }
}

/// Deletes an object, or hides it behind a delete marker.
pub(super) fn delete_one(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    item: &DeleteItem,
    cause: &Cause<'_>,
) -> Result<DeleteOutcome, Stop> {
    let key: &[u8] = &item.key;
    let current = objects::current(txn, bucket.id, key)?;
    let existed = current.is_some();
    let knew = hooks::knowledge(txn, context, bucket, current.as_ref())?;
    let required = item.conditions.as_ref();
    let checked = conditions::check(required, current.as_ref())
        .and_then(|()| conditions::check_versioning(context, bucket, required))
        .and_then(|()| imports::check_no_client_version(txn, context, bucket.id, key, required));
    if let Err(stop) = checked {
        return refused(stop);
    }
    let predecessor = match hooks::before_delete(txn, context, bucket, key, current, cause)? {
        ControlFlow::Continue(predecessor) => predecessor,
        ControlFlow::Break(outcome) => return Ok(outcome),
    };
    let is_unversioned = predecessor.versioning == Versioning::None;
    let succession = match versions::succession(txn, context, bucket, key, predecessor) {
        Ok(succession) => succession,
        Err(stop) => return refused(stop),
    };
    let stamps = hooks::on_replacement(txn, context, bucket, key, &succession)?;
    if is_unversioned && let Some(row) = succession.lost() {
        let record = changes::of_object(cause.deleted, bucket, key, row);
        changes::log(txn, context, record, cause.origin)?;
    }
    let mut usage = Delta::default();
    if existed {
        txn.delete(&objects::newest(bucket.id, key));
        usage.objects -= 1;
    }
    succession.carry_out(txn, context, bucket, key, &mut usage)?;
    let mut outcome = DeleteOutcome {
        refusal: Refusal::None.into(),
        existed,
        ..DeleteOutcome::default()
    };
    if !is_unversioned {
        let attributes = cause.of_marker(context);
        let marker = NewMarker {
            attributes,
            knew,
            stamps,
        };
        let (version, marker) =
            versions::put_marker(txn, context, bucket, key, marker, &mut usage)?;
        let record = changes::of_object(cause.marked, bucket, key, &marker);
        changes::log_at(txn, context, version, record, cause.origin)?;
        outcome.version = marker.version;
        outcome.versioned = marker.versioned;
        outcome.delete_marker = true;
    }
    usage::record(txn, context, bucket, key, usage)?;
    Ok(outcome)
}

/// The outcome of a refused item. The others in the entry are carried out.
pub(crate) fn refused(stop: Stop) -> Result<DeleteOutcome, Stop> {
    match stop {
        Stop::Refused(Refusal::HeldBySnapshot, held_by) => Ok(DeleteOutcome {
            refusal: Refusal::HeldBySnapshot.into(),
            held_by,
            ..DeleteOutcome::default()
        }),
        Stop::Refused(refusal, _) => Ok(DeleteOutcome {
            refusal: refusal.into(),
            ..DeleteOutcome::default()
        }),
        halt @ Stop::Halt(_) => Err(halt),
    }
}

/// Deletes versions for good. Deleting a missing version succeeds.
pub(super) fn delete_versions(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &DeleteVersions,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    objects::check_settings(context, &bucket, command.settings.as_ref())?;
    if command.items.len() > limits::DELETE_KEYS_PER_ENTRY {
        return malformed("too many keys for one entry");
    }
    let cause = Cause {
        bypass_governance: command.bypass_governance,
        ..Cause::of_client(command.origin.as_ref())
    };
    let mut reply = Reply::default();
    for items in command.items.chunk_by(|one, next| one.key == next.key) {
        let mut deletion = Deletion::default();
        for item in items {
            let outcome = delete_version(txn, context, &bucket, item, &cause, &mut deletion)?;
            reply.deleted.push(outcome);
        }
        if let Some(item) = items.first() {
            deletion.complete(txn, context, &bucket, &item.key)?;
            let deleted = VersionEvent::DeletedById(&cause);
            hooks::on_version(txn, context, &bucket, &item.key, deleted)?;
        }
    }
    Ok(reply)
}

fn delete_version(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    item: &DeleteVersion,
    cause: &Cause<'_>,
    deletion: &mut Deletion,
) -> Result<DeleteOutcome, Stop> {
    let found = if item.version.is_empty() {
        versions::find_null(txn, bucket.id, &item.key)?
    } else {
        versions::find(txn, bucket.id, &item.key, &item.version)?
    };
    let Some(found) = found else {
        return Ok(DeleteOutcome::default());
    };
    if let Err(stop) = conditions::check(item.conditions.as_ref(), Some(&found.row)) {
        return refused(stop);
    }
    let found = hooks::before_deletion_by_id(txn, context, bucket, &item.key, found)?;
    remove_version(txn, context, bucket, &item.key, found, cause, deletion)
}

/// Deletes a version for good, unless a lock or a snapshot protects it. The caller completes the deletion.
pub(crate) fn remove_version(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    found: Found,
    cause: &Cause<'_>,
    deletion: &mut Deletion,
) -> Result<DeleteOutcome, Stop> {
    if let Err(stop) = locks::check_removal(txn, context, &found.row, cause.bypass_governance) {
        return refused(stop);
    }
    if let Err(stop) = bucket_snapshots::check_removal(txn, bucket, key, &found) {
        return refused(stop);
    }
    let row = &found.row;
    let record = changes::of_object(cause.deleted, bucket, key, row);
    if !planted(Bug::DeletionNotLogged) {
        let stamp = changes::stamp(txn, context);
        let deleting = VersionEvent::Deleting(row, stamp);
        hooks::on_version(txn, context, bucket, key, deleting)?;
        changes::log_stamped(txn, context, stamp, record, cause.origin)?;
    }
    let outcome = DeleteOutcome {
        refusal: Refusal::None.into(),
        existed: true,
        version: row.version.clone(),
        versioned: row.versioned,
        delete_marker: row.delete_marker,
        held_by: String::new(),
    };
    versions::remove(txn, context, bucket, key, found, deletion)?;
    Ok(outcome)
}

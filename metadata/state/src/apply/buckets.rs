//! Creates and deletes buckets.

use cairn_model::format_version::{LEVEL_OF_DECLARED_BUCKETS, LEVEL_OF_SAFE_DEFAULTS};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::{
    Bucket, ChangeEvent, CreateBucket, DeleteBucket, ForgetBucket, Refusal, Reply, Versioning,
};

use super::{
    Context, Stop, Transaction, bucket_snapshots, changes, locks, malformed, refuse, replication,
    reply_with, settings, stamps, usage, versions,
};
use crate::keyspace::bucket::{BucketKey, BucketNameKey, BucketNameRow, DeadBucketKey};
use crate::keyspace::object::ObjectKey;
use crate::keyspace::upload::UploadKey;
use crate::keyspace::usage::BucketUsageKey;
use crate::keyspace::user::AccountKey;
use crate::keyspace::version::VersionKey;
use crate::keyspace::{Present, deletion};
use crate::sites::hooks::{self, BucketEvent};

/// Creates a bucket in the deduplication domain of its owner. If the name is taken, `detail` of the
/// refusal names the owner.
pub(super) fn create(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: CreateBucket,
) -> Result<Reply, Stop> {
    // Older builds do not see these fields.
    let (versioning, retention) = if context.cluster()?.has_level(LEVEL_OF_DECLARED_BUCKETS) {
        (command.versioning, command.default_retention)
    } else {
        (false, None)
    };
    if !retention.is_none_or(|retention| command.object_lock && locks::is_valid(retention)) {
        return malformed("default retention");
    }
    let (shortest, longest) = limits::BUCKET_NAME_LEN;
    if !(shortest..=longest).contains(&command.name.len()) {
        return malformed("bucket name");
    }
    let mut bucket = reserve(txn, context, command.name, command.owner)?;
    bucket.location = command.location;
    if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        bucket.fork_job = command.fork_job;
    }
    let by_default = hooks::before_bucket_creation(txn, context, &mut bucket, command.is_local)?;
    if settings::exist(context) {
        bucket.settings = settings::begin_with(txn, context, bucket.id, command.settings)?;
    }
    let is_versioned = versioning || command.object_lock || by_default == Versioning::Enabled;
    if versions::exist(context) && is_versioned {
        bucket.set_versioning(Versioning::Enabled);
        bucket.versioned_since_ms = context.now_ms;
        bucket.object_lock = command.object_lock;
        bucket.default_retention = retention;
    }
    let stamp = changes::stamp(txn, context);
    hooks::on_bucket(txn, context, BucketEvent::Creating(&mut bucket, stamp))?;
    txn.put(&BucketKey(bucket.id), &bucket);
    let record = changes::of_bucket(ChangeEvent::BucketCreated, &bucket);
    changes::log_stamped(txn, context, stamp, record, command.origin.as_ref())?;
    Ok(reply_with(bucket.id))
}

/// Takes a name and an id for a new bucket, and begins its usage. The caller completes and writes its row.
pub(super) fn reserve(
    txn: &mut Transaction<'_>,
    context: &Context,
    name: String,
    owner: String,
) -> Result<Bucket, Stop> {
    let key = BucketNameKey(name.clone());
    if let Some(BucketNameRow { id }) = txn.get(&key)? {
        let owner = txn
            .get(&BucketKey(id))?
            .map(|bucket| bucket.owner)
            .unwrap_or_default();
        return Err(Stop::Refused(Refusal::BucketExists, owner));
    }
    let bucket = reserve_id(txn, context, name, owner)?;
    txn.put(&key, &BucketNameRow { id: bucket.id });
    Ok(bucket)
}

/// Like [`reserve`], but does not take the name.
pub(crate) fn reserve_id(
    txn: &mut Transaction<'_>,
    context: &Context,
    name: String,
    owner: String,
) -> Result<Bucket, Stop> {
    let Some(account) = txn.get(&AccountKey(owner.clone()))? else {
        return refuse(Refusal::NoSuchUser);
    };
    txn.counters_mut().bucket += 1;
    let id = txn.counters().bucket;
    if versions::exist(context) {
        usage::begin(txn, id);
    }
    Ok(Bucket {
        id,
        name,
        owner,
        domain: account.domain,
        created_ms: context.now_ms,
        owner_number: account.number,
        ..Bucket::default()
    })
}

/// Deletes a bucket without objects, versions and delete markers. Its multipart uploads are no longer
/// visible, and the garbage planner aborts them.
pub(super) fn delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &DeleteBucket,
) -> Result<Reply, Stop> {
    let name = BucketNameKey(command.name.clone());
    let Some(BucketNameRow { id }) = txn.get(&name)? else {
        return refuse(Refusal::NoSuchBucket);
    };
    // After the request was checked, the bucket may have been deleted and its name given to
    // another.
    if command.bucket != 0 && command.bucket != id {
        return refuse(Refusal::NoSuchBucket);
    }
    bucket_snapshots::require_none(txn, &require(txn, id)?)?;
    if has_content(txn, id)? {
        return refuse(Refusal::BucketNotEmpty);
    }
    if versions::exist(context) {
        let bucket = require(txn, id)?;
        hooks::on_bucket(txn, context, BucketEvent::DeletionAdmitted(&bucket))?;
        let stamp = changes::stamp(txn, context);
        note_deletion(txn, context, &bucket, stamp)?;
        hooks::on_bucket(txn, context, BucketEvent::Deleting(&bucket, stamp))?;
        let record = changes::of_bucket(ChangeEvent::BucketDeleted, &bucket);
        changes::log_stamped(txn, context, stamp, record, command.origin.as_ref())?;
    }
    remove(txn, context, id, &command.name)?;
    Ok(Reply::default())
}

/// Whether a bucket has versions, delete markers or snapshots.
pub(crate) fn has_content(txn: &Transaction<'_>, id: u64) -> Result<bool, Stop> {
    if txn
        .get(&BucketKey(id))?
        .is_some_and(|bucket| bucket.snapshots > 0)
    {
        return Ok(true);
    }
    let objects = txn.scan::<ObjectKey>(&ObjectKey::keys_with(id, b""), 1)?;
    let older = txn.scan::<VersionKey>(&VersionKey::keys_with(id, b""), 1)?;
    Ok(!objects.is_empty() || !older.is_empty())
}

/// Deletes the rows of a bucket without versions.
pub(crate) fn remove(
    txn: &mut Transaction<'_>,
    context: &Context,
    id: u64,
    name: &str,
) -> Result<(), Stop> {
    if !txn
        .scan::<UploadKey>(&UploadKey::keys_with(id, b""), 1)?
        .is_empty()
    {
        txn.put(&DeadBucketKey(id), &Present {});
    }
    settings::delete_all(txn, id)?;
    super::history_gaps::remove_all(txn, id)?;
    replication::remove_all(txn, id)?;
    if !hooks::release_bucket_name(txn, context, id)? {
        txn.delete(&BucketNameKey(name.to_owned()));
    }
    if versions::exist(context) {
        txn.delete(&BucketUsageKey(id));
    }
    txn.delete(&BucketKey(id));
    Ok(())
}

/// Leaves the stamp of the deletion with the owner of the bucket.
fn note_deletion(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    stamp: Option<RowVersion>,
) -> Result<(), Stop> {
    let key = AccountKey(bucket.owner.clone());
    let account = txn.get(&key)?.filter(|_| stamp.is_some());
    let Some(mut account) = account else {
        return Ok(());
    };
    let deleted = (deletion::BUCKET, bucket.name.clone());
    stamps::note_deletion(txn, context, (&bucket.owner, &mut account), deleted, stamp)?;
    txn.put(&key, &account);
    Ok(())
}

/// Removes the last row of a deleted bucket once all its uploads are aborted.
pub(super) fn forget(txn: &mut Transaction<'_>, command: &ForgetBucket) -> Result<Reply, Stop> {
    if !txn
        .scan::<UploadKey>(&UploadKey::keys_with(command.bucket, b""), 1)?
        .is_empty()
    {
        return refuse(Refusal::BucketNotEmpty);
    }
    txn.delete(&DeadBucketKey(command.bucket));
    Ok(Reply::default())
}

/// The bucket with this id.
pub(crate) fn require(txn: &Transaction<'_>, id: u64) -> Result<Bucket, Stop> {
    match txn.get(&BucketKey(id))? {
        Some(bucket) => Ok(bucket),
        None => refuse(Refusal::NoSuchBucket),
    }
}

//! Buckets as sites share them.
//!
//! A site has the ordinary rows of a bucket while the bucket exists, and after its deletion for as long as it has versions.
//! Otherwise the settings are in its tombstone.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::{RowVersion, limits};
use cairn_sites::settings::{ACCESS, CREATION, private};
use cairn_sites::{Progress, Row as _, SiteVectors, Stamp, Stamped};
use cairn_wire::metadata::{
    Bucket, BucketPart, ChangeEvent, ChangeRecord, ConflictPolicy, ForkProgress, PutSiteOptions,
    Refusal, Reply, RestrictionKind, SharedBucket, SharedSetting, SiteRestriction, Versioning,
};
use prost::Message as _;

use super::encoding::{optional_stamp, stamp, stamp_bytes, timed};
use super::forks::{self, FORK};
use super::names::{self, find as local};
use super::versioning::{self, VERSIONING};
use super::{Source, access, local_buckets, progress, restrictions, tombstones, uniting};
use crate::apply::{
    Context, Stop, Transaction, buckets, changes, history_gaps, malformed, refuse, replication,
    settings, stamps,
};
use crate::keyspace::bucket::{BucketKey, BucketSettingKey, BucketSettingRow};
use crate::keyspace::site::{SharedBucketKey, SharedBucketRow};

/// A bucket whose settings are documents.
pub(crate) type Shared = cairn_sites::Bucket<Bytes>;

pub(super) const OBJECT_LOCK: u32 = BucketPart::ObjectLock as u32;
const SITE_OPTIONS: u32 = BucketPart::SiteOptions as u32;
/// A live import and replication rules belong to other rows of their own site, so they stay there.
const LOCAL_SETTINGS: [u8; 2] = [14, 15];

/// A bucket or its tombstone, with all of its shared settings.
pub(crate) fn read(txn: &Transaction<'_>, key: &SharedBucketKey) -> Result<Option<Shared>, Stop> {
    let stored = txn.get(key)?.and_then(|row| row.bucket);
    let Some(bucket) = local(txn, key)? else {
        return stored.as_ref().map(of_message).transpose();
    };
    let is_from_before = stored.is_none();
    let mut shared = of_message(&stored.unwrap_or_default())?;
    if is_from_before {
        shared.set(shared.exists.stamp, CREATION, creation(&bucket));
        versioning::begin(&mut shared, Stamp::default(), &bucket);
        forks::begin(txn, &mut shared, Stamp::default(), &bucket)?;
    }
    if bucket.object_lock {
        let lock = Bucket {
            default_retention: bucket.default_retention,
            ..Bucket::default()
        };
        shared.set(
            stamp(&bucket.lock_stamp)?,
            OBJECT_LOCK,
            lock.encode_to_vec().into(),
        );
    }
    if let Some(options) = &bucket.site_options {
        let fields = Bucket {
            site_options: Some(options.clone()),
            ..Bucket::default()
        };
        shared.set(
            stamp(&options.stamp)?,
            SITE_OPTIONS,
            fields.encode_to_vec().into(),
        );
    }
    for (key, row) in shared_settings(txn, bucket.id)? {
        shared.set(stamp(&row.stamp)?, key.kind.into(), row.document);
    }
    Ok(Some(shared))
}

fn shared_settings(
    txn: &Transaction<'_>,
    bucket: u64,
) -> Result<Vec<(BucketSettingKey, BucketSettingRow)>, Stop> {
    let mut rows = txn.scan::<BucketSettingKey>(
        &BucketSettingKey::keys_of(bucket),
        limits::BUCKET_SETTINGS_MAX,
    )?;
    rows.retain(|(key, _)| !LOCAL_SETTINGS.contains(&key.kind));
    Ok(rows)
}

fn creation(bucket: &Bucket) -> Bytes {
    let fields = Bucket {
        created_ms: bucket.created_ms,
        location: bucket.location.clone(),
        versioned_since_ms: bucket.versioned_since_ms,
        ..Bucket::default()
    };
    fields.encode_to_vec().into()
}

pub(super) fn of_message(message: &SharedBucket) -> Result<Shared, Stop> {
    let cleared = stamp(&message.cleared)?;
    let mut shared = Shared {
        exists: Stamped::new(stamp(&message.stamp)?, !message.deleted),
        cleared: optional_stamp(&message.cleared_stamp)?.map(|stamp| Stamped::new(stamp, cleared)),
        settings: BTreeMap::new(),
    };
    for setting in &message.settings {
        shared.set(
            stamp(&setting.stamp)?,
            setting.kind,
            setting.document.clone(),
        );
    }
    Ok(shared)
}

pub(crate) fn to_message(key: &SharedBucketKey, shared: &Shared) -> SharedBucket {
    let setting = |(kind, setting): (&u32, &Stamped<Bytes>)| SharedSetting {
        kind: *kind,
        stamp: stamp_bytes(setting.stamp),
        document: setting.value.clone(),
    };
    let cleared = shared
        .cleared
        .map(|one| (stamp_bytes(one.value), stamp_bytes(one.stamp)));
    let (cleared, cleared_stamp) = cleared.unwrap_or_default();
    SharedBucket {
        name: key.name.clone(),
        owner: key.owner.clone(),
        stamp: stamp_bytes(shared.exists.stamp),
        deleted: shared.is_tombstone(),
        cleared,
        cleared_stamp,
        settings: shared.settings.iter().map(setting).collect(),
        seen: Bytes::new(),
    }
}

/// Writes the `0x72` row. `has_rows` tells whether ordinary rows have the settings.
fn put(
    txn: &mut Transaction<'_>,
    key: &SharedBucketKey,
    shared: &Shared,
    has_rows: bool,
    position: RowVersion,
) -> Result<(), Stop> {
    let mut bucket = to_message(key, shared);
    bucket.seen = uniting::seen(txn, key)?;
    bucket
        .settings
        .retain(|setting| !has_rows || [CREATION, VERSIONING, FORK].contains(&setting.kind));
    let row = SharedBucketRow {
        bucket: Some(bucket),
        position: stamps::stored(Some(position)),
    };
    txn.put(key, &row);
    if shared.is_tombstone() {
        tombstones::queue(txn, key, position);
    }
    Ok(())
}

/// Notes that a client creates a bucket, whose row is not written yet.
pub(crate) fn note_creation(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &mut Bucket,
    position: RowVersion,
) -> Result<(), Stop> {
    let key = SharedBucketKey::of(bucket);
    let earlier = read(txn, &key)?;
    if let Some(earlier) = earlier.as_ref().filter(|_| context.merges_safely()) {
        uniting::keep_former(txn, &key, earlier, position);
    }
    let exchange = progress::load(txn)?;
    let mut shared = Shared::create(timed(position), earlier.as_ref(), &exchange.progress);
    shared.set(timed(position), CREATION, creation(bucket));
    versioning::begin(&mut shared, timed(position), bucket);
    forks::begin(txn, &mut shared, timed(position), bucket)?;
    bucket.lock_stamp = stamps::stored(bucket.object_lock.then_some(position));
    put(txn, &key, &shared, true, position)
}

/// Notes that a local bucket is shared. Its settings get a new stamp, or they could count as those of an earlier bucket.
pub(super) fn note_sharing(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &mut Bucket,
    position: RowVersion,
) -> Result<(), Stop> {
    let stamp = stamps::stored(Some(position));
    for (key, mut row) in shared_settings(txn, bucket.id)? {
        row.stamp = stamp.clone();
        txn.put(&key, &row);
    }
    if let Some(options) = &mut bucket.site_options {
        options.stamp = stamp.clone();
    }
    bucket.settings = stamp;
    bucket.is_local = false;
    note_creation(txn, context, bucket, position)
}

/// Notes that a client changes the versioning of a bucket, whose row is not written yet.
pub(crate) fn note_versioning(
    txn: &mut Transaction<'_>,
    bucket: &mut Bucket,
    position: RowVersion,
) -> Result<(), Stop> {
    let key = SharedBucketKey::of(bucket);
    if let Some(mut shared) = read(txn, &key)?
        && local(txn, &key)?.is_some_and(|before| before.versioning != bucket.versioning)
    {
        shared.set(
            timed(position),
            VERSIONING,
            versioning::document(bucket.versioning()),
        );
        versioning::apply(&shared, bucket);
        put(txn, &key, &shared, true, position)?;
    }
    Ok(())
}

/// Notes that the job of a fork has ended or was resumed.
pub(crate) fn note_fork(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    fork: &ForkProgress,
) -> Result<(), Stop> {
    let key = SharedBucketKey::of(bucket);
    if let Some(mut shared) = read(txn, &key)? {
        let position = txn.next_version();
        forks::set(txn, &mut shared, timed(position), fork)?;
        let record = ChangeRecord {
            setting: FORK,
            ..changes::of_bucket(ChangeEvent::BucketChanged, bucket)
        };
        changes::log_at(txn, context, position, record, None)?;
        put(txn, &key, &shared, true, position)?;
    }
    Ok(())
}

/// Notes that a client deletes a bucket, whose rows still exist.
pub(crate) fn note_deletion(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    position: RowVersion,
) -> Result<(), Stop> {
    let key = SharedBucketKey::of(bucket);
    if let Some(mut shared) = read(txn, &key)? {
        shared.delete(timed(position));
        if access::is_guarded(context) {
            make_private(&mut shared, || timed(position));
        }
        put(txn, &key, &shared, false, position)?;
    }
    Ok(())
}

/// Revokes the grants that a deleted bucket had before its deletion, because a version of another site can bring it back.
/// Settings that it lacks get a stamp too, so that a concurrent grant is a conflict.
pub(super) fn make_private(shared: &mut Shared, mut draw: impl FnMut() -> Stamp) {
    for kind in ACCESS {
        let setting = shared.settings.get(&kind);
        if setting.is_none_or(|setting| setting.stamp < shared.exists.stamp) {
            let document = setting.map(|one| one.value.clone()).unwrap_or_default();
            shared.set(draw(), kind, private(kind, &document).into());
        }
    }
}

/// Replaces the options of a bucket.
pub(crate) fn put_options(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutSiteOptions,
) -> Result<Reply, Stop> {
    let options = command.options.unwrap_or_default();
    if !context.is_site() || ConflictPolicy::try_from(options.conflicts).is_err() {
        return malformed("the cluster is no site, or the policy for conflicts is unknown");
    }
    let bucket = Bucket {
        site_options: Some(options),
        ..buckets::require(txn, command.bucket)?
    };
    settings::revise(
        txn,
        context,
        bucket,
        BucketPart::SiteOptions,
        command.origin.as_ref(),
    )
}

/// Merges a bucket of another site, and returns its key.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    message: &SharedBucket,
) -> Result<SharedBucketKey, Stop> {
    let (key, received) = checked(context, source, message)?;
    // A long row arrives in pieces. The one with its creation has all settings for which conflicts matter.
    let is_guarded = context.merges_safely() && received.settings.contains_key(&CREATION);
    match read(txn, &key)? {
        Some(own) if is_guarded => uniting::merge(txn, context, source, vectors, own, message)?,
        Some(mut own) => {
            if own.merge(&received) {
                write(txn, context, &key, &own, source.sender.0, false)?;
            }
        }
        None => write(txn, context, &key, &received, source.sender.0, false)?,
    }
    if is_guarded {
        uniting::note_seen(txn, &key, message)?;
    }
    Ok(key)
}

/// Reads and checks a bucket of another site.
pub(super) fn checked(
    context: &Context,
    source: Source,
    message: &SharedBucket,
) -> Result<(SharedBucketKey, Shared), Stop> {
    let key = checked_key(&message.name, &message.owner)?;
    let received = of_message(message)?;
    source.check(received.stamps())?;
    for (kind, setting) in &received.settings {
        check_setting(context, *kind, &setting.value)?;
    }
    Ok((key, received))
}

pub(super) fn checked_key(name: &str, owner: &str) -> Result<SharedBucketKey, Stop> {
    let (shortest, longest) = limits::BUCKET_NAME_LEN;
    if !(shortest..=longest).contains(&name.len())
        || !(1..=limits::PRINCIPAL_LEN_MAX).contains(&owner.len())
    {
        return malformed("the name or the owner of a bucket");
    }
    let (name, owner) = (name.to_owned(), owner.to_owned());
    Ok(SharedBucketKey { name, owner })
}

fn check_setting(context: &Context, kind: u32, document: &Bytes) -> Result<(), Stop> {
    let is_valid = match (kind, u8::try_from(kind)) {
        (CREATION | OBJECT_LOCK | SITE_OPTIONS, _) => Bucket::decode(document.clone()).is_ok(),
        (VERSIONING, _) => {
            local_buckets::exist(context) && Bucket::decode(document.clone()).is_ok()
        }
        (FORK, _) => {
            context.has_level(LEVEL_OF_SAFE_DEFAULTS)
                && ForkProgress::decode(document.clone()).is_ok()
        }
        (_, Ok(kind)) => {
            usize::from(kind) <= limits::BUCKET_SETTINGS_MAX && !LOCAL_SETTINGS.contains(&kind)
        }
        (_, Err(_)) => false,
    };
    if is_valid && document.len() <= limits::BUCKET_SETTING_LEN_MAX {
        Ok(())
    } else {
        malformed("a setting of another site")
    }
}

/// The ordinary row of a bucket that gets a version of another site. It comes back if the bucket was deleted here.
pub(super) fn require_local(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    key: &SharedBucketKey,
) -> Result<Bucket, Stop> {
    if let Some(bucket) = local(txn, key)? {
        return Ok(bucket);
    }
    if let Some(shared) = read(txn, key)? {
        write(txn, context, key, &shared, source.sender.0, true)?;
    }
    local(txn, key)?.map_or_else(|| refuse(Refusal::NoSuchBucket), Ok)
}

/// Removes the ordinary rows of a deleted bucket once it has lost its last version.
pub(super) fn remove_if_emptied(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    bucket: &Bucket,
) -> Result<(), Stop> {
    let key = SharedBucketKey::of(bucket);
    if deleted_at(txn, &key)?.is_some()
        && !buckets::has_content(txn, bucket.id)?
        && let Some(shared) = read(txn, &key)?
    {
        write(txn, context, &key, &shared, source.sender.0, false)?;
    }
    Ok(())
}

/// The position of the tombstone of a bucket, if it has one.
fn deleted_at(txn: &Transaction<'_>, key: &SharedBucketKey) -> Result<Option<RowVersion>, Stop> {
    let row = txn
        .get(key)?
        .filter(|row| row.bucket.as_ref().is_some_and(|bucket| bucket.deleted));
    Ok(row.and_then(|row| RowVersion::from_bytes(&row.position)))
}

/// Undoes the deletion of a bucket in which this site has versions, as soon as no more of their tombstones can come.
/// Returns whether it has.
pub(super) fn keep_if_needed(
    txn: &mut Transaction<'_>,
    context: &Context,
    progress: &Progress,
    key: &SharedBucketKey,
) -> Result<bool, Stop> {
    let Some(position) = deleted_at(txn, key)? else {
        return Ok(false);
    };
    let (Some(bucket), Some(mut shared)) = (local(txn, key)?, read(txn, key)?) else {
        return Ok(false);
    };
    let is_kept =
        shared.must_be_kept(progress, timed(position)) && buckets::has_content(txn, bucket.id)?;
    if is_kept {
        if access::is_guarded(context) {
            // A site of an older release leaves the grants in its tombstone.
            make_private(&mut shared, || timed(txn.next_version()));
            let restriction = SiteRestriction {
                kind: RestrictionKind::Returned.into(),
                account: key.owner.clone(),
                name: key.name.clone(),
                ..SiteRestriction::default()
            };
            restrictions::report(txn, context, restriction)?;
        }
        shared.keep(timed(txn.next_version()));
        write(txn, context, key, &shared, 0, true)?;
    }
    Ok(is_kept)
}

/// Purges the tombstone that was written at a confirmed position, or keeps the bucket.
pub(super) fn purge(
    txn: &mut Transaction<'_>,
    context: &Context,
    progress: &Progress,
    key: &SharedBucketKey,
    position: RowVersion,
) -> Result<(), Stop> {
    if deleted_at(txn, key)? != Some(position) || keep_if_needed(txn, context, progress, key)? {
        return Ok(());
    }
    match (local(txn, key)?, read(txn, key)?) {
        // A client has deleted the last version. The peers must confirm that too.
        (Some(_), Some(shared)) => write(txn, context, key, &shared, 0, false),
        _ => {
            txn.delete(key);
            Ok(())
        }
    }
}

/// Writes all rows of a bucket, and logs it with the sender of its delta. `gets_version` asks for the ordinary rows of a
/// deleted bucket.
pub(super) fn write(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &SharedBucketKey,
    shared: &Shared,
    sender: u32,
    gets_version: bool,
) -> Result<(), Stop> {
    let (before, position) = (local(txn, key)?, txn.next_version());
    let has_content = before
        .as_ref()
        .map(|bucket| buckets::has_content(txn, bucket.id))
        .transpose()?;
    let has_rows = !shared.is_tombstone() || gets_version || has_content == Some(true);
    let (event, bucket) = match (before, has_rows) {
        (Some(bucket), true) => (ChangeEvent::BucketChanged, bucket),
        (Some(bucket), false) => (ChangeEvent::BucketDeleted, bucket),
        (None, true) => (
            ChangeEvent::BucketCreated,
            names::reserve(txn, context, key)?,
        ),
        (None, false) => (ChangeEvent::RowMerged, Bucket::default()),
    };
    let record = ChangeRecord {
        bucket_name: key.name.clone(),
        bucket_owner: key.owner.clone(),
        sender,
        ..changes::of_bucket(event, &bucket)
    };
    changes::log_at(txn, context, position, record, None)?;
    put(txn, key, shared, has_rows, position)?;
    match event {
        ChangeEvent::RowMerged => Ok(()),
        ChangeEvent::BucketDeleted => buckets::remove(txn, context, bucket.id, &bucket.name),
        _ => {
            // Until now, this site has overwritten versions without a record, or has not been a member.
            let has_missed_removals = match event {
                ChangeEvent::BucketCreated => progress::is_joining(txn)?,
                _ => bucket.versioning() != Versioning::Enabled,
            };
            let bucket = write_local(txn, bucket, shared, position)?;
            if has_missed_removals {
                history_gaps::note_unknown_past(txn, context, &bucket)?;
            }
            forks::refresh(txn, key)
        }
    }
}

/// Gives the ordinary rows of a bucket its shared settings, and a new revision.
fn write_local(
    txn: &mut Transaction<'_>,
    bucket: Bucket,
    shared: &Shared,
    revision: RowVersion,
) -> Result<Bucket, Stop> {
    let fields = |kind| {
        let setting = shared.settings.get(&kind)?;
        Some((
            stamp_bytes(setting.stamp),
            Bucket::decode(setting.value.clone()).ok()?,
        ))
    };
    let (_, created) = fields(CREATION).unwrap_or_default();
    let object_lock = shared.settings.contains_key(&OBJECT_LOCK);
    let (lock_stamp, lock) = fields(OBJECT_LOCK).unwrap_or_default();
    for (key, _) in shared_settings(txn, bucket.id)? {
        txn.delete(&key);
    }
    for (kind, setting) in &shared.settings {
        if let Ok(kind @ 1..) = u8::try_from(*kind) {
            let row = BucketSettingRow {
                document: setting.value.clone(),
                stamp: stamp_bytes(setting.stamp),
                imports: Vec::new(),
            };
            txn.put(
                &BucketSettingKey {
                    bucket: bucket.id,
                    kind,
                },
                &row,
            );
        }
    }
    let mut bucket = Bucket {
        created_ms: created.created_ms,
        location: created.location,
        versioning: Versioning::Enabled.into(),
        versioned_since_ms: created.versioned_since_ms,
        object_lock,
        default_retention: lock.default_retention,
        lock_stamp,
        site_options: fields(SITE_OPTIONS).and_then(|(_, fields)| fields.site_options),
        settings: stamps::stored(Some(revision)),
        ..bucket
    };
    versioning::apply(shared, &mut bucket);
    txn.put(&BucketKey(bucket.id), &bucket);
    replication::shared::follow(txn, &bucket, &bucket.settings)?;
    Ok(bucket)
}

//! The settings of buckets. Their documents belong to the gateways; this module stores them and gives
//! them a new revision with every change.

use bytes::Bytes;
use cairn_model::format_version::{LEVEL_OF_BUCKET_SETTINGS, LEVEL_OF_SAFE_IMPORTS};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::{
    Bucket, BucketPart, BucketSetting, ChangeEvent, ChangeRecord, DeleteBucketSetting, Origin,
    PutBucketSetting, Refusal, Reply,
};

use super::{
    Context, Stop, Transaction, buckets, changes, imports, malformed, objects, refuse, stamps,
};
use crate::keyspace::bucket::{BucketKey, BucketSettingKey, BucketSettingRow};
use crate::sites::hooks::{self, BucketEvent};

/// Whether the cluster has reached the level of settings. Below it, the commands have the outcome
/// that builds without settings give them.
pub(super) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_BUCKET_SETTINGS)
}

/// Stores a setting and replaces an earlier one of the same kind.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutBucketSetting,
) -> Result<Reply, Stop> {
    let Some(setting) = command.setting else {
        return malformed("no setting");
    };
    let bucket = buckets::require(txn, command.bucket)?;
    objects::check_settings(context, &bucket, command.settings.as_ref())?;
    let (kind, position) = (setting.kind, txn.next_version());
    store(txn, context, bucket.id, setting, position)?;
    revise_at(
        txn,
        context,
        bucket,
        (position, kind),
        command.origin.as_ref(),
    )
}

/// Deletes a setting. Nothing changes if the bucket does not have it. From the level of stamps on, an empty row stays.
pub(super) fn delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &DeleteBucketSetting,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let key = key(bucket.id, command.kind)?;
    if txn.get(&key)?.is_none_or(|row| row.document.is_empty()) {
        return Ok(Reply::default());
    }
    let position = txn.next_version();
    if context.has_stamps() {
        let deleted = BucketSetting {
            kind: command.kind,
            document: Bytes::new(),
        };
        store(txn, context, bucket.id, deleted, position)?;
    } else {
        txn.delete(&key);
    }
    let changed = (position, command.kind);
    revise_at(txn, context, bucket, changed, command.origin.as_ref())
}

/// Stores the settings that a new bucket begins with, and returns their revision.
pub(super) fn begin_with(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: u64,
    settings: Vec<BucketSetting>,
) -> Result<Bytes, Stop> {
    if settings.is_empty() {
        return Ok(Bytes::new());
    }
    // A revision that no bucket ever had, not even before a restore from a backup.
    let revision = txn.next_version();
    for setting in settings {
        store(txn, context, bucket, setting, revision)?;
    }
    Ok(stamps::stored(Some(revision)))
}

/// Deletes all settings of a bucket that is being deleted.
pub(super) fn delete_all(txn: &mut Transaction<'_>, bucket: u64) -> Result<(), Stop> {
    let prefix = BucketSettingKey::keys_of(bucket);
    for (key, _) in txn.scan::<BucketSettingKey>(&prefix, limits::BUCKET_SETTINGS_MAX)? {
        txn.delete(&key);
    }
    Ok(())
}

fn store(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: u64,
    setting: BucketSetting,
    position: RowVersion,
) -> Result<(), Stop> {
    if setting.document.len() > limits::BUCKET_SETTING_LEN_MAX {
        return refuse(Refusal::TooLarge);
    }
    let key = key(bucket, setting.kind)?;
    let mut row = BucketSettingRow {
        document: setting.document,
        stamp: stamps::stored(context.has_stamps().then_some(position)),
        imports: Vec::new(),
    };
    if key == BucketSettingKey::of_import(bucket)
        && context.cluster()?.has_level(LEVEL_OF_SAFE_IMPORTS)
    {
        row.imports = imports::periods(txn.get(&key)?.unwrap_or_default(), &row);
    }
    txn.put(&key, &row);
    Ok(())
}

pub(crate) fn key(bucket: u64, kind: u32) -> Result<BucketSettingKey, Stop> {
    match u8::try_from(kind) {
        Ok(kind @ 1..) if usize::from(kind) <= limits::BUCKET_SETTINGS_MAX => {
            Ok(BucketSettingKey { bucket, kind })
        }
        _ => malformed("kind of setting"),
    }
}

/// Writes the changed row of a bucket with a new revision of its settings, and returns the revision.
pub(crate) fn revise(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut bucket: Bucket,
    part: BucketPart,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let position = txn.next_version();
    let stamp = stamps::stored(context.has_stamps().then_some(position));
    match part {
        BucketPart::None | BucketPart::Fork => {}
        BucketPart::Versioning => bucket.versioning_stamp = stamp,
        BucketPart::ObjectLock => bucket.lock_stamp = stamp,
        BucketPart::SiteOptions => bucket.site_options.get_or_insert_default().stamp = stamp,
    }
    if part == BucketPart::Versioning {
        let changing = BucketEvent::ChangingVersioning(&mut bucket, position);
        hooks::on_bucket(txn, context, changing)?;
    }
    let changed = (position, part as u32);
    revise_at(txn, context, bucket, changed, origin)
}

/// As [`revise`], after the change of a setting has drawn the revision.
fn revise_at(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: Bucket,
    (position, setting): (RowVersion, u32),
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let version = Bytes::copy_from_slice(&position.to_bytes());
    let settings = version.clone();
    let bucket = Bucket { settings, ..bucket };
    txn.put(&BucketKey(bucket.id), &bucket);
    let record = ChangeRecord {
        setting,
        ..changes::of_bucket(ChangeEvent::BucketChanged, &bucket)
    };
    changes::log_at(txn, context, position, record, origin)?;
    Ok(Reply {
        version,
        ..Reply::default()
    })
}

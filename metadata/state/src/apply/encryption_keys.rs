//! The keys that encrypt the keys of objects.
//!
//! ```text
//!               ┌── rotate        ┌── schedule the deletion ──> Deleting ── the time has come ──> Deleted
//!   create ──> Enabled <──> Disabled                               │                        (the row stays)
//!                 ^                                                │
//!                 └────────────────────── enable ──────────────────┘
//! ```
//!
//! Without its key, an object can never be read again. So a version is removed only by a deletion that was scheduled
//! before, and only while the clock can be trusted.

use cairn_model::format_version::LEVEL_OF_ENCRYPTION;
use cairn_model::limits;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::{
    ChangeEncryptionKey, ChangeEvent, ChangeRecord, EncryptionKey, KeyState, KeyVersion, Refusal,
    Reply,
};

use super::{Context, Stop, Transaction, changes, clock, malformed, refuse};
use crate::keyspace::KeyKind as _;
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::sites::hooks;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// Whether the cluster has reached the level of encryption. Below it, the commands have the outcome that
/// builds without encryption give them.
pub(super) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_ENCRYPTION)
}

/// Creates or changes a key.
pub(super) fn change(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: ChangeEncryptionKey,
) -> Result<Reply, Stop> {
    if !(1..=limits::ENCRYPTION_KEY_ID_LEN_MAX).contains(&command.id.len()) {
        return malformed("the ID of an encryption key has a wrong length");
    }
    let place = EncryptionKeyKey(command.id);
    let known = txn.get(&place)?;
    let stamp = changes::stamp(txn, context);
    let Some(change) = command.change else {
        return malformed("no change of an encryption key");
    };
    let mut row = match (known, change.clone()) {
        (None, Change::Add(version)) => create(txn, context, &place, version)?,
        (None, _) => return refuse(Refusal::NoSuchKey),
        // Its ID is never given to another key.
        (Some(key), _) if key.state() == KeyState::Deleted => return refuse(Refusal::NoSuchKey),
        (Some(key), Change::Add(version)) => rotate(context, key, version)?,
        (Some(key), Change::Set(state)) => set(key, state)?,
        (Some(key), Change::DeleteAfterMs(after_ms)) => schedule(context, key, after_ms)?,
        (Some(key), Change::Delete(_)) => delete(txn, context, key)?,
    };
    hooks::on_encryption_key(txn, context, &mut row, &change, stamp)?;
    txn.put(&place, &row);
    let record = ChangeRecord {
        event: ChangeEvent::EncryptionKeyChanged.into(),
        name: row.id,
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, stamp, record, command.origin.as_ref())?;
    Ok(Reply::default())
}

fn create(
    txn: &Transaction<'_>,
    context: &Context,
    place: &EncryptionKeyKey,
    version: KeyVersion,
) -> Result<EncryptionKey, Stop> {
    let most = limits::ENCRYPTION_KEYS_MAX;
    let all = txn.scan::<EncryptionKeyKey>(&[EncryptionKeyKey::PREFIX], most)?;
    if all.len() == most {
        return refuse(Refusal::TooMany);
    }
    let key = EncryptionKey {
        id: place.0.clone(),
        ..EncryptionKey::default()
    };
    rotate(context, key, version)
}

/// Adds a version, which encrypts new objects from now on. The older ones decrypt what they have encrypted.
fn rotate(
    context: &Context,
    mut key: EncryptionKey,
    version: KeyVersion,
) -> Result<EncryptionKey, Stop> {
    if key.state() != KeyState::Enabled {
        return refuse(Refusal::InUse);
    }
    if !(1..=limits::SEALED_KEY_LEN_MAX).contains(&version.sealed.len()) {
        return malformed("an encrypted encryption key has a wrong length");
    }
    if key.versions.len() >= limits::ENCRYPTION_KEY_VERSIONS_MAX {
        return refuse(Refusal::TooMany);
    }
    let last = key.versions.last().map_or(0, |version| version.number);
    // Another gateway has created or rotated the key at the same time.
    if version.number != last + 1 {
        return refuse(Refusal::RowChanged);
    }
    key.versions.push(KeyVersion {
        created_ms: context.now_ms,
        stamp: bytes::Bytes::new(),
        ..version
    });
    Ok(key)
}

/// Enables or disables a key. Enabling it also cancels its deletion.
fn set(key: EncryptionKey, state: i32) -> Result<EncryptionKey, Stop> {
    match KeyState::try_from(state) {
        Ok(KeyState::Enabled | KeyState::Disabled) => Ok(EncryptionKey {
            state,
            delete_at_ms: 0,
            wait_ms: 0,
            knew: bytes::Bytes::new(),
            is_kept: false,
            ..key
        }),
        _ => malformed("state of an encryption key"),
    }
}

fn schedule(context: &Context, key: EncryptionKey, after_ms: u64) -> Result<EncryptionKey, Stop> {
    if after_ms > limits::ENCRYPTION_KEY_DELETION_DAYS_MAX * DAY_MS {
        return malformed("the deletion of an encryption key is too far away");
    }
    let mut key = set(key, KeyState::Disabled.into())?;
    key.set_state(KeyState::Deleting);
    key.delete_at_ms = context.now_ms + after_ms;
    Ok(key)
}

/// Whether the next step of a scheduled deletion can be taken: its waiting period begins, or the key is deleted.
pub(crate) fn is_due(
    txn: &Transaction<'_>,
    key: &EncryptionKey,
    now_ms: u64,
) -> Result<bool, Stop> {
    Ok(key.state() == KeyState::Deleting
        && !hooks::delays_key_deletion(txn, key, now_ms)?
        && (key.wait_ms != 0 || key.delete_at_ms <= now_ms))
}

/// Deletes a key for good. At a site, the first call begins the waiting period.
fn delete(
    txn: &Transaction<'_>,
    context: &Context,
    key: EncryptionKey,
) -> Result<EncryptionKey, Stop> {
    clock::require_expiry(txn, context)?;
    if !is_due(txn, &key, context.now_ms)? {
        return refuse(Refusal::TooSoon);
    }
    if key.wait_ms != 0 {
        return Ok(EncryptionKey {
            delete_at_ms: key
                .delete_at_ms
                .max(context.now_ms.saturating_add(key.wait_ms)),
            wait_ms: 0,
            ..key
        });
    }
    Ok(EncryptionKey {
        id: key.id,
        state: KeyState::Deleted.into(),
        stamp: key.stamp,
        knew: key.knew,
        ..EncryptionKey::default()
    })
}

//! Answers with encryption keys, whose versions are encrypted with the master key.

use std::ops::Bound;

use cairn_model::limits;
use cairn_wire::metadata::{EncryptionKeysAnswer, GetEncryptionKeys, KeyState};

use super::{Rows, page_size, second};
use crate::apply::encryption_keys::is_due;
use crate::apply::{ApplyError, Stop, Transaction};
use crate::keyspace::KeyKind as _;
use crate::keyspace::encryption_key::EncryptionKeyKey;

/// An encryption key, or a page of all of them.
pub(super) fn get(
    rows: &Rows<'_>,
    query: GetEncryptionKeys,
) -> Result<EncryptionKeysAnswer, ApplyError> {
    let mut answer = EncryptionKeysAnswer::default();
    if !query.id.is_empty() {
        answer.keys.extend(rows.get(&EncryptionKeyKey(query.id))?);
        return Ok(answer);
    }
    let limit = page_size(query.limit, limits::ENCRYPTION_KEYS_PER_ANSWER);
    let after = EncryptionKeyKey(query.after).encode();
    let from = Bound::Excluded(after.as_slice());
    for row in rows.scan_from::<EncryptionKeyKey>(from, &[EncryptionKeyKey::PREFIX]) {
        if answer.keys.len() == limit {
            answer.truncated = true;
            break;
        }
        answer.keys.push(second(row)?);
    }
    Ok(answer)
}

/// Whether the store has any encryption key. The row of a deleted key stays.
pub(super) fn exist(rows: &Rows<'_>) -> Result<bool, ApplyError> {
    let mut keys = rows.scan::<EncryptionKeyKey>(&[EncryptionKeyKey::PREFIX]);
    Ok(keys.next().transpose()?.is_some())
}

/// The ID of a key that is due for deletion, or for the beginning of its waiting period.
pub(super) fn due(rows: &Rows<'_>, now_ms: u64) -> Result<Option<String>, ApplyError> {
    for row in rows.scan::<EncryptionKeyKey>(&[EncryptionKeyKey::PREFIX]) {
        let (EncryptionKeyKey(id), key) = row?;
        if key.state() == KeyState::Deleting
            && is_due(&Transaction::new(rows.0)?, &key, now_ms).map_err(Stop::into_damage)?
        {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

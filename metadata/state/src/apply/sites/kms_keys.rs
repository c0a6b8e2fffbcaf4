//! KMS keys as sites share them. Their versions are united, and the newest state wins.
//!
//! Each site deletes a key by itself, after all others have confirmed that the deletion is scheduled. The deletion keeps the
//! stamp of the scheduling, so a site that has enabled the key since brings it back.

use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_sites::Stamp;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::{ChangeEvent, ChangeRecord, EncryptionKey, KeyState, KeyVersion};

use super::{Source, encoding, progress};
use crate::apply::{Context, Stop, Transaction, malformed, stamps};
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::ProgressKey;

/// Adds the stamp of a client's change to the row that has the change.
pub(in crate::apply) fn note_change(
    key: &mut EncryptionKey,
    change: &Change,
    position: RowVersion,
) {
    let stamp = stamps::stored(Some(position));
    match (change, key.versions.last_mut()) {
        (Change::Add(_), Some(added)) => added.stamp = stamp,
        (Change::Set(_) | Change::DeleteAfterMs(_), _) => {
            (key.stamp, key.position) = (stamp.clone(), stamp)
        }
        (Change::Add(_) | Change::Delete(_), _) => {}
    }
}

/// Whether all other sites know the state of a key.
pub(crate) fn is_confirmed(txn: &Transaction<'_>, key: &EncryptionKey) -> Result<bool, Stop> {
    match txn.get(&ProgressKey)? {
        Some(_) => Ok(progress::load(txn)?
            .progress
            .may_purge(encoding::stamp(&key.position)?)),
        None => Ok(true),
    }
}

/// The stamps of the state and of all versions.
pub(crate) fn stamps_of(key: &EncryptionKey) -> Result<Vec<Stamp>, Stop> {
    let all = key
        .versions
        .iter()
        .map(|version| &version.stamp)
        .chain([&key.stamp]);
    all.map(|stamp| encoding::stamp(stamp)).collect()
}

pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: EncryptionKey,
) -> Result<(), Stop> {
    let is_version =
        |version: &KeyVersion| (1..=limits::SEALED_KEY_LEN_MAX).contains(&version.sealed.len());
    if !(1..=limits::ENCRYPTION_KEY_ID_LEN_MAX).contains(&received.id.len())
        || !received.versions.iter().all(is_version)
    {
        return malformed("a KMS key of another site");
    }
    source.check(stamps_of(&received)?)?;
    let place = EncryptionKeyKey(received.id.clone());
    let own = txn.get(&place)?;
    let mut merged = merged(own.clone(), received);
    if own.as_ref() == Some(&merged) {
        return Ok(());
    }
    let change = ChangeRecord {
        event: ChangeEvent::EncryptionKeyChanged.into(),
        name: place.0.clone(),
        ..ChangeRecord::default()
    };
    merged.position = stamps::stored(Some(source.log(txn, context, change)?));
    txn.put(&place, &merged);
    Ok(())
}

fn merged(own: Option<EncryptionKey>, received: EncryptionKey) -> EncryptionKey {
    let Some(mut key) = own else {
        return received;
    };
    if received.stamp > key.stamp {
        (key.state, key.delete_at_ms, key.stamp) =
            (received.state, received.delete_at_ms, received.stamp);
    }
    // The sort is stable, so the own one of two equal versions stays. The other one is encrypted with another nonce.
    key.versions.extend(received.versions);
    key.versions
        .sort_by_key(|version| (version.number, version.stamp.clone()));
    key.versions.dedup_by(|one, other| {
        one.number == other.number
            && (one.stamp == other.stamp || planted(Bug::ExchangeKeyVersionLost))
    });
    if key.state() == KeyState::Deleted {
        key.versions.clear();
    }
    key
}

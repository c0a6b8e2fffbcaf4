//! KMS keys as sites share them. Their versions are united, and the newest state wins.
//!
//! Each site deletes a key by itself, and its waiting period begins when all others have confirmed that the deletion is
//! scheduled. The deletion keeps the stamp of the scheduling, so a site that has enabled the key since brings it back.
//!
//! The scheduling carries the vector of its site. A site that has a version with the key that this vector does not cover cancels
//! the deletion. It does so in the entry that brings the scheduling, so its confirmation cannot arrive without the cancellation.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_sites::Stamp;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::{
    Attributes, ChangeEvent, ChangeRecord, EncryptionKey, EncryptionMode, KeyState, KeyVersion,
    RestrictionKind, SiteRestriction,
};

use super::{Source, encoding, progress, restrictions};
use crate::apply::{Context, Stop, Transaction, changes, malformed, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::round::OwedKey;
use crate::keyspace::site::ProgressKey;

/// Adds the stamp of a client's change to the row that has the change, and what this site knows to a scheduled deletion.
pub(crate) fn on_encryption_key(
    txn: &Transaction<'_>,
    context: &Context,
    key: &mut EncryptionKey,
    change: &Change,
    position: Option<RowVersion>,
) -> Result<(), Stop> {
    if let Change::DeleteAfterMs(wait_ms) = *change
        && tracks_uses(context)
    {
        let mut knew = progress::load(txn)?.progress.vector;
        knew.join(&encoding::vector(&key.uses)?);
        key.knew = encoding::vector_bytes(&knew);
        key.wait_ms = wait_ms;
    }
    if position.is_none() || !context.is_site() {
        return Ok(());
    }
    let stamp = stamps::stored(position);
    match (change, key.versions.last_mut()) {
        (Change::Add(_), Some(added)) => added.stamp = stamp,
        (Change::Set(_) | Change::DeleteAfterMs(_), _) => {
            (key.stamp, key.position) = (stamp.clone(), stamp)
        }
        (Change::Add(_) | Change::Delete(_), _) => {}
    }
    Ok(())
}

fn tracks_uses(context: &Context) -> bool {
    context.is_site() && context.has_level(LEVEL_OF_ROUNDS)
}

/// The key of a version, if that key can be deleted.
fn deletable_key(attributes: Option<&Attributes>) -> Option<&str> {
    let encryption = attributes?.encryption.as_ref()?;
    let key = encryption.key.as_str();
    (encryption.mode() == EncryptionMode::Kms && key != DEFAULT_KEY).then_some(key)
}

/// Notes the key of a version that a client or another site has written or given another key.
pub(crate) fn note_use(
    txn: &mut Transaction<'_>,
    context: &Context,
    row: &ObjectRow,
) -> Result<(), Stop> {
    let Some(id) = deletable_key(row.attributes.as_ref()).filter(|_| tracks_uses(context)) else {
        return Ok(());
    };
    let place = EncryptionKeyKey(id.to_owned());
    let Some(mut key) = txn.get(&place)? else {
        return Ok(());
    };
    let written = RowVersion::from_bytes(&row.version).map(encoding::timed);
    let changed = row
        .stamps
        .as_ref()
        .map(|one| encoding::stamp(&one.encryption));
    let used = written.max(changed.transpose()?).unwrap_or_default();
    let mut uses = encoding::vector(&key.uses)?;
    if used != Stamp::default()
        && uses.include(used)
        && uses.stamps().count() <= limits::SITE_NUMBERS_MAX
    {
        key.uses = encoding::vector_bytes(&uses);
        if has_unknown_use(&key)? {
            cancel_deletion(txn, context, &mut key)?;
        }
        txn.put(&place, &key);
    }
    Ok(())
}

/// Whether this site can still save a key whose deletion was scheduled without knowing of a use.
fn has_unknown_use(key: &EncryptionKey) -> Result<bool, Stop> {
    if !matches!(key.state(), KeyState::Deleting | KeyState::Deleted) || key.versions.is_empty() {
        return Ok(false);
    }
    let (uses, knew) = (encoding::vector(&key.uses)?, encoding::vector(&key.knew)?);
    if knew.is_empty() {
        // An older release has scheduled it, or passed it on.
        return Ok(uses.newest() > Some(encoding::stamp(&key.stamp)?));
    }
    Ok(!knew.covers_all(&uses))
}

/// Leaves a key disabled, as a change of this site.
fn cancel_deletion(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &mut EncryptionKey,
) -> Result<(), Stop> {
    let position = txn.next_version();
    key.set_state(KeyState::Disabled);
    key.stamp = stamps::stored(Some(position));
    key.position = key.stamp.clone();
    (key.delete_at_ms, key.wait_ms, key.is_kept) = (0, 0, true);
    key.knew.clear();
    changes::log_at(txn, context, position, record(key), None)?;
    report_kept(txn, context, key)
}

fn record(key: &EncryptionKey) -> ChangeRecord {
    ChangeRecord {
        event: ChangeEvent::EncryptionKeyChanged.into(),
        name: key.id.clone(),
        ..ChangeRecord::default()
    }
}

fn report_kept(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &EncryptionKey,
) -> Result<(), Stop> {
    let restriction = SiteRestriction {
        kind: RestrictionKind::KeyKept.into(),
        name: key.id.clone(),
        ..SiteRestriction::default()
    };
    restrictions::report(txn, context, restriction)
}

/// Whether a site has not confirmed a scheduled deletion, or a version that has not arrived may need the key.
pub(crate) fn delays_key_deletion(
    txn: &Transaction<'_>,
    key: &EncryptionKey,
    now_ms: u64,
) -> Result<bool, Stop> {
    let is_last_step = key.wait_ms == 0 && key.delete_at_ms <= now_ms;
    Ok(!is_confirmed(txn, key)? || is_last_step && may_be_owed(txn, &key.id)?)
}

/// Whether a version that has not arrived may need a key. Confirmations pass such versions.
fn may_be_owed(txn: &Transaction<'_>, id: &str) -> Result<bool, Stop> {
    let most = limits::LIST_KEYS_MAX;
    match txn.counters().owed {
        0 => Ok(false),
        owed if owed > u64::from(most) => Ok(true),
        _ => {
            let owed = txn.scan::<OwedKey>(&[OwedKey::PREFIX], most as usize)?;
            let mut versions = owed.iter().filter_map(|(_, row)| row.version.as_ref());
            Ok(versions.any(|one| deletable_key(one.attributes.as_ref()) == Some(id)))
        }
    }
}

/// Whether all other sites know the state of a key.
fn is_confirmed(txn: &Transaction<'_>, key: &EncryptionKey) -> Result<bool, Stop> {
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
    mut received: EncryptionKey,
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
    received.uses.clear();
    if !tracks_uses(context) {
        // Voters of older builds do not know these fields.
        (received.wait_ms, received.knew, received.is_kept) = (0, Bytes::new(), false);
    }
    let mut merged = merged(own.clone(), received);
    if tracks_uses(context) && has_unknown_use(&merged)? {
        cancel_deletion(txn, context, &mut merged)?;
        txn.put(&place, &merged);
        return Ok(());
    }
    if merged.state() == KeyState::Deleted && own.is_some() {
        merged.versions.clear();
    }
    if own.as_ref() == Some(&merged) {
        return Ok(());
    }
    if merged.is_kept && own.is_some_and(|own| !own.is_kept) {
        report_kept(txn, context, &merged)?;
    }
    merged.position = stamps::stored(Some(source.log(txn, context, record(&merged))?));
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
        (key.wait_ms, key.knew, key.is_kept) = (received.wait_ms, received.knew, received.is_kept);
    }
    // The sort is stable, so the own one of two equal versions stays. The other one is encrypted with another nonce.
    key.versions.extend(received.versions);
    key.versions
        .sort_by_key(|version| (version.number, version.stamp.clone()));
    key.versions.dedup_by(|one, other| {
        one.number == other.number
            && (one.stamp == other.stamp || planted(Bug::ExchangeKeyVersionLost))
    });
    key
}

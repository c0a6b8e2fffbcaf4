//! Adds rows to a queue, and removes the waiting rows that they supersede.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_sites::Row as _;
use cairn_sites::settings::CREATION;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{SharedBucket, SharedRow, SharedVersion};

use super::needs::{self, Effect};
use super::queue::{Queue, name_of, row_of};
use crate::apply::{ApplyError, Stop, Transaction, malformed, stamps};
use crate::keyspace::Present;
use crate::keyspace::round::{QueuedKey, QueuedNameKey, QueuedRow};
use crate::sites::{version_row, versions};

/// The waiting rows of a key that a new row is compared with: a few versions, each with its annotations.
const NAMES_MAX: usize = 4 * limits::ANNOTATIONS_MAX as usize;

/// Adds a row that the peer has read when it had this vector.
pub(super) fn add(
    txn: &mut Transaction<'_>,
    queue: &mut Queue,
    row: Row,
    vector: &Bytes,
) -> Result<(), Stop> {
    let position = queue.note_arrival(txn);
    let mut place = queue.place(position);
    let mut queued = QueuedRow {
        vector: vector.clone(),
        ..QueuedRow::default()
    };
    let row = match (name_of(place, &row), row) {
        (_, Row::Bucket(bucket)) => return add_bucket(txn, queue, bucket, queued),
        (None, Row::Version(version)) if version.owed.is_some() => Row::Version(version),
        (Some(name), Row::Version(mut version)) => {
            if needs::effect(txn, &version)? != Effect::Keeps {
                queue.row.last_removal = queue.row.last.clone();
            }
            place = make_room(txn, queue, &name, &mut version)?;
            queued.sender_domain = version.domain;
            Row::Version(version)
        }
        (Some(name), Row::Annotation(annotation)) => {
            for (earlier, _) in txn.scan::<QueuedNameKey>(&name.keys_of_name(), NAMES_MAX)? {
                supersede(txn, queue, earlier.row, position)?;
            }
            queued.sender_domain = domain_of_version(txn, name)?;
            Row::Annotation(annotation)
        }
        // The later row can take back a grant of the earlier one, so that one leaves even a sealed round.
        (Some(name), Row::Record(record)) => {
            for (earlier, _) in txn.scan::<QueuedNameKey>(&name.keys_of_name(), NAMES_MAX)? {
                let row = waiting(txn, earlier.row)?;
                queue.remove(txn, earlier.row, row)?;
            }
            Row::Record(record)
        }
        (None, Row::Version(_) | Row::Annotation(_)) => return malformed("a version is 12 bytes"),
        (_, other) => other,
    };
    if let Some(name) = name_of(place, &row) {
        txn.put(&name, &Present {});
    }
    let missing = needs::missing_bytes(txn, &row)?;
    queued.missing_bytes = missing.unwrap_or_default();
    queued.row = Some(SharedRow { row: Some(row) });
    if needs::content_of(&queued).is_some() {
        queue.row.last_with_chunks = queue.row.last.clone();
    }
    queue.row.rows += 1;
    queue.row.missing_bytes = queue.row.missing_bytes.saturating_add(queued.missing_bytes);
    txn.put(&place, &queued);
    Ok(())
}

/// A long bucket row arrives in pieces, of which the first has its creation.
fn add_bucket(
    txn: &mut Transaction<'_>,
    queue: &Queue,
    mut bucket: SharedBucket,
    mut queued: QueuedRow,
) -> Result<(), Stop> {
    let place = QueuedKey::of_later_bucket(queue.id);
    let has_kind = |bucket: &SharedBucket, kind| bucket.settings.iter().any(|one| one.kind == kind);
    if !has_kind(&bucket, CREATION)
        && let Some(earlier) = txn.get(&place)?
        && let Some(Row::Bucket(earlier)) = row_of(&earlier)
    {
        let mut settings = earlier.settings.clone();
        settings.retain(|one| !has_kind(&bucket, one.kind));
        bucket.settings.extend(settings);
    }
    let row = Some(Row::Bucket(bucket));
    queued.row = Some(SharedRow { row });
    txn.put(&place, &queued);
    Ok(())
}

fn waiting(txn: &Transaction<'_>, place: QueuedKey) -> Result<QueuedRow, Stop> {
    txn.get(&place)?
        .ok_or_else(|| ApplyError::Inconsistent("a name without its waiting row").into())
}

/// The domain of an annotation's chunks at the peer. Its version always arrives before it, and in the same round.
fn domain_of_version(txn: &Transaction<'_>, name: QueuedNameKey) -> Result<u64, Stop> {
    let annotation = String::new();
    let prefix = QueuedNameKey { annotation, ..name }.keys_of_name();
    match txn.scan::<QueuedNameKey>(&prefix, NAMES_MAX)?.pop() {
        Some((version, _)) => Ok(waiting(txn, version.row)?.sender_domain),
        None => Ok(0),
    }
}

/// Supersedes the rows that a version deletes or replaces, and returns its place. A version that has only changed keeps the
/// place of its earlier row, which precedes its annotations and what depends on it.
fn make_room(
    txn: &mut Transaction<'_>,
    queue: &mut Queue,
    name: &QueuedNameKey,
    message: &mut SharedVersion,
) -> Result<QueuedKey, Stop> {
    let (_, row) = versions::of_message(message.clone())?;
    let version = version_row::read(&row)?;
    let prefix = if version.replaced.is_empty() {
        name.keys_of_version()
    } else {
        name.keys_of_key()
    };
    let mut place = name.row;
    let mut ended = None;
    // The row of a version precedes those of its annotations.
    for (other, _) in txn.scan::<QueuedNameKey>(&prefix, NAMES_MAX)? {
        if !other.annotation.is_empty() {
            if ended == Some(other.version) {
                supersede(txn, queue, other.row, name.row.position)?;
            }
            continue;
        }
        let queued = waiting(txn, other.row)?;
        let Some(Row::Version(earlier)) = row_of(&queued) else {
            return Err(ApplyError::Inconsistent("the name of another waiting row").into());
        };
        let is_same = other.version == name.version;
        if is_same && !version.is_tombstone() {
            if !queue.is_sealed(other.row.position) {
                message.entry = earlier.entry;
                place = other.row;
                queue.remove(txn, place, queued)?;
            }
            continue;
        }
        let (_, earlier) = versions::of_message((**earlier).clone())?;
        let older = version_row::read(&earlier)?;
        let is_replaced = !earlier.versioned && !older.is_tombstone() && version.replaces(&older);
        if is_same || is_replaced {
            ended = Some(other.version);
            supersede(txn, queue, other.row, name.row.position)?;
        }
    }
    Ok(place)
}

/// A row of the round stays, because the round leads to a moment before the later row.
fn supersede(
    txn: &mut Transaction<'_>,
    queue: &mut Queue,
    place: QueuedKey,
    later: RowVersion,
) -> Result<(), Stop> {
    let mut row = waiting(txn, place)?;
    if planted(Bug::ExchangeWaitsForDeleted) {
        return Ok(());
    }
    if !queue.is_sealed(place.position) {
        return queue.remove(txn, place, row);
    }
    if row.superseded.is_empty() {
        row.superseded = stamps::stored(Some(later));
        txn.put(&place, &row);
    }
    Ok(())
}

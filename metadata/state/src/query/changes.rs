//! Answers with the changes after a position of the change log, and finds changes that are too old.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, TimedVersion, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::{
    ChangeEvent, ChangeLogStatus, ChangeRecord, ChangesAnswer, GetChanges, GetReader, ListReaders,
    NamedReader, ReaderAnswer, ReadersAnswer,
};

use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::{ChangeKey, ReaderKey, TrimmedKey, TrimmedRow};
use crate::keyspace::cluster::{CountersKey, SettingsKey};
use crate::keyspace::replication::DestinationKey;
use crate::query::{QueryError, Rows, page_size};
use crate::sites::hooks;

/// The position of a reader that has seen everything before the first change of a new cluster.
const START: RowVersion = RowVersion {
    generation: 0,
    sequence: 0,
    ordinal: 0,
};

/// One page of changes. A reader that has missed changes gets the end of the log instead.
pub(crate) fn get(rows: &Rows<'_>, query: &GetChanges) -> Result<ChangesAnswer, QueryError> {
    let limit = page_size(query.limit, limits::CHANGES_PER_ANSWER);
    if limit == 0 {
        return Ok(ChangesAnswer {
            position: end(rows)?,
            ..ChangesAnswer::default()
        });
    }
    let before_oldest = before_oldest(&trimmed(rows)?);
    let gap = || {
        Ok(ChangesAnswer {
            position: end(rows)?,
            gap: true,
            ..ChangesAnswer::default()
        })
    };
    let mut answer = ChangesAnswer::default();
    let after = match RowVersion::from_bytes(&query.after) {
        Some(after) if after != before_oldest && rows.get(&ChangeKey(after))?.is_none() => {
            return gap();
        }
        Some(after) => after,
        None if !query.after.is_empty() => {
            return Err(QueryError::Malformed("a position is 12 bytes"));
        }
        None if query.since_ms == 0 => before_oldest,
        None => {
            let last = TimedVersion::last_of(query.since_ms.min(TimedVersion::TIME_MAX));
            let since = RowVersion::from(last);
            if before_oldest.to_bytes() > since.to_bytes() {
                return gap();
            }
            since
        }
    };
    // A time is no position at which a reader can continue, so the position stays empty until a change follows.
    if query.since_ms == 0 || !query.after.is_empty() {
        answer.position = to_bytes(after);
    }
    let from = ChangeKey(after).encode();
    let found = rows.scan_from::<ChangeKey>(Bound::Excluded(&from), &[ChangeKey::PREFIX]);
    for (read, row) in found.enumerate() {
        let (ChangeKey(position), row) = row?;
        if answer.changes.len() >= limit || read >= limits::CHANGES_SCAN_MAX {
            answer.more = true;
            break;
        }
        answer.position = to_bytes(position);
        if query.bucket == 0 || query.bucket == row.bucket {
            let position = answer.position.clone();
            answer.changes.push(ChangeRecord { position, ..row });
        }
    }
    Ok(answer)
}

/// Where a reader of the log is.
pub(crate) fn reader(rows: &Rows<'_>, query: GetReader) -> Result<ReaderAnswer, ApplyError> {
    let row = rows.get(&ReaderKey(query.name))?.unwrap_or_default();
    Ok(ReaderAnswer {
        revision: row.revision,
        document: row.document,
    })
}

/// One page of the readers whose names have a prefix.
pub(crate) fn readers(rows: &Rows<'_>, query: ListReaders) -> Result<ReadersAnswer, ApplyError> {
    let (prefix, after) = (
        ReaderKey(query.prefix).encode(),
        ReaderKey(query.after).encode(),
    );
    let from = if after < prefix {
        Bound::Included(prefix.as_slice())
    } else {
        Bound::Excluded(after.as_slice())
    };
    let mut answer = ReadersAnswer::default();
    for row in rows.scan_from::<ReaderKey>(from, &prefix) {
        if answer.readers.len() == limits::READERS_PER_ANSWER {
            answer.truncated = true;
            break;
        }
        let (ReaderKey(name), row) = row?;
        let (revision, document) = (row.revision, row.document);
        answer.readers.push(NamedReader {
            name,
            revision,
            document,
        });
    }
    Ok(answer)
}

fn to_bytes(position: RowVersion) -> Bytes {
    Bytes::copy_from_slice(&position.to_bytes())
}

/// The position before the oldest change: that of the last change that was deleted, or [`START`].
///
/// A reader may continue here or at a change in the log. Any other position is older than the log, or
/// belongs to a history that a restore from a backup has abandoned.
fn before_oldest(trimmed: &TrimmedRow) -> RowVersion {
    RowVersion::from_bytes(&trimmed.last).unwrap_or(START)
}

fn trimmed(rows: &Rows<'_>) -> Result<TrimmedRow, ApplyError> {
    Ok(rows.get(&TrimmedKey)?.unwrap_or_default())
}

/// The number of changes from which the length of the log is estimated.
const CHANGES_SAMPLED: usize = 64;

/// How many changes the log has, and how old they are.
pub(crate) fn status(rows: &Rows<'_>) -> Result<ChangeLogStatus, ApplyError> {
    let counters = rows.get(&CountersKey)?.unwrap_or_default();
    let trimmed = trimmed(rows)?;
    let from = ChangeKey(before_oldest(&trimmed)).encode();
    let oldest = rows.scan_from::<ChangeKey>(Bound::Excluded(&from), &[ChangeKey::PREFIX]);
    let oldest: Vec<_> = oldest.take(CHANGES_SAMPLED).collect::<Result<_, _>>()?;
    let row_len =
        |(_, record): &(_, ChangeRecord)| from.len() + ChangeKey::encode_row(record).len();
    let mean_len = oldest.iter().map(row_len).sum::<usize>() / oldest.len().max(1);
    let changes = counters.changes.saturating_sub(trimmed.count);
    Ok(ChangeLogStatus {
        changes,
        oldest_ms: oldest.first().map_or(0, |(_, oldest)| oldest.time_ms),
        bytes: changes.saturating_mul(mean_len as u64),
    })
}

/// How much the log keeps.
#[derive(Clone, Copy)]
struct Kept {
    changes: u64,
    age_ms: u64,
}

impl Kept {
    /// What an operator has chosen, or the defaults.
    fn of(rows: &Rows<'_>) -> Result<Self, ApplyError> {
        let settings = rows.get(&SettingsKey)?.unwrap_or_default();
        let chosen = settings.change_log.unwrap_or_default();
        let or = |chosen: u64, default: u64| if chosen == 0 { default } else { chosen };
        Ok(Self {
            changes: or(chosen.changes, limits::CHANGES_KEPT_MAX),
            age_ms: or(chosen.age_ms, limits::CHANGES_KEPT_MS),
        })
    }

    /// What the log keeps for readers that are behind.
    fn for_readers(self) -> Self {
        Self {
            changes: self
                .changes
                .saturating_mul(limits::CHANGES_KEPT_FOR_READERS),
            age_ms: self.age_ms.saturating_mul(limits::CHANGES_KEPT_FOR_READERS),
        }
    }
}

/// The position before which changes are to be deleted, or `None` if there are none. What a reader has not seen yet is
/// kept for longer. A position is at most one entry's work away.
pub(crate) fn to_trim(rows: &Rows<'_>) -> Result<Option<Bytes>, ApplyError> {
    let kept = Kept::of(rows)?;
    let Some(before) = overdue(rows, kept)? else {
        return Ok(None);
    };
    let for_readers = kept.for_readers();
    match slowest_reader(rows, for_readers.age_ms)?.filter(|reader| *reader < before) {
        None => Ok(Some(before)),
        Some(reader) => {
            let seen = oldest(rows)?.filter(|oldest| to_bytes(*oldest) < reader);
            let forced = overdue(rows, for_readers)?;
            Ok(forced.max(seen.map(|_| reader)))
        }
    }
}

/// The oldest position among those of the readers that are registered. One that has not been heard of for `age_ms` counts
/// as removed, and one that has missed changes already needs none of those that are left.
fn slowest_reader(rows: &Rows<'_>, age_ms: u64) -> Result<Option<Bytes>, ApplyError> {
    let now_ms = rows.get(&CountersKey)?.unwrap_or_default().time_ms;
    let begin = to_bytes(before_oldest(&trimmed(rows)?));
    let readers = rows.scan::<ReaderKey>(&[ReaderKey::PREFIX]);
    let readers = readers.map(|row| row.map(|(_, reader)| (reader.revision, reader.position)));
    let destinations = rows.scan::<DestinationKey>(&[DestinationKey::PREFIX]);
    let destinations = destinations
        .map(|row| row.map(|(_, one)| (one.revision, one.reading.unwrap_or_default().position)));
    let mut slowest = hooks::slowest_peer(rows, &begin)?;
    for row in readers.chain(destinations) {
        let (revision, position) = row?;
        let renewed = RowVersion::from_bytes(&revision).and_then(RowVersion::timed);
        let is_alive = renewed.is_some_and(|renewed| renewed.time_ms + age_ms >= now_ms);
        if is_alive && !position.is_empty() && position >= begin {
            slowest = Some(match slowest {
                Some(slowest) => slowest.min(position),
                None => position,
            });
        }
    }
    Ok(slowest)
}

/// The position of the oldest change.
fn oldest(rows: &Rows<'_>) -> Result<Option<RowVersion>, ApplyError> {
    // The store keeps deleted rows for a while, so the search begins after them.
    let from = ChangeKey(before_oldest(&trimmed(rows)?)).encode();
    let mut found = rows.scan_from::<ChangeKey>(Bound::Excluded(&from), &[ChangeKey::PREFIX]);
    let first = found.next().transpose()?;
    Ok(first.map(|(ChangeKey(position), _)| position))
}

/// The position before which all changes are more than the log keeps.
fn overdue(rows: &Rows<'_>, kept: Kept) -> Result<Option<Bytes>, ApplyError> {
    let counters = rows.get(&CountersKey)?.unwrap_or_default();
    let trimmed = trimmed(rows)?;
    let surplus = counters
        .changes
        .saturating_sub(trimmed.count)
        .saturating_sub(kept.changes);
    // The store keeps deleted rows for a while, so the search begins after them.
    let from = ChangeKey(before_oldest(&trimmed)).encode();
    let found = rows.scan_from::<ChangeKey>(Bound::Excluded(&from), &[ChangeKey::PREFIX]);
    let is_suspended = rows.is_expiry_suspended(&counters)?;
    let mut before = None;
    for (place, row) in (0..).zip(found.take(limits::TRIM_CHANGES_PER_ENTRY)) {
        let (ChangeKey(position), row) = row?;
        if place > 0 {
            before = Some(to_bytes(position));
        }
        let is_old = row.time_ms.saturating_add(kept.age_ms) < counters.time_ms;
        if place >= surplus && (!is_old || is_suspended) {
            break;
        }
        // The newest change has no successor to name. It usually stays, but a deleted name must not stay in an idle store.
        if records_deletion(&row) {
            before = position_after(position).or(before);
        }
    }
    Ok(before)
}

/// The lowest position above this one.
fn position_after(position: RowVersion) -> Option<Bytes> {
    let ordinal = position.ordinal.checked_add(1)?;
    Some(to_bytes(RowVersion {
        ordinal,
        ..position
    }))
}

/// Whether a change has the name of something that it has deleted.
#[must_use]
pub fn records_deletion(record: &ChangeRecord) -> bool {
    !record.renamed_from.is_empty()
        || matches!(
            record.event(),
            ChangeEvent::ObjectDeleted
                | ChangeEvent::LifecycleDeleted
                | ChangeEvent::AnnotationDeleted
                | ChangeEvent::BucketDeleted
                | ChangeEvent::AccountClosed
                | ChangeEvent::RecordDeleted
                | ChangeEvent::AccessKeyDeleted
        )
}

/// The position of the newest change.
pub(crate) fn end(rows: &Rows<'_>) -> Result<Bytes, ApplyError> {
    let (from, to) = ([ChangeKey::PREFIX], prefix_end(&[ChangeKey::PREFIX]));
    let last = rows
        .0
        .scan_back(Bound::Included(&from), to.as_ref().map(Vec::as_slice))
        .next();
    match last {
        Some(row) => {
            let ChangeKey(position) = ChangeKey::decode(&row?.0)?;
            Ok(to_bytes(position))
        }
        None => Ok(to_bytes(before_oldest(&trimmed(rows)?))),
    }
}

//! The queue of a bucket, and the rows in it.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{BucketQueue, BucketRound, QueueName, SiteMoment};

use super::inbox::{self, OpenInbox, position};
use super::merging::Work;
use crate::apply::{Stop, Transaction, malformed, manifests, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::round::{QueueKey, QueuedKey, QueuedNameKey, QueuedRow};
use crate::keyspace::site::SharedBucketKey;

/// The queues of an account in which a grant looks for deletions.
const ACCOUNT_QUEUES_MAX: usize = limits::COUNT_OBJECTS_PER_ENTRY;

/// A queue while a command reads or changes it.
pub(crate) struct Queue {
    pub(crate) key: QueueKey,
    pub(crate) row: BucketQueue,
    pub(super) id: RowVersion,
}

/// The key of the queue with a name.
pub(crate) fn key_of(name: &QueueName) -> Result<QueueKey, Stop> {
    let Some(inbox) = RowVersion::from_bytes(&name.inbox) else {
        return malformed("a position is 12 bytes");
    };
    let bucket = SharedBucketKey {
        name: name.bucket.clone(),
        owner: name.owner.clone(),
    };
    Ok(QueueKey { inbox, bucket })
}

/// Whether a bucket of an account waits for a deletion or an overwrite that may have arrived before a position.
pub(super) fn has_removals(
    txn: &Transaction<'_>,
    inbox: RowVersion,
    owner: &str,
    before: &Bytes,
) -> Result<bool, Stop> {
    let prefix = QueueKey::keys_of_owner(inbox, owner);
    let queues = txn.scan::<QueueKey>(&prefix, ACCOUNT_QUEUES_MAX)?;
    Ok(queues
        .iter()
        .any(|(_, queue)| queue.last_removal > queue.done && queue.first < *before))
}

impl Queue {
    pub(crate) fn of_row(key: QueueKey, row: BucketQueue) -> Result<Self, Stop> {
        let id = position(&row.id)?;
        Ok(Self { key, row, id })
    }

    pub(super) fn read(txn: &Transaction<'_>, key: QueueKey) -> Result<Option<Self>, Stop> {
        let row = txn.get(&key)?;
        row.map(|row| Self::of_row(key, row)).transpose()
    }

    pub(crate) fn named(txn: &Transaction<'_>, name: &QueueName) -> Result<Option<Self>, Stop> {
        Self::read(txn, key_of(name)?)
    }

    /// Begins the queue of a bucket that has all changes up to `complete_ms`.
    pub(super) fn begin(
        txn: &mut Transaction<'_>,
        inbox: &mut OpenInbox,
        bucket: SharedBucketKey,
        complete_ms: u64,
    ) -> Result<Self, Stop> {
        let id = inbox::draw(txn);
        inbox.row.queues += 1;
        let name = QueueName {
            inbox: inbox.row.id.clone(),
            owner: bucket.owner,
            bucket: bucket.name,
        };
        let key = key_of(&name)?;
        let row = BucketQueue {
            name: Some(name),
            member: inbox.member,
            first: id.clone(),
            done: id.clone(),
            complete: inbox.latest_vector(),
            complete_ms,
            id,
            ..BucketQueue::default()
        };
        Self::of_row(key, row)
    }

    pub(super) fn store(&self, txn: &mut Transaction<'_>) {
        txn.put(&self.key, &self.row);
    }

    /// Whether the queue has records of an account, and not the rows of a bucket.
    pub(super) fn has_grants(&self) -> bool {
        self.key.bucket.name.is_empty()
    }

    /// Whether the round has grants that must follow the deletions in other queues.
    pub(crate) fn awaits_removals(&self, txn: &Transaction<'_>) -> Result<bool, Stop> {
        match &self.row.round {
            Some(round) if self.has_grants() => {
                has_removals(txn, self.key.inbox, &self.key.bucket.owner, &round.last)
            }
            Some(_) | None => Ok(false),
        }
    }

    pub(super) fn place(&self, position: RowVersion) -> QueuedKey {
        let queue = self.id;
        QueuedKey { queue, position }
    }

    /// Whether a position belongs to the round.
    pub(super) fn is_sealed(&self, position: RowVersion) -> bool {
        let round = self.row.round.as_ref();
        round.is_some_and(|round| position.to_bytes()[..] <= round.last[..])
    }

    /// Draws the position of a change that arrives.
    pub(super) fn note_arrival(&mut self, txn: &mut Transaction<'_>) -> RowVersion {
        let position = txn.next_version();
        self.row.last = stamps::stored(Some(position));
        if let Some(round) = &mut self.row.round
            && round.followed.is_empty()
        {
            round.followed = self.row.last.clone();
        }
        position
    }

    /// Up to `most` rows after one position, and up to another.
    pub(crate) fn rows_between(
        &self,
        txn: &Transaction<'_>,
        after: &[u8],
        last: &[u8],
        most: usize,
    ) -> Result<Vec<(QueuedKey, QueuedRow)>, Stop> {
        if after >= last {
            return Ok(Vec::new());
        }
        let from = Bound::Excluded(self.place(position(after)?).encode());
        let end = Bound::Included(self.place(position(last)?).encode());
        Ok(txn.scan_range::<QueuedKey>((from, end), most)?)
    }

    /// Makes all rows the round. They are checked again, because later rows may have superseded some.
    pub(super) fn seal(
        &mut self,
        txn: &mut Transaction<'_>,
        moment: &SiteMoment,
    ) -> Result<(), Stop> {
        let later = QueuedKey::of_later_bucket(self.id);
        if let Some(row) = txn.get(&later)? {
            txn.delete(&later);
            txn.put(&QueuedKey::of_sealed_bucket(self.id), &row);
        }
        let head = moment.head.as_ref();
        self.row.round = Some(BucketRound {
            last: self.row.last.clone(),
            ready: self.row.done.clone(),
            vector: head.map(|head| head.vector.clone()).unwrap_or_default(),
            time_ms: moment.time_ms,
            ..BucketRound::default()
        });
        Ok(())
    }

    /// Notes that a row no longer lacks its chunks.
    pub(super) fn uncount_missing(&mut self, row: &mut QueuedRow) {
        let missing = std::mem::take(&mut row.missing_bytes);
        self.row.missing_bytes = self.row.missing_bytes.saturating_sub(missing);
    }

    /// Deletes a row, and releases its chunks.
    pub(super) fn remove(
        &mut self,
        txn: &mut Transaction<'_>,
        place: QueuedKey,
        mut row: QueuedRow,
    ) -> Result<(), Stop> {
        txn.delete(&place);
        if let Some(name) = row_of(&row).and_then(|row| name_of(place, row)) {
            txn.delete(&name);
        }
        self.row.rows = self.row.rows.saturating_sub(1);
        self.uncount_missing(&mut row);
        match &row.attached {
            Some(content) => manifests::release(txn, row.domain, content),
            None => Ok(()),
        }
    }

    /// Drops the next rows of an abandoned queue.
    pub(super) fn drop_rows(mut self, txn: &mut Transaction<'_>) -> Result<Work, Stop> {
        self.row.round = None;
        let most = limits::SITE_ROWS_PER_ENTRY;
        let rows = self.rows_between(txn, &self.row.done, &self.row.last, most)?;
        let has_more = rows.len() == most;
        for (place, row) in rows {
            self.row.done = stamps::stored(Some(place.position));
            self.remove(txn, place, row)?;
        }
        if has_more {
            self.store(txn);
            return Ok(Work::Remains);
        }
        txn.delete(&QueuedKey::of_sealed_bucket(self.id));
        txn.delete(&QueuedKey::of_later_bucket(self.id));
        txn.delete(&self.key);
        Ok(Work::Ended)
    }
}

pub(super) fn row_of(row: &QueuedRow) -> Option<&Row> {
    row.row.as_ref()?.row.as_ref()
}

/// The key by which later rows find a version, an annotation or a record.
pub(super) fn name_of(place: QueuedKey, row: &Row) -> Option<QueuedNameKey> {
    let (key, version, annotation) = match row {
        // What the peer is owed itself supersedes nothing.
        Row::Version(one) if one.owed.is_some() => return None,
        Row::Version(one) => (&one.key, &one.version, String::new()),
        Row::Annotation(one) => (&one.key, &one.version, one.name.clone()),
        Row::Record(one) => {
            let record = one.record.as_ref()?;
            return Some(QueuedNameKey {
                row: place,
                key: record.kind.to_be_bytes().to_vec(),
                version: RowVersion::of_entry(0, 0),
                annotation: record.name.clone(),
            });
        }
        _ => return None,
    };
    Some(QueuedNameKey {
        row: place,
        key: key.to_vec(),
        version: RowVersion::from_bytes(version)?,
        annotation,
    })
}

//! Lists the objects of a bucket as they were at a point in time, or as a snapshot shows them.
//!
//! ```text
//!   0x30   newest versions           ┐
//!                                    ├─ by key ──> the newest version that existed ──> listed,
//!   0x35   older ones and markers    ┘                                          unless it is a marker
//! ```
//!
//! The versions of a key and the keys of a group are passed over as in [`listing`](super::listing).
//! Keys that did not exist are not listed but have to be read. After [`READ_MAX`] rows the page ends,
//! and the gateway continues with another query.

use bytes::Bytes;
use cairn_model::bucket_snapshot::GONE_MS;
use cairn_model::limits;
use cairn_wire::listing::ObjectList;
use cairn_wire::metadata::{BucketSnapshotId, ListAnswer, ListObjects};

use super::bucket_snapshots::{self, BucketSnapshotBorder};
use super::listing::{self, ListedTimes, PASSED_OVER, group_of, listed};
use super::moment::Moment;
use super::version_rows::{Places, VersionRows, after_entry, at_key};
use super::{QueryError, Rows, history_gaps, page_size, versions};
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::object::{ListedRow, ObjectKey};
use crate::keyspace::version::VersionKey;

/// The number of rows after which a page ends early. A seek counts as [`PASSED_OVER`] rows.
pub(super) const READ_MAX: u32 = 20_000;

/// One page of the objects of a bucket as of a point in time.
pub(crate) fn objects(
    rows: &Rows<'_>,
    query: &ListObjects,
    time_ms: u64,
) -> Result<ListAnswer, QueryError> {
    let Some(bucket) = rows.get(&BucketKey(query.bucket))? else {
        return Ok(ListAnswer::default());
    };
    let earliest_ms = versions::earliest(rows, &bucket, time_ms)?;
    if earliest_ms != 0 {
        return Ok(ListAnswer {
            earliest_ms,
            ..ListAnswer::default()
        });
    }
    let now_ms = rows.get(&CountersKey)?.unwrap_or_default().time_ms;
    let mut answer = if time_ms >= now_ms && query.from.is_empty() {
        listing::objects(rows, query)?
    } else {
        page(rows, query, time_ms, READ_MAX)?
    };
    answer.incomplete = history_gaps::of_prefix(rows, bucket.id, &query.prefix, time_ms)?;
    Ok(answer)
}

/// One page, which ends early after `most` rows.
pub(crate) fn page(
    rows: &Rows<'_>,
    query: &ListObjects,
    time_ms: u64,
    most: u32,
) -> Result<ListAnswer, QueryError> {
    page_of(rows, query, PastState::at(rows, time_ms)?, most)
}

/// One page of the objects of a snapshot.
pub(crate) fn of_snapshot(
    rows: &Rows<'_>,
    query: &ListObjects,
    id: &BucketSnapshotId,
) -> Result<ListAnswer, QueryError> {
    match PastState::of_snapshot(rows, query.bucket, id)? {
        Some(state) => page_of(rows, query, state, READ_MAX),
        None => Ok(ListAnswer {
            earliest_ms: GONE_MS,
            ..ListAnswer::default()
        }),
    }
}

fn page_of(
    rows: &Rows<'_>,
    query: &ListObjects,
    state: PastState,
    most: u32,
) -> Result<ListAnswer, QueryError> {
    let limit = page_size(query.limit, limits::LIST_KEYS_MAX);
    let mut answer = ListAnswer::default();
    if limit == 0 {
        return Ok(answer);
    }
    let times = ListedTimes::of(rows, query)?;
    let mut objects = ObjectList::default();
    let mut keys = Keys::open(rows, query, state);
    let mut is_first = true;
    while let Some(key) = keys.next_key()? {
        if keys.read() > most && !is_first {
            answer.truncated = true;
            answer.next_from = key.into();
            break;
        }
        is_first = false;
        let Some(value) = keys.take(&key)? else {
            continue;
        };
        if objects.len() + answer.common_prefixes.len() == limit {
            answer.truncated = true;
            break;
        }
        answer.next_after = match group_of(&key, &query.prefix, &query.delimiter) {
            Some(group) => {
                keys.versions.pass_group(group)?;
                let group = Bytes::copy_from_slice(group);
                answer.common_prefixes.push(group.clone());
                group
            }
            None => {
                let row = ListedRow::of(&value).map_err(ApplyError::from)?;
                objects.push(&listed(&key, times.apply(row)));
                key.into()
            }
        };
    }
    Ok(ListAnswer {
        common_prefixes: answer.common_prefixes,
        truncated: answer.truncated,
        next_after: answer.next_after,
        next_from: answer.next_from,
        ..objects.into_answer()
    })
}

/// Where a page begins.
fn start(query: &ListObjects) -> Places {
    let (bucket, prefix, delimiter) = (query.bucket, &query.prefix, &query.delimiter);
    if query.from.is_empty() && !query.after.is_empty() {
        after_entry(bucket, &query.after, prefix, delimiter)
    } else {
        at_key(bucket, &query.from)
    }
}

/// An earlier state of a bucket.
pub(super) enum PastState {
    Time(Moment),
    Snapshot(Box<BucketSnapshotBorder>),
}

impl PastState {
    pub(super) fn at(rows: &Rows<'_>, time_ms: u64) -> Result<Self, ApplyError> {
        Moment::new(rows, time_ms).map(Self::Time)
    }

    /// Returns `None` if the snapshot does not exist.
    pub(super) fn of_snapshot(
        rows: &Rows<'_>,
        bucket: u64,
        id: &BucketSnapshotId,
    ) -> Result<Option<Self>, ApplyError> {
        Ok(bucket_snapshots::border(rows, bucket, id)?
            .map(|border| Self::Snapshot(Box::new(border))))
    }

    /// Whether the version in a `0x30` row existed.
    fn had_newest(&self, value: &Bytes) -> Result<bool, ApplyError> {
        match self {
            Self::Time(moment) => Ok(ListedRow::of(value)?.modified_ms <= moment.time_ms),
            Self::Snapshot(border) => border.covers_encoded(value),
        }
    }

    /// Whether the version in a `0x35` row existed.
    fn had_older(&mut self, place: &[u8], value: &Bytes) -> Result<bool, ApplyError> {
        match self {
            Self::Time(moment) => Ok(moment.learn(
                VersionKey::decode(place)?.version,
                ListedRow::of(value)?.modified_ms,
            )),
            Self::Snapshot(border) => border.covers_encoded(value),
        }
    }
}

/// The keys that have any version, in order.
pub(super) struct Keys<'a> {
    rows: &'a Rows<'a>,
    bucket: u64,
    state: PastState,
    versions: VersionRows<'a>,
}

impl<'a> Keys<'a> {
    pub(super) fn open(rows: &'a Rows<'a>, query: &ListObjects, state: PastState) -> Self {
        let bucket = query.bucket;
        Self {
            rows,
            bucket,
            state,
            versions: VersionRows::open(rows, bucket, &query.prefix, start(query)),
        }
    }

    pub(super) fn next_key(&mut self) -> Result<Option<Vec<u8>>, ApplyError> {
        let newest = self.versions.newest.peek_key::<ObjectKey>()?;
        let older = self.versions.older.peek_key::<VersionKey>()?;
        Ok(match (newest.map(|at| at.key), older.map(|at| at.key)) {
            (Some(newest), Some(older)) => Some(newest.min(older)),
            (newest, older) => newest.or(older),
        })
    }

    /// The number of rows that were read so far.
    pub(super) fn read(&self) -> u32 {
        let (newest, older) = (&self.versions.newest, &self.versions.older);
        newest.read.saturating_add(older.read)
    }

    /// Moves past the next key. Returns the encoded row of the version that was its newest at the
    /// time, or `None` if the key did not exist then.
    pub(super) fn take(&mut self, key: &[u8]) -> Result<Option<Bytes>, ApplyError> {
        let mut found = None;
        let newest = ObjectKey::versions_of(self.bucket, key);
        if let Some((_, value)) = self.versions.newest.take_of(&newest)?
            && self.state.had_newest(&value)?
        {
            found = Some(value);
        }
        let older = VersionKey::versions_of(self.bucket, key);
        if found.is_none() {
            found = self.take_older(&older, key)?;
        }
        self.versions.older.pass(&older)?;
        match found {
            Some(value) if ListedRow::of(&value)?.delete_marker => Ok(None),
            found => Ok(found),
        }
    }

    /// Finds the newest version that existed among the `0x35` rows of the next key, which begin with
    /// `older`.
    fn take_older(&mut self, older: &[u8], key: &[u8]) -> Result<Option<Bytes>, ApplyError> {
        for _ in 0..PASSED_OVER {
            let Some((at, value)) = self.versions.older.take_of(older)? else {
                return Ok(None);
            };
            if self.state.had_older(&at, &value)? {
                return Ok(Some(value));
            }
        }
        let row = match &mut self.state {
            PastState::Time(moment) => moment.newest_of(self.rows, self.bucket, key)?,
            PastState::Snapshot(border) => border.object(self.rows, self.bucket, key)?,
        };
        Ok(row.map(|row| VersionKey::encode_row(&row)))
    }
}

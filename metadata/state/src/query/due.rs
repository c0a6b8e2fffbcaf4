//! Finds the versions for which lifecycle rules have something to do.
//!
//! A pass over a bucket reads every row, and most versions are too young for every rule. A row is therefore
//! read in place, and its time decides first.
//!
//! ```text
//!   0x30   newest versions           one after the other
//!   0x35   older ones and markers    from the newest to the oldest of each key; a version is noncurrent
//!                                    since the one before it was written
//! ```

use std::ops::{Bound, ControlFlow};

use crate::query::bucket_snapshots;
use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_store::{Row, StoreError, prefix_end};
use cairn_wire::metadata::{
    ConfiguredAnswer, DueAnswer, DueCondition, DueCursor, DueVersion, FindDue, ListConfigured,
    VersionState,
};

use super::{QueryError, Rows, page_size};
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::{BucketKey, BucketSettingKey};
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::object::{self, ListedRow, ObjectKey, ObjectRow};
use crate::keyspace::version::VersionKey;
use crate::sites::hooks;

/// One page of due versions. It ends after a number of rows, whether any of them is due or not.
pub(super) fn find(rows: &Rows<'_>, query: &FindDue) -> Result<DueAnswer, QueryError> {
    let most = page_size(query.rows.max(1), limits::DUE_ROWS_MAX);
    let mut answer = if query.older {
        older(rows, query, begin(query)?, most)?
    } else {
        newest(rows, query, most)?
    };
    if query.older {
        answer.versions = bucket_snapshots::spare_held(rows, query.bucket, answer.versions)?;
    }
    answer.versions = hooks::filter_due(rows, query.bucket, answer.versions)?;
    Ok(answer)
}

/// A condition with its prefix as it is in the keys of rows.
struct Condition<'q> {
    asked: &'q DueCondition,
    prefix: Vec<u8>,
}

/// The conditions of a query.
struct Conditions<'q> {
    all: Vec<Condition<'q>>,
    /// No condition holds for a version that was written later.
    latest_ms: u64,
}

impl<'q> Conditions<'q> {
    fn of(query: &'q FindDue, prefix: impl Fn(&[u8]) -> Vec<u8>) -> Self {
        let condition = |asked: &'q DueCondition| Condition {
            prefix: prefix(&asked.prefix),
            asked,
        };
        let times = query.conditions.iter().map(|asked| asked.since_ms);
        Self {
            all: query.conditions.iter().map(condition).collect(),
            latest_ms: times.max().unwrap_or(0),
        }
    }

    /// Whether a version meets one of the conditions. `key` is the key of its row.
    fn meet(&self, key: &[u8], value: &[u8], due: &DueVersion) -> Result<bool, ApplyError> {
        let may_meet = |one: &&Condition<'_>| {
            one.asked.state == due.state
                && due.since_ms <= one.asked.since_ms
                && due.newer >= one.asked.newer
                && key.starts_with(&one.prefix)
        };
        let mut left = self.all.iter().filter(may_meet).peekable();
        if left.peek().is_none() {
            return Ok(false);
        }
        let row = ListedRow::of(value)?;
        let mut left = left.filter(|one| {
            row.length >= one.asked.least
                && one.asked.most.is_none_or(|most| row.length <= most)
                && !is_among(row.storage_class, &one.asked.done)
        });
        let Some(first) = left.next() else {
            return Ok(false);
        };
        if first.asked.tags.is_empty() {
            return Ok(true);
        }
        let row = ObjectKey::decode_row(&Bytes::copy_from_slice(value))?;
        let attributes = row.attributes.unwrap_or_default();
        let has_tags = |one: &Condition<'_>| {
            let mut tags = one.asked.tags.iter();
            tags.all(|tag| attributes.tags.contains(tag))
        };
        Ok(has_tags(first) || left.any(has_tags))
    }
}

/// Whether a version has one of these storage classes. A row without a class is `STANDARD`.
fn is_among(class: &[u8], classes: &[String]) -> bool {
    let class: &[u8] = match class {
        [] => b"STANDARD",
        named => named,
    };
    classes.iter().any(|one| one.as_bytes() == class)
}

/// Adds to a due version what the gateway decides from.
fn describe(row: ObjectRow, due: DueVersion) -> DueVersion {
    let attributes = row.attributes.unwrap_or_default();
    DueVersion {
        version: row.version,
        length: row.length,
        storage_class: attributes.storage_class,
        tags: attributes.tags,
        ..due
    }
}

/// Due versions among the newest ones.
fn newest(rows: &Rows<'_>, query: &FindDue, most: usize) -> Result<DueAnswer, ApplyError> {
    let conditions = Conditions::of(query, |prefix| ObjectKey::keys_with(query.bucket, prefix));
    let within = ObjectKey::keys_with(query.bucket, &query.prefix);
    let from = match &query.from {
        Some(cursor) => ObjectKey::versions_of(query.bucket, &cursor.key).max(within.clone()),
        None => within.clone(),
    };
    let (mut answer, mut read) = (DueAnswer::default(), 0);
    let mut failed = None;
    let mut see = |key: &[u8], value: &[u8]| {
        let is_full = read == most || answer.versions.len() == limits::DUE_VERSIONS_MAX;
        let seen = if is_full {
            next_key(key).map(|cursor| answer.next = Some(cursor))
        } else {
            take_newest(&conditions, key, value).map(|due| answer.versions.extend(due))
        };
        read += usize::from(!is_full);
        match seen {
            Ok(()) if !is_full => ControlFlow::Continue(()),
            Ok(()) => ControlFlow::Break(()),
            Err(error) => {
                failed = Some(error);
                ControlFlow::Break(())
            }
        }
    };
    rows.visit_from(Bound::Included(from.as_slice()), &within, &mut see)?;
    if let Some(error) = failed {
        return Err(error);
    }
    answer.rows = u64::try_from(read).unwrap_or(u64::MAX);
    Ok(answer)
}

fn next_key(key: &[u8]) -> Result<DueCursor, ApplyError> {
    let key = ObjectKey::decode(key)?.key.into();
    Ok(DueCursor {
        key,
        ..DueCursor::default()
    })
}

fn take_newest(
    conditions: &Conditions<'_>,
    key: &[u8],
    value: &[u8],
) -> Result<Option<DueVersion>, ApplyError> {
    let since_ms = object::written_ms(value)?;
    if since_ms > conditions.latest_ms {
        return Ok(None);
    }
    let due = DueVersion {
        state: VersionState::Current.into(),
        since_ms,
        ..DueVersion::default()
    };
    if !conditions.meet(key, value, &due)? {
        return Ok(None);
    }
    let row = ObjectKey::decode_row(&Bytes::copy_from_slice(value))?;
    let key = ObjectKey::decode(key)?.key.into();
    Ok(Some(describe(row, DueVersion { key, ..due })))
}

/// A key while its older versions are read.
#[derive(Default)]
struct Versions {
    /// The start of the keys of its rows.
    start: Vec<u8>,
    /// The number of rows before the next one.
    before: u32,
    /// When the version before the next row was written.
    successor_ms: u64,
    /// When the newest version was written, if it is no delete marker. `None` until it was looked up.
    newest: Option<Option<u64>>,
}

/// Due versions among the older ones and the delete markers.
fn older(
    rows: &Rows<'_>,
    query: &FindDue,
    (from, mut versions): (Vec<u8>, Versions),
    most: usize,
) -> Result<DueAnswer, ApplyError> {
    let conditions = Conditions::of(query, |prefix| VersionKey::keys_with(query.bucket, prefix));
    let end = prefix_end(&VersionKey::keys_with(query.bucket, &query.prefix));
    let (from, end) = (from.as_slice(), end.as_ref().map(Vec::as_slice));
    let mut scan = rows.0.scan(Bound::Included(from), end).peekable();
    let (mut answer, mut read) = (DueAnswer::default(), 0);
    while let Some((key, value)) = scan.next().transpose()? {
        let start = start_of(&key);
        if versions.start != start {
            versions = Versions {
                start: start.to_vec(),
                ..Versions::default()
            };
        }
        if read == most || answer.versions.len() == limits::DUE_VERSIONS_MAX {
            answer.next = Some(versions.cursor(&key)?);
            break;
        }
        read += 1;
        let written_ms = object::written_ms(&value)?;
        if written_ms <= conditions.latest_ms {
            let is_last = || !is_of(scan.peek(), start);
            let due = versions.state_of(rows, &key, written_ms, is_last)?;
            if let Some(due) = due
                && conditions.meet(&key, &value, &due)?
            {
                let row = VersionKey::decode_row(&value)?;
                answer.versions.push(describe(row, due));
            }
        }
        versions.before += 1;
        versions.successor_ms = written_ms;
    }
    answer.rows = u64::try_from(read).unwrap_or(u64::MAX);
    Ok(answer)
}

/// Where a page begins, and what is known about the key there.
fn begin(query: &FindDue) -> Result<(Vec<u8>, Versions), QueryError> {
    let Some(cursor) = &query.from else {
        let from = VersionKey::keys_with(query.bucket, &query.prefix);
        return Ok((from, Versions::default()));
    };
    let Some(version) = RowVersion::from_bytes(&cursor.version) else {
        return Err(QueryError::Malformed("a version is 12 bytes"));
    };
    let (bucket, key) = (query.bucket, cursor.key.to_vec());
    let versions = Versions {
        start: VersionKey::versions_of(bucket, &key),
        before: cursor.before,
        successor_ms: cursor.successor_ms,
        newest: None,
    };
    let from = VersionKey {
        bucket,
        key,
        version,
    };
    Ok((from.encode(), versions))
}

/// The part of a row's key that all versions of its S3 key share.
fn start_of(key: &[u8]) -> &[u8] {
    let length = key.len().saturating_sub(RowVersion::LEN);
    key.get(..length).unwrap_or_default()
}

/// Whether a row belongs to the key with this start.
fn is_of(row: Option<&Result<Row, StoreError>>, start: &[u8]) -> bool {
    matches!(row, Some(Ok((key, _))) if start_of(key) == start)
}

impl Versions {
    fn cursor(&self, key: &[u8]) -> Result<DueCursor, ApplyError> {
        let key = VersionKey::decode(key)?;
        Ok(DueCursor {
            key: key.key.into(),
            version: Bytes::copy_from_slice(&key.version.to_bytes()),
            before: self.before,
            successor_ms: self.successor_ms,
        })
    }

    /// The state of the next row. `None` for a delete marker that hides other versions, which no rule changes.
    fn state_of(
        &mut self,
        rows: &Rows<'_>,
        key: &[u8],
        written_ms: u64,
        is_last: impl FnOnce() -> bool,
    ) -> Result<Option<DueVersion>, ApplyError> {
        let place = VersionKey::decode(key)?;
        let newest = match self.newest {
            Some(known) => known,
            None => {
                let current = ObjectKey {
                    bucket: place.bucket,
                    key: place.key.clone(),
                };
                let row = rows.0.get(&current.encode())?;
                let time = row.as_deref().map(object::written_ms).transpose()?;
                *self.newest.insert(time)
            }
        };
        let (state, since_ms, newer) = match (self.before, newest) {
            (0, None) if !is_last() => return Ok(None),
            (0, None) => (VersionState::LoneMarker, written_ms, 0),
            (0, Some(newest_ms)) => (VersionState::Noncurrent, newest_ms, 0),
            (before, Some(_)) => (VersionState::Noncurrent, self.successor_ms, before),
            (before, None) => (VersionState::Noncurrent, self.successor_ms, before - 1),
        };
        Ok(Some(DueVersion {
            key: place.key.into(),
            state: state.into(),
            since_ms,
            newer,
            ..DueVersion::default()
        }))
    }
}

/// The buckets with a setting of a kind, among the next settings of all buckets.
pub(super) fn configured(
    rows: &Rows<'_>,
    query: &ListConfigured,
) -> Result<ConfiguredAnswer, QueryError> {
    let from = BucketSettingKey::keys_of(query.after.saturating_add(1));
    let (mut found, mut next, mut read) = (Vec::new(), 0, 0);
    let mut failed = None;
    let is_set = |value: &[u8]| {
        let row = BucketSettingKey::decode_row(&Bytes::copy_from_slice(value));
        row.is_ok_and(|row| !row.document.is_empty())
    };
    let mut see = |key: &[u8], value: &[u8]| match BucketSettingKey::decode(key) {
        // A page ends between two buckets.
        Ok(key) if read >= limits::CONFIGURED_ROWS_MAX && key.bucket != next => {
            ControlFlow::Break(())
        }
        Ok(key) => {
            read += 1;
            next = key.bucket;
            if u32::from(key.kind) == query.kind && is_set(value) {
                found.push(key.bucket);
            }
            ControlFlow::Continue(())
        }
        Err(error) => {
            failed = Some(error);
            ControlFlow::Break(())
        }
    };
    let all = [BucketSettingKey::PREFIX];
    rows.visit_from(Bound::Included(&from), &all, &mut see)?;
    if let Some(error) = failed {
        return Err(ApplyError::from(error).into());
    }
    let mut buckets = Vec::new();
    for id in found {
        buckets.extend(rows.get(&BucketKey(id))?);
    }
    let mut answer = ConfiguredAnswer {
        buckets,
        next: if read >= limits::CONFIGURED_ROWS_MAX {
            next
        } else {
            0
        },
        time_ms: rows.get(&CountersKey)?.unwrap_or_default().time_ms,
        ..ConfiguredAnswer::default()
    };
    hooks::complete_configured(rows, &mut answer)?;
    Ok(answer)
}

//! Lists objects and buckets. [`past`](super::past) lists objects as of a point in time.
//!
//! Rows are read in place, and only the fields that a listing shows are decoded. Each row is either
//! a key of the page or part of a group, which appears as one common prefix. The other rows of a
//! group are skipped: a few of them one by one, and the rest by a seek past the whole group.

use std::ops::{Bound, ControlFlow};

use bytes::Bytes;
use cairn_model::limits;
use cairn_store::prefix_end;
use cairn_wire::listing::{Listed, ObjectList};
use cairn_wire::metadata::{BucketsAnswer, ListAnswer, ListBuckets, ListObjects};

use super::versions::KnownPast;
use super::{QueryError, Rows, page_size};
use crate::apply::ApplyError;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::object::{ListedRow, ObjectKey};
use crate::keyspace::{KeyKind as _, RowError};

/// How many rows of a group, or versions of a key, are skipped one by one before a seek. A seek
/// costs about as much as reading this many rows.
pub(super) const PASSED_OVER: u32 = 16;

/// One page of the current objects of a bucket.
pub(crate) fn objects(rows: &Rows<'_>, query: &ListObjects) -> Result<ListAnswer, QueryError> {
    let limit = page_size(query.limit, limits::LIST_KEYS_MAX);
    if limit == 0 {
        return Ok(ListAnswer::default());
    }
    let within = ObjectKey::keys_with(query.bucket, &query.prefix);
    let mut filling = Filling {
        query,
        times: ListedTimes::of(rows, query)?,
        limit,
        objects: ObjectList::default(),
        groups: Vec::new(),
        truncated: false,
        key: Vec::new(),
        last: Last::None,
        last_text: Vec::new(),
        passed: 0,
        failed: None,
    };
    let mut from = start(query, &within);
    loop {
        let mut step = Step::End;
        rows.visit_from(
            from.as_ref().map(Vec::as_slice),
            &within,
            &mut |key, value| {
                step = filling.see(key, value);
                match step {
                    Step::Next => ControlFlow::Continue(()),
                    _ => ControlFlow::Break(()),
                }
            },
        )?;
        if let Some(error) = filling.failed {
            return Err(ApplyError::from(error).into());
        }
        match step {
            Step::Seek(next) => from = next,
            // All rows were read, or the page is full.
            Step::Next | Step::End => break,
        }
    }
    Ok(ListAnswer {
        common_prefixes: filling.groups,
        truncated: filling.truncated,
        next_after: filling.last_text.into(),
        ..filling.objects.into_answer()
    })
}

/// What follows after a row.
enum Step {
    Next,
    Seek(Bound<Vec<u8>>),
    End,
}

/// The kind of the last entry of a page.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Last {
    None,
    Key,
    Group,
}

/// A page that is being filled.
struct Filling<'a> {
    query: &'a ListObjects,
    times: ListedTimes,
    limit: usize,
    objects: ObjectList,
    groups: Vec<Bytes>,
    truncated: bool,
    /// The S3 key of the current row.
    key: Vec<u8>,
    last: Last,
    /// The last entry, which is a key or a common prefix.
    last_text: Vec<u8>,
    /// Rows that were skipped since the last entry.
    passed: u32,
    failed: Option<RowError>,
}

impl Filling<'_> {
    fn see(&mut self, key: &[u8], value: &[u8]) -> Step {
        match self.take(key, value) {
            Ok(step) => step,
            Err(error) => {
                self.failed = Some(error);
                Step::End
            }
        }
    }

    fn take(&mut self, key: &[u8], value: &[u8]) -> Result<Step, RowError> {
        ObjectKey::read_key(key, &mut self.key)?;
        let is_seen = match self.last {
            Last::None => false,
            Last::Key => self.key == self.last_text,
            Last::Group => self.key.starts_with(&self.last_text),
        };
        if is_seen {
            return Ok(self.pass_over());
        }
        if self.objects.len() + self.groups.len() == self.limit {
            self.truncated = true;
            return Ok(Step::End);
        }
        self.passed = 0;
        if let Some(group) = group_of(&self.key, &self.query.prefix, &self.query.delimiter) {
            self.groups.push(Bytes::copy_from_slice(group));
            self.last = Last::Group;
            self.last_text.clear();
            self.last_text.extend_from_slice(group);
        } else {
            let row = self.times.apply(ListedRow::of(value)?);
            self.objects.push(&listed(&self.key, row));
            self.last = Last::Key;
            std::mem::swap(&mut self.last_text, &mut self.key);
        }
        Ok(Step::Next)
    }

    /// Skips an older version of the last key, or another key of the last group.
    fn pass_over(&mut self) -> Step {
        self.passed += 1;
        if self.passed < PASSED_OVER {
            return Step::Next;
        }
        let bucket = self.query.bucket;
        Step::Seek(past(&match self.last {
            Last::Group => ObjectKey::keys_with(bucket, &self.last_text),
            Last::None | Last::Key => ObjectKey::versions_of(bucket, &self.last_text),
        }))
    }
}

/// Where a page begins: after the key `after`, or after its whole group if it is a common prefix.
fn start(query: &ListObjects, within: &[u8]) -> Bound<Vec<u8>> {
    let begin = Bound::Included(within.to_vec());
    if query.after.is_empty() {
        return begin;
    }
    let is_group = group_of(&query.after, &query.prefix, &query.delimiter)
        .is_some_and(|group| group.len() == query.after.len());
    let after = past(&if is_group {
        ObjectKey::keys_with(query.bucket, &query.after)
    } else {
        ObjectKey::versions_of(query.bucket, &query.after)
    });
    match (&after, &begin) {
        (Bound::Included(after_key), Bound::Included(begin_key)) if after_key < begin_key => begin,
        _ => after,
    }
}

/// The common prefix that a key belongs to, if there is one.
pub(super) fn group_of<'a>(key: &'a [u8], prefix: &[u8], delimiter: &[u8]) -> Option<&'a [u8]> {
    let rest = key.strip_prefix(prefix)?;
    if delimiter.is_empty() {
        return None;
    }
    let at = rest
        .windows(delimiter.len())
        .position(|window| window == delimiter)?;
    key.get(..prefix.len() + at + delimiter.len())
}

/// The first position after all keys that start with `start`.
pub(super) fn past(start: &[u8]) -> Bound<Vec<u8>> {
    match prefix_end(start) {
        // The exclusive end of the prefix is the first key after it, where the scan can begin.
        Bound::Excluded(end) => Bound::Included(end),
        other => other,
    }
}

/// The bound, unless it is before `begin`.
pub(super) fn not_before(bound: Bound<Vec<u8>>, begin: Vec<u8>) -> Bound<Vec<u8>> {
    match &bound {
        Bound::Included(key) | Bound::Excluded(key) if *key < begin => Bound::Included(begin),
        _ => bound,
    }
}

pub(super) fn listed<'a>(key: &'a [u8], row: ListedRow<'a>) -> Listed<&'a [u8]> {
    Listed {
        key,
        length: row.length,
        modified_ms: row.shown_ms(),
        etag: row.etag,
        storage_class: row.storage_class,
        checksum_algorithm: row.checksum_algorithm,
        checksum_composite: row.checksum_composite,
        owner: row.owner,
    }
}

/// Which time a listing shows for an object.
pub(super) enum ListedTimes {
    LastModified,
    /// The time of the commit. In a versioned bucket, it is moved to the first time that a read of the past accepts.
    Commits(Option<KnownPast>),
}

impl ListedTimes {
    pub(super) fn of(rows: &Rows<'_>, query: &ListObjects) -> Result<Self, ApplyError> {
        if query.commit_times {
            KnownPast::if_versioned(rows, query.bucket).map(Self::Commits)
        } else {
            Ok(Self::LastModified)
        }
    }

    pub(super) fn apply<'a>(&self, mut row: ListedRow<'a>) -> ListedRow<'a> {
        if let Self::Commits(past) = self {
            (row.original_ms, row.kept_ms) = (0, 0);
            if let Some(past) = past {
                row.modified_ms = past.selecting_ms(row.modified_ms);
            }
        }
        row
    }
}

/// One page of the buckets of an owner, in the order of their names.
pub(crate) fn buckets(rows: &Rows<'_>, query: &ListBuckets) -> Result<BucketsAnswer, QueryError> {
    let limit = page_size(query.limit, limits::LIST_BUCKETS_MAX);
    let mut page = BucketsAnswer::default();
    let within = BucketNameKey(query.prefix.clone()).encode();
    let after = BucketNameKey(query.after.clone()).encode();
    let from = if query.after.is_empty() || after < within {
        Bound::Included(within.as_slice())
    } else {
        Bound::Excluded(after.as_slice())
    };
    for row in rows.scan_from::<BucketNameKey>(from, &within) {
        let (_, name) = row?;
        let Some(bucket) = rows.get(&BucketKey(name.id))? else {
            return Err(ApplyError::Inconsistent("a bucket name without its bucket").into());
        };
        if bucket.owner != query.owner {
            continue;
        }
        if page.buckets.len() == limit {
            page.truncated = true;
            break;
        }
        page.buckets.push(bucket);
    }
    Ok(page)
}

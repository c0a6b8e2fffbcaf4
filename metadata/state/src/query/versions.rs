//! Answers with a version of an object: by its id, or as of a point in time.

use bytes::Bytes;
use cairn_model::bucket_snapshot::GONE_MS;
use cairn_model::{Incarnation, RowVersion, limits};
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{Bucket, FindVersion, FoundAnswer, Versioning};

use super::moment::Moment;
use super::{QueryError, Rows, bucket_snapshots, history_gaps, objects};
use crate::apply::ApplyError;
use crate::keyspace::bucket::{BucketKey, BucketSettingKey};
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::version::{NullVersionKey, VersionKey};

/// Versions that a search by time looks at one by one before it halves what is left.
const LOOKED_AT: usize = 16;

/// A bucket by name, a version of a key in it, and the chunks of that version if there are only a few.
pub(crate) fn find(rows: &Rows<'_>, query: FindVersion) -> Result<FoundAnswer, QueryError> {
    let mut found = FoundAnswer {
        bucket: super::bucket(rows, query.bucket)?,
        ..FoundAnswer::default()
    };
    let Some(bucket) = &found.bucket else {
        return Ok(found);
    };
    let row = match &query.which {
        None => newest(rows, bucket.id, &query.key)?,
        Some(Which::Version(id)) if id.is_empty() => null(rows, bucket.id, &query.key)?,
        Some(Which::Version(id)) => by_id(rows, bucket.id, &query.key, id)?,
        Some(Which::AsOfMs(time_ms)) => {
            found.earliest_ms = earliest(rows, bucket, *time_ms)?;
            match found.earliest_ms {
                0 => {
                    found.incomplete = history_gaps::of_key(rows, bucket.id, &query.key, *time_ms)?;
                    as_of(rows, bucket.id, &query.key, *time_ms)?
                }
                _ => None,
            }
        }
        Some(Which::Snapshot(id)) => {
            let Some(border) = bucket_snapshots::border(rows, bucket.id, id)? else {
                found.earliest_ms = GONE_MS;
                return Ok(found);
            };
            border.object(rows, bucket.id, &query.key)?
        }
        Some(Which::Upload(upload)) => completed(rows, bucket.id, &query.key, upload)?,
    };
    if let Some(row) = row {
        let object = objects::read(rows, query.key.to_vec(), row, query.bare)?;
        found.chunks = objects::chunks_of(rows, bucket.domain, Some(&object), query.chunks)?;
        found.object = Some(Box::new(object));
    }
    Ok(found)
}

fn current(rows: &Rows<'_>, bucket: u64, key: &[u8]) -> Result<Option<ObjectRow>, ApplyError> {
    let key = key.to_vec();
    rows.get(&ObjectKey { bucket, key })
}

/// The newest version, which can be a delete marker.
pub(super) fn newest(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Option<ObjectRow>, ApplyError> {
    match current(rows, bucket, key)? {
        Some(row) => Ok(Some(row)),
        None => {
            let prefix = VersionKey::versions_of(bucket, key);
            let first = rows.scan::<VersionKey>(&prefix).next().transpose()?;
            Ok(first.map(|(_, row)| row))
        }
    }
}

/// The version with a row version, whether it is the newest or not.
pub(super) fn by_id(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
    id: &Bytes,
) -> Result<Option<ObjectRow>, QueryError> {
    let Some(version) = RowVersion::from_bytes(id) else {
        return Err(QueryError::Malformed("a version is 12 bytes"));
    };
    if let Some(row) = current(rows, bucket, key)?.filter(|row| row.version == id) {
        return Ok(Some(row));
    }
    let key = key.to_vec();
    Ok(rows.get(&VersionKey {
        bucket,
        key,
        version,
    })?)
}

/// The null version.
pub(super) fn null(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Option<ObjectRow>, QueryError> {
    if let Some(row) = current(rows, bucket, key)?.filter(|row| !row.versioned) {
        return Ok(Some(row));
    }
    match null_version(rows, bucket, key)? {
        Some(version) => by_id(rows, bucket, key, &version),
        None => Ok(None),
    }
}

/// The row version of a null version that is an older version or a delete marker.
fn null_version(rows: &Rows<'_>, bucket: u64, key: &[u8]) -> Result<Option<Bytes>, ApplyError> {
    let key = key.to_vec();
    let row = rows.get(&NullVersionKey { bucket, key })?;
    Ok(row.map(|row| row.version))
}

/// The version that an upload has become. Copies of it do not name the upload.
fn completed(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
    upload: &Bytes,
) -> Result<Option<ObjectRow>, QueryError> {
    if upload.len() != Incarnation::LEN {
        return Err(QueryError::Malformed("a stamp is 16 bytes"));
    }
    if let Some(row) = current(rows, bucket, key)?.filter(|row| row.upload == upload) {
        return Ok(Some(row));
    }
    let prefix = VersionKey::versions_of(bucket, key);
    let older = rows.scan::<VersionKey>(&prefix);
    for version in older.take(limits::COMPLETED_VERSIONS_MAX) {
        let (_, row) = version?;
        if row.upload == upload {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

/// The times for which a bucket can answer a read of the past.
pub(super) struct KnownPast {
    now_ms: u64,
    /// Since when the bucket has kept all versions. `None` unless versioning is enabled.
    versioned_since_ms: Option<u64>,
    /// The start and the end of each live import, during which clients saw objects that had no rows yet.
    imports: Vec<(u64, Option<u64>)>,
}

impl KnownPast {
    pub(super) fn of(rows: &Rows<'_>, bucket: &Bucket) -> Result<Self, ApplyError> {
        let import = rows.get(&BucketSettingKey::of_import(bucket.id))?;
        let periods = import.iter().flat_map(|row| &row.imports);
        Ok(Self {
            now_ms: rows.get(&CountersKey)?.unwrap_or_default().time_ms,
            versioned_since_ms: (bucket.versioning() == Versioning::Enabled)
                .then_some(bucket.versioned_since_ms),
            imports: periods
                .map(|period| (period.began_ms, period.ended_ms))
                .collect(),
        })
    }

    /// Returns `None` unless the bucket exists and its versioning is enabled.
    pub(super) fn if_versioned(rows: &Rows<'_>, bucket: u64) -> Result<Option<Self>, ApplyError> {
        rows.get(&BucketKey(bucket))?
            .filter(|row| row.versioning() == Versioning::Enabled)
            .map(|row| Self::of(rows, &row))
            .transpose()
    }

    /// Returns 0 if the bucket knows its state at a point in time. Otherwise returns the first time at
    /// which it does, which is the present for a bucket that does not keep versions.
    fn earliest(&self, time_ms: u64) -> u64 {
        let earliest = self
            .imports
            .iter()
            .filter(|(began_ms, _)| *began_ms <= time_ms)
            .map(|(_, ended_ms)| ended_ms.unwrap_or(self.now_ms.max(time_ms).saturating_add(1)))
            .fold(self.versioned_since_ms.unwrap_or(self.now_ms), u64::max);
        if time_ms >= earliest { 0 } else { earliest }
    }

    /// Returns the first time from a commit on that a read of the past accepts. It selects the committed version, unless
    /// that version had been replaced by then.
    pub(super) fn selecting_ms(&self, commit_ms: u64) -> u64 {
        match self.earliest(commit_ms) {
            earliest_ms if earliest_ms <= self.now_ms => earliest_ms.max(commit_ms),
            _ => commit_ms,
        }
    }
}

/// See [`KnownPast::earliest`].
pub(super) fn earliest(rows: &Rows<'_>, bucket: &Bucket, time_ms: u64) -> Result<u64, ApplyError> {
    Ok(KnownPast::of(rows, bucket)?.earliest(time_ms))
}

/// The version that was the newest at a point in time. It can be a delete marker.
pub(super) fn as_of(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
    time_ms: u64,
) -> Result<Option<ObjectRow>, ApplyError> {
    if let Some(row) = current(rows, bucket, key)?.filter(|row| row.modified_ms <= time_ms) {
        return Ok(Some(row));
    }
    let mut moment = Moment::new(rows, time_ms)?;
    let prefix = VersionKey::versions_of(bucket, key);
    let mut looked_at = 0;
    for version in rows.scan::<VersionKey>(&prefix).take(LOOKED_AT) {
        let (at, row) = version?;
        if moment.learn(at.version, row.modified_ms) {
            return Ok(Some(row));
        }
        looked_at += 1;
    }
    if looked_at == LOOKED_AT {
        moment.newest_of(rows, bucket, key)
    } else {
        Ok(None)
    }
}

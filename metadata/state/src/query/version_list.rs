//! Lists the versions of a bucket by key, and those of a key from the newest to the oldest.
//!
//! Only the fields that a listing shows are decoded. A group of keys appears as one common prefix and is
//! passed over.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{Encryption, ListVersions, ListedChunks, ListedVersion, VersionsAnswer};

use super::listing::{group_of, past};
use super::version_rows::{VersionRows, after_entry, at_key};
use super::versions::{newest, null};
use super::{QueryError, Rows, page_size};
use crate::apply::ApplyError;
use crate::keyspace::object::{ListedRow, ObjectKey};
use crate::keyspace::version::VersionKey;
use crate::keyspace::{KeyKind as _, RowError};

/// One page of the versions of a bucket.
pub(crate) fn page(rows: &Rows<'_>, query: &ListVersions) -> Result<VersionsAnswer, QueryError> {
    let limit = page_size(query.limit, limits::LIST_KEYS_MAX);
    let mut page = VersionsAnswer::default();
    if limit == 0 {
        return Ok(page);
    }
    let mut versions = Versions::open(rows, query)?;
    while let Some(next) = versions.next()? {
        if page.versions.len() + page.common_prefixes.len() == limit {
            page.truncated = true;
            break;
        }
        let group = if next.latest {
            group_of(&versions.key, &query.prefix, &query.delimiter)
        } else {
            None
        };
        if let Some(group) = group {
            let group = versions.key.slice_ref(group);
            versions.rows.pass_group(&group)?;
            page.next_key = group.clone();
            page.common_prefixes.push(group);
        } else {
            let mut version = listed(versions.key.clone(), &next).map_err(ApplyError::from)?;
            if query.with_chunks {
                version.chunks = chunks_in_row(&next).map_err(ApplyError::from)?;
            }
            page.versions.push(version);
        }
    }
    // The last entry of a page has the greatest key.
    if let Some(last) = page.versions.last().filter(|one| one.key > page.next_key) {
        page.next_key = last.key.clone();
        page.next_version = last.version.clone();
    }
    Ok(page)
}

/// The versions in the order of a listing.
pub(super) struct Versions<'a> {
    rows: VersionRows<'a>,
    /// The key of the last version.
    pub(super) key: Bytes,
    /// The start of the `0x35` rows of that key. `None` if none of its versions was listed.
    older: Option<Vec<u8>>,
}

/// A version of the key [`Versions::key`].
pub(super) struct Next {
    /// The encoded row.
    pub(super) value: Bytes,
    /// Whether it is the newest version, which can be a delete marker.
    pub(super) latest: bool,
}

impl<'a> Versions<'a> {
    pub(super) fn open(rows: &Rows<'a>, query: &ListVersions) -> Result<Self, QueryError> {
        let (bucket, key, prefix) = (query.bucket, &query.after_key, &query.prefix);
        let (mut from, mut older) = (at_key(bucket, key), None);
        if let Some(version) = last_version(rows, query)? {
            let [newest, rest] = &mut from;
            let at = VersionKey {
                bucket,
                key: key.to_vec(),
                version,
            };
            *rest = Bound::Excluded(at.encode());
            // The versions up to this one may have been deleted since. The page then begins with the newest
            // one that is left.
            if is_begun(rows, bucket, key, version)? {
                *newest = past(&ObjectKey::versions_of(bucket, key));
                let is_grouped = group_of(key, prefix, &query.delimiter).is_some();
                older = (!is_grouped).then(|| VersionKey::versions_of(bucket, key));
            }
        } else if !key.is_empty() {
            // The last entry was a key, and no group, if the query names its version.
            let delimiter: &[u8] = match query.after_version {
                Some(_) => b"",
                None => &query.delimiter,
            };
            from = after_entry(bucket, key, prefix, delimiter);
        }
        Ok(Self {
            rows: VersionRows::open(rows, bucket, prefix, from),
            key: key.clone(),
            older,
        })
    }

    pub(super) fn next(&mut self) -> Result<Option<Next>, ApplyError> {
        let VersionRows { newest, older, .. } = &mut self.rows;
        if let Some(start) = &self.older
            && let Some((_, value)) = older.take_of(start)?
        {
            let latest = false;
            return Ok(Some(Next { value, latest }));
        }
        // Without the first byte, the keys of both kinds of rows are in one order. The newest version of an
        // S3 key comes first, because its row has the shorter key.
        let is_newest = match (newest.peek()?, older.peek()?) {
            (Some((newest, _)), Some((older, _))) => newest.get(1..) < older.get(1..),
            (newest, _) => newest.is_some(),
        };
        let next = if is_newest {
            newest.take()?
        } else {
            older.take()?
        };
        let Some((place, value)) = next else {
            return Ok(None);
        };
        let (bucket, key) = if is_newest {
            ObjectKey::decode(&place).map(|at| (at.bucket, at.key))?
        } else {
            VersionKey::decode(&place).map(|at| (at.bucket, at.key))?
        };
        self.older = Some(VersionKey::versions_of(bucket, &key));
        self.key = key.into();
        let latest = true;
        Ok(Some(Next { value, latest }))
    }
}

/// The version after which a page begins. `None` if it begins after all versions of a key.
fn last_version(rows: &Rows<'_>, query: &ListVersions) -> Result<Option<RowVersion>, QueryError> {
    let version = query.after_version.as_ref();
    let Some(version) = version.filter(|_| !query.after_key.is_empty()) else {
        return Ok(None);
    };
    let null = if version.is_empty() {
        null(rows, query.bucket, &query.after_key)?.map(|row| row.version)
    } else {
        None
    };
    match RowVersion::from_bytes(null.as_ref().unwrap_or(version)) {
        Some(version) => Ok(Some(version)),
        // The null version was deleted since, so nothing tells its place.
        None if version.is_empty() => Ok(None),
        None => Err(QueryError::Malformed("a version is 12 bytes")),
    }
}

/// Whether a key has this version or a newer one.
fn is_begun(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
    version: RowVersion,
) -> Result<bool, ApplyError> {
    let newest = newest(rows, bucket, key)?;
    let newest = newest.and_then(|row| RowVersion::from_bytes(&row.version));
    Ok(newest >= Some(version))
}

pub(super) fn listed(key: Bytes, version: &Next) -> Result<ListedVersion, RowError> {
    let row = ListedRow::of(&version.value)?;
    let encryption: Option<Encryption> = row.encryption.map(message).transpose()?;
    let encryption = encryption.unwrap_or_default();
    Ok(ListedVersion {
        key,
        version: Bytes::copy_from_slice(row.version),
        versioned: row.versioned,
        delete_marker: row.delete_marker,
        latest: version.latest,
        length: row.length,
        modified_ms: row.shown_ms(),
        etag: text(row.etag)?,
        storage_class: text(row.storage_class)?,
        checksum_algorithm: text(row.checksum_algorithm)?,
        checksum_composite: row.checksum_composite,
        owner: text(row.owner)?,
        encryption: encryption.mode,
        bucket_key: encryption.bucket_key,
        lock: row.lock.map(message).transpose()?,
        multipart: row.multipart,
        renamed_ms: if row.kept_ms == 0 { 0 } else { row.modified_ms },
        chunks: None,
        imported: row.original_ms != 0 && !row.recovered,
        recovered: row.recovered,
        source_ms: row.certain_source_ms().unwrap_or(0),
    })
}

/// The chunks of a version, if its row names all of them. It does not name those of annotations.
fn chunks_in_row(version: &Next) -> Result<Option<ListedChunks>, RowError> {
    let row = ObjectKey::decode_row(&version.value)?;
    if row.annotations.is_some() {
        return Ok(None);
    }
    Ok(match row.content.and_then(|content| content.place) {
        None | Some(Place::Inline(_)) => Some(ListedChunks::default()),
        Some(Place::Extents(list)) => Some(ListedChunks {
            sha256: list.extents.into_iter().map(|one| one.sha256).collect(),
        }),
        Some(Place::Pages(_) | Place::PartPages(_)) => None,
    })
}

const MALFORMED: RowError = RowError {
    prefix: ObjectKey::PREFIX,
    reason: "malformed row",
};

pub(super) fn message<M: prost::Message + Default>(encoded: &[u8]) -> Result<M, RowError> {
    M::decode(encoded).map_err(|_| MALFORMED)
}

pub(super) fn text(bytes: &[u8]) -> Result<String, RowError> {
    let text = std::str::from_utf8(bytes).map_err(|_| MALFORMED)?;
    Ok(text.to_owned())
}

//! Decides which version of a key a snapshot shows, and which snapshots hold a version.

use std::ops::Bound;

use crate::keyspace::KeyKind as _;
use crate::keyspace::object::{ListedRow, ObjectKey, ObjectRow};
use crate::keyspace::version::VersionKey;
use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_sites::Vector;
use cairn_wire::metadata::BucketSnapshot;

use crate::apply::ApplyError;
use crate::query::Rows;

/// The stored versions, as a query or a command sees them.
pub(crate) trait VersionSource {
    /// The `0x30` row of a key.
    fn current(&self, key: &ObjectKey) -> Result<Option<ObjectRow>, ApplyError>;

    /// The newest `0x35` row of the same S3 key that is older than a place.
    fn older_than(&self, place: &VersionKey) -> Result<Option<ObjectRow>, ApplyError>;
}

impl VersionSource for Rows<'_> {
    fn current(&self, key: &ObjectKey) -> Result<Option<ObjectRow>, ApplyError> {
        self.get(key)
    }

    fn older_than(&self, place: &VersionKey) -> Result<Option<ObjectRow>, ApplyError> {
        let within = VersionKey::versions_of(place.bucket, &place.key);
        let first = self
            .scan_from::<VersionKey>(Bound::Excluded(&place.encode()), &within)
            .next();
        Ok(first.transpose()?.map(|(_, row)| row))
    }
}

fn row_version(bytes: &[u8]) -> Result<RowVersion, ApplyError> {
    RowVersion::from_bytes(bytes)
        .ok_or(ApplyError::Inconsistent("a stored version is not 12 bytes"))
}

fn place(key: &ObjectKey, version: &[u8]) -> Result<VersionKey, ApplyError> {
    Ok(VersionKey {
        bucket: key.bucket,
        key: key.key.clone(),
        version: row_version(version)?,
    })
}

/// Separates the versions that existed when a snapshot was made from all others.
#[derive(Clone, Debug)]
pub(crate) struct BucketSnapshotBorder {
    /// The snapshot.
    pub row: BucketSnapshot,
    vector: Vector,
}

impl BucketSnapshotBorder {
    /// The border of a snapshot.
    pub(crate) fn of(row: BucketSnapshot) -> Result<Self, ApplyError> {
        let vector = Vector::from_bytes(&row.vector)
            .ok_or(ApplyError::Inconsistent("the vector of a snapshot"))?;
        Ok(Self { row, vector })
    }

    /// Whether the site of the snapshot had merged a version.
    fn had_merged(&self, version: &[u8]) -> bool {
        self.vector.is_empty() || self.vector.covers(super::stamp_of(version))
    }

    /// Whether a version existed. One from before there were sites can have a site number that no vector contains.
    fn covers(&self, row: &ObjectRow) -> bool {
        row.version < self.row.stamp && (row.knew.is_none() || self.had_merged(&row.version))
    }

    /// Like [`Self::covers`], but most rows are not decoded.
    pub(in crate::query) fn covers_encoded(&self, value: &Bytes) -> Result<bool, ApplyError> {
        let version = ListedRow::of(value)?.version;
        if version >= self.row.stamp.as_ref() {
            return Ok(false);
        }
        Ok(self.had_merged(version) || self.covers(&ObjectKey::decode_row(value)?))
    }

    /// The newest version of a key that existed. It can be a delete marker.
    pub(in crate::query) fn newest(
        &self,
        source: &impl VersionSource,
        key: &ObjectKey,
    ) -> Result<Option<ObjectRow>, ApplyError> {
        match source.current(key)? {
            Some(row) if self.covers(&row) => Ok(Some(row)),
            _ => self.newest_before(source, place(key, &self.row.stamp)?),
        }
    }

    fn newest_before(
        &self,
        source: &impl VersionSource,
        mut place: VersionKey,
    ) -> Result<Option<ObjectRow>, ApplyError> {
        // Only late versions of other sites need more than one look.
        while let Some(row) = source.older_than(&place)? {
            if self.covers(&row) {
                return Ok(Some(row));
            }
            place.version = row_version(&row.version)?;
        }
        Ok(None)
    }

    /// The object that the snapshot shows under a key.
    pub(in crate::query) fn object(
        &self,
        rows: &Rows<'_>,
        bucket: u64,
        key: &[u8],
    ) -> Result<Option<ObjectRow>, ApplyError> {
        let key = ObjectKey {
            bucket,
            key: key.to_vec(),
        };
        Ok(self.newest(rows, &key)?.filter(|row| !row.delete_marker))
    }
}

/// The borders of all snapshots of a bucket, the oldest first.
#[derive(Debug)]
pub(crate) struct BucketSnapshotBorders {
    bucket: u64,
    borders: Vec<BucketSnapshotBorder>,
}

impl BucketSnapshotBorders {
    /// Sorts the snapshots of a bucket.
    pub(crate) fn new(bucket: u64, mut rows: Vec<BucketSnapshot>) -> Result<Self, ApplyError> {
        rows.sort_by(|one, other| one.stamp.cmp(&other.stamp));
        let borders = rows
            .into_iter()
            .map(BucketSnapshotBorder::of)
            .collect::<Result<_, _>>()?;
        Ok(Self { bucket, borders })
    }

    /// The id of the bucket.
    #[must_use]
    pub(crate) fn bucket(&self) -> u64 {
        self.bucket
    }

    /// Up to `most` snapshots that would show something else without a stored version. A delete marker that hides nothing
    /// is not held. Otherwise a bucket with a schedule would keep all of them for ever.
    pub(crate) fn holders(
        &self,
        source: &impl VersionSource,
        key: &[u8],
        row: &ObjectRow,
        most: usize,
    ) -> Result<Vec<&BucketSnapshot>, ApplyError> {
        let key = ObjectKey {
            bucket: self.bucket,
            key: key.to_vec(),
        };
        let own = place(&key, &row.version)?;
        let mut holders = Vec::new();
        if row.delete_marker && source.older_than(&own)?.is_none() {
            return Ok(holders);
        }
        // A newer version that one snapshot shows rules out the later ones without another read.
        let mut successor: Option<ObjectRow> = None;
        for border in self.borders.iter().filter(|border| border.covers(row)) {
            if holders.len() == most {
                break;
            }
            if successor.as_ref().is_some_and(|newer| border.covers(newer)) {
                continue;
            }
            successor = border
                .newest(source, &key)?
                .filter(|shown| shown.version != row.version);
            if successor.is_some() {
                continue;
            }
            if !row.delete_marker
                || border
                    .newest_before(source, own.clone())?
                    .is_some_and(|hidden| !hidden.delete_marker)
            {
                holders.push(&border.row);
            }
        }
        Ok(holders)
    }
}

//! Reads single rows and ranges of rows from a view.

use std::ops::Bound;

use crate::keyspace::KeyKind;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::cluster::{ClusterKey, CountersRow};
use cairn_store::{See, View, prefix_end};
use cairn_wire::metadata::Bucket;

use crate::apply::ApplyError;

/// The decoded rows of a view.
pub(crate) struct Rows<'a>(pub &'a dyn View);

impl Rows<'_> {
    /// The row with a key.
    pub(crate) fn get<K: KeyKind>(&self, key: &K) -> Result<Option<K::Row>, ApplyError> {
        match self.0.get(&key.encode())? {
            Some(value) => Ok(Some(K::decode_row(&value)?)),
            None => Ok(None),
        }
    }

    /// Whether nothing may be deleted because of its age.
    pub(crate) fn is_expiry_suspended(&self, counters: &CountersRow) -> Result<bool, ApplyError> {
        let cluster = self.get(&ClusterKey)?.unwrap_or_default();
        Ok(cluster.suspends_expiry(counters))
    }

    /// The rows under all encoded keys that start with `prefix`, each read when it is asked for.
    pub(crate) fn scan<K: KeyKind>(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<(K, K::Row), ApplyError>> + '_ {
        self.scan_from::<K>(Bound::Included(prefix), prefix)
    }

    /// Like [`Rows::scan`], but begins at the key `from`.
    pub(crate) fn scan_from<K: KeyKind>(
        &self,
        from: Bound<&[u8]>,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<(K, K::Row), ApplyError>> + '_ {
        let end = prefix_end(prefix);
        let rows =
            (!is_empty(&from, &end)).then(|| self.0.scan(from, end.as_ref().map(Vec::as_slice)));
        rows.into_iter().flatten().map(|row| {
            let (key, value) = row?;
            Ok((K::decode(&key)?, K::decode_row(&value)?))
        })
    }

    /// Passes the rows of [`Rows::scan_from`] to `see` without decoding or copying them, until
    /// `see` breaks.
    pub(crate) fn visit_from(
        &self,
        from: Bound<&[u8]>,
        prefix: &[u8],
        see: &mut See<'_>,
    ) -> Result<(), ApplyError> {
        let end = prefix_end(prefix);
        if is_empty(&from, &end) {
            return Ok(());
        }
        Ok(self.0.visit(from, end.as_ref().map(Vec::as_slice), see)?)
    }
}

/// Whether a range is empty because its start is past its end. Some engines panic on such a range.
pub(super) fn is_empty(from: &Bound<&[u8]>, end: &Bound<Vec<u8>>) -> bool {
    match (from, end) {
        (Bound::Included(from) | Bound::Excluded(from), Bound::Excluded(end)) => {
            *from >= end.as_slice()
        }
        (Bound::Unbounded, _) | (_, Bound::Included(_) | Bound::Unbounded) => false,
    }
}

/// The size of a page: what was asked for, but at most `most`.
pub(crate) fn page_size(asked: u32, most: u32) -> usize {
    usize::try_from(asked.min(most)).unwrap_or(0)
}

/// The bucket with a name.
pub(crate) fn bucket(rows: &Rows<'_>, name: String) -> Result<Option<Bucket>, ApplyError> {
    match rows.get(&BucketNameKey(name))? {
        Some(name) => rows.get(&BucketKey(name.id)),
        None => Ok(None),
    }
}

/// A scanned row without its key.
pub(crate) fn second<K: KeyKind>(
    row: Result<(K, K::Row), ApplyError>,
) -> Result<K::Row, ApplyError> {
    row.map(|(_, row)| row)
}

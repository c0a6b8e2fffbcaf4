//! The rows of the versions of a bucket. They are of two kinds, and the keys of each are in the order of the
//! S3 keys.
//!
//! ```text
//!   0x30   newest versions
//!   0x35   older ones and delete markers, from the newest to the oldest of each key
//! ```

use std::ops::Bound;

use super::Rows;
use super::cursor::Cursor;
use super::listing::{group_of, not_before, past};
use crate::apply::ApplyError;
use crate::keyspace::object::ObjectKey;
use crate::keyspace::version::VersionKey;

/// A place in the keys of the newest versions, and one in those of the older ones.
pub(super) type Places = [Bound<Vec<u8>>; 2];

/// The rows of both kinds.
pub(super) struct VersionRows<'a> {
    bucket: u64,
    pub(super) newest: Cursor<'a>,
    pub(super) older: Cursor<'a>,
}

impl<'a> VersionRows<'a> {
    /// The rows from two places on whose S3 keys begin with `prefix`.
    pub(super) fn open(rows: &Rows<'a>, bucket: u64, prefix: &[u8], from: Places) -> Self {
        let [newest, older] = from;
        let open = |from, within: Vec<u8>| {
            Cursor::open(rows.0, &not_before(from, within.clone()), &within)
        };
        Self {
            bucket,
            newest: open(newest, ObjectKey::keys_with(bucket, prefix)),
            older: open(older, VersionKey::keys_with(bucket, prefix)),
        }
    }

    /// Moves past all keys of a group.
    pub(super) fn pass_group(&mut self, group: &[u8]) -> Result<(), ApplyError> {
        self.newest
            .pass(&ObjectKey::keys_with(self.bucket, group))?;
        self.older.pass(&VersionKey::keys_with(self.bucket, group))
    }
}

/// The places of the first version of a key.
pub(super) fn at_key(bucket: u64, key: &[u8]) -> Places {
    [
        Bound::Included(ObjectKey::versions_of(bucket, key)),
        Bound::Included(VersionKey::versions_of(bucket, key)),
    ]
}

/// The places after the last entry of a page: a key, or the common prefix of a group of keys.
pub(super) fn after_entry(bucket: u64, entry: &[u8], prefix: &[u8], delimiter: &[u8]) -> Places {
    let group = group_of(entry, prefix, delimiter);
    if group.is_some_and(|group| group.len() == entry.len()) {
        [
            past(&ObjectKey::keys_with(bucket, entry)),
            past(&VersionKey::keys_with(bucket, entry)),
        ]
    } else {
        [
            past(&ObjectKey::versions_of(bucket, entry)),
            past(&VersionKey::versions_of(bucket, entry)),
        ]
    }
}

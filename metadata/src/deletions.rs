//! Tells from the changes of entries whether they have deleted or replaced data of clients. Only then does a replica have to
//! [erase](crate::planner) anything. Sessions, counters, chunks and other bookkeeping contain no names or contents.

use cairn_state::keyspace::annotation::AnnotationKey;
use cairn_state::keyspace::bucket::{BucketKey, BucketSettingKey};
use cairn_state::keyspace::bucket_snapshot::{BucketSnapshotKey, BucketSnapshotTombstoneKey};
use cairn_state::keyspace::change::{ChangeKey, ReaderKey};
use cairn_state::keyspace::deletion::DeletionKey;
use cairn_state::keyspace::encryption_key::EncryptionKeyKey;
use cairn_state::keyspace::job::{JobKey, JobPageKey};
use cairn_state::keyspace::object::{InlineKey, ObjectKey};
use cairn_state::keyspace::replication::{ReplicaKey, TargetKey};
use cairn_state::keyspace::round::{KeptKey, OwedKey, QueuedKey};
use cairn_state::keyspace::upload::UploadKey;
use cairn_state::keyspace::user::{RecordKey, UserKey};
use cairn_state::keyspace::version::VersionKey;
use cairn_state::keyspace::{KeyKind as _, site};
use cairn_state::query::records_deletion;
use cairn_store::{Batch, Change, View};

/// The kinds of rows with contents, tags, metadata or keys that a later put can replace.
const REPLACEABLE: [u8; 5] = [
    ObjectKey::PREFIX,
    VersionKey::PREFIX,
    AnnotationKey::PREFIX,
    BucketSettingKey::PREFIX,
    EncryptionKeyKey::PREFIX,
];

/// The other kinds of rows that can be the last record of a name or of contents.
const NAMING: [u8; 19] = [
    InlineKey::PREFIX,
    BucketKey::PREFIX,
    BucketSnapshotKey::PREFIX,
    BucketSnapshotTombstoneKey::PREFIX,
    UserKey::PREFIX,
    RecordKey::PREFIX,
    DeletionKey::PREFIX,
    JobKey::PREFIX,
    JobPageKey::PREFIX,
    ReplicaKey::PREFIX,
    TargetKey::PREFIX,
    site::SharedBucketKey::PREFIX,
    site::FormerBucketKey::PREFIX,
    site::TombstoneKey::PREFIX,
    site::RegisterKey::PREFIX,
    site::ConflictKey::PREFIX,
    QueuedKey::PREFIX,
    OwedKey::PREFIX,
    KeptKey::PREFIX,
];

/// The shared documents that name a bucket or objects, and are deleted some time after the bucket.
const NAMING_DOCUMENTS: [&str; 3] = ["compression/", "imports/", "snapshots/schedules/"];

fn kind_of(key: &[u8]) -> u8 {
    key.first().copied().unwrap_or_default()
}

/// Watches consecutive entries. A row that cannot be read counts as a deletion.
pub(crate) struct DeletionWatch<'a> {
    /// The rows before the first entry.
    before: &'a dyn View,
    /// The number of puts of [`REPLACEABLE`] rows.
    puts: usize,
    has_deleted: bool,
}

impl<'a> DeletionWatch<'a> {
    pub(crate) fn new(before: &'a dyn View) -> Self {
        Self {
            before,
            puts: 0,
            has_deleted: false,
        }
    }

    /// Looks at the changes of one entry.
    pub(crate) fn see(&mut self, entry: &Batch) {
        for (key, change) in &entry.changes {
            self.has_deleted = self.has_deleted || self.deletes(entry, key, change);
        }
    }

    fn deletes(&mut self, entry: &Batch, key: &[u8], change: &Change) -> bool {
        let kind = kind_of(key);
        match change {
            Change::Put(_) if REPLACEABLE.contains(&kind) => {
                self.puts += 1;
                // `apply` has just read the row, so the cache answers.
                !matches!(self.before.get(key), Ok(None))
            }
            Change::Put(_) => false,
            // A completed upload lives on as an object.
            Change::Delete if kind == UploadKey::PREFIX => {
                let mut keys = entry.changes.keys();
                !keys.any(|key| kind_of(key) == ObjectKey::PREFIX)
            }
            Change::Delete if kind == ChangeKey::PREFIX => self.is_record_of_deletion(key),
            Change::Delete if kind == ReaderKey::PREFIX => {
                ReaderKey::decode(key).is_ok_and(|key| {
                    NAMING_DOCUMENTS
                        .iter()
                        .any(|start| key.0.starts_with(start))
                })
            }
            Change::Delete => REPLACEABLE.contains(&kind) || NAMING.contains(&kind),
        }
    }

    /// The change log expires in order, so the record of a deletion is the last record with the deleted name.
    fn is_record_of_deletion(&self, key: &[u8]) -> bool {
        let row = self.before.get(key).ok().flatten();
        let record = row.and_then(|row| ChangeKey::decode_row(&row).ok());
        record.is_none_or(|record| records_deletion(&record))
    }

    /// Whether any entry has deleted or replaced data. `merged` has the changes of all entries.
    pub(crate) fn has_deleted(&self, merged: &Batch) -> bool {
        let is_replaceable = |key: &&Vec<u8>| REPLACEABLE.contains(&kind_of(key));
        // With more puts than rows, one entry has replaced the row of another entry.
        self.has_deleted || self.puts > merged.changes.keys().filter(is_replaceable).count()
    }
}

#[cfg(test)]
mod tests;

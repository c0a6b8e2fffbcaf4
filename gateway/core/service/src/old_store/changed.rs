//! Finds out what was changed here about versions that were imported.
//!
//! Tags, locks and annotations change without a new version, and no time tells when. The change log does: an import
//! brings the later changes of the old store only if the same was not changed here since. The log also tells a deleted key
//! from a key that never arrived.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher as _};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::object_lock::Protection;
use cairn_objects::{ObjectKey, ObjectLock, ObjectTags, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;

use crate::access::StoreAccess;
use crate::changes::{ChangeReader, Start};
use crate::objects::{Version, to_bytes};
use crate::{Service, attributes};

/// The changes that are read at once.
const PAGE: u32 = 1_000;

/// What can change about a version without a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// The tags.
    Tags,
    /// The retention and the legal hold.
    Lock,
    /// The annotations.
    Annotations,
}

/// A version that was imported.
#[derive(Clone, Debug)]
pub struct ImportedVersion {
    /// When it was committed here.
    pub committed: Timestamp,
    /// The tags.
    pub tags: ObjectTags,
    /// The lock that clients see.
    pub lock: ObjectLock,
    pub protection: Protection,
    /// The identifier in the change log.
    row_version: Bytes,
}

/// The changes of details, and the deletions, that people and applications have made in a bucket.
#[derive(Debug, Default)]
pub struct ChangedHere {
    reader: Option<ChangeReader>,
    /// The time since which the change log is complete.
    since: Option<Timestamp>,
    changes: BTreeSet<(Bytes, Bytes, Detail)>,
    /// The digests of the keys that have permanently lost a version.
    deletions: BTreeSet<u64>,
}

impl ChangedHere {
    /// Returns whether a detail of a version was changed, or `None` if the change log does not reach back to its import.
    #[must_use]
    pub fn was_changed(
        &self,
        key: &ObjectKey,
        version: &ImportedVersion,
        detail: Detail,
    ) -> Option<bool> {
        let change = (to_bytes(key), version.row_version.clone(), detail);
        let was_changed = self.changes.contains(&change);
        (was_changed || self.reaches(version.committed)).then_some(was_changed)
    }

    /// Returns whether a version of `key` may have been permanently deleted since `time`.
    #[must_use]
    pub fn may_have_deleted(&self, key: &ObjectKey, time: Timestamp) -> bool {
        self.deletions
            .contains(&key_digest(key.as_str().as_bytes()))
            || !self.reaches(time)
    }

    /// Returns whether a version of any key may have been permanently deleted since `time`.
    #[must_use]
    pub fn may_have_deleted_any(&self, time: Timestamp) -> bool {
        !self.deletions.is_empty() || !self.reaches(time)
    }

    fn reaches(&self, time: Timestamp) -> bool {
        self.since.is_some_and(|since| since <= time)
    }
}

/// Millions of keys can have been deleted, and a collision only causes a needless conflict.
fn key_digest(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

/// Returns what a change is about, unless it makes another version.
fn detail(event: ChangeEvent) -> Option<Detail> {
    match event {
        ChangeEvent::TagsChanged | ChangeEvent::TagsRemoved => Some(Detail::Tags),
        ChangeEvent::LockChanged => Some(Detail::Lock),
        ChangeEvent::AnnotationPut | ChangeEvent::AnnotationDeleted => Some(Detail::Annotations),
        _ => None,
    }
}

impl Service {
    /// Returns what is stored with a version, if it was imported.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn imported_version(
        &self,
        access: &StoreAccess,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<Option<ImportedVersion>, S3Error> {
        let row = self.named_row(access, to_bytes(key), Version::Id(id));
        let Some(row) = row.await? else {
            return Ok(None);
        };
        let attributes = row
            .attributes
            .as_ref()
            .filter(|_| attributes::is_imported(&row));
        Ok(attributes.map(|attributes| ImportedVersion {
            committed: Timestamp::from_millis(row.modified_ms),
            tags: attributes::tags(attributes),
            lock: attributes::lock(attributes),
            protection: attributes::protection(&row),
            row_version: row.version.clone(),
        }))
    }

    /// Reads the change log up to its end. `is_import` tells whether a job with this name is an import, whose own changes
    /// do not count.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub async fn read_changed_here(
        &self,
        known: &mut ChangedHere,
        bucket: &wire::Bucket,
        is_import: impl Fn(&str) -> bool,
    ) -> Result<(), S3Error> {
        if known.reader.is_none() {
            known.since = Some(self.oldest_change().await?);
            known.reader = Some(self.begin_changes(bucket.id, Start::Oldest).await?);
        }
        let Some(reader) = &mut known.reader else {
            return Ok(());
        };
        loop {
            let page = self.read_changes(reader, PAGE).await?;
            if page.is_gap {
                known.since = Some(Timestamp::from_millis(self.clock.wall()));
            }
            let is_last = page.changes.is_empty();
            for change in page.changes.iter().filter(|one| !is_import(&one.request)) {
                let event = change.event();
                if let Some(detail) = detail(event) {
                    known
                        .changes
                        .insert((change.key.clone(), change.version.clone(), detail));
                } else if matches!(
                    event,
                    ChangeEvent::ObjectDeleted | ChangeEvent::LifecycleDeleted
                ) {
                    known.deletions.insert(key_digest(&change.key));
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Returns the time of the oldest change in the log. Everything that happened later is in it.
    #[boxed]
    async fn oldest_change(&self) -> Result<Timestamp, S3Error> {
        let mut all = self.all_changes(Start::Oldest).await?;
        let page = self.read_changes(&mut all, 1).await?;
        let oldest = page.changes.first().map(|change| change.time_ms);
        Ok(Timestamp::from_millis(
            oldest.unwrap_or_else(|| self.clock.wall()),
        ))
    }
}

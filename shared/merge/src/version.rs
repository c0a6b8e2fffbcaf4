//! Merges versions and delete markers, with their later changes and their deletion.

use std::collections::BTreeMap;

use cairn_model::RowVersion;
use cairn_model::planted::{Bug, planted};

use crate::conflict::Defeat;
use crate::lock::Lock;
use crate::row::{Row, Stamped, keep_each_newer};
use crate::vector::{Stamp, Vector};

/// All that a version was created with. It is the same at every site.
pub trait Content: Clone {
    /// Returns the ETag, which is empty for a delete marker.
    fn etag(&self) -> &[u8];
}

/// An attribute of a version that can change on its own. The lock has [other rules](Lock).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attribute {
    /// All tags.
    Tags,
    /// The access control list.
    Acl,
    /// The KMS key.
    Encryption,
    /// The storage class.
    StorageClass,
}

/// A version or a delete marker, or its tombstone. `V` is the value of an attribute.
///
/// A tombstone keeps the changed attributes, because a lock of another site can undo the deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version<C, V> {
    /// The version ID. The highest one of a key is the current version.
    pub id: RowVersion,
    /// The content, unless this is a tombstone.
    pub content: Option<C>,
    /// The attributes that were changed after the creation. Removing an attribute is a change too.
    pub attributes: BTreeMap<Attribute, Stamped<V>>,
    /// The changes of the lock.
    pub lock: Lock,
    /// For each site, the last time that a client has deleted the version there.
    pub deletions: Vector,
    /// The [protections](Lock::protections) that those sites knew then, and that had ended or were bypassed.
    pub lifted: Vector,
    /// For each site, the last time that a client has changed an annotation there. Each annotation is a [`Record`](crate::Record)
    /// of its own, and this makes the version announce them.
    pub annotated: Vector,
    /// For each site, its last null version of this key that clients have overwritten or deleted with this one. These have
    /// no tombstones, so no site can lose an object before it has the next one.
    pub replaced: Vector,
    /// When the bucket was shared, if it was local before, and when sites have changed `defeat`. Vectors can cover all other
    /// stamps although the version was never sent in this form.
    pub shared: Vector,
    /// The conflict that the version has lost.
    pub defeat: Defeat,
}

impl<C: Content, V: Clone> Version<C, V> {
    /// Creates a version that was never changed.
    pub fn new(id: RowVersion, content: C) -> Self {
        Self {
            id,
            content: Some(content),
            attributes: BTreeMap::new(),
            lock: Lock::default(),
            deletions: Vector::default(),
            lifted: Vector::default(),
            annotated: Vector::default(),
            replaced: Vector::default(),
            shared: Vector::default(),
            defeat: Defeat::default(),
        }
    }

    /// Changes an attribute.
    pub fn set(&mut self, stamp: Stamp, attribute: &Attribute, value: V) {
        keep_each_newer(
            &mut self.attributes,
            [(attribute, &Stamped::new(stamp, value))],
        );
    }

    /// Turns the version into a tombstone. The caller has checked that its lock allows this.
    pub fn delete(&mut self, stamp: Stamp) {
        self.deletions.include(stamp);
        self.lifted.join(&self.lock.protections);
        self.drop_content();
    }

    /// Notes that a client overwrites or deletes an older null version of the key with this one.
    pub fn replace(&mut self, older: &Self) {
        self.replaced.include(older.id.timed().unwrap_or_default());
        if !planted(Bug::SiteReplacementForgotten) {
            self.replaced.join(&older.replaced);
        }
    }

    /// Returns whether this version or tombstone ends a null version of its key. Locks need versioning, so the site that has
    /// replaced a version cannot have known its lock.
    #[must_use]
    pub fn replaces(&self, other: &Self) -> bool {
        let is_locked =
            !other.lock.protections.is_empty() && !planted(Bug::SiteOverwriteBreaksLock);
        let is_named = self.replaced.covers(other.id.timed().unwrap_or_default())
            || planted(Bug::SiteLoserReplaced);
        other.id < self.id && is_named && !is_locked && !other.defeat.keeps_id
    }

    /// Adds to what is known about the conflict of this version, so that all sites learn it.
    pub fn note_defeat(&mut self, stamp: Stamp, defeat: Defeat) {
        self.defeat.merge(defeat);
        self.shared.include(stamp);
    }

    /// Returns whether this is a tombstone with a deletion that the other row lacks.
    #[must_use]
    pub fn is_deleted_unknown_to(&self, other: &Self) -> bool {
        self.is_tombstone() && !other.deletions.covers_all(&self.deletions)
    }

    fn drop_content(&mut self) {
        self.content = None;
        if planted(Bug::SiteTombstoneForgetsAttributes) {
            self.attributes.clear();
        }
    }

    /// Returns whether the version has got a protection that no deleting site knew. The times of the changes do not
    /// matter, because clocks differ.
    fn has_unseen_protection(&self) -> bool {
        if planted(Bug::SiteOnlyNewerLockCounts) {
            self.lock.protections.newest() > self.lifted.newest()
        } else {
            !self.lifted.covers_all(&self.lock.protections)
        }
    }
}

impl<C: Content, V: Clone> Row for Version<C, V> {
    fn merge(&mut self, other: &Self) -> bool {
        let is_changed = keep_each_newer(&mut self.attributes, &other.attributes)
            | self.lock.merge(&other.lock)
            | self.deletions.join(&other.deletions)
            | self.lifted.join(&other.lifted)
            | self.annotated.join(&other.annotated)
            | self.replaced.join(&other.replaced)
            | self.shared.join(&other.shared)
            | self.defeat.merge(other.defeat);
        if self.is_tombstone() {
            self.drop_content();
        } else if self.content.is_none() {
            // The row that brings an unseen protection is no tombstone, so it has the content.
            self.content.clone_from(&other.content);
        }
        is_changed
    }

    fn stamps(&self) -> Vec<Stamp> {
        let created = self.id.timed().unwrap_or_default();
        let attributes = self.attributes.values().map(|change| change.stamp);
        let changes = attributes.chain(self.lock.stamps());
        let all = changes
            .chain(self.deletions.stamps())
            .chain(self.annotated.stamps())
            .chain(self.shared.stamps());
        [created].into_iter().chain(all).collect()
    }

    fn is_tombstone(&self) -> bool {
        let is_undone = self.has_unseen_protection() && !planted(Bug::SiteDeletionBreaksLock);
        self.deletions.newest().is_some() && !is_undone
    }

    fn etag(&self) -> &[u8] {
        self.content.as_ref().map_or(&[], Content::etag)
    }
}

#[cfg(test)]
impl Content for &str {
    fn etag(&self) -> &[u8] {
        self.as_bytes()
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::object_lock::{Retention, RetentionMode};

    use super::*;
    use crate::vector::stamp;

    type Text = Version<&'static str, &'static str>;

    /// Returns a version as two sites have it.
    fn shared() -> (Text, Text) {
        let version = Text::new(stamp(1, 1).into(), "bytes");
        (version.clone(), version)
    }

    /// Merges two rows in both directions, and returns the result.
    fn merged(one: &Text, other: &Text) -> Text {
        let (mut here, mut there) = (one.clone(), other.clone());
        here.merge(other);
        there.merge(one);
        assert_eq!(here, there);
        assert!(!here.merge(one) && !here.merge(other));
        here
    }

    #[test]
    fn each_attribute_keeps_its_own_newest_change() {
        let (mut here, mut there) = shared();
        here.set(stamp(1, 2), &Attribute::Acl, "public");
        here.set(stamp(1, 3), &Attribute::Tags, "red");
        there.set(stamp(2, 4), &Attribute::Tags, "blue");
        let attributes = merged(&here, &there).attributes;
        let values: Vec<_> = attributes.values().map(|one| one.value).collect();
        assert_eq!(values, ["blue", "public"]);
    }

    #[test]
    fn newer_tags_and_a_released_hold_do_not_undo_a_deletion() {
        let (mut here, mut there) = shared();
        here.delete(stamp(1, 2));
        there.set(stamp(2, 3), &Attribute::Tags, "blue");
        there.lock.set_legal_hold(stamp(2, 4), false);
        let row = merged(&here, &there);
        assert!(row.is_tombstone() && row.content.is_none());
    }

    #[test]
    fn an_unseen_lock_undoes_a_deletion_although_it_is_older_than_a_seen_one() {
        let (mut here, mut there) = shared();
        let compliance = |until_ms| {
            Some(Retention {
                mode: RetentionMode::Compliance,
                until_ms,
            })
        };
        there.lock.set_retention(stamp(2, 2), compliance(1_000));
        here.lock.set_retention(stamp(1, 3), compliance(10));
        here.set(stamp(1, 4), &Attribute::Tags, "red");
        here.delete(stamp(1, 10));
        let row = merged(&here, &there);
        assert_eq!(row.content, Some("bytes"));
        assert_eq!(row.lock.retention_at(20, None), compliance(1_000));
        assert_eq!(row.attributes[&Attribute::Tags].value, "red");
    }

    #[test]
    fn a_version_that_came_back_stays_after_its_release_until_it_is_deleted_again() {
        let (mut here, mut there) = shared();
        here.delete(stamp(1, 2));
        there.lock.set_legal_hold(stamp(2, 3), true);
        let mut row = merged(&here, &there);
        row.lock.set_legal_hold(stamp(1, 4), false);
        assert!(!merged(&row, &here).is_tombstone());
        row.delete(stamp(1, 5));
        assert!(merged(&row, &there).is_tombstone());
    }
}

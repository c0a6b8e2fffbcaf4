//! Merges the creations, deletions and settings of a bucket.

use std::collections::BTreeMap;

use cairn_model::planted::{Bug, planted};

use crate::progress::Progress;
use crate::row::{Row, Stamped, keep_each_newer, keep_greater};
use crate::vector::{Stamp, Vector};

/// The bucket that has one name and one owner, or its tombstone. `V` is the value of a setting.
///
/// A tombstone keeps the settings, because a version that another site has written brings the bucket back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket<V> {
    /// Whether the newest creation or deletion was a creation.
    pub exists: Stamped<bool>,
    /// Settings up to this stamp belonged to an earlier bucket with the same name.
    pub cleared: Option<Stamped<Stamp>>,
    /// The settings by their kinds. Removing a setting is a change too.
    pub settings: BTreeMap<u32, Stamped<V>>,
}

impl<V: Clone> Bucket<V> {
    /// Creates a bucket without settings. `earlier` is the tombstone of its name, if the site has one.
    pub fn create(stamp: Stamp, earlier: Option<&Self>, progress: &Progress) -> Self {
        // Other sites can still have a tombstone that this one has purged.
        let purged = progress.horizon.newest();
        let cleared = match earlier {
            Some(earlier) => earlier.stamps().into_iter().max(),
            None => purged.filter(|_| !planted(Bug::SiteNewBucketGetsOldSettings)),
        };
        Self {
            exists: Stamped::new(stamp, true),
            cleared: cleared.map(|cleared| Stamped::new(stamp, cleared)),
            settings: BTreeMap::new(),
        }
    }

    /// Changes a setting.
    pub fn set(&mut self, stamp: Stamp, kind: u32, value: V) {
        keep_each_newer(&mut self.settings, [(&kind, &Stamped::new(stamp, value))]);
    }

    /// Turns the bucket into a tombstone. The caller has checked that it has no versions.
    pub fn delete(&mut self, stamp: Stamp) {
        self.exists.keep_newer(&Stamped::new(stamp, false));
    }

    /// Returns whether a site that has versions in this bucket must [undo its deletion](Self::keep). `position` is the one
    /// at which the site has last logged this row.
    ///
    /// The tombstones of the versions may still be on their way, so the site waits until it has all that the deleting
    /// site had. If that site is lost, it waits until it has all that the other sites have.
    #[must_use]
    pub fn must_be_kept(&self, progress: &Progress, position: Stamp) -> bool {
        let is_complete = progress.vector.covers(self.exists.stamp)
            || progress.may_purge(position) && !planted(Bug::SiteBucketWaitsForLostSite)
            || planted(Bug::SiteEmptiedBucketKept);
        let is_due = is_complete && progress.accepts_writes();
        self.is_tombstone() && is_due && !planted(Bug::SiteVersionsLoseBucket)
    }

    /// Returns whether this row must precede the versions of the bucket in a delta for a vector. The sender can be lost
    /// before its next delta, and the receiver can have purged a tombstone that it knew.
    #[must_use]
    pub fn goes_with_versions(&self, vector: &Vector) -> bool {
        let may_be_missing = self.is_tombstone() || !self.is_known_to(vector);
        may_be_missing && !planted(Bug::SiteVersionWithoutBucket)
    }

    /// Undoes the deletion. The bucket has its settings again.
    pub fn keep(&mut self, stamp: Stamp) {
        self.exists.keep_newer(&Stamped::new(stamp, true));
    }
}

impl<V: Clone> Row for Bucket<V> {
    fn merge(&mut self, other: &Self) -> bool {
        let is_changed =
            self.exists.keep_newer(&other.exists) | keep_greater(&mut self.cleared, other.cleared);
        let cleared = self.cleared.map(|one| one.value);
        let is_valid = |setting: &Stamped<V>| Some(setting.stamp) > cleared;
        self.settings.retain(|_, setting| is_valid(setting));
        let valid = other
            .settings
            .iter()
            .filter(|(_, setting)| is_valid(setting));
        keep_each_newer(&mut self.settings, valid) | is_changed
    }

    fn stamps(&self) -> Vec<Stamp> {
        let own = [Some(self.exists.stamp), self.cleared.map(|one| one.stamp)];
        let settings = self.settings.values().map(|setting| setting.stamp);
        own.into_iter().flatten().chain(settings).collect()
    }

    fn is_tombstone(&self) -> bool {
        !self.exists.value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::{Extent, Head, Member};
    use crate::vector::stamp;

    const POLICY: u32 = 1;

    fn create(stamp: Stamp, earlier: Option<&Bucket<&'static str>>) -> Bucket<&'static str> {
        Bucket::create(stamp, earlier, &Progress::first(Member(1), stamp))
    }

    fn with_policy() -> Bucket<&'static str> {
        let mut bucket = create(stamp(1, 1), None);
        bucket.set(stamp(1, 2), POLICY, "public");
        bucket
    }

    #[test]
    fn a_bucket_that_two_sites_create_has_the_settings_of_both() {
        let mut later = create(stamp(2, 3), None);
        later.set(stamp(2, 4), 2, "rules");
        assert!(later.merge(&with_policy()));
        assert_eq!(later.settings.len(), 2);
    }

    #[test]
    fn a_new_bucket_does_not_get_the_settings_of_a_deleted_one() {
        let mut deleted = with_policy();
        deleted.delete(stamp(1, 3));
        let mut behind = with_policy();
        behind.merge(&create(stamp(1, 4), Some(&deleted)));
        assert!(!behind.is_tombstone() && behind.settings.is_empty());
    }

    #[test]
    fn a_bucket_is_kept_with_its_settings_when_no_more_tombstones_of_versions_can_come() {
        let mut bucket = with_policy();
        bucket.delete(stamp(1, 3));
        let (mut progress, position) = (Progress::first(Member(2), stamp(2, 4)), stamp(2, 4));
        progress.add_peer(Member(1));
        assert!(!bucket.must_be_kept(&progress, position));
        let mut without_peer = progress.clone();
        without_peer.remove_peer(Member(1));
        assert!(bucket.must_be_kept(&without_peer, position));
        let head = Head {
            from: Member(1),
            vector: Vector::from_iter([stamp(1, 3)]),
            horizon: Vector::default(),
            basis: Vector::default(),
        };
        progress.applied(&head, &Extent::Whole);
        assert!(bucket.must_be_kept(&progress, position));
        bucket.keep(stamp(2, 5));
        assert!(!bucket.is_tombstone() && bucket.settings[&POLICY].value == "public");
    }
}

//! Finds the conflicts in the merge of a bucket, and replaces conflicting settings by stricter ones.
//!
//! Two changes of a setting conflict if neither site knew the other one. If two buckets with one name are *united*, all of
//! their settings conflict, also those that one of them lacks. That happens if two sites create the bucket, or if one
//! deletes and creates it while another one writes to it.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::limits::SITE_CREATIONS_MAX;
use cairn_model::planted::{Bug, planted};

use crate::bucket::Bucket;
use crate::row::Row as _;
use crate::settings::CREATION;
use crate::vector::{Stamp, Vector};

/// One of the two rows of a merge.
#[derive(Clone, Debug)]
pub struct BucketSide<V> {
    /// The row.
    pub row: Bucket<V>,
    /// The stamps of the creations whose versions the bucket holds. A united bucket has several.
    pub creations: BTreeSet<Stamp>,
    /// The changes that its site has merged.
    pub known: Vector,
    /// Whether it has versions that the other site did not know, and so cannot have deleted.
    pub has_unknown_versions: bool,
}

/// The result of a merge.
#[derive(Clone, Debug)]
pub struct MergedBucket<V> {
    /// The row with the newest stamps.
    pub row: Bucket<V>,
    /// The creations that it must name.
    pub creations: BTreeSet<Stamp>,
    /// The settings that the merging site must write as a change of its own.
    pub corrections: BTreeMap<u32, V>,
    /// The kinds of the settings that were in conflict and differed.
    pub conflicts: Vec<u32>,
}

impl<V: Clone + Default + PartialEq> BucketSide<V> {
    /// Returns whether a new version was written to a deleted bucket with the name of this one. `creation` is that of
    /// the bucket in which the sender has it.
    #[must_use]
    pub fn is_foreign(creations: &BTreeSet<Stamp>, creation: Stamp) -> bool {
        !creations.contains(&creation)
            && creations.last().is_some_and(|last| creation < *last)
            && !planted(Bug::SiteRecreationUnnoticed)
    }

    /// Returns whether the other side is a new bucket that was created after this one had been deleted.
    #[must_use]
    pub fn is_replaced_by(&self, other: &Self) -> bool {
        self.created() < other.created()
            && other.known.covers(self.created())
            && !self.creations.is_subset(&other.creations)
    }

    /// Merges two rows. `stricter` gets the kind, the earlier and the later value of a setting in conflict, and returns the
    /// value that replaces them, if any.
    #[must_use]
    pub fn merge(
        &self,
        other: &Self,
        stricter: impl Fn(u32, Option<&V>, &V) -> Option<V>,
    ) -> MergedBucket<V> {
        let mut merged = MergedBucket {
            row: self.row.clone(),
            creations: self.creations_with(other),
            corrections: BTreeMap::new(),
            conflicts: Vec::new(),
        };
        merged.row.merge(&other.row);
        let kinds = self.row.settings.keys().chain(other.row.settings.keys());
        for &kind in kinds.collect::<BTreeSet<_>>() {
            let newest = merged.row.settings.get(&kind).map(|setting| &setting.value);
            let is_conflict = self.insists(kind, other) && other.insists(kind, self);
            // A new bucket clears the older settings of its name, although they can belong to one that it is united with.
            let is_lost = newest.is_none() && (self.needs(kind, other) || other.needs(kind, self));
            if kind == CREATION || !(is_conflict || is_lost) || planted(Bug::SiteLaterSettingWins) {
                continue;
            }
            let mut both = [self, other].map(|side| side.row.settings.get(&kind));
            both.sort_by_key(|setting| setting.map(|setting| setting.stamp));
            let [earlier, Some(later)] = both.map(|setting| Some(&setting?.value)) else {
                continue;
            };
            if is_conflict && earlier.unwrap_or(&V::default()) != later {
                merged.conflicts.push(kind);
            }
            let wanted = stricter(kind, earlier, later).or(newest.map(|_| V::default()));
            if let Some(wanted) = wanted.filter(|wanted| Some(wanted) != newest) {
                merged.corrections.insert(kind, wanted);
            }
        }
        merged
    }

    /// Unites this bucket with the deleted one that a [foreign](Self::is_foreign) version was written to. `former` is the
    /// last deleted bucket with this name. If that is another one, the version counts as private.
    #[must_use]
    pub fn unite_with_former(
        &self,
        former: Option<Self>,
        creation: Stamp,
        stricter: impl Fn(u32, Option<&V>, &V) -> Option<V>,
    ) -> MergedBucket<V> {
        let former = former.filter(|former| former.creations.contains(&creation));
        let mut creations = BTreeSet::from([creation]);
        creations.extend(former.iter().flat_map(|former| &former.creations));
        let mut row = self.row.clone();
        row.settings = former.map(|former| former.row.settings).unwrap_or_default();
        let stranger = |row, creations| Self {
            row,
            creations,
            known: Vector::default(),
            has_unknown_versions: true,
        };
        let own = stranger(self.row.clone(), self.creations.clone());
        own.merge(&stranger(row, creations), stricter)
    }

    /// Returns the stamp of the last creation or uniting.
    fn created(&self) -> Stamp {
        let creation = self.row.settings.get(&CREATION);
        creation.map(|setting| setting.stamp).unwrap_or_default()
    }

    /// Returns whether versions of this bucket are in the merged one.
    fn continues(&self, other: &Self) -> bool {
        !self.is_replaced_by(other)
            || self.has_unknown_versions && !planted(Bug::SiteRecreationUnnoticed)
    }

    fn creations_with(&self, other: &Self) -> BTreeSet<Stamp> {
        let mut creations = BTreeSet::new();
        if self.continues(other) {
            creations.extend(&self.creations);
        }
        if other.continues(self) {
            creations.extend(&other.creations);
        }
        while creations.len() > SITE_CREATIONS_MAX {
            creations.pop_first();
        }
        creations
    }

    fn needs(&self, kind: u32, other: &Self) -> bool {
        self.continues(other) && self.row.settings.contains_key(&kind)
    }

    /// Returns whether the other site has chosen its value of a setting without knowing the value of this bucket.
    fn insists(&self, kind: u32, other: &Self) -> bool {
        let change = self.row.settings.get(&kind).map(|setting| setting.stamp);
        let is_changed = change.is_some_and(|stamp| !other.known.covers(stamp));
        if self.is_replaced_by(other) {
            let cleared = other.row.cleared.map(|cleared| cleared.value);
            return self.continues(other) || is_changed && change > cleared;
        }
        let is_unknown =
            !other.known.covers(self.created()) && !self.creations.is_subset(&other.creations);
        is_changed || is_unknown || other.is_replaced_by(self)
    }
}

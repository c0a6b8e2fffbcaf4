//! Merges concurrent changes of the access control list and the tags of a version.
//!
//! A client replaces the whole list, usually after reading it. If the later list simply won, it would bring back the grants
//! and tags that another site has removed in the meantime.

use crate::row::Stamped;
use crate::vector::{Stamp, Vector};

/// The last change of a list at one site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The stamp of the change.
    pub stamp: Stamp,
    /// The changes of the list that the site has merged.
    pub known: Vector,
}

impl Edit {
    /// Returns whether the list takes a change into account.
    #[must_use]
    pub fn knows(&self, change: Stamp) -> bool {
        let is_own = change.site == self.stamp.site && change <= self.stamp;
        is_own || change == Stamp::default() || self.known.covers(change)
    }

    /// Returns whether the later of two changes was made without knowing the earlier change.
    #[must_use]
    pub fn conflicts_with(&self, other: &Self) -> bool {
        if self.stamp < other.stamp {
            !other.knows(self.stamp)
        } else {
            !self.knows(other.stamp)
        }
    }
}

/// Returns the grants that both lists give. `includes` tells whether its first grant gives all that its second grant gives.
#[must_use]
pub fn common_grants<G: Clone>(
    earlier: &[G],
    later: &[G],
    includes: impl Fn(&G, &G) -> bool,
) -> Vec<G> {
    let gives = |list: &[G], grant: &G| list.iter().any(|one| includes(one, grant));
    let mut common = later.to_vec();
    common.retain(|grant| gives(earlier, grant));
    for grant in earlier {
        if gives(later, grant) && !gives(&common, grant) {
            common.push(grant.clone());
        }
    }
    common
}

/// The tags of a version at one site, each with the stamp of the change that gave the tag its value.
#[derive(Clone, Debug)]
pub struct EditedTags<T> {
    /// The last change.
    pub edit: Edit,
    /// The tags.
    pub tags: Vec<Stamped<T>>,
}

impl<T: Clone + PartialEq> EditedTags<T> {
    /// Returns these tags with the changes of an earlier, concurrent edit. Each tag is merged separately, because a policy can
    /// grant or deny access by a tag. A tag that the other side knows and lacks was removed or replaced there.
    #[must_use]
    pub fn merged_with(
        &self,
        earlier: &Self,
        have_one_key: impl Fn(&T, &T) -> bool,
    ) -> Vec<Stamped<T>> {
        let mut merged = self.tags.clone();
        merged.retain(|tag| {
            !earlier.edit.knows(tag.stamp) || earlier.tags.iter().any(|one| one.value == tag.value)
        });
        for tag in &earlier.tags {
            let is_taken = merged
                .iter()
                .any(|one| have_one_key(&one.value, &tag.value));
            if !is_taken && !self.edit.knows(tag.stamp) {
                merged.push(tag.clone());
            }
        }
        merged
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vector::stamp;

    fn edit(at: Stamp, known: &[Stamp]) -> Edit {
        Edit {
            stamp: at,
            known: known.iter().copied().collect(),
        }
    }

    #[test]
    fn changes_conflict_unless_the_later_one_knew_the_earlier_one() {
        let earlier = edit(stamp(1, 5), &[]);
        assert!(earlier.conflicts_with(&edit(stamp(2, 6), &[stamp(1, 4)])));
        assert!(!earlier.conflicts_with(&edit(stamp(2, 6), &[stamp(1, 5)])));
        assert!(!edit(stamp(1, 6), &[]).conflicts_with(&earlier));
    }

    #[test]
    fn a_wide_grant_shrinks_to_the_narrow_grant_of_the_other_list() {
        let includes = |wide: &&str, narrow: &&str| narrow.starts_with(*wide);
        let (one, other) = (["bob", "eve"], ["bob-reads", "all"]);
        assert_eq!(common_grants(&one, &other, includes), ["bob-reads"]);
        assert_eq!(common_grants(&other, &one, includes), ["bob-reads"]);
    }

    #[test]
    fn removed_replaced_and_added_tags_of_both_sites_stay_so() {
        let old = |tag| Stamped::new(Stamp::default(), tag);
        let side = |at, mut tags: Vec<_>, new: &[&'static str]| {
            tags.extend(new.iter().map(|tag| Stamped::new(at, *tag)));
            EditedTags {
                edit: edit(at, &[]),
                tags,
            }
        };
        let earlier = side(stamp(1, 5), vec![old("k1")], &["c2", "x1", "b1"]);
        let later = side(
            stamp(2, 6),
            vec![old("k1"), old("p1"), old("c1")],
            &["y1", "b2"],
        );
        let merged = later.merged_with(&earlier, |one, other| one[..1] == other[..1]);
        let values: Vec<_> = merged.iter().map(|tag| tag.value).collect();
        assert_eq!(values, ["k1", "y1", "b2", "c2", "x1"]);
    }
}

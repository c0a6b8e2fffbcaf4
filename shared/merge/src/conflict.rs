//! Decides whether two versions of a key conflict.

use cairn_model::RowVersion;

use crate::vector::{Stamp, Vector};

/// When a version was written, and what its site had then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The stamp in the version ID.
    pub stamp: Stamp,
    /// What the site had of the others, or `None` if there were no others yet.
    pub knew: Option<Vector>,
}

impl Written {
    /// Returns what a site knows when it writes a version. It can have merged the `current` version of the key before its
    /// vector covers it, because small versions pass large ones.
    #[must_use]
    pub fn knowledge(site: u32, vector: &Vector, current: Option<Stamp>) -> Vector {
        let is_needed = |stamp: &Stamp| stamp.site != site && *stamp != Stamp::default();
        vector.stamps().chain(current).filter(is_needed).collect()
    }

    /// Returns whether this version has knowingly replaced another one. If neither has, they conflict.
    #[must_use]
    pub fn supersedes(&self, other: Stamp) -> bool {
        let is_known = other.site == self.stamp.site
            || other == Stamp::default()
            || self.knew.as_ref().is_none_or(|knew| knew.covers(other));
        is_known && other <= self.stamp
    }
}

/// What the sites have found out about a version that a concurrent version hides. A site sees a conflict only if it has both
/// versions at some time, so the finding travels with the version. No part is ever taken back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Defeat {
    /// The version that has won.
    pub winner: Option<RowVersion>,
    /// A client that did not know the winner has replaced the version, so the conflict belongs to its successor.
    pub is_superseded: bool,
    /// The version was a null version, and has its ID permanently. No other null version replaces it.
    pub keeps_id: bool,
}

impl Defeat {
    /// Adds the findings of another site. Returns whether any of them is new.
    pub fn merge(&mut self, other: Self) -> bool {
        let before = *self;
        self.winner = self.winner.max(other.winner);
        self.is_superseded |= other.is_superseded;
        self.keeps_id |= other.keeps_id;
        *self != before
    }

    /// Returns whether the version is listed as a conflict.
    #[must_use]
    pub fn is_listed(self) -> bool {
        self.keeps_id || self.winner.is_some() && !self.is_superseded
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vector::stamp;

    fn written(at: Stamp, vector: &[Stamp], current: Option<Stamp>) -> Written {
        let vector = vector.iter().copied().collect();
        Written {
            stamp: at,
            knew: Some(Written::knowledge(at.site, &vector, current)),
        }
    }

    #[test]
    fn a_version_supersedes_what_its_site_had() {
        let version = written(stamp(1, 9), &[stamp(1, 8), stamp(2, 5)], None);
        assert!(version.supersedes(stamp(2, 5)) && version.supersedes(stamp(1, 3)));
        assert!(version.supersedes(Stamp::default()));
        assert!(!version.supersedes(stamp(2, 6)) && !version.supersedes(stamp(3, 1)));
        assert!(!version.supersedes(stamp(1, 10)));
    }

    #[test]
    fn a_version_supersedes_the_current_one_although_the_vector_is_behind() {
        assert!(written(stamp(1, 9), &[stamp(2, 5)], Some(stamp(2, 7))).supersedes(stamp(2, 7)));
    }

    #[test]
    fn a_version_from_before_there_were_sites_supersedes_all_older_ones() {
        assert!(
            Written {
                stamp: stamp(1, 9),
                knew: None
            }
            .supersedes(stamp(2, 7))
        );
    }
}

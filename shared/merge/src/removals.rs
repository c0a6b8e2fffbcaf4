//! Decides which keys of temporary credentials a site accepts.
//!
//! Each site has a key of its own for each set of removed members, and gives it only to members outside of this set. So sites
//! need not agree on a key, and two of them can remove others at the same time.

use std::collections::BTreeSet;

use cairn_model::planted::{Bug, planted};

/// The members whose removal a site knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KnownRemovals {
    /// Their numbers.
    pub members: BTreeSet<u32>,
}

impl KnownRemovals {
    /// Returns whether none of these members has the key that `issuer` has made when it knew `of_key`.
    #[must_use]
    pub fn trust(&self, issuer: u32, of_key: &Self) -> bool {
        !self.members.contains(&issuer)
            && (self.members.is_subset(&of_key.members) || planted(Bug::SiteCredentialKeyKept))
    }
}

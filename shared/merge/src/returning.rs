//! The return of a removed site.
//!
//! It keeps its vector, so the usual exchange carries what either side lacks. But no tombstone has waited for it. If one was
//! purged, the site first asks its sponsor about each of its rows, and drops those that the sponsor has had and has no more.

use cairn_model::planted::{Bug, planted};

use crate::progress::{Head, Member, Progress};
use crate::vector::{Stamp, Vector};

/// How far a removed site is with its return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SiteReturn {
    /// The only peer that it listens to.
    pub sponsor: Member,
    /// Whether it has no row whose deletion the sponsor has forgotten. Until then it must merge no delta.
    pub is_checked: bool,
}

impl Progress {
    /// Continues as a new member. The sponsor must cover the horizon of this site, and its head must be from after it has
    /// added the member, because it purges nothing from then on.
    pub fn begin_return(&mut self, member: Member, sponsor: &Head) {
        self.returning = Some(SiteReturn {
            sponsor: sponsor.from,
            is_checked: self.vector.covers_all(&sponsor.horizon)
                || planted(Bug::SiteReturnUnchecked),
        });
        self.member = member;
        self.is_joining = true;
        self.horizon.join(&sponsor.horizon);
        self.add_peer(sponsor.from);
        for peer in self.peers.values_mut() {
            peer.is_awaited = false;
        }
    }

    /// Returns whether this site has to ask its sponsor about its rows.
    #[must_use]
    pub fn is_checking(&self) -> bool {
        self.returning.is_some_and(|one| !one.is_checked)
    }

    /// Returns whether a row was deleted of which this site has neither the row nor a tombstone. `created` has the stamps
    /// with which the row first went to other sites.
    #[must_use]
    pub fn has_forgotten(&self, created: &Vector) -> bool {
        let has_had = self.vector.covers_all(created) || planted(Bug::SiteUnconfirmedDropped);
        has_had && created.newest() < self.horizon.newest()
    }

    /// Returns whether a confirmed tombstone with these stamps must stay. Rows are merged before the vector covers them, and
    /// a returning site would send such a row as a new one. `removed` has the site numbers of the removed members.
    #[must_use]
    pub fn keeps_for_return(&self, stamps: &[Stamp], removed: &Vector) -> bool {
        let is_uncovered =
            |stamp: &Stamp| removed.get(stamp.site).is_some() && !self.vector.covers(*stamp);
        stamps.iter().any(is_uncovered) && !planted(Bug::SiteUncoveredPurged)
    }
}

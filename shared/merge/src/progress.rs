//! Decides what a site sends, which deltas it accepts, and when it may purge a tombstone.
//!
//! Everything rests on one invariant. **If the vector of a site covers a position of another site, it has merged every row
//! that the other site had at this position**, wherever that row was written. A site therefore logs the rows that deltas
//! change, like those that its clients change.

use std::collections::BTreeMap;

use cairn_model::limits::SITE_CLOCK_AHEAD_MS_MAX;
use cairn_model::planted::{Bug, planted};

use crate::returning::SiteReturn;
use crate::vector::{Stamp, Vector};

/// The identity of a site among its peers. Unlike the site number in its stamps, it survives a restore from a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member(pub u32);

/// Asks a site for the rows that the receiver lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The receiver.
    pub from: Member,
    /// Its vector.
    pub vector: Vector,
    /// Whether it [is joining](Progress::is_joining).
    pub is_joining: bool,
}

/// Describes the state from which the rows of a delta were read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The sender.
    pub from: Member,
    /// Its vector.
    pub vector: Vector,
    /// Its [horizon](Progress::horizon).
    pub horizon: Vector,
    /// The vector of the request. The delta leaves out the rows that this vector covers.
    pub basis: Vector,
}

/// Where a sender finds the rows for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// The change log names them after this position.
    Log(Stamp),
    /// Only a comparison finds them.
    Compare,
}

/// How far a delta reaches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Extent {
    /// It ends at this position of the change log, and more changes follow.
    Part(Stamp),
    /// It reaches the end of the change log.
    Whole,
    /// It is the last page of a comparison, which has brought all that this vector covers.
    Compared(Vector),
}

/// Why a site does not answer a request or apply a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The other site is no peer.
    #[error("the other site was removed, or the news that it has joined has not arrived yet")]
    NoPeer,
    /// This site has no complete state yet.
    #[error("this site is still joining")]
    Joining,
    /// The other site can have rows whose tombstones are purged here. For a new message, this lasts until the other site
    /// gets the tombstones from a third one, or is rebuilt.
    #[error(
        "the other site lacks deletions that it had confirmed, so its message is outdated or it was restored from a backup"
    )]
    BehindHorizon,
    /// The delta leaves out rows that this site lacks.
    #[error("the delta was made for a later state of this site")]
    Gap,
    /// The delta can be applied when the clock has reached `until_ms`.
    #[error("the changes of the other site are more than {} seconds ahead of the clock of this one", SITE_CLOCK_AHEAD_MS_MAX / 1_000)]
    Ahead {
        /// The time from which the delta is accepted.
        until_ms: u64,
    },
}

/// What a site knows about another one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    /// A vector that the peer had at a moment from which all of its rows are merged here.
    pub confirmed: Vector,
    /// Whether this site was restored, and has not caught up with the peer since.
    pub is_awaited: bool,
}

/// What a site knows about its exchange with the others. It changes in the same entries as the rows. The fields are
/// public so that it can be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// This site.
    pub member: Member,
    /// The last position of the own change log under each site number that it has had. The newest has the current one.
    pub positions: Vector,
    /// The change log names all rows that have changed after this position.
    pub trimmed: Stamp,
    /// The positions of all sites whose rows are merged here.
    pub vector: Vector,
    /// The positions up to which tombstones can be purged here. A site that does not cover them is refused.
    pub horizon: Vector,
    /// The other sites.
    pub peers: BTreeMap<Member, Peer>,
    /// Whether the site joins or returns, and has not caught up with a peer yet. It sends nothing meanwhile.
    pub is_joining: bool,
    /// The return of a site that was removed, until it has caught up.
    pub returning: Option<SiteReturn>,
}

impl Progress {
    /// Begins with a site that has no peers yet. `position` is the end of its change log.
    #[must_use]
    pub fn first(member: Member, position: Stamp) -> Self {
        Self {
            member,
            positions: Vector::from_iter([position]),
            trimmed: position,
            // The default stamp stands for the rows from before feature level 8, which only this site has.
            vector: Vector::from_iter([Stamp::default(), position]),
            horizon: Vector::default(),
            peers: BTreeMap::new(),
            is_joining: false,
            returning: None,
        }
    }

    /// Begins with a new site that joins `sponsor`. The sponsor has written the row of the new member before, so every
    /// site hears of it no later than of the next confirmation of the sponsor.
    #[must_use]
    pub fn joining(member: Member, position: Stamp, sponsor: Member) -> Self {
        Self {
            peers: BTreeMap::from([(sponsor, Peer::default())]),
            vector: Vector::from_iter([position]),
            is_joining: true,
            ..Self::first(member, position)
        }
    }

    /// Continues after a restore from a backup. `position` is the first one with the new site number.
    pub fn restored(&mut self, position: Stamp) {
        self.logged(position);
        for peer in self.peers.values_mut() {
            peer.is_awaited = !planted(Bug::SiteWritesAfterRestore);
        }
    }

    /// Returns whether the site accepts writes. After a restore it first catches up with all peers, because what it wrote
    /// would be lost if they refused it.
    #[must_use]
    pub fn accepts_writes(&self) -> bool {
        !self.is_joining && !self.peers.values().any(|peer| peer.is_awaited)
    }

    /// Notes that a site has joined.
    pub fn add_peer(&mut self, member: Member) {
        if member != self.member {
            self.peers.entry(member).or_default();
        }
    }

    /// Notes that a site was removed. Nothing more is sent to it or accepted from it, and no tombstone waits for it.
    pub fn remove_peer(&mut self, member: Member) {
        self.peers.remove(&member);
    }

    /// Notes a new position of the own change log.
    pub fn logged(&mut self, position: Stamp) {
        self.positions.include(position);
        self.vector.include(position);
    }

    /// Notes that the change log has lost its changes up to this position.
    pub fn trimmed(&mut self, position: Stamp) {
        self.trimmed = self.trimmed.max(position);
    }

    /// Returns the request for the rows that this site lacks.
    #[must_use]
    pub fn request(&self) -> Request {
        Request {
            from: self.member,
            vector: self.vector.clone(),
            is_joining: self.is_joining,
        }
    }

    /// Returns the head of the answer to a request, and where its rows are found. They must be read from the same state.
    ///
    /// # Errors
    /// If the request gets no rows.
    pub fn plan(&self, request: &Request) -> Result<(Head, Plan), Refusal> {
        self.check_peer(request.from)?;
        if self.is_joining {
            return Err(Refusal::Joining);
        }
        if !request.is_joining {
            self.check_horizon(&request.vector)?;
        }
        let reached = self.positions.meet(&request.vector).newest();
        let is_logged =
            |position: &Stamp| *position >= self.trimmed || planted(Bug::SiteTrimmedLogUsed);
        let plan = reached.filter(is_logged).map_or(Plan::Compare, Plan::Log);
        let head = Head {
            from: self.member,
            vector: self.vector.clone(),
            horizon: self.horizon.clone(),
            basis: request.vector.clone(),
        };
        Ok((head, plan))
    }

    /// Checks a delta before its rows are merged. Returns the stamp that all later stamps of this site must exceed, so
    /// that a change wins over the ones that its site had.
    ///
    /// # Errors
    /// If the rows must not be merged.
    pub fn admit(&self, head: &Head, now_ms: u64) -> Result<Stamp, Refusal> {
        self.check_peer(head.from)?;
        // Another peer can have purged a tombstone that the sponsor still had when it checked the rows.
        if self.returning.is_some_and(|one| one.sponsor != head.from)
            && !planted(Bug::SiteReturnsToAny)
        {
            return Err(Refusal::Joining);
        }
        self.check_horizon(&head.vector)?;
        if !self.vector.covers_all(&head.basis) && !planted(Bug::SiteGapAccepted) {
            return Err(Refusal::Gap);
        }
        // The sender has logged each of its rows after it got it, so no row has a newer stamp.
        let newest = head.vector.newest().unwrap_or_default();
        let until_ms = newest.time_ms.saturating_sub(SITE_CLOCK_AHEAD_MS_MAX);
        if now_ms < until_ms && !planted(Bug::SiteFutureAccepted) {
            return Err(Refusal::Ahead { until_ms });
        }
        if planted(Bug::SiteClockIgnored) {
            Ok(Stamp::default())
        } else {
            Ok(newest)
        }
    }

    /// Notes that the rows of an admitted delta are merged.
    pub fn applied(&mut self, head: &Head, extent: &Extent) {
        let complete = match extent {
            Extent::Part(position) => {
                self.vector.include(*position);
                if let Some(peer) = self
                    .peers
                    .get_mut(&head.from)
                    .filter(|_| planted(Bug::SitePartConfirms))
                {
                    peer.confirmed.clone_from(&head.vector);
                }
                return;
            }
            Extent::Whole => &head.vector,
            Extent::Compared(vector) => vector,
        };
        self.vector.join(complete);
        self.returning = None;
        if std::mem::take(&mut self.is_joining) && !planted(Bug::SiteHorizonNotInherited) {
            // This site never gets the tombstones that the sender has purged.
            self.horizon.join(&head.horizon);
        }
        if let Some(peer) = self.peers.get_mut(&head.from) {
            // A restored peer has less than it has confirmed before, so this is no join.
            peer.confirmed.clone_from(complete);
            // The answer to a request from before the restore can still arrive.
            let own = self.positions.newest().unwrap_or_default();
            peer.is_awaited &= head.basis.get(own.site).is_none();
        }
    }

    /// Returns whether a tombstone may be purged that was last changed at this position of the own change log. Every peer
    /// must have it, and whatever a peer did before it got it must be merged here, because that can undo the deletion.
    #[must_use]
    pub fn may_purge(&self, position: Stamp) -> bool {
        let mut peers = self.peers.values();
        let has_it = |peer: &Peer| peer.confirmed.covers(position);
        let is_confirmed = if planted(Bug::SiteTombstonePurgedEarly) {
            peers.any(has_it)
        } else {
            peers.all(has_it)
        };
        is_confirmed && self.accepts_writes()
    }

    /// Notes that a tombstone with this position was purged.
    pub fn purged(&mut self, position: Stamp) {
        self.horizon.include(position);
    }

    fn check_peer(&self, member: Member) -> Result<(), Refusal> {
        if self.peers.contains_key(&member) || planted(Bug::SiteRemovedStillHeard) {
            Ok(())
        } else {
            Err(Refusal::NoPeer)
        }
    }

    fn check_horizon(&self, vector: &Vector) -> Result<(), Refusal> {
        if vector.covers_all(&self.horizon) || planted(Bug::SiteHorizonIgnored) {
            Ok(())
        } else {
            Err(Refusal::BehindHorizon)
        }
    }
}

#[cfg(test)]
mod tests;

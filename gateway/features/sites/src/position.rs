//! Where a receiver will be when the deltas so far are merged. It can ask for further ones from there before they are.

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_sites::{Comparison, Span, Stamp, Vector};
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{GetDelta, Inbox, SiteDelta, SiteProgress};

/// Reads a vector. An invalid one counts as empty here, and the state machine refuses its delta.
pub(crate) fn vector(bytes: &[u8]) -> Vector {
    Vector::from_bytes(bytes).unwrap_or_default()
}

/// Reads a stamp. An invalid one counts as the oldest.
pub(crate) fn stamp(bytes: &[u8]) -> Stamp {
    RowVersion::from_bytes(bytes)
        .and_then(|version| version.timed())
        .unwrap_or_default()
}

/// The position of a receiver in the rows of one sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PullPosition {
    receiver: u32,
    vector: Vector,
    comparison: Comparison<Bytes>,
    is_joining: bool,
}

impl PullPosition {
    /// Returns the position behind the rows that are merged, or that wait in the inbox of the sender.
    pub(crate) fn of_inbox(progress: &SiteProgress, inbox: &Inbox) -> Self {
        let mut received = vector(&inbox.received);
        received.join(&vector(&progress.vector));
        let cursor = Some(inbox.cursor.clone()).filter(|cursor| !cursor.is_empty());
        Self {
            receiver: progress.member,
            vector: received,
            comparison: Comparison {
                reached: cursor.map(|cursor| (cursor, vector(&inbox.compared))),
            },
            is_joining: progress.is_joining,
        }
    }

    /// Returns the request for the next delta.
    pub(crate) fn request(&self) -> GetDelta {
        GetDelta {
            member: self.receiver,
            vector: self.vector.to_bytes().into(),
            is_joining: self.is_joining,
            cursor: self.comparison.cursor().cloned().unwrap_or_default(),
            limit: limits::LIST_KEYS_MAX,
            in_rounds: true,
            ..GetDelta::default()
        }
    }

    /// Moves behind a delta, as the state machine will.
    pub(crate) fn pass(&mut self, delta: &SiteDelta) {
        let sender = vector(delta.head.as_ref().map_or(&[], |head| &head.vector));
        let complete = match delta.extent.clone() {
            None => None,
            Some(Extent::Part(position)) => {
                self.vector.join(&vector(&position));
                None
            }
            Some(Extent::Whole(_)) => Some(sender),
            Some(Extent::Page(page)) => self
                .comparison
                .advance(&Span::between(page.after, page.last), &sender),
        };
        if let Some(complete) = complete {
            self.vector.join(&complete);
            self.is_joining = false;
        }
    }
}

/// Makes a request ask for the own changes that the sender has got since it has last confirmed what it has.
///
/// A site that was put back from a copy keeps its site number, so its next change makes its vector cover all that it has
/// lost. But the confirmation went back with the rows, and the site certainly has what that covers.
pub(crate) fn doubt_own_changes(request: &mut GetDelta, progress: &SiteProgress, sender: u32) {
    let Some(peer) = progress.peers.iter().find(|peer| peer.member == sender) else {
        return;
    };
    let own = vector(&progress.positions);
    let confirmed = vector(&peer.confirmed);
    // A restored sender can have confirmed less. What was purged here must not be asked for.
    let horizon = vector(&progress.horizon);
    let mut certain = Vector::default();
    for mut stamp in vector(&request.vector).stamps() {
        if own.get(stamp.site).is_some()
            && let Some(confirmed) = confirmed.get(stamp.site)
        {
            let purged = horizon.get(stamp.site).unwrap_or_default();
            stamp = stamp.min(confirmed.max(purged));
        }
        certain.include(stamp);
    }
    request.vector = certain.to_bytes().into();
}

/// Returns the request that follows a delta within a batch, unless the delta ends the log or the comparison.
pub(crate) fn next_request(request: &GetDelta, delta: &SiteDelta) -> Option<GetDelta> {
    match delta.extent.as_ref()? {
        Extent::Part(position) => Some(request_after(request, position)),
        Extent::Page(page) if !page.last.is_empty() => Some(GetDelta {
            cursor: page.last.clone(),
            ..request.clone()
        }),
        Extent::Page(_) | Extent::Whole(_) => None,
    }
}

/// Returns a request that also covers these positions.
pub(crate) fn request_after(request: &GetDelta, positions: &[u8]) -> GetDelta {
    let mut known = vector(&request.vector);
    known.join(&vector(positions));
    GetDelta {
        vector: known.to_bytes().into(),
        ..request.clone()
    }
}

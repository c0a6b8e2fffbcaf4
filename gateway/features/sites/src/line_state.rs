//! What is known about the line to a peer. The gateway that pulls stores it, and all gateways read it.

use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_wire::sites::SiteNotes;
use serde::{Deserialize, Serialize};

use crate::{documents, members};

/// A peer answers every second, and that is stored every five seconds.
const CONTACT_VALID_MS: u64 = 12_000;

/// The state of a line, which the gateway that pulls stores regularly.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LineState {
    /// As [`members::SiteMembers::membership`]. Older releases leave it empty.
    pub(crate) membership: String,
    /// When this was stored.
    pub(crate) stored_ms: u64,
    /// When the last batch has arrived, or 0.
    pub(crate) contact_ms: u64,
    /// How far the clock of the peer was ahead then.
    pub(crate) clock_offset_ms: i64,
    /// All that the peer had at this time is merged. Lifecycle rules read this and `contact_ms`.
    pub(crate) caught_up_ms: u64,
    /// All that the peer had at this time is merged, or waits in its inbox.
    pub(crate) received_ms: u64,
    /// The time of the oldest change that the peer lacks, or 0.
    pub(crate) oldest_ms: u64,
    /// When it was first seen waiting. That is earlier if a clock that was ahead has dated it.
    pub(crate) oldest_seen_ms: u64,
    pub(crate) received_bytes: u64,
    pub(crate) waiting_versions: u64,
    pub(crate) waiting_bytes: u64,
    /// Why no deltas are merged.
    pub(crate) problem: Option<String>,
    /// Why a version does not arrive although others do.
    pub(crate) stuck: Option<String>,
    /// When a request for a batch has last failed, or 0.
    pub(crate) failed_ms: u64,
    /// The marks of this site that were pending at the peer at the last contact. Promotions of administrators read this,
    /// `promotions_ms`, `received_ms` and `clock_offset_ms`.
    pub(crate) promotions: Vec<String>,
    /// When this list has last changed.
    pub(crate) promotions_ms: u64,
    /// Whether the peer was not ready for clients at the last contact.
    pub(crate) is_unready: bool,
    /// Otherwise, since when it had been ready, by the clock of this site.
    pub(crate) ready_since_ms: u64,
    /// When this was first stored again after the last standstill of this site.
    pub(crate) resumed_ms: u64,
    /// Whether the peer has said that this site was removed.
    pub(crate) is_removed: bool,
    /// The feature level of the peer in its last batch, also if that was refused, or 0.
    pub(crate) level: u32,
    /// Whether nothing arrives, and the peer has offered no connection to the gateway that pulls.
    pub(crate) lacks_connection: bool,
    /// The site that has relayed the last call.
    pub(crate) relay: Option<String>,
    pub(crate) different_options: Vec<String>,
    pub(crate) different_buckets: u64,
    pub(crate) accounts_differ: bool,
    /// The chunks that this site and the peer cannot read, if that is known.
    pub(crate) unreadable_here: Option<u64>,
    pub(crate) unreadable_there: Option<u64>,
    /// The chunks that were replaced by the copies of the peer.
    pub(crate) healed_chunks: u64,
    /// The last own order and the last one of the peer that this site has carried out.
    pub(crate) repaired_own: u64,
    pub(crate) repaired_asked: u64,
    /// The last order of this site that the peer has carried out, once the peer was heard.
    pub(crate) repaired_there: Option<u64>,
}

impl LineState {
    pub(crate) async fn read(service: &Service, member: u32) -> Result<Self, S3Error> {
        documents::read(service, &documents::of_line(member)).await
    }

    /// Returns whether the peer has said that this site was removed, since it has the number `own`.
    pub(crate) fn has_removed(&self, own: u32) -> bool {
        self.is_removed
            && (self.membership.is_empty() || self.membership.starts_with(&members::id(own)))
    }

    /// Returns whether the last batch is older than on a working line, or a call has failed since.
    pub(crate) fn is_silent(&self, now_ms: u64) -> bool {
        self.failed_ms > self.contact_ms || now_ms > self.contact_ms + CONTACT_VALID_MS
    }

    /// Notes what a batch from `time_ms` tells about its sender. It was asked for at `sent_ms`, and has arrived at `now_ms`.
    pub(crate) fn note_contact(
        &mut self,
        notes: &SiteNotes,
        time_ms: u64,
        sent_ms: u64,
        now_ms: u64,
    ) {
        // Either direction of the line can be slow, so the offset lies between these. The one nearest to 0 is certain.
        let least = time_ms.wrapping_sub(now_ms).cast_signed();
        let most = notes.asked_ms.wrapping_sub(sent_ms).cast_signed();
        self.clock_offset_ms = least.max(most.min(0));
        self.contact_ms = now_ms;
        if self.promotions != notes.promotions {
            (self.promotions, self.promotions_ms) = (notes.promotions.clone(), now_ms);
        }
        self.is_unready = notes.ready_for_ms() == 0;
        self.ready_since_ms = sent_ms.saturating_sub(notes.ready_for_ms());
    }

    /// Returns the state without what was heard in an earlier membership, such as a removal.
    pub(crate) fn within(self, membership: &str) -> Self {
        let is_current = self.membership.is_empty() || self.membership == membership;
        let state = if is_current { self } else { Self::default() };
        Self {
            membership: membership.to_owned(),
            ..state
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_of_a_line_is_no_clock_offset() {
        // The request needs 40 ms, and waits a second for rows.
        let offset = |ahead_ms: i64, delay_ms: u64| {
            let there = |time_ms: u64| time_ms.saturating_add_signed(ahead_ms);
            let notes = SiteNotes {
                asked_ms: there(100_040),
                ..SiteNotes::default()
            };
            let mut state = LineState::default();
            state.note_contact(&notes, there(101_040), 100_000, 101_040 + delay_ms);
            state.clock_offset_ms
        };
        assert_eq!(offset(0, 7_000), 0);
        assert_eq!(offset(-500, 7_000), -460);
        assert_eq!(offset(45_000, 40), 44_960);
    }
}

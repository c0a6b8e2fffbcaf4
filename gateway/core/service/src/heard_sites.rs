//! Up to which time this site has the changes of all others. Rules that delete judge by this time.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_model::planted::{Bug, planted};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use serde::Deserialize;

use crate::Service;

/// A site that has sent nothing for so long is away.
const SILENT_MS: u64 = 30_000;

/// Returns the name of the document with the state of the exchange with a peer.
#[must_use]
pub fn peer_document(member: u32) -> String {
    format!("sites/line/{member:08x}")
}

/// Returns the name of the document that tells how far a site is with the replication rules that sites share.
#[must_use]
pub fn replication_document(member: u32) -> String {
    format!("sites/replication/{member:08x}")
}

/// The last answer of a peer, as its document has it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct PeerContact {
    /// When it has arrived.
    pub contact_ms: u64,
    /// All that the peer had at this time is merged. Idle sites log no changes, so their vectors do not tell that.
    pub caught_up_ms: u64,
    /// Whether the peer has said that this site was removed.
    pub is_removed: bool,
}

/// What this site has heard of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeardSites {
    /// State-machine time.
    pub now: Timestamp,
    /// No change that this site lacks is older. Without other sites, this is `now`.
    pub until: Timestamp,
    /// Whether a site sends nothing.
    pub is_one_away: bool,
}

impl HeardSites {
    fn alone(now_ms: u64) -> Self {
        let now = Timestamp::from_millis(now_ms);
        Self {
            now,
            until: now,
            is_one_away: false,
        }
    }

    fn add(&mut self, merged_ms: u64, times: &PeerContact, wall_ms: u64) {
        let heard = Timestamp::from_millis(merged_ms.max(times.caught_up_ms));
        self.until = self.until.min(heard);
        // A peer whose clock is ahead raises the time of the store, which must not look like silence.
        let now_ms = self.now.millis().min(wall_ms);
        self.is_one_away |= times.contact_ms.saturating_add(SILENT_MS) < now_ms;
    }
}

impl Service {
    /// Refuses a request for a bucket of the other sites while this one lacks a part of it.
    pub(crate) async fn require_joined(&self) -> Result<(), S3Error> {
        let progress = self.path.metadata.site_progress(wire::GetSiteProgress {});
        if progress.await.map_err(error::of_query)?.is_joining {
            let message =
                "Use another site: this one is joining, and has only a part of this bucket.";
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        Ok(())
    }

    /// Returns the last answer of a peer.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn peer_contact(&self, member: u32) -> Result<PeerContact, S3Error> {
        Ok(self
            .documents
            .read_or_default(&peer_document(member))
            .await?
            .document)
    }

    /// Returns whether a peer has sent nothing for some time.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn is_site_away(&self, member: u32) -> Result<bool, S3Error> {
        let times = self.peer_contact(member).await?;
        Ok(times.contact_ms.saturating_add(SILENT_MS) < self.clock.wall())
    }

    /// Returns what this site has heard of the peers in an answer.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn heard_sites(
        &self,
        answer: &wire::ConfiguredAnswer,
    ) -> Result<HeardSites, S3Error> {
        let mut heard = HeardSites::alone(answer.time_ms);
        if planted(Bug::ExchangeLifecycleAlone) {
            return Ok(heard);
        }
        for peer in &answer.peers {
            let times = self.peer_contact(peer.member).await?;
            heard.add(peer.until_ms, &times, self.clock.wall());
        }
        Ok(heard)
    }

    /// Returns by how many seconds lifecycle rules are late because changes of other sites may be missing, or `None` if a
    /// site has never been heard completely.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn lifecycle_delay(&self) -> Result<Option<u64>, S3Error> {
        let no_buckets = wire::ListConfigured {
            kind: 0,
            after: u64::MAX,
        };
        let answer = self.path.metadata.configured(no_buckets).await;
        let heard = self.heard_sites(&answer.map_err(error::of_query)?).await?;
        let until_ms = heard.until.millis();
        Ok((until_ms > 0).then(|| (heard.now.millis() - until_ms) / 1_000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_000_000;

    fn connected(caught_up_ms: u64) -> PeerContact {
        PeerContact {
            contact_ms: NOW_MS - 5_000,
            caught_up_ms,
            is_removed: false,
        }
    }

    #[test]
    fn the_site_that_was_heard_least_decides() {
        let mut heard = HeardSites::alone(NOW_MS);
        heard.add(NOW_MS + 9, &connected(0), NOW_MS);
        assert_eq!(heard.until, heard.now, "its clock is ahead");
        heard.add(1, &connected(900), NOW_MS);
        assert_eq!(heard.until.millis(), 900, "it is idle");
        heard.add(800, &connected(1), NOW_MS);
        heard.add(NOW_MS, &connected(NOW_MS), NOW_MS);
        assert_eq!(heard.until.millis(), 800, "it always has more to send");
        assert!(!heard.is_one_away);
    }

    #[test]
    fn a_site_without_contact_is_away() {
        let mut heard = HeardSites::alone(NOW_MS + 50_000);
        heard.add(NOW_MS, &connected(NOW_MS), NOW_MS);
        assert!(!heard.is_one_away, "the store is ahead of the clock");
        heard.add(NOW_MS, &PeerContact::default(), NOW_MS);
        heard.add(NOW_MS, &connected(NOW_MS), NOW_MS);
        assert!(heard.is_one_away);
    }
}

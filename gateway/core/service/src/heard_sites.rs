//! Up to which time this site has the changes of all others. Rules that delete judge by this time.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_data::documents::peer_document;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use serde::Deserialize;

use crate::Service;

/// A site that has sent nothing for so long is away.
const SILENT_MS: u64 = 30_000;

/// The option that makes a gateway encrypt by default, as sites name it to each other.
pub const ENCRYPT_OPTION: &str = "--encrypt";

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
    /// All rows that the peer had at this time are merged, or wait in the queue of their bucket.
    pub received_ms: u64,
    /// Whether the peer has said that this site was removed.
    pub is_removed: bool,
    /// The options in which the peer differs. Each text begins with the name of its option.
    pub different_options: Vec<String>,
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

/// What this site has heard of the others about each bucket.
#[derive(Clone, Debug)]
pub struct HeardBuckets {
    /// What holds for all buckets.
    pub all: HeardSites,
    peers: Vec<HeardPeer>,
}

/// The times up to which the changes of one peer are merged.
#[derive(Clone, Debug, Default)]
struct HeardPeer {
    /// For all buckets.
    all_ms: u64,
    /// For the buckets without a queue.
    received_ms: u64,
    /// For the others, by their names and owners.
    queued: BTreeMap<(String, String), u64>,
}

impl HeardBuckets {
    /// Returns what was heard about one bucket. No other site can change a local bucket.
    #[must_use]
    pub fn of(&self, bucket: &wire::Bucket) -> HeardSites {
        if bucket.is_local {
            return HeardSites::alone(self.all.now.millis());
        }
        let name = (bucket.name.clone(), bucket.owner.clone());
        let mut until = self.all.now;
        for peer in &self.peers {
            let own_ms = peer.queued.get(&name).copied().unwrap_or(peer.received_ms);
            until = until.min(Timestamp::from_millis(own_ms.max(peer.all_ms)));
        }
        HeardSites { until, ..self.all }
    }
}

impl Service {
    /// Refuses a request for a bucket of the other sites while this one lacks a part of it.
    pub(crate) async fn require_joined(&self) -> Result<(), S3Error> {
        let progress = self.path.metadata.site_progress(wire::GetSiteProgress {});
        if progress.await?.is_joining {
            let message =
                "Use another site: this one is joining, and has only a part of this bucket.";
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        Ok(())
    }

    /// Returns whether all sites that write to a bucket encrypt by default. This site stores their objects as they arrive.
    pub(crate) async fn do_all_sites_encrypt(
        &self,
        bucket: &wire::Bucket,
    ) -> Result<bool, S3Error> {
        let encrypts = self.encryption.is_default();
        if !encrypts || bucket.is_local {
            return Ok(encrypts);
        }
        let progress = self.path.metadata.site_progress(wire::GetSiteProgress {});
        for peer in progress.await?.peers {
            let contact = self.peer_contact(peer.member).await?;
            let mut different = contact.different_options.iter();
            if contact.contact_ms == 0 || different.any(|one| one.starts_with(ENCRYPT_OPTION)) {
                return Ok(false);
            }
        }
        Ok(true)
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
    pub async fn heard_buckets(
        &self,
        answer: &wire::ConfiguredAnswer,
    ) -> Result<HeardBuckets, S3Error> {
        let mut heard = HeardBuckets {
            all: HeardSites::alone(answer.time_ms),
            peers: Vec::new(),
        };
        for peer in answer
            .peers
            .iter()
            .filter(|_| !planted(Bug::ExchangeLifecycleAlone))
        {
            // The time must be read before the queues, or rows could arrive in between.
            let times = self.peer_contact(peer.member).await?;
            heard.all.add(peer.until_ms, &times, self.clock.wall());
            let mut of_peer = HeardPeer {
                all_ms: peer.until_ms.max(times.caught_up_ms),
                ..HeardPeer::default()
            };
            let page = self.first_queues(peer.member).await?;
            if !page.truncated && page.inbox.is_some_and(|inbox| inbox.latest.is_some()) {
                of_peer.received_ms = times.received_ms;
                for queue in page.queues {
                    let name = queue.name.unwrap_or_default();
                    of_peer
                        .queued
                        .insert((name.bucket, name.owner), queue.complete_ms);
                }
            }
            heard.peers.push(of_peer);
        }
        Ok(heard)
    }

    /// Returns the inbox of a peer with the first page of its queues.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn first_queues(&self, member: u32) -> Result<wire::QueuesAnswer, S3Error> {
        let query = wire::ListQueues {
            member,
            after: None,
            limit: limits::LIST_KEYS_MAX,
        };
        Ok(self.path.metadata.queues(query).await?)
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
            ..PeerContact::default()
        }
    }

    #[test]
    fn a_bucket_waits_only_for_its_own_changes() {
        let bucket = |name: &str, is_local| wire::Bucket {
            name: name.to_owned(),
            is_local,
            ..wire::Bucket::default()
        };
        let mut all = HeardSites::alone(NOW_MS);
        all.add(100, &PeerContact::default(), NOW_MS);
        let peer = HeardPeer {
            all_ms: 100,
            received_ms: 900,
            queued: [(("slow".to_owned(), String::new()), 0)].into(),
        };
        let peers = vec![peer];
        let heard = HeardBuckets { all, peers };
        assert_eq!(heard.of(&bucket("slow", false)), all);
        let other = heard.of(&bucket("other", false));
        assert!(other.until.millis() == 900 && other.is_one_away);
        assert_eq!(heard.of(&bucket("slow", true)), HeardSites::alone(NOW_MS));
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

//! Stores the marks of a promotion, and waits for the other sites.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::documents::peer_document;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata::{GetRound, GetSites, ListQueues, QueueName, SharedMember, SitesAnswer};
use cairn_world::lock;
use serde::Deserialize;

use super::Promoted;
use super::marks::is_abandoned;
use crate::iam::documents::{Grant, PromotionMark};
use crate::iam::store::Known;
use crate::iam::{Directory, IamError};
use crate::users::ROOT;
use crate::{Identities, tuning};

/// Returns the other sites.
fn peers_of(sites: &SitesAnswer) -> impl Iterator<Item = &SharedMember> {
    let own = sites.progress.as_ref().map(|progress| progress.member);
    let members = sites.members.iter();
    members.filter(move |site| !site.removed && own.is_some_and(|own| own != site.member))
}

/// The state of the exchange with a peer, which the gateway that pulls stores every few seconds.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PeerState {
    /// All rows that the peer had at this time are merged, or wait in a queue. The slower of both clocks counts.
    received_ms: u64,
    /// How far the clock of the peer is ahead.
    clock_offset_ms: i64,
    /// The IDs of the marks of this site that are pending at the peer.
    promotions: BTreeSet<String>,
    /// When this list has last changed.
    promotions_ms: u64,
}

impl PeerState {
    /// Converts a time of the exchange to the clock of this site.
    fn own_time(&self, time_ms: u64) -> u64 {
        time_ms.saturating_add(self.clock_offset_ms.min(0).unsigned_abs())
    }
}

/// Why a promotion must wait for a peer.
#[derive(Clone, Copy, Debug)]
enum Obstacle {
    /// The latest changes of the peer have not arrived.
    NotReceived,
    /// Changes of the root account have arrived, and wait for the deletions before them.
    Queued,
    /// The peer does not protect the record.
    Unconfirmed,
}

impl Obstacle {
    fn refusal(self, site: &str, promoted: &str) -> S3Error {
        let fact = match self {
            Self::NotReceived => format!("this site lacks the latest changes of the site {site}"),
            Self::Queued => format!(
                "changes of users and policies from the site {site} still wait for earlier deletions of objects"
            ),
            Self::Unconfirmed => {
                format!("the site {site} does not receive the changes of this site")
            }
        };
        let message = format!(
            "Nothing was changed, because {fact}. The change can give operator actions through the {promoted}, and so to \
             keys, members or clients that are added there unseen. Try again when `cairn site list` at both sites shows no \
             problem and no missing changes. If {site} is lost permanently, run `cairn site remove {site}`."
        );
        S3Error::because(Code::ServiceUnavailable, message)
    }
}

/// What the other sites have confirmed for one request.
#[derive(Debug, Default)]
pub(in crate::iam) struct Confirmation {
    /// The grants, each with the ID of its mark. A store without other sites needs no marks.
    grants: BTreeMap<Grant, Option<String>>,
    /// The IDs of earlier marks whose grants all sites have.
    settled: BTreeSet<String>,
}

impl Confirmation {
    /// Returns whether all of these grants are confirmed, and still have their marks.
    pub(in crate::iam) fn covers(&self, promoted: &[Promoted], directory: &Directory) -> bool {
        let is_marked = |id: &String| directory.marks().iter().any(|mark| mark.id == *id);
        promoted.iter().all(|(grant, _)| {
            let mark = self.grants.get(grant);
            mark.is_some_and(|id| id.as_ref().is_none_or(is_marked))
        })
    }

    /// Adds to a change the removal of the marks that are no longer needed. Returns whether there are any.
    pub(in crate::iam) fn remove_finished(
        &self,
        before: &Directory,
        after: &mut Directory,
    ) -> bool {
        if before.marks().is_empty() {
            return false;
        }
        let mut finished = before.demoted_marks(after);
        finished.extend(self.settled.iter().cloned());
        after.remove_marks(&finished);
        !finished.is_empty()
    }
}

/// The pending marks at one revision of the root account, so that most batches need not examine its policies.
#[derive(Debug, Default)]
pub(in crate::iam) struct PendingMarks(Mutex<(Bytes, Vec<PromotionMark>)>);

impl PendingMarks {
    fn of(&self, known: &Known) -> Vec<PromotionMark> {
        let mut remembered = lock(&self.0);
        if remembered.0 != known.revision {
            *remembered = (known.revision.clone(), known.directory.pending_marks());
        }
        remembered.1.clone()
    }
}

impl Identities {
    /// Returns the IDs of the marks of a peer that protect records here, and whose grants have not arrived.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn pending_promotions(&self, peer: u32) -> Result<Vec<String>, S3Error> {
        let Some(known) = self.account(ROOT).await? else {
            return Ok(Vec::new());
        };
        let pending = self.records.pending_marks.of(&known).into_iter();
        Ok(pending
            .filter(|mark| mark.site == peer)
            .map(|mark| mark.id)
            .collect())
    }

    /// Removes the marks that failed requests have left behind. Returns whether the account must be read again.
    #[boxed]
    pub(in crate::iam) async fn remove_abandoned_marks(
        &self,
        known: &Known,
    ) -> Result<bool, IamError> {
        let mut pending = self.records.pending_marks.of(known);
        if pending.is_empty() {
            return Ok(false);
        }
        let sites = self.metadata.sites(GetSites {}).await;
        let sites = sites.map_err(S3Error::from)?;
        let peers: Vec<u32> = peers_of(&sites).map(|site| site.member).collect();
        pending.retain(|mark| is_abandoned(mark, &peers, self.clock.wall()));
        let abandoned = pending
            .into_iter()
            .map(|mark| mark.id)
            .collect::<BTreeSet<_>>();
        self.store_marks(known, |all| all.remove_marks(&abandoned))
            .await?;
        Ok(!abandoned.is_empty())
    }

    /// Returns whether the change was based on the current records.
    async fn store_marks(
        &self,
        known: &Known,
        change: impl FnOnce(&mut Directory),
    ) -> Result<bool, IamError> {
        let mut changed = known.directory.clone();
        change(&mut changed);
        let records = known.changes_in(&changed)?;
        Ok(records.is_empty() || self.store_changes(ROOT, known, changed, records).await?)
    }

    /// Carries out the first phase of a promotion. Nothing is confirmed if another change came first.
    #[boxed]
    pub(in crate::iam) async fn announce(
        &self,
        known: &Known,
        promoted: Vec<Promoted>,
    ) -> Result<Confirmation, IamError> {
        let sites = self.metadata.sites(GetSites {}).await;
        let sites = sites.map_err(S3Error::from)?;
        let own = sites.progress.as_ref().map(|progress| progress.member);
        let Some(own) = own.filter(|_| peers_of(&sites).next().is_some()) else {
            return Ok(Confirmation {
                grants: promoted
                    .into_iter()
                    .map(|(grant, _)| (grant, None))
                    .collect(),
                settled: BTreeSet::new(),
            });
        };
        let pending = self.records.pending_marks.of(known);
        if pending.len() + promoted.len() > tuning::PROMOTIONS_PENDING {
            let message = "Too many promotions of administrators wait for the other sites. Try again in a minute.";
            return Err(S3Error::because(Code::SlowDown, message).into());
        }
        let name = promoted
            .first()
            .map(|(_, name)| name.clone())
            .unwrap_or_default();
        let marks = promoted.into_iter().map(|(grant, _)| PromotionMark {
            id: self.stamp().id(""),
            site: own,
            begun_ms: self.clock.wall(),
            grant,
        });
        let marks: Vec<PromotionMark> = marks.collect();
        let stored = self.store_marks(known, |all| {
            all.edit_root().promotions.extend(marks.iter().cloned())
        });
        if !stored.await? {
            return Ok(Confirmation::default());
        }
        let ids: BTreeSet<String> = marks.iter().map(|mark| mark.id.clone()).collect();
        let pending_there = match self.await_sites(&sites, &ids, &name).await {
            Ok(pending_there) => pending_there,
            Err(refusal) => {
                // If this fails too, a later change of the account removes the marks.
                if let Ok(Some(known)) = self.account(ROOT).await {
                    self.store_marks(&known, |all| all.remove_marks(&ids))
                        .await
                        .ok();
                }
                return Err(refusal.into());
            }
        };
        let is_settled = |mark: &&PromotionMark| {
            mark.site == own && !pending.contains(mark) && !pending_there.contains(&mark.id)
        };
        let settled = known.directory.marks().iter().filter(is_settled);
        Ok(Confirmation {
            settled: settled.map(|mark| mark.id.clone()).collect(),
            grants: marks
                .into_iter()
                .map(|mark| (mark.grant, Some(mark.id)))
                .collect(),
        })
    }

    /// Waits until all peers have confirmed the marks, and their earlier changes are merged. `promoted` describes a record.
    /// Returns the IDs of all marks that are pending at a peer.
    async fn await_sites(
        &self,
        sites: &SitesAnswer,
        marks: &BTreeSet<String>,
        promoted: &str,
    ) -> Result<BTreeSet<String>, S3Error> {
        let (asked_ms, asked_at) = (self.clock.wall(), self.clock.monotonic());
        let mut peers = Vec::new();
        for site in peers_of(sites) {
            // The stored time must advance too, because a clock that was ahead may have set it.
            let state = self.peer_state(site.member).await?;
            let stored_ms = state.own_time(state.received_ms);
            peers.push((site, asked_ms.max(stored_ms.saturating_add(1))));
        }
        let mut pending = BTreeSet::new();
        for (site, wanted_ms) in peers {
            loop {
                // A stall of this gateway must not use up the time without a further look.
                let is_last = self.clock.monotonic() >= asked_at + tuning::PROMOTION_TIMEOUT;
                // The state must be read before the queue, or rows could arrive in between.
                let state = self.peer_state(site.member).await?;
                match self.obstacle(site.member, &state, marks, wanted_ms).await? {
                    None => break pending.extend(state.promotions),
                    Some(obstacle) if is_last => {
                        return Err(obstacle.refusal(&site.name, promoted));
                    }
                    Some(_) => self.clock.sleep(tuning::PROMOTION_LOOK).await,
                }
            }
        }
        Ok(pending)
    }

    async fn peer_state(&self, member: u32) -> Result<PeerState, S3Error> {
        let name = peer_document(member);
        Ok(self.documents.read_or_default(&name).await?.document)
    }

    /// Looks whether a peer has confirmed the marks, and this site has the changes that the peer made to the root account
    /// until then, and until `wanted_ms`.
    async fn obstacle(
        &self,
        member: u32,
        state: &PeerState,
        marks: &BTreeSet<String>,
        wanted_ms: u64,
    ) -> Result<Option<Obstacle>, S3Error> {
        let wanted_ms = wanted_ms.max(state.promotions_ms.saturating_add(1));
        if state.own_time(state.received_ms) < wanted_ms {
            return Ok(Some(Obstacle::NotReceived));
        }
        if !marks.is_subset(&state.promotions) {
            return Ok(Some(Obstacle::Unconfirmed));
        }
        let queued_ms = self.root_queue_time(member).await?;
        let is_queued = queued_ms.is_some_and(|time_ms| state.own_time(time_ms) < wanted_ms);
        Ok(is_queued.then_some(Obstacle::Queued))
    }

    /// Returns the time up to which the records of the root account are merged, if later changes of a peer wait in a queue.
    async fn root_queue_time(&self, member: u32) -> Result<Option<u64>, S3Error> {
        let query = ListQueues {
            member,
            ..ListQueues::default()
        };
        let Some(inbox) = self.metadata.queues(query).await?.inbox else {
            return Ok(None);
        };
        let name = QueueName {
            inbox: inbox.id,
            owner: ROOT.to_owned(),
            bucket: String::new(),
        };
        let query = GetRound {
            queue: Some(name),
            ..GetRound::default()
        };
        let answer = self.metadata.round(query).await?;
        Ok(answer.queue.map(|queue| queue.complete_ms))
    }
}

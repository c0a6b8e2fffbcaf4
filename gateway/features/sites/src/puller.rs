//! Pulls the deltas of one peer, and merges them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_BUCKET_SNAPSHOTS;
use cairn_model::planted::{Bug, planted};
use cairn_sites::Vector;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{GetSiteProgress, SharedVersion, SiteDelta, SiteHead, SiteProgress};
use cairn_world::lock;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use crate::backlog::DeltaBacklog;
use crate::contents::has_chunks;
use crate::copies::PossibleCopies;
use crate::error::ExchangeFault;
use crate::exchange::UNEXPECTED;
use crate::line::PeerLine;
use crate::overwrites::TravellingKeys;
use crate::position::{self, PullPosition, vector};
use crate::transfer::{self, LateTombstone, ReceivedVersion, VersionTransfer};
use crate::{entries, returning, tuning};

/// Pulls for as long as the future is polled.
pub(crate) async fn pull(line: Arc<PeerLine>) {
    let mut puller = Puller::default();
    let mut failures = 0;
    let mut stall = StallTimer::default();
    loop {
        // The tombstone of the version can lie behind all that may wait, or the peer has lost the version without one.
        let is_stuck = lock(&line.state).stuck.is_some() && !planted(Bug::ExchangeWaitsForDeleted);
        if stall.is_due(is_stuck, line.service().clock.monotonic()) {
            puller = Puller::default();
        }
        let fault = puller.round(&line).await.err();
        failures = if fault.is_some() { failures + 1 } else { 0 };
        // A single failure is usual when a connection is replaced.
        if failures != 1 {
            line.note(fault.as_ref());
        }
        if let Some(fault) = fault {
            puller.has_own_changes = false;
            if matches!(fault, ExchangeFault::Outdated(_)) {
                puller = Puller::default();
            }
            line.service().clock.sleep(tuning::retry(failures)).await;
        }
    }
}

/// Decides when a line with a version that does not arrive begins again. That repeats all deltas since, so it gets rarer.
#[derive(Default)]
struct StallTimer {
    /// When the line has last begun again, or had no such version.
    fine_at: Duration,
    /// When it last had one.
    stuck_at: Duration,
    patience: Duration,
}

impl StallTimer {
    fn is_due(&mut self, is_stuck: bool, now: Duration) -> bool {
        let patience = self.patience.max(tuning::STUCK_PATIENCE);
        if !is_stuck {
            self.fine_at = now;
            if now >= self.stuck_at + patience {
                self.patience = Duration::ZERO;
            }
            return false;
        }
        self.stuck_at = now;
        if now < self.fine_at + patience {
            return false;
        }
        self.fine_at = now;
        self.patience = (2 * patience).min(tuning::STUCK_PATIENCE_MAX);
        true
    }
}

/// All of this can be dropped at any time. The next deltas then begin at the stored vector, and repeat what was not merged.
#[derive(Default)]
struct Puller {
    position: PullPosition,
    /// The stored vector in the last round.
    stored: Vector,
    /// Whether the end of the log of the peer was reached since the start and since the last failure. Until then this site
    /// may have been put back to an earlier state, and asks for its own changes too.
    has_own_changes: bool,
    backlog: DeltaBacklog,
    /// Each returns the number of its delta.
    transfers: JoinSet<Result<u64, ExchangeFault>>,
    /// For ordered buckets, whether the last waiting change is merged.
    queues: BTreeMap<OwnedBucket, watch::Receiver<bool>>,
    /// The transfers that need chunks. A version has several if it was changed on its way.
    travelling: BTreeMap<VersionName, Vec<oneshot::Sender<LateTombstone>>>,
    copies: PossibleCopies,
    keys: TravellingKeys,
}

impl Puller {
    async fn round(&mut self, line: &Arc<PeerLine>) -> Result<(), ExchangeFault> {
        self.store_positions(line).await?;
        let service = line.service();
        let peer = line.peer.member;
        if self.transfers.len().max(self.backlog.len()) >= tuning::WAITING_MAX {
            service.clock.sleep(tuning::PULL_LOOK).await;
            return Ok(());
        }
        let progress = service
            .path
            .metadata
            .site_progress(GetSiteProgress {})
            .await?;
        if returning::takes_turn(line, &progress).await? {
            return Ok(());
        }
        let before = std::mem::replace(&mut self.stored, vector(&progress.vector));
        if !self.stored.covers_all(&before) {
            return Err(ExchangeFault::Outdated(
                "this site was restored from a backup".to_owned(),
            ));
        }
        if self.backlog.is_empty() {
            self.position = PullPosition::stored(&progress, peer);
        } else {
            self.position.add(&progress);
        }
        let asked_ms = service.clock.wall();
        let mut request = self.position.request();
        if !self.has_own_changes && !planted(Bug::ExchangePutBackUnnoticed) {
            position::doubt_own_changes(&mut request, &progress, peer);
        }
        let level = service.path.views.get().await?.feature_level;
        let mut has_caught_up = true;
        for delta in line.pull(request).await? {
            has_caught_up = delta.extent == Some(Extent::Whole(true));
            if !has_caught_up || !self.backlog.is_empty() || !is_known(&delta, &progress, level) {
                self.receive(line, delta).await?;
            }
        }
        if has_caught_up && self.backlog.is_empty() {
            line.note_caught_up(asked_ms);
        }
        if has_caught_up {
            self.has_own_changes = true;
            service.clock.sleep(tuning::PULL_PAUSE).await;
        }
        Ok(())
    }

    /// Stores the positions of the deltas whose versions have all been merged.
    async fn store_positions(&mut self, line: &PeerLine) -> Result<(), ExchangeFault> {
        while let Some(ended) = self.transfers.try_join_next() {
            self.backlog
                .finish(ended.map_err(|error| ExchangeFault::Outdated(error.to_string()))??);
        }
        self.queues.retain(|_, is_merged| !*is_merged.borrow());
        self.travelling.retain(|_, transfers| {
            transfers.retain(|one| !one.is_closed());
            !transfers.is_empty()
        });
        self.copies.forget_arrived();
        self.keys.forget_arrived();
        self.backlog.compact();
        while let Some((head, extent)) = self.backlog.due() {
            entries::merge(
                &line.service().enter().await?,
                &head,
                Vec::new(),
                Some(extent),
            )
            .await?;
            self.backlog.stored();
        }
        Ok(())
    }

    /// Merges the rows of a delta that need nothing else, and begins a transfer for each other one.
    async fn receive(
        &mut self,
        line: &Arc<PeerLine>,
        mut delta: SiteDelta,
    ) -> Result<(), ExchangeFault> {
        let head = delta.head.clone().ok_or(UNEXPECTED)?;
        let extent = delta.extent.clone().ok_or(UNEXPECTED)?;
        let rows = std::mem::take(&mut delta.rows)
            .into_iter()
            .map(|row| row.row);
        let mut rows = rows
            .collect::<Option<Vec<Row>>>()
            .ok_or(ExchangeFault::Invalid("a row has an unknown kind"))?;
        let session = line.service().enter().await?;
        let mut waiting = Vec::new();
        if rows
            .iter()
            .any(|row| matches!(row, Row::Version(version) if self.may_wait(version)))
        {
            // The account and the options of the bucket decide what a version needs.
            let (versions, others) = split(rows);
            entries::merge(&session, &head, others, None).await?;
            let needs = transfer::examine(line, &versions).await?;
            if needs.len() != versions.len() {
                return Err(ExchangeFault::Here(
                    "the metadata has not examined all versions".to_owned(),
                ));
            }
            rows = Vec::new();
            for (version, mut need) in versions.into_iter().zip(needs) {
                need.is_ordered &= !planted(Bug::ExchangeOrderIgnored);
                let received = ReceivedVersion { version, need };
                self.end_transfers(&head, &received);
                if self.must_wait(&received, &waiting) {
                    waiting.push(received);
                } else {
                    rows.push(transfer::without_chunks(received.version));
                }
            }
        }
        let is_complete = waiting.is_empty() && self.backlog.is_empty();
        entries::merge(&session, &head, rows, is_complete.then(|| extent.clone())).await?;
        self.position.pass(&delta);
        if !is_complete {
            let number = self.backlog.push(head.clone(), extent, waiting.len());
            for received in waiting {
                self.begin(line, &head, number, received);
            }
        }
        Ok(())
    }

    /// Hands a tombstone to the transfers of its version. In an ordered bucket it would wait behind them for good.
    fn end_transfers(&mut self, head: &SiteHead, received: &ReceivedVersion) {
        // Only a tombstone has no domain.
        if received.version.domain != 0 || planted(Bug::ExchangeWaitsForDeleted) {
            return;
        }
        let transfers = self.travelling.remove(&VersionName::of(&received.version));
        for transfer in transfers.unwrap_or_default() {
            let tombstone = LateTombstone {
                head: head.clone(),
                received: received.clone(),
            };
            // A transfer that has just ended does not need it.
            drop(transfer.send(tombstone));
        }
    }

    fn may_wait(&self, version: &SharedVersion) -> bool {
        has_chunks(version.content.as_ref())
            || version.has_annotations
            || self.travelling.contains_key(&VersionName::of(version))
            || version.domain == 0 && !self.travelling.is_empty()
            || self.queues.contains_key(&bucket_of(version))
    }

    /// Returns whether a version cannot be merged at once. `waiting` has the earlier ones of its delta that cannot.
    fn must_wait(&self, received: &ReceivedVersion, waiting: &[ReceivedVersion]) -> bool {
        let ReceivedVersion { version, need } = received;
        let needs_chunks = need.needs_content && has_chunks(version.content.as_ref());
        if needs_chunks || version.has_annotations {
            return true;
        }
        let length = need.deleted_length;
        let may_be_moved = self.copies.has_length(length)
            || waiting.iter().any(|one| one.version.length == length);
        if length > 0 && may_be_moved && !planted(Bug::ExchangeDeletionPassesCopy) {
            return true;
        }
        if !need.is_ordered {
            return false;
        }
        let bucket = bucket_of(version);
        self.queues.contains_key(&bucket)
            || waiting.iter().any(|one| bucket_of(&one.version) == bucket)
    }

    fn begin(
        &mut self,
        line: &Arc<PeerLine>,
        head: &SiteHead,
        number: u64,
        received: ReceivedVersion,
    ) {
        let (merged, is_merged) = watch::channel(false);
        let mut before = None;
        if received.need.is_ordered {
            before = self.queues.insert(bucket_of(&received.version), is_merged);
        }
        let (deletion, deleted) = oneshot::channel();
        let copies_arrive = self.copies.arrival(received.need.deleted_length);
        let mut copy = None;
        let mut key_turn = None;
        if received.need.needs_content && has_chunks(received.version.content.as_ref()) {
            let name = VersionName::of(&received.version);
            self.travelling.entry(name).or_default().push(deletion);
            if !received.version.versioned && !received.need.is_ordered {
                key_turn = Some(self.keys.add(&received.version));
            }
            copy = (received.version.length > 0).then(|| self.copies.add(received.version.length));
        }
        let mut transfer = VersionTransfer::new(Arc::clone(line), head.clone(), received, before);
        transfer.copy = copy;
        transfer.key_turn = key_turn;
        self.transfers.spawn(async move {
            copies_arrive.await;
            transfer.run(deleted).await?;
            merged.send_replace(true);
            Ok(number)
        });
    }
}

/// A bucket as all sites name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnedBucket {
    pub(crate) name: String,
    pub(crate) owner: String,
}

pub(crate) fn bucket_of(version: &SharedVersion) -> OwnedBucket {
    OwnedBucket {
        name: version.bucket.clone(),
        owner: version.bucket_owner.clone(),
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct VersionName {
    bucket: OwnedBucket,
    key: Bytes,
    version: Bytes,
}

impl VersionName {
    fn of(version: &SharedVersion) -> Self {
        Self {
            bucket: bucket_of(version),
            key: version.key.clone(),
            version: version.version.clone(),
        }
    }
}

fn split(rows: Vec<Row>) -> (Vec<SharedVersion>, Vec<Row>) {
    let mut versions = Vec::new();
    let mut others = Vec::new();
    for row in rows {
        match row {
            Row::Version(version) => versions.push(*version),
            other => others.push(other),
        }
    }
    (versions, others)
}

/// Returns whether a delta that reaches the end of the log would change nothing. Idle sites write no entries for it.
/// `level` is the feature level of this site.
fn is_known(delta: &SiteDelta, progress: &SiteProgress, level: u32) -> bool {
    if !delta.rows.is_empty() || progress.is_joining {
        return false;
    }
    let Some(head) = &delta.head else {
        return false;
    };
    let peer = progress
        .peers
        .iter()
        .find(|peer| peer.member == head.member);
    peer.is_some_and(|peer| {
        let has_level = level < LEVEL_OF_BUCKET_SNAPSHOTS || peer.level == head.sender_level;
        has_level && !peer.is_awaited && peer.confirmed == head.vector && peer.heard == head.vector
    })
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::SitePeer;

    use super::*;

    #[test]
    fn an_idle_site_stores_the_new_level_of_its_peer_as_soon_as_it_can() {
        let head = SiteHead {
            sender_level: 18,
            ..SiteHead::default()
        };
        let delta = SiteDelta {
            head: Some(head),
            ..SiteDelta::default()
        };
        let mut progress = SiteProgress {
            peers: vec![SitePeer::default()],
            ..SiteProgress::default()
        };
        assert!(is_known(&delta, &progress, 15));
        assert!(!is_known(&delta, &progress, 18));
        progress.peers[0].level = 18;
        assert!(is_known(&delta, &progress, 18));
    }
}

//! Asks a peer to keep the chunks of a round, and keeps the holds of peers from filling the disks of this site.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::limits;
use cairn_service::Service;
use cairn_service::cluster::SpaceWatch;
use cairn_sites::Vector;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{BucketQueue, BucketRound, GetHolds, HoldRound, QueueName};
use cairn_world::lock;

use crate::error::ExchangeFault;
use crate::line::PeerLine;
use crate::position::vector;
use crate::{Exchange, entries, tuning};

/// The hold that the peer has for one queue.
pub(crate) struct RoundHold {
    line: Arc<PeerLine>,
    /// The queue for which a hold was requested, until the hold is ended.
    placed: std::sync::Mutex<Option<QueueName>>,
    /// Whether the last request has left the hold without an upper bound.
    is_open: AtomicBool,
}

impl RoundHold {
    pub(crate) fn new(line: Arc<PeerLine>) -> Self {
        Self {
            line,
            placed: std::sync::Mutex::default(),
            is_open: AtomicBool::new(false),
        }
    }

    /// Holds every version that the peer has now or gets soon.
    pub(crate) async fn open(&self, queue: &BucketQueue) -> Result<(), ExchangeFault> {
        self.request(queue, Bytes::new()).await
    }

    /// Holds the versions of a round for as long as the future is polled. Most rounds end before they need a hold.
    pub(crate) async fn keep(&self, queue: &BucketQueue, round: &BucketRound) -> Infallible {
        let newest: Vector = vector(&round.vector).newest().into_iter().collect();
        let clock = &self.line.service().clock;
        if !self.is_open.load(Ordering::Relaxed) {
            clock.sleep(tuning::HOLD_AFTER).await;
        }
        loop {
            let pause = match self.request(queue, newest.to_bytes().into()).await {
                Ok(()) => Duration::from_millis(limits::SITE_HOLD_MS / 4),
                Err(_) => tuning::RENEW,
            };
            clock.sleep(pause).await;
        }
    }

    async fn request(&self, queue: &BucketQueue, newest: Bytes) -> Result<(), ExchangeFault> {
        let name = queue.name.clone().unwrap_or_default();
        // The id stays the same if the round is sealed again, or if another gateway goes on with it.
        let first = vector(&queue.first).newest().unwrap_or_default();
        self.is_open.store(newest.is_empty(), Ordering::Relaxed);
        *lock(&self.placed) = Some(name.clone());
        let hold = HoldRound {
            owner: name.owner,
            bucket: name.bucket,
            id: first.time_ms << 8 | u64::from(first.counter),
            known: queue.complete.clone(),
            newest,
            ..HoldRound::default()
        };
        self.line.hold(hold).await
    }

    /// Ends the hold, if there is one. It ends by itself if the peer cannot be reached.
    pub(crate) async fn end(&self) {
        let placed = lock(&self.placed).take();
        let Some(name) = placed else {
            return;
        };
        let hold = HoldRound {
            owner: name.owner,
            bucket: name.bucket,
            ..HoldRound::default()
        };
        let clock = &self.line.service().clock;
        tokio::select! {
            biased;
            _ = self.line.hold(hold) => {}
            () = clock.sleep(tuning::STOP) => {}
        }
    }
}

/// Ends the holds of all peers whenever a disk is short of space, for as long as the future is polled.
pub(crate) async fn guard_space(exchange: Arc<Exchange>) {
    let service = &exchange.service;
    let status = service.tasks.task("site-holds");
    let mut space = SpaceWatch::default();
    loop {
        service.clock.sleep(tuning::RENEW).await;
        status.end_with(&end_holds_if_short(service, &mut space).await);
    }
}

async fn end_holds_if_short(
    service: &Service,
    space: &mut SpaceWatch,
) -> Result<(), ExchangeFault> {
    let holds = service.path.metadata.holds(GetHolds {}).await?.holds;
    if holds.is_empty() {
        *space = SpaceWatch::default();
        return Ok(());
    }
    let status = service.cluster().read_status().await?;
    let Some(directory) = space.short_disk(&status) else {
        return Ok(());
    };
    tracing::warn!(
        directory,
        "a disk is short of space, so deleted objects are no longer kept for other sites"
    );
    let session = service.enter().await?;
    let buckets: BTreeSet<u64> = holds.iter().map(|hold| hold.bucket).collect();
    for bucket in buckets {
        entries::change_rounds(&session, Step::EndHolds(bucket)).await?;
    }
    Ok(())
}

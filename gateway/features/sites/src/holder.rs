//! One gateway of a site pulls from all peers, so that a chunk is fetched once and one process keeps the bandwidth limit.
//!
//! Another gateway takes over if the row of the holder has not changed for a while. Two holders do no harm, because
//! merging a row twice changes nothing. A gateway also takes over if a site without an address reaches it, but not the holder.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_service::document_lease::DocumentLease;
use tokio::task::{AbortHandle, JoinSet};

use crate::bandwidth::StoredBandwidth;
use crate::error::ExchangeFault;
use crate::healing::Healer;
use crate::line::{PeerLine, SharedLines};
use crate::line_state::LineState;
use crate::members::{SiteMembers, address_of};
use crate::secrets::SiteKeys;
use crate::{
    Exchange, audit, conflicts, documents, holds, key_probes, namesakes, owed, puller, queues,
    tuning,
};

/// The work of the gateway that pulls. It ends when this is dropped.
struct Holder {
    /// As [`SiteMembers::membership`].
    membership: String,
    all: Arc<SharedLines>,
    lines: BTreeMap<u32, RunningLine>,
    healer: Arc<Healer>,
    tasks: JoinSet<()>,
}

struct RunningLine {
    line: Arc<PeerLine>,
    puller: AbortHandle,
}

/// Pulls whenever no other gateway does, until the gateway stops.
pub(crate) async fn run(exchange: Arc<Exchange>) {
    let _running = exchange.running.lock().await;
    let mut stop = exchange.stop.subscribe();
    let mut lease = DocumentLease::held_as(documents::HOLDER.to_owned(), exchange.name.clone());
    let service = &exchange.service;
    let mut holder = None;
    let mut needed_since = None;
    let status = service.tasks.task("site-exchange");
    let working = async {
        loop {
            let stepped = step(&exchange, &mut lease, &mut holder, &mut needed_since).await;
            status.end_with(&stepped);
            if let Err(error) = stepped {
                tracing::debug!(%error, "the lines to other sites cannot be looked after now");
            }
            tokio::select! {
                biased;
                () = exchange.news.notified() => {}
                () = service.clock.next_round(exchange.pause_of_looks()) => {}
            }
        }
    };
    tokio::select! {
        biased;
        _ = stop.wait_for(|stops| *stops) => {}
        () = working => {}
    }
    if holder.take().is_some() {
        let no_position = Bytes::new();
        tokio::select! {
            biased;
            _ = lease.release(service, &no_position) => {}
            () = service.clock.sleep(tuning::STOP) => {}
        }
    }
}

async fn step(
    exchange: &Arc<Exchange>,
    lease: &mut DocumentLease,
    holder: &mut Option<Holder>,
    needed_since: &mut Option<Duration>,
) -> Result<(), ExchangeFault> {
    let service = &exchange.service;
    let Some(members) = exchange.read_members().await? else {
        *holder = None;
        return Ok(());
    };
    // A site is never idle, because it renews its lease and takes a long pause for a standstill.
    service.clock.note_activity();
    let now = service.clock.monotonic();
    let is_needed = holder.is_none() && has_missing_connection(exchange, &members).await?;
    *needed_since = is_needed.then(|| needed_since.unwrap_or(now));
    let takes_over = needed_since.is_some_and(|since| now >= since + tuning::HOLDER_PATIENCE)
        && !planted(Bug::ExchangeLeaseStays);
    let may_hold = lease.position(service).await?.is_some() || takes_over;
    if !may_hold || !lease.renew(service, &Bytes::new()).await? {
        *holder = None;
        return Ok(());
    }
    holder.take_if(|holder| holder.membership != members.membership());
    let holder = match holder {
        Some(holder) => holder,
        None => holder.insert(Holder::new(
            exchange,
            members.membership(),
            SiteKeys::open(service, &members.answer.sealed_key).await?,
        )),
    };
    let bandwidth: StoredBandwidth = documents::read(service, documents::BANDWIDTH).await?;
    holder.all.pacer.limit(bandwidth.at(service.clock.wall()));
    holder.follow(&members).await?;
    // A restored store has no key before its release, which is no failure of this task.
    if let Err(error) = exchange.publish_key(&members).await {
        tracing::debug!(
            error = error.message(),
            "the key of this site cannot be published now"
        );
    }
    Ok(())
}

/// Returns whether this gateway has the connection of a peer that the holder lacks. That lasts if a load balancer sends all
/// connections of the peer here.
async fn has_missing_connection(
    exchange: &Exchange,
    members: &SiteMembers,
) -> Result<bool, ExchangeFault> {
    for peer in members.peers() {
        let key = address_of(&peer.public_key, &peer.addresses).key;
        if exchange.routes.offered_by(key).is_some() {
            let line = LineState::read(&exchange.service, peer.member).await?;
            if line.lacks_connection {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

async fn run_line(line: Arc<PeerLine>) {
    tokio::join!(
        puller::pull(Arc::clone(&line)),
        queues::run(Arc::clone(&line)),
        owed::run(Arc::clone(&line)),
        key_probes::run(Arc::clone(&line)),
        audit::run(line)
    );
}

impl Holder {
    fn new(exchange: &Arc<Exchange>, membership: String, keys: SiteKeys) -> Self {
        let mut tasks = JoinSet::new();
        tasks.spawn(conflicts::run(Arc::clone(exchange)));
        tasks.spawn(holds::guard_space(Arc::clone(exchange)));
        tasks.spawn(namesakes::run(Arc::clone(exchange)));
        let healer = Arc::new(Healer::new(Arc::clone(exchange)));
        tasks.spawn(Arc::clone(&healer).run());
        Self {
            membership,
            all: Arc::new(SharedLines::new(Arc::clone(exchange), keys)),
            lines: BTreeMap::new(),
            healer,
            tasks,
        }
    }

    /// Gives each peer a puller for its present addresses and key, and stores the state of the lines.
    async fn follow(&mut self, members: &SiteMembers) -> Result<(), ExchangeFault> {
        while self.tasks.try_join_next().is_some() {}
        self.lines.retain(|member, RunningLine { line, puller }| {
            let is_same = members.peers().any(|peer| {
                peer.member == *member
                    && peer.addresses == line.peer.addresses
                    && peer.public_key == line.peer.public_key
            });
            if !is_same {
                puller.abort();
            }
            is_same && !puller.is_finished()
        });
        let service = &self.all.exchange.service;
        for peer in members.peers() {
            let line = match self.lines.get(&peer.member) {
                Some(running) => Arc::clone(&running.line),
                None => {
                    let stored = LineState::read(service, peer.member).await?;
                    let stored = stored.within(&self.membership);
                    let line = Arc::new(PeerLine::new(Arc::clone(&self.all), peer.clone(), stored));
                    let running = RunningLine {
                        line: Arc::clone(&line),
                        puller: self.tasks.spawn(run_line(Arc::clone(&line))),
                    };
                    self.lines.insert(peer.member, running);
                    line
                }
            };
            let backlog = members.backlog_of(peer.member);
            let state = line.state_now(backlog.map_or(0, |backlog| backlog.oldest_ms));
            documents::write(service, &documents::of_line(peer.member), &state).await?;
        }
        self.healer
            .follow(self.lines.values().map(|running| &running.line));
        Ok(())
    }
}

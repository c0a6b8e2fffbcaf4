//! One gateway of a site pulls from all peers, so that a chunk is fetched once and one process keeps the bandwidth limit.
//!
//! Another gateway takes over if the row of the holder has not changed for a while. Two holders do no harm, because
//! merging a row twice changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_service::notifications::Reader;
use cairn_world::lock;
use tokio::task::{AbortHandle, JoinSet};

use crate::error::Fault;
use crate::line::{Line, LineState, Lines};
use crate::members::Members;
use crate::secrets::Keys;
use crate::{Bandwidth, Exchange, conflicts, documents, puller, tuning};

/// The work of the gateway that pulls. It ends when this is dropped.
struct Holder {
    all: Arc<Lines>,
    lines: BTreeMap<u32, (Arc<Line>, AbortHandle)>,
    tasks: JoinSet<()>,
}

/// Pulls whenever no other gateway does, until the gateway stops.
pub(crate) async fn keep(exchange: Arc<Exchange>) {
    let (_running, mut stop) = (exchange.running.lock().await, exchange.stop.subscribe());
    let mut lease = Reader::held_as(documents::HOLDER.to_owned(), exchange.name.clone());
    let (service, mut holder) = (&exchange.service, None);
    let working = async {
        loop {
            if let Err(error) = step(&exchange, &mut lease, &mut holder).await {
                tracing::debug!(%error, "the lines to other sites cannot be looked after now");
            }
            tokio::select! {
                biased;
                () = exchange.news.notified() => {}
                () = service.clock.sleep(tuning::RENEW) => {}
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
    lease: &mut Reader,
    holder: &mut Option<Holder>,
) -> Result<(), Fault> {
    let service = &exchange.service;
    let Some(members) = exchange.read_members().await? else {
        *holder = None;
        return Ok(());
    };
    if lease.position(service).await?.is_none() || !lease.renew(service, &Bytes::new()).await? {
        *holder = None;
        return Ok(());
    }
    let holder = match holder {
        Some(holder) => holder,
        None => holder.insert(Holder::new(
            exchange,
            Keys::open(service, &members.answer.sealed_key).await?,
        )),
    };
    let bandwidth: Bandwidth = documents::read(service, documents::BANDWIDTH).await?;
    holder.all.pacer.limit(bandwidth.at(service.clock.wall()));
    holder.follow(&members).await
}

impl Holder {
    fn new(exchange: &Arc<Exchange>, keys: Keys) -> Self {
        let mut tasks = JoinSet::new();
        tasks.spawn(conflicts::keep(Arc::clone(exchange)));
        Self {
            all: Arc::new(Lines::new(Arc::clone(exchange), keys)),
            lines: BTreeMap::new(),
            tasks,
        }
    }

    /// Gives each peer a puller for its present addresses, and stores the state of the lines.
    async fn follow(&mut self, members: &Members) -> Result<(), Fault> {
        while self.tasks.try_join_next().is_some() {}
        self.lines.retain(|member, (line, puller)| {
            let is_same = members
                .peers()
                .any(|peer| peer.member == *member && peer.addresses == line.peer.addresses);
            if !is_same {
                puller.abort();
            }
            is_same && !puller.is_finished()
        });
        let service = &self.all.exchange.service;
        for peer in members.peers() {
            let name = documents::of_line(peer.member);
            let state = match self.lines.get(&peer.member) {
                Some((line, _)) => lock(&line.state).clone(),
                None => {
                    let stored: LineState = documents::read(service, &name).await?;
                    let line = Arc::new(Line::new(Arc::clone(&self.all), peer.clone(), stored));
                    let state = lock(&line.state).clone();
                    self.lines.insert(
                        peer.member,
                        (Arc::clone(&line), self.tasks.spawn(puller::pull(line))),
                    );
                    state
                }
            };
            documents::write(
                service,
                &name,
                &LineState {
                    stored_ms: service.clock.wall(),
                    ..state
                },
            )
            .await?;
        }
        Ok(())
    }
}

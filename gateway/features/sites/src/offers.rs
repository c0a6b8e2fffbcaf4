//! Keeps connections open to the peers that cannot call this site, so that they can [call back](crate::routes).
//!
//! Every gateway does this. It begins with one connection to a peer, and opens more when another gateway there asks for one.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_model::limits;
use cairn_rpc::sites::{SiteAddress, SiteConnection};
use cairn_wire::metadata::SharedMember;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Offer, OfferAnswer};
use futures_util::future::join_all;
use tokio::task::{AbortHandle, JoinSet};

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::members::{self, SiteMembers};
use crate::messages::{PeerAnswer, encoded};
use crate::position::{stamp, vector};
use crate::{Exchange, invitation, tuning};

/// Returns whether a member gets connections of this site.
fn needs_offers(members: &SiteMembers, row: &SharedMember, now_ms: u64) -> bool {
    if row.addresses.is_empty() || row.public_key == members.own.public_key {
        return false;
    }
    if members.own.addresses.is_empty() {
        return !row.removed || now_ms < stamp(&row.stamp).time_ms + tuning::OFFER_AFTER_REMOVAL_MS;
    }
    // A peer has to pull a new address of this site before it can use it.
    members.progress.peers.iter().any(|peer| {
        peer.member == row.member
            && !peer.heard.is_empty()
            && !vector(&peer.heard).covers(stamp(&members.own.stamp))
    })
}

struct RunningOffers {
    to: SiteAddress,
    task: AbortHandle,
}

/// Follows the members for as long as the future is polled.
pub(crate) async fn run(exchange: Arc<Exchange>) {
    let clock = &exchange.service.clock;
    let mut tasks = JoinSet::new();
    let mut inviting = JoinSet::new();
    let mut running = Vec::<RunningOffers>::new();
    let status = exchange.service.tasks.task("site-offers");
    loop {
        while tasks.try_join_next().is_some() || inviting.try_join_next().is_some() {}
        let members = exchange.read_members().await;
        status.end_with(&members);
        if matches!(members, Ok(None)) {
            running.drain(..).for_each(|ended| ended.task.abort());
        }
        if let Ok(Some(members)) = members {
            let rows = members.answer.members.iter();
            let wanted: Vec<SiteAddress> = rows
                .filter(|row| needs_offers(&members, row, clock.wall()))
                .map(|row| members::address_of(&row.public_key, &row.addresses))
                .collect();
            for ended in running.extract_if(.., |one| !wanted.contains(&one.to)) {
                ended.task.abort();
            }
            for to in wanted {
                if running.iter().all(|one| one.to != to) {
                    let task = tasks.spawn(PeerOffers::run(Arc::clone(&exchange), to.clone()));
                    running.push(RunningOffers { to, task });
                }
            }
            if members.own.addresses.is_empty() && inviting.is_empty() {
                inviting.spawn(call_invited(Arc::clone(&exchange)));
            }
        }
        tokio::select! {
            biased;
            () = exchange.offer_news.notified() => {}
            () = clock.sleep(tuning::RENEW) => {}
        }
    }
}

/// Calls the invited cluster. It ends when there is none.
async fn call_invited(exchange: Arc<Exchange>) {
    let mut has_warned = false;
    while let Ok(Some(addresses)) = invitation::invited(&exchange).await {
        for address in addresses {
            // A refusal only means that nobody has asked that gateway to join yet.
            if let Err(ExchangeFault::Unreachable(error)) =
                offer_to_invited(&exchange, &address).await
                && !has_warned
            {
                tracing::warn!(%error, "the cluster that is to join cannot be reached");
                has_warned = true;
            }
        }
        exchange.service.clock.sleep(tuning::OFFER_EVERY).await;
    }
}

/// Offers a connection, and keeps it for long enough that the other end can join.
async fn offer_to_invited(exchange: &Arc<Exchange>, address: &str) -> Result<(), ExchangeFault> {
    let connection = exchange.dial(address, None).await?;
    offer(connection.as_ref(), Vec::new()).await?;
    let clock = &exchange.service.clock;
    let until = clock.monotonic() + tuning::OFFER_PATIENCE;
    while connection.is_open() && clock.monotonic() < until {
        clock.sleep(tuning::OFFER_EVERY).await;
    }
    Ok(())
}

/// Lets the other end call back on a connection, unless it is one of the gateways that are `connected` already.
async fn offer(
    connection: &dyn SiteConnection,
    connected: Vec<String>,
) -> Result<OfferAnswer, ExchangeFault> {
    let request = encoded(Call::Offer(Offer { connected }));
    match PeerAnswer::read(connection.call(request).await?)? {
        PeerAnswer::Other(Outcome::Offer(answer)) => Ok(answer),
        _ => Err(UNEXPECTED),
    }
}

/// The connections to one peer.
struct PeerOffers {
    exchange: Arc<Exchange>,
    to: SiteAddress,
    /// By the name of the gateway at the other end.
    connections: BTreeMap<String, Box<dyn SiteConnection>>,
    /// The attempts so far. Each takes the next address.
    attempts: usize,
}

impl PeerOffers {
    async fn run(exchange: Arc<Exchange>, to: SiteAddress) {
        let clock = Arc::clone(&exchange.service.clock);
        let mut offers = Self {
            exchange,
            to,
            connections: BTreeMap::new(),
            attempts: 0,
        };
        let mut failures = 0;
        let mut followed_ms = 0;
        loop {
            if offers.connections.is_empty() {
                offers.add().await;
            }
            let Some(answer) = offers.repeat().await else {
                failures += 1;
                clock.sleep(tuning::retry(failures)).await;
                continue;
            };
            failures = 0;
            if answer.wanted_ms != followed_ms {
                followed_ms = answer.wanted_ms;
                offers.find(&answer.wanted_by).await;
            }
            clock.sleep(tuning::OFFER_EVERY).await;
        }
    }

    /// Repeats all offers, and closes the connections on which that fails. Returns one of the answers.
    async fn repeat(&mut self) -> Option<OfferAnswer> {
        let mut calls = Vec::new();
        for connection in self.connections.values() {
            calls.push(offer(connection.as_ref(), Vec::new()));
        }
        let mut answers: Vec<OfferAnswer> = join_all(calls).await.into_iter().flatten().collect();
        self.connections
            .retain(|gateway, _| answers.iter().any(|answer| answer.gateway == *gateway));
        answers.pop()
    }

    /// Tries to reach a certain gateway. A load balancer decides where each connection ends.
    async fn find(&mut self, gateway: &str) {
        let clock = Arc::clone(&self.exchange.service.clock);
        // Silent addresses must not keep the other connections from being replaced.
        let until = clock.monotonic() + tuning::RENEW;
        for _ in 0..tuning::OFFER_ATTEMPTS {
            let is_full = self.connections.len() >= limits::SITE_OFFERS_MAX;
            if is_full || self.connections.contains_key(gateway) || clock.monotonic() >= until {
                return;
            }
            self.add().await;
        }
    }

    /// Opens a connection, and keeps it if it leads to a further gateway.
    async fn add(&mut self) {
        // The puller calls the same addresses, and shows their failures to the operator.
        if let Err(error) = self.try_add().await {
            tracing::debug!(%error, "a connection cannot be offered to another site now");
        }
    }

    async fn try_add(&mut self) -> Result<(), ExchangeFault> {
        let addresses = &self.to.addresses;
        let address = addresses
            .get(self.attempts % addresses.len())
            .ok_or(UNEXPECTED)?;
        self.attempts += 1;
        let connection = self.exchange.dial(address, Some(self.to.key)).await?;
        let connected = self.connections.keys().cloned().collect();
        let answer = offer(connection.as_ref(), connected).await?;
        self.connections.entry(answer.gateway).or_insert(connection);
        Ok(())
    }
}

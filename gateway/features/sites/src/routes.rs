//! Chooses the way of a call to another site. The first of these that exists is taken:
//!
//! 1. a connection that the site has [offered](crate::offers) to this gateway;
//! 2. its addresses;
//! 3. a third site that relays the call, if this one has no address either.

use bytes::Bytes;
use cairn_rpc::quic::PublicKey;
use cairn_rpc::sites::{SiteAddress, SiteCaller, Unreachable};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::SharedMember;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::{Offer, OfferAnswer, Relay};
use serde::{Deserialize, Serialize};

use crate::error::ExchangeFault;
use crate::members::{self, SiteMembers};
use crate::messages::{PeerAnswer, encoded};
use crate::{Exchange, documents, tuning};

/// A gateway that lacks a connection of a peer. The gateways that have one tell the peer.
#[derive(Default, Serialize, Deserialize)]
struct Wish {
    gateway: String,
    time_ms: u64,
}

impl Exchange {
    /// Calls another site, and returns its response unless that is a refusal.
    pub(crate) async fn call(
        &self,
        to: &SiteAddress,
        call: Call,
    ) -> Result<PeerAnswer, ExchangeFault> {
        let request = encoded(call);
        if to.addresses.is_empty()
            && self.routes.offered_by(to.key).is_none()
            && let Some(members) = self.members().await?
            && members.own.addresses.is_empty()
        {
            return self.call_through_relay(&members, to.key, request).await;
        }
        PeerAnswer::read(self.call_directly(to, request).await?)
    }

    /// Like [`Exchange::call`], but gives a site without an address the time to connect to this gateway.
    pub(crate) async fn call_patiently(
        &self,
        to: &SiteAddress,
        call: Call,
    ) -> Result<PeerAnswer, ExchangeFault> {
        let clock = &self.service.clock;
        let until = clock.monotonic() + tuning::OFFER_PATIENCE;
        loop {
            let outcome = self.call(to, call.clone()).await;
            let may_connect = to.addresses.is_empty() && clock.monotonic() < until;
            if !may_connect || !matches!(outcome, Err(ExchangeFault::Unreachable(_))) {
                return outcome;
            }
            clock.sleep(tuning::PULL_LOOK).await;
        }
    }

    /// Calls another site without a relay.
    pub(crate) async fn call_directly(
        &self,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), ExchangeFault> {
        if let Some(connection) = self.routes.offered_by(to.key) {
            return Ok(connection.call(request).await?);
        }
        if !to.addresses.is_empty() {
            let (network, own) = (self.network()?, self.key().await?);
            return Ok(network.call(&own, to, request).await?);
        }
        self.wish_for(to.key).await;
        let why = format!(
            "it has no address, and is not connected to the gateway {}",
            self.name
        );
        Err(Unreachable(why).into())
    }

    async fn call_through_relay(
        &self,
        members: &SiteMembers,
        key: PublicKey,
        request: Bytes,
    ) -> Result<PeerAnswer, ExchangeFault> {
        let member = members.with_key(&key.0).map_or(0, |row| row.member);
        let request = encoded(Call::Relay(Relay { member, request }));
        let last = self.routes.relay_to(key);
        let mut relays: Vec<&SharedMember> = members
            .peers()
            .filter(|peer| !peer.addresses.is_empty())
            .collect();
        relays.sort_by_key(|relay| Some(&relay.name) != last.as_ref());
        let mut failures = Vec::new();
        for relay in relays {
            let to = members::address_of(&relay.public_key, &relay.addresses);
            let response = self.call_directly(&to, request.clone()).await;
            match response.and_then(PeerAnswer::read) {
                Err(ExchangeFault::Unreachable(why)) => {
                    failures.push(format!("through {}: {why}", relay.name))
                }
                outcome => {
                    self.routes.note_relay(key, Some(relay.name.clone()));
                    return outcome;
                }
            }
        }
        self.routes.note_relay(key, None);
        if failures.is_empty() {
            failures.push("no site has an address; `cairn site address` gives one".to_owned());
        }
        Err(Unreachable(failures.join("; ")).into())
    }

    /// Asks a site for a connection to this gateway, in case it has one to another.
    async fn wish_for(&self, key: PublicKey) {
        let now = self.service.clock.monotonic();
        let is_due = self.routes.take_wish(key, now);
        let wish = Wish {
            gateway: self.name.clone(),
            time_ms: self.service.clock.wall(),
        };
        let name = documents::of_wish(members::number_of(key));
        if is_due && let Err(error) = documents::write(&self.service, &name, &wish).await {
            tracing::debug!(%error, "a site cannot be asked for a connection now");
        }
    }

    /// Notes that a member or the sponsor can be called back on its connection.
    pub(crate) async fn accept_offer(&self, caller: SiteCaller, offer: &Offer) -> OfferAnswer {
        let name = documents::of_wish(members::number_of(caller.key));
        if !offer.connected.contains(&self.name) {
            self.routes.note_offer(caller);
        }
        let wish: Wish = documents::read(&self.service, &name)
            .await
            .unwrap_or_default();
        OfferAnswer {
            gateway: self.name.clone(),
            wanted_by: wish.gateway,
            wanted_ms: wish.time_ms,
        }
    }
}

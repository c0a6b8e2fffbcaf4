//! Makes a site an ordinary store, after it has exchanged the last changes and told the others.

use cairn_api::sites::{LeaveRequest, SiteDeparture, State};
use cairn_boxed::boxed;
use cairn_model::TimedVersion;
use cairn_model::planted::{Bug, planted};
use cairn_sites::Vector;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::{GetDigest, GetSiteProgress, SharedMember};
use cairn_wire::sites::Leave;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use futures_util::future::join_all;

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::members::{SiteMembers, address_of};
use crate::messages::PeerAnswer;
use crate::position::vector;
use crate::{Exchange, SiteError, documents, tuning};

fn unfinished(why: &str) -> SiteError {
    SiteError::Conflict(format!(
        "{why}. Try again when `cairn site list` shows no lag at any site, or leave with --force. Buckets can be incomplete then"
    ))
}

impl Exchange {
    /// Makes this site an ordinary store, which keeps all that it has.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn leave(&self, request: LeaveRequest) -> Result<SiteDeparture, SiteError> {
        let members = self.require_members().await?;
        let mut needs_removal = false;
        if self.state().await? != State::Removed && members.peers().next().is_some() {
            if !request.force && !planted(Bug::ExchangeLeavesEarly) {
                self.exchange_last_changes(&members).await?;
                self.check_departure().await?;
            }
            let mut calls = Vec::new();
            for peer in members.peers() {
                calls.push(self.in_time(self.call_peer(peer, Call::Leave(Leave {}))));
            }
            needs_removal = !join_all(calls).await.iter().any(Result::is_ok);
        }
        documents::write(&self.service, documents::LEFT, &self.service.clock.wall()).await?;
        let number = 1 + u32::from_le_bytes(self.random()) % TimedVersion::SITE_MAX;
        self.change_sites(Change::Leave(number)).await?;
        Ok(SiteDeparture {
            name: members.own.name.clone(),
            needs_removal,
        })
    }

    async fn exchange_last_changes(&self, members: &SiteMembers) -> Result<(), SiteError> {
        let progress = &members.progress;
        if progress.is_joining || progress.brings_data || !progress.sharings.is_empty() {
            return Err(unfinished("this site is still joining, or shares a bucket"));
        }
        let own = vector(&progress.vector);
        let mut waits = Vec::new();
        for peer in members.peers() {
            waits.push(self.in_time(self.catch_up_with(peer, &own)));
        }
        for (outcome, peer) in join_all(waits).await.into_iter().zip(members.peers()) {
            outcome.map_err(|fault| {
                unfinished(&format!(
                    "changes may be on their way to or from {}: {fault}",
                    peer.name
                ))
            })?;
        }
        Ok(())
    }

    /// Waits until each site has what the other one had at the start. Busy sites never have more than that.
    async fn catch_up_with(&self, peer: &SharedMember, own: &Vector) -> Result<(), ExchangeFault> {
        // No bucket has this name, so the answer has only the vector.
        let query = GetDigest {
            bucket: "-".to_owned(),
            owner: String::new(),
        };
        let mut first = None;
        let inbox = self.service.first_queues(peer.member).await?.inbox;
        let arrived = inbox.unwrap_or_default().revision;
        loop {
            let Outcome::Digest(digest) = self.call_peer(peer, Call::Digest(query.clone())).await?
            else {
                return Err(UNEXPECTED);
            };
            let there = vector(&digest.vector);
            let here = self
                .service
                .path
                .metadata
                .site_progress(GetSiteProgress {})
                .await?;
            let wanted = first.get_or_insert_with(|| there.clone());
            // A third site can have moved the vector.
            let queues = self.service.first_queues(peer.member).await?.queues;
            let is_merged = queues.iter().all(|queue| queue.first > arrived);
            if is_merged && there.covers_all(own) && vector(&here.vector).covers_all(wanted) {
                return Ok(());
            }
            self.service.clock.sleep(tuning::PULL_LOOK).await;
        }
    }

    async fn call_peer(&self, peer: &SharedMember, call: Call) -> Result<Outcome, ExchangeFault> {
        self.require_floor(peer).await?;
        match self
            .call_patiently(&address_of(&peer.public_key, &peer.addresses), call)
            .await?
        {
            PeerAnswer::Other(outcome) => Ok(outcome),
            PeerAnswer::Batch(_) => Err(UNEXPECTED),
        }
    }

    async fn in_time<T>(
        &self,
        work: impl Future<Output = Result<T, ExchangeFault>>,
    ) -> Result<T, ExchangeFault> {
        tokio::select! {
            biased;
            outcome = work => outcome,
            () = self.service.clock.sleep(tuning::LEAVE_PATIENCE) => {
                Err(ExchangeFault::Here("they were not confirmed in time".to_owned()))
            }
        }
    }
}

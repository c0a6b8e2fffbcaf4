//! Keeps clients away from a site that would mislead them.

use std::sync::atomic::Ordering;

use cairn_api::sites::State;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata::{GetSiteProgress, SiteProgress};
use cairn_world::lock;

use crate::line::LineState;
use crate::{Exchange, SiteStanding, documents};

impl Exchange {
    /// Reads the state of this cluster among the sites.
    ///
    /// # Errors
    /// The metadata cannot be reached.
    #[boxed]
    pub async fn state(&self) -> Result<State, S3Error> {
        Ok(self.read_state().await?.1)
    }

    pub(crate) async fn read_state(&self) -> Result<(SiteProgress, State), S3Error> {
        let answer = self.service.path.metadata.site_progress(GetSiteProgress {});
        let progress = answer.await?;
        let state = self.state_of(&progress).await?;
        self.may_be_closed
            .store(state.is_closed(), Ordering::Relaxed);
        Ok((progress, state))
    }

    async fn state_of(&self, progress: &SiteProgress) -> Result<State, S3Error> {
        if progress.member == 0 {
            return Ok(State::Alone);
        }
        if progress.is_joining && (!progress.brings_data || progress.returning.is_some()) {
            return Ok(State::Joining);
        }
        for peer in &progress.peers {
            let line: LineState =
                documents::read(&self.service, &documents::of_line(peer.member)).await?;
            if line.has_removed(progress.member) {
                return Ok(State::Removed);
            }
        }
        if progress.peers.iter().any(|peer| peer.is_awaited) {
            return Ok(State::CatchingUp);
        }
        if progress.brings_data {
            return Ok(State::Uniting);
        }
        Ok(State::Ready)
    }

    /// Checks that a request of a client may be answered. This needs no query while the site is open.
    ///
    /// # Errors
    /// `ServiceUnavailable` while the site is joining, and for a write after its removal. A removed site can still be read,
    /// because it may have versions that it never sent.
    pub async fn require_open(&self, is_write: bool) -> Result<(), S3Error> {
        if !self.may_be_closed.load(Ordering::Relaxed) {
            return Ok(());
        }
        let state = self.state().await?;
        if let Some(why) = state.refusal()
            && (is_write || state == State::Joining)
        {
            let message = format!("Use another site: {why}.");
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        Ok(())
    }

    /// Notices what other gateways have done or learnt.
    pub(crate) async fn watch_state(&self) {
        let status = self.service.tasks.task("site-state");
        lock(&self.memory).is_watched = true;
        let mut before = SiteStanding::default();
        loop {
            let standing = self.standing().await;
            status.end_with(&standing);
            match standing {
                Ok(standing) => {
                    log_change(&before, &standing);
                    if standing.state != State::Alone {
                        self.is_site.notify_one();
                    }
                    before = standing;
                }
                Err(error) => tracing::debug!(%error, "the state of the site cannot be read now"),
            }
            self.service.clock.next_round(self.pause_of_looks()).await;
        }
    }
}

fn log_change(before: &SiteStanding, now: &SiteStanding) {
    match (&before.cut_off, &now.cut_off) {
        (None, Some(why)) => tracing::warn!("{why}"),
        (Some(_), None) => tracing::info!("this store is no longer cut off from other sites"),
        (None, None) | (Some(_), Some(_)) => {}
    }
    match (before.unready, now.unready) {
        (None, Some(why)) => tracing::info!("not ready: {why}"),
        (Some(_), None) => tracing::info!("this site no longer waits for other sites"),
        (None, None) | (Some(_), Some(_)) => {}
    }
}

//! Keeps clients away from a site that would mislead them.

use std::sync::atomic::Ordering;

use cairn_api::sites::State;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata::{GetSiteProgress, SiteProgress};

use crate::Exchange;
use crate::line_state::LineState;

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
            let line = LineState::read(&self.service, peer.member).await?;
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
}

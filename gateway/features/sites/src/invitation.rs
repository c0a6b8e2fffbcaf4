//! Lets a cluster join a site that has no address.
//!
//! ```text
//!   joining cluster                                sponsor without an address
//!   has it the key in the token? <──── Offer ───── calls until the token is used or has expired
//!                                ───── Join ─────> as for any token
//! ```
//!
//! The sponsor does not know the key of the cluster that it calls, and treats it like any stranger.

use cairn_rpc::quic::PublicKey;
use serde::{Deserialize, Serialize};

use crate::token::TokenId;
use crate::{Exchange, SiteError, documents, tuning};

/// The last token of a site without an address.
#[derive(Default, Serialize, Deserialize)]
struct Invitation {
    addresses: Vec<String>,
    token: TokenId,
    end_ms: u64,
}

/// Checks that either the joining cluster can call a site with the addresses `own`, or this site calls it.
pub(crate) fn check(own: &[String], call: &[String]) -> Result<(), SiteError> {
    let why = if own.is_empty() && call.is_empty() {
        "this site has no --address, so it must call the joining cluster: give the address of that one with --call, or make the token at a site that has an address"
    } else if !own.is_empty() && !call.is_empty() {
        "--call is only for a site without an address"
    } else {
        return Ok(());
    };
    Err(SiteError::Invalid(why.to_owned()))
}

impl Exchange {
    /// Makes all gateways of this site call a cluster for as long as a token can be used.
    pub(crate) async fn invite(
        &self,
        addresses: Vec<String>,
        token: TokenId,
        end_ms: u64,
    ) -> Result<(), SiteError> {
        let invitation = Invitation {
            addresses,
            token,
            end_ms,
        };
        documents::write(&self.service, documents::INVITATION, &invitation).await?;
        self.offer_news.notify_one();
        Ok(())
    }

    /// Waits until the site with this key has called this gateway. `own` are the addresses of this cluster.
    pub(crate) async fn await_sponsor(
        &self,
        key: PublicKey,
        own: &[String],
    ) -> Result<(), SiteError> {
        if own.is_empty() {
            let why =
                "the site that has made the token has no address, so this one needs --address";
            return Err(SiteError::Invalid(why.to_owned()));
        }
        let clock = &self.service.clock;
        let until = clock.monotonic() + tuning::OFFER_PATIENCE;
        self.routes.expect_sponsor(key, until);
        while self.routes.offered_by(key).is_none() {
            if clock.monotonic() >= until {
                return Err(SiteError::OtherSite(format!(
                    "the site that has made the token has not called the gateway {}; its log says why. The token must be its last one, unused and valid, and --call must lead to this gateway",
                    self.name
                )));
            }
            clock.sleep(tuning::PULL_LOOK).await;
        }
        Ok(())
    }
}

/// Returns the addresses of the cluster that is to be [called](crate::offers), until it has joined or the token has ended.
pub(crate) async fn invited(exchange: &Exchange) -> Result<Option<Vec<String>>, SiteError> {
    let invitation: Invitation = documents::read(&exchange.service, documents::INVITATION).await?;
    if invitation.end_ms <= exchange.service.clock.wall()
        || exchange.has_token_ended(&invitation.token).await?
    {
        return Ok(None);
    }
    let members = exchange.require_members().await?;
    let is_used = members
        .answer
        .members
        .iter()
        .any(|row| *row.token == invitation.token);
    Ok((!is_used).then_some(invitation.addresses))
}

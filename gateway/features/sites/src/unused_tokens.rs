//! Registers, lists and revokes the [tokens](crate::token) of this site.
//!
//! Each unused token has a document that names its creator. The metadata deletes the document when a site joins with the
//! token, and all documents when root gets new keys.

use cairn_api::sites::{ListedToken, TokenList};
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_identity::{OperatorAction, StoredCaller, trail};
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits;
use cairn_objects::Timestamp;
use cairn_wire::join_tokens::{SITE_TOKENS, site_token_document, token_id};
use serde::{Deserialize, Serialize};

use crate::{Exchange, SiteError, documents, tuning};

#[derive(Debug, Serialize, Deserialize)]
struct UnusedToken {
    id: String,
    end_ms: u64,
    creator: StoredCaller,
}

impl Exchange {
    /// Returns the time up to which tokens have expired. The members that show which tokens were used are gone after leaving,
    /// so all tokens from before count as expired.
    pub(crate) async fn tokens_expired_ms(&self) -> Result<u64, SiteError> {
        let left_ms = documents::read(&self.service, documents::LEFT).await?;
        let now_ms = self.service.clock.wall();
        Ok(now_ms.max(tuning::TOKEN_MS.saturating_add(left_ms)))
    }

    /// Returns whether a token is valid. Otherwise deletes it, so that it stays invalid if its creator regains the right.
    async fn keep_if_valid(&self, stored: &StoredDocument<UnusedToken>) -> Result<bool, SiteError> {
        let (token, identities) = (&stored.document, &self.service.identities);
        if token.end_ms > self.tokens_expired_ms().await?
            && let Some(creator) = identities.present_caller(&token.creator).await?
            && identities.may_operate(&creator, OperatorAction::ControlSites)
        {
            return Ok(true);
        }
        self.service.documents.delete(stored).await?;
        Ok(false)
    }

    async fn valid_tokens(&self) -> Result<Vec<StoredDocument<UnusedToken>>, SiteError> {
        let mut valid = Vec::new();
        for stored in self.service.documents.list(SITE_TOKENS).await? {
            if self.keep_if_valid(&stored).await? {
                valid.push(stored);
            }
        }
        Ok(valid)
    }

    pub(crate) async fn register_token(
        &self,
        random: &[u8],
        end_ms: u64,
        creator: StoredCaller,
    ) -> Result<(), SiteError> {
        if self.valid_tokens().await?.len() >= limits::JOIN_TOKENS_MAX {
            let why = "this site has too many unused tokens; revoke them with `cairn site token --revoke-all`";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        let token = UnusedToken {
            id: token_id(random),
            end_ms,
            creator,
        };
        trail::target("site-token", &token.id);
        Ok(documents::write(&self.service, &site_token_document(random), &token).await?)
    }

    /// Returns whether the token with this random part was used or revoked, or has ended with its creator.
    pub(crate) async fn has_token_ended(&self, random: &[u8]) -> Result<bool, SiteError> {
        // Gateways of the previous release create tokens without a document.
        let views = &self.service.path.views;
        if !views.has_level(LEVEL_OF_SAFE_DEFAULTS).await? {
            return Ok(false);
        }
        let name = site_token_document(random);
        match self.service.documents.read(&name).await? {
            Some(stored) => Ok(!self.keep_if_valid(&stored).await?),
            None => Ok(true),
        }
    }

    /// Lists the tokens with which a cluster can still join.
    ///
    /// # Errors
    /// See [`SiteError`]. Gateways of the previous release accept unlisted tokens, so the upgrade must be complete.
    #[boxed]
    pub async fn list_tokens(&self) -> Result<TokenList, SiteError> {
        let what = "Listing and revoking site tokens";
        let views = &self.service.path.views;
        views
            .require_level(LEVEL_OF_SAFE_DEFAULTS, what, "a token is valid for an hour")
            .await?;
        let describe = |stored: StoredDocument<UnusedToken>| ListedToken {
            id: stored.document.id,
            expires: Timestamp::from_millis(stored.document.end_ms).to_iso8601(),
            creator: stored.document.creator.arn,
            admits: "site".to_owned(),
        };
        let tokens = self.valid_tokens().await?.into_iter().map(describe);
        Ok(TokenList {
            tokens: tokens.collect(),
        })
    }

    /// Revokes the token with this ID, or without an ID all tokens. Returns the tokens that are left.
    ///
    /// # Errors
    /// As [`Exchange::list_tokens`], and `Conflict` if no valid token has the ID.
    #[boxed]
    pub async fn revoke_tokens(&self, id: Option<&str>) -> Result<TokenList, SiteError> {
        let mut revoked = self.list_tokens().await?.tokens;
        revoked.retain(|token| id.is_none_or(|id| id == token.id));
        if id.is_some() && revoked.is_empty() {
            let why = "no valid token has this ID. If the token was used, `cairn site list` shows the site that has joined";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        for token in revoked {
            trail::target("site-token", &token.id);
            let name = format!("{SITE_TOKENS}{}", token.id);
            self.service.documents.remove(&name).await?;
        }
        self.list_tokens().await
    }
}

//! `AssumeRoleWithWebIdentity`: exchanges a token of an identity provider for credentials.
//!
//! ```text
//!   token ─ iss ─> provider of the account ─> its public keys ─> signature, aud, exp
//!                                                                     │ claims
//!   role ───────────> trust policy ───────────────────────────────────┴─> session
//! ```

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::Timestamp;
use cairn_policy::Caller;
use serde_json::Value;
use zeroize::Zeroizing;

use super::conditions::CallConditions;
use super::error::StsError;
use super::jwt::{Claims, KeySet, UnverifiedToken, invalid};
use super::parameters::{SessionParameters, Tag, check_name, duration};
use super::roles::{AssumedRole, DURATION_DEFAULT, NewSession};
use crate::Identities;
use crate::caller::Origin;
use crate::iam::Directory;
use crate::iam::documents::ProviderDocument;

/// The claims with which a provider sets session tags and the source identity.
const TAGS: &str = "https://aws.amazon.com/tags";
const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";

/// Finds the public keys of identity providers.
pub trait ProviderKeys: Sync {
    /// Returns the keys of a provider of an account. `is_unknown` tells that the keys which were
    /// returned before lack the one that a token names, so they may be outdated.
    ///
    /// # Errors
    /// `IDPCommunicationError`.
    fn keys(
        &self,
        account: &str,
        provider: &ProviderDocument,
        is_unknown: bool,
    ) -> impl Future<Output = Result<Arc<KeySet>, StsError>> + Send;
}

/// Says that the provider has just confirmed the user of an earlier token. The console adds it to its own request as an
/// extension, which no client can send.
#[derive(Clone, Copy, Debug)]
pub struct ConfirmedToken {
    /// When the token was received. It must have been valid then.
    pub received: Timestamp,
}

/// A request for a session of a role. It is not signed.
#[derive(Clone)]
pub struct AssumeRoleWithWebIdentity {
    /// The ARN of the role.
    pub role: String,
    /// The name of the session.
    pub session: String,
    /// The duration in seconds.
    pub seconds: Option<u64>,
    /// The token of the identity provider.
    pub token: Zeroizing<String>,
    /// Present if the token counts although it may have expired.
    pub confirmed: Option<ConfirmedToken>,
    /// The policies of the session.
    pub parameters: SessionParameters,
}

impl std::fmt::Debug for AssumeRoleWithWebIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AssumeRoleWithWebIdentity")
            .field("role", &self.role)
            .field("session", &self.session)
            .finish_non_exhaustive()
    }
}

/// A session of a role for a user of an identity provider.
#[derive(Clone, Debug)]
pub struct WebSession {
    /// The session.
    pub assumed: AssumedRole,
    /// The address of the provider.
    pub provider: String,
    /// The user of the provider.
    pub subject: String,
    /// The client for which the provider issued the token.
    pub audience: String,
}

impl Identities {
    /// Returns the thumbprints with which the account of a role has registered an identity provider. There are none if
    /// the role or the provider does not exist.
    ///
    /// # Errors
    /// `ValidationError` if this is not the ARN of a role, and `ServiceUnavailable`.
    #[boxed]
    pub async fn provider_thumbprints(
        &self,
        role: &str,
        issuer: &str,
    ) -> Result<Vec<String>, StsError> {
        let Some(found) = self.find_role(role).await? else {
            return Ok(Vec::new());
        };
        let account = self.account(&found.owner.id).await?;
        let provider = account
            .as_ref()
            .and_then(|account| provider_of(&account.directory, issuer));
        Ok(provider.map_or_else(Vec::new, |provider| provider.thumbprints.clone()))
    }

    /// Issues credentials for a role to the holder of a token of an identity provider.
    ///
    /// # Errors
    /// `InvalidIdentityToken`, `ExpiredTokenException`, `IDPCommunicationError`, `AccessDenied`,
    /// `ValidationError`, `MalformedPolicyDocument`, `PackedPolicyTooLarge`.
    pub async fn assume_role_with_web_identity(
        &self,
        origin: &Origin,
        keys: &impl ProviderKeys,
        mut input: AssumeRoleWithWebIdentity,
    ) -> Result<WebSession, StsError> {
        check_name("RoleSessionName", &input.session, 64)?;
        let token = UnverifiedToken::parse(&input.token)?;
        let issuer = token.issuer()?.to_owned();
        let denied = || StsError::denied("Not authorized to perform sts:AssumeRoleWithWebIdentity");
        let found = self.find_role(&input.role).await?.ok_or_else(denied)?;
        let account = self.account(&found.owner.id).await?.ok_or_else(denied)?;
        let provider = provider_of(&account.directory, &issuer).ok_or_else(|| {
            invalid(format!(
                "No OpenIDConnect provider found in your account for {issuer}"
            ))
        })?;
        let mut known = keys.keys(&found.owner.id, provider, false).await?;
        if !token.has_key(&known) {
            known = keys.keys(&found.owner.id, provider, true).await?;
        }
        let now = Timestamp::from_millis(self.clock.wall());
        let valid_at = input.confirmed.map_or(now, |token| token.received);
        let claims = token.verify(&known, &provider.client_ids, valid_at)?;
        input.parameters.tags = tags(&claims)?;
        let source_identity = claims.text(SOURCE_IDENTITY).unwrap_or_default();
        source_identity.clone_into(&mut input.parameters.source_identity);
        let packed = input.parameters.check()?;
        let longest = found.role.document.max_session_secs.into();
        let seconds = duration(input.seconds, DURATION_DEFAULT, longest)?;
        let arn = account.directory.arn(provider.as_ref());
        let mut actions = vec!["sts:AssumeRoleWithWebIdentity"];
        actions.extend((!input.parameters.tags.is_empty()).then_some("sts:TagSession"));
        actions.extend((!source_identity.is_empty()).then_some("sts:SetSourceIdentity"));
        let conditions = CallConditions {
            request: Arc::clone(&origin.conditions),
            session: input.session.clone(),
            external_id: None,
            source_identity: source_identity.to_owned(),
            tags: input.parameters.tags.clone(),
            role_tags: found.tags(),
            claims: Some((provider.address.clone(), claims.plain())),
        };
        let origin = Origin {
            user: Arc::clone(&origin.user),
            conditions: Arc::new(conditions),
        };
        let caller = Caller::WebIdentity(&arn);
        let allowed = self.check_role(&origin, caller, &actions, &found);
        allowed.map_err(|_| denied())?;
        let session = NewSession {
            name: input.session,
            provider: arn.clone(),
            seconds,
            packed,
        };
        Ok(WebSession {
            assumed: self.start(found, session, input.parameters).await?,
            provider: issuer,
            subject: claims.text("sub").unwrap_or_default().to_owned(),
            audience: claims.audience().to_owned(),
        })
    }
}

/// Returns the provider that signs tokens in the name of an issuer. The letter case counts, because the path of an issuer
/// can name a tenant.
fn provider_of<'d>(directory: &'d Directory, issuer: &str) -> Option<&'d Arc<ProviderDocument>> {
    let (address, is_plain) = match issuer.strip_prefix("https://") {
        Some(address) => (address, false),
        None => (issuer.strip_prefix("http://")?, true),
    };
    let address = address.trim_end_matches('/');
    let found = directory.find::<ProviderDocument>(address).ok();
    found.filter(|provider| provider.is_plain == is_plain && provider.address == address)
}

/// Returns the session tags that the provider sets.
fn tags(claims: &Claims) -> Result<Vec<Tag>, StsError> {
    let Some(claim) = claims.object(TAGS) else {
        return Ok(Vec::new());
    };
    let malformed = || invalid(format!("The claim {TAGS} is not valid."));
    let list = |name: &str| claim.get(name).and_then(Value::as_array);
    let transitive = list("transitive_tag_keys").into_iter().flatten();
    let transitive: Vec<&str> = transitive.filter_map(Value::as_str).collect();
    let pairs = claim.get("principal_tags").and_then(Value::as_object);
    let tag = |(key, value): (&String, &Value)| {
        // The value is a text, or a list with one text.
        let value = match value.as_array().map(Vec::as_slice) {
            Some([value]) => value,
            Some(_) => return Err(malformed()),
            None => value,
        };
        Ok(Tag {
            key: key.clone(),
            value: value.as_str().ok_or_else(malformed)?.to_owned(),
            is_transitive: transitive.contains(&key.as_str()),
        })
    };
    pairs.ok_or_else(malformed)?.iter().map(tag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_names_its_provider_exactly() {
        let mut all = Directory::default();
        let provider = ProviderDocument {
            address: "id.example.com/acme".to_owned(),
            ..ProviderDocument::default()
        };
        all.create_provider(&provider, &[]).unwrap();
        for (issuer, is_known) in [
            ("https://id.example.com/acme", true),
            ("https://id.example.com/acme/", true),
            ("https://id.example.com/ACME", false),
            ("http://id.example.com/acme", false),
            ("id.example.com/acme", false),
        ] {
            assert_eq!(provider_of(&all, issuer).is_some(), is_known, "{issuer}");
        }
    }
}

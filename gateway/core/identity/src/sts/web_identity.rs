//! `AssumeRoleWithWebIdentity`: exchanges a token of an identity provider for credentials.
//!
//! ```text
//!   token ─ iss ─> provider of the account ─> its public keys ─> signature, aud, exp
//!                                                                     │ claims
//!   role ───────────> trust policy ───────────────────────────────────┴─> session
//! ```
//!
//! Without a role, a claim names the policies of a [person](crate::person).

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::Timestamp;
use cairn_policy::{Caller, normalise_issuer};
use serde_json::Value;
use zeroize::Zeroizing;

use super::conditions::CallConditions;
use super::error::StsError;
use super::jwt::{Claims, KeySet, UnverifiedToken, invalid};
use super::parameters::{SessionParameters, Tag, check_name, duration};
use super::person_sessions::PersonSession;
use super::roles::{AssumedRole, DURATION_DEFAULT, NewSession};
use crate::caller::Origin;
use crate::iam::Directory;
use crate::iam::documents::ProviderDocument;
use crate::person::{Person, provider_of};
use crate::users::{ROOT, User};
use crate::{Identities, trail};

/// The claims with which a provider sets session tags and the source identity.
const TAGS: &str = "https://aws.amazon.com/tags";
const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";

/// The public keys of an identity provider, and the issuer that its discovery document names.
#[derive(Debug)]
pub struct IssuerKeys {
    /// The claim `iss` of the provider's tokens.
    pub issuer: String,
    /// The keys.
    pub keys: KeySet,
}

impl IssuerKeys {
    fn signs_for(&self, issuer: &str) -> bool {
        normalise_issuer(&self.issuer) == normalise_issuer(issuer)
    }
}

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
    ) -> impl Future<Output = Result<Arc<IssuerKeys>, StsError>> + Send;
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
        let received = self.received(input.confirmed);
        let claims = verify(keys, &found.owner.id, provider, token, received).await?;
        let trust = &found.role.document.trust;
        claims.check_complete(|name| trust.contains(&format!(":{name}\"")))?;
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
        // The claims of a session that has signed the request must not stand in for those of the token.
        let user = match origin.user.claims() {
            [] => Arc::clone(&origin.user),
            _ => Arc::new(User::anonymous()),
        };
        let origin = Origin {
            user,
            conditions: Arc::new(conditions),
        };
        let caller = Caller::WebIdentity(&arn);
        let allowed = self.check_role(&origin, caller, &actions, &found);
        allowed.map_err(|_| denied())?;
        let session = NewSession {
            name: input.session,
            provider: arn.clone(),
            started_by: String::new(),
            claims: claims.kept()?,
            seconds,
            key_expires: None,
            packed,
        };
        Ok(WebSession {
            assumed: self.start(found, session, input.parameters).await?,
            provider: issuer,
            subject: claims.text("sub").unwrap_or_default().to_owned(),
            audience: claims.audience().to_owned(),
        })
    }

    /// Issues credentials with the policies that a token names. The role in `input` must be a placeholder.
    ///
    /// # Errors
    /// As [`Identities::assume_role_with_web_identity`].
    pub async fn sign_in_with_web_identity(
        &self,
        keys: &impl ProviderKeys,
        input: AssumeRoleWithWebIdentity,
    ) -> Result<(Person, PersonSession), StsError> {
        let token = UnverifiedToken::parse(&input.token)?;
        let issuer = token.issuer()?;
        let unmapped = || {
            let issuer: String = issuer.chars().take(255).collect();
            invalid(format!(
                "No claim of {issuer} is mapped to policies. Send the RoleArn of a role, or see `cairn admin provider --help`."
            ))
        };
        let account = self.account(ROOT).await?.ok_or_else(unmapped)?;
        let mut provider = self.mapped_provider(&account.directory, issuer);
        // The configured provider keeps the name of its URL, so that personal keys work while its issuer cannot be read.
        if provider.is_none()
            && let Some(configured) = self.configured_provider()
            && let Some(mapped) = self.mapped_provider(&account.directory, &configured.issuer())
            && keys.keys(ROOT, &mapped, false).await?.signs_for(issuer)
        {
            provider = Some(mapped);
        }
        let provider = provider.ok_or_else(unmapped)?;
        let received = self.received(input.confirmed);
        let claims = verify(keys, ROOT, &provider, token, received).await?;
        self.check_placeholder(ROOT, &input.role).await?;
        let person = person_of(&account.directory, &provider, &claims, received)?;
        let session = self.begin_person_session(person.clone(), input.seconds, input.parameters);
        Ok((person, session.await?))
    }

    /// Returns the time at which a token must have been valid.
    fn received(&self, confirmed: Option<ConfirmedToken>) -> Timestamp {
        let now = Timestamp::from_millis(self.clock.wall());
        confirmed.map_or(now, |token| token.received)
    }
}

/// Checks a token with the keys of its provider.
async fn verify(
    keys: &impl ProviderKeys,
    account: &str,
    provider: &ProviderDocument,
    token: UnverifiedToken<'_>,
    received: Timestamp,
) -> Result<Claims, StsError> {
    let mut known = keys.keys(account, provider, false).await?;
    if !token.has_key(&known.keys) {
        known = keys.keys(account, provider, true).await?;
    }
    if !known.signs_for(token.issuer()?) {
        return Err(invalid(
            "The discovery document of the identity provider names another issuer.",
        ));
    }
    let claims = token.verify(&known.keys, &provider.client_ids, received)?;
    trail::subject(&provider.issuer(), claims.text("sub").unwrap_or_default());
    Ok(claims)
}

/// Returns the person that a token describes.
fn person_of(
    all: &Directory,
    provider: &ProviderDocument,
    claims: &Claims,
    received: Timestamp,
) -> Result<Person, StsError> {
    let rule = provider.claim_rule().ok_or_else(|| {
        StsError::denied(format!(
            "Two sites have changed the claim mapping of {} at the same time. An administrator must set it again.",
            provider.issuer()
        ))
    })?;
    claims.check_complete(|name| rule.policies.is_empty() && name == rule.claim)?;
    let mut names = ["preferred_username", "email", "upn", "sub"].into_iter();
    let name = names.find_map(|name| claims.text(name));
    let received_ms = received.millis();
    Ok(Person {
        source: provider.issuer(),
        subject: claims.text("sub").unwrap_or_default().to_owned(),
        name: name.unwrap_or_default().to_owned(),
        policies: rule.policies(all, claims.names(&rule.claim)),
        groups: Vec::new(),
        claims: claims.kept()?,
        rule: provider.admission(rule),
        confirmed_ms: claims.issued_ms().unwrap_or(received_ms),
    })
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

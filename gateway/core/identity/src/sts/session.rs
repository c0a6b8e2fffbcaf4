//! The content of session tokens, and the users that they stand for.
//!
//! Released clusters issue tokens that the next release must read, so fields keep their numbers.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_model::limits::{ACCOUNT_NUMBER_MIN, SITE_CLOCK_AHEAD_MS_MAX};
use cairn_objects::{Code, S3Error, SecretKey, Timestamp};
use cairn_policy::Account;
use prost::Message as _;

use super::own_sessions::OwnSession;
use super::parameters::{SessionParameters, Tag};
use crate::Identities;
use crate::caller::{Identity, Limited, LimitedKind, Session};
use crate::person::{Claim, Person};
use crate::users::ROOT;
use crate::users::User;

/// The content of a session token.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(skip_debug)]
pub(super) struct SessionToken {
    /// The secret key of the credentials.
    #[prost(string, tag = "1")]
    pub(super) secret: String,
    #[prost(uint64, tag = "2")]
    pub(super) issued_ms: u64,
    #[prost(uint64, tag = "3")]
    pub(super) end_ms: u64,
    #[prost(message, optional, tag = "4")]
    pub(super) parameters: Option<SessionParameters>,
    #[prost(oneof = "Subject", tags = "5, 6, 7, 290, 300, 301")]
    pub(super) subject: Option<Subject>,
    /// For a session of the operator, the digest of the sites that had brought buckets. The session ends when it changes.
    #[prost(fixed32, optional, tag = "8")]
    pub(super) joins: Option<u32>,
    /// When the access key expires that the session comes from. Sessions that it starts in turn end by then too.
    #[prost(uint64, optional, tag = "291")]
    pub(super) key_expires_ms: Option<u64>,
}

impl SessionToken {
    pub(super) fn key_expires(&self) -> Option<Timestamp> {
        self.key_expires_ms.map(Timestamp::from_millis)
    }
}

/// The holder of the session.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Subject {
    /// The caller of `GetSessionToken`.
    #[prost(message, tag = "5")]
    Same(Issuer),
    /// The person or program that a call of `GetFederationToken` has named.
    #[prost(message, tag = "6")]
    Federated(Federated),
    /// A session of a role.
    #[prost(message, tag = "7")]
    Role(RoleSession),
    /// A person of an identity provider or the directory.
    #[prost(message, tag = "300")]
    Person(Person),
    /// A session of a role with claims. Older releases refuse it, because they would ignore a Deny for its subject.
    #[prost(message, tag = "301")]
    RoleWithClaims(RoleSession),
    /// The caller of `AssumeRole` without a role.
    #[prost(message, tag = "290")]
    Own(OwnSession),
}

/// The user that asked for a session.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Issuer {
    /// The permanent access key that signed the request. The session ends with it.
    #[prost(string, tag = "1")]
    pub(super) access_key: String,
    /// The ID of the account.
    #[prost(string, tag = "2")]
    pub(super) account: String,
    /// The unique ID of the user, or an empty text for the root user.
    #[prost(string, tag = "3")]
    pub(super) user: String,
    /// The beginning of the SHA-256 of the secret key. The session ends when the secret key is replaced. It is too
    /// short to find the secret key with it.
    #[prost(fixed32, tag = "4")]
    pub(super) secret: u32,
    /// When the access key was last reactivated before the session began.
    #[prost(uint64, tag = "5")]
    pub(super) activated_ms: u64,
}

/// A session of `GetFederationToken`.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Federated {
    #[prost(message, required, tag = "1")]
    pub(super) issuer: Issuer,
    /// The name that the issuer gave.
    #[prost(string, tag = "2")]
    pub(super) name: String,
}

/// A session of a role.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RoleSession {
    /// The ID of the account that the role belongs to.
    #[prost(string, tag = "1")]
    pub(super) account: String,
    /// The display name of the account.
    #[prost(string, tag = "2")]
    pub(super) display_name: String,
    /// The deduplication domain of the account.
    #[prost(uint64, tag = "3")]
    pub(super) domain: u64,
    /// The name of the role.
    #[prost(string, tag = "4")]
    pub(super) role: String,
    /// The unique ID of the role.
    #[prost(string, tag = "5")]
    pub(super) id: String,
    /// The name of the session.
    #[prost(string, tag = "6")]
    pub(super) session: String,
    /// The ARN of the identity provider that issued the exchanged token, or an empty text.
    #[prost(string, tag = "7")]
    pub(super) provider: String,
    /// The drawn number of the account, or 0.
    #[prost(uint64, tag = "8")]
    pub(super) number: u64,
    /// The ARN of the person or user that has called `AssumeRole`, or an empty text.
    #[prost(string, tag = "270")]
    pub(super) started_by: String,
    /// The claims that the session keeps from the token of the provider.
    #[prost(message, repeated, tag = "300")]
    pub(super) claims: Vec<Claim>,
}

impl RoleSession {
    /// Returns the ARN of the session.
    pub(super) fn arn(&self, account: Account) -> String {
        let Self { role, session, .. } = self;
        format!("arn:aws:sts::{account}:assumed-role/{role}/{session}")
    }

    /// Returns the unique ID of the session.
    pub(super) fn unique_id(&self) -> String {
        format!("{}:{}", self.id, self.session)
    }
}

impl std::fmt::Debug for SessionToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SessionToken")
            .field("end_ms", &self.end_ms)
            .field("subject", &self.subject)
            .finish_non_exhaustive()
    }
}

/// A session from a token that was decrypted within the last second.
#[derive(Clone)]
pub(crate) struct KnownSession {
    token: Arc<str>,
    end: Timestamp,
    user: Arc<User>,
}

impl std::fmt::Debug for KnownSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KnownSession(..)")
    }
}

impl Identities {
    /// Returns the user of temporary credentials. Its secret key must verify the signature of the
    /// request.
    ///
    /// # Errors
    /// - `InvalidToken` if no site has issued the token for this access key, and if the user,
    ///   its access key or the role no longer exists.
    /// - `ExpiredToken`.
    /// - `ServiceUnavailable` if users cannot be read.
    #[boxed]
    pub async fn session_user(&self, access_key: &str, token: &str) -> Result<Arc<User>, S3Error> {
        let begun = self.clock.monotonic();
        let now = Timestamp::from_millis(self.clock.wall());
        let known = self.session_users.get(access_key, begun);
        if let Some(known) = known.filter(|known| *known.token == *token && now < known.end) {
            return Ok(known.user);
        }
        let opened = match self.open_token(access_key, token).await {
            Ok(opened) => opened,
            Err(refusal) => return self.despite_token(access_key, refusal).await,
        };
        let content = SessionToken::decode(opened.content.as_slice());
        let mut content = content.map_err(|_| S3Error::new(Code::InvalidToken))?;
        let end = Timestamp::from_millis(content.end_ms);
        if end <= now {
            return Err(S3Error::new(Code::ExpiredToken));
        }
        if !opened.is_of_peer
            && let Some(parameters) = &content.parameters
            && Box::pin(self.names_old_number(parameters, content.issued_ms)).await?
        {
            let message = "A policy of these temporary credentials names an account whose number has changed.";
            return Err(S3Error::because(Code::InvalidToken, message));
        }
        if let Some(joins) = content.joins
            && !Box::pin(self.has_same_joins(joins)).await?
        {
            let message = "The temporary credentials of root end when stores with data are joined.";
            return Err(S3Error::because(Code::InvalidToken, message));
        }
        let ended = || {
            let message = "The user, the access key, the role or a policy of these temporary credentials no longer exists.";
            S3Error::because(Code::InvalidToken, message)
        };
        if let Some(Subject::Role(role) | Subject::RoleWithClaims(role)) = &mut content.subject
            && (opened.is_of_peer || role.number < ACCOUNT_NUMBER_MIN && role.account != ROOT)
        {
            // The numbers in the token can belong to another account: each site numbers its domains, and a join can replace
            // a small account number.
            let owners = self.owners().await?;
            let owner = owners
                .values()
                .find(|owner| owner.id == role.account)
                .ok_or_else(ended)?;
            role.domain = owner.domain.0;
            role.number = owner.number;
        }
        let user = Arc::new(self.revive(content).await?.ok_or_else(ended)?);
        let known = KnownSession {
            token: token.into(),
            end: user.expires.map_or(end, |expires| expires.min(end)),
            user: Arc::clone(&user),
        };
        self.session_users.put(access_key, begun, Some(&known));
        Ok(user)
    }

    /// Returns the user or the role of a session with its present policies. Returns `None` if it no longer
    /// exists.
    async fn revive(&self, token: SessionToken) -> Result<Option<User>, S3Error> {
        let key_expires = token.key_expires();
        let parameters = token.parameters.unwrap_or_default();
        let known = match &token.subject {
            Some(Subject::Same(issuer)) => self.issuer(issuer, token.issued_ms).await?,
            Some(Subject::Federated(federated)) => {
                let issuer = self.issuer(&federated.issuer, token.issued_ms).await?;
                match issuer {
                    Some(issuer) => {
                        Some(self.federated(issuer, &federated.name, &parameters).await?)
                    }
                    None => None,
                }
            }
            Some(Subject::Role(role) | Subject::RoleWithClaims(role)) => {
                self.role_session(role, &parameters).await?
            }
            Some(Subject::Person(person)) => self.person_session(person, &parameters).await?,
            Some(Subject::Own(own)) => self.own_session(own, &parameters, token.issued_ms).await?,
            None => None,
        };
        Ok(known.map(|user| User {
            secret: SecretKey::new(token.secret),
            trimmed_secret: None,
            session_began: Some(Timestamp::from_millis(token.issued_ms)),
            expires: user.expires.or(key_expires),
            manages_policies: false,
            replica_of: None,
            ..user
        }))
    }

    /// Returns the user that asked for a session, if its access key has stayed active and has the same secret key.
    #[boxed]
    pub(super) async fn issuer(
        &self,
        issuer: &Issuer,
        issued_ms: u64,
    ) -> Result<Option<User>, S3Error> {
        // The access key may have been deleted, and created again for another user.
        let is_same = |user: &Arc<User>| issuer.is_still(user, issued_ms);
        let user = match self.cached_user(&issuer.access_key).filter(is_same) {
            Some(user) => Some(user),
            // The session may have begun after a change that the cached row lacks.
            None => {
                let user = self.read_user(&issuer.access_key).await?;
                user.filter(is_same)
            }
        };
        Ok(user.map(Arc::unwrap_or_clone))
    }

    /// Returns the federated user of a session.
    async fn federated(
        &self,
        issuer: User,
        name: &str,
        parameters: &SessionParameters,
    ) -> Result<User, S3Error> {
        let account = issuer.account();
        let session = Session {
            // Without session policies, only resources that name the session give access.
            policies: Some(
                self.session_policies(&issuer.id, parameters)
                    .await?
                    .unwrap_or_default(),
            ),
            transitive_tags: Vec::new(),
            source_identity: None,
            provider: None,
            started_by: None,
        };
        let (user, policies) = match &issuer.identity {
            Identity::Limited(limited) => (Some(limited.arn.clone()), limited.policies.clone()),
            Identity::Root | Identity::Anonymous => (None, issuer.policies.clone()),
        };
        let limited = Limited {
            arn: format!("arn:aws:sts::{account}:federated-user/{name}"),
            kind: LimitedKind::FederatedUser { user },
            id: format!("{account}:{name}"),
            name: None,
            tags: Tag::pairs(&parameters.tags),
            policies,
            session: Some(session),
            delegation: issuer.limited().and_then(|user| user.delegation.clone()),
            ..Limited::default()
        };
        Ok(User {
            identity: Identity::Limited(Arc::new(limited)),
            // The session policies must limit them.
            policies: Vec::new(),
            ..issuer
        })
    }
}

impl Issuer {
    /// Describes the user of a permanent access key that signed a request.
    pub(super) fn of(user: &User) -> Self {
        let [a, b, c, d, ..] = Sha256::of(user.secret.as_bytes());
        Self {
            secret: u32::from_be_bytes([a, b, c, d]),
            activated_ms: user.activated_ms,
            access_key: user.access_key.clone(),
            account: user.id.clone(),
            user: user
                .limited()
                .map_or_else(String::new, |user| user.id.clone()),
        }
    }

    /// Returns whether a session that this issuer began at a time still belongs to the user of its access key.
    fn is_still(&self, user: &User, issued_ms: u64) -> bool {
        let present = Self {
            activated_ms: self.activated_ms,
            ..Self::of(user)
        };
        // Older releases and sites that lag do not know of a reactivation. Their clocks can differ from the one that dated it.
        let is_later = issued_ms > user.activated_ms.saturating_add(SITE_CLOCK_AHEAD_MS_MAX);
        present == *self && (self.activated_ms >= user.activated_ms || is_later)
    }
}

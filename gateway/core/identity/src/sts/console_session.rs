//! Sessions of the web console.
//!
//! ```text
//!   cookie = ID of the session . content, which only the cluster can read
//! ```
//!
//! The browser keeps its session, and no process stores any. Every gateway can therefore continue it. The content names
//! the access key of the user and not its secret key, which is read again for every request. The session thereby ends
//! with the access key. Only [sign-outs](super::sign_outs) are stored.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_keys::{open_console_session, seal_console_session};
use cairn_objects::{Code, S3Error, SecretKey, Timestamp};
use prost::Message as _;
use subtle::ConstantTimeEq as _;

use super::session::Issuer;
use crate::Identities;
use crate::users::User;

/// The lifetime of a session in milliseconds. One with temporary credentials ends with them.
const LIFETIME_MS: u64 = 12 * 3_600_000;
/// The time in milliseconds after which a session ends that is not renewed.
pub(super) const IDLE_MS: u64 = 3_600_000;

/// A user that has signed in to the web console.
#[derive(Clone, Debug)]
pub struct ConsoleSession {
    /// The ID of the session.
    pub id: String,
    /// When the session ends, even if it is used.
    pub end: Timestamp,
    /// The access key that signs the requests of the user.
    pub access_key: String,
    /// Its secret key.
    pub secret: SecretKey,
    /// Its session token, if it is temporary.
    pub session_token: Option<String>,
    /// When the access key was issued, if it is temporary.
    pub issued: Option<Timestamp>,
    /// What gets the next access key from an identity provider, if the user has signed in there.
    pub renewal: Option<Renewal>,
    signer: Signer,
}

/// What an identity provider needs to confirm a user again.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(skip_debug)]
pub struct Renewal {
    /// The refresh token.
    #[prost(string, tag = "1")]
    pub token: String,
    /// The user, as the provider names it in the claim `sub`.
    #[prost(string, tag = "2")]
    pub subject: String,
    /// The latest web identity token, because a provider need not send another one. Empty if it is too long.
    #[prost(string, tag = "3")]
    pub id_token: String,
    /// When that token was received.
    #[prost(uint64, tag = "4")]
    pub received_ms: u64,
}

impl std::fmt::Debug for Renewal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Renewal(..)")
    }
}

/// The encrypted content of a session. Gateways of two releases read it during an upgrade, so fields keep their numbers.
#[derive(Clone, PartialEq, prost::Message)]
struct Content {
    #[prost(uint64, tag = "1")]
    end_ms: u64,
    /// When the browser got the cookie.
    #[prost(uint64, tag = "2")]
    renewed_ms: u64,
    #[prost(oneof = "Signer", tags = "3, 4")]
    signer: Option<Signer>,
    #[prost(message, optional, tag = "5")]
    renewal: Option<Renewal>,
}

/// What signs the requests of a user.
#[derive(Clone, PartialEq, prost::Oneof)]
enum Signer {
    /// A permanent access key.
    #[prost(message, tag = "3")]
    Permanent(Issuer),
    /// Temporary credentials.
    #[prost(message, tag = "4")]
    Temporary(Temporary),
}

#[derive(Clone, PartialEq, prost::Message)]
struct Temporary {
    #[prost(string, tag = "1")]
    access_key: String,
    /// The session token, which contains the secret key in encrypted form.
    #[prost(string, tag = "2")]
    session_token: String,
}

impl Identities {
    /// Begins a session of the web console for a user that has given its secret key.
    ///
    /// # Errors
    /// - `InvalidAccessKeyId`, and `SignatureDoesNotMatch` for another secret key.
    /// - `InvalidToken`, `ExpiredToken`.
    /// - `ServiceUnavailable`.
    #[boxed]
    pub async fn begin_console_session(
        &self,
        access_key: &str,
        secret: &SecretKey,
        session_token: Option<&str>,
    ) -> Result<ConsoleSession, S3Error> {
        let (user, signer) = match session_token {
            Some(token) => {
                let temporary = Temporary {
                    access_key: access_key.to_owned(),
                    session_token: token.to_owned(),
                };
                let user = self.session_user(access_key, token).await?;
                (user, Signer::Temporary(temporary))
            }
            None => {
                let user = self.read_user(access_key).await?;
                let user = user.ok_or_else(|| S3Error::new(Code::InvalidAccessKeyId))?;
                let issuer = Issuer::of(&user);
                (user, Signer::Permanent(issuer))
            }
        };
        if !has_secret(&user, secret) {
            return Err(S3Error::new(Code::SignatureDoesNotMatch));
        }
        let end_ms = self.clock.wall().saturating_add(LIFETIME_MS);
        Ok(ConsoleSession {
            id: self.draw::<32>(),
            end: Timestamp::from_millis(end_ms),
            access_key: access_key.to_owned(),
            secret: user.secret.clone(),
            session_token: session_token.map(str::to_owned),
            issued: user.session_began,
            renewal: None,
            signer,
        })
    }

    /// Returns the cookie with which a browser continues a session during the next hour. It contains only letters,
    /// digits, `-`, `_` and `.`.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn console_cookie(&self, session: &ConsoleSession) -> Result<String, S3Error> {
        let master = self.master_key().await?;
        let content = Content {
            end_ms: session.end.millis(),
            renewed_ms: self.clock.wall(),
            signer: Some(session.signer.clone()),
            renewal: session.renewal.clone(),
        };
        let content = content.encode_to_vec();
        let sealed = seal_console_session(&master, &session.id, &content, self.entropy.as_ref());
        let sealed = sealed.map_err(|_| S3Error::new(Code::InternalError))?;
        Ok(format!("{}.{sealed}", session.id))
    }

    /// Returns the session of a cookie. Returns `None` if the session has ended or the user has signed out, and if the
    /// cluster did not begin it.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn console_session(&self, cookie: &str) -> Result<Option<ConsoleSession>, S3Error> {
        let Some((id, sealed)) = cookie.split_once('.') else {
            return Ok(None);
        };
        let master = self.master_key().await?;
        let content = open_console_session(&master, id, sealed);
        let content = content.and_then(|content| Content::decode(content.as_slice()).ok());
        let now = self.clock.wall();
        let is_open = |content: &Content| {
            now < content.end_ms && now < content.renewed_ms.saturating_add(IDLE_MS)
        };
        let Some(content) = content.filter(is_open) else {
            return Ok(None);
        };
        if self.has_signed_out(id).await? {
            return Ok(None);
        }
        let begun_ms = content.end_ms.saturating_sub(LIFETIME_MS);
        let (user, access_key, session_token) = match &content.signer {
            Some(Signer::Permanent(issuer)) => match self.issuer(issuer, begun_ms).await? {
                Some(user) => (Arc::new(user), issuer.access_key.clone(), None),
                None => return Ok(None),
            },
            Some(Signer::Temporary(known)) => {
                let Temporary {
                    access_key,
                    session_token,
                } = known.clone();
                match self.session_user(&access_key, &session_token).await {
                    Ok(user) => (user, access_key, Some(session_token)),
                    Err(error) if has_ended(&error) => return Ok(None),
                    Err(error) => return Err(error),
                }
            }
            None => return Ok(None),
        };
        Ok(content.signer.map(|signer| ConsoleSession {
            id: id.to_owned(),
            end: Timestamp::from_millis(content.end_ms),
            access_key,
            secret: user.secret.clone(),
            session_token,
            issued: user.session_began,
            renewal: content.renewal,
            signer,
        }))
    }
}

/// Returns whether the user has this secret key. See [`User::trimmed_secret`].
fn has_secret(user: &User, presented: &SecretKey) -> bool {
    let known = [Some(&user.secret), user.trimmed_secret.as_ref()];
    let is_same = |known: &SecretKey| known.as_bytes().ct_eq(presented.as_bytes()).into();
    known.into_iter().flatten().any(is_same)
}

/// Returns whether temporary credentials are no longer valid.
fn has_ended(error: &S3Error) -> bool {
    matches!(error.code(), Code::ExpiredToken | Code::InvalidToken)
}

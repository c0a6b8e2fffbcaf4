//! Temporary credentials.
//!
//! ```text
//!   GetSessionToken, GetFederationToken        a session of the caller, or of a user named by it
//!   AssumeRole, AssumeRoleWithWebIdentity      a session of a role, if its trust policy allows it
//!   AssumeRoleWithWebIdentity without a role   a session of a person, with the policies that a claim names
//!   AssumeRole without a role                  a session of the caller, within a policy
//!        │
//!        └─ issue ─> access key ASIA.., secret key, session token      nothing is stored
//!                                                        │
//!   request with the three ─ session_user ───────────────┘─> the user or the role as it is now
//! ```
//!
//! The session token contains everything about the session, and only the cluster and its sites can read it. The
//! policies of the user or role are read again for every request, with the caches of other users. A
//! session therefore ends with its user, access key or role.

mod conditions;
mod console_session;
mod error;
mod jwt;
mod old_numbers;
mod own_sessions;
mod owners;
mod parameters;
mod person_sessions;
mod placeholders;
mod roles;
mod session;
mod sign_outs;
mod site_keys;
mod user_sessions;
mod web_identity;

use cairn_keys::{MasterKey, seal_session};
use cairn_objects::{Code, S3Error, Timestamp};
use prost::Message as _;
use zeroize::Zeroizing;

pub use console_session::{ConsoleSession, Renewal};
pub use error::{StsCode, StsError};
pub use jwt::KeySet;
pub(crate) use own_sessions::converted;
pub(crate) use owners::KnownOwners;
pub use parameters::{SessionParameters, Tag, is_same_key};
pub use person_sessions::{PERSON_DURATION_MAX, PersonSession};
pub use placeholders::RequestedRole;
pub use roles::{AssumeRole, AssumedRole};
pub(crate) use session::KnownSession;
pub(crate) use sign_outs::SignOuts;
pub(crate) use site_keys::KnownSiteKeys;
pub use user_sessions::FederatedSession;
pub use web_identity::{
    AssumeRoleWithWebIdentity, ConfirmedToken, IssuerKeys, ProviderKeys, WebSession,
};

use self::session::SessionToken;
use crate::Identities;
use crate::iam::letters;

/// The beginning of the access keys of temporary credentials.
const PREFIX: &str = "ASIA";

/// Temporary credentials. The server does not store them.
#[derive(Clone)]
pub struct Credentials {
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: Zeroizing<String>,
    /// The token that every request must contain.
    pub session_token: String,
    /// When the credentials end.
    pub end: Timestamp,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials")
            .field("access_key", &self.access_key)
            .field("end", &self.end)
            .finish_non_exhaustive()
    }
}

impl Identities {
    /// Creates credentials for a session, which lasts `seconds`, or until the access key that it comes from expires.
    fn issue(
        &self,
        key: &MasterKey,
        mut token: SessionToken,
        seconds: u64,
    ) -> Result<Credentials, S3Error> {
        let now = Timestamp::from_millis(self.clock.wall()).whole_second();
        let end = Timestamp::from_millis(now.millis().saturating_add(seconds * 1_000));
        let end = token.key_expires().map_or(end, |expires| expires.min(end));
        // 40 characters, like the secret keys of AWS.
        let secret_key = Zeroizing::new(self.draw::<40>());
        token.secret = secret_key.as_str().to_owned();
        token.issued_ms = now.millis();
        token.end_ms = end.millis();
        let access_key = format!("{PREFIX}{}", self.draw::<16>());
        let content = Zeroizing::new(token.encode_to_vec());
        let session_token = seal_session(key, &access_key, &content, self.entropy.as_ref());
        Ok(Credentials {
            access_key,
            secret_key,
            session_token: session_token.map_err(|_| S3Error::new(Code::InternalError))?,
            end,
        })
    }

    /// Draws a text with 5 random bits in each character.
    fn draw<const LEN: usize>(&self) -> String {
        let mut bytes = Zeroizing::new([0; LEN]);
        self.entropy.fill(bytes.as_mut_slice());
        letters(bytes.iter())
    }
}

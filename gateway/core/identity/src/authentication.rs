//! Finds the user of a request by the credentials that it names.
//!
//! ```text
//!   protocol ── Credentials, and a function that checks the signature ──> user ──> admit
//! ```
//!
//! Users are cached for a second. If a signature does not match, it is verified again with the current row of the user.
//! Temporary credentials come with a session token, which contains their secret key.

use std::sync::Arc;

use cairn_data::origin::note_caller;
use cairn_objects::{Code, S3Error, SecretKey};

use crate::{Identities, User};

/// The credentials that a request names.
#[derive(Clone, Copy, Debug)]
pub struct Credentials<'a> {
    /// The access key.
    pub access_key: &'a str,
    /// The token of temporary credentials.
    pub session_token: Option<&'a str>,
}

impl Identities {
    /// Returns the user whose secret key verifies a request, and what `verify` returns for it. `verify` checks the
    /// signature with a secret key, or refuses it if there is none, because the access key does not exist.
    ///
    /// # Errors
    /// Those of `verify` and of [`Identities::session_user`], and `ServiceUnavailable` if users cannot be read.
    pub async fn authenticate<T>(
        &self,
        credentials: Credentials<'_>,
        verify: impl Fn(Option<&SecretKey>) -> Result<T, S3Error>,
    ) -> Result<(T, Arc<User>), S3Error> {
        let access_key = credentials.access_key;
        if let Some(token) = credentials.session_token {
            let user = self.session_user(access_key, token).await?;
            return Ok((with_secret_of(Some(&user), &verify)?, user));
        }
        if let Some(user) = self.cached_user(access_key) {
            match with_secret_of(Some(&user), &verify) {
                // The cached row may have an old secret.
                Err(refused) if refused.code() == Code::SignatureDoesNotMatch => {}
                verified => {
                    let verified = verified?;
                    self.note_use(access_key, &user);
                    return Ok((verified, user));
                }
            }
        }
        let user =
            crate::cache::after_miss(self.clock.monotonic(), self.read_user(access_key)).await?;
        let verified = with_secret_of(user.as_deref(), &verify)?;
        let user = user.ok_or_else(|| S3Error::new(Code::InternalError))?;
        self.note_use(access_key, &user);
        Ok((verified, user))
    }

    /// Admits a request whose user is known: its commands name the user, and it counts towards the rate limits.
    ///
    /// # Errors
    /// `SlowDown` if the account or the access key has sent too many requests.
    pub fn admit(&self, user: &Arc<User>) -> Result<(), S3Error> {
        note_caller(user);
        cairn_data::response_memory::note_account(user.domain);
        if user.limits.is_empty() {
            Ok(())
        } else {
            user.limits.admit(self.clock.monotonic())
        }
    }
}

/// Verifies a signature with the secret of a user, and then with [`User::trimmed_secret`].
fn with_secret_of<T>(
    user: Option<&User>,
    verify: impl Fn(Option<&SecretKey>) -> Result<T, S3Error>,
) -> Result<T, S3Error> {
    let verified = verify(user.map(|user| &user.secret));
    let is_mismatch = |refused: &S3Error| refused.code() == Code::SignatureDoesNotMatch;
    let trimmed = user.and_then(|user| user.trimmed_secret.as_ref());
    match trimmed.filter(|_| verified.as_ref().is_err_and(is_mismatch)) {
        Some(trimmed) => verify(Some(trimmed)).or(verified),
        None => verified,
    }
}

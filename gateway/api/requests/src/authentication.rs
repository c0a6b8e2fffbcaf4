//! Reads the credentials of signed requests. `cairn_identity` finds the user.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_identity::{Credentials, User};
use cairn_s3::form::Form;
use cairn_s3::head::Head;
use cairn_s3::sigv4::{Authenticated, Claim, Verifier, is_unsigned};
use cairn_s3::{S3Error, Timestamp};
use cairn_service::Service;

use crate::trail;

/// Finds out who has signed a request. All APIs of a gateway share one.
#[derive(Debug)]
pub struct Authenticator {
    /// The object service, which has the users and the clock.
    pub service: Arc<Service>,
    /// Checks signatures.
    pub verifier: Verifier,
    /// The user of requests without a signature.
    pub anonymous: Arc<User>,
}

impl Authenticator {
    /// Creates an authenticator for the users of this service.
    #[must_use]
    pub fn new(service: Arc<Service>, verifier: Verifier) -> Self {
        Self {
            service,
            verifier,
            anonymous: Arc::new(User::anonymous()),
        }
    }

    /// Verifies the signature of a head and returns its user. A head without a signature belongs to
    /// the anonymous user.
    ///
    /// # Errors
    /// As [`Authenticator::authenticate`].
    #[boxed]
    pub async fn identify_caller(
        &self,
        head: &Head,
    ) -> Result<(Authenticated, Arc<User>), S3Error> {
        if is_unsigned(head) {
            Ok((Authenticated::anonymous(head)?, Arc::clone(&self.anonymous)))
        } else {
            self.identify(self.claim(head)?).await
        }
    }

    fn claim<'h>(&'h self, head: &'h Head) -> Result<Claim<'h>, S3Error> {
        let now = Timestamp::from_millis(self.service.clock.wall());
        self.verifier.claim(head, now).inspect_err(trail::diagnose)
    }

    /// Verifies the signature of a head and returns its user.
    ///
    /// # Errors
    /// The errors of [`Verifier::verify`](cairn_s3::sigv4::Verifier::verify), `SlowDown` beyond a rate limit, and
    /// `ServiceUnavailable` if users cannot be read.
    #[boxed]
    pub async fn authenticate(&self, head: &Head) -> Result<(Authenticated, Arc<User>), S3Error> {
        self.identify(self.claim(head)?).await
    }

    /// Verifies the signature of a form and returns its user.
    ///
    /// # Errors
    /// The errors of [`Verifier::claim_form`](cairn_s3::sigv4::Verifier::claim_form) and [`Claim::verify`], `SlowDown`
    /// beyond a rate limit, and `ServiceUnavailable` if users cannot be read.
    #[boxed]
    pub async fn authenticate_form(
        &self,
        form: &Form,
    ) -> Result<(Authenticated, Arc<User>), S3Error> {
        let now = Timestamp::from_millis(self.service.clock.wall());
        self.identify(self.verifier.claim_form(form, now)?).await
    }

    /// Verifies the signature of a request of IAM or STS, and returns its user.
    ///
    /// # Errors
    /// The errors of [`Verifier::claim_call`](cairn_s3::sigv4::Verifier::claim_call) and [`Claim::verify`], and
    /// `ServiceUnavailable` if users cannot be read.
    #[boxed]
    pub async fn authenticate_call(
        &self,
        head: &Head,
        service: &str,
        body_sha256: &[u8; 32],
    ) -> Result<Arc<User>, S3Error> {
        let now = Timestamp::from_millis(self.service.clock.wall());
        let claim = self.verifier.claim_call(head, service, body_sha256, now);
        Ok(self.identify(claim.inspect_err(trail::diagnose)?).await?.1)
    }

    /// Verifies a signature, and admits the request of its user.
    async fn identify(&self, claim: Claim<'_>) -> Result<(Authenticated, Arc<User>), S3Error> {
        let credentials = Credentials {
            access_key: claim.access_key(),
            session_token: claim.session_token(),
        };
        trail::access_key(credentials.access_key);
        let identities = &self.service.identities;
        let found = identities.authenticate(credentials, |secret| claim.verify(secret));
        let (authenticated, user) = found.await.inspect_err(trail::diagnose)?;
        trail::user(&user);
        identities.admit(&user)?;
        Ok((authenticated, user))
    }
}

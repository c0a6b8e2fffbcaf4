//! The caller of an earlier request, for a permission that must end with that caller.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_objects::{Code, S3Error};
use serde::{Deserialize, Serialize};

use crate::{Credentials, Identities, Origin, StoredConditions, User};

/// A caller, and the circumstances of its request. It contains no secret key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredCaller {
    /// The ARN at the time of the request, for operators.
    pub arn: String,
    credential: StoredCredential,
    conditions: StoredConditions,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum StoredCredential {
    AccessKey {
        access_key: String,
        /// The SHA-256 of the encrypted secret key. It differs if the key is created again, even with the same secret key.
        digest: [u8; 32],
        activated_ms: u64,
    },
    Session {
        access_key: String,
        token: String,
    },
    /// The root user, with a key that only one process knows.
    TransientRoot,
}

impl Identities {
    /// Describes the caller of a request that was signed with these credentials.
    ///
    /// # Errors
    /// `AccessDenied` if the access key has just been revoked, and `ServiceUnavailable`.
    #[boxed]
    pub async fn store_caller(
        &self,
        origin: &Origin,
        credentials: Credentials<'_>,
    ) -> Result<StoredCaller, S3Error> {
        let credential = match credentials.session_token {
            Some(token) if origin.user.is_temporary() => StoredCredential::Session {
                access_key: credentials.access_key.to_owned(),
                token: token.to_owned(),
            },
            // The request may have been verified with a cached secret key, which must not stand for its replacement.
            _ => match self.present_key(credentials.access_key).await? {
                Some((key, user)) if user.secret.as_bytes() == origin.user.secret.as_bytes() => key,
                _ => return Err(S3Error::new(Code::AccessDenied)),
            },
        };
        Ok(StoredCaller {
            arn: origin.user.arn(),
            credential,
            conditions: StoredConditions::of(origin),
        })
    }

    /// Returns a caller with its present permissions, or `None` if its credentials have ended since the request.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn present_caller(&self, caller: &StoredCaller) -> Result<Option<Origin>, S3Error> {
        let found = match &caller.credential {
            StoredCredential::AccessKey { access_key, .. } => {
                let present = self.present_key(access_key).await;
                present.map(|present| {
                    let (key, user) = present?;
                    (key == caller.credential).then_some(user)
                })
            }
            StoredCredential::Session { access_key, token } => {
                self.session_user(access_key, token).await.map(Some)
            }
            StoredCredential::TransientRoot => Ok(Some(Arc::new(User::cluster()))),
        };
        let user = match found {
            Err(refused) if refused.status() < 500 => None,
            found => found?,
        };
        let conditions = Arc::new(caller.conditions.clone());
        Ok(user.map(|user| Origin { user, conditions }))
    }

    /// Reads an access key that works, and its user.
    async fn present_key(
        &self,
        access_key: &str,
    ) -> Result<Option<(StoredCredential, Arc<User>)>, S3Error> {
        let row = self.key_row(access_key).await?;
        let Some(user) = self.read_user(access_key).await? else {
            return Ok(None);
        };
        let credential = match row {
            Some(row) => StoredCredential::AccessKey {
                access_key: access_key.to_owned(),
                digest: Sha256::of(&row.sealed_secret),
                activated_ms: user.activated_ms,
            },
            None if user.is_operator() => StoredCredential::TransientRoot,
            None => return Ok(None),
        };
        Ok(Some((credential, user)))
    }
}

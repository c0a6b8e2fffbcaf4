//! Sessions of users: `GetSessionToken` and `GetFederationToken`.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::{S3Error, Timestamp};
use cairn_policy::Resource;

use super::Credentials;
use super::conditions::CallConditions;
use super::error::StsError;
use super::parameters::{SessionParameters, Tag, check_name, duration};
use super::session::{Federated, Issuer, SessionToken, Subject};
use crate::Identities;
use crate::caller::Origin;

/// The default and the longest duration in seconds.
pub(super) const DURATION: (u64, u64) = (12 * 3_600, 36 * 3_600);
/// The longest duration for the root user of an account.
const ROOT_DURATION_MAX: u64 = 3_600;

/// Credentials of `GetFederationToken`.
#[derive(Clone, Debug)]
pub struct FederatedSession {
    /// The credentials.
    pub credentials: Credentials,
    /// The ARN of the session.
    pub arn: String,
    /// The unique ID of the session.
    pub id: String,
    /// The share of the permitted length that policies and tags need, in percent.
    pub packed: u64,
}

impl Identities {
    /// Issues the credentials of a session of the caller. Each site has an operator of its own, whose sessions stay there.
    #[boxed]
    pub(super) async fn issue_for(
        &self,
        origin: &Origin,
        mut token: SessionToken,
        seconds: u64,
    ) -> Result<Credentials, S3Error> {
        token.key_expires_ms = origin.user.expires.map(Timestamp::millis);
        let key = if origin.user.is_operator() {
            token.joins = Some(self.present_joins().await?);
            self.master_key().await?
        } else {
            self.issuing_key().await?
        };
        self.issue(&key, token, seconds)
    }

    /// Issues temporary credentials with which the caller can do the same as with its access key,
    /// except for administration.
    ///
    /// # Errors
    /// `AccessDenied` for temporary credentials, and `ValidationError`.
    #[boxed]
    pub async fn get_session_token(
        &self,
        origin: &Origin,
        seconds: Option<u64>,
    ) -> Result<Credentials, StsError> {
        let issuer = issuer(origin, "GetSessionToken")?;
        let token = SessionToken {
            subject: Some(Subject::Same(issuer)),
            ..SessionToken::default()
        };
        let seconds = user_duration(origin, seconds)?;
        Ok(self.issue_for(origin, token, seconds).await?)
    }

    /// Issues temporary credentials for a person or program without a user. They allow what both the policies of
    /// the caller and the session policies allow.
    ///
    /// # Errors
    /// `AccessDenied`, `ValidationError`, `MalformedPolicyDocument`, `PackedPolicyTooLarge`.
    #[boxed]
    pub async fn get_federation_token(
        &self,
        origin: &Origin,
        name: &str,
        seconds: Option<u64>,
        mut parameters: SessionParameters,
    ) -> Result<FederatedSession, StsError> {
        let issuer = issuer(origin, "GetFederationToken")?;
        if origin.user.person().is_some() {
            // The federated user would lack the claims, and so escape a Deny for the person.
            let message = "Cannot call GetFederationToken with a personal key";
            return Err(StsError::denied(message));
        }
        check_name("Name", name, 32)?;
        let packed = parameters.check()?;
        let account = origin.user.account();
        let arn = format!("arn:aws:sts::{account}:federated-user/{name}");
        let resource = Resource::Other(&arn);
        let asking = with_tags(origin, &parameters.tags);
        self.check_own(&asking, "sts:GetFederationToken", resource)?;
        if !parameters.tags.is_empty() {
            self.check_own(&asking, "sts:TagSession", resource)?;
        }
        self.check_policies(&origin.user.id, &parameters).await?;
        let name = name.to_owned();
        let token = SessionToken {
            parameters: Some(parameters),
            subject: Some(Subject::Federated(Federated {
                issuer,
                name: name.clone(),
            })),
            ..SessionToken::default()
        };
        let seconds = user_duration(origin, seconds)?;
        Ok(FederatedSession {
            credentials: self.issue_for(origin, token, seconds).await?,
            arn,
            id: format!("{account}:{name}"),
            packed,
        })
    }
}

/// Adds the session tags of a call to its circumstances, so that conditions can test them.
fn with_tags(origin: &Origin, tags: &[Tag]) -> Origin {
    let conditions = CallConditions {
        request: Arc::clone(&origin.conditions),
        session: String::new(),
        external_id: None,
        source_identity: String::new(),
        tags: tags.to_vec(),
        role_tags: Vec::new(),
        claims: None,
    };
    Origin {
        user: Arc::clone(&origin.user),
        conditions: Arc::new(conditions),
    }
}

/// Describes the caller, which must have signed the request with a permanent access key.
pub(super) fn issuer(origin: &Origin, operation: &str) -> Result<Issuer, StsError> {
    if origin.user.is_temporary() {
        Err(StsError::denied(format!(
            "Cannot call {operation} with session credentials"
        )))
    } else {
        Ok(Issuer::of(&origin.user))
    }
}

/// Returns the duration of a session. As on AWS, that of the root user is shortened to an hour.
pub(super) fn user_duration(origin: &Origin, asked: Option<u64>) -> Result<u64, StsError> {
    let (default, longest) = DURATION;
    let seconds = duration(asked, default, longest)?;
    Ok(if origin.user.is_account_root() {
        seconds.min(ROOT_DURATION_MAX)
    } else {
        seconds
    })
}

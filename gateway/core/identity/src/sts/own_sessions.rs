//! `AssumeRole` without a role, as in MinIO: a session with the permissions of the caller, within a policy.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_policy::{Place, Policy, Resource, minio, normalise_policy};

use super::error::{StsCode, StsError};
use super::parameters::{PACKED_LEN_MAX, SessionParameters};
use super::roles::{AssumedRole, DURATION_DEFAULT};
use super::session::{Issuer, SessionToken, Subject};
use super::user_sessions::{DURATION, issuer, user_duration};
use crate::Identities;
use crate::caller::{Identity, Limited, LimitedKind, Origin};
use crate::users::User;

/// The maximum length of the policy in a request, with its blanks.
const POLICY_LEN_MAX: usize = 16 << 10;

/// A session of the caller itself. Older releases do not know this subject, and refuse the token.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct OwnSession {
    #[prost(message, required, tag = "1")]
    issuer: Issuer,
    /// The converted policy, or an empty text. It can be longer than a session policy of AWS.
    #[prost(string, tag = "2")]
    policy: String,
}

impl Identities {
    /// Issues temporary credentials that allow what both the caller and the policies of the session allow. They cannot call IAM,
    /// STS or the admin API. A duration above the limit is shortened.
    ///
    /// # Errors
    /// `AccessDenied` for temporary credentials and if a policy denies `sts:AssumeRole`, `ValidationError`,
    /// `MalformedPolicyDocument`, `PackedPolicyTooLarge`.
    #[boxed]
    pub async fn assume_own_identity(
        &self,
        origin: &Origin,
        seconds: Option<u64>,
        mut parameters: SessionParameters,
    ) -> Result<AssumedRole, StsError> {
        let issuer = issuer(origin, "AssumeRole without a role")?;
        let arn = origin.user.arn();
        self.check_not_denied(origin, "sts:AssumeRole", Resource::Other(&arn))?;
        if !parameters.tags.is_empty() || !parameters.source_identity.is_empty() {
            // Conditions could grant something for them, and no trust policy decides who may set them.
            let message = "Tags and SourceIdentity need the ARN of a role in RoleArn.";
            return Err(StsError::validation(message));
        }
        let policy = converted(&std::mem::take(&mut parameters.policy))?;
        let packed = parameters.check()? + (policy.len() * 100).div_ceil(PACKED_LEN_MAX) as u64;
        if packed > 100 {
            let message = format!("The session policies take {packed}% of the space for them.");
            return Err(StsError::Refused(StsCode::PackedPolicyTooLarge, message));
        }
        self.check_policies(&origin.user.id, &parameters).await?;
        let seconds = seconds.unwrap_or(DURATION_DEFAULT).min(DURATION.1);
        let seconds = user_duration(origin, Some(seconds))?;
        let token = SessionToken {
            parameters: Some(parameters),
            subject: Some(Subject::Own(OwnSession { issuer, policy })),
            ..SessionToken::default()
        };
        Ok(AssumedRole {
            credentials: self.issue_for(origin, token, seconds).await?,
            arn,
            id: origin.user.unique_id(),
            source_identity: String::new(),
            packed,
        })
    }

    /// Returns the user of such a session, or `None` if its access key no longer works.
    #[boxed]
    pub(super) async fn own_session(
        &self,
        session: &OwnSession,
        parameters: &SessionParameters,
        issued_ms: u64,
    ) -> Result<Option<User>, S3Error> {
        let Some(issuer) = self.issuer(&session.issuer, issued_ms).await? else {
            return Ok(None);
        };
        let mut policies = self.session_policies(&issuer.id, parameters).await?;
        if !session.policy.is_empty() {
            policies
                .get_or_insert_default()
                .push(read(&session.policy)?);
        }
        let mut limited = match &issuer.identity {
            Identity::Limited(limited) => Limited::clone(limited),
            // Everything is allowed in its own account, but the session is no root user, which no policy could limit.
            Identity::Root | Identity::Anonymous => Limited {
                arn: issuer.arn(),
                kind: LimitedKind::FederatedUser { user: None },
                id: issuer.unique_id(),
                policies: issuer.policies.clone(),
                ..Limited::default()
            },
        };
        if let Some(policies) = policies {
            limited = limited.limited_to(policies);
        }
        Ok(Some(User {
            identity: Identity::Limited(Arc::new(limited.limited_to(vec![read(DATA_ONLY)?]))),
            policies: Vec::new(),
            ..issuer
        }))
    }
}

/// The most that such a session may do. A role would free it from its policy.
const DATA_ONLY: &str =
    r#"{"Statement":{"Effect":"Allow","Action":["s3:*","cairn:*"],"Resource":"*"}}"#;

fn read(text: &str) -> Result<Arc<Policy>, S3Error> {
    let policy = Policy::parse(text, Place::Identity).map_err(|fault| {
        tracing::error!(%fault, "the policy of a session cannot be read");
        S3Error::new(Code::InternalError)
    });
    policy.map(Arc::new)
}

/// Converts a policy with the rules of MinIO. An empty text stays empty.
pub(crate) fn converted(text: &str) -> Result<String, StsError> {
    if text.is_empty() {
        return Ok(String::new());
    }
    if text.len() > POLICY_LEN_MAX {
        let message = format!("The session policy has at most {POLICY_LEN_MAX} bytes.");
        return Err(StsError::Refused(StsCode::PackedPolicyTooLarge, message));
    }
    let malformed = |message: String| StsError::Refused(StsCode::MalformedPolicyDocument, message);
    let policy = cairn_policy::check_unique_names(text.as_bytes())
        .and_then(|()| serde_json::from_str(text.trim_start_matches('\u{feff}')));
    let policy =
        policy.map_err(|error| malformed(format!("The policy is not valid JSON: {error}.")))?;
    let policy = minio::convert_all(&policy).map_err(malformed)?.to_string();
    let policy = normalise_policy(&policy);
    Policy::parse_new(&policy, Place::Identity)?;
    Ok(policy)
}

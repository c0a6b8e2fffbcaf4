//! Sessions of persons, whose policies come from a provider or the directory instead of a role.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::S3Error;
use prost::Message as _;

use super::Credentials;
use super::error::{StsCode, StsError};
use super::parameters::{SessionParameters, duration};
use super::roles::DURATION_DEFAULT;
use super::session::{SessionToken, Subject};
use crate::Identities;
use crate::caller::Identity;
use crate::iam::IamError;
use crate::person::Person;
use crate::users::{ROOT, User};

/// The longest duration in seconds. Clients of MinIO ask for up to a year, so a longer one is shortened.
pub const PERSON_DURATION_MAX: u64 = 12 * 3_600;
/// The maximum length of a person and the session policies together. A presigned URL contains the session token.
const CONTENT_LEN_MAX: usize = 4_608;

/// A session of a person.
#[derive(Clone, Debug)]
pub struct PersonSession {
    /// The credentials.
    pub credentials: Credentials,
    /// The ARN of the person.
    pub arn: String,
    /// The unique ID of the person.
    pub id: String,
    /// The share of the permitted length that the session policies need, in percent.
    pub packed: u64,
}

impl Identities {
    /// Issues credentials to a person that a provider or the directory has just confirmed. The personal keys get the policies
    /// of the person first, even if there are none.
    ///
    /// # Errors
    /// `AccessDenied` for a person without policies, `ValidationError`, `MalformedPolicyDocument`, `PackedPolicyTooLarge`,
    /// and `ServiceUnavailable`.
    #[boxed]
    pub async fn begin_person_session(
        &self,
        person: Person,
        seconds: Option<u64>,
        mut parameters: SessionParameters,
    ) -> Result<PersonSession, StsError> {
        self.update_personal_keys(&person)
            .await
            .map_err(|error| match error {
                IamError::Refused(_, why) => {
                    StsError::denied(format!("Your access keys cannot be updated: {why}"))
                }
                IamError::Other(error) => error.into(),
            })?;
        let all = self.root_directory().await?;
        if all.is_revoked(&person) {
            return Err(StsError::denied(
                "An administrator has revoked this sign-in. Sign in again in a minute.",
            ));
        }
        if self.policies_of_person(&all, &person).is_none() {
            return Err(StsError::denied(
                "Your identity was confirmed, but none of your groups has a policy in this store.",
            ));
        }
        let packed = parameters.check()?;
        self.check_policies(ROOT, &parameters).await?;
        if person.encoded_len() + parameters.encoded_len() > CONTENT_LEN_MAX {
            let message =
                "The claims, groups and session policies do not fit into a session token.";
            let code = StsCode::PackedPolicyTooLarge;
            return Err(StsError::Refused(code, message.to_owned()));
        }
        let seconds = seconds.map(|seconds| seconds.min(PERSON_DURATION_MAX));
        let seconds = duration(seconds, DURATION_DEFAULT, PERSON_DURATION_MAX)?;
        let (arn, id) = (person.arn(all.account), person.id());
        let token = SessionToken {
            parameters: Some(parameters),
            subject: Some(Subject::Person(person)),
            ..SessionToken::default()
        };
        Ok(PersonSession {
            credentials: self.issue(&self.issuing_key().await?, token, seconds)?,
            arn,
            id,
            packed,
        })
    }

    /// Returns the user that stands for a session of a person, or `None` if the person has lost its access.
    #[boxed]
    pub(super) async fn person_session(
        &self,
        person: &Person,
        parameters: &SessionParameters,
    ) -> Result<Option<User>, S3Error> {
        // A later check of the directory is no new sign-in, so the time in the token counts.
        let known = self.account(ROOT).await?;
        let known = known.filter(|known| !known.directory.is_revoked(person));
        let person = &self.latest_of_session(person);
        let limited = known.and_then(|known| self.identity_of_person(&known.directory, person));
        let owners = self.owners().await?;
        let owner = owners.values().find(|owner| owner.id == ROOT);
        let (Some(mut limited), Some(owner)) = (limited, owner) else {
            return Ok(None);
        };
        let policies = self.session_policies(ROOT, parameters).await?;
        if let Some(policies) = &policies {
            // Unlike the ARN of a role's session, that of a person names all its sessions. So a bucket policy that names it must
            // not lift the session policy.
            limited = limited.limited_to(policies.clone());
        }
        limited.session.get_or_insert_default().policies = policies;
        Ok(Some(User {
            limits: self.limits_of_role(ROOT, &limited.id).await?,
            identity: Identity::Limited(Arc::new(limited)),
            ..owner.clone()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::super::session::RoleSession;
    use super::*;

    /// The subjects of a token as release 0.2.0 reads them. It refuses a token that has none.
    #[derive(Clone, PartialEq, prost::Message)]
    struct OldToken {
        #[prost(bytes = "vec", optional, tag = "5")]
        same: Option<Vec<u8>>,
        #[prost(bytes = "vec", optional, tag = "6")]
        federated: Option<Vec<u8>>,
        #[prost(bytes = "vec", optional, tag = "7")]
        role: Option<Vec<u8>>,
    }

    #[test]
    fn an_older_release_finds_no_subject_where_it_would_ignore_claims() {
        for (subject, is_found) in [
            (Subject::Role(RoleSession::default()), true),
            (Subject::RoleWithClaims(RoleSession::default()), false),
            (Subject::Person(Person::default()), false),
        ] {
            let token = SessionToken {
                subject: Some(subject),
                ..SessionToken::default()
            };
            let old = OldToken::decode(token.encode_to_vec().as_slice()).unwrap();
            assert_eq!(old != OldToken::default(), is_found, "{token:?}");
        }
    }
}

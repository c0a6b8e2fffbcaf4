//! Sessions of roles: `AssumeRole`, and what a session of a role may do.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_policy::{Account, Caller, OperatorAction, Place, Policy};

use super::Credentials;
use super::conditions::CallConditions;
use super::error::{StsCode, StsError};
use super::owners::account_user;
use super::parameters::{SessionParameters, Tag, check_name, duration, is_same_key};
use super::session::{RoleSession, SessionToken, Subject};
use crate::Identities;
use crate::access::{TrustedRole, check_trust};
use crate::caller::{Identity, Limited, LimitedKind, Origin, Session};
use crate::iam::{DENY_ALL, Role};
use crate::person::Claim;
use crate::users::{ROOT, User};

/// The default duration of a session in seconds.
pub(super) const DURATION_DEFAULT: u64 = 3_600;
/// The longest duration of a session that begins with the credentials of another role.
const CHAINED_DURATION_MAX: u64 = 3_600;

/// A request for a session of a role.
#[derive(Clone, Debug)]
pub struct AssumeRole {
    /// The ARN of the role.
    pub role: String,
    /// The name of the session.
    pub session: String,
    /// The duration in seconds.
    pub seconds: Option<u64>,
    /// The external ID that the trust policy may require.
    pub external_id: Option<String>,
    /// The policies and tags of the session.
    pub parameters: SessionParameters,
}

/// A session of a role.
#[derive(Clone, Debug)]
pub struct AssumedRole {
    /// The credentials.
    pub credentials: Credentials,
    /// The ARN of the session.
    pub arn: String,
    /// The unique ID of the session.
    pub id: String,
    /// The source identity, or an empty text.
    pub source_identity: String,
    /// The share of the permitted length that policies and tags need, in percent.
    pub packed: u64,
}

/// A role that a request names, with its account.
pub(super) struct FoundRole {
    pub(super) role: Role,
    /// The account. It has neither an identity nor a secret key.
    pub(super) owner: User,
    /// Whether callers from other accounts need the permission of their own account.
    needs_consent: bool,
}

impl Identities {
    /// Issues credentials for a role, if its trust policy and the policies of the caller allow it.
    ///
    /// # Errors
    /// `AccessDenied`, also if there is no such role, `ValidationError`, `MalformedPolicyDocument`,
    /// `PackedPolicyTooLarge`.
    #[boxed]
    pub async fn assume_role(
        &self,
        origin: &Origin,
        mut input: AssumeRole,
    ) -> Result<AssumedRole, StsError> {
        check_name("RoleSessionName", &input.session, 64)?;
        check_external_id(input.external_id.as_deref())?;
        let own_tags = input.parameters.tags.clone();
        let own_identity = input.parameters.source_identity.clone();
        let is_chained = inherit(origin, &mut input.parameters)?;
        let packed = input.parameters.check()?;
        let found = self.find_role(&input.role).await?;
        let found = found.ok_or_else(|| {
            let caller = origin.user.caller();
            StsError::denied(format!(
                "User: {caller} is not authorized to perform: sts:AssumeRole on resource: {}",
                input.role
            ))
        })?;
        let longest = if is_chained {
            CHAINED_DURATION_MAX
        } else {
            found.role.document.max_session_secs.into()
        };
        let seconds = duration(input.seconds, DURATION_DEFAULT, longest)?;
        let mut actions = vec!["sts:AssumeRole"];
        actions.extend((!own_tags.is_empty()).then_some("sts:TagSession"));
        let source_identity = &input.parameters.source_identity;
        actions.extend((!source_identity.is_empty()).then_some("sts:SetSourceIdentity"));
        let conditions = CallConditions {
            request: Arc::clone(&origin.conditions),
            session: input.session.clone(),
            external_id: input.external_id,
            source_identity: own_identity,
            tags: own_tags,
            role_tags: found.tags(),
            claims: None,
        };
        let origin = Origin {
            user: Arc::clone(&origin.user),
            conditions: Arc::new(conditions),
        };
        self.check_role(&origin, origin.user.caller(), &actions, &found)?;
        // IAM administrators can act as any ordinary user that a trust policy names.
        if found.has_operator_actions() {
            self.check_operator(&origin, OperatorAction::AssumeRole)?;
        }
        let session = NewSession {
            name: input.session,
            provider: String::new(),
            started_by: origin.user.acts_for().unwrap_or_else(|| origin.user.arn()),
            claims: Vec::new(),
            seconds,
            key_expires: origin.user.expires,
            packed,
        };
        self.start(found, session, input.parameters).await
    }

    /// Returns how many seconds a session of a role can last at most. Returns `None` if there is no such role.
    ///
    /// # Errors
    /// `ValidationError` if this is not the ARN of a role, and `ServiceUnavailable`.
    #[boxed]
    pub async fn longest_role_session(&self, arn: &str) -> Result<Option<u64>, StsError> {
        let found = self.find_role(arn).await?;
        Ok(found.map(|found| found.role.document.max_session_secs.into()))
    }

    /// Finds the role with an ARN.
    #[boxed]
    pub(super) async fn find_role(&self, arn: &str) -> Result<Option<FoundRole>, StsError> {
        let invalid = || StsError::validation("RoleArn must be the ARN of a role.");
        let (account, name) = split_arn(arn).ok_or_else(invalid)?;
        let owners = self.owners().await?;
        let Some(owner) = owners.get(&account) else {
            return Ok(None);
        };
        let role = self.role(&owner.id, name).await?;
        // The path is part of the ARN.
        let role = role.filter(|role| role.arn == arn);
        let view = self.views.get().await.map_err(S3Error::from)?;
        Ok(role.map(|role| FoundRole {
            role,
            owner: owner.clone(),
            needs_consent: view.roles_need_consent,
        }))
    }

    /// Decides whether the caller may do something with a role.
    pub(super) fn check_role(
        &self,
        origin: &Origin,
        caller: Caller<'_>,
        actions: &[&str],
        found: &FoundRole,
    ) -> Result<(), S3Error> {
        let now = Timestamp::from_millis(self.clock.wall());
        let role = TrustedRole {
            arn: &found.role.arn,
            account: found.owner.account(),
            trust: &found.role.trust,
            needs_consent: found.needs_consent,
        };
        let mut actions = actions.iter();
        actions.try_for_each(|action| check_trust(origin, caller, action, role, now))
    }

    /// Starts a session of a role.
    #[boxed]
    pub(super) async fn start(
        &self,
        found: FoundRole,
        session: NewSession,
        parameters: SessionParameters,
    ) -> Result<AssumedRole, StsError> {
        let FoundRole { role, owner, .. } = found;
        self.check_policies(&owner.id, &parameters).await?;
        let source_identity = parameters.source_identity.clone();
        let described = RoleSession {
            account: owner.id.clone(),
            display_name: owner.display_name.clone(),
            domain: owner.domain.0,
            number: owner.number,
            role: role.document.name.clone(),
            id: role.document.id.clone(),
            session: session.name,
            provider: session.provider,
            started_by: session.started_by,
            claims: session.claims,
        };
        let (arn, id) = (described.arn(owner.account()), described.unique_id());
        let subject = if described.claims.is_empty() {
            Subject::Role(described)
        } else {
            Subject::RoleWithClaims(described)
        };
        let token = SessionToken {
            parameters: Some(parameters),
            subject: Some(subject),
            key_expires_ms: session.key_expires.map(Timestamp::millis),
            ..SessionToken::default()
        };
        Ok(AssumedRole {
            credentials: self.issue(&self.issuing_key().await?, token, session.seconds)?,
            arn,
            id,
            source_identity,
            packed: session.packed,
        })
    }

    /// Returns the user that stands for a session of a role, or `None` if the role no longer exists.
    pub(super) async fn role_session(
        &self,
        session: &RoleSession,
        parameters: &SessionParameters,
    ) -> Result<Option<User>, S3Error> {
        let role = self.role(&session.account, &session.role).await?;
        // The role may have been deleted and created again.
        let Some(role) = role.filter(|role| role.document.id == session.id) else {
            return Ok(None);
        };
        let (account, name) = (session.account.clone(), session.display_name.clone());
        let owner = account_user(account, name, session.domain, session.number);
        let mut tags: Vec<(String, String)> = Tag::pairs(&parameters.tags);
        // Session tags replace the tags of the role.
        for tag in &role.document.tags {
            if !tags
                .iter()
                .any(|(key, _)| key.eq_ignore_ascii_case(&tag.key))
            {
                tags.push((tag.key.clone(), tag.value.clone()));
            }
        }
        let some = |text: &String| (!text.is_empty()).then(|| text.clone());
        let transitive = parameters.tags.iter().filter(|tag| tag.is_transitive);
        let has_claims = session.provider.is_empty() || !session.claims.is_empty();
        let limited = Limited {
            arn: session.arn(owner.account()),
            kind: LimitedKind::RoleSession {
                role: role.arn,
                claims: has_claims.then(|| session.claims.clone()),
            },
            id: session.unique_id(),
            name: None,
            tags,
            policies: role.policies,
            session: Some(Session {
                policies: self.session_policies(&session.account, parameters).await?,
                transitive_tags: transitive
                    .map(|tag| (tag.key.clone(), tag.value.clone()))
                    .collect(),
                source_identity: some(&parameters.source_identity),
                provider: some(&session.provider),
                started_by: some(&session.started_by),
            }),
            ..Limited::default()
        };
        let limits = self.limits_of_role(&session.account, &session.id).await?;
        Ok(Some(User {
            identity: Identity::Limited(Arc::new(limited)),
            limits,
            ..owner
        }))
    }

    /// Checks that the managed policies of a session exist.
    pub(super) async fn check_policies(
        &self,
        account: &str,
        parameters: &SessionParameters,
    ) -> Result<(), StsError> {
        let documents = self.managed_documents(account, parameters).await?;
        let mut both = parameters.policy_arns.iter().zip(documents);
        match both.find(|(_, document)| document.is_none()) {
            Some((arn, _)) => Err(StsError::validation(format!(
                "The policy {arn} does not exist."
            ))),
            None => Ok(()),
        }
    }

    /// Returns the policies that limit a session, or `None` if it has none.
    pub(super) async fn session_policies(
        &self,
        account: &str,
        parameters: &SessionParameters,
    ) -> Result<Option<Vec<Arc<Policy>>>, S3Error> {
        if parameters.policy.is_empty() && parameters.policy_arns.is_empty() {
            return Ok(None);
        }
        let parse = |text: &str, place| {
            Policy::parse(text, place).map(Arc::new).map_err(|fault| {
                tracing::error!(%fault, "the policy of a session cannot be read");
                S3Error::new(Code::InternalError)
            })
        };
        let mut policies = Vec::new();
        if !parameters.policy.is_empty() {
            policies.push(parse(&parameters.policy, Place::Session)?);
        }
        for document in self.managed_documents(account, parameters).await? {
            // A managed policy that was deleted may have denied what the others allow.
            let document = document.as_deref().unwrap_or(DENY_ALL);
            policies.push(parse(document, Place::Identity)?);
        }
        Ok(Some(policies))
    }

    /// Returns the documents of the managed policies of a session. `None` stands for a missing one.
    async fn managed_documents(
        &self,
        account: &str,
        parameters: &SessionParameters,
    ) -> Result<Vec<Option<String>>, S3Error> {
        if parameters.policy_arns.is_empty() {
            return Ok(Vec::new());
        }
        let known = self.account(account).await?;
        let document = |arn: &String| {
            let managed = known.as_ref()?.directory.managed(arn).ok()?;
            Some(managed.document().to_owned())
        };
        Ok(parameters.policy_arns.iter().map(document).collect())
    }
}

/// What a new session of a role has besides its parameters.
pub(super) struct NewSession {
    /// The name.
    pub(super) name: String,
    /// The ARN of the identity provider, or an empty text.
    pub(super) provider: String,
    /// The ARN of the caller, or an empty text if a token was exchanged.
    pub(super) started_by: String,
    /// The claims that the session keeps from the token of the provider.
    pub(super) claims: Vec<Claim>,
    /// The duration.
    pub(super) seconds: u64,
    /// When the access key of the caller expires.
    pub(super) key_expires: Option<Timestamp>,
    /// The share of the permitted length that the parameters need, in percent.
    pub(super) packed: u64,
}

impl FoundRole {
    fn has_operator_actions(&self) -> bool {
        let mut policies = self.role.policies.iter();
        self.owner.id == ROOT && policies.any(|policy| policy.first_operator_action().is_some())
    }

    pub(super) fn tags(&self) -> Vec<(String, String)> {
        let tags = self.role.document.tags.iter();
        tags.map(|tag| (tag.key.clone(), tag.value.clone()))
            .collect()
    }
}

/// Adds what the session of the caller passes on. Returns whether the caller is a session of a role or a person.
fn inherit(origin: &Origin, parameters: &mut SessionParameters) -> Result<bool, StsError> {
    let limited = match &origin.user.identity {
        Identity::Limited(limited) => limited,
        Identity::Root | Identity::Anonymous => {
            return Err(StsError::denied(
                "Roles may not be assumed by root accounts.",
            ));
        }
    };
    if matches!(limited.kind, LimitedKind::FederatedUser { .. }) {
        let message = "Roles may not be assumed with the credentials of GetFederationToken.";
        return Err(StsError::denied(message));
    }
    let Some(session) = &limited.session else {
        return Ok(false);
    };
    for (key, value) in &session.transitive_tags {
        let mut own = parameters.tags.iter();
        if own.any(|tag| is_same_key(&tag.key, key)) {
            let message = "One of the specified transitive tag keys can't be set because it conflicts with a \
                           transitive tag key from the calling session.";
            let code = StsCode::InvalidParameterValue;
            return Err(StsError::Refused(code, message.to_owned()));
        }
        parameters.tags.push(Tag {
            key: key.clone(),
            value: value.clone(),
            is_transitive: true,
        });
    }
    if let Some(known) = &session.source_identity {
        if ![known.as_str(), ""].contains(&parameters.source_identity.as_str()) {
            let message = "The source identity of the calling session cannot be replaced.";
            return Err(StsError::denied(message));
        }
        parameters.source_identity.clone_from(known);
    }
    Ok(matches!(
        limited.kind,
        LimitedKind::RoleSession { .. } | LimitedKind::Person(_)
    ))
}

fn check_external_id(id: Option<&str>) -> Result<(), StsError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_+=,.@:/-".contains(c);
    match id {
        Some(id) if !(2..=1_224).contains(&id.len()) || !id.chars().all(is_allowed) => {
            let message =
                "ExternalId must have 2 to 1224 characters: letters, digits and _+=,.@:/-";
            Err(StsError::validation(message))
        }
        _ => Ok(()),
    }
}

/// Splits the ARN of a role into the account and the name of the role.
fn split_arn(arn: &str) -> Option<(Account, &str)> {
    let rest = arn.strip_prefix("arn:aws:iam::")?;
    let (account, resource) = rest.split_once(':')?;
    let path = resource.strip_prefix("role/")?;
    let name = path.rsplit('/').next().filter(|name| !name.is_empty())?;
    Some((Account::parse(account)?, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arn_of_a_role_names_account_and_role() {
        let account = Account::parse("000000000042").unwrap();
        for arn in [
            "arn:aws:iam::000000000042:role/backup",
            "arn:aws:iam::000000000042:role/a/b/backup",
        ] {
            assert_eq!(split_arn(arn), Some((account, "backup")));
        }
        for other in [
            "",
            "backup",
            "arn:aws:iam::42:role/backup",
            "arn:aws:iam::000000000042:role/",
            "arn:aws:iam::000000000042:user/backup",
            "arn:aws:sts::000000000042:assumed-role/backup/x",
        ] {
            assert_eq!(split_arn(other), None, "{other}");
        }
    }
}

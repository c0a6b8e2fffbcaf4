//! The STS API: temporary credentials.
//!
//! ```text
//!   parameters ── one function per operation ── cairn_identity::sts ── Value
//!                                                     └── issuers ── fetch: the keys of identity providers
//! ```

use cairn_iam::{Parameters, QueryError};
use cairn_identity::Identity;
use cairn_identity::ldap::LdapSignIn;
use cairn_identity::sts::{
    AssumeRole, AssumeRoleWithWebIdentity, AssumedRole, Credentials, PersonSession, RequestedRole,
    SessionParameters, StsCode, StsError, Tag, is_same_key,
};
use cairn_requests::trail;
use cairn_s3::Timestamp;
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use crate::query_call::{Call, Output};

/// The operations.
const OPERATIONS: [&str; 6] = [
    "AssumeRole",
    "AssumeRoleWithLDAPIdentity",
    "AssumeRoleWithWebIdentity",
    "GetCallerIdentity",
    "GetFederationToken",
    "GetSessionToken",
];

/// Parameters of AWS that have no meaning here. They are refused, because a caller relies on them.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("SerialNumber", "Multi-factor authentication"),
    ("TokenCode", "Multi-factor authentication"),
    ("ProviderId", "Exchanging OAuth 2.0 access tokens"),
    ("ProvidedContexts.member.1.ProviderArn", "ProvidedContexts"),
];

/// Returns the name of an operation, or `None` if there is no such operation.
pub(crate) fn known(name: &str) -> Option<&'static str> {
    OPERATIONS.into_iter().find(|known| *known == name)
}

/// Answers a request. Also returns the name of the operation.
pub(crate) async fn answer(call: &Call) -> (&'static str, Result<Output, QueryError>) {
    let parameters = &call.parameters;
    let mut unsupported = UNSUPPORTED.iter();
    if let Some((_, what)) = unsupported.find(|(name, _)| parameters.get(name).is_some()) {
        return ("refused", Err(QueryError::not_implemented(what)));
    }
    if let Err(refused) = check_restrictions(parameters) {
        return ("refused", Err(refused));
    }
    let is_anonymous = matches!(call.origin.user.identity, Identity::Anonymous);
    match parameters.get("Action").unwrap_or_default() {
        "AssumeRoleWithWebIdentity" => (
            "AssumeRoleWithWebIdentity",
            Box::pin(assume_role_with_web_identity(call)).await,
        ),
        "AssumeRoleWithLDAPIdentity" => (
            "AssumeRoleWithLDAPIdentity",
            Box::pin(assume_role_with_ldap_identity(call)).await,
        ),
        _ if is_anonymous => {
            let message = "Request is missing Authentication Token";
            let code = "MissingAuthenticationToken";
            let refused = QueryError::new(403, code, message);
            ("refused", Err(refused))
        }
        "AssumeRole" => ("AssumeRole", Box::pin(assume_role(call)).await),
        "GetCallerIdentity" => ("GetCallerIdentity", Ok(caller_identity(call))),
        "GetFederationToken" => {
            let issued = Box::pin(get_federation_token(call)).await;
            ("GetFederationToken", issued)
        }
        "GetSessionToken" => ("GetSessionToken", Box::pin(get_session_token(call)).await),
        "" => {
            let refused = QueryError::validation("The parameter Action is required.");
            ("refused", Err(refused))
        }
        other => ("refused", Err(QueryError::not_implemented(other))),
    }
}

/// Refuses a session policy or a role that the operation would not read, for example because of its spelling.
fn check_restrictions(parameters: &Parameters) -> Result<(), QueryError> {
    let (takes_policies, takes_role) = match parameters.get("Action").unwrap_or_default() {
        "AssumeRole" | "AssumeRoleWithWebIdentity" => (true, true),
        "AssumeRoleWithLDAPIdentity" | "GetFederationToken" => (true, false),
        "GetSessionToken" => (false, false),
        _ => return Ok(()),
    };
    let policy_names: Vec<String> = (1..=policy_arns(parameters).len())
        .map(|number| format!("PolicyArns.member.{number}.arn"))
        .chain(["Policy".to_owned()])
        .collect();
    for name in parameters.names() {
        let lower = name.to_ascii_lowercase();
        let restricts = lower.starts_with("policy") || lower == "rolearn";
        let is_read =
            takes_policies && policy_names.contains(name) || takes_role && name == "RoleArn";
        if restricts && !is_read && parameters.get(name).is_some() {
            return Err(QueryError::validation(format!(
                "This operation has no parameter {name:.80}."
            )));
        }
    }
    Ok(())
}

/// Needs no permission, because a denied request shows the same.
fn caller_identity(call: &Call) -> Output {
    let user = &call.origin.user;
    json!({
        "Arn": user.arn(),
        "UserId": user.unique_id(),
        "Account": user.account().to_string(),
    })
}

async fn get_session_token(call: &Call) -> Result<Output, QueryError> {
    let service = &call.gateway.service;
    let seconds = call.parameters.parsed("DurationSeconds")?;
    let issued = service
        .identities
        .get_session_token(&call.origin, seconds)
        .await?;
    Ok(json!({ "Credentials": credentials(&issued) }))
}

async fn get_federation_token(call: &Call) -> Result<Output, QueryError> {
    let parameters = &call.parameters;
    let session = call.gateway.service.identities.get_federation_token(
        &call.origin,
        parameters.need("Name")?,
        parameters.parsed("DurationSeconds")?,
        session_parameters(parameters)?,
    );
    let session = session.await?;
    Ok(json!({
        "Credentials": credentials(&session.credentials),
        "FederatedUser": { "Arn": session.arn, "FederatedUserId": session.id },
        "PackedPolicySize": session.packed,
    }))
}

async fn assume_role(call: &Call) -> Result<Output, QueryError> {
    let parameters = &call.parameters;
    let role = match RequestedRole::parse(parameters.get("RoleArn")) {
        RequestedRole::Role(role) => role,
        RequestedRole::Placeholder(text) => {
            let identities = &call.gateway.service.identities;
            identities
                .check_placeholder(&call.origin.user.id, text)
                .await?;
            let assumed = identities.assume_own_identity(
                &call.origin,
                parameters.parsed("DurationSeconds")?,
                session_parameters(parameters)?,
            );
            return Ok(assumed_role(&assumed.await?).into());
        }
    };
    let input = AssumeRole {
        role: role.to_owned(),
        session: parameters.need("RoleSessionName")?.to_owned(),
        seconds: parameters.parsed("DurationSeconds")?,
        external_id: parameters.get("ExternalId").map(str::to_owned),
        parameters: session_parameters(parameters)?,
    };
    let assumed = call
        .gateway
        .service
        .identities
        .assume_role(&call.origin, input);
    Ok(assumed_role(&assumed.await?).into())
}

async fn assume_role_with_web_identity(call: &Call) -> Result<Output, QueryError> {
    let parameters = &call.parameters;
    let token = parameters.need("WebIdentityToken")?.to_owned();
    let requested = RequestedRole::parse(parameters.get("RoleArn"));
    let (role, session) = match requested {
        RequestedRole::Role(role) => (role, parameters.need("RoleSessionName")?),
        RequestedRole::Placeholder(text) => (text, ""),
    };
    let input = AssumeRoleWithWebIdentity {
        role: role.to_owned(),
        session: session.to_owned(),
        seconds: parameters.parsed("DurationSeconds")?,
        token: Zeroizing::new(token),
        confirmed: call.confirmed,
        // The token contains tags and source identity.
        parameters: SessionParameters {
            policy: parameters.get("Policy").unwrap_or_default().to_owned(),
            policy_arns: policy_arns(parameters),
            ..SessionParameters::default()
        },
    };
    if let RequestedRole::Placeholder(_) = requested {
        return Box::pin(sign_in_with_web_identity(call, input)).await;
    }
    let gateway = &call.gateway;
    let service = &gateway.service;
    let session = service.identities.assume_role_with_web_identity(
        &call.origin,
        gateway.admin.issuers.as_ref(),
        input,
    );
    let session = session.await?;
    note_session(call, &session.assumed.credentials).await;
    let mut output = assumed_role(&session.assumed);
    output.extend([
        ("Provider".to_owned(), session.provider.into()),
        ("Audience".to_owned(), session.audience.into()),
        (
            "SubjectFromWebIdentityToken".to_owned(),
            session.subject.into(),
        ),
    ]);
    Ok(output.into())
}

/// `AssumeRoleWithWebIdentity` without a role.
async fn sign_in_with_web_identity(
    call: &Call,
    input: AssumeRoleWithWebIdentity,
) -> Result<Output, QueryError> {
    let (identities, issuers) = (
        &call.gateway.service.identities,
        &call.gateway.admin.issuers,
    );
    let signed_in = identities.sign_in_with_web_identity(issuers.as_ref(), input);
    let (person, session) = signed_in.await?;
    let audience = person.claims.iter().find(|claim| claim.name == "aud");
    let audience = audience.map_or("", |claim| claim.value.as_str());
    let mut output = person_session(call, &session).await;
    output.extend([
        ("Provider".to_owned(), person.source.as_str().into()),
        ("Audience".to_owned(), audience.into()),
        (
            "SubjectFromWebIdentityToken".to_owned(),
            person.subject.as_str().into(),
        ),
    ]);
    Ok(output.into())
}

async fn assume_role_with_ldap_identity(call: &Call) -> Result<Output, QueryError> {
    let parameters = &call.parameters;
    let asked = LdapSignIn {
        name: parameters.get("LDAPUsername").unwrap_or_default(),
        password: parameters.get("LDAPPassword").unwrap_or_default(),
        address: call.client.address,
        is_secure: call.client.is_secure,
        seconds: parameters.parsed("DurationSeconds")?,
        parameters: SessionParameters {
            policy: parameters.get("Policy").unwrap_or_default().to_owned(),
            policy_arns: policy_arns(parameters),
            ..SessionParameters::default()
        },
    };
    let identities = &call.gateway.service.identities;
    let session = identities.sign_in_with_ldap(asked).await?;
    Ok(person_session(call, &session).await.into())
}

/// Describes the session of a person to the client, and names it in the audit log.
async fn person_session(call: &Call, session: &PersonSession) -> Map<String, Value> {
    note_session(call, &session.credentials).await;
    assumed_role(&AssumedRole {
        credentials: session.credentials.clone(),
        arn: session.arn.clone(),
        id: session.id.clone(),
        source_identity: String::new(),
        packed: session.packed,
    })
}

/// Names a new session in the audit log, because the request for it is not signed.
async fn note_session(call: &Call, issued: &Credentials) {
    let identities = &call.gateway.service.identities;
    let user = identities.session_user(&issued.access_key, &issued.session_token);
    if let Ok(user) = user.await {
        trail::user(&user);
    }
}

fn policy_arns(parameters: &Parameters) -> Vec<String> {
    let arns = parameters.structures("PolicyArns", ["arn"]);
    arns.into_iter().map(|[arn]| arn).collect()
}

fn session_parameters(parameters: &Parameters) -> Result<SessionParameters, QueryError> {
    let transitive = parameters.list("TransitiveTagKeys");
    let tags = parameters.structures("Tags", ["Key", "Value"]);
    let tags: Vec<Tag> = tags
        .into_iter()
        .map(|[key, value]| Tag {
            is_transitive: transitive.iter().any(|name| is_same_key(name, &key)),
            key,
            value,
        })
        .collect();
    let is_known = |key: &String| tags.iter().any(|tag| is_same_key(&tag.key, key));
    if !transitive.iter().all(is_known) {
        let code = StsCode::InvalidParameterValue;
        let message = "The specified transitive tag key must be included in the requested tags.";
        return Err(StsError::Refused(code, message.to_owned()).into());
    }
    Ok(SessionParameters {
        policy: parameters.get("Policy").unwrap_or_default().to_owned(),
        policy_arns: policy_arns(parameters),
        tags,
        source_identity: parameters
            .get("SourceIdentity")
            .unwrap_or_default()
            .to_owned(),
    })
}

/// Describes issued credentials to the client, and notes their access key for the audit log.
fn credentials(issued: &Credentials) -> Value {
    trail::issued(&issued.access_key);
    json!({
        "AccessKeyId": issued.access_key,
        "SecretAccessKey": issued.secret_key.as_str(),
        "SessionToken": issued.session_token,
        "Expiration": Timestamp::to_iso8601(issued.end),
    })
}

fn assumed_role(assumed: &AssumedRole) -> Map<String, Value> {
    let user = json!({ "Arn": assumed.arn, "AssumedRoleId": assumed.id });
    let mut output = Map::from_iter([
        ("Credentials".to_owned(), credentials(&assumed.credentials)),
        ("AssumedRoleUser".to_owned(), user),
    ]);
    // A session without policies and tags needs no space for them, and AWS leaves out the element.
    if assumed.packed > 0 {
        output.insert("PackedPolicySize".to_owned(), assumed.packed.into());
    }
    if !assumed.source_identity.is_empty() {
        let identity = assumed.source_identity.as_str().into();
        output.insert("SourceIdentity".to_owned(), identity);
    }
    output
}

#[cfg(test)]
mod tests;

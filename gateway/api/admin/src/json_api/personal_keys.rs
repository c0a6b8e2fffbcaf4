//! `/v1/personal-keys`: persons manage their own access keys, and administrators list and revoke them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::providers::{
    CreatedPersonalKey, DeletedPersonalKey, NewPersonalKey, PersonalKey, PersonalKeys, Revocation,
    Revoked,
};
use cairn_api::states::PersonalKeyState;
use cairn_iam::{QueryError, check_session};
use cairn_identity::iam::{self, KeysOf, PERSONAL_KEY_DAYS_MAX};
use cairn_identity::ldap::Dn;
use cairn_requests::{json, trail};
use cairn_s3::{Query, Timestamp};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::caller::describe_person;
use super::{DOCUMENT_LEN_MAX, admit_caller, admit_if, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, create, remove, revoke))]
pub(super) struct Description;

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

/// Describes a key. `policies` has the names of the policies of its person, unless the person has no access.
fn render(key: iam::PersonalKey, policies: Option<Vec<String>>, now_ms: u64) -> PersonalKey {
    let status = match policies {
        _ if key.end_ms <= now_ms => PersonalKeyState::Expired,
        _ if key.is_inactive => PersonalKeyState::Inactive,
        None => PersonalKeyState::Suspended,
        Some(_) => PersonalKeyState::Active,
    };
    PersonalKey {
        access_key: key.access_key,
        name: key.name,
        description: key.description,
        person: describe_person(&key.person),
        policies: policies.unwrap_or_default(),
        has_own_policy: key.policy.is_some(),
        status,
        created: time(key.created_ms),
        expires: time(key.end_ms),
    }
}

/// Lists personal access keys
///
/// A person gets its own keys. The keys of everybody need `iam:GetAccountAuthorizationDetails` or the operator action.
#[utoipa::path(
    get, path = "/v1/personal-keys", operation_id = "personalKeys", tag = "accounts",
    params(("all" = Option<bool>, Query, description = "Whether a person asks for the keys of everybody.")),
    responses((status = 200, body = PersonalKeys))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = Query::try_from(request.uri().query());
    let (_, origin) = admit_if(check_session, &gateway, request, DOCUMENT_LEN_MAX).await?;
    let whose = match query?.get("all") {
        None | Some("false") => KeysOf::Caller,
        Some("true") => KeysOf::Everybody,
        Some(_) => return Err(ApiError::invalid("all is true or false")),
    };
    let identities = &gateway.service.identities;
    let listed = identities.list_personal_keys(&origin, whose).await;
    let (all, keys) = listed.map_err(QueryError::from)?;
    let now_ms = gateway.clock.wall();
    let keys = keys.into_iter().map(|key| {
        let policies = identities.policies_of_person(&all, &key.person);
        let names = policies.map(|all| all.into_iter().map(|(name, _)| name).collect());
        render(key, names, now_ms)
    });
    let keys = keys.collect();
    reply(StatusCode::OK, &PersonalKeys { keys })
}

/// Creates a personal access key
///
/// Needs the session of a person without a session policy, and no Deny of `iam:CreateAccessKey`.
#[utoipa::path(
    post, path = "/v1/personal-keys", operation_id = "createPersonalKey", tag = "accounts",
    request_body(content = NewPersonalKey, example = json!({"name": "laptop", "days": 30})),
    responses((status = 200, body = CreatedPersonalKey))
)]
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_if(check_session, &gateway, request, DOCUMENT_LEN_MAX).await?;
    let person = origin.user.person().ok_or_else(|| {
        let message = "only a person who has signed in without a role can create a personal key";
        ApiError::new(StatusCode::FORBIDDEN, "AccessDenied", message)
    })?;
    let asked: NewPersonalKey =
        json::read_strictly(&document, "a personal key").map_err(ApiError::invalid)?;
    let days = asked.days.unwrap_or(PERSONAL_KEY_DAYS_MAX);
    if !(1..=PERSONAL_KEY_DAYS_MAX).contains(&days) {
        let message = format!("a personal key lasts for 1 to {PERSONAL_KEY_DAYS_MAX} days");
        return Err(ApiError::invalid(message));
    }
    let now = Timestamp::from_millis(gateway.clock.wall()).whole_second();
    let new = iam::NewPersonalKey {
        name: asked.name,
        description: asked.description,
        policy: asked.policy.map(|policy| policy.to_string()),
        end_ms: (days < PERSONAL_KEY_DAYS_MAX).then(|| now.millis() + days * 86_400_000),
        chosen: None,
    };
    let identities = &gateway.service.identities;
    let created = identities.create_personal_key(&origin, person, &new).await;
    let created = created.map_err(QueryError::from)?;
    trail::issued(&created.access_key);
    let key = CreatedPersonalKey {
        secret_key: created.secret_key.as_str().to_owned(),
        access_key: created.access_key,
        expires: time(created.end_ms),
    };
    reply(StatusCode::OK, &key)
}

/// Deletes a personal access key
///
/// The owner of the key needs no permission, and others need `iam:DeleteAccessKey`.
#[utoipa::path(
    delete, path = "/v1/personal-keys/{access_key}", operation_id = "deletePersonalKey", tag = "accounts",
    params(("access_key" = String, Path, example = "AKIAEXAMPLE")),
    responses((status = 200, body = DeletedPersonalKey))
)]
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit_if(check_session, &gateway, request, DOCUMENT_LEN_MAX).await?;
    let identities = &gateway.service.identities;
    let deleted = identities.delete_personal_key(&origin, &access_key).await;
    deleted.map_err(QueryError::from)?;
    reply(StatusCode::OK, &DeletedPersonalKey { access_key })
}

/// Ends the sessions of a person, and suspends the person's access keys
///
/// A sign-in works again after a minute.
#[utoipa::path(
    post, path = "/v1/revocations", operation_id = "revokePerson", tag = "accounts",
    request_body(content = Revocation, example = json!({"subject": "5f0c9e2a-41d7"})),
    responses((status = 200, body = Revoked))
)]
pub(crate) async fn revoke(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let Revocation { subject } =
        json::read(&document, "a revocation").map_err(ApiError::invalid)?;
    let identities = &gateway.service.identities;
    let revoked = identities.revoke_subject(&origin, &subject);
    revoked.await.map_err(QueryError::from)?;
    // The user filter can accept further names, such as an email address, which sessions do not keep. A directory that is
    // offline must not fail the revocation.
    let mut ldap_user = None;
    if let Some(ldap) = identities.ldap()
        && Dn::parse(&subject).is_none()
        && let Ok(Some(member)) = ldap.find_member(&subject).await
    {
        let revoked = identities.revoke_subject(&origin, member.user.dn.as_str());
        revoked.await.map_err(QueryError::from)?;
        ldap_user = Some(member.user.dn.as_str().to_owned());
    }
    reply(StatusCode::OK, &Revoked { subject, ldap_user })
}

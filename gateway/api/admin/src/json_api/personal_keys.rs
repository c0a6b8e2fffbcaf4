//! `/v1/personal-keys`: persons manage their own access keys, and administrators list and revoke them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_iam::{QueryError, check_session};
use cairn_identity::iam::{KeysOf, NewPersonalKey, PERSONAL_KEY_DAYS_MAX, PersonalKey};
use cairn_identity::person::Person;
use cairn_requests::{json, trail};
use cairn_s3::{Query, Timestamp};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{DOCUMENT_LEN_MAX, admit_caller, admit_if};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that creates a key.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct NewKey {
    name: String,
    description: String,
    policy: Option<Value>,
    days: Option<u64>,
}

/// The document that revokes a person.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Revocation {
    subject: String,
}

/// Describes a person.
pub(super) fn render_person(person: &Person) -> Value {
    json!({ "source": person.source, "subject": person.subject, "name": person.name })
}

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

/// Describes a key. `policies` has the names of the policies of its person, unless the person has no access.
fn render(key: &PersonalKey, policies: Option<&[&str]>, now_ms: u64) -> Value {
    let status = match policies {
        _ if key.end_ms <= now_ms => "expired",
        _ if key.is_inactive => "inactive",
        None => "suspended",
        Some(_) => "active",
    };
    json!({
        "access_key": key.access_key,
        "name": key.name,
        "description": key.description,
        "person": render_person(&key.person),
        "policies": policies.unwrap_or_default(),
        "has_own_policy": key.policy.is_some(),
        "status": status,
        "created": time(key.created_ms),
        "expires": time(key.end_ms),
    })
}

/// `GET /v1/personal-keys?all=true`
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
    let keys = keys.iter().map(|key| {
        let policies = identities.policies_of_person(&all, &key.person);
        let names = policies.iter().flatten().map(|(name, _)| name.as_str());
        let names: Vec<&str> = names.collect();
        render(key, policies.is_some().then_some(names.as_slice()), now_ms)
    });
    let keys: Vec<Value> = keys.collect();
    Ok(json::answer(StatusCode::OK, &json!({ "keys": keys })))
}

/// `POST /v1/personal-keys`
pub(crate) async fn create(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_if(check_session, &gateway, request, DOCUMENT_LEN_MAX).await?;
    let person = origin.user.person().ok_or_else(|| {
        let message = "only a person who has signed in without a role can create a personal key";
        ApiError::new(StatusCode::FORBIDDEN, "AccessDenied", message)
    })?;
    let asked: NewKey = json::read(&document, "a personal key").map_err(ApiError::invalid)?;
    let days = asked.days.unwrap_or(PERSONAL_KEY_DAYS_MAX);
    if !(1..=PERSONAL_KEY_DAYS_MAX).contains(&days) {
        let message = format!("a personal key lasts for 1 to {PERSONAL_KEY_DAYS_MAX} days");
        return Err(ApiError::invalid(message));
    }
    let now = Timestamp::from_millis(gateway.clock.wall()).whole_second();
    let new = NewPersonalKey {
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
    let key = json!({
        "access_key": created.access_key,
        "secret_key": created.secret_key.as_str(),
        "expires": time(created.end_ms),
    });
    Ok(json::answer(StatusCode::OK, &key))
}

/// `DELETE /v1/personal-keys/{access_key}`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(access_key): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit_if(check_session, &gateway, request, DOCUMENT_LEN_MAX).await?;
    let identities = &gateway.service.identities;
    let deleted = identities.delete_personal_key(&origin, &access_key).await;
    deleted.map_err(QueryError::from)?;
    Ok(json::answer(
        StatusCode::OK,
        &json!({ "access_key": access_key }),
    ))
}

/// `POST /v1/revocations`
pub(crate) async fn revoke(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit_caller(&gateway, request).await?;
    let Revocation { subject } =
        json::read(&document, "a revocation").map_err(ApiError::invalid)?;
    let revoked = gateway.service.identities.revoke_subject(&origin, &subject);
    revoked.await.map_err(QueryError::from)?;
    Ok(json::answer(StatusCode::OK, &json!({ "subject": subject })))
}

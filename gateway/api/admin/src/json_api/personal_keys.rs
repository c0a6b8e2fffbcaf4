//! `/v1/personal-keys`: persons manage their own access keys, and administrators list and revoke them.

use cairn_api::providers::{
    CreatedPersonalKey, DeletedPersonalKey, PersonalKey, PersonalKeys, Revocation, Revoked,
};
use cairn_api::routes;
use cairn_api::states::PersonalKeyState;
use cairn_iam::QueryError;
use cairn_identity::iam::{self, KeysOf, PERSONAL_KEY_DAYS_MAX};
use cairn_identity::ldap::Dn;
use cairn_requests::trail;
use cairn_s3::Timestamp;
use http::StatusCode;

use super::call::Call;
use super::caller::describe_person;
use crate::api_error::{ApiError, ApiResult};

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

pub(super) async fn list(call: Call<routes::PersonalKeys>) -> ApiResult<PersonalKeys> {
    let whose = match call.query().get("all") {
        None | Some("false") => KeysOf::Caller,
        Some("true") => KeysOf::Everybody,
        Some(_) => return Err(ApiError::invalid("all is true or false")),
    };
    let identities = &call.service.identities;
    let listed = identities.list_personal_keys(&call.origin, whose).await;
    let (all, keys) = listed.map_err(QueryError::from)?;
    let now_ms = call.clock.wall();
    let keys = keys.into_iter().map(|key| {
        let policies = identities.policies_of_person(&all, &key.person);
        let names = policies.map(|all| all.into_iter().map(|(name, _)| name).collect());
        render(key, names, now_ms)
    });
    let keys = keys.collect();
    Ok(PersonalKeys { keys })
}

pub(super) async fn create(call: Call<routes::CreatePersonalKey>) -> ApiResult<CreatedPersonalKey> {
    let person = call.origin.user.person().ok_or_else(|| {
        let message = "only a person who has signed in without a role can create a personal key";
        ApiError::new(StatusCode::FORBIDDEN, "AccessDenied", message)
    })?;
    let asked = call.strict_document("a personal key")?;
    let days = asked.days.unwrap_or(PERSONAL_KEY_DAYS_MAX);
    if !(1..=PERSONAL_KEY_DAYS_MAX).contains(&days) {
        let message = format!("a personal key lasts for 1 to {PERSONAL_KEY_DAYS_MAX} days");
        return Err(ApiError::invalid(message));
    }
    let now = Timestamp::from_millis(call.clock.wall()).whole_second();
    let new = iam::NewPersonalKey {
        name: asked.name,
        description: asked.description,
        policy: asked.policy.map(|policy| policy.to_string()),
        end_ms: (days < PERSONAL_KEY_DAYS_MAX).then(|| now.millis() + days * 86_400_000),
        chosen: None,
    };
    let identities = &call.service.identities;
    let created = identities
        .create_personal_key(&call.origin, person, &new)
        .await;
    let created = created.map_err(QueryError::from)?;
    trail::issued(&created.access_key);
    Ok(CreatedPersonalKey {
        secret_key: created.secret_key.as_str().to_owned(),
        access_key: created.access_key,
        expires: time(created.end_ms),
    })
}

pub(super) async fn remove(call: Call<routes::DeletePersonalKey>) -> ApiResult<DeletedPersonalKey> {
    let identities = &call.service.identities;
    let deleted = identities
        .delete_personal_key(&call.origin, &call.route.access_key)
        .await;
    deleted.map_err(QueryError::from)?;
    let access_key = call.route.access_key;
    Ok(DeletedPersonalKey { access_key })
}

pub(super) async fn revoke(call: Call<routes::RevokePerson>) -> ApiResult<Revoked> {
    let Revocation { subject } = call.document("a revocation")?;
    let identities = &call.service.identities;
    let revoked = identities.revoke_subject(&call.origin, &subject);
    revoked.await.map_err(QueryError::from)?;
    // The user filter can accept further names, such as an email address, which sessions do not keep. A directory that is
    // offline must not fail the revocation.
    let mut ldap_user = None;
    if let Some(ldap) = identities.ldap()
        && Dn::parse(&subject).is_none()
        && let Ok(Some(member)) = ldap.find_member(&subject).await
    {
        let revoked = identities.revoke_subject(&call.origin, member.user.dn.as_str());
        revoked.await.map_err(QueryError::from)?;
        ldap_user = Some(member.user.dn.as_str().to_owned());
    }
    Ok(Revoked { subject, ldap_user })
}

//! `/session`: signs users in and out, and tells the pages the present user.

use axum::body::Body;
use cairn_identity::sts::{ConsoleSession, Renewal};
use cairn_policy::AccessLevel;
use cairn_requests::json::{self, JsonError};
use cairn_requests::trail::{self, SignIn};
use cairn_s3::sigv4::{Credentials, SecretKey};
use cairn_s3::{S3Error, Timestamp};
use http::{Request, Response, StatusCode, Uri};
use serde::Deserialize;
use serde_json::{Value, json};

use super::visit::{Cookie, Visit};
use super::{Console, forward, links, password, provider};
use crate::OwnGateway;

/// The path of the session.
pub(super) const PATH: &str = "/session";
/// The route that describes the caller.
const CALLER: &str = "/v1/caller";

/// The document that signs a user in.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Keys {
    access_key: String,
    secret_key: String,
    /// Only temporary credentials have one.
    #[serde(default)]
    session_token: String,
}

/// The temporary credentials in a response of STS.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AssumedResult {
    credentials: Issued,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Issued {
    access_key_id: String,
    secret_access_key: String,
    session_token: String,
}

impl AssumedResult {
    pub(super) fn credentials(self, gateway: &OwnGateway) -> Credentials {
        Credentials {
            access_key: self.credentials.access_key_id,
            secret: SecretKey::new(self.credentials.secret_access_key),
            session_token: Some(self.credentials.session_token),
            region: gateway.state.service.region.clone(),
        }
    }
}

/// `GET /session`, which also renews the session and its temporary credentials
pub(super) async fn show(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
) -> Result<Response<Body>, JsonError> {
    let Some(session) = super::session(gateway, visit).await? else {
        let nobody = describe(console, gateway, visit, &Value::Null);
        return Ok(json::answer(StatusCode::OK, &nobody));
    };
    let renewed = provider::renew(console, gateway, visit, &session).await;
    // Many providers accept a refresh token only once. If another tab was faster, its cookie must not be replaced.
    let may_keep = renewed.is_ok();
    let session = renewed.ok().flatten().unwrap_or(session);
    let signer = credentials(gateway, session.clone());
    let asked = forward::get(gateway, &signer, visit.client, &Uri::from_static(CALLER)).await?;
    let status = asked.status();
    if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
        return Ok(asked);
    }
    // The user may have been removed since.
    let caller = caller(asked).await?;
    let described = describe(
        console,
        gateway,
        visit,
        caller.as_ref().unwrap_or(&Value::Null),
    );
    let mut response = json::answer(StatusCode::OK, &described);
    if caller.is_some() && may_keep {
        keep(gateway, visit, &session, &mut response).await?;
    }
    Ok(response)
}

/// `POST /session`
pub(super) async fn begin(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
    request: Request<Body>,
) -> Result<Response<Body>, JsonError> {
    let document = forward::read(gateway, request.into_body()).await?;
    let credentials = match json::read::<password::Login>(&document, "a password") {
        Ok(login) => password::credentials(gateway, visit, &login).await?,
        Err(_) => typed_keys(gateway, &document)?,
    };
    let asked = forward::get(
        gateway,
        &credentials,
        visit.client,
        &Uri::from_static(CALLER),
    )
    .await?;
    if asked.status() != StatusCode::OK {
        return Ok(asked);
    }
    let caller = caller(asked).await?.unwrap_or_default();
    let session = describe(console, gateway, visit, &caller);
    let mut response = json::answer(StatusCode::OK, &session);
    open(gateway, visit, &credentials, None, &mut response).await?;
    Ok(response)
}

fn typed_keys(gateway: &OwnGateway, document: &[u8]) -> Result<Credentials, JsonError> {
    let keys: Keys = json::read(document, "an access key").map_err(JsonError::invalid)?;
    Ok(Credentials {
        access_key: keys.access_key.trim().to_owned(),
        secret: SecretKey::new(keys.secret_key.trim()),
        session_token: Some(keys.session_token.trim().to_owned()).filter(|token| !token.is_empty()),
        region: gateway.state.service.region.clone(),
    })
}

/// `DELETE /session`
pub(super) async fn end(gateway: &OwnGateway, visit: &Visit) -> Response<Body> {
    forget(gateway, visit).await;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    visit.set_cookie(&mut response, Cookie::Session, "", 0);
    response
}

/// Ends the session that the browser has, if it has one.
async fn forget(gateway: &OwnGateway, visit: &Visit) {
    let service = &gateway.state.service;
    let Some(cookie) = visit.session() else {
        return;
    };
    let ended = match service.identities.console_session(&cookie).await {
        Ok(Some(session)) => service.identities.end_console_session(&session).await,
        Ok(None) => Ok(()),
        Err(error) => Err(error),
    };
    // The browser deletes its cookie in any case.
    if let Err(error) = ended {
        tracing::warn!(%error, "a sign-out from the console could not be stored, so copies of its cookie stay valid");
    }
}

/// Begins a session with verified credentials, which the response gives to the browser. `renewal` comes from the
/// identity provider that has confirmed the user.
///
/// # Errors
/// As [`Service::begin_console_session`](cairn_service::Service::begin_console_session).
pub(super) async fn open(
    gateway: &OwnGateway,
    visit: &Visit,
    credentials: &Credentials,
    renewal: Option<Renewal>,
    response: &mut Response<Body>,
) -> Result<(), S3Error> {
    let mut session = session_of(gateway, credentials).await?;
    session.renewal = renewal;
    // A new sign-in ends the session before it.
    forget(gateway, visit).await;
    keep(gateway, visit, &session, response).await?;
    trail::sign_in(SignIn::Succeeded);
    Ok(())
}

/// Returns a new session with verified credentials.
///
/// # Errors
/// As [`Service::begin_console_session`](cairn_service::Service::begin_console_session).
pub(super) async fn session_of(
    gateway: &OwnGateway,
    credentials: &Credentials,
) -> Result<ConsoleSession, S3Error> {
    let Credentials {
        access_key, secret, ..
    } = credentials;
    let token = credentials.session_token.as_deref();
    let service = &gateway.state.service;
    service
        .identities
        .begin_console_session(access_key, secret, token)
        .await
}

/// Gives the browser a new cookie for a session.
async fn keep(
    gateway: &OwnGateway,
    visit: &Visit,
    session: &ConsoleSession,
    response: &mut Response<Body>,
) -> Result<(), S3Error> {
    let cookie = gateway
        .state
        .service
        .identities
        .console_cookie(session)
        .await?;
    let left = session.end.seconds().saturating_sub(now(gateway).seconds());
    visit.set_cookie(response, Cookie::Session, &cookie, left);
    Ok(())
}

/// Returns the credentials of a session.
pub(super) fn credentials(gateway: &OwnGateway, session: ConsoleSession) -> Credentials {
    Credentials {
        access_key: session.access_key,
        secret: session.secret,
        session_token: session.session_token,
        region: gateway.state.service.region.clone(),
    }
}

fn now(gateway: &OwnGateway) -> Timestamp {
    Timestamp::from_millis(gateway.state.clock.wall())
}

/// Returns the caller, or `None` if the credentials are not valid.
async fn caller(response: Response<Body>) -> Result<Option<Value>, JsonError> {
    let is_known = response.status() == StatusCode::OK;
    let text = forward::text(response).await?;
    Ok(serde_json::from_slice(&text).ok().filter(|_| is_known))
}

fn describe(console: &Console, gateway: &OwnGateway, visit: &Visit, caller: &Value) -> Value {
    let [read, write] = [AccessLevel::Read, AccessLevel::ReadWrite].map(
        |level| json!({ "objects": level.object_actions(), "bucket": level.bucket_actions() }),
    );
    json!({
        "access_levels": { "read": read, "write": write },
        "caller": caller,
        "ldap": gateway.state.service.identities.ldap().is_some(),
        "provider": console.settings.provider.is_some(),
        "region": gateway.state.service.region,
        "s3_url": links::s3_url(&console.settings, visit).to_string(),
        "version": env!("CARGO_PKG_VERSION"),
    })
}

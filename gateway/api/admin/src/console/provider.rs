//! Signs users in with an identity provider (OpenID Connect, authorization code flow with PKCE).
//!
//! ```text
//!   browser                         console                          provider
//!      ├── /provider/begin ───────────>│ state, nonce and verifier in a cookie
//!      │<── redirection ───────────────┤
//!      ├── signs in ──────────────────────────────────────────────────>│
//!      │<── redirection with a code ───────────────────────────────────┤
//!      ├── /provider/end ─────────────>├── code, verifier ────────────>│
//!      │                               │<── web identity token ────────┤
//!      │                               ├─> AssumeRoleWithWebIdentity
//!      │<── session ───────────────────┤
//! ```
//!
//! The role decides about the sign-in and about what is allowed, by its trust policy and its permissions.
//! Without a role, a claim of the token names the policies, and the browser comes back to `/oauth_callback`.
//!
//! If the provider sends a refresh token, the credentials of the role last for an hour. While the user works, the
//! console exchanges the refresh token for the next web identity token, and assumes the role again. The provider can
//! thereby end a session. Without a refresh token, the credentials last for as long as the role allows.
//!
//! A sign-out from the console leaves the user signed in at the provider, for its other applications. The page then
//! offers `/provider/leave`, which leads to the sign-out of the provider.

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use cairn_digest::Sha256;
use cairn_identity::Identities;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::sts::{ConfirmedToken, ConsoleSession, PERSON_DURATION_MAX, Renewal, StsError};
use cairn_policy::split_issuer;
use cairn_remote::identity_providers::Discovery;
use cairn_remote::identity_providers::fetch::{FetchError, Form, describe_error};
use cairn_s3::client::writes::element;
use cairn_s3::sigv4::Credentials;
use cairn_s3::{Query, Timestamp, uri, xml};
use cairn_world::Entropy;
use http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderValue};
use http::{Request, Response, StatusCode, Uri};
use serde::Deserialize;

use super::settings::ProviderSettings;
use super::sign_in::AssumedResult;
use super::visit::{Cookie, Visit};
use super::{Console, forward, redirect, sign_in};
use crate::OwnGateway;
use crate::own_gateway::SELF;

/// The path that sends the browser to the provider.
pub(super) const BEGIN: &str = "/provider/begin";
/// The path to which the provider sends the browser back.
pub(super) const END: &str = "/provider/end";
/// The same for a sign-in without a role. Providers that have served MinIO know this path.
pub(super) const CALLBACK: &str = "/oauth_callback";
/// The path that leads to the sign-out of the provider.
pub(super) const LEAVE: &str = "/provider/leave";
/// The time in which the user has to sign in at the provider.
const PATIENCE_SECS: u64 = 600;
/// Why a web identity token cannot be used.
const INVALID_TOKEN: &str = "its token is not valid";
/// Why a response of the provider cannot be used.
const NO_TOKEN: &str = "it sent no token of the user";
/// Why a provider for workloads cannot be used.
const NO_SIGN_IN: &str = "it offers no sign-in for browsers";
/// What the page of an old link says.
const NO_PROVIDER: &str = "The console has no identity provider (--console-oidc).";
/// The maximum length of the name of a session.
const NAME_LEN_MAX: usize = 64;
/// The maximum length of a refresh token. The cookies of the session have no room for a longer one.
const REFRESH_TOKEN_LEN_MAX: usize = 4_096;
/// The room in these cookies for the refresh token and the web identity token together.
const TOKENS_LEN_MAX: usize = 6_000;
/// The room for these two and the session token, which grows with the policies of a person.
const COOKIE_CONTENT_LEN_MAX: usize = 8_200;
/// The lifetime in seconds of credentials that can be renewed.
const RENEWABLE_SECS: u64 = 3_600;
/// The age in seconds from which on the credentials of the role are renewed. The pages ask every ten minutes.
const RENEWED_AFTER_SECS: u64 = 540;

/// The response to a code or a refresh token.
#[derive(Deserialize)]
struct Tokens {
    /// The response to a refresh token may lack it (OpenID Connect Core, section 12.2).
    id_token: Option<String>,
    /// Only shows that the provider has agreed.
    access_token: Option<String>,
    /// Not all providers send one.
    #[serde(default)]
    refresh_token: String,
}

/// A web identity token.
struct UserToken {
    text: String,
    claims: Claims,
    received_ms: u64,
    /// Whether it is from an earlier response, and the provider has now confirmed its user without a new one.
    is_earlier: bool,
}

impl UserToken {
    fn read(text: String, received_ms: u64) -> Result<Self, &'static str> {
        Ok(Self {
            claims: claims(&text).ok_or(INVALID_TOKEN)?,
            text,
            received_ms,
            is_earlier: false,
        })
    }

    /// Returns what renews the session of its user, if the refresh token can be used.
    fn renewal(&self, refresh_token: &str) -> Option<Renewal> {
        let is_usable = (1..=REFRESH_TOKEN_LEN_MAX).contains(&refresh_token.len());
        let fits = refresh_token.len() + self.text.len() <= TOKENS_LEN_MAX;
        is_usable.then(|| Renewal {
            token: refresh_token.to_owned(),
            subject: self.claims.sub.clone(),
            id_token: if fits {
                self.text.clone()
            } else {
                String::new()
            },
            received_ms: self.received_ms,
        })
    }
}

/// The claims that the console uses. `AssumeRoleWithWebIdentity` checks the signature and the others.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Claims {
    nonce: Option<String>,
    preferred_username: Option<String>,
    email: Option<String>,
    sub: String,
}

#[derive(Deserialize)]
struct Assumed {
    #[serde(rename = "AssumeRoleWithWebIdentityResult")]
    result: AssumedResult,
}

/// What the console remembers in a cookie while the user is at the provider. Only the browser of the user has it, and
/// each of its parts is useless without the others.
struct Attempt {
    state: String,
    nonce: String,
    verifier: String,
}

impl Attempt {
    fn read(cookie: &str) -> Option<Self> {
        let mut parts = cookie.split('.').map(str::to_owned);
        Some(Self {
            state: parts.next()?,
            nonce: parts.next()?,
            verifier: parts.next()?,
        })
    }

    fn write(&self) -> String {
        [self.state.as_str(), &self.nonce, &self.verifier].join(".")
    }
}

/// `GET /provider/begin`
pub(super) async fn begin(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
) -> Response<Body> {
    let Some(provider) = &console.settings.provider else {
        return back(visit, NO_PROVIDER);
    };
    let discovered = discover(gateway, provider).await;
    let endpoint = match discovered.map(|found| found.authorization_endpoint) {
        Ok(Some(endpoint)) => endpoint,
        Ok(None) => return back(visit, &failed(provider, NO_SIGN_IN)),
        Err(why) => return back(visit, &failed(provider, &why)),
    };
    let entropy = gateway.state.service.entropy.as_ref();
    let attempt = Attempt {
        state: random(entropy),
        nonce: random(entropy),
        verifier: random(entropy),
    };
    let mut response = redirect(&address(&endpoint, provider, visit, &attempt));
    let cookie = Cookie::Provider;
    visit.set_cookie(&mut response, cookie, &attempt.write(), PATIENCE_SECS);
    response
}

/// Returns the address at which the user signs in.
fn address(
    endpoint: &str,
    provider: &ProviderSettings,
    visit: &Visit,
    attempt: &Attempt,
) -> String {
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::of(&attempt.verifier));
    let back = redirect_uri(provider, visit);
    let mut fields = vec![
        ("response_type", "code"),
        ("client_id", provider.client.as_str()),
        ("redirect_uri", &back),
        ("scope", &provider.scopes),
        ("state", &attempt.state),
        ("nonce", &attempt.nonce),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
    ];
    fields.extend(provider.prompt.as_deref().map(|prompt| ("prompt", prompt)));
    with_query(endpoint, &form(&fields))
}

/// Returns the address to which the provider sends the browser back.
fn redirect_uri(provider: &ProviderSettings, visit: &Visit) -> String {
    let path = match provider.role {
        Some(_) => END,
        None => CALLBACK,
    };
    format!("{}{path}", visit.url)
}

fn with_query(endpoint: &str, query: &str) -> String {
    let mark = if endpoint.contains('?') { '&' } else { '?' };
    format!("{endpoint}{mark}{query}")
}

/// `GET /provider/end?code=..&state=..`
pub(super) async fn end(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
    asked: &Uri,
) -> Response<Body> {
    let mut response = match finish(console, gateway, visit, asked).await {
        Ok((credentials, renewal)) => enter(gateway, visit, &credentials, renewal).await,
        Err(why) => back(visit, &why),
    };
    visit.set_cookie(&mut response, Cookie::Provider, "", 0);
    response
}

/// Begins a session, and opens the console.
async fn enter(
    gateway: &OwnGateway,
    visit: &Visit,
    credentials: &Credentials,
    renewal: Option<Renewal>,
) -> Response<Body> {
    // The browser would not send the cookie of the session after a redirection from another site.
    let home = visit.home();
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta http-equiv=\"refresh\" content=\"0;url={home}\">\
         <title>Signed in</title><a href=\"{home}\">Continue</a></html>"
    );
    let mut response = Response::new(Body::from(page));
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("text/html; charset=utf-8");
    headers.insert(CONTENT_TYPE, kind);
    // A sandbox would ignore the element that opens the console.
    let policy = HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'");
    headers.insert(CONTENT_SECURITY_POLICY, policy);
    match sign_in::open(gateway, visit, credentials, renewal, &mut response).await {
        Ok(()) => response,
        Err(error) => back(visit, error.message()),
    }
}

/// `GET /provider/leave`
pub(super) async fn leave(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
) -> Response<Body> {
    let Some(provider) = &console.settings.provider else {
        return back(visit, NO_PROVIDER);
    };
    let discovered = discover(gateway, provider).await;
    match discovered.map(|found| found.end_session_endpoint.unwrap_or_default()) {
        Ok(endpoint) if endpoint.is_empty() => back(
            visit,
            "The identity provider has no page for signing out. Sign out there yourself.",
        ),
        Ok(endpoint) => {
            let query = form(&[("client_id", &provider.client)]);
            redirect(&with_query(&endpoint, &query))
        }
        Err(why) => back(visit, &failed(provider, &why)),
    }
}

/// Exchanges the code of the provider for the credentials of the role, and for what renews them.
///
/// # Errors
/// The reason for the user.
async fn finish(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
    asked: &Uri,
) -> Result<(Credentials, Option<Renewal>), String> {
    let provider = console.settings.provider.as_ref();
    let provider = provider.ok_or(NO_PROVIDER)?;
    let again = "The sign-in has taken too long, or began in another browser. Try again.";
    let query = Query::try_from(asked.query()).map_err(|error| error.to_string())?;
    let attempt = visit.cookie(Cookie::Provider).and_then(Attempt::read);
    let attempt = attempt.ok_or(again)?;
    if query.get("state") != Some(attempt.state.as_str()) {
        return Err(again.to_owned());
    }
    let Some(code) = query.non_empty("code") else {
        let reason = describe_error(|name| query.get(name));
        let reason = reason.as_deref().unwrap_or("it sent no code");
        return Err(failed(provider, reason));
    };
    let back = redirect_uri(provider, visit);
    let grant = [
        ("grant_type", "authorization_code"),
        ("code", code),
        ("redirect_uri", &back),
        ("code_verifier", &attempt.verifier),
    ];
    let tokens = exchange(gateway, provider, &grant).await;
    let tokens = tokens.map_err(|why| failed(provider, &why))?;
    let text = tokens.id_token.ok_or_else(|| failed(provider, NO_TOKEN))?;
    let token = UserToken::read(text, gateway.state.clock.wall());
    let token = token.map_err(|why| failed(provider, why))?;
    if token.claims.nonce.as_ref() != Some(&attempt.nonce) {
        return Err(failed(provider, "its token belongs to another sign-in"));
    }
    let renewal = token.renewal(&tokens.refresh_token);
    let seconds = match (&renewal, &provider.role) {
        (Some(_), _) => RENEWABLE_SECS,
        (None, None) => PERSON_DURATION_MAX,
        (None, Some(role)) => {
            let longest = gateway.state.service.identities.longest_role_session(role);
            // STS explains what is wrong with the role.
            longest.await.ok().flatten().unwrap_or(RENEWABLE_SECS)
        }
    };
    let credentials = assume(gateway, provider, visit, &token, seconds).await?;
    let renewal = renewal.and_then(|renewal| fitting(renewal, &credentials));
    Ok((credentials, renewal))
}

/// Returns as much of a renewal as the cookies have room for beside these credentials.
fn fitting(mut renewal: Renewal, credentials: &Credentials) -> Option<Renewal> {
    let session_token = credentials.session_token.as_deref().unwrap_or_default();
    let needed = session_token.len() + renewal.token.len() + renewal.subject.len();
    let room = COOKIE_CONTENT_LEN_MAX.checked_sub(needed)?;
    if renewal.id_token.len() > room {
        renewal.id_token.clear();
    }
    Some(renewal)
}

/// Returns the same session with new credentials of the role. Returns `None` if the present ones are recent, or if the
/// provider has not sent a refresh token.
///
/// # Errors
/// The reason why the present credentials could not be replaced. They stay valid until their end.
pub(super) async fn renew(
    console: &Console,
    gateway: &OwnGateway,
    visit: &Visit,
    session: &ConsoleSession,
) -> Result<Option<ConsoleSession>, String> {
    let provider = console.settings.provider.as_ref();
    let (Some(provider), Some(known), Some(issued)) = (provider, &session.renewal, session.issued)
    else {
        return Ok(None);
    };
    let due = issued.seconds().saturating_add(RENEWED_AFTER_SECS);
    if gateway.state.clock.wall() / 1_000 < due {
        return Ok(None);
    }
    let renewed = assume_again(gateway, provider, visit, known).await;
    let (credentials, renewal) = renewed.inspect_err(|why| {
        tracing::warn!(
            issuer = provider.issuer,
            why,
            "a session of the console could not be renewed with the identity provider"
        );
    })?;
    let next = sign_in::session_of(gateway, &credentials).await;
    let mut next = next.map_err(|error| error.to_string())?;
    next.id.clone_from(&session.id);
    next.end = session.end;
    next.renewal = fitting(renewal, &credentials);
    Ok(Some(next))
}

/// Exchanges a refresh token for new credentials of the role, and for what renews them.
async fn assume_again(
    gateway: &OwnGateway,
    provider: &ProviderSettings,
    visit: &Visit,
    known: &Renewal,
) -> Result<(Credentials, Renewal), String> {
    let grant = [
        ("grant_type", "refresh_token"),
        ("refresh_token", known.token.as_str()),
    ];
    let tokens = exchange(gateway, provider, &grant).await?;
    let token = match tokens.id_token.filter(|text| !text.is_empty()) {
        Some(text) => UserToken::read(text, gateway.state.clock.wall())?,
        None if tokens.access_token.is_some() && !known.id_token.is_empty() => UserToken {
            is_earlier: true,
            ..UserToken::read(known.id_token.clone(), known.received_ms)?
        },
        None => return Err(NO_TOKEN.to_owned()),
    };
    if token.claims.sub != known.subject {
        return Err("its token belongs to another user".to_owned());
    }
    let credentials = assume(gateway, provider, visit, &token, RENEWABLE_SECS).await?;
    // Without a new refresh token, the known one stays valid.
    let next = token.renewal(&tokens.refresh_token);
    let next = next
        .or_else(|| token.renewal(&known.token))
        .ok_or(NO_TOKEN)?;
    Ok((credentials, next))
}

async fn discover(gateway: &OwnGateway, provider: &ProviderSettings) -> Result<Discovery, String> {
    let registered = registered(&gateway.state.service.identities, provider).await?;
    gateway.state.issuers.discover(&registered).await
}

/// Returns the address of the provider, and the certificates that are trusted for it.
pub(super) async fn registered(
    identities: &Identities,
    provider: &ProviderSettings,
) -> Result<ProviderDocument, String> {
    let (address, is_plain) = split_issuer(&provider.issuer).ok_or("its address is not valid")?;
    Ok(ProviderDocument {
        address: address.to_owned(),
        is_plain,
        thumbprints: thumbprints(identities, provider).await?,
        ..ProviderDocument::default()
    })
}

/// Returns the thumbprints with which the provider is registered.
async fn thumbprints(
    identities: &Identities,
    provider: &ProviderSettings,
) -> Result<Vec<String>, String> {
    let Some(role) = &provider.role else {
        let all = identities.root_directory().await;
        let all = all.map_err(|_| "the store cannot read its settings".to_owned())?;
        let found = identities.mapped_provider(&all, &provider.issuer);
        let unmapped = "none of its claims is mapped to policies (cairn admin provider map)";
        return Ok(found.ok_or(unmapped)?.thumbprints.clone());
    };
    let registered = identities.provider_thumbprints(role, &provider.issuer);
    registered.await.map_err(|error| {
        let why = match &error {
            StsError::Refused(_, why) => why.as_str(),
            StsError::Other(error) => error.message(),
        };
        format!(
            "the role {role} cannot be read: {}",
            why.trim_end_matches('.')
        )
    })
}

/// Exchanges a code or a refresh token, which `grant` describes, for a web identity token.
async fn exchange(
    gateway: &OwnGateway,
    provider: &ProviderSettings,
    grant: &[(&str, &str)],
) -> Result<Tokens, String> {
    let issuers = &gateway.state.issuers;
    let registered = registered(&gateway.state.service.identities, provider).await?;
    let discovery = issuers.discover(&registered).await?;
    let endpoint = discovery.token_endpoint.as_deref().ok_or(NO_SIGN_IN)?;
    let mut fields = grant.to_vec();
    let methods = discovery
        .token_endpoint_auth_methods_supported
        .as_deref()
        .unwrap_or_default();
    // Without a list, the provider accepts the header.
    let has_header = methods.is_empty() || methods.iter().any(|one| one == "client_secret_basic");
    let mut authorization = None;
    match &provider.secret {
        Some(secret) if has_header => {
            let pair = format!("{}:{}", uri::encode(&provider.client), uri::encode(secret));
            authorization = Some(format!("Basic {}", STANDARD.encode(pair)));
        }
        Some(secret) => fields.push(("client_secret", secret)),
        None => {}
    }
    // Okta refuses a request that names the client in both the header and the form.
    if authorization.is_none() {
        fields.push(("client_id", &provider.client));
    }
    let sent = Form {
        fields: &form(&fields),
        authorization: authorization.as_deref(),
    };
    let answer = issuers
        .call(&registered, &discovery, endpoint, Some(sent))
        .await;
    let document = answer.map_err(|why| {
        if why == FetchError::Status(StatusCode::UNAUTHORIZED) {
            "it does not know the client ID or the client secret of the console".to_owned()
        } else {
            why.into()
        }
    })?;
    let tokens = serde_json::from_slice(&document);
    tokens.map_err(|_| NO_TOKEN.to_owned())
}

/// Returns 256 random bits in hexadecimal.
fn random(entropy: &dyn Entropy) -> String {
    let mut random = [0; 32];
    entropy.fill(&mut random);
    hex::encode(random)
}

fn claims(token: &str) -> Option<Claims> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice(&claims).ok()
}

/// Returns the name of a session, which the change log and the audit log show.
fn session_name(claims: &Claims) -> String {
    let names = [
        claims.preferred_username.as_ref(),
        claims.email.as_ref(),
        Some(&claims.sub),
    ];
    let is_allowed = |c: &char| c.is_ascii_alphanumeric() || "_=,.@-".contains(*c);
    let mut names = names.into_iter().flatten().map(|name| {
        let allowed = name.chars().filter(is_allowed);
        allowed.take(NAME_LEN_MAX).collect::<String>()
    });
    let found = names.find(|name| name.len() > 1);
    found.unwrap_or_else(|| "console".to_owned())
}

/// Sends `AssumeRoleWithWebIdentity` to this gateway.
async fn assume(
    gateway: &OwnGateway,
    provider: &ProviderSettings,
    visit: &Visit,
    token: &UserToken,
    seconds: u64,
) -> Result<Credentials, String> {
    let body = form(&[
        ("Action", "AssumeRoleWithWebIdentity"),
        ("Version", "2011-06-15"),
        ("RoleArn", provider.role.as_deref().unwrap_or_default()),
        ("RoleSessionName", &session_name(&token.claims)),
        ("WebIdentityToken", &token.text),
        ("DurationSeconds", &seconds.to_string()),
    ]);
    let request = Request::post("/")
        .header(HOST, SELF)
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .extension(visit.client)
        .body(Body::from(body));
    let mut request = request.map_err(|error| error.to_string())?;
    if token.is_earlier {
        let received = Timestamp::from_millis(token.received_ms);
        request.extensions_mut().insert(ConfirmedToken { received });
    }
    let response = gateway.respond(request).await;
    let status = response.status();
    let text = forward::text(response).await;
    let text = text.map_err(|_| "The response of STS is too long.".to_owned())?;
    if status != StatusCode::OK {
        return Err(refusal(provider, &String::from_utf8_lossy(&text)));
    }
    let assumed = xml::read::document::<Assumed>(&text, "AssumeRoleWithWebIdentityResponse");
    let assumed = assumed.map_err(|error| error.to_string())?;
    Ok(assumed.result.credentials(gateway))
}

/// Says why STS has refused the token, first for the user and then for an administrator.
fn refusal(provider: &ProviderSettings, error: &str) -> String {
    let ProviderSettings { role, client, .. } = provider;
    let message = element(error.as_bytes(), "Message");
    let reason = message.as_deref().unwrap_or("STS has refused the token");
    match (element(error.as_bytes(), "Code").as_deref(), role) {
        (Some("AccessDenied"), None) => reason.to_owned(),
        (_, None) => format!(
            "This store does not accept the sign-in of your organisation: {reason} (client ID {client})."
        ),
        (Some("AccessDenied"), Some(role)) => format!(
            "Your organisation has signed you in, but you have no access to this store. Its administrator can let you \
             assume the role {role}."
        ),
        (_, Some(role)) => format!(
            "This store does not accept the sign-in of your organisation: {reason} (role {role}, client ID {client})."
        ),
    }
}

fn form(fields: &[(&str, &str)]) -> String {
    let encoded = fields
        .iter()
        .map(|(name, value)| format!("{name}={}", uri::encode(value)));
    encoded.collect::<Vec<String>>().join("&")
}

fn failed(provider: &ProviderSettings, why: &str) -> String {
    tracing::warn!(
        issuer = provider.issuer,
        why,
        "a user could not sign in to the console with the identity provider"
    );
    format!("The identity provider could not be used: {why}.")
}

/// Sends the browser back to the console, which shows the problem.
fn back(visit: &Visit, problem: &str) -> Response<Body> {
    redirect(&format!(
        "{}#problem={}",
        visit.home(),
        uri::encode(problem)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_session_comes_from_the_token() {
        let name = |claims: &str| session_name(&serde_json::from_str(claims).unwrap());
        assert_eq!(name(r#"{"email": null, "sub": "1234"}"#), "1234");
        assert_eq!(name(r#"{"sub":"1b","email":"a@b.test"}"#), "a@b.test");
        assert_eq!(name(r#"{"sub":"auth|42"}"#), "auth42");
        assert_eq!(name(r#"{"preferred_username":"é","sub":"|"}"#), "console");
    }

    #[test]
    fn an_attempt_survives_in_its_cookie() {
        let attempt = Attempt::read("a.b.c").unwrap();
        assert_eq!(
            (attempt.write().as_str(), attempt.state.as_str()),
            ("a.b.c", "a")
        );
        assert!(Attempt::read("a.b").is_none());
    }
}

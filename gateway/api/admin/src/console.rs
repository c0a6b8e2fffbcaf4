//! The web console: pages for people, on a port of its own.
//!
//! ```text
//!   browser ── visit ─┬─ pages      files in the program
//!                     ├─ archive    several objects as one file
//!                     ├─ open       an object by a presigned URL, in a document without an origin
//!                     └─ own page? ─┬─ sign_in ── provider     an access key, or an identity provider
//!                                   ├─ status                  the report of `cairn status`
//!                                   ├─ deletions               what `cairn undo` would restore
//!                                   ├─ links                   presigned URLs
//!                                   ├─ service_accounts        the operations of `mc admin accesskey`
//!                                   └─ forward ── S3 and /v1, signed with the credentials of the session
//!                                                      │
//!                                                      └──> OwnGateway::respond
//! ```
//!
//! The browser keeps its session in an encrypted cookie, which all gateways of the cluster can read.
//!
//! A proxy can serve the console below a path, and may keep that path in requests or remove it. The pages use only relative
//! URLs, so the path matters only for routing, cookies and redirections.
//!
//! The console has no permissions of its own and decides nothing. Each request of a page becomes a signed request to
//! this gateway, which takes the way of all others: the same checks, limits, metrics and audit log apply.

mod archive;
mod deletions;
mod forward;
mod links;
mod pages;
mod password;
mod provider;
mod service_accounts;
mod settings;
mod sign_in;
mod status;
mod visit;
mod wrong_address;

use std::net::SocketAddr;
use std::sync::Mutex;

use axum::body::Body;
use axum::response::IntoResponse;
use cairn_boxed::boxed;
use cairn_identity::Identities;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::sts::ConsoleSession;
use cairn_requests::json::JsonError;
use cairn_s3::sigv4::Credentials;
use cairn_world::lock;
use http::header::LOCATION;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use tokio::net::TcpListener;

use self::status::StatusDepth;
use self::visit::Visit;
use crate::OwnGateway;
use crate::gzip::Encoding;

pub use self::settings::{BaseUrl, ConsoleSettings, ProviderSettings};

/// The console of a gateway.
#[derive(Debug)]
pub struct Console {
    settings: ConsoleSettings,
    address: Option<SocketAddr>,
    /// The port, until the gateway serves it.
    listener: Mutex<Option<TcpListener>>,
}

impl Console {
    /// Creates a console. Without a port it only answers calls of [`Console::respond`].
    pub fn new(settings: ConsoleSettings, listener: Option<TcpListener>) -> Self {
        Self {
            settings,
            address: listener.as_ref().and_then(|port| port.local_addr().ok()),
            listener: Mutex::new(listener),
        }
    }

    /// Returns the settings of the console.
    pub fn settings(&self) -> &ConsoleSettings {
        &self.settings
    }

    /// Returns the identity provider of the console, if there is one and the store knows it.
    #[boxed]
    pub async fn provider(&self, identities: &Identities) -> Option<ProviderDocument> {
        provider::registered(identities, self.settings.provider.as_ref()?)
            .await
            .ok()
    }

    /// Returns the port, which only the first caller gets.
    pub fn take_listener(&self) -> Option<TcpListener> {
        let mut listener = lock(&self.listener);
        listener.take()
    }

    /// Returns whether a request is an attempt to sign in.
    pub fn is_sign_in(&self, request: &Request<Body>) -> bool {
        let path = self.settings.own_target(request.uri().path());
        [provider::END, provider::CALLBACK].contains(&path)
            || (path == sign_in::PATH && request.method() == Method::POST)
    }

    /// Returns a page that leads to the console, if this request for the root of the S3 port comes from a browser.
    pub fn landing_page(&self, request: &Request<Body>) -> Option<Response<Body>> {
        wrong_address::browser_on_s3_port(self, request)
    }

    /// Answers a request of a browser.
    #[boxed]
    pub async fn respond(&self, gateway: &OwnGateway, request: Request<Body>) -> Response<Body> {
        let outcome = self.route(gateway, request).await;
        let mut response = outcome.unwrap_or_else(IntoResponse::into_response);
        pages::protect(response.headers_mut());
        response
    }

    async fn route(
        &self,
        gateway: &OwnGateway,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, JsonError> {
        let visit = Visit::of(&request, &self.settings);
        if let Some(refusal) = wrong_address::client_on_console_port(self, &visit, &request) {
            return Ok(refusal);
        }
        if let Err(refused) = visit.check_host() {
            let page = wrong_address::unknown_host(&visit, request.headers());
            return page.ok_or(refused);
        }
        let base = self.settings.url.as_ref().map_or("", BaseUrl::path);
        if !base.is_empty() && request.uri().path() == base {
            // The relative URLs of the page need the slash.
            return Ok(redirect(&format!("{base}/")));
        }
        let target = request.uri().path_and_query();
        let target = target.and_then(|target| {
            self.settings
                .own_target(target.as_str())
                .parse::<Uri>()
                .ok()
        });
        *request.uri_mut() = target.ok_or_else(JsonError::not_found)?;
        let path = request.uri().path();
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        if let Some(file) = pages::find(path).filter(|_| is_read) {
            let (encoding, response) = (
                Encoding::negotiate(&request),
                file.answer(request.headers()),
            );
            return Ok(encoding.apply(response).await);
        }
        if path.starts_with(links::OPEN) && is_read {
            return links::open(gateway, request).await;
        }
        match path {
            provider::BEGIN if is_read => return Ok(provider::begin(self, gateway, &visit).await),
            provider::END | provider::CALLBACK if is_read => {
                return Ok(provider::end(self, gateway, &visit, request.uri()).await);
            }
            archive::PATH if request.method() == Method::POST => {
                return archive::send(gateway, &visit, request).await;
            }
            provider::LEAVE if is_read => return Ok(provider::leave(self, gateway, &visit).await),
            _ => {}
        }
        visit.check_page()?;
        self.answer_page(gateway, &visit, request).await
    }

    /// Answers a request that a script of the console has sent.
    async fn answer_page(
        &self,
        gateway: &OwnGateway,
        visit: &Visit,
        request: Request<Body>,
    ) -> Result<Response<Body>, JsonError> {
        let path = request.uri().path();
        match (request.method(), path) {
            (&Method::GET, sign_in::PATH) => match StatusDepth::of(request.uri()) {
                Some(depth) => status::show(gateway, visit, depth).await,
                None => sign_in::show(self, gateway, visit).await,
            },
            (&Method::POST, sign_in::PATH) => sign_in::begin(self, gateway, visit, request).await,
            (&Method::DELETE, sign_in::PATH) => Ok(sign_in::end(gateway, visit).await),
            (&Method::POST, archive::COUNT) => archive::count(gateway, visit, request).await,
            (&Method::POST, deletions::PATH) => deletions::find(gateway, visit, request).await,
            (&Method::POST, links::PATH) => links::create(self, gateway, visit, request).await,
            (_, service_accounts::PATH) => service_accounts::send(gateway, visit, request).await,
            _ => match forward::target(request.uri()) {
                Some(target) => {
                    let credentials = credentials(gateway, visit).await?;
                    forward::send(gateway, &credentials, request, &target).await
                }
                None => Err(JsonError::not_found()),
            },
        }
    }
}

/// Returns whether a path of the console begins with this segment.
fn is_own_segment(segment: &str) -> bool {
    let routes = [
        archive::PATH,
        deletions::PATH,
        forward::JSON_API,
        forward::S3,
        links::OPEN,
        links::PATH,
        provider::BEGIN,
        provider::CALLBACK,
        service_accounts::PATH,
        sign_in::PATH,
    ];
    let mut paths = routes.into_iter().chain(pages::paths());
    paths.any(|path| path.split('/').nth(1) == Some(segment))
}

fn redirect(to: &str) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SEE_OTHER;
    if let Ok(to) = HeaderValue::from_bytes(to.as_bytes()) {
        response.headers_mut().insert(LOCATION, to);
    }
    response
}

/// Returns the session of a signed-in user.
async fn session(gateway: &OwnGateway, visit: &Visit) -> Result<Option<ConsoleSession>, JsonError> {
    match visit.session() {
        Some(cookie) => Ok(gateway
            .state
            .service
            .identities
            .console_session(&cookie)
            .await?),
        None => Ok(None),
    }
}

/// Returns the credentials of a signed-in user.
async fn credentials(gateway: &OwnGateway, visit: &Visit) -> Result<Credentials, JsonError> {
    let found = session(gateway, visit).await?;
    let session = found.ok_or_else(|| {
        let message = "nobody is signed in, or the session has ended";
        JsonError::new(StatusCode::UNAUTHORIZED, "SignedOut", message)
    })?;
    Ok(sign_in::credentials(gateway, session))
}

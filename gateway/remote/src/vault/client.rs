//! Sends requests to Vault.
//!
//! The operator names the address. Over plain HTTP it must be on this machine, because requests contain a token. Redirects
//! are not followed.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cairn_world::lock;
use http::header::{CONTENT_TYPE, HOST, HeaderName, HeaderValue, USER_AGENT};
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::SendRequest;
use serde::Deserialize;
use serde_json::Value;

use super::VaultSettings;
use crate::outbound::{self, OUT_OF_REACH, is_special};
use crate::secret::Secret;
use crate::trust::{self, ClientConfig};
use crate::tuning;

const TOKEN: HeaderName = HeaderName::from_static("x-vault-token");
const NAMESPACE: HeaderName = HeaderName::from_static("x-vault-namespace");
/// Tells the agent of Vault that the request does not come from a browser.
const REQUEST: HeaderName = HeaderName::from_static("x-vault-request");

/// The maximum length of a response.
const ANSWER_LEN_MAX: usize = 64 << 10;
/// The maximum length of a reason that is passed on.
const REASON_LEN_MAX: usize = 200;

/// The sending side of a connection.
type Sender = SendRequest<Full<Bytes>>;

/// A response.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
}

/// The document of a response without success.
#[derive(Deserialize)]
struct Errors {
    errors: Vec<String>,
}

impl Answer {
    /// Returns why the request was refused.
    pub(super) fn reason(&self) -> String {
        let errors = serde_json::from_slice::<Errors>(&self.body);
        let errors = errors.map(|document| document.errors.join(", "));
        let errors = errors.ok().filter(|text| !text.is_empty());
        let reason = errors
            .unwrap_or_else(|| format!("it answered with the status {}", self.status.as_u16()));
        let shown = reason.chars().filter(|one| !one.is_control());
        shown.take(REASON_LEN_MAX).collect()
    }
}

/// An HTTP client of Vault.
#[derive(Debug)]
pub(super) struct Client {
    settings: VaultSettings,
    /// The configuration of TLS, or why there is none.
    tls: Result<Arc<ClientConfig>, String>,
    /// Open connections without a request.
    idle: Mutex<Vec<Sender>>,
}

impl Client {
    pub(super) fn new(settings: VaultSettings) -> Self {
        let tls = trust::config_with_authorities(settings.authorities());
        Self {
            tls: tls.map(Arc::new),
            settings,
            idle: Mutex::default(),
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Sender>> {
        lock(&self.idle)
    }

    /// Sends a document to a path below `/v1/`. Returns why there is no response, if there is none.
    pub(super) async fn post(
        &self,
        path: &str,
        token: Option<&Secret>,
        document: &Value,
    ) -> Result<Answer, String> {
        let body = Bytes::from(document.to_string());
        // Vault may have closed the connection in the meantime. Then a new one is opened.
        let kept = self.idle().pop();
        if let Some(mut sender) = kept
            && sender.ready().await.is_ok()
            && let Ok(answer) = exchange(&mut sender, self.request(path, token, &body)?).await
        {
            self.keep(sender);
            return Ok(answer);
        }
        let mut sender = self.open().await?;
        let exchanged = exchange(&mut sender, self.request(path, token, &body)?).await;
        let answer = exchanged.map_err(|error| format!("HTTP failed: {error}"))?;
        self.keep(sender);
        Ok(answer)
    }

    fn keep(&self, sender: Sender) {
        let mut idle = self.idle();
        if idle.len() < tuning::VAULT_IDLE {
            idle.push(sender);
        }
    }

    fn request(
        &self,
        path: &str,
        token: Option<&Secret>,
        body: &Bytes,
    ) -> Result<Request<Full<Bytes>>, String> {
        let (host, port) = (self.settings.host(), self.settings.port());
        let authority = outbound::authority(host, port, self.settings.is_secure());
        let mut request = Request::post(format!("/v1/{path}"))
            .header(HOST, authority)
            .header(USER_AGENT, "Cairn")
            .header(CONTENT_TYPE, "application/json")
            .header(REQUEST, "true");
        if let Some(namespace) = self.settings.namespace() {
            request = request.header(NAMESPACE, namespace);
        }
        if let Some(token) = token.filter(|token| !token.as_str().is_empty()) {
            let token = HeaderValue::try_from(token.as_str());
            let mut token = token.map_err(|_| "the token is not valid")?;
            token.set_sensitive(true);
            request = request.header(TOKEN, token);
        }
        let request = request.body(Full::new(body.clone()));
        request.map_err(|error| error.to_string())
    }

    async fn open(&self) -> Result<Sender, String> {
        let (host, port) = (self.settings.host(), self.settings.port());
        let is_secure = self.settings.is_secure();
        let socket = outbound::connect(host, port, |address| may_reach(address, is_secure)).await;
        let socket = socket.map_err(|why| {
            if why == OUT_OF_REACH && !is_secure {
                format!("{why}: Vault on another machine needs https://")
            } else {
                why
            }
        })?;
        if let Err(error) = socket.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        if !is_secure {
            return outbound::begin_http(socket).await;
        }
        let tls = Arc::clone(self.tls.as_ref().map_err(String::clone)?);
        outbound::begin_http(outbound::secure(host, tls, socket).await?).await
    }
}

/// Returns whether Vault may have an address.
fn may_reach(address: IpAddr, is_secure: bool) -> bool {
    let address = address.to_canonical();
    if is_secure {
        !is_special(address)
    } else {
        address.is_loopback()
    }
}

async fn exchange(sender: &mut Sender, request: Request<Full<Bytes>>) -> Result<Answer, String> {
    let response = sender.send_request(request).await;
    let response = response.map_err(|error| error.to_string())?;
    let status = response.status();
    let body = Limited::new(response.into_body(), ANSWER_LEN_MAX);
    let body = body.collect().await;
    let body = body.map_err(|_| "the response is incomplete or too long")?;
    Ok(Answer {
        status,
        body: body.to_bytes(),
    })
}

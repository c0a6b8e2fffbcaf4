//! Sends requests to Vault.
//!
//! The operator names the address. Over plain HTTP it must be on this machine, because requests contain a token. Redirects
//! are not followed.

use std::net::IpAddr;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, USER_AGENT};
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use serde::Deserialize;
use serde_json::Value;

use super::VaultSettings;
use crate::outbound::{HttpClient, HttpServer, is_special};
use crate::secret::Secret;
use crate::trust::TrustedCertificates;

const TOKEN: HeaderName = HeaderName::from_static("x-vault-token");
const NAMESPACE: HeaderName = HeaderName::from_static("x-vault-namespace");
/// Tells the agent of Vault that the request does not come from a browser.
const REQUEST: HeaderName = HeaderName::from_static("x-vault-request");

/// The maximum length of a response.
const ANSWER_LEN_MAX: usize = 64 << 10;
/// The maximum length of a reason that is passed on.
const REASON_LEN_MAX: usize = 200;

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
    http: HttpClient,
}

impl Client {
    pub(super) fn new(settings: VaultSettings) -> Self {
        let is_secure = settings.is_secure();
        let trusted = TrustedCertificates::Authorities(settings.authorities().to_vec());
        let server = HttpServer {
            host: settings.host().to_owned(),
            port: settings.port(),
            tls: is_secure.then_some(trusted),
        };
        let http = HttpClient::new(server, move |address| may_reach(address, is_secure));
        Self { settings, http }
    }

    /// Sends a document to a path below `/v1/`. Returns why there is no response, if there is none.
    pub(super) async fn post(
        &self,
        path: &str,
        token: Option<&Secret>,
        document: &Value,
    ) -> Result<Answer, String> {
        let body = Bytes::from(document.to_string());
        let sent = self
            .http
            .send_repeatable(|| self.request(path, token, &body));
        let advice =
            (!self.settings.is_secure()).then_some("Vault on another machine needs https://");
        let response = sent.await.map_err(|error| error.advise(advice))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_LEN_MAX);
        let body = body.collect().await;
        let body = body.map_err(|_| "HTTP failed: the response is incomplete or too long")?;
        Ok(Answer {
            status,
            body: body.to_bytes(),
        })
    }

    fn request(
        &self,
        path: &str,
        token: Option<&Secret>,
        body: &Bytes,
    ) -> Result<Request<Full<Bytes>>, String> {
        let mut request = Request::post(format!("/v1/{path}"))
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

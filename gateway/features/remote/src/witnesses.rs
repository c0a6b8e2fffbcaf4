//! Requests to the witnesses of transparency logs.

use std::fmt::Debug;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits::PROOF_LEN_MAX;
use http::header::USER_AGENT;
use http::{Method, Request, Uri};
use http_body_util::{BodyExt as _, Full, Limited};

use crate::outbound::{self, HttpClient, HttpServer};
use crate::trust::TrustedCertificates;

/// The way to witnesses. The simulation has one without sockets.
#[boxed]
pub trait WitnessNetwork: Debug + Send + Sync {
    /// Sends a `POST` with a body, or a `GET` without one. Returns the status and the body of the response.
    ///
    /// # Errors
    /// Why there is no response.
    async fn call(&self, url: &str, body: Option<String>) -> Result<(u16, String), String>;
}

/// Reaches witnesses over HTTP and HTTPS.
#[derive(Debug)]
pub struct OverHttp {
    /// Whether witnesses may have private addresses, or addresses of this machine.
    pub allows_private: bool,
}

/// Returns the server and the path of a URL.
fn address(url: &str) -> Result<(HttpServer, String), String> {
    let uri: Uri = url.parse().map_err(|_| "its URL is not valid")?;
    let (tls, port) = match uri.scheme_str() {
        Some("http") => (None, 80),
        Some("https") => (Some(TrustedCertificates::Public), 443),
        _ => return Err("its URL begins with http:// or https://".to_owned()),
    };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    if host.is_empty() || url.contains(['@', '?', '#']) {
        return Err("its URL has a host, and neither credentials nor a query".to_owned());
    }
    let (host, port) = (host.to_owned(), uri.port_u16().unwrap_or(port));
    Ok((HttpServer { host, port, tls }, uri.path().to_owned()))
}

/// Checks the URL of a witness.
///
/// # Errors
/// What is wrong with it.
pub fn check_url(url: &str) -> Result<(), String> {
    address(url).map(drop)
}

#[boxed]
impl WitnessNetwork for OverHttp {
    async fn call(&self, url: &str, body: Option<String>) -> Result<(u16, String), String> {
        let (server, path) = address(url)?;
        let allows_private = self.allows_private;
        let may_reach = move |address| outbound::may_reach(address, allows_private);
        let client = HttpClient::new(server, may_reach);
        let request = Request::builder()
            .method(body.as_ref().map_or(Method::GET, |_| Method::POST))
            .uri(path)
            .header(USER_AGENT, "Cairn")
            .body(Full::new(Bytes::from(body.unwrap_or_default())));
        let request = request.map_err(|error| error.to_string())?;
        let advice = Some("private addresses need --witness-private-addresses");
        let response = client
            .send(request)
            .await
            .map_err(|error| error.advise(advice))?;
        let status = response.status().as_u16();
        let body = Limited::new(response.into_body(), PROOF_LEN_MAX)
            .collect()
            .await;
        let body = body.map_err(|error| format!("its answer cannot be read: {error}"))?;
        Ok((
            status,
            String::from_utf8_lossy(&body.to_bytes()).into_owned(),
        ))
    }
}

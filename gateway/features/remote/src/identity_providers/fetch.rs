//! Reads documents of identity providers, and sends forms to them.
//!
//! The administrators of an account choose the address of a provider, so a request must not reach
//! other machines in the network of the server:
//!
//! - Only HTTPS, with a certificate that is valid for the host. A provider that was registered with
//!   `http://` is only read if it runs on this machine.
//! - No redirects, no link-local addresses, which cloud providers use for the credentials of machines.
//! - An address that another server has named must be public.
//! - The connection goes to the address that was checked.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_world::Clock;
use futures_util::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Collected, Full, Limited};
use serde_json::Value;

use crate::outbound::{HttpClient, HttpServer, is_internal, is_special};
use crate::trust::TrustedCertificates;

/// The maximum time for one document.
const PATIENCE: Duration = Duration::from_secs(10);
/// The maximum length of a document.
const DOCUMENT_LEN_MAX: usize = 256 << 10;
/// The maximum number of characters that are shown of a provider's error.
const ERROR_LEN_MAX: usize = 400;

/// A document to read.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The address.
    pub url: &'a str,
    /// Whether the provider was registered with `http://`.
    pub is_plain: bool,
    /// Whether another server has named this address. It must then be public.
    pub is_foreign: bool,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    pub thumbprints: &'a [String],
    /// The form to send, if the document is the response to one.
    pub form: Option<Form<'a>>,
}

/// A form for an identity provider.
#[derive(Clone, Copy)]
pub struct Form<'a> {
    /// The encoded fields.
    pub fields: &'a str,
    /// The value of the header `Authorization`.
    pub authorization: Option<&'a str>,
}

impl std::fmt::Debug for Form<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Form(..)")
    }
}

/// Reads documents of identity providers.
pub trait Fetch: std::fmt::Debug + Send + Sync {
    /// Returns a document, or the reason why it cannot be read.
    fn fetch<'a>(&'a self, wanted: Wanted<'a>) -> BoxFuture<'a, Result<Bytes, FetchError>>;
}

/// Reads documents over the network.
#[derive(Debug)]
pub struct Network(pub Arc<dyn Clock>);

impl Fetch for Network {
    fn fetch<'a>(&'a self, wanted: Wanted<'a>) -> BoxFuture<'a, Result<Bytes, FetchError>> {
        Box::pin(async move {
            tokio::select! {
                read = read(wanted) => read,
                () = self.0.sleep(PATIENCE) => Err("it did not answer in time".to_owned().into()),
            }
        })
    }
}

/// The parts of an address.
#[derive(Debug, PartialEq, Eq)]
struct Place {
    host: String,
    port: u16,
    is_plain: bool,
    path: String,
}

impl Place {
    /// Reads an address. Only providers that were registered with `http://` may use it.
    fn parse(wanted: &Wanted<'_>) -> Result<Self, String> {
        let invalid = || "its address is not valid".to_owned();
        let uri: Uri = wanted.url.parse().map_err(|_| invalid())?;
        let is_plain = match uri.scheme_str() {
            Some("https") => false,
            Some("http") if wanted.is_plain => true,
            _ => return Err("its address does not begin with https://".to_owned()),
        };
        let authority = uri.authority().ok_or_else(invalid)?;
        if authority.as_str().contains('@') {
            return Err(invalid());
        }
        let host = authority
            .host()
            .trim_start_matches('[')
            .trim_end_matches(']');
        Ok(Self {
            host: host.to_owned(),
            port: authority
                .port_u16()
                .unwrap_or(if is_plain { 80 } else { 443 }),
            is_plain,
            path: uri
                .path_and_query()
                .map_or("/", |path| path.as_str())
                .to_owned(),
        })
    }
}

/// Returns whether the server may connect to an address.
fn may_reach(address: IpAddr, is_plain: bool, is_foreign: bool) -> bool {
    let address = address.to_canonical();
    if is_foreign && is_internal(address) {
        return false;
    }
    if is_plain {
        address.is_loopback()
    } else {
        !is_special(address)
    }
}

async fn read(wanted: Wanted<'_>) -> Result<Bytes, FetchError> {
    let place = Place::parse(&wanted)?;
    let request =
        request(&place, wanted.form).ok_or_else(|| "its address is not valid".to_owned())?;
    let Place {
        host,
        port,
        is_plain,
        ..
    } = place;
    let is_foreign = wanted.is_foreign;
    let tls = (!is_plain).then(|| TrustedCertificates::Thumbprints(wanted.thumbprints.to_vec()));
    let may_reach = move |address| may_reach(address, is_plain, is_foreign);
    let client = HttpClient::new(HttpServer { host, port, tls }, may_reach);
    let response = client.send(request).await.map_err(String::from)?;
    let status = response.status();
    let body = Limited::new(response.into_body(), DOCUMENT_LEN_MAX);
    let body = body.collect().await.ok().map(Collected::to_bytes);
    // Some token endpoints send their errors with the status 200.
    if (status != StatusCode::OK || wanted.form.is_some())
        && let Some(error) = body.as_deref().and_then(error_in)
    {
        return Err(FetchError::Failed(error));
    }
    if status != StatusCode::OK {
        return Err(FetchError::Status(status));
    }
    Ok(body.ok_or_else(|| "its document is incomplete or too long".to_owned())?)
}

/// Describes the error response of OAuth in a document (RFC 6749, section 5.2).
fn error_in(document: &[u8]) -> Option<String> {
    let document: Value = serde_json::from_slice(document).ok()?;
    describe_error(|name| document.get(name)?.as_str())
}

/// Describes the error in the fields of a provider's response in one line of limited length. Returns `None` without an error.
pub fn describe_error<'t>(field: impl Fn(&str) -> Option<&'t str>) -> Option<String> {
    let fields = ["error", "error_description"].into_iter().filter_map(field);
    let texts: Vec<&str> = fields.filter(|text| !text.is_empty()).collect();
    let shown: String = texts.join(": ").chars().take(ERROR_LEN_MAX).collect();
    let shown = shown.replace(char::is_control, " ");
    (!shown.is_empty()).then(|| format!("it answered \"{shown}\""))
}

/// Creates a GET, or a POST of a form.
fn request(place: &Place, form: Option<Form<'_>>) -> Option<Request<Full<Bytes>>> {
    // Kubernetes serves its keys only with the second type (RFC 7517).
    let mut request = Request::get(&place.path)
        .header(ACCEPT, "application/json, application/jwk-set+json")
        .header(CONNECTION, "close");
    let mut body = Bytes::new();
    if let Some(form) = form {
        request = request
            .method(Method::POST)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        if let Some(authorization) = form.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        body = Bytes::copy_from_slice(form.fields.as_bytes());
    }
    request.body(Full::new(body)).ok()
}

/// Why a provider has returned no document.
#[derive(Debug, PartialEq, Eq)]
pub enum FetchError {
    /// The provider has responded with this status, and has not described an error.
    Status(StatusCode),
    /// Any other reason, for the operator.
    Failed(String),
}

impl From<String> for FetchError {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

impl From<FetchError> for String {
    fn from(error: FetchError) -> Self {
        match error {
            FetchError::Status(status) => {
                format!("it answered with the status {}", status.as_u16())
            }
            FetchError::Failed(why) => why,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(url: &str, is_plain: bool) -> Result<Place, String> {
        Place::parse(&Wanted {
            url,
            is_plain,
            is_foreign: false,
            thumbprints: &[],
            form: None,
        })
    }

    #[test]
    fn keys_are_accepted_in_their_own_media_type() {
        let place = place("https://id.example.com/keys", false).unwrap();
        let request = request(&place, None).unwrap();
        let accepted = request.headers()[ACCEPT].to_str().unwrap();
        assert!(accepted.contains("application/jwk-set+json"), "{accepted}");
    }

    #[test]
    fn the_error_of_a_provider_is_one_short_line() {
        let error = br#"{"error":"invalid_client","error_description":"Expired.\n\u001bRenew"}"#;
        let expected = "it answered \"invalid_client: Expired.  Renew\"";
        assert_eq!(error_in(error).unwrap(), expected);
        let long = serde_json::json!({ "error": "é".repeat(10_000) }).to_string();
        assert!(error_in(long.as_bytes()).unwrap().chars().count() < 2 * ERROR_LEN_MAX);
        for other in [r#"{"id_token":"a","error":""}"#, "<html>", "[]"] {
            assert_eq!(error_in(other.as_bytes()), None, "{other}");
        }
    }

    #[test]
    fn an_address_has_https_unless_it_was_registered_otherwise() {
        let secure = place("https://id.example.com/realms/a?b=c", false).unwrap();
        assert_eq!((secure.host.as_str(), secure.port), ("id.example.com", 443));
        assert_eq!(secure.path, "/realms/a?b=c");
        let local = place("http://[::1]:8080", true).unwrap();
        assert_eq!(
            (local.host.as_str(), local.port, local.path.as_str()),
            ("::1", 8080, "/")
        );
        for (url, is_plain) in [
            ("http://localhost", false),
            ("ftp://localhost", true),
            ("file:///etc/passwd", true),
            ("https://user@id.example.com", false),
            ("id.example.com", false),
            ("", false),
        ] {
            assert!(place(url, is_plain).is_err(), "{url}");
        }
    }

    #[test]
    fn addresses_of_the_machine_itself_and_of_its_links_are_special() {
        let may = |address: &str, is_plain| may_reach(address.parse().unwrap(), is_plain, false);
        for address in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert!(may(address, true) && may(address, false), "{address}");
        }
        for address in ["10.0.0.1", "192.0.2.1", "2001:db8::1"] {
            assert!(!may(address, true) && may(address, false), "{address}");
        }
        for address in [
            "169.254.169.254",
            "::ffff:169.254.169.254",
            "fe80::1",
            "0.0.0.0",
            "::",
            "224.0.0.1",
            "ff02::1",
            "255.255.255.255",
        ] {
            assert!(!may(address, true) && !may(address, false), "{address}");
        }
    }

    #[test]
    fn an_address_that_another_server_has_named_must_be_public() {
        let may = |address: &str, is_plain| may_reach(address.parse().unwrap(), is_plain, true);
        for address in ["192.0.2.1", "100.128.0.1", "2001:db8::1"] {
            assert!(may(address, false), "{address}");
        }
        for address in [
            "127.0.0.1",
            "::1",
            "::ffff:127.0.0.1",
            "10.0.0.1",
            "172.16.0.1",
            "192.168.0.1",
            "100.64.0.1",
            "fd00::1",
        ] {
            assert!(!may(address, true) && !may(address, false), "{address}");
        }
    }
}

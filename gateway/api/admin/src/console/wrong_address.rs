//! Responses to clients that have used the wrong host name or the wrong port.

use axum::body::Body;
use axum::response::IntoResponse as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_digest::Sha256;
use cairn_requests::json::JsonError;
use cairn_s3::{Code, S3Error, error};
use http::header::{
    ACCEPT, AUTHORIZATION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderMap, HeaderValue,
};
use http::{Request, Response, StatusCode};

use super::visit::{self, Visit, name_with_brackets};
use super::{BaseUrl, Console, forward, links};

const STYLE: &str = ":root{color-scheme:light dark}body{max-width:38rem;margin:15vh auto;padding:0 1rem;\
                     font:16px/1.6 system-ui,sans-serif}h1{font-size:1.4rem}pre{overflow-x:auto;padding:.8rem 1rem;\
                     border:1px solid #8888;border-radius:6px}";

/// Returns the page for a name that the console does not know, or `None` if the request does not ask for a page. The
/// console has to refuse such a name, because a foreign one can lead to its address; see `visit`.
pub(super) fn unknown_host(visit: &Visit, headers: &HeaderMap) -> Option<Response<Body>> {
    let accepted = headers.get(ACCEPT)?.to_str().ok()?;
    if !accepted.contains("text/html") {
        return None;
    }
    let url = plain_url(&visit.url);
    let url = url.unwrap_or_else(|| "https://console.example.com".to_owned());
    let content = format!(
        "<h1>The console does not know this address</h1>\n\
         <p>It answers to IP addresses and to <code>localhost</code>. For a name, start the server with this option:</p>\n\
         <pre>--console-url {url}</pre>\n\
         <p>or with this variable:</p>\n<pre>CAIRN_CONSOLE_URL={url}</pre>\n\
         <p>The address must be the one in the address bar of the browser, with its path. Behind a proxy with HTTPS, it begins with \
         <code>https://</code>.</p>"
    );
    Some(page(StatusCode::MISDIRECTED_REQUEST, &content))
}

/// Returns the page for a browser that has opened the S3 port, or `None` for other clients. It has the status of the
/// anonymous `ListBuckets` that it replaces, and does not redirect, because the browser may be unable to reach the console.
pub(super) fn browser_on_s3_port(
    console: &Console,
    request: &Request<Body>,
) -> Option<Response<Body>> {
    // Java's HTTP client accepts `text/html` too.
    let accepted = request.headers().get(ACCEPT)?.to_str().ok()?;
    if !accepted.contains("application/xhtml+xml") || request.headers().contains_key(AUTHORIZATION)
    {
        return None;
    }
    let seen = Visit::of(request, &console.settings).url;
    let url = console.settings.url.clone().or_else(|| {
        let address = console.address?;
        let host = if address.ip().is_unspecified() {
            format!(
                "{}:{}",
                name_with_brackets(seen.authority()),
                address.port()
            )
        } else {
            address.to_string()
        };
        Some(BaseUrl::new(seen.is_secure(), &host))
    })?;
    let is_loopback = console
        .address
        .is_some_and(|address| address.ip().is_loopback());
    let reach = if is_loopback && console.settings.url.is_none() {
        " It accepts connections only from the server's own machine."
    } else {
        ""
    };
    let url = plain_url(&url)?;
    let content = format!(
        "<h1>This is Cairn's S3 endpoint</h1>\n<p>Use this address in S3 clients and SDKs.</p>\n\
         <p>The web console is at <a href=\"{url}/\">{url}</a>.{reach}</p>"
    );
    Some(page(StatusCode::FORBIDDEN, &content))
}

/// Refuses a signed request to the console in the format that its client reads. Returns `None` for other requests.
pub(super) fn client_on_console_port(
    console: &Console,
    visit: &Visit,
    request: &Request<Body>,
) -> Option<Response<Body>> {
    let headers = request.headers();
    if !headers.get(AUTHORIZATION)?.as_bytes().starts_with(b"AWS")
        || headers.contains_key(visit::OWN)
    {
        return None;
    }
    let url = links::s3_url(&console.settings, visit);
    let message = format!("This port serves the web console. Use the S3 endpoint {url} instead.");
    let refused = S3Error::because(Code::InvalidRequest, message);
    if request.uri().path().starts_with(forward::JSON_API) {
        return Some(JsonError::from(refused).into_response());
    }
    let context = error::Context {
        request_id: "",
        host_id: None,
    };
    Some(error::respond(&refused, request.method(), &context).map(Body::from))
}

/// Only characters of host names and addresses become a part of a page.
fn plain_url(url: &BaseUrl) -> Option<String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte);
    let host = url.authority();
    (!host.is_empty() && host.bytes().all(is_plain)).then(|| url.to_string())
}

fn page(status: StatusCode, content: &str) -> Response<Body> {
    let mut response = Response::new(Body::from(format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>Cairn</title>\n<style>{STYLE}</style>\n{content}\n</html>\n"
    )));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("text/html; charset=utf-8");
    headers.insert(CONTENT_TYPE, kind);
    // Nothing but this style has an effect.
    let style = STANDARD.encode(Sha256::of(STYLE.as_bytes()));
    let policy =
        format!("sandbox; default-src 'none'; style-src 'sha256-{style}'; frame-ancestors 'none'");
    if let Ok(policy) = HeaderValue::try_from(policy) {
        headers.insert(CONTENT_SECURITY_POLICY, policy);
    }
    response
}

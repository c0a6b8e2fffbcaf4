//! The page for browsers that reach the console by a name that it does not know.
//!
//! The console has to refuse such a name, because a foreign one can lead to its address; see `visit`.

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_digest::Sha256;
use http::header::{ACCEPT, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderMap, HeaderValue};
use http::{Response, StatusCode};

use super::visit::Visit;

const STYLE: &str = ":root{color-scheme:light dark}body{max-width:38rem;margin:15vh auto;padding:0 1rem;\
                     font:16px/1.6 system-ui,sans-serif}h1{font-size:1.4rem}pre{overflow-x:auto;padding:.8rem 1rem;\
                     border:1px solid #8888;border-radius:6px}";

/// Returns the page, or `None` if the request does not ask for one.
pub(super) fn page(visit: &Visit, headers: &HeaderMap) -> Option<Response<Body>> {
    let accepted = headers.get(ACCEPT)?.to_str().ok()?;
    if !accepted.contains("text/html") {
        return None;
    }
    // Only characters of host names and addresses become a part of the page.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte);
    let url = Some(visit.url.to_string());
    let host = visit.url.authority();
    let url = url.filter(|_| !host.is_empty() && host.bytes().all(is_plain));
    let url = url.unwrap_or_else(|| "https://console.example.com".to_owned());
    let page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>Cairn</title>\n<style>{STYLE}</style>\n\
         <h1>The console does not know this address</h1>\n\
         <p>It answers to IP addresses and to <code>localhost</code>. For a name, start the server with this option:</p>\n\
         <pre>--console-url {url}</pre>\n\
         <p>or with this variable:</p>\n<pre>CAIRN_CONSOLE_URL={url}</pre>\n\
         <p>The address must be the one in the address bar of the browser, with its path. Behind a proxy with HTTPS, it begins with \
         <code>https://</code>.</p>\n</html>\n"
    );
    let mut response = Response::new(Body::from(page));
    *response.status_mut() = StatusCode::MISDIRECTED_REQUEST;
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
    Some(response)
}

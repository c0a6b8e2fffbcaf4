//! What the console has to know about a request of a browser.
//!
//! Cookies do not belong to a port, and other pages can make a browser send requests. The console therefore answers a
//! request with the permissions of a user only if one of its own scripts has sent it:
//!
//! - The cookie has `SameSite=Strict`, so pages of other sites do not cause its use.
//! - The request has a header that pages of other origins, for example on another port of the same host, cannot send:
//!   the browser would first ask for permission, which the console never gives.
//! - The browser names the console itself as the origin, if it names one.
//! - The host must be that of the console. Otherwise a foreign name that leads to this address would be the same origin.

use std::net::IpAddr;

use cairn_requests::Client;
use cairn_requests::json::JsonError;
use http::header::{COOKIE, HOST, HeaderMap, HeaderValue, ORIGIN, SET_COOKIE};
use http::uri::Authority;
use http::{Request, Response, StatusCode};

use super::settings::{BaseUrl, ConsoleSettings};

/// The header that the scripts of the console send.
pub(super) const OWN: &str = "x-cairn-console";
/// The header with which browsers say where a request comes from.
const FETCH_SITE: &str = "sec-fetch-site";

/// The maximum length of a cookie. Browsers accept 4,096 bytes, together with the name. Longer values are divided into
/// several cookies.
const COOKIE_LEN_MAX: usize = 3_800;
/// The maximum number of cookies for one value. Temporary credentials with the longest session policies need three.
const COOKIES_MAX: usize = 3;

/// A request of a browser.
#[derive(Debug)]
pub(super) struct Visit {
    /// How the client reached the console.
    pub(super) client: Client,
    /// The address of the console, as the browser knows it.
    pub(super) url: BaseUrl,
    /// Whether the operator has named this address.
    is_named: bool,
    headers: HeaderMap,
}

/// The cookies of the console.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cookie {
    /// The session.
    Session,
    /// What the console has to remember while the user is at the identity provider.
    Provider,
}

impl Visit {
    pub(super) fn of<B>(request: &Request<B>, settings: &ConsoleSettings) -> Self {
        let client = Client::of(request.extensions());
        let host = request.headers().get(HOST);
        let host = host.and_then(|host| host.to_str().ok());
        // HTTP/2 has the host in the URI.
        let authority = request.uri().authority().map(Authority::as_str);
        let host = authority.or(host).unwrap_or_default();
        let seen = BaseUrl::new(client.is_secure, host);
        let named = settings.url.as_ref();
        let named = named.filter(|named| named.authority() == seen.authority());
        Self {
            client,
            // A proxy in front of the console may have ended TLS.
            url: named.cloned().unwrap_or(seen),
            is_named: named.is_some(),
            headers: request.headers().clone(),
        }
    }

    /// Returns the path of the first page, as the browser knows it.
    pub(super) fn home(&self) -> String {
        format!("{}/", self.url.path())
    }

    /// Refuses a host that does not belong to the console.
    pub(super) fn check_host(&self) -> Result<(), JsonError> {
        let host = self.url.authority();
        let name = name_of(host);
        let is_local = name == "localhost" || name.ends_with(".localhost");
        let is_address = name.parse::<IpAddr>().is_ok();
        if is_local || is_address || self.is_named {
            return Ok(());
        }
        let message = format!(
            "The console does not know the host {host:?}. If it is right, start the server with --console-url \
             (CAIRN_CONSOLE_URL) and this address."
        );
        let status = StatusCode::MISDIRECTED_REQUEST;
        Err(JsonError::new(status, "UnknownHost", message))
    }

    /// Refuses a request that no script of the console has sent.
    pub(super) fn check_page(&self) -> Result<(), JsonError> {
        let text = |name: &str| self.headers.get(name).and_then(|value| value.to_str().ok());
        let is_own_origin = |origin: &str| {
            let host = origin.split_once("://").map_or("", |(_, host)| host);
            host.eq_ignore_ascii_case(self.url.authority())
        };
        let is_own = self.headers.contains_key(OWN)
            && text(FETCH_SITE).is_none_or(|site| site == "same-origin")
            && text(ORIGIN.as_str()).is_none_or(is_own_origin);
        if is_own {
            Ok(())
        } else {
            let message = "only the pages of the console can send this request";
            Err(JsonError::new(
                StatusCode::FORBIDDEN,
                "ForeignPage",
                message,
            ))
        }
    }

    /// Returns the cookie of the session.
    pub(super) fn session(&self) -> Option<String> {
        let parts = (0..COOKIES_MAX).map_while(|part| self.part(Cookie::Session, part));
        Some(parts.collect::<String>()).filter(|session| !session.is_empty())
    }

    /// Returns the value of a short cookie.
    pub(super) fn cookie(&self, cookie: Cookie) -> Option<&str> {
        self.part(cookie, 0)
    }

    fn part(&self, cookie: Cookie, part: usize) -> Option<&str> {
        let name = self.name(cookie, part);
        let lines = self.headers.get_all(COOKIE).into_iter();
        let mut pairs = lines
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(';'))
            .filter_map(|pair| pair.trim().split_once('='));
        pairs
            .find(|(found, _)| *found == name)
            .map(|(_, value)| value)
    }

    /// Sets a cookie, or deletes it if its value is empty.
    pub(super) fn set_cookie<B>(
        &self,
        response: &mut Response<B>,
        cookie: Cookie,
        value: &str,
        seconds: u64,
    ) {
        let site = match cookie {
            Cookie::Session => "Strict",
            // The provider sends the browser back, which is a request from another site.
            Cookie::Provider => "Lax",
        };
        let secure = if self.url.is_secure() { "; Secure" } else { "" };
        for part in 0..COOKIES_MAX {
            let begin = value.len().min(part * COOKIE_LEN_MAX);
            let end = value.len().min(begin + COOKIE_LEN_MAX);
            let text = value.get(begin..end).unwrap_or_default();
            // An earlier value may have been longer.
            if part > 0 && text.is_empty() && self.part(cookie, part).is_none() {
                continue;
            }
            let seconds = if text.is_empty() { 0 } else { seconds };
            let line = format!(
                "{}={text}; Path={}; HttpOnly; SameSite={site}; Max-Age={seconds}{secure}",
                self.name(cookie, part),
                self.home()
            );
            if let Ok(line) = HeaderValue::try_from(line) {
                response.headers_mut().append(SET_COOKIE, line);
            }
        }
    }

    /// Returns the name of a cookie. It contains the port and the path, because the consoles of several servers on one host
    /// can get the cookies of each other.
    fn name(&self, cookie: Cookie, part: usize) -> String {
        let host = self.url.authority();
        let port = host
            .strip_prefix(name_with_brackets(host))
            .unwrap_or_default();
        let port = port.trim_start_matches(':');
        let path = self.url.path().replace('/', ".");
        let prefix = match (self.url.is_secure(), path.is_empty()) {
            (false, _) => "",
            // Only the console itself can set a cookie with this prefix, and only over HTTPS.
            (true, true) => "__Host-",
            // `__Host-` demands `Path=/`, with which the other applications on the host would get the session.
            (true, false) => "__Secure-",
        };
        let what = match cookie {
            Cookie::Session => "session",
            Cookie::Provider => "provider",
        };
        let part = if part > 0 {
            format!("-{part}")
        } else {
            String::new()
        };
        format!("{prefix}cairn-{what}{port}{path}{part}")
    }
}

/// Returns the name in a host that can have a port.
pub(super) fn name_of(host: &str) -> &str {
    let name = name_with_brackets(host);
    name.trim_start_matches('[').trim_end_matches(']')
}

/// Returns the name in a host that can have a port. An IPv6 address keeps its brackets.
pub(super) fn name_with_brackets(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> ConsoleSettings {
        ConsoleSettings {
            url: Some(BaseUrl::parse("https://console.example.com").unwrap()),
            ..ConsoleSettings::default()
        }
    }

    fn visit(host: &str, headers: &[(&'static str, &str)]) -> Visit {
        let mut request = Request::builder().uri("/").header(HOST, host);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        Visit::of(&request.body(()).unwrap(), &settings())
    }

    #[test]
    fn foreign_hosts_are_refused() {
        let knows = |host| visit(host, &[]).check_host().is_ok();
        for host in [
            "127.0.0.1:9001",
            "[::1]:9001",
            "10.0.0.7",
            "LocalHost:9001",
            "a.localhost",
            "Console.Example.com",
        ] {
            assert!(knows(host), "{host}");
        }
        for host in [
            "",
            "example.com",
            "console.example.com.evil.test",
            "console.example.com:9001",
            "127.0.0.1.evil.test:9001",
            "localhost.evil.test",
        ] {
            assert!(!knows(host), "{host}");
        }
    }

    #[test]
    fn only_own_pages_send_requests() {
        let is_own = |headers: &[_]| visit("127.0.0.1:9001", headers).check_page().is_ok();
        let own = (OWN, "1");
        assert!(is_own(&[own]));
        assert!(is_own(&[
            own,
            (FETCH_SITE, "same-origin"),
            ("origin", "http://127.0.0.1:9001")
        ]));
        for headers in [
            &[][..],
            &[(FETCH_SITE, "same-origin")],
            &[own, (FETCH_SITE, "same-site")],
            &[own, (FETCH_SITE, "none")],
            &[own, ("origin", "http://127.0.0.1:9000")],
            &[own, ("origin", "null")],
        ] {
            assert!(!is_own(headers), "{headers:?}");
        }
    }

    #[test]
    fn each_port_has_its_own_cookies() {
        let cookies = (
            "cookie",
            "a=b; cairn-session9001=first; cairn-session9002=second",
        );
        let session = |host| visit(host, &[cookies]).session();
        assert_eq!(session("127.0.0.1:9001").as_deref(), Some("first"));
        assert_eq!(session("[::1]:9002").as_deref(), Some("second"));
        assert_eq!(session("localhost"), None);
        let set = |host| {
            let mut response = Response::new(());
            visit(host, &[]).set_cookie(&mut response, Cookie::Session, "id", 60);
            response.headers()[SET_COOKIE].to_str().unwrap().to_owned()
        };
        assert_eq!(
            set("localhost:9001"),
            "cairn-session9001=id; Path=/; HttpOnly; SameSite=Strict; Max-Age=60"
        );
        assert_eq!(
            set("console.example.com"),
            "__Host-cairn-session=id; Path=/; HttpOnly; SameSite=Strict; Max-Age=60; Secure"
        );
    }

    #[test]
    fn cookies_stay_below_the_path_of_the_console() {
        let settings = ConsoleSettings {
            url: Some(BaseUrl::parse_console("https://example.com/minio/ui/").unwrap()),
            ..ConsoleSettings::default()
        };
        let request = Request::get("/").header(HOST, "example.com");
        let visit = Visit::of(&request.body(()).unwrap(), &settings);
        let mut response = Response::new(());
        visit.set_cookie(&mut response, Cookie::Session, "id", 60);
        assert_eq!(
            response.headers()[SET_COOKIE],
            "__Secure-cairn-session.minio.ui=id; Path=/minio/ui/; HttpOnly; SameSite=Strict; Max-Age=60; Secure"
        );
    }

    #[test]
    fn a_long_session_is_divided_into_cookies() {
        let long: String = ('a'..='z').cycle().take(COOKIE_LEN_MAX + 10).collect();
        let set = |known: &str, value: &str| {
            let mut response = Response::new(());
            let visit = visit("localhost:9001", &[("cookie", known)]);
            visit.set_cookie(&mut response, Cookie::Session, value, 60);
            let lines = response.headers().get_all(SET_COOKIE).into_iter();
            let lines = lines.map(|line| line.to_str().unwrap().to_owned());
            lines.collect::<Vec<String>>()
        };
        let lines = set("", &long);
        assert!(lines.iter().all(|line| line.len() < 4_096));
        let pairs: Vec<&str> = lines
            .iter()
            .filter_map(|line| line.split(';').next())
            .collect();
        let known = pairs.join("; ");
        let visit = visit("localhost:9001", &[("cookie", &known)]);
        assert_eq!(visit.session(), Some(long));
        let shorter = set(&known, "short");
        assert!(shorter[0].starts_with("cairn-session9001=short;"));
        assert!(
            shorter[1].starts_with("cairn-session9001-1=;") && shorter[1].contains("Max-Age=0")
        );
    }
}

//! The proxy through which a process sends its HTTP requests to other servers.
//!
//! By default, the proxy is asked with `CONNECT` for an address that was checked, also for plain HTTP. If it got the host
//! name, it could find another address for it. Many company networks allow neither that nor outside DNS, so an operator
//! can leave the names to the proxy.

use std::error::Error as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};

use cairn_model::typed;
use http::Uri;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::{ServiceExt as _, service_fn};

use super::ProxyExceptions;

/// Like the trusted authorities, the proxy belongs to the machine, and so to all requests of the process.
static INSTALLED: OnceLock<OutboundProxy> = OnceLock::new();

/// Stands for the unknown address of a name. It is never contacted.
const ANY_PUBLIC_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// How a proxy is told the target of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyMode {
    /// `CONNECT` with an address that this process has resolved and checked.
    Address,
    /// The host of the URL: in an ordinary proxy request for HTTP, and with `CONNECT` for HTTPS.
    Name,
}

impl ProxyMode {
    /// Reads `address` or `name`.
    ///
    /// # Errors
    /// Any other text.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "address" => Ok(Self::Address),
            "name" => Ok(Self::Name),
            _ => Err("the modes are address and name".to_owned()),
        }
    }
}

/// Which requests take which proxy.
#[derive(Clone, Debug)]
pub struct OutboundProxy {
    proxies: Arc<Matcher>,
    exceptions: ProxyExceptions,
    mode: ProxyMode,
}

impl OutboundProxy {
    /// Reads the URL of a proxy, or `env` for the usual environment variables, whose values `variable` returns.
    ///
    /// # Errors
    /// What is wrong. It does not repeat the URL, which can contain a password.
    pub fn parse(
        text: &str,
        variable: impl Fn(&str) -> Result<Option<String>, String>,
    ) -> Result<Self, String> {
        let text = typed::trim(text);
        if !text.eq_ignore_ascii_case("env") {
            check_url(text)?;
            return Ok(Self {
                proxies: Arc::new(Matcher::builder().all(text).build_lossy()),
                exceptions: ProxyExceptions::default(),
                mode: ProxyMode::Address,
            });
        }
        let first = |names: &[&str], check: fn(&str) -> Result<(), String>| {
            for name in names {
                if let Some(value) = variable(name)?.filter(|value| !value.is_empty()) {
                    check(&value).map_err(|why| format!("{name}: {why}"))?;
                    return Ok(value);
                }
            }
            Ok::<_, String>(String::new())
        };
        let url = |lower, upper| first(&[lower, upper, "all_proxy", "ALL_PROXY"], check_url);
        let exceptions = first(&["no_proxy", "NO_PROXY"], |_| Ok(()))?;
        let proxies = Matcher::builder()
            .http(url("http_proxy", "HTTP_PROXY")?)
            .https(url("https_proxy", "HTTPS_PROXY")?);
        Ok(Self {
            proxies: Arc::new(proxies.build_lossy()),
            exceptions: ProxyExceptions::parse(&exceptions),
            mode: ProxyMode::Address,
        })
    }

    /// Chooses how the proxy is told the targets.
    #[must_use]
    pub fn with_mode(self, mode: ProxyMode) -> Self {
        Self { mode, ..self }
    }

    /// Makes this the proxy of the process. This must happen before its services start.
    ///
    /// # Errors
    /// The process has a proxy already.
    pub fn install(self) -> Result<(), String> {
        let installed = INSTALLED.set(self);
        installed.map_err(|_| "the process has a proxy already".to_owned())
    }

    pub(super) fn installed() -> Option<Self> {
        INSTALLED.get().cloned()
    }

    /// Returns the proxy that gets the host of a server. `None` means that this process resolves and checks the host.
    ///
    /// A name is left to the proxy only if the caller accepts public addresses. So secrets that may travel as plain HTTP
    /// only on this machine never reach the proxy.
    pub(super) fn by_name(
        &self,
        server: &Uri,
        may_reach: impl Fn(IpAddr) -> bool,
    ) -> Option<Intercept> {
        if self.mode == ProxyMode::Address || self.exceptions.contains(server) {
            return None;
        }
        let host = server.host()?.trim_matches(['[', ']']);
        let last_label = host.trim_end_matches('.').rsplit('.').next()?;
        let address = match host.parse::<IpAddr>() {
            Ok(address) => address.to_canonical(),
            Err(_) if last_label.eq_ignore_ascii_case("localhost") => return None,
            // Resolvers also read hosts such as `127.1` as addresses.
            Err(_)
                if host.contains(':')
                    || last_label.starts_with(|first: char| first.is_ascii_digit()) =>
            {
                return None;
            }
            Err(_) => ANY_PUBLIC_ADDRESS,
        };
        if address.is_loopback() || address.is_unspecified() || !may_reach(address) {
            return None;
        }
        self.proxies.intercept(server)
    }

    /// Returns the proxy for one address of a server. An exception can name the host or the address.
    pub(super) fn towards(&self, server: &Uri, address: SocketAddr) -> Option<Intercept> {
        let ip = address.ip().to_canonical();
        if ip.is_loopback() || ip.is_unspecified() {
            return None;
        }
        let address = SocketAddr::new(ip, address.port());
        let by_address = format!("{}://{address}", server.scheme_str()?);
        let by_address: Uri = by_address.parse().ok()?;
        if self.exceptions.contains(server) || self.exceptions.contains(&by_address) {
            return None;
        }
        self.proxies.intercept(server)
    }
}

/// The matcher ignores a URL that it cannot read, and requests would then pass the proxy by.
fn check_url(text: &str) -> Result<(), String> {
    let wrong = "a proxy is written as http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters of the password percent-encoded";
    let uri: Uri = text.parse().map_err(|_| wrong)?;
    if let Some(scheme) = uri.scheme_str().filter(|scheme| *scheme != "http") {
        return Err(format!(
            "proxies with {scheme}:// are not supported: name one with http://, which also carries HTTPS"
        ));
    }
    let authority = uri.authority().ok_or(wrong)?;
    let has_usual_port = uri.scheme().is_some() && authority.as_str().ends_with(authority.host());
    let is_valid = !authority.host().is_empty()
        && (has_usual_port || matches!(authority.port_u16(), Some(1..)))
        && matches!(uri.path(), "" | "/")
        && !text.contains(['?', '#'])
        && text.matches('@').count() <= 1;
    if is_valid {
        Ok(())
    } else {
        Err(wrong.to_owned())
    }
}

/// Asks a proxy for a connection to `HOST:PORT`.
pub(super) async fn tunnel(proxy: Intercept, address: String) -> Result<TcpStream, String> {
    let mut tunnel = Tunnel::new(proxy.uri().clone(), service_fn(connect));
    if let Some(credentials) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    let target = Uri::try_from(address.as_str()).map_err(|error| error.to_string())?;
    let opened = tunnel.oneshot(target).await;
    opened.map(TokioIo::into_inner).map_err(|error| {
        let proxy = proxy.uri();
        match error.source() {
            Some(why) => format!("the proxy {proxy} cannot be used: {why}"),
            None => format!("the proxy {proxy} refuses CONNECT {address} ({error}): check its rules, and --outbound-proxy-mode"),
        }
    })
}

/// Connects to a proxy for ordinary proxy requests.
pub(super) async fn open(proxy: &Intercept) -> Result<TcpStream, String> {
    let opened = connect(proxy.uri().clone()).await.map(TokioIo::into_inner);
    opened.map_err(|why| format!("the proxy {} cannot be used: {why}", proxy.uri()))
}

async fn connect(proxy: Uri) -> Result<TokioIo<TcpStream>, String> {
    let host = proxy.host().unwrap_or_default().trim_matches(['[', ']']);
    let socket = super::connect(host, proxy.port_u16().unwrap_or(80), |_| true).await?;
    Ok(TokioIo::new(socket))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    fn parse(text: &str, variables: &[(&str, &str)]) -> Result<OutboundProxy, String> {
        OutboundProxy::parse(text, |name| {
            let found = variables.iter().find(|(set, _)| *set == name);
            Ok(found.map(|(_, value)| (*value).to_owned()))
        })
    }

    fn way(proxy: &OutboundProxy, server: &str, address: &str) -> String {
        let chosen = proxy.towards(&server.parse().unwrap(), address.parse().unwrap());
        chosen.map_or("direct".to_owned(), |proxy| proxy.uri().to_string())
    }

    #[test]
    fn a_named_proxy_gets_everything_but_loopback() {
        let proxy = parse("http://me:secret@p:1", &[("no_proxy", "*")]).unwrap();
        assert!(!format!("{proxy:?}").contains("secret"));
        for address in ["192.0.2.1:80", "[2001:db8::1]:80"] {
            assert_eq!(way(&proxy, "http://a.test", address), "http://p:1/");
        }
        for address in ["127.0.0.2:80", "[::1]:80", "[::ffff:127.0.0.1]:80"] {
            assert_eq!(way(&proxy, "http://a.test", address), "direct");
        }
    }

    #[test]
    fn variables_choose_by_scheme_name_and_address() {
        let secure = ("HTTPS_PROXY", "p:1");
        let exceptions = ("no_proxy", ".own.test, 10.0.0.0/8");
        let proxy = parse("env", &[("https_proxy", ""), secure, exceptions]).unwrap();
        for (server, address, expected) in [
            ("https://a.test", "192.0.2.1:443", "http://p:1/"),
            ("http://a.test", "192.0.2.1:80", "direct"),
            ("https://a.own.test", "192.0.2.1:443", "direct"),
            ("https://a.test", "10.1.1.1:443", "direct"),
        ] {
            assert_eq!(way(&proxy, server, address), expected, "{server}");
        }
        let proxy = parse("env", &[secure, ("NO_PROXY", "*")]).unwrap();
        assert_eq!(way(&proxy, "https://192.0.2.1", "192.0.2.1:443"), "direct");
    }

    #[test]
    fn a_proxy_that_cannot_be_used_is_refused_without_its_password() {
        for url in [
            "yes",
            "socks5://me:secret@p:1",
            "https://p:1",
            "http://p:99999",
            "http://p:1/proxy.pac",
            "http://me:secret@x@p:1",
            "http://:1",
        ] {
            assert!(!parse(url, &[]).unwrap_err().contains("secret"), "{url}");
            let why = parse("env", &[("ALL_PROXY", url)]).unwrap_err();
            assert!(why.starts_with("ALL_PROXY: "), "{why}");
        }
    }

    #[tokio::test]
    async fn the_proxy_is_asked_for_the_address_and_its_refusal_is_named() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://me:a%40b@{}", listener.local_addr().unwrap());
        let address = "[2001:db8::1]:443".parse().unwrap();
        let server = Uri::from_static("https://a.test");
        let proxy = parse(&url, &[]).unwrap().towards(&server, address).unwrap();
        let refuse = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            socket.write_all(b"HTTP/1.1 407 No\r\n\r\n").await.unwrap();
            head
        };
        let (opened, head) = tokio::join!(tunnel(proxy, address.to_string()), refuse);
        assert!(head.starts_with("CONNECT [2001:db8::1]:443 "), "{head}");
        assert!(head.contains("Basic bWU6YUBi"), "{head}");
        assert!(opened.unwrap_err().contains("authorization required"));
    }

    #[test]
    fn names_are_left_to_the_proxy_only_on_request_and_addresses_are_still_checked() {
        let usual = parse("env", &[("all_proxy", "p:1"), ("no_proxy", ".own.test")]).unwrap();
        let named = usual.clone().with_mode(ProxyMode::Name);
        let url = |host: &str| format!("http://{host}:9000").parse::<Uri>().unwrap();
        let is_public = |address| crate::outbound::may_reach(address, false);
        for host in ["a.test", "192.0.2.7", "[2001:db8::1]"] {
            assert!(named.by_name(&url(host), is_public).is_some(), "{host}");
            assert!(usual.by_name(&url(host), is_public).is_none(), "{host}");
            assert!(
                named
                    .by_name(&url(host), |address| address.is_loopback())
                    .is_none()
            );
        }
        for host in [
            "a.own.test",
            "LOCALHOST.",
            "127.1",
            "[::1]",
            "10.0.0.1",
            "[::ffff:10.0.0.1]",
        ] {
            assert!(named.by_name(&url(host), is_public).is_none(), "{host}");
        }
    }
}

//! Uses the proxy of the environment as aws-cli does: a tunnel for HTTPS, and ordinary proxy requests for plain HTTP.
//!
//! ureq takes any of the variables for any scheme. It also asks for a tunnel for plain HTTP, which most proxies refuse.

mod forwarding;

use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use cairn_remote::ProxyExceptions;
use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

pub(super) use self::forwarding::ForwardingClient;
use super::AwsUse;
use super::profiles::first_variable;
use crate::{Fatal, console};

/// How long a command waits for a direct connection if it could also use the proxy of another scheme.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) enum Route {
    Direct,
    Tunnel(Proxy),
    Forwarded(Proxy),
}

/// Returns the route to a store on another machine.
pub(super) fn route(store: &Uri, aws_use: AwsUse) -> Result<Route, Fatal> {
    let exceptions = first_variable(&["no_proxy", "NO_PROXY"])?.unwrap_or_default();
    if ProxyExceptions::parse(&exceptions).contains(store) {
        return Ok(Route::Direct);
    }
    let is_plain = store.scheme_str() == Some("http");
    let name = if is_plain {
        "http_proxy"
    } else {
        "https_proxy"
    };
    let url = first_variable(&[name, &name.to_ascii_uppercase(), "all_proxy", "ALL_PROXY"])?;
    let unusable = || {
        Fatal::new(
            format_args!("{name} or all_proxy"),
            "a proxy is http://HOST:PORT",
        )
    };
    match url.map(|url| Proxy::new(&url)) {
        Some(Ok(proxy)) if is_plain && proxy.protocol() == ProxyProtocol::Http => {
            Ok(Route::Forwarded(proxy))
        }
        Some(Ok(proxy)) if !is_plain && has_tunnels(&proxy) => Ok(Route::Tunnel(proxy)),
        None if aws_use == AwsUse::ByDefault => Ok(Route::Direct),
        Some(_) if aws_use == AwsUse::ByDefault => Err(unusable()),
        None => Ok(direct_or_any_proxy(store, name)),
        Some(_) => {
            console::notice(format_args!("cairn: warning: {}", unusable()));
            Ok(direct_or_any_proxy(store, name))
        }
    }
}

fn has_tunnels(proxy: &Proxy) -> bool {
    matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https)
}

/// The administrative commands of release 0.2.0 take any proxy variable for any scheme. Scripts that reach their store
/// only in that way keep working.
fn direct_or_any_proxy(store: &Uri, variable: &str) -> Route {
    match Proxy::try_from_env().filter(has_tunnels) {
        Some(proxy) if !accepts_connections(store) => {
            console::notice(format_args!(
                "cairn: warning: the store accepts no direct connection, so this command tries the proxy {}:{}. Set {variable} to use that proxy for all commands",
                proxy.host(),
                proxy.port()
            ));
            Route::Tunnel(proxy)
        }
        _ => Route::Direct,
    }
}

fn accepts_connections(store: &Uri) -> bool {
    let host = store.host().unwrap_or_default().trim_matches(['[', ']']);
    let usual = if store.scheme_str() == Some("http") {
        80
    } else {
        443
    };
    let addresses = (host, store.port_u16().unwrap_or(usual)).to_socket_addrs();
    let mut addresses = addresses.into_iter().flatten();
    addresses.any(|address| TcpStream::connect_timeout(&address, DIRECT_TIMEOUT).is_ok())
}

//! Uses the proxy of the environment as aws-cli does: a tunnel for HTTPS, and ordinary proxy requests for plain HTTP.
//!
//! ureq takes any of the variables for any scheme. It also asks for a tunnel for plain HTTP, which most proxies refuse.

mod forwarding;

use cairn_remote::ProxyExceptions;
use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

pub(super) use self::forwarding::ForwardingClient;
use super::profiles::first_variable;
use crate::Fatal;

pub(super) enum Route {
    Direct,
    Tunnel(Proxy),
    Forwarded(Proxy),
}

/// Returns the route to a store on another machine.
pub(super) fn route(store: &Uri) -> Result<Route, Fatal> {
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
    match url.map(|url| Proxy::new(&url)) {
        Some(Ok(proxy)) if is_plain && proxy.protocol() == ProxyProtocol::Http => {
            Ok(Route::Forwarded(proxy))
        }
        Some(Ok(proxy)) if !is_plain && has_tunnels(&proxy) => Ok(Route::Tunnel(proxy)),
        Some(_) => Err(Fatal::new(
            format_args!("{name} or all_proxy"),
            "a proxy is http://HOST:PORT",
        )),
        None => Ok(Route::Direct),
    }
}

fn has_tunnels(proxy: &Proxy) -> bool {
    matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https)
}

//! Connections to servers outside of the cluster, such as identity providers, the targets of notifications, and Vault.
//!
//! A host name can lead anywhere. A caller therefore decides about each address that the name has, and the connection
//! goes to an address that was accepted, unless the operator leaves names to a proxy.

mod client;
mod no_proxy;
mod proxy;

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use cairn_rpc::sockets;
use cairn_world::real::RealClock;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(crate) use self::client::{HttpClient, HttpServer};
pub use self::no_proxy::ProxyExceptions;
pub use self::proxy::{OutboundProxy, ProxyMode};
use crate::trust::{ServerName, TrustedCertificates};

/// Why another server has not responded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OutboundError {
    /// The host has no address that the caller accepts.
    #[error("the server does not connect to this address")]
    OutOfReach,
    #[error("{0}")]
    Failed(String),
}

impl OutboundError {
    /// Returns the text. If the address was refused, the text ends with the `advice`, if there is any.
    pub(crate) fn advise(self, advice: Option<&str>) -> String {
        match (&self, advice) {
            (Self::OutOfReach, Some(advice)) => format!("{self}: {advice}"),
            _ => self.to_string(),
        }
    }
}

impl From<String> for OutboundError {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

impl From<OutboundError> for String {
    fn from(error: OutboundError) -> Self {
        error.to_string()
    }
}

/// Returns whether an address belongs to the machine itself or to a private network.
pub(crate) fn is_internal(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => {
            let [first, second, ..] = v4.octets();
            let is_shared = first == 100 && (64..128).contains(&second);
            v4.is_private() || v4.is_loopback() || is_shared
        }
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unique_local(),
    }
}

/// Returns whether an address names no single server, or one that only this link has. Cloud providers use link-local
/// addresses for the credentials of machines.
pub(crate) fn is_special(address: IpAddr) -> bool {
    let is_of_link = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    is_of_link || address.is_unspecified() || address.is_multicast()
}

/// Returns whether the server connects to an address that an operator has named.
pub(crate) fn may_reach(address: IpAddr, allows_private: bool) -> bool {
    let address = address.to_canonical();
    !is_special(address) && (allows_private || !is_internal(address))
}

/// Returns the addresses of a host that `may_reach` accepts. There is at least one.
pub(crate) async fn find(
    host: &str,
    port: u16,
    may_reach: impl Fn(IpAddr) -> bool,
) -> Result<Vec<SocketAddr>, OutboundError> {
    let found = tokio::net::lookup_host((host, port)).await;
    let found = found.map_err(|_| "its host name cannot be resolved".to_owned())?;
    let allowed: Vec<SocketAddr> = found.filter(|address| may_reach(address.ip())).collect();
    if allowed.is_empty() {
        Err(OutboundError::OutOfReach)
    } else {
        Ok(allowed)
    }
}

/// Connects without a proxy to one of the addresses of a host that `may_reach` accepts.
pub(crate) async fn connect(
    host: &str,
    port: u16,
    may_reach: impl Fn(IpAddr) -> bool,
) -> Result<TcpStream, OutboundError> {
    let allowed = find(host, port, may_reach).await?;
    Ok(sockets::connect_any(allowed, &RealClock::new(), connect_to).await?)
}

async fn connect_to(address: SocketAddr) -> Result<TcpStream, String> {
    let port = address.port();
    let socket = TcpStream::connect(address).await;
    let socket = socket.map_err(|error| match error.kind() {
        ErrorKind::ConnectionRefused => format!("it refuses connections on port {port}"),
        _ => format!("there is no connection to port {port}: {error}"),
    })?;
    // A body that follows its head must not wait for the acknowledgement of the head.
    if let Err(error) = socket.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY");
    }
    Ok(socket)
}

/// Begins TLS on a connection.
pub(crate) async fn secure(
    host: &str,
    trusted: &TrustedCertificates,
    socket: TcpStream,
) -> Result<TlsStream<TcpStream>, String> {
    let name = ServerName::try_from(host.to_owned());
    let name = name.map_err(|_| "its host name is not valid".to_owned())?;
    let config = Arc::new(trusted.config()?);
    let secured = TlsConnector::from(config).connect(name, socket).await;
    secured.map_err(|error| trusted.explain(&error))
}

/// Returns a host and its port as they are in URLs and in the header `Host`: without the port that HTTP or HTTPS has
/// anyway. Some proxies find the service by this text, so `example:443` would be unknown to them.
fn authority(host: &str, port: u16, is_secure: bool) -> String {
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host.to_owned()
    };
    match (is_secure, port) {
        (true, 443) | (false, 80) => host,
        _ => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_host_has_no_usual_port() {
        for (host, port, is_secure, expected) in [
            ("hooks.example", 443, true, "hooks.example"),
            ("hooks.example", 80, false, "hooks.example"),
            ("hooks.example", 80, true, "hooks.example:80"),
            ("hooks.example", 443, false, "hooks.example:443"),
            ("::1", 8200, false, "[::1]:8200"),
            ("::1", 443, true, "[::1]"),
        ] {
            assert_eq!(authority(host, port, is_secure), expected);
        }
    }

    #[test]
    fn links_and_groups_are_never_reached() {
        let may =
            |address: &str, allows_private| may_reach(address.parse().unwrap(), allows_private);
        for address in ["127.0.0.1", "10.0.0.1", "::1", "fd00::1", "::ffff:10.0.0.1"] {
            assert!(may(address, true) && !may(address, false), "{address}");
        }
        for address in ["169.254.169.254", "fe80::1", "0.0.0.0", "224.0.0.1"] {
            assert!(!may(address, true) && !may(address, false), "{address}");
        }
        assert!(may("192.0.2.1", false));
    }
}

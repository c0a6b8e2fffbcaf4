//! The other end of a request.

use std::net::IpAddr;

use http::Extensions;

/// How a client reached the gateway. It is an extension of each HTTP request from a socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// The address of the client.
    pub address: Option<IpAddr>,
    /// Whether the client sent the request over TLS.
    pub is_secure: bool,
    /// The version of TLS, such as `1.3`, if the client is connected to the gateway itself.
    pub tls_version: Option<&'static str>,
    /// The name of the cipher, under the same condition.
    pub cipher: Option<&'static str>,
}

impl Client {
    /// Returns the client of a request.
    pub fn of(request: &Extensions) -> Self {
        request.get().copied().unwrap_or_default()
    }

    /// Returns the scheme of URLs that lead the client to this gateway.
    pub fn scheme(self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }
}

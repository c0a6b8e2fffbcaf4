//! An address of the store under load.

use tokio::net::TcpStream;

use crate::Fatal;
use crate::client::{StoreStream, StoreTrust};

/// Where a client connects to, and which certificates it accepts there.
#[derive(Clone, Debug)]
pub(super) struct StoreAddress {
    /// Host and port.
    pub(super) authority: String,
    trust: StoreTrust,
}

impl StoreAddress {
    pub(super) fn new(url: &str, trust: StoreTrust) -> Result<Self, Fatal> {
        Ok(Self {
            authority: authority(url)?,
            trust,
        })
    }

    #[cfg(test)]
    pub(super) fn of(listener: &tokio::net::TcpListener) -> Self {
        let url = format!("http://{}", listener.local_addr().unwrap());
        Self::new(&url, StoreTrust::find(&url, None).unwrap()).unwrap()
    }

    pub(super) async fn connect(&self) -> std::io::Result<StoreStream> {
        let plain = TcpStream::connect(&self.authority).await?;
        plain.set_nodelay(true)?;
        let (host, _) = self.authority.rsplit_once(':').unwrap_or_default();
        self.trust
            .secure(host.trim_matches(['[', ']']), plain)
            .await
    }
}

/// The host and port of a URL.
fn authority(url: &str) -> Result<String, Fatal> {
    let invalid = || Fatal::new(url, "an endpoint is http://HOST:PORT or https://HOST:PORT");
    let (scheme, rest) = url.split_once("://").ok_or_else(invalid)?;
    let default_port = match scheme {
        "http" => 80,
        "https" => 443,
        _ => return Err(invalid()),
    };
    let host = rest.trim_end_matches('/');
    if host.is_empty() || host.contains(['/', '?', '#', '@', ' ']) {
        return Err(invalid());
    }
    let has_port = host
        .rsplit_once(':')
        .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    Ok(if has_port {
        host.to_owned()
    } else {
        format!("{host}:{default_port}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_has_its_own_port_or_that_of_its_scheme() {
        assert_eq!(
            authority("http://127.0.0.1:9000/").unwrap(),
            "127.0.0.1:9000"
        );
        assert_eq!(authority("http://s3").unwrap(), "s3:80");
        assert_eq!(authority("https://[::1]").unwrap(), "[::1]:443");
        for bad in [
            "ftp://a",
            "127.0.0.1:9000",
            "https://",
            "http://a/b",
            "http://u@a",
        ] {
            assert!(authority(bad).is_err(), "{bad}");
        }
    }
}

//! Uses the proxy of the environment as aws-cli does.
//!
//! ureq takes any of the variables for any scheme. It also asks for a tunnel for plain HTTP, which most proxies refuse.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, NextTimeout, TcpConnector, Transport,
};
use ureq::{Proxy, ProxyProtocol};

use super::profiles::first_variable;
use crate::Fatal;

/// Returns the proxy for the address of a store.
pub(super) fn find(store: &Uri) -> Result<Option<Proxy>, Fatal> {
    let exceptions = first_variable(&["no_proxy", "NO_PROXY"])?.unwrap_or_default();
    let name = format!("{}_proxy", store.scheme_str().unwrap_or_default());
    let url = first_variable(&[&name, &name.to_ascii_uppercase(), "all_proxy", "ALL_PROXY"])?;
    let Some(url) = url else { return Ok(None) };
    if exceptions
        .split(',')
        .any(|entry| is_exception(entry, store))
    {
        return Ok(None);
    }
    match Proxy::new(&url) {
        Ok(proxy) if proxy.protocol() == ProxyProtocol::Http => Ok(Some(proxy)),
        Ok(proxy)
            if proxy.protocol() == ProxyProtocol::Https && store.scheme_str() == Some("https") =>
        {
            Ok(Some(proxy))
        }
        _ => Err(Fatal::new(
            format_args!("{name} or all_proxy"),
            "a proxy is http://HOST:PORT",
        )),
    }
}

/// Whether an entry of `no_proxy` names the host or one of its domains, with or without the port.
fn is_exception(entry: &str, store: &Uri) -> bool {
    let entry = entry.trim().to_ascii_lowercase();
    let domain = format!(".{}", entry.trim_start_matches(['*', '.']));
    let names = [store.host(), store.authority().map(|both| both.as_str())];
    names
        .into_iter()
        .flatten()
        .map(str::to_ascii_lowercase)
        .any(|name| {
            format!(".{name}").ends_with(&domain)
                || entry
                    .strip_suffix('*')
                    .is_some_and(|start| name.starts_with(start))
        })
}

/// Returns a client for plain HTTP that sends its requests to the proxy, with the whole URL in their first line.
pub(super) fn forwarding_agent(config: Config, proxy: Proxy) -> ureq::Agent {
    ureq::Agent::with_parts(config, Forwarder(proxy), DefaultResolver::default())
}

#[derive(Debug)]
struct Forwarder(Proxy);

impl Connector for Forwarder {
    type Out = Forwarded;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        _: Option<()>,
    ) -> Result<Option<Forwarded>, ureq::Error> {
        let Self(proxy) = self;
        let to_proxy = ConnectionDetails {
            uri: proxy.uri(),
            addrs: details
                .resolver
                .resolve(proxy.uri(), details.config, details.timeout)?,
            current_time: Arc::clone(&details.current_time),
            run_connector: Arc::clone(&details.run_connector),
            register_shutdown: details.register_shutdown.clone(),
            ..*details
        };
        let authorization = proxy.username().map(|user| {
            let both = format!("{user}:{}", proxy.password().unwrap_or_default());
            format!("proxy-authorization: Basic {}\r\n", STANDARD.encode(both))
        });
        let socket = TcpConnector::default().connect(&to_proxy, None::<()>)?;
        Ok(socket.map(|socket| Forwarded {
            socket: socket.boxed(),
            store: details
                .uri
                .authority()
                .map(ToString::to_string)
                .unwrap_or_default(),
            authorization: authorization.unwrap_or_default(),
            is_at_head: true,
        }))
    }
}

struct Forwarded {
    socket: Box<dyn Transport>,
    store: String,
    authorization: String,
    /// ureq writes the head of a request by itself, and reads nothing before it has written the body.
    is_at_head: bool,
}

impl std::fmt::Debug for Forwarded {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Forwarded")
    }
}

impl Transport for Forwarded {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.socket.buffers()
    }

    fn transmit_output(&mut self, length: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        if !std::mem::take(&mut self.is_at_head) {
            return self.socket.transmit_output(length, timeout);
        }
        let output = self.socket.buffers().output();
        let head = String::from_utf8_lossy(output.split_at(length).0)
            .replacen(' ', &format!(" http://{}", self.store), 1)
            .replacen('\n', &format!("\n{}", self.authorization), 1);
        let room = output
            .get_mut(..head.len())
            .ok_or_else(|| ureq::Error::BadUri("it is too long".to_owned()))?;
        room.copy_from_slice(head.as_bytes());
        self.socket.transmit_output(head.len(), timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.is_at_head = true;
        self.socket.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.socket.is_open()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exception_names_a_host_or_its_domain() {
        let store = Uri::from_static("http://s3.Cairn.example:9000");
        for entry in [
            "*",
            " cairn.example",
            ".cairn.example",
            "*.example",
            "s3.cairn.example:9000",
        ] {
            assert!(is_exception(entry, &store), "{entry}");
        }
        for entry in ["", "airn.example", "s3", "s3.cairn.example:900"] {
            assert!(!is_exception(entry, &store), "{entry}");
        }
    }
}

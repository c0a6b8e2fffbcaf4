//! The connection to a store: directly, through a tunnel, or through a proxy that forwards requests.

use std::io::{ErrorKind, Read as _};
use std::time::Duration;

use aws_credential_types::Credentials as SigningKeys;
use cairn_dirs::endpoint::Endpoint;
use cairn_model::limits::CHUNK_LEN_MAX;
use cairn_transfer::{FaultKind, LineFault, REQUESTS_MAX, StoreAnswer};
use ureq::http;

use super::proxy::{self, ForwardingClient, Route};
use super::{RequestSigner, StoreSettings};
use crate::Fatal;

pub(crate) fn lasting(why: impl std::fmt::Display) -> LineFault {
    LineFault {
        kind: FaultKind::Lasting,
        why: why.to_string(),
    }
}

fn kind_of(error: &ureq::Error) -> FaultKind {
    use ureq::Error;
    match error {
        Error::Io(error) => match error.kind() {
            // That is how TLS refuses a certificate.
            ErrorKind::InvalidData => FaultKind::Lasting,
            ErrorKind::ConnectionRefused
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkUnreachable => FaultKind::Unreachable,
            _ => FaultKind::Interrupted,
        },
        Error::ConnectProxyFailed(why) if why.contains("403") || why.contains("407") => {
            FaultKind::Lasting
        }
        Error::HostNotFound | Error::ConnectionFailed | Error::ConnectProxyFailed(_) => {
            FaultKind::Unreachable
        }
        Error::Timeout(_) | Error::BodyStalled => FaultKind::Interrupted,
        _ => FaultKind::Lasting,
    }
}

enum Sender {
    Agent(ureq::Agent),
    Forwarding(Box<ForwardingClient>),
}

pub(super) struct StoreConnection {
    pub(super) endpoint: Endpoint,
    region: String,
    proxy: Option<ureq::Proxy>,
    sender: Sender,
}

impl StoreConnection {
    /// A request fails if its connection is idle for the time `silence`.
    pub(super) fn new(settings: &StoreSettings, silence: Duration) -> Result<Self, Fatal> {
        let endpoint = settings.endpoint.clone();
        let uri = endpoint.url.parse::<http::Uri>().ok();
        let uri = uri.filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
        let form = "an endpoint is http://HOST:PORT or https://HOST:PORT";
        let uri = uri.ok_or_else(|| Fatal::new(&endpoint.url, form))?;
        let trust = settings.trust(&endpoint.url)?;
        let agent = |proxy| {
            let config = ureq::Agent::config_builder()
                .http_status_as_error(false)
                .allow_non_standard_methods(false)
                .proxy(proxy)
                .timeout_connect(Some(silence))
                .timeout_per_read(Some(silence))
                .timeout_per_write(Some(silence))
                .max_redirects(0)
                .max_idle_connections(REQUESTS_MAX)
                .max_idle_connections_per_host(REQUESTS_MAX);
            Sender::Agent(trust.agent(config.build()))
        };
        let route = if endpoint.is_local(uri.host().unwrap_or_default()) {
            Route::Direct
        } else {
            proxy::route(&uri)?
        };
        let (sender, proxy) = match route {
            Route::Direct => (agent(None), None),
            Route::Tunnel(proxy) => (agent(Some(proxy.clone())), Some(proxy)),
            Route::Forwarded(proxy) => {
                let client = ForwardingClient::new(&proxy, silence)?;
                (Sender::Forwarding(Box::new(client)), Some(proxy))
            }
        };
        Ok(Self {
            endpoint,
            region: settings.region.clone(),
            proxy,
            sender,
        })
    }

    pub(super) fn signer(&self, keys: SigningKeys, service: &'static str) -> RequestSigner<'_> {
        RequestSigner {
            endpoint: &self.endpoint,
            keys,
            region: &self.region,
            service,
        }
    }

    /// Sends a request. `whole` limits the time for the whole response.
    pub(super) fn send(
        &self,
        request: http::Request<&[u8]>,
        whole: Option<Duration>,
    ) -> Result<http::Response<ureq::Body>, ureq::Error> {
        match (&self.sender, whole) {
            (Sender::Agent(agent), None) => agent.run(request),
            (Sender::Agent(agent), Some(_)) => agent.run(
                agent
                    .configure_request(request)
                    .timeout_global(whole)
                    .build(),
            ),
            (Sender::Forwarding(client), _) => Ok(client.send(request, whole)?),
        }
    }

    /// Sends a request, and reads a response that is no longer than a chunk.
    pub(super) fn exchange(
        &self,
        head: http::Request<()>,
        body: &[u8],
    ) -> Result<StoreAnswer, LineFault> {
        let fault = |error| LineFault {
            kind: kind_of(&error),
            why: self.unreached(&error).to_string(),
        };
        let response = self.send(head.map(|()| body), None);
        let (head, mut body) = response.map_err(fault)?.into_parts();
        let headers = head.headers.iter().map(|(name, value)| {
            (
                name.to_string(),
                String::from_utf8_lossy(value.as_bytes()).into_owned(),
            )
        });
        // A buffer that grows would copy the body, and take twice the memory.
        let announced = body.content_length().unwrap_or(0);
        let mut bytes = Vec::with_capacity(announced.min(CHUNK_LEN_MAX) as usize);
        let mut reader = body.with_config().limit(CHUNK_LEN_MAX + 1).reader();
        reader
            .read_to_end(&mut bytes)
            .map_err(|error| fault(error.into()))?;
        Ok(StoreAnswer {
            status: head.status.as_u16(),
            headers: headers.collect(),
            body: bytes,
        })
    }

    /// Explains why a request got no response.
    pub(super) fn unreached(&self, error: &ureq::Error) -> Fatal {
        let why = error.to_string();
        if why.contains("certificate") && why.to_lowercase().contains("expired") {
            let hint = "renew the server's certificate, or correct the clock of this machine";
            return Fatal::new(&self.endpoint.url, format_args!("{why}; {hint}"));
        }
        if why.contains("certificate") {
            let hint = "trust the certificate with --cacert FILE, or use a name from the certificate in --endpoint";
            return Fatal::new(&self.endpoint.url, format_args!("{why}; {hint}"));
        }
        let Some(proxy) = &self.proxy else {
            return self.endpoint.unreached(why);
        };
        self.endpoint.unreached(format_args!(
            "{why}; the request went to the proxy {}:{} of the environment. To call the store directly, add its host to NO_PROXY",
            proxy.host(),
            proxy.port()
        ))
    }
}

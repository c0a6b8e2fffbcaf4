//! Which certificates of a store the commands accept.
//!
//! ureq takes no verifier, and its own refuses the certificates of `openssl req -x509`. So this module adds TLS to its
//! connections, with the verifier that servers use for each other.

use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_host::text;
use cairn_model::typed;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use ureq::config::Config;
use ureq::tls::{TlsConfig, TlsProvider};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout,
    TcpConnector, Transport, TransportAdapter,
};

use crate::Fatal;

/// Files with the trusted certificates of the system: Debian, Red Hat, SUSE, Alpine, and distributions based on them.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Size of one read below TLS. rustls alone would make a system call for each record, or several.
const READ_AHEAD: usize = 128 << 10;
/// Size of one write below TLS.
const WRITE_BEHIND: usize = 256 << 10;

/// A connection to a store, with or without TLS.
#[derive(Debug)]
pub(crate) enum StoreStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<BufReader<TcpStream>>>),
}

fn system_roots() -> Option<PathBuf> {
    let named = text::variable("SSL_CERT_FILE").ok().flatten();
    let named = named.map(|path| PathBuf::from(typed::trim(&path)));
    let usual = || {
        SYSTEM_ROOTS
            .iter()
            .map(PathBuf::from)
            .find(|path| path.exists())
    };
    named.or_else(usual)
}

/// Returns a client for a question to one process, which accepts any certificate if `trust` is `None`.
pub(crate) fn direct_agent(trust: Option<StoreTrust>, timeout: Duration) -> ureq::Agent {
    let config = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        // The request must reach the port itself, not a proxy that the environment names.
        .proxy(None)
        .timeout_global(Some(timeout));
    if let Some(trust) = trust {
        return trust.agent(config.build());
    }
    let tls = TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .disable_verification(true)
        .unversioned_rustls_crypto_provider(cairn_gateway::tls::provider());
    config.tls_config(tls.build()).build().into()
}

/// The trusted certificates. An http endpoint has none.
#[derive(Clone, Debug)]
pub(crate) struct StoreTrust(Option<Arc<ClientConfig>>);

impl StoreTrust {
    /// Takes the certificates of `cacert`, or those of the system.
    pub(crate) fn find(endpoint: &str, cacert: Option<&Path>) -> Result<Self, Fatal> {
        if !endpoint.starts_with("https://") {
            return Ok(Self(None));
        }
        let path = cacert.map(Path::to_path_buf).or_else(system_roots);
        let missing = "this system has no list of trusted certificates: name a file with --cacert";
        let path = path.ok_or_else(|| Fatal::new(endpoint, missing))?;
        let pem = text::pem(&path)?;
        if pem.is_empty() {
            return Err(Fatal::new(path.display(), "it contains no certificate"));
        }
        let config = cairn_remote::config_with_authorities(&pem);
        let config = config.map_err(|why| Fatal::new(path.display(), why))?;
        Ok(Self(Some(Arc::new(config))))
    }

    /// Adds TLS to a connection with `host`, if the endpoint has it.
    pub(crate) async fn secure(
        &self,
        host: &str,
        plain: TcpStream,
    ) -> std::io::Result<StoreStream> {
        let Some(config) = self.0.clone() else {
            return Ok(StoreStream::Plain(plain));
        };
        let name = ServerName::try_from(host.to_owned()).map_err(std::io::Error::other)?;
        let buffered = BufReader::with_capacity(READ_AHEAD, plain);
        let connecting = TlsConnector::from(config).connect_with(name, buffered, |session| {
            session.set_buffer_limit(Some(WRITE_BEHIND));
        });
        Ok(StoreStream::Tls(Box::new(connecting.await?)))
    }

    /// Returns an HTTP client with these settings.
    pub(crate) fn agent(&self, config: Config) -> ureq::Agent {
        let plain = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
        ureq::Agent::with_parts(
            config,
            plain.chain(self.clone()),
            DefaultResolver::default(),
        )
    }
}

impl<In: Transport> Connector<In> for StoreTrust {
    type Out = Either<In, TlsTransport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        plain: Option<In>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        let plain = match plain {
            Some(plain) if details.needs_tls() => plain,
            other => return Ok(other.map(Either::A)),
        };
        let config = self
            .0
            .clone()
            .ok_or(ureq::Error::Tls("the endpoint must begin with https://"))?;
        let host = details
            .uri
            .host()
            .unwrap_or_default()
            .trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| ureq::Error::Tls("the name of the host is invalid"))?;
        let mut socket = TransportAdapter::new(plain.boxed(), Arc::clone(&details.current_time));
        socket.set_timeout(details.timeout);
        let mut session = ClientConnection::new(config, name)?;
        session.complete_io(&mut socket)?;
        let sizes = details.config;
        Ok(Some(Either::B(TlsTransport {
            stream: Box::new(StreamOwned::new(session, socket)),
            buffers: LazyBuffers::new(sizes.input_buffer_size(), sizes.output_buffer_size()),
        })))
    }
}

/// A connection after its handshake.
pub(crate) struct TlsTransport {
    stream: Box<StreamOwned<ClientConnection, TransportAdapter>>,
    buffers: LazyBuffers,
}

impl std::fmt::Debug for TlsTransport {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("TlsTransport")
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, length: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let (filled, _) = self.buffers.output().split_at(length);
        self.stream.write_all(filled)?;
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let length = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(length);
        Ok(length != 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

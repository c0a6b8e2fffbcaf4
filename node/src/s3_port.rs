//! The S3 port of a server or a gateway.

use std::net::SocketAddr;
use std::sync::Arc;

use cairn_gateway::tls::TlsVersion;
use cairn_gateway::{Gateway, StoreReset, WebSocketOpener};
use cairn_host::Fatal;
use cairn_rpc::quic::SitePort;
use cairn_rpc::sockets;
use cairn_world::real::RealClock;
use tokio::net::TcpListener;

use crate::audit_file::AuditFile;
use crate::certificate::{Certificate, CertificateSource};
use crate::console_port::ConsolePort;
use crate::settings::ServeSettings;
use crate::signals::Signals;

/// A port that is bound and does not answer requests yet.
#[derive(Debug)]
pub(crate) struct S3Port {
    listener: TcpListener,
    /// The address that the port listens on.
    pub(crate) address: SocketAddr,
    tls_min_version: TlsVersion,
    audit_log: Option<AuditFile>,
    audit_reads: bool,
    sites: Option<SitePort>,
    pub(crate) reset: Option<Arc<StoreReset>>,
    /// The port of the web console.
    pub(crate) console: ConsolePort,
}

/// Opens the UDP socket of a gateway that takes part in the exchange between sites.
fn site_port(settings: &ServeSettings) -> Result<Option<SitePort>, Fatal> {
    let clock = Arc::new(RealClock::new());
    let port = match settings.site_listen {
        Some(address) => SitePort::bind(address, clock).map_err(|error| {
            Fatal::new(
                format!("cannot listen for other sites on {address} (UDP)"),
                error,
            )
        })?,
        None if settings.gateway.answers_sites => SitePort::outgoing(clock)
            .map_err(|error| Fatal::new("cannot open a socket to call other sites", error))?,
        None => return Ok(None),
    };
    Ok(Some(port.with_tunnels(Arc::new(WebSocketOpener))))
}

pub(crate) fn bind_listener(listen: SocketAddr) -> Result<std::net::TcpListener, Fatal> {
    sockets::bind_tcp(listen).map_err(|error| {
        Fatal::new(
            format!("cannot listen on {listen} (--listen sets another address)"),
            error,
        )
    })
}

impl S3Port {
    /// Binds the port with those of the web console and for other sites, and opens the audit log. A start does this first,
    /// because a port that is already in use is the most common mistake.
    pub(crate) async fn bind(settings: &ServeSettings) -> Result<Self, Fatal> {
        let tls_min_version = settings.tls_min_version;
        if tls_min_version != TlsVersion::V1_2
            && matches!(settings.certificate, CertificateSource::None)
        {
            return Err(Fatal::new(
                "--tls-min-version (CAIRN_TLS_MIN_VERSION)",
                "the port serves plain HTTP: add --tls-cert and --tls-key, or --tls-self-signed",
            ));
        }
        if settings.audit_reads && settings.audit_log.is_none() {
            return Err(Fatal::new(
                "--audit-reads (CAIRN_AUDIT_READS)",
                "there is no audit log: add --audit-log FILE",
            ));
        }
        let listener = match &settings.development {
            Some(port) => port.listener.try_clone(),
            None => Ok(bind_listener(settings.listen)?),
        };
        let listener = listener.and_then(TcpListener::from_std);
        let listener = listener.map_err(|error| Fatal::new("listen", error))?;
        let address = listener.local_addr();
        let address = address.map_err(|error| Fatal::new("listen", error))?;
        let console = ConsolePort::bind(settings, address.port())?;
        let audit_log = settings.audit_log.as_deref().map(AuditFile::open);
        Ok(Self {
            sites: site_port(settings)?,
            reset: settings
                .development
                .as_ref()
                .map(|port| Arc::clone(&port.reset)),
            listener,
            address,
            tls_min_version,
            console,
            audit_log: audit_log.transpose()?,
            audit_reads: settings.audit_reads,
        })
    }

    /// Answers requests until the process receives SIGTERM or SIGINT. Finishes the requests that are running then.
    pub(crate) async fn serve(
        self,
        gateway: &Gateway,
        certificate: Option<&Certificate>,
        mut signals: Signals,
    ) -> Result<(), Fatal> {
        let shutdown = async {
            signals.until_stop(certificate).await;
            tracing::info!("stopping: running requests are finished, and new ones are refused");
        };
        if let Some(file) = self.audit_log {
            gateway.audit_to(file);
        }
        if self.audit_reads {
            gateway.audit_reads();
        }
        if let Some(port) = self.sites {
            gateway.connect_sites(Arc::new(port));
        }
        let served = match certificate {
            Some(certificate) => {
                let tls = Arc::clone(&certificate.tls);
                tls.set_min_version(self.tls_min_version)
                    .map_err(|error| Fatal::new("--tls-min-version", error))?;
                tokio::select! {
                    // The metric of the certificate exists before the first request.
                    biased;
                    never = certificate.watch(gateway, gateway.clock()) => match never {},
                    served = gateway.serve_tls(self.listener, tls, shutdown) => served,
                }
            }
            None => gateway.serve(self.listener, shutdown).await,
        };
        served.map_err(|error| Fatal::new("serve", error))
    }
}
